/* A disk that keeps only what was synced, for volatile_disk.py. It is a library for LD_PRELOAD.
 *
 * A sync of the file `value` saves that file's content as DURABLE_FILE. The content is read before the sync, and saved
 * after it, so a write counts as late as a real disk allows. Each such sync takes SYNC_MICROSECONDS longer.
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { MAX_STORE_SIZE = 1 << 17 }; /* More than `DiskFormat.size`. */

/* A new store is synced under the second name. */
static bool is_store(int file) {
  char link[PATH_MAX];
  char path[PATH_MAX] = {0};
  snprintf(link, sizeof link, "/proc/self/fd/%d", file);
  if (readlink(link, path, sizeof path - 1) < 0) abort();
  const char *name = basename(path);
  return strcmp(name, "value") == 0 || strcmp(name, "value.new") == 0;
}

/* Replaces the durable file in one step, because the process may be killed at any moment. */
static void save(const char *content, ssize_t size) {
  const char *path = getenv("DURABLE_FILE");
  char temporary_path[PATH_MAX];
  snprintf(temporary_path, sizeof temporary_path, "%s.part", path);
  int file = open(temporary_path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
  if (file < 0 || write(file, content, size) != size) abort();
  if (close(file) != 0 || rename(temporary_path, path) != 0) abort();
}

int fdatasync(int file) {
  if (!is_store(file)) return syscall(SYS_fdatasync, file);
  static char content[MAX_STORE_SIZE]; /* Only one thread at a time syncs the store. */
  ssize_t size = pread(file, content, sizeof content, 0);
  usleep(atoi(getenv("SYNC_MICROSECONDS")));
  save(content, size);
  return 0;
}
