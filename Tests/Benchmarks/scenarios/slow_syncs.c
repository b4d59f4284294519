/* A library for LD_PRELOAD that makes each sync as slow as on a network volume, for durable.py. */
#include <sys/syscall.h>
#include <unistd.h>

enum { DELAY_MICROSECONDS = 2000 };

int fdatasync(int file) {
  usleep(DELAY_MICROSECONDS);
  return syscall(SYS_fdatasync, file);
}
