/* Keeps a job from the node's private paths with Landlock (landlock(7)).

   Landlock can only allow. So a job is allowed every entry of the private paths' ancestors that is neither private nor
   an ancestor itself, and its own workspace, payload and code. A rule holds for an inode under any name, so entries
   are compared by inode. Listing is not restricted: the right to list `/` would extend to everything below it.

   A launcher serves one node, whose private paths never change, so it keeps the entries open from job to job. */

#define _GNU_SOURCE
#include "launcher.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/landlock.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

/* Debian 12's headers end at ABI 2. */
enum { ACCESS_TRUNCATE = 1 << 14, ABI_TRUNCATE = 3, SCOPE_SIGNAL = 1 << 1, ABI_SCOPES = 6 };
static const uint64_t read_rights = LANDLOCK_ACCESS_FS_EXECUTE | LANDLOCK_ACCESS_FS_READ_FILE;
static const uint64_t file_rights =
    LANDLOCK_ACCESS_FS_EXECUTE | LANDLOCK_ACCESS_FS_WRITE_FILE | LANDLOCK_ACCESS_FS_READ_FILE | ACCESS_TRUNCATE;

/* Lower descriptors must stay free for the next job (reuse.c). */
enum { FIRST_KEPT_DESCRIPTOR = 16 };

struct entry {
  int descriptor;
  struct stat status;
};

static struct list {
  struct entry *entries;
  size_t count, capacity;
} hidden, ancestors, allowed;

/* The clock of file times when the lists were made. */
static struct timespec listed_at;

static int contains(const struct list *list, const struct stat *status) {
  for (size_t i = 0; i < list->count; i++) {
    const struct stat *other = &list->entries[i].status;
    if (other->st_dev == status->st_dev && other->st_ino == status->st_ino) return 1;
  }
  return 0;
}

/* Whether an error only means that the job could not reach a path either. */
static int is_unreachable(int error) { return error != EMFILE && error != ENFILE && error != ENOMEM; }

static int append(struct list *list, struct entry entry) {
  if (list->count == list->capacity) {
    size_t capacity = 2 * list->capacity + 16;
    struct entry *entries = realloc(list->entries, capacity * sizeof entry);
    if (!entries) return -1;
    *list = (struct list){entries, list->count, capacity};
  }
  entry.descriptor = fcntl(entry.descriptor, F_DUPFD_CLOEXEC, FIRST_KEPT_DESCRIPTOR);
  if (entry.descriptor < 0) return -1;
  list->entries[list->count++] = entry;
  return 0;
}

/* Adds a file unless it is a link, an ancestor or hidden. Returns 1 if it is hidden, -1 on failure, and otherwise 0. */
static int add(struct list *list, int directory, const char *name, int flags) {
  struct entry entry = {.descriptor = openat(directory, name, O_PATH | O_CLOEXEC | flags)};
  if (entry.descriptor < 0) return is_unreachable(errno) ? 0 : -1;
  int result = 0;
  if (fstat(entry.descriptor, &entry.status) == 0 && !S_ISLNK(entry.status.st_mode)) {
    result = contains(&hidden, &entry.status) ? 1 : contains(&ancestors, &entry.status) ? 0 : append(list, entry);
  }
  close(entry.descriptor);
  return result;
}

/* Adds the directories from the root down to `path`, with links resolved, as far as they are not hidden. */
static int add_ancestors(const char *path) {
  char real[PATH_MAX + 1];
  if (!realpath(path, real)) return is_unreachable(errno) ? 0 : -1;
  strcat(real, "/");
  int result = 0;
  for (char *slash = real; slash && result == 0; slash = strchr(slash + 1, '/')) {
    *slash = 0;
    result = add(&ancestors, AT_FDCWD, *real ? real : "/", O_DIRECTORY);
    *slash = '/';
  }
  return result < 0 ? -1 : 0;
}

/* Resolves each prefix of `path` on its own, so that a job cannot replace a link on the way either. */
static int protect(char *path) {
  for (char *slash = path; slash; slash = strchr(slash + 1, '/')) {
    *slash = 0;
    int result = add_ancestors(*path ? path : "/");
    *slash = '/';
    if (result != 0) return -1;
  }
  return add_ancestors(path);
}

static int allow_entries(int ancestor) {
  int descriptor = openat(ancestor, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC), result = 0;
  if (descriptor < 0) return is_unreachable(errno) ? 0 : -1;
  DIR *directory = fdopendir(descriptor);
  if (!directory) return -1;
  for (struct dirent *entry; result >= 0 && (entry = readdir(directory));) {
    if (strcmp(entry->d_name, "..") != 0) result = add(&allowed, ancestor, entry->d_name, O_NOFOLLOW);
  }
  closedir(directory);
  return result < 0 ? -1 : 0;
}

