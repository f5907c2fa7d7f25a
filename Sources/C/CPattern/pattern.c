#include "pattern.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Work is counted in bytes read, not timed, so that every node gives the same verdict. */
enum { WORK_LIMIT = 500000, WORK_PER_ITEM = 8, HEAP_LIMIT_KIB = 4096 };

struct meter {
  const char *pattern;
  size_t position;
  size_t work;
};

/* Runs before each item of the pattern. PCRE2's own match limit counts a scan of the whole text as one step. */
static int charge(pcre2_callout_block *block, void *data) {
  struct meter *meter = data;
  size_t position = block->current_position;
  meter->work += WORK_PER_ITEM + (position > meter->position ? position - meter->position : 0);
  meter->position = position;
  /* An item such as a{1000} can read that much and then fail, without having advanced. */
  const char *brace = memchr(meter->pattern + block->pattern_position, '{', block->next_item_length);
  if (brace) {
    size_t count = strtoul(brace + 1, NULL, 10), rest = block->subject_length - position;
    meter->work += count < rest ? count : rest;
  }
  return meter->work > WORK_LIMIT ? PCRE2_ERROR_CALLOUT : 0;
}

static pcre2_code *compile(const char *pattern, int *error) {
  uint32_t options = PCRE2_ANCHORED | PCRE2_ENDANCHORED | PCRE2_UTF | PCRE2_NEVER_BACKSLASH_C | PCRE2_AUTO_CALLOUT;
  PCRE2_SIZE offset;
  return pcre2_compile((PCRE2_SPTR)pattern, PCRE2_ZERO_TERMINATED, options, error, &offset, NULL);
}

bool hero_pattern_check(const char *pattern, char *reason, size_t capacity) {
  int error;
  pcre2_code *code = compile(pattern, &error);
  if (!code) {
    pcre2_get_error_message(error, (PCRE2_UCHAR *)reason, capacity);
    return false;
  }
  /* `charge` cannot see how much a backreference compares. */
  uint32_t references = 0;
  pcre2_pattern_info(code, PCRE2_INFO_BACKREFMAX, &references);
  pcre2_code_free(code);
  if (references) snprintf(reason, capacity, "backreferences are not supported");
  return !references;
}

int hero_pattern_match(const char *pattern, const char *text, size_t length) {
  int error, result = PCRE2_ERROR_NOMEMORY;
  pcre2_code *code = compile(pattern, &error);
  pcre2_match_data *match = pcre2_match_data_create(1, NULL);
  pcre2_match_context *context = pcre2_match_context_create(NULL);
  if (code && match && context) {
    struct meter meter = {.pattern = pattern};
    pcre2_set_callout(context, charge, &meter);
    pcre2_set_heap_limit(context, HEAP_LIMIT_KIB);
    result = pcre2_match(code, (PCRE2_SPTR)text, length, 0, 0, match, context);
  }
  pcre2_match_context_free(context);
  pcre2_match_data_free(match);
  pcre2_code_free(code);
  return result >= 0 ? 1 : result == PCRE2_ERROR_NOMATCH ? 0 : -1;
}
