/* The clock for deadlines and grace periods. Like the node's leases, it keeps running while the machine is suspended. */

#define _GNU_SOURCE
#include "launcher.h"

#include <time.h>

int64_t milliseconds(void) {
  struct timespec time;
  clock_gettime(CLOCK_BOOTTIME, &time);
  return (int64_t)time.tv_sec * 1000 + time.tv_nsec / 1000000;
}
