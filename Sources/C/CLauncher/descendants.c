/* Finds a job's processes in /proc, and signals them. */

#define _GNU_SOURCE
#include "launcher.h"

#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

size_t read_entry(pid_t process, const char *name, char *text, size_t capacity) {
  char path[64];
  snprintf(path, sizeof path, "/proc/%d/%s", process, name);
  int file = open(path, O_RDONLY | O_CLOEXEC);
  ssize_t size = file < 0 ? 0 : read(file, text, capacity - 1);
  if (file >= 0) close(file);
  if (size < 0) size = 0;
  text[size] = 0;
  return size;
}

int read_process(pid_t id, struct process *process) {
  char text[1024];
  read_entry(id, "stat", text, sizeof text);
  /* The name in parentheses may contain any character. */
  char *start = strchr(text, '('), *end = strrchr(text, ')');
  if (!start || !end) return 0;
  *process = (struct process){0};
  unsigned long user, system, blocked;
  const char *format = " %c %d %d %d %*s %*s %*s %*s %*s %*s %*s %lu %lu %*s %*s %*s %*s %ld %*s %llu"
                       " %*s %*s %*s %*s %*s %*s %*s %*s %*s %lu";
  int fields = sscanf(end + 1, format, &process->state, &process->parent, &process->group, &process->session, &user,
                      &system, &process->threads, &process->start, &blocked);
  if (fields != 9) return 0;
  /* The mask has the signals 1 to 31. */
  process->blocks_all = (blocked | 1 << (SIGKILL - 1) | 1 << (SIGSTOP - 1)) == 0x7fffffff;
  process->cpu_ticks = user + system;
  *end = 0;
  strncpy(process->name, start + 1, NAME_SIZE - 1);
  return 1;
}

void signal_descendant(struct descendant known, int number) {
  /* The parent may reap the process and free its PID at any time, but a pidfd keeps referring to it. */
  int process = syscall(SYS_pidfd_open, known.process, 0);
  if (process < 0) return;
  struct process now;
  if (read_process(known.process, &now) && (now.parent == known.parent || (known.start && now.start == known.start))) {
    syscall(SYS_pidfd_send_signal, process, number, 0, 0);
  }
  close(process);
}

/* Kills the children of a process, and `generations - 1` further generations before them. */
static void kill_children(pid_t process, int generations) {
  char name[32], text[4096];
  snprintf(name, sizeof name, "task/%d/children", process);
  size_t size = read_entry(process, name, text, sizeof text);
  /* Each PID is followed by a space. A truncated one is left for the next round. */
  while (size > 0 && text[size - 1] != ' ') size--;
  text[size] = 0;
  char *end = text;
  for (;;) {
    pid_t child = strtol(end, &end, 10);
    if (child <= 0) return;
    if (generations > 1) kill_children(child, generations - 1);
    /* Only this process reaps its children, so their PIDs cannot have been reused. */
    if (process == getpid()) kill(child, SIGKILL);
    else signal_descendant((struct descendant){.process = child, .parent = process}, SIGKILL);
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

int list_other_groups(pid_t group, struct descendant *list) {
  int count = list_children(getpid(), list, 0), kept = 0;
  for (int i = 0; i < count; i++) count = list_children(list[i].process, list, count);
  for (int i = 0; i < count; i++) {
    struct process process;
    if (!read_process(list[i].process, &process) || process.parent != list[i].parent || process.group == group) continue;
    list[kept++] = (struct descendant){list[i].process, process.parent, process.start, process.blocks_all};
  }
  return kept;
}
