/* The launcher: the process between a node and each job. See main.c.

   The "order" is the node's launch request (`struct order`); the "report" is the outcome that the launcher writes
   back. */
#ifndef HERO_LAUNCHER_H
#define HERO_LAUNCHER_H

#include <stdint.h>
#include <sys/types.h>

/* The descriptors that the launcher inherits from the node, in addition to the job's standard streams. */
enum {
  ORDER_DESCRIPTOR = 3,    /* a memory file with the order, which the report is written into */
  LIFE_DESCRIPTOR = 4,     /* a pipe that reaches EOF when the node exits */
  LAUNCHER_DESCRIPTOR = 5, /* this program */
  GROUP_DESCRIPTOR = 6,    /* with FLAG_GROUP: the directory of the job's control group */
  BEGIN_DESCRIPTOR = 7,    /* with FLAG_BEGIN: a pipe that is closed once the command has started or failed to */
  CHANNEL_DESCRIPTOR = 7,  /* with FLAG_REUSE instead: a SOCK_SEQPACKET socket, by which further jobs arrive */
};

/* Bits of `flags`. */
enum {
  FLAG_IDENTITY = 1,          /* change to `uid` and `gid`, without supplementary groups and capabilities */
  FLAG_NO_NEW_PRIVILEGES = 2, /* prctl(2), PR_SET_NO_NEW_PRIVS */
  FLAG_GROUP = 4,             /* start the job in the control group of GROUP_DESCRIPTOR */
  FLAG_INNER = 8,             /* behind a wrapper: only execute the command; no node sets this */
  FLAG_SANDBOX = 16,          /* use new namespaces, a root built from `mounts`, and a seccomp filter */
  FLAG_USER_NAMESPACE = 32,   /* with a user namespace, for a node that is not root */
  FLAG_NETWORK = 64,          /* in the node's network namespace */
  FLAG_BEGIN = 128,           /* the node waits for EOF on BEGIN_DESCRIPTOR */
  FLAG_REUSE = 256,           /* after the job, offer to run another one (reuse.c) */
  FLAG_CONFINE = 512,         /* keep the job from the hidden paths among `mounts` (confinement.c) */
  FLAG_DIRECTORY = 1024,      /* the job's first word is a directory, which it enters with its own rights */
  FLAG_STOP_GROUP = 2048,     /* only the main process's group gets the stop signal */
  FLAG_STOP_MAIN = 4096,      /* only the main process gets it, and the others are killed when that exits */
  FLAG_LEFTOVERS = 8192,      /* after a successful exit, the others get a grace period, and are named (leftovers.c) */
  FLAG_WAIT_ALL = 16384,      /* the job ends with its last process; excludes FLAG_LEFTOVERS and FLAG_STOP_MAIN */
  FLAG_LONG_GRACE = 32768,    /* with FLAG_LEFTOVERS: those in the job's session get longer, and count as unfinished */
};

/* The upper half of `flags` is the signal that asks the job to stop, or 0 for SIGTERM. */
enum { STOP_SIGNAL_SHIFT = 32 };

/* Where the start of a job failed, for the node's error text. LaunchReport.swift has the same numbers. */
enum step {
  STEP_ORDER = 1,
  STEP_FORK,
  STEP_SESSION,
  STEP_LIMITS,
  STEP_IDENTITY,
  STEP_PRIVILEGES,
  STEP_EXECUTE,
  STEP_NAMESPACES,
  STEP_MOUNTS,
  STEP_FILTER,
  STEP_DEADLINE,
  STEP_HANDOVER, /* written by the node before it sends a job to an idle launcher, and erased when that takes it */
  STEP_CONFINE,
  STEP_DIRECTORY,
};

