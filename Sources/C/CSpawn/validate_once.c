/* In a debug build, ArgumentParser validates an option group whenever it reads it, and each validation reads the nested
   groups three more times. Even one validation of each type takes a third of a command's time. So the debug build links
   this function in place of ParsableArguments._validate(parent:) (--wrap in Package.swift), and validates only for
   scripts/reference, which reads every command. If the original is renamed, this function is simply unused. */
#if DEBUG
#include <stdlib.h>

#define VALIDATE "$s14ArgumentParser17ParsableArgumentsPAAE9_validate6parentyAA8InputKeyVSg_tKFZ"
/* The six argument registers pass through unread. */
#define PARAMETERS \
  void *a, void *b, void *c, void *d, void *e, void *f, void *type __attribute__((swift_context)), \
    void **error __attribute__((swift_error_result))

__attribute__((swiftcall, weak)) void validate(PARAMETERS) __asm__("__real_" VALIDATE);
__attribute__((swiftcall, visibility("hidden"))) void validate_once(PARAMETERS) __asm__("__wrap_" VALIDATE);

__attribute__((swiftcall)) void validate_once(PARAMETERS) {
  if (!getenv("HERO_TEST_VALIDATE_COMMANDS")) return;
  enum { CAPACITY = 256 };
  static _Thread_local void *valid_types[CAPACITY];
  static _Thread_local int count;
  for (int index = 0; index < count; index++) {
    if (valid_types[index] == type) return;
  }
  validate(a, b, c, d, e, f, type, error);
  if (!*error && count < CAPACITY) valid_types[count++] = type;
}

#endif
