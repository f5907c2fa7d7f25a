/* The launcher stands between a node and one job.

   It starts the job's command with the requested privileges, limits and environment, and exits once all the job's
   processes are gone, or waits for another job (reuse.c). The request (the "order") arrives in a memfd, so that nothing
   the job controls (environment, PATH, arguments) affects a process with the node's privileges: the launcher has an
   empty environment, is statically linked, and looks nothing up. It is a subreaper (prctl(2)), so even daemonized
   processes are reparented to it. It kills them when the job's main process exits, on SIGQUIT, and when the node exits
   (LIFE_DESCRIPTOR). It forwards SIGTERM to all of them, and then waits for all, not only for the main process,
   unless the order has FLAG_STOP_MAIN. FLAG_LEFTOVERS and FLAG_WAIT_ALL delay the kill after the main process's exit.

   A wrapper such as bwrap runs with the job's privileges but the node's environment. It runs the launcher again
   (FLAG_INNER), which executes the command with the job's environment. The launcher's own arguments decide nothing,
   because they contain the client-chosen job ID. */

#define _GNU_SOURCE
#include "launcher.h"
#include "system_calls.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/sched.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

/* A process that cannot be killed (uninterruptible sleep) is left to the node after this time. */
static const int64_t kill_seconds = 2;

/* The node's nice value. */
static int node_priority;

/* This process's proc_pid_oom_score_adj(5), or -1 and why it could not be opened; and its value, which is the node's. */
static int score_file, score_error, node_score;

static volatile sig_atomic_t got_sigterm, must_kill, was_signalled;

enum { HANDLED_SIGNALS = 3 };
static const int handled_signals[HANDLED_SIGNALS] = {SIGCHLD, SIGTERM, SIGQUIT};
/* The signal mask for ppoll(2), which lets the handled signals through. Elsewhere all signals are blocked. */
static sigset_t waiting_mask;

static void on_signal(int number) {
  if (number != SIGCHLD) was_signalled = 1;
  if (number == SIGTERM) got_sigterm = 1;
  if (number == SIGQUIT) must_kill = 1;
}

/* Returns whether SIGTERM or SIGQUIT has arrived. One that is still pending would hit the next job. */
static int is_told_to_end(void) {
  sigset_t pending;
  sigpending(&pending);
  return was_signalled || sigismember(&pending, SIGTERM) || sigismember(&pending, SIGQUIT);
}

/* Executes a command; returns if that failed. A name without a slash is looked up in the PATH of its own environment. */
static void execute(const struct command *command) {
  const char *name = command->words[0], *path = "/usr/bin:/bin";
  if (strchr(name, '/')) {
    execve(name, command->words, command->environment);
    return;
  }
  for (char **variable = command->environment; *variable; variable++) {
    if (strncmp(*variable, "PATH=", 5) == 0) path = *variable + 5;
  }
  int error = ENOENT;
  for (;;) {
    const char *colon = strchrnul(path, ':');
    char file[PATH_MAX];
    int size = snprintf(file, sizeof file, "%.*s%s%s", (int)(colon - path), path, colon == path ? "" : "/", name);
    if (size > 0 && size < (int)sizeof file) {
      execve(file, command->words, command->environment);
      /* Like execvp(3), try the next directory only if the file is missing or access is denied. */
      if (errno != ENOENT && errno != ENOTDIR && errno != EACCES) return;
      if (errno == EACCES) error = EACCES;
    }
    if (!*colon) break;
    path = colon + 1;
  }
  errno = error;
}

/* Leaves the process dumpable, since the files in /proc/self belong to root otherwise. */
static void open_oom_score(void) {
  char text[16] = "";
  prctl(PR_SET_DUMPABLE, 1);
  score_file = open("/proc/self/oom_score_adj", O_RDWR | O_CLOEXEC);
  if (score_file < 0 && errno != ENOENT) score_error = errno;
  if (score_file >= 0 && read(score_file, text, sizeof text - 1) > 0) node_score = atoi(text);
}

static void set_oom_score(int score) {
  char text[16];
  ssize_t ignored = pwrite(score_file, text, snprintf(text, sizeof text, "%d", score), 0);
  (void)ignored;
}

/* Raises the nice value, so that the job yields CPU to the node. Fails also if the job could not inherit its OOM score. */
static int lower_priority(const struct order *order) {
  int priority = node_priority + order->priority;
  errno = score_error;
  return score_error ? -1 : setpriority(PRIO_PROCESS, 0, priority < 19 ? priority : 19);
}

