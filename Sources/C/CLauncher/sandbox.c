/* Isolates a job with namespaces, a private root file system and a seccomp filter.

   The sandbox's init (PID 1) is a fork of the launcher. It builds the root from only the mounts in the order, drops
   to the job's privileges, and forks the job's main process, which is thus confined from the start. The job can
   neither kill nor trace init. When init or the launcher exits, the kernel kills everything in the sandbox. */

#define _GNU_SOURCE
#include "launcher.h"
#include "system_calls.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/filter.h>
#include <net/if.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

uint64_t sandbox_namespaces(const struct order *order) {
  if (!(order->flags & FLAG_SANDBOX)) return 0;
  uint64_t namespaces = CLONE_NEWPID | CLONE_NEWNS | CLONE_NEWIPC | CLONE_NEWUTS | CLONE_NEWCGROUP;
  if (!(order->flags & FLAG_NETWORK)) namespaces |= CLONE_NEWNET;
  if (order->flags & FLAG_USER_NAMESPACE) namespaces |= CLONE_NEWUSER;
  return namespaces;
}

static int write_text(const char *path, const char *text) {
  int file = open(path, O_WRONLY | O_CLOEXEC);
  if (file < 0) return -1;
  ssize_t count = write(file, text, strlen(text));
  close(file);
  return count == (ssize_t)strlen(text) ? 0 : -1;
}

/* Maps only the node's UID and GID into the user namespace (user_namespaces(7)). */
static int map_identity(const struct order *order) {
  char user[64], group[64];
  snprintf(user, sizeof user, "%u %u 1", (unsigned)order->uid, (unsigned)order->uid);
  snprintf(group, sizeof group, "%u %u 1", (unsigned)order->gid, (unsigned)order->gid);
  /* The files in /proc/self belong to root while the process is not dumpable. */
  prctl(PR_SET_DUMPABLE, 1);
  int result = write_text("/proc/self/setgroups", "deny");
  if (result == 0) result = write_text("/proc/self/uid_map", user);
  if (result == 0) result = write_text("/proc/self/gid_map", group);
  prctl(PR_SET_DUMPABLE, 0);
  return result;
}

/* Creates a file system and returns it as a detached mount. */
static int make_file_system(const char *type, uint64_t memory, unsigned attributes) {
  int context = fsopen(type, FSOPEN_CLOEXEC), mount = -1, failed = 0;
  if (context < 0) return -1;
  if (memory) {
    char size[32], files[32];
    snprintf(size, sizeof size, "%llu", (unsigned long long)memory);
    snprintf(files, sizeof files, "%llu", (unsigned long long)(memory / 4096 + 1024));
    failed = fsconfig(context, FSCONFIG_SET_STRING, "size", size, 0) != 0 ||
             fsconfig(context, FSCONFIG_SET_STRING, "nr_inodes", files, 0) != 0 ||
             fsconfig(context, FSCONFIG_SET_STRING, "mode", "0755", 0) != 0;
  }
  if (!failed && fsconfig(context, FSCONFIG_CMD_CREATE, 0, 0, 0) == 0) mount = fsmount(context, FSMOUNT_CLOEXEC, attributes);
  int error = errno;
  close(context);
  errno = error;
  return mount;
}

/* Returns a detached recursive bind mount of `source`, with `attributes` set throughout. */
static int clone_mount(const char *source, unsigned attributes) {
  struct mount_attr change = {.attr_set = attributes, .propagation = MS_PRIVATE};
  int tree = open_tree(AT_FDCWD, source, OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC | AT_RECURSIVE);
  if (tree < 0 || mount_setattr(tree, "", AT_EMPTY_PATH | AT_RECURSIVE, &change, sizeof change) == 0) return tree;
  int error = errno;
  close(tree);
  errno = error;
  return -1;
}