/* The kinds of sandbox mount. A mount string is one of these letters followed by an absolute path, such as "r/usr". */
enum {
  MOUNT_SYSTEM = 'r', /* a read-only bind mount of the host's path; skipped if that is missing */
  MOUNT_OWN = 'w',    /* the job's directory (the launcher's working directory), writable */
  MOUNT_CODE = 'c',   /* a directory of the host that the job may read and execute, but not change */
  MOUNT_BUILD = 'b',  /* a further directory of the host that the job may change */
  MOUNT_DEVICE = 'd', /* a device file */
  MOUNT_EMPTY = 't',  /* an empty, world-writable directory on tmpfs */
  MOUNT_PROCESSES = 'p',
  MOUNT_HIDDEN = 'h', /* with FLAG_CONFINE, which mounts nothing and allows the paths of the first four kinds */
};

enum { LIMIT_MEMORY, LIMIT_CPU, LIMIT_FILES, LIMIT_PROCESSES, LIMIT_COUNT };

#define ORDER_VERSION 8
#define UNLIMITED UINT64_MAX

/* The header of the memory file, written by LaunchOrder.swift. NUL-terminated strings follow: the wrapper's argv
   ("words") and environment ("variables"), the sandbox's mounts, and the job's argv and environment. The seccomp filter
   comes last, as `filter_size` instances of `struct sock_filter`. */
struct order {
  uint64_t version;
  uint64_t size; /* with the strings and the filter, bytes; an earlier order may have left the file longer */
  uint64_t flags;
  uint64_t uid, gid;
  uint64_t limits[LIMIT_COUNT]; /* UNLIMITED inherits the node's limit */
  int64_t priority;             /* added to the node's nice value */
  int64_t oom_score;            /* the minimum value of proc_pid_oom_score_adj(5) */
  uint64_t memory;              /* the size of the sandbox's tmpfs, in bytes */
  uint64_t wrapper_words, wrapper_variables, mounts, words, variables, filter_size;
  int64_t deadline; /* the command must not start at or after this CLOCK_BOOTTIME, in milliseconds; 0 for no limit */
  /* The report, zero until the launcher writes it. */
  uint64_t failed_step, error; /* enum step, and errno(3), if the job could not be started */
  uint64_t has_ended, status;  /* 1 and the status of wait(2), once the job's main process has ended;
                                  with FLAG_WAIT_ALL, once all its processes have */
  uint64_t survivors;          /* 1 if a process of the job could not be killed */
  uint64_t main_ended, main_status; /* like `has_ended` and `status`, but written by the sandbox's init */
  uint64_t cpu_microseconds, peak_kibibytes; /* the sum and the maximum over the reaped processes (getrusage(2)) */
};

enum { MOST_NAMES = 6, NAME_SIZE = 16 };

/* With FLAG_LEFTOVERS, this part of the report follows the order's `size` bytes, unaligned. It is not in the header,
   because a node reads the reports of the launchers that another release started before a restart in place. */
struct leftovers {
  uint32_t count;                    /* the processes that were killed */
  uint32_t are_unfinished;           /* whether those are the ones that outlasted FLAG_LONG_GRACE */
  char names[MOST_NAMES][NAME_SIZE]; /* the first distinct names, padded with NUL */
};

/* The argv and envp for execve(2). */
struct command {
  char **words;
  char **environment;
};

/* An order with pointers to its parsed strings and filter. */
struct work {
  struct order *order;
  struct command wrapper, job;
  char **mounts;
  const char *directory; /* with FLAG_DIRECTORY */
  const void *filter;
  int ruleset; /* with FLAG_CONFINE */
};

/* clock.c */

/* The time of CLOCK_BOOTTIME. */
int64_t milliseconds(void);

/* confinement.c */

/* Returns a descriptor of the job's Landlock ruleset, or -1 with errno set, after which the launcher must exit. */
int make_ruleset(const struct work *work);
/* Enforces a ruleset on this process and all that it starts. Returns -1 with errno set. */
int confine(int ruleset);
/* The files that `make_ruleset` keeps open for the next job. They keep their file systems from being unmounted. */
int has_rules(void);
void forget_rules(void);

/* containment.c */

/* Applies the order's resource limits and drops privileges to those of the job.
   Returns the step that failed, with errno set, or 0. */
enum step restrict_process(const struct order *order);
/* Sets the limit of processes; `restrict_process` does so where there is no sandbox. Returns -1 with errno set. */
int limit_processes(const struct order *order);

