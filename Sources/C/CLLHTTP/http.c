/* Compiles a part of llhttp from the sources that Debian's package node-llhttp installs. */
#include "llhttp.h"
#ifdef HERO_LLHTTP_SOURCES
#include "/usr/share/llhttp/http.c"
#endif
