/* The Swift runtime refers to hypotf(3), whose current symbol version needs glibc 2.35. The release build links this
   function in its place (--wrap in Package.swift). Other programs that use our libraries keep the system's. */
#include <math.h>

__attribute__((visibility("hidden"))) float __wrap_hypotf(float x, float y) {
  /* The square of a float cannot overflow a double. */
  return isinf(x) || isinf(y) ? INFINITY : (float)sqrt((double)x * x + (double)y * y);
}