/* Creates a mount point and its parent directories. */
static int make_mount_point(int root, const char *place, mode_t type, mode_t mode) {
  char path[PATH_MAX];
  if (snprintf(path, sizeof path, "%s", place) >= (int)sizeof path) {
    errno = ENAMETOOLONG;
    return -1;
  }
  for (char *slash = strchr(path, '/'); slash; slash = strchr(slash + 1, '/')) {
    *slash = 0;
    if (mkdirat(root, path, 0755) != 0 && errno != EEXIST) return -1;
    *slash = '/';
  }
  int result = S_ISDIR(type) ? mkdirat(root, path, mode) : mknodat(root, path, S_IFREG | mode, 0);
  return result == 0 || errno == EEXIST ? 0 : -1;
}

/* Attaches a mount at `place`, relative to `root`. For a bind mount, `tree` is the result of `clone_mount`. */
static int attach(int root, int kind, const char *place, int tree) {
  struct stat status = {.st_mode = S_IFDIR};
  if (kind != MOUNT_PROCESSES && kind != MOUNT_EMPTY && fstat(tree, &status) != 0) return -1;
  if (make_mount_point(root, place, status.st_mode, kind == MOUNT_EMPTY ? 01777 : 0755) != 0) return -1;
  if (kind == MOUNT_PROCESSES) {
    /* The procfs of the new PID namespace. It is read-only because it exposes kernel settings. */
    tree = make_file_system("proc", 0, MOUNT_ATTR_RDONLY | MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV | MOUNT_ATTR_NOEXEC);
  } else if (kind == MOUNT_EMPTY) {
    /* A separate bind mount stays writable when the root becomes read-only. */
    tree = open_tree(root, place, OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);
  }
  if (tree < 0) return -1;
  int result = move_mount(tree, "", root, place, MOVE_MOUNT_F_EMPTY_PATH);
  int error = errno;
  close(tree);
  errno = error;
  return result;
}

/* Brings up the loopback interface, which is down in a new network namespace. */
static int start_loopback(void) {
  struct ifreq request = {.ifr_name = "lo", .ifr_flags = IFF_UP};
  int file = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  /* A system without IPv4 has nothing to start. */
  if (file < 0) return errno == EAFNOSUPPORT ? 0 : -1;
  int result = ioctl(file, SIOCSIFFLAGS, &request);
  close(file);
  return result;
}

static int build_root(const struct work *work) {
  const unsigned read_only = MOUNT_ATTR_RDONLY | MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV;
  const unsigned own = MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV, device = MOUNT_ATTR_RDONLY | MOUNT_ATTR_NOSUID | MOUNT_ATTR_NOEXEC;
  uint64_t count = work->order->mounts;
  int *trees = calloc(count + 1, sizeof(int));
  if (!trees || mount(0, "/", 0, MS_REC | MS_PRIVATE, 0) != 0) return -1;
  /* Clone the host's paths first, because the new root is staged on /usr and hides it. */
  for (uint64_t i = 0; i < count; i++) {
    const char *mount = work->mounts[i], *place = mount + 1;
    trees[i] = *mount == MOUNT_SYSTEM   ? clone_mount(place, read_only)
               : *mount == MOUNT_CODE   ? clone_mount(place, read_only)
               : *mount == MOUNT_BUILD  ? clone_mount(place, own)
               : *mount == MOUNT_DEVICE ? clone_mount(place, device)
               : *mount == MOUNT_OWN    ? clone_mount(".", own)
                                        : -2;
    if (trees[i] == -1 && (*mount != MOUNT_SYSTEM || (errno != ENOENT && errno != ENOTDIR))) return -1;
  }
  int root = make_file_system("tmpfs", work->order->memory, own);
  if (root < 0 || move_mount(root, "", AT_FDCWD, "/usr", MOVE_MOUNT_F_EMPTY_PATH) != 0) return -1;
  const char *directory = "/";
  for (uint64_t i = 0; i < count; i++) {
    /* Skip the kind letter and the leading slash to get a path relative to the root. */
    if (trees[i] != -1 && attach(root, *work->mounts[i], work->mounts[i] + 2, trees[i]) != 0) return -1;
    if (*work->mounts[i] == MOUNT_OWN) directory = work->mounts[i] + 1;
  }
  free(trees);
  static const char *const links[][2] = {
      {"/proc/self/fd", "dev/fd"}, {"/proc/self/fd/0", "dev/stdin"}, {"/proc/self/fd/1", "dev/stdout"},
      {"/proc/self/fd/2", "dev/stderr"}};
  for (size_t i = 0; i < sizeof links / sizeof *links; i++) {
    if (symlinkat(links[i][0], root, links[i][1]) != 0) return -1;
  }
  struct mount_attr change = {.attr_set = read_only};
  if (mount_setattr(root, "", AT_EMPTY_PATH, &change, sizeof change) != 0 || fchdir(root) != 0) return -1;
  close(root);
  /* pivot_root(2) stacks the old root on the new one; the unmount then detaches it. */
  if (syscall(SYS_pivot_root, ".", ".") != 0 || umount2(".", MNT_DETACH) != 0) return -1;
  return chdir(directory);
}

