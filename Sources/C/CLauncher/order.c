/* Maps and parses the node's order. */

#define _GNU_SOURCE
#include "launcher.h"

#include <errno.h>
#include <linux/filter.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

/* The bytes of an order with its whole report. */
static uint64_t extent(const struct order *order) {
  return order->size + (order->flags & FLAG_LEFTOVERS ? sizeof(struct leftovers) : 0);
}

struct order *map_order(void) {
  static struct order *order;
  static uint64_t mapped;
  if (!order || extent(order) > mapped) {
    struct stat status;
    if (fstat(ORDER_DESCRIPTOR, &status) != 0) return 0;
    if ((uint64_t)status.st_size < sizeof(struct order)) {
      errno = EINVAL;
      return 0;
    }
    if (order) munmap(order, mapped);
    mapped = status.st_size;
    order = mmap(0, mapped, PROT_READ | PROT_WRITE, MAP_SHARED, ORDER_DESCRIPTOR, 0);
    if (order == MAP_FAILED) return order = 0;
  }
  int fits = order->size >= sizeof(struct order) && order->size <= mapped && extent(order) <= mapped;
  if (order->version == ORDER_VERSION && fits) return order;
  errno = EPROTO;
  return 0;
}

/* Returns room for `count` pointers, or NULL. It is kept for later jobs, since musl would map and unmap it for each. */
static char **reserve_pointers(uint64_t count) {
  static char **pointers;
  static uint64_t capacity;
  if (count > capacity) {
    free(pointers);
    pointers = calloc(count, sizeof(char *));
    capacity = pointers ? count : 0;
  }
  return pointers;
}

int read_work(struct work *work) {
  enum { LISTS = 5 };
  const struct order *order = work->order;
  const uint64_t counts[LISTS] = {
      order->wrapper_words, order->wrapper_variables, order->mounts, order->words, order->variables};
  char ***lists[LISTS] = {
      &work->wrapper.words, &work->wrapper.environment, &work->mounts, &work->job.words, &work->job.environment};
  uint64_t filter = order->filter_size * sizeof(struct sock_filter), available = order->size - sizeof(struct order);
  /* Each list ends with a null pointer. */
  uint64_t total = LISTS;
  errno = EPROTO;
  if (order->words == 0 || order->filter_size > BPF_MAXINSNS || filter > available) return -1;
  for (int list = 0; list < LISTS; list++) {
    if (counts[list] > available) return -1;
    total += counts[list];
  }
  char **pointer = reserve_pointers(total);
  if (!pointer) return -1;
  char *next = (char *)(order + 1), *end = next + available - filter;
  work->filter = end;
  for (int list = 0; list < LISTS; list++) {
    char **first = pointer;
    for (uint64_t i = 0; i < counts[list]; i++) {
      char *zero = memchr(next, 0, end - next);
      if (!zero) {
        errno = EPROTO;
        return -1;
      }
      *pointer++ = next;
      next = zero + 1;
    }
    *pointer++ = 0;
    *lists[list] = first;
  }
  if (order->flags & FLAG_DIRECTORY) work->directory = *work->job.words++;
  errno = EPROTO;
  return work->job.words[0] ? 0 : -1;
}

int stop_signal(const struct order *order) {
  int number = order->flags >> STOP_SIGNAL_SHIFT;
  return number ? number : SIGTERM;
}

int write_inner_order(const struct work *work) {
  int file = memfd_create("order", 0);
  if (file < 0) return -1;
  const struct order *order = work->order;
  const char *strings = work->directory ? work->directory : work->job.words[0];
  struct order inner = {.version = ORDER_VERSION, .flags = FLAG_INNER, .words = order->words, .variables = order->variables};
  inner.flags |= order->flags & FLAG_DIRECTORY;
  size_t size = (const char *)order + order->size - strings;
  inner.size = sizeof inner + size;
  if (write(file, &inner, sizeof inner) != (ssize_t)sizeof inner) return -1;
  while (size > 0) {
    ssize_t count = write(file, strings, size);
    if (count < 0) return -1;
    strings += count;
    size -= count;
  }
  return dup2(file, ORDER_DESCRIPTOR) < 0 ? -1 : 0;
}
