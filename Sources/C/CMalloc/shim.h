/* The module Glibc lacks mallopt(3). */
#include <malloc.h>