enum step enter_sandbox(const struct work *work) {
  if ((work->order->flags & FLAG_USER_NAMESPACE) && map_identity(work->order) != 0) return STEP_NAMESPACES;
  if (!(work->order->flags & FLAG_NETWORK) && start_loopback() != 0) return STEP_NAMESPACES;
  mode_t mask = umask(0);
  int result = build_root(work);
  umask(mask);
  return result == 0 ? 0 : STEP_MOUNTS;
}

enum step filter_system_calls(const struct work *work) {
  struct sock_fprog program = {
      .len = work->order->filter_size, .filter = (struct sock_filter *)work->filter};
  return prctl(PR_SET_SECCOMP, 2 /* SECCOMP_MODE_FILTER */, &program, 0, 0) == 0 ? 0 : STEP_FILTER;
}

void run_sandbox_init(struct order *order, pid_t job) {
  sigset_t awaited;
  sigemptyset(&awaited);
  sigaddset(&awaited, SIGCHLD);
  sigaddset(&awaited, SIGTERM);
  /* Close everything: init must neither keep the job's streams open nor hold host descriptors in the sandbox. */
  close_range(0, ~0U, 0);
  struct grace grace = {0};
  int waits_for_all = (order->flags & FLAG_WAIT_ALL) != 0, has_grace = (order->flags & FLAG_LEFTOVERS) != 0;
  for (int has_ended = 0, is_stopping = 0, is_cut_short = 0;;) {
    int status;
    pid_t reaped;
    while ((reaped = waitpid(-1, &status, WNOHANG)) > 0) {
      if (reaped != job || has_ended) continue;
      order->main_status = status;
      has_ended = 1;
    }
    /* Without this mark, a kill of init counts as the job's. */
    order->main_ended = has_ended && (!waits_for_all || reaped < 0);
    if (has_ended && reaped < 0) _exit(0);
    int is_over = has_ended && !is_stopping && !waits_for_all;
    if (is_over && !(has_grace && order->main_status == 0 && extends_grace(order, &grace, job, is_cut_short))) _exit(0);
    /* All signals are blocked, so none is missed. */
    struct timespec pause = {.tv_nsec = SURVEY_INTERVAL * 1000000};
    if (sigtimedwait(&awaited, 0, is_over ? &pause : 0) != SIGTERM) continue;
    if (is_over) {
      is_cut_short = 1;
    } else if (order->flags & FLAG_STOP_MAIN) {
      kill(job, stop_signal(order));
    } else {
      is_stopping = 1;
      if (!(order->flags & FLAG_STOP_GROUP) || kill(-job, stop_signal(order)) != 0) kill(-1, stop_signal(order));
    }
  }
}
