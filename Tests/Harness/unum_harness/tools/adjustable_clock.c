/* Offsets the clocks of a process, by amounts that a test can change while the process runs. See `clock.py`.
 *
 * CLOCK_OFFSETS names a file with two 64-bit integers: the nanoseconds to add to the wall clock, and to the uptime.
 */

#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { NANOSECONDS_PER_SECOND = 1000000000 };

static const volatile struct { int64_t wall, uptime; } *offsets;

__attribute__((constructor)) static void map_offsets(void) {
  int file = open(getenv("CLOCK_OFFSETS"), O_RDONLY);
  offsets = mmap(NULL, sizeof *offsets, PROT_READ, MAP_SHARED, file, 0);
  if (offsets == MAP_FAILED) abort();
  close(file);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
  int result = syscall(SYS_clock_gettime, clock, time);
  /* The constructor of another library may read a clock before ours has run. */
  if (!offsets || (clock != CLOCK_REALTIME && clock != CLOCK_BOOTTIME)) return result;

  int64_t offset = clock == CLOCK_REALTIME ? offsets->wall : offsets->uptime;
  int64_t nanoseconds = (int64_t)time->tv_sec * NANOSECONDS_PER_SECOND + time->tv_nsec + offset;
  time->tv_sec = nanoseconds / NANOSECONDS_PER_SECOND;
  time->tv_nsec = nanoseconds % NANOSECONDS_PER_SECOND;
  return result;
}
