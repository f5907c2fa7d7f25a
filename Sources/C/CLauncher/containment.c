/* Applies a job's resource limits, drops its privileges, and kills its descendants. */

#define _GNU_SOURCE
#include "launcher.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <linux/capability.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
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

/* A process's relations, and the clock tick of its start, which tells it from a later process with the same PID. */
struct lineage {
  pid_t parent, group;
  unsigned long long start;
};

/* Parses proc_pid_stat(5). The parent is 0 if the process is gone. */
static struct lineage read_lineage(pid_t process) {
  struct lineage found, gone = {0};
  char path[64], text[512];
  snprintf(path, sizeof path, "/proc/%d/stat", process);
  int file = open(path, O_RDONLY | O_CLOEXEC);
  if (file < 0) return gone;
  ssize_t size = read(file, text, sizeof text - 1);
  close(file);
  if (size <= 0) return gone;
  text[size] = 0;
  /* The command name in parentheses may contain any character. The state and the parent's PID follow it. */
  char *name_end = strrchr(text, ')');
  const char *format = " %*c %d %d %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %llu";
  return name_end && sscanf(name_end + 1, format, &found.parent, &found.group, &found.start) == 3 ? found : gone;
}

/* Signals a process that still has this parent or start. It uses a pidfd, because the parent may reap the process and
   free its PID at any time. */
static void signal_descendant(pid_t child, struct lineage known, int number) {
  int process = syscall(SYS_pidfd_open, child, 0);
  if (process < 0) return;
  struct lineage now = read_lineage(child);
  if (now.parent && (now.parent == known.parent || (known.start && now.start == known.start))) {
    syscall(SYS_pidfd_send_signal, process, number, 0, 0);
  }
  close(process);
}

/* Kills the children of a process, and `generations - 1` further generations before them. */
static void kill_children(pid_t process, int generations) {
  char path[64], text[4096];
  snprintf(path, sizeof path, "/proc/%d/task/%d/children", process, process);
  int file = open(path, O_RDONLY | O_CLOEXEC);
  if (file < 0) return;
  ssize_t size = read(file, text, sizeof text - 1);
  close(file);
  /* Each PID is followed by a space. A truncated one is left for the next round. */
  while (size > 0 && text[size - 1] != ' ') size--;
  if (size <= 0) return;
  text[size] = 0;
  char *end = text;
  for (;;) {
    pid_t child = strtol(end, &end, 10);
    if (child <= 0) return;
    if (generations > 1) kill_children(child, generations - 1);
    /* Only this process reaps its children, so their PIDs cannot have been reused. */
    if (process == getpid()) kill(child, SIGKILL);
    else signal_descendant(child, (struct lineage){.parent = process}, SIGKILL);
  }
}

/* A killed parent leaves its children to this process, so one generation a round is enough, except for processes that
   fork and end faster than they become children of this one. */
void kill_descendants(int round) { kill_children(getpid(), round < 2 ? 1 : 4); }

int list_children(pid_t parent, struct descendant *list, int count) {
  char path[64];
  snprintf(path, sizeof path, "/proc/%d/task", parent);
  DIR *threads = opendir(path);
  if (!threads) return count;
  for (struct dirent *thread; (thread = readdir(threads));) {
    snprintf(path, sizeof path, "/proc/%d/task/%d/children", parent, atoi(thread->d_name));
    FILE *children = fopen(path, "re");
    if (!children) continue;
    while (count < MOST_DESCENDANTS && fscanf(children, "%d", &list[count].process) == 1) list[count++].parent = parent;
    fclose(children);
  }
  closedir(threads);
  return count;
}

void terminate_other_groups(pid_t group, int number) {
  static struct descendant list[MOST_DESCENDANTS];
  int count = list_children(getpid(), list, 0);
  for (int i = 0; i < count; i++) count = list_children(list[i].process, list, count);
  /* A parent that exits leaves its children to another process, so all are identified before the first signal. */
  static struct lineage lineages[MOST_DESCENDANTS];
  for (int i = 0; i < count; i++) lineages[i] = read_lineage(list[i].process);
  /* Parents come first. Otherwise a shell could see its command end, and run the next one before it gets the signal. */
  for (int i = 0; i < count; i++) {
    if (lineages[i].parent != list[i].parent || lineages[i].group == group) continue;
    signal_descendant(list[i].process, lineages[i], number);
  }
}