static int make_lists(char **paths) {
  clock_gettime(CLOCK_REALTIME_COARSE, &listed_at);
  for (char **path = paths; *path; path++) {
    if (**path == MOUNT_HIDDEN && add(&hidden, AT_FDCWD, *path + 1, 0) < 0) return -1;
  }
  if (add_ancestors("/") != 0) return -1;
  for (char **path = paths; *path; path++) {
    if (**path == MOUNT_HIDDEN && protect(*path + 1) != 0) return -1;
  }
  for (size_t i = 0; i < ancestors.count; i++) {
    if (allow_entries(ancestors.entries[i].descriptor) != 0) return -1;
  }
  /* A key that was replaced meanwhile has a new inode, which would count as an ordinary entry. */
  for (char **path = paths; *path; path++) {
    struct stat status;
    if (**path != MOUNT_HIDDEN || stat(*path + 1, &status) != 0 || contains(&hidden, &status)) continue;
    errno = EAGAIN;
    return -1;
  }
  return 0;
}

int has_rules(void) { return ancestors.count > 0; }

void forget_rules(void) {
  struct list *lists[] = {&hidden, &ancestors, &allowed};
  for (size_t i = 0; i < sizeof lists / sizeof *lists; i++) {
    while (lists[i]->count > 0) close(lists[i]->entries[--lists[i]->count].descriptor);
  }
}

/* Whether no ancestor has changed. A second change within the clock's tick would not show, so it is assumed. */
static int are_lists_current(void) {
  for (size_t i = 0; i < ancestors.count; i++) {
    struct stat now;
    const struct timespec *then = &ancestors.entries[i].status.st_ctim;
    if (fstat(ancestors.entries[i].descriptor, &now) != 0 || memcmp(&now.st_ctim, then, sizeof *then) != 0) return 0;
    if (memcmp(then, &listed_at, sizeof *then) == 0) return 0;
  }
  return has_rules();
}

static int refresh_lists(char **paths) {
  if (are_lists_current()) return 0;
  forget_rules();
  /* An ancestor may have more entries than the soft limit, which the job must inherit unchanged. */
  struct rlimit files;
  getrlimit(RLIMIT_NOFILE, &files);
  setrlimit(RLIMIT_NOFILE, &(struct rlimit){files.rlim_max, files.rlim_max});
  int result = make_lists(paths);
  setrlimit(RLIMIT_NOFILE, &files);
  return result;
}

static int allow(int ruleset, int file, uint64_t rights) {
  struct landlock_path_beneath_attr rule = {.allowed_access = rights, .parent_fd = file};
  /* EBADFD is for the kernel's internal file systems, which Landlock does not restrict. */
  return syscall(SYS_landlock_add_rule, ruleset, LANDLOCK_RULE_PATH_BENEATH, &rule, 0) == 0 || errno == EBADFD ? 0 : -1;
}

/* Whether `cluster init` or `join` has set up another node of this user in an entry. That node may hold the same keys.
   The answer is not kept, because filling a directory changes no ancestor. */
static int is_data_directory(const struct entry *entry, uid_t user) {
  const struct stat *status = &entry->status;
  /* Anybody could plant these names in a directory such as /tmp. */
  if (!S_ISDIR(status->st_mode) || status->st_uid != user || (status->st_mode & S_IWOTH)) return 0;
  struct stat file;
  return fstatat(entry->descriptor, "admin.secret", &file, AT_SYMLINK_NOFOLLOW) == 0 &&
         fstatat(entry->descriptor, "cluster.keys", &file, AT_SYMLINK_NOFOLLOW) == 0;
}

int make_ruleset(const struct work *work) {
  long abi = syscall(SYS_landlock_create_ruleset, 0, 0, LANDLOCK_CREATE_RULESET_VERSION);
  if (abi < 0 || refresh_lists(work->mounts) != 0) return -1;
  uint64_t rights = ((LANDLOCK_ACCESS_FS_REFER << 1) - 1) & ~LANDLOCK_ACCESS_FS_READ_DIR;
  if (abi >= ABI_TRUNCATE) rights |= ACCESS_TRUNCATE;
  struct {
    uint64_t files, network, scopes;
  } handled = {.files = rights, .scopes = abi >= ABI_SCOPES ? SCOPE_SIGNAL : 0};
  int ruleset = syscall(SYS_landlock_create_ruleset, &handled, sizeof handled, 0);
  if (ruleset < 0) return -1;
  uid_t user = geteuid();
  for (size_t i = 0; i < allowed.count; i++) {
    const struct entry *entry = &allowed.entries[i];
    if (is_data_directory(entry, user)) continue;
    if (allow(ruleset, entry->descriptor, S_ISDIR(entry->status.st_mode) ? rights : rights & file_rights) != 0) return -1;
  }
  for (char **path = work->mounts; *path; path++) {
    if (**path == MOUNT_HIDDEN) continue;
    int is_own = **path == MOUNT_OWN, file = open(is_own ? "." : *path + 1, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    uint64_t granted = is_own || **path == MOUNT_BUILD ? rights : rights & (**path == MOUNT_CODE ? read_rights : file_rights);
    if (file < 0 || allow(ruleset, file, granted) != 0) return -1;
    close(file);
  }
  return ruleset;
}

int confine(int ruleset) { return syscall(SYS_landlock_restrict_self, ruleset, 0); }
