// Preloaded into a process that has a SQLite store, by RecordedDisk.ts. It appends each write, sync and deletion of the
// store's files to the file DISK_RECORDS. A sync is only recorded, because the test decides what reaches the disk.
// Once the file DISK_KILL has a number N, the process is killed instead of making the Nth further step.
// Invariant: one step runs at a time, so the records have the order of the steps, and a kill cuts no step in half.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

#define REAL(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

enum kind { WRITE = 1, TRUNCATE, SYNC, UNLINK, SYNC_FOLDER };

// The bytes of a write follow their record.
struct record {
  uint32_t kind, size;
  uint64_t offset;
  char name[112];
};

static pthread_mutex_t stepping = PTHREAD_MUTEX_INITIALIZER;
static long steps_left;
static int records = -1;

// Returns the name within DISK_FOLDER, "" for that folder itself, or NULL. SQLite makes -shm and .lock anew at a start.
static const char *watched(const char *path) {
  const char *folder = getenv("DISK_FOLDER");
  size_t length = strlen(folder);
  if (strncmp(path, folder, length) != 0) return NULL;
  if (path[length] == 0) return "";
  const char *name = path + length + 1;
  return path[length] == '/' && strstr(name, "store.sqlite") == name && !strstr(name, "-shm") && !strstr(name, ".lock")
    ? name
    : NULL;
}

static const char *watched_file(int fd, char path[static 4096]) {
  char link[32];
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  ssize_t size = readlink(link, path, 4095);
  if (size < 0) return NULL;
  path[size] = 0;
  return watched(path);
}

static void begin_step(void) {
  pthread_mutex_lock(&stepping);
  FILE *order = steps_left == 0 ? fopen(getenv("DISK_KILL"), "re") : NULL;
  if (order != NULL) {
    if (fscanf(order, "%ld", &steps_left) != 1) abort();
    fclose(order);
  }
  if (steps_left == 0 || --steps_left > 0) return;
  // The other threads run on for a moment. So an acknowledgement that does not wait for this step has time to leave.
  usleep(30000);
  kill(getpid(), SIGKILL);
  for (;;) pause();
}

static void end_step(int worked, enum kind kind, const char *name, uint64_t offset, const void *bytes, size_t size) {
  if (worked) {
    struct record record = {kind, size, offset, ""};
    strncpy(record.name, name, sizeof record.name - 1);
    struct iovec parts[] = {{&record, sizeof record}, {(void *)bytes, size}};
    if (records < 0) records = open(getenv("DISK_RECORDS"), O_WRONLY | O_APPEND | O_CLOEXEC);
    if (writev(records, parts, 2) != (ssize_t)(sizeof record + size)) abort();
  }
  pthread_mutex_unlock(&stepping);
}

ssize_t pwrite64(int fd, const void *bytes, size_t size, off64_t offset) {
  char path[4096];
  const char *name = watched_file(fd, path);
  if (name != NULL) begin_step();
  ssize_t written = REAL(pwrite64)(fd, bytes, size, offset);
  if (name != NULL) end_step(written > 0, WRITE, name, offset, bytes, written);
  return written;
}

int ftruncate64(int fd, off64_t size) {
  char path[4096];
  const char *name = watched_file(fd, path);
  if (name != NULL) begin_step();
  int result = REAL(ftruncate64)(fd, size);
  if (name != NULL) end_step(result == 0, TRUNCATE, name, size, NULL, 0);
  return result;
}

int unlink(const char *path) {
  const char *name = watched(path);
  if (name != NULL) begin_step();
  int result = REAL(unlink)(path);
  if (name != NULL) end_step(result == 0, UNLINK, name, 0, NULL, 0);
  return result;
}

// The record of a sync has 1 in place of a position if it leaves out the file's metadata.
static int record_sync(int fd, int is_data_only) {
  char path[4096];
  const char *name = watched_file(fd, path);
  if (name == NULL) return REAL(fsync)(fd);
  begin_step();
  end_step(1, *name == 0 ? SYNC_FOLDER : SYNC, name, is_data_only, NULL, 0);
  return 0;
}

int fsync(int fd) { return record_sync(fd, 0); }
int fdatasync(int fd) { return record_sync(fd, 1); }
int ftruncate(int fd, off_t size) { return ftruncate64(fd, size); }
ssize_t pwrite(int fd, const void *bytes, size_t size, off_t offset) { return pwrite64(fd, bytes, size, offset); }