/* Requests SIGKILL when the parent dies. Fails if it has died already. */
static int die_with_parent(pid_t parent) {
  /* This must follow the last change of credentials, which clears the parent-death signal. */
  return prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent ? 0 : -1;
}

/* Executes the command in the job's main process, after privileges are dropped. Returns only on failure, with the
   failed step and errno set. */
static enum step become_job(const struct work *work, pid_t parent) {
  if (setsid() < 0 || die_with_parent(parent) != 0) return STEP_SESSION;
  int has_wrapper = work->wrapper.words[0] != 0;
  if (has_wrapper && write_inner_order(work) != 0) return STEP_EXECUTE;
  unsigned first = has_wrapper ? ORDER_DESCRIPTOR + 1 : ORDER_DESCRIPTOR;
  if (work->order->flags & FLAG_BEGIN) {
    /* The pipe closes on exec, or on exit if the exec fails. */
    if (fcntl(BEGIN_DESCRIPTOR, F_SETFD, FD_CLOEXEC) != 0) return STEP_EXECUTE;
    if (close_range(first, BEGIN_DESCRIPTOR - 1, 0) != 0) return STEP_EXECUTE;
    first = BEGIN_DESCRIPTOR + 1;
  }
  if (close_range(first, ~0U, 0) != 0) return STEP_EXECUTE;
  /* Reset the signals that the launcher handles. The node has reset all others. */
  static const unsigned long default_action[4];
  for (int i = 0; i < HANDLED_SIGNALS; i++) {
    syscall(SYS_rt_sigaction, handled_signals[i], default_action, 0, sizeof(uint64_t));
  }
  sigset_t none;
  sigemptyset(&none);
  sigprocmask(SIG_SETMASK, &none, 0);
  /* Not earlier: confinement and the sandbox grant access to the working directory that they find. */
  if (work->directory && !has_wrapper && chdir(work->directory) != 0) return STEP_DIRECTORY;
  /* The node may have stalled since it checked its lease, and a peer may have run the job meanwhile. */
  if (work->order->deadline && milliseconds() >= work->order->deadline) {
    errno = ETIMEDOUT;
    return STEP_DEADLINE;
  }
  execute(has_wrapper ? &work->wrapper : &work->job);
  return STEP_EXECUTE;
}

/* Runs as the sandbox's init. Returns only on failure, with the failed step and errno set. */
static enum step become_sandbox(const struct work *work, int launcher) {
  enum step failed = enter_sandbox(work);
  if (!failed) failed = restrict_process(work->order);
  if (failed) return failed;
  /* A change of user sets this to fs.suid_dumpable, and the memory is a copy of a launcher's that ran other jobs. */
  prctl(PR_SET_DUMPABLE, 0);
  /* getppid(2) returns 0 in a new PID namespace, so poll the launcher's pidfd to check that it is alive. */
  struct pollfd end = {.fd = launcher, .events = POLLIN};
  if (die_with_parent(0) != 0 || poll(&end, 1, 0) != 0) return STEP_SESSION;
  failed = filter_system_calls(work);
  if (failed) return failed;
  pid_t job = fork();
  if (job < 0) return STEP_FORK;
  if (job == 0) {
    /* Set RLIMIT_NPROC after the fork. It counts all of a user's sandboxes, so one at the limit would otherwise keep
       others from starting. */
    return limit_processes(work->order) != 0 ? STEP_LIMITS : become_job(work, 1);
  }
  run_sandbox_init(work->order, job);
}

/* Moves this process into the job's control group. */
static int join_group(void) {
  int file = openat(GROUP_DESCRIPTOR, "cgroup.procs", O_WRONLY | O_CLOEXEC);
  return file >= 0 && write(file, "0", 1) == 1 ? 0 : -1;
}

/* In the new process: becomes the job, or the first process of its sandbox. Returns only if that failed. */
static enum step begin(const struct work *work, pid_t parent, int launcher) {
  if (lower_priority(work->order) != 0) return STEP_SESSION;
  if (work->order->flags & FLAG_SANDBOX) return become_sandbox(work, launcher);
  enum step failed = restrict_process(work->order);
  if (!failed && (work->order->flags & FLAG_CONFINE) && confine(work->ruleset) != 0) failed = STEP_CONFINE;
  return failed ? failed : become_job(work, parent);
}

/* clone3(2) with vfork(2) semantics (CLONE_VM | CLONE_VFORK). The child shares the stack and overwrites it below the
   caller's frame, so the return address is kept in a register. Returns a negated errno(3) on failure. */
