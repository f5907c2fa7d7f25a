/* Compiles a part of llhttp from the sources that Debian's package node-llhttp installs. */
#include "llhttp.h"
#ifdef HERO_LLHTTP_SOURCES
#include "/usr/share/llhttp/llhttp.c"
#else
/* The Swift driver passes this section's contents to the linker. A test in Package.swift would go stale, because SwiftPM
   caches the manifest's result. */
__attribute__((used, section(".swift1_autolink_entries"))) static const char link_flag[] = "-lllhttp";
#endif
