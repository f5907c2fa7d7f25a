/* Regular expressions (PCRE2) for untrusted text. All strings are UTF-8. */
#pragma once
#include <stdbool.h>
#include <stddef.h>

/* Returns whether the pattern can be used. If not, `reason` receives a text that ends in NUL. */
bool hero_pattern_check(const char *pattern, char *reason, size_t capacity);

/* Returns 1 if all of the text matches and 0 if not. Returns -1 if that takes more than a fixed amount of work, or more
 * than `*budget`, from which the work is subtracted. */
int hero_pattern_match(const char *pattern, const char *text, size_t length, size_t *budget);
