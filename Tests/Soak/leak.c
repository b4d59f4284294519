// A planted leak that the soak must find. A program that preloads this library gains a thread each second. Each thread
// holds memory and a descriptor, and wakes up needlessly. The amounts are several times what the shortest soak can see.

#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { LEAKED_BYTES = 512 * 1024, WAKEUPS_PER_SECOND = 5 };

static void *leak(void *unused) {
  // `volatile` keeps the compiler from removing the allocation, and the write makes its pages resident.
  void *volatile memory = malloc(LEAKED_BYTES);
  memset(memory, 1, LEAKED_BYTES);
  open("/dev/null", O_RDONLY | O_CLOEXEC);
  sleep(1);
  pthread_t next;
  pthread_create(&next, NULL, leak, NULL);
  for (;;) usleep(1000000 / WAKEUPS_PER_SECOND);
}

// The threads block all signals, which are meant for the program.
__attribute__((constructor)) static void start(void) {
  sigset_t all, before;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  pthread_t first;
  pthread_create(&first, NULL, leak, NULL);
  pthread_sigmask(SIG_SETMASK, &before, NULL);
}