__attribute__((returns_twice)) long clone_sharing(struct clone_args *arguments, size_t size);
#if defined __x86_64__
__asm__("clone_sharing: pop %rdx; mov $435, %eax; syscall; push %rdx; ret");
#elif defined __aarch64__
__asm__("clone_sharing: mov x8, #435; svc #0; ret");
#endif

/* Starts the job. Returns its PID, or -1 after writing the report. */
static pid_t start(const struct work *work) {
  struct order *order = work->order;
  pid_t parent = getpid();
  int launcher = -1, has_group = (order->flags & FLAG_GROUP) != 0;
  uint64_t namespaces = sandbox_namespaces(order);
  struct clone_args arguments = {
      .flags = has_group ? CLONE_INTO_CGROUP : 0, .exit_signal = SIGCHLD, .cgroup = has_group ? GROUP_DESCRIPTOR : 0};
  pid_t child;
  if (namespaces) {
    /* The sandbox's init runs concurrently with the launcher, so it cannot share its memory. */
    launcher = syscall(SYS_pidfd_open, parent, 0);
    arguments.flags |= namespaces;
    child = syscall(SYS_clone3, &arguments, sizeof arguments);
  } else {
    /* Use vfork semantics to avoid copying the launcher, which is idle until the exec anyway. */
    arguments.flags |= CLONE_VM | CLONE_VFORK;
    child = clone_sharing(&arguments, sizeof arguments);
    if (child < 0) {
      errno = -child;
      child = -1;
    }
  }
  /* Seccomp cannot inspect the flags of clone3, so some filters return ENOSYS (systemd's RestrictNamespaces=). */
  int lacks_clone3 = child < 0 && errno == ENOSYS;
  if (lacks_clone3) child = syscall(SYS_clone, namespaces | SIGCHLD, 0, 0, 0, 0);
  if (child == 0) {
    /* Later orders pass through this file, so it must be closed before the change of user. The mapping suffices. */
    close(ORDER_DESCRIPTOR);
    /* The node takes EOF on the channel for the launcher's end, so a child that hangs must not hold it open. */
    if (order->flags & FLAG_REUSE) close(CHANNEL_DESCRIPTOR);
    enum step failed = lacks_clone3 && has_group && join_group() != 0 ? STEP_FORK : begin(work, parent, launcher);
    order->error = errno;
    order->failed_step = failed;
    _exit(127);
  }
  if (child < 0) {
    order->error = errno;
    order->failed_step = namespaces ? STEP_NAMESPACES : STEP_FORK;
  }
  if (launcher >= 0) close(launcher);
  return child;
}

/* Kills every process in the job's control group atomically, even a fork bomb (cgroup.kill). */
static void kill_group(void) {
  int file = openat(GROUP_DESCRIPTOR, "cgroup.kill", O_WRONLY | O_CLOEXEC);
  if (file < 0) return;
  /* If this fails, or before Linux 5.14, `kill_descendants` kills the processes one by one. */
  ssize_t ignored = write(file, "1", 1);
  (void)ignored;
  close(file);
}

/* The job's main process, or the init of its sandbox. */
struct main_process {
  pid_t id;
  int has_ended, status;
};

/* Reaps exited children. Returns whether any children remain. */
static int reap(struct order *order, struct main_process *job, int spares_group) {
  siginfo_t end = {0};
  /* Kill the process group before reaping its leader, while its ID cannot be reused. */
  if (!spares_group && !job->has_ended && waitid(P_PID, job->id, &end, WEXITED | WNOHANG | WNOWAIT) == 0 &&
      end.si_pid == job->id) {
    kill(-job->id, SIGKILL);
  }
  for (;;) {
    int status;
    struct rusage usage;
    pid_t reaped = wait4(-1, &status, WNOHANG, &usage);
    if (reaped == 0) return 1;
    if (reaped < 0) return errno != ECHILD;
    order->cpu_microseconds += (usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) * UINT64_C(1000000);
    order->cpu_microseconds += usage.ru_utime.tv_usec + usage.ru_stime.tv_usec;
    if ((uint64_t)usage.ru_maxrss > order->peak_kibibytes) order->peak_kibibytes = usage.ru_maxrss;
    /* A later process of the job may get the same ID. */
    if (reaped != job->id || job->has_ended) continue;
    /* In a sandbox, `job` is the init process, so prefer the status that it recorded for the job's main process. */
    job->status = order->main_ended ? (int)order->main_status : status;
    job->has_ended = 1;
  }
}

/* Returns whether the ID of the job's process group is still the job's: an unreaped member keeps it from being reused. */
static int holds_group(const struct main_process *job) {
  siginfo_t end;
  return !job->has_ended || waitid(P_PGID, job->id, &end, WEXITED | WNOHANG | WNOWAIT) == 0;
}

