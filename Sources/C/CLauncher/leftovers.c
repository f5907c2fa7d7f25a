/* Finds the processes that outlive a job's main process, and decides when they have had enough time to end.

   It runs in the launcher or in a sandbox's init, to which those processes have been reparented. */

#define _GNU_SOURCE
#include "launcher.h"

#include <string.h>
#include <unistd.h>

/* In milliseconds. The grace lets a process such as `tee` write its last lines. Time in which one of the processes waits
   for a CPU, a disk or a reader does not count, up to the limit. */
enum { GRACE = 100, GRACE_LIMIT = 3000 };

/* With FLAG_LONG_GRACE, for the processes in the job's session. One that has left it is a daemon, and would not end. */
enum { LONG_GRACE = 10000 };

/* The name of a process has at most 15 bytes (proc_pid_comm(5)). */
static const char *const key_agents[] = {"ssh-agent", "gpg-agent", "dirmngr", "keyboxd"};

struct survey {
  struct leftovers found, in_session;
  uint64_t cpu_ticks;
  /* Whether a process would continue if the machine were idle, and whether one has exited during the survey. */
  int is_held_up, has_changed, has_helpers;
};

/* Whether ssh only holds a connection open: as a master, or with -N or -W, which run no remote command. */
static int is_idle_ssh(pid_t id) {
  char text[4096];
  size_t size = read_entry(id, "cmdline", text, sizeof text);
  /* The master of ControlPersist replaces its arguments with "ssh: PATH [mux]". */
  if (strncmp(text, "ssh: ", 5) == 0) return 1;
  for (char *word = text; word < text + size; word += strlen(word) + 1) {
    if (*word != '-') continue;
    /* Skip the options that take no value. */
    char option = word[1 + strspn(word + 1, "46AaCfGgKkMnqsTtVvXxYy")];
    if (option == 'N' || option == 'W') return 1;
  }
  return 0;
}

/* Whether a process stays only to serve later commands, so that no work is lost with it. */
static int is_helper(pid_t id, const char *name) {
  for (size_t i = 0; i < sizeof key_agents / sizeof *key_agents; i++) {
    if (strcmp(name, key_agents[i]) == 0) return 1;
  }
  return strcmp(name, "ssh") == 0 && is_idle_ssh(id);
}

static int is_held_up(pid_t id, char state) {
  char function[64];
  if (state == 'R' || state == 'D') return 1;
  return read_entry(id, "wchan", function, sizeof function) && strstr(function, "pipe_write");
}

static void add_leftover(struct leftovers *found, const char *name) {
  found->count++;
  for (int i = 0; i < MOST_NAMES && strcmp(found->names[i], name) != 0; i++) {
    if (found->names[i][0]) continue;
    strcpy(found->names[i], name);
    return;
  }
}

static void survey_descendants(struct survey *survey, pid_t session) {
  static struct descendant list[MOST_DESCENDANTS];
  pid_t self = getpid();
  for (int i = 0, count = list_children(self, list, 0); i < count; i++) {
    pid_t id = list[i].process;
    struct process process;
    /* A main thread that has exited before the others is shown as a zombie too. */
    if (!read_process(id, &process) || (process.state == 'Z' && process.threads <= 1)) {
      /* Its children have moved to this process, possibly after that was listed. */
      if (list[i].parent == self) survey->has_changed = 1;
    } else if (is_helper(id, process.name)) {
      survey->has_helpers = 1;
    } else {
      add_leftover(&survey->found, process.name);
      if (process.session == session) add_leftover(&survey->in_session, process.name);
      survey->cpu_ticks += process.cpu_ticks;
      if (!survey->is_held_up) survey->is_held_up = is_held_up(id, process.state);
      count = list_children(id, list, count);
    }
  }
}

int extends_grace(struct order *order, struct grace *grace, pid_t session, int must_end) {
  struct survey survey = {0};
  survey_descendants(&survey, session);
  if (survey.has_helpers && !survey.found.count && !survey.has_changed) return 0;
  int64_t now = milliseconds(), elapsed = now - grace->surveyed_at;
  int is_counted = !survey.has_changed && (!survey.is_held_up || survey.cpu_ticks > grace->cpu_ticks);
  if (!grace->started_at) grace->started_at = now;
  /* If this process was held up itself, it does not know what the others did meanwhile. */
  else if (is_counted) grace->used += elapsed < 2 * SURVEY_INTERVAL ? elapsed : 2 * SURVEY_INTERVAL;
  grace->surveyed_at = now;
  grace->cpu_ticks = survey.cpu_ticks;
  int has_long_grace = (order->flags & FLAG_LONG_GRACE) != 0;
  if (has_long_grace && (survey.in_session.count || survey.has_changed)) {
    /* A survey during which a process exited may have missed its children. */
    if (!must_end && now - grace->started_at < LONG_GRACE) return 1;
    if (survey.in_session.count) {
      survey.found = survey.in_session;
      survey.found.are_unfinished = 1;
    }
  } else if (!must_end && grace->used < GRACE && now - grace->started_at < GRACE_LIMIT) {
    return 1;
  }
  /* A child remains, even if /proc does not show it. */
  if (!survey.found.count) survey.found.count = 1;
  memcpy((char *)order + order->size, &survey.found, sizeof survey.found);
  return 0;
}
