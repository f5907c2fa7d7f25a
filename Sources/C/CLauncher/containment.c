/* Applies a job's resource limits and drops its privileges. */

#define _GNU_SOURCE
#include "launcher.h"

#include <errno.h>
#include <grp.h>
#include <linux/capability.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static int set_limit(int resource, uint64_t value) {
  if (value == UNLIMITED) return 0;
  /* The hard CPU limit is a second above the soft one, so that SIGXCPU, which reveals the cause, precedes SIGKILL. */
  struct rlimit limit = {.rlim_cur = value, .rlim_max = value + (resource == RLIMIT_CPU)};
  return setrlimit(resource, &limit);
}

/* Clears the bounding and ambient sets, so that execve(2) cannot restore capabilities (capabilities(7)). */
static int empty_bounding_set(void) {
  if (prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0) != 0) return -1;
  for (int capability = 0; capability < 64; capability++) {
    if (prctl(PR_CAPBSET_DROP, capability) != 0) return errno == EINVAL ? 0 : -1;
  }
  return 0;
}

/* Clears the effective, permitted and inheritable sets. */
static int empty_capabilities(void) {
  struct __user_cap_header_struct head = {.version = _LINUX_CAPABILITY_VERSION_3};
  struct __user_cap_data_struct data[2] = {{0}, {0}};
  return syscall(SYS_capset, &head, data);
}

/* Only a pipe's owner can open it as /dev/stdin or /dev/stderr. If this fails, the descriptors still work. */
static void hand_over_pipes(uid_t uid, gid_t gid) {
  for (int stream = STDIN_FILENO; stream <= STDERR_FILENO; stream++) {
    struct stat status;
    if (fstat(stream, &status) == 0 && S_ISFIFO(status.st_mode) && fchown(stream, uid, gid) != 0) return;
  }
}

static int change_identity(uid_t uid, gid_t gid) {
  hand_over_pipes(uid, gid);
  if (setgroups(0, 0) != 0 || setresgid(gid, gid, gid) != 0 || setresuid(uid, uid, uid) != 0) return -1;
  /* setresuid(2) does this too, but not under every securebit that the node may have inherited. */
  if (empty_capabilities() != 0) return -1;
  uid_t real, effective, saved;
  if (getresuid(&real, &effective, &saved) != 0) return -1;
  if (real == uid && effective == uid && saved == uid) return 0;
  errno = EPERM;
  return -1;
}

int limit_processes(const struct order *order) { return set_limit(RLIMIT_NPROC, order->limits[LIMIT_PROCESSES]); }

enum step restrict_process(const struct order *order) {
  if (set_limit(RLIMIT_AS, order->limits[LIMIT_MEMORY]) != 0 || set_limit(RLIMIT_CPU, order->limits[LIMIT_CPU]) != 0 ||
      set_limit(RLIMIT_NOFILE, order->limits[LIMIT_FILES]) != 0) {
    return STEP_LIMITS;
  }
  int has_identity = (order->flags & FLAG_IDENTITY) != 0, is_sandbox = (order->flags & FLAG_SANDBOX) != 0;
  int no_new_privs = (order->flags & FLAG_NO_NEW_PRIVILEGES) != 0;
  if (no_new_privs && (has_identity || is_sandbox) && empty_bounding_set() != 0) return STEP_PRIVILEGES;
  if (has_identity && change_identity(order->uid, order->gid) != 0) return STEP_IDENTITY;
  /* The creator of a user namespace has every capability in it. */
  if (is_sandbox && empty_capabilities() != 0) return STEP_PRIVILEGES;
  /* Set RLIMIT_NPROC after changing user; otherwise execve(2) fails if that user is already over the limit. */
  if (!is_sandbox && limit_processes(order) != 0) return STEP_LIMITS;
  if (no_new_privs && prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0) return STEP_PRIVILEGES;
  return 0;
}
