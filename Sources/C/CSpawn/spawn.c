/* posix_spawn(3) copies the parent's whole table of descriptors, and the child closes the copies again while the parent
   waits: 4 ms beside 10,000 connections. Here the child first shares the table (CLONE_FILES), and then takes a copy of
   only its low end (CLOSE_RANGE_UNSHARE). The descriptors that it needs are put there beforehand. */

#define _GNU_SOURCE
#include "hero_spawn.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdint.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

/* Below this number, copying the table costs less than borrowing slots. */
enum { LOW_DESCRIPTORS = 128 };

/* Descriptors with low numbers. Each is a copy of `placeholder`, except during a spawn that borrows it. */
static int slots[HERO_SPAWN_MAX_DESCRIPTORS], slot_count, placeholder = -1;
static pthread_mutex_t slots_lock = PTHREAD_MUTEX_INITIALIZER;

void hero_spawn_reserve(void) {
  pthread_mutex_lock(&slots_lock);
  if (placeholder < 0) placeholder = open("/dev/null", O_RDONLY | O_CLOEXEC);
  while (placeholder >= 0 && slot_count < HERO_SPAWN_MAX_DESCRIPTORS) {
    /* Above the child's own numbers, which it overwrites one by one. */
    int slot = fcntl(placeholder, F_DUPFD_CLOEXEC, HERO_SPAWN_MAX_DESCRIPTORS);
    if (slot < 0) break;
    slots[slot_count++] = slot;
  }
  pthread_mutex_unlock(&slots_lock);
}

/* What the parent and the child share until the child executes the program. */
struct child {
  const struct hero_spawn_request *request;
  /* The request's descriptors, or the slots that stand in for them. */
  int sources[HERO_SPAWN_MAX_DESCRIPTORS];
  int error;
};

/* The next four functions run in the child. It shares the memory of a parent with other threads, so they only make
   system calls. A result of -1 means that one has failed and set errno. */

static int take_descriptors(const int *sources, int count) {
  int end = 0;
  for (int number = 0; number < count; number++) {
    if (sources[number] >= end) end = sources[number] + 1;
  }
  if (close_range(end, ~0U, CLOSE_RANGE_UNSHARE) != 0) return -1;
  for (int number = 0; number < count; number++) {
    int source = sources[number];
    if (source < 0) {
      /* The new descriptor gets the lowest free number. The C library's functions would be cancellation points, which
         touch the state of the parent's thread. */
      syscall(SYS_close, number);
      if (syscall(SYS_openat, AT_FDCWD, "/dev/null", O_RDWR) < 0) return -1;
    } else if (source == number) {
      /* dup2(2) would keep FD_CLOEXEC. */
      if (fcntl(number, F_SETFD, 0) != 0) return -1;
    } else if (dup2(source, number) < 0) {
      return -1;
    }
  }
  return close_range(count, ~0U, 0);
}

/* Also for the two signals that the C library keeps for itself, and therefore without its functions. */
static int set_signal_mask(uint64_t mask, uint64_t *former) {
  return syscall(SYS_rt_sigprocmask, SIG_SETMASK, &mask, former, sizeof mask);
}

static int execute(const struct child *child) {
  const struct hero_spawn_request *request = child->request;
  if (take_descriptors(child->sources, request->descriptor_count) != 0) return -1;
  if (request->new_session && setsid() < 0) return -1;
  if (request->directory && chdir(request->directory) != 0) return -1;
  /* The parent's handlers must not run here, and execve(2) would keep signals ignored. */
  static const unsigned long default_action[4];
  for (int number = 1; number < NSIG; number++) syscall(SYS_rt_sigaction, number, default_action, 0, sizeof(uint64_t));
  set_signal_mask(0, 0);
  return execve(request->executable, request->argv, request->environment);
}

static int run_child(void *argument) {
  struct child *child = argument;
  execute(child);
  child->error = errno;
  return 127;
}

/* Returns the child's process ID, or a negated errno(3). */
static int clone_child(struct child *child) {
  /* The child's stack, with room for the dynamic linker to bind a function. This thread waits while it is in use. */
  _Alignas(16) char stack[32 << 10];
  uint64_t mask;
  set_signal_mask(UINT64_MAX, &mask);
  pid_t pid = clone(run_child, stack + sizeof stack, CLONE_VM | CLONE_VFORK | CLONE_FILES | SIGCHLD, child);
  int error = pid < 0 ? errno : child->error;
  if (pid > 0 && error) waitpid(pid, 0, 0);
  set_signal_mask(mask, 0);
  return error ? -error : pid;
}

int hero_spawn(const struct hero_spawn_request *request) {
  if (request->descriptor_count > HERO_SPAWN_MAX_DESCRIPTORS) return -EINVAL;
  struct child child = {.request = request};
  int borrowed = 0;
  pthread_mutex_lock(&slots_lock);
  for (int number = 0; number < request->descriptor_count; number++) {
    int source = request->descriptors[number];
    if (source >= LOW_DESCRIPTORS && borrowed < slot_count && dup3(source, slots[borrowed], O_CLOEXEC) >= 0) {
      source = slots[borrowed++];
    }
    child.sources[number] = source;
  }
  int result = clone_child(&child);
  /* A slot that kept the end of a pipe would keep its reader from seeing the end of the file. */
  for (int slot = borrowed - 1; slot >= 0; slot--) {
    if (dup3(placeholder, slots[slot], O_CLOEXEC) >= 0) continue;
    /* The limit of descriptors has just been lowered below the slot's number. */
    close(slots[slot]);
    slots[slot] = slots[--slot_count];
  }
  pthread_mutex_unlock(&slots_lock);
  return result;
}
