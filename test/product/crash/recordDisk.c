// Preloaded into a process that has a SQLite store, by RecordedDisk.ts. It appends each write, sync and deletion of the
// store's files to the file DISK_RECORDS. A sync is only recorded, because the test decides what reaches the disk.
// Once the file DISK_KILL has a number N, the process is killed instead of making the Nth further step. Further numbers
// are the IDs of processes that die with it. Nothing is recorded while the file DISK_PAUSE exists.
// Invariant: one step of all workers runs at a time, under a lock on DISK_RECORDS. So the records have the order of the
// steps, and a kill cuts no step in half.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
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
static int companions[16];

// Returns the path of a store's file or folder within DISK_FOLDER, or NULL. SQLite makes -shm and .lock anew at a start.
static const char *watched(const char *path) {
  const char *folder = getenv("DISK_FOLDER");
  size_t length = strlen(folder);
  if (strncmp(path, folder, length) != 0) return NULL;
  if (path[length] == 0) return "";
  if (path[length] != '/') return NULL;
  const char *name = path + length + 1, *file = name;
  if (strstr(name, "worker-") == name) {
    file = strchr(name, '/');
    if (file++ == NULL) return name;
  }
  return strstr(file, "store.sqlite") == file && !strstr(file, "-shm") && !strstr(file, ".lock") ? name : NULL;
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
  if (records < 0) records = open(getenv("DISK_RECORDS"), O_WRONLY | O_APPEND | O_CLOEXEC);
  while (flock(records, LOCK_EX) != 0) if (errno != EINTR) abort();
  FILE *order = steps_left == 0 ? fopen(getenv("DISK_KILL"), "re") : NULL;
  if (order != NULL) {
    if (fscanf(order, "%ld", &steps_left) != 1) abort();
    for (int at = 0; at < 15 && fscanf(order, "%d", &companions[at]) == 1; at++);
    fclose(order);
  }
  if (steps_left == 0 || --steps_left > 0) return;
  // The other threads run on for a moment. So an acknowledgement that does not wait for this step has time to leave.
  usleep(30000);
  for (int *id = companions; *id > 0; id++) if (*id != getpid()) kill(*id, SIGKILL);
  kill(getpid(), SIGKILL);
  for (;;) pause();
}

static void end_step(int worked, enum kind kind, const char *name, uint64_t offset, const void *bytes, size_t size) {
  int error = errno;
  if (worked && access(getenv("DISK_PAUSE"), F_OK) != 0) {
    struct record record = {kind, size, offset, ""};
    strncpy(record.name, name, sizeof record.name - 1);
    struct iovec parts[] = {{&record, sizeof record}, {(void *)bytes, size}};
    if (writev(records, parts, 2) != (ssize_t)(sizeof record + size)) abort();
  }
  flock(records, LOCK_UN);
  pthread_mutex_unlock(&stepping);
  errno = error;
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
  end_step(1, strstr(name, "store.sqlite") ? SYNC : SYNC_FOLDER, name, is_data_only, NULL, 0);
  return 0;
}

int fsync(int fd) { return record_sync(fd, 0); }
int fdatasync(int fd) { return record_sync(fd, 1); }
int ftruncate(int fd, off_t size) { return ftruncate64(fd, size); }
ssize_t pwrite(int fd, const void *bytes, size_t size, off_t offset) { return pwrite64(fd, bytes, size, offset); }