/* Signals the job's process group, or its main process if that has not called setsid(2) yet. */
static void signal_job(const struct main_process *job, int number) {
  if (holds_group(job) && kill(-job->id, number) != 0 && !job->has_ended) kill(job->id, number);
}

/* Asks the job's processes to end. Returns whether to wait for all of them. */
static int forward_stop(const struct order *order, const struct main_process *job) {
  /* A sandbox's init forwards the signal itself. */
  int number = order->flags & FLAG_SANDBOX ? SIGTERM : stop_signal(order);
  if (order->flags & FLAG_STOP_MAIN) {
    kill(job->id, number);
    return 0;
  }
  /* A parent that exits leaves its children to another process, so all are identified before the first signal. */
  static struct descendant others[MOST_DESCENDANTS];
  int count = order->flags & (FLAG_SANDBOX | FLAG_STOP_GROUP) ? 0 : list_other_groups(holds_group(job) ? job->id : 0, others);
  /* deploy/hero-container learns from such a child's pending signals that it need not forward this one. */
  for (int i = 0; i < count; i++) {
    if (others[i].blocks_all) signal_descendant(others[i], number);
  }
  /* Parents come first. Otherwise a shell could see its command end, and run the next one before it gets the signal. */
  signal_job(job, number);
  for (int i = 0; i < count; i++) {
    if (!others[i].blocks_all) signal_descendant(others[i], number);
  }
  return 1;
}

static void report_end(struct order *order, const struct main_process *job) {
  order->status = job->status;
  order->has_ended = job->has_ended;
}

/* Kills and reaps the job's remaining processes. */
static void kill_all(struct order *order, struct main_process *job) {
  int64_t deadline = milliseconds() / 1000 + kill_seconds;
  signal_job(job, SIGKILL);
  if (order->flags & FLAG_GROUP) kill_group();
  int round = 0;
  do {
    report_end(order, job);
    kill_descendants(round++);
    if (milliseconds() / 1000 > deadline) {
      order->survivors = 1;
      return;
    }
    /* Catching a process that keeps forking takes polling faster than it forks. */
    struct timespec pause = {.tv_nsec = round < 3 ? 1000000 : 20000};
    ppoll(0, 0, &pause, &waiting_mask);
  } while (reap(order, job, 0));
}

/* Forwards signals and reaps children until all the job's processes are gone. */
static void supervise(struct order *order, struct main_process *job) {
  struct pollfd life = {.fd = LIFE_DESCRIPTOR};
  struct grace grace = {0};
  /* A sandbox's init implements these flags itself. */
  uint64_t flags = order->flags & FLAG_SANDBOX ? 0 : order->flags;
  int waits_for_all = (flags & FLAG_WAIT_ALL) != 0, has_grace = (flags & FLAG_LEFTOVERS) != 0;
  /* A shell dies of SIGTERM immediately, while the program that it started may need the whole grace period. */
  int is_stopping = 0;
  for (;;) {
    int has_children = reap(order, job, is_stopping || waits_for_all || has_grace);
    /* The main process's success must not hide that the rest of the job was ended. */
    if ((order->flags & FLAG_WAIT_ALL) && job->has_ended && job->status == 0 && (must_kill || is_told_to_end())) {
      job->status = must_kill ? SIGKILL : stop_signal(order);
    }
    if (!has_children) break;
    if (!waits_for_all) report_end(order, job);
    int is_over = job->has_ended && !is_stopping && !waits_for_all;
    int lingers =
        is_over && has_grace && job->status == 0 && extends_grace(order, &grace, job->id, must_kill || got_sigterm);
    if (must_kill || (is_over && !lingers)) {
      kill_all(order, job);
      break;
    }
    if (got_sigterm && (!job->has_ended || waits_for_all || is_stopping)) {
      got_sigterm = 0;
      is_stopping = forward_stop(order, job);
    }
    struct timespec pause = {.tv_sec = !lingers, .tv_nsec = lingers ? SURVEY_INTERVAL * 1000000 : 0};
    int events = ppoll(&life, 1, lingers || has_rules() ? &pause : 0, &waiting_mask);
    if (events == 0 && !lingers) forget_rules();
    if (events > 0) must_kill = 1;
  }
  report_end(order, job);
}

