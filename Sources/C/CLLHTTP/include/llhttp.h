/* llhttp from Debian; nothing is vendored. Debian 12's node-llhttp has the sources of version 8, which this target
   compiles in strict mode. Debian 13's libllhttp-dev has version 9 as a library, which is always strict. */
#if __has_include("/usr/share/llhttp/llhttp.c")
#define HERO_LLHTTP_SOURCES 1
#define LLHTTP_STRICT_MODE 1
#include "/usr/share/include/llhttp/llhttp.h"
#elif __has_include("/usr/include/llhttp.h")
#include "/usr/include/llhttp.h"
#else
#error "llhttp is missing: run make deps, or install node-llhttp (Debian 12) or libllhttp-dev (Debian 13)"
#endif