/* descendants.c */

/* A part of proc_pid_stat(5). The clock tick of its start tells a process from a later one with the same PID. */
struct process {
  char name[NAME_SIZE], state;
  pid_t parent, group, session;
  unsigned long cpu_ticks;
  long threads;
  unsigned long long start;
  int blocks_all; /* every signal that can be blocked */
};

struct descendant {
  pid_t process, parent;
  /* As in `struct process`. Only `list_other_groups` sets them. */
  unsigned long long start;
  int blocks_all;
};
/* Bounds the search in a job that keeps forking. Processes beyond it are killed after the grace period. */
enum { MOST_DESCENDANTS = 8192 };

/* Reads the start of a file in /proc/PID and terminates it. Returns its size, which is 0 on failure. */
size_t read_entry(pid_t process, const char *name, char *text, size_t capacity);
/* Returns 0 if the process is gone. */
int read_process(pid_t id, struct process *process);
/* Appends the children of all threads of `parent`, and returns the new count. */
int list_children(pid_t parent, struct descendant *list, int count);
/* Lists this process's descendants outside the process group `group`, or all of them if that is 0.
   Parents precede their children. Returns the count. */
int list_other_groups(pid_t group, struct descendant *list);
/* Signals a process that still has this parent or start. */
void signal_descendant(struct descendant known, int number);
/* Kills this process's children and, from the third round on, deeper descendants too. */
void kill_descendants(int round);

/* leftovers.c */

/* In milliseconds. */
enum { SURVEY_INTERVAL = 10 };

/* The progress of the grace period of leftover processes. It starts as zero. */
struct grace {
  int64_t started_at, surveyed_at, used;
  uint64_t cpu_ticks;
};

/* Call it every SURVEY_INTERVAL while children remain. Returns 0 when they are to be killed, and has then written
   `struct leftovers`. `session` is the ID of the job's main process. */
int extends_grace(struct order *order, struct grace *grace, pid_t session, int must_end);

/* order.c */

/* Returns the order in the memory file, or a null pointer with errno set. The file stays mapped for later orders, and is
   mapped anew when one of them has made it grow. */
struct order *map_order(void);

/* Reads the order's strings and its filter. Returns 0, or -1 with errno set. */
int read_work(struct work *work);

/* The signal that the job gets when the launcher gets SIGTERM. */
int stop_signal(const struct order *order);

/* Copies the command and environment to a new memfd on descriptor 3, for the inner launcher. A copy keeps the job
   from writing to the report that the node reads. */
int write_inner_order(const struct work *work);

/* reuse.c */

/* Takes over the memory of the launcher's arguments, the last of which the node has made long enough for any title.
   Shows the job's ID, which is the first argument. */
void claim_title(int argc, char **argv);

/* Tells the node that the job's processes are gone. Returns -1 if the node does not listen. */
int offer_reuse(void);

/* Receives the next job from CHANNEL_DESCRIPTOR: puts its descriptors in place, enters its directory and shows its ID.
   Returns -1 if the node has closed the channel or the message is unusable. */
int receive_job(void);

/* sandbox.c */

/* The namespaces that the first process of a sandbox starts in, as clone(2) takes them; 0 without a sandbox. */
uint64_t sandbox_namespaces(const struct order *order);

/* Builds the sandbox's root, pivots to it and detaches the old one. Runs in the sandbox's init (PID 1).
   Returns the step that failed, with errno set, or 0. */
enum step enter_sandbox(const struct work *work);

/* From here on the system calls of this process and of all that it starts are filtered.
   Returns the step that failed, with errno set, or 0. */
enum step filter_system_calls(const struct work *work);

/* The main loop of the sandbox's init: waits for the job's main process, records its status and exits, which kills
   every other process in the sandbox (pid_namespaces(7)). After SIGTERM, or with FLAG_WAIT_ALL, it waits for
   those too. */
_Noreturn void run_sandbox_init(struct order *order, pid_t job);

#endif