/* Runs inside a wrapper: executes the command with the job's environment. */
static int run_inner(struct work *work) {
  if (read_work(work) == 0) {
    close_range(ORDER_DESCRIPTOR, ~0U, 0);
    if (work->directory && chdir(work->directory) != 0) {
      fprintf(stderr, "hero-launcher: cannot enter the directory %s: %s\n", work->directory, strerror(errno));
      return 126;
    }
    execute(&work->job);
  }
  const char *name = work->job.words ? work->job.words[0] : "a job";
  fprintf(stderr, "hero-launcher: cannot run %s: %s\n", name, strerror(errno));
  return errno == ENOENT ? 127 : 126;
}

/* Runs the job of an order until all its processes are gone. Returns -1 if it could not be started. */
static int run(struct order *order) {
  struct work work = {.order = order};
  /* Take the job (STEP_HANDOVER). */
  order->failed_step = 0;
  if (read_work(&work) != 0) {
    order->error = errno;
    order->failed_step = STEP_ORDER;
    return -1;
  }
  if ((order->flags & FLAG_CONFINE) && (work.ruleset = make_ruleset(&work)) < 0) {
    order->error = errno;
    order->failed_step = STEP_CONFINE;
    return -1;
  }
  /* The job inherits a score by which it is OOM-killed before the node. Setting it in the job's process instead would
     cost each job its own entries in /proc. */
  int raises_score = node_score < order->oom_score;
  if (raises_score) set_oom_score(order->oom_score);
  pid_t child = start(&work);
  if (raises_score) set_oom_score(node_score);
  if (order->flags & FLAG_CONFINE) close(work.ruleset);
  if (child < 0) return -1;
  /* The child has shared this flag, and a change of its user sets it to fs.suid_dumpable. */
  prctl(PR_SET_DUMPABLE, 0);
  if (order->flags & FLAG_BEGIN) close(BEGIN_DESCRIPTOR);
  /* The output streams stay open until the job is over, so that their EOF does not wake the node separately. */
  close(STDIN_FILENO);
  supervise(order, &(struct main_process){.id = child});
  return 0;
}

/* Returns whether the launcher may run another job: only after an ordinary exit that left nothing behind. */
static int is_reusable(const struct order *order) {
  if (!(order->flags & FLAG_REUSE) || order->failed_step || order->survivors) return 0;
  return WIFEXITED(order->status) && !is_told_to_end();
}

/* Erases a finished order's strings and waits for the next order. Returns a null pointer if the launcher is to exit. */
static struct order *next_order(struct order *finished) {
  if (!is_reusable(finished)) return 0;
  /* They may hold secrets, which a shorter order would not overwrite. The node has yet to read the report. */
  memset(finished + 1, 0, finished->size - sizeof *finished);
  if (offer_reuse() != 0) return 0;
  struct pollfd events[] = {{.fd = CHANNEL_DESCRIPTOR, .events = POLLIN}, {.fd = LIFE_DESCRIPTOR}};
  while (ppoll(events, 2, 0, &waiting_mask) < 0) {
    if (errno != EINTR || was_signalled) return 0;
  }
  if (events[1].revents || is_told_to_end() || receive_job() != 0) return 0;
  return map_order();
}

static void handle_signals(void) {
  memset(&waiting_mask, 0xFF, sizeof waiting_mask);
  sigprocmask(SIG_SETMASK, &waiting_mask, 0);
  struct sigaction action = {.sa_handler = on_signal};
  for (int i = 0; i < HANDLED_SIGNALS; i++) {
    sigaction(handled_signals[i], &action, 0);
    sigdelset(&waiting_mask, handled_signals[i]);
  }
}

int main(int argc, char **argv) {
  struct order *order = map_order();
  if (!order) {
    const char *reason = errno == EPROTO ? "it is of another version than its node, which must be started again"
                                         : "a wrapper must pass descriptor 3 on";
    fprintf(stderr, "hero-launcher: there is no order from hero-supervisor: %s (%s)\n", reason, strerror(errno));
    return 126;
  }
  if (order->flags & FLAG_INNER) return run_inner(&(struct work){.order = order});
  open_oom_score();
  /* Keep processes of the same user from tracing the launcher or reading its memory. */
  prctl(PR_SET_DUMPABLE, 0);
  prctl(PR_SET_NAME, "hero-launcher");
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  /* Run at a higher priority than the processes to be killed. This works only for root. */
  node_priority = getpriority(PRIO_PROCESS, 0);
  setpriority(PRIO_PROCESS, 0, -20);
  handle_signals();
  if (order->flags & FLAG_REUSE) claim_title(argc, argv);
  for (; order; order = next_order(order)) {
    if (run(order) != 0) return 126;
  }
  return 0;
}
