/* The header of Debian's node-llhttp; nothing is vendored. LLHTTP_STRICT_MODE must have the same value here and in the
   .c files of this target. */
#define LLHTTP_STRICT_MODE 1
#include "/usr/share/include/llhttp/llhttp.h"
