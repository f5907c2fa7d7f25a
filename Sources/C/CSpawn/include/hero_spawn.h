/* Starts a program like posix_spawn(3), at a cost that does not depend on how many descriptors are open. */
#ifndef HERO_SPAWN_H
#define HERO_SPAWN_H

#include <stdbool.h>

/* The most descriptors that a child can be given. */
enum { HERO_SPAWN_MAX_DESCRIPTORS = 8 };

struct hero_spawn_request {
  /* A path, absolute or relative to `directory`. */
  const char *executable;
  /* Both end with a null pointer. */
  char *const *argv, *const *environment;
  /* The child's working directory; a null pointer keeps the parent's. */
  const char *directory;
  /* They become the child's descriptors 0, 1, 2 and so on, in this order; -1 stands for /dev/null. */
  const int *descriptors;
  int descriptor_count;
  /* Whether the child calls setsid(2). */
  bool new_session;
};

/* Reserves low descriptor numbers for `hero_spawn`. Call it before many descriptors are open. If it was not called or
   has failed, `hero_spawn` works all the same, but is slower in a process with many descriptors. */
void hero_spawn_reserve(void);

/* Starts a program with the default action for every signal, an empty signal mask, and only the given descriptors.
   Returns its process ID once it is executed, or a negated errno(3); no child is left then. Thread-safe. */
int hero_spawn(const struct hero_spawn_request *request);

#endif
