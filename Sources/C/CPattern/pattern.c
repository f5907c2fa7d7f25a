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
  size_t work, limit;
  /* What each byte costs that the previous item has read. A long class is tested member by member. */
  size_t weight;
  /* The longest runs in the text: of bytes beyond ASCII, and of regional indicators, of which flags consist. */
  size_t non_ascii_run, indicator_run;
  size_t indicators;
  /* How far the branches of a lookbehind may step back together. */
  size_t lookbehind, branches;
  bool has_script_run;
};

static void survey(struct meter *meter, const unsigned char *text, size_t length) {
  size_t non_ascii = 0, indicators = 0;
  for (size_t i = 0; i < length; i++) {
    non_ascii = text[i] < 0x80 ? 0 : non_ascii + 1;
    if (non_ascii > meter->non_ascii_run) meter->non_ascii_run = non_ascii;
    if ((text[i] & 0xC0) == 0x80) continue;
    bool is_indicator = length - i >= 4 && !memcmp(text + i, "\xF0\x9F\x87", 3) && text[i + 3] >= 0xA6;
    indicators = is_indicator ? indicators + 1 : 0;
    meter->indicators += is_indicator;
    if (indicators > meter->indicator_run) meter->indicator_run = indicators;
  }
  meter->branches = 1;
  for (const char *bar = meter->pattern; (bar = strchr(bar, '|')); bar++) meter->branches++;
  meter->has_script_run = strstr(meter->pattern, "sr:") || strstr(meter->pattern, "script_run:");
}

static size_t least(size_t a, size_t b) { return a < b ? a : b; }

/* Returns what an item may read without advancing over it. */
static size_t hidden_work(const struct meter *meter, const char *item, size_t length, size_t rest) {
  if (length == 0) return 0;
  bool is_cluster = length >= 2 && item[0] == '\\' && item[1] == 'X';
  size_t work = 0;
  /* An item such as a{1000} can read that much and then fail. */
  const char *brace = memchr(item, '{', length);
  if (brace) {
    size_t count = least(strtoul(brace + 1, NULL, 10), rest);
    work += least(is_cluster ? count * (2 * meter->non_ascii_run + 2) : count, rest);
  }
  /* At each regional indicator, \X counts all that precede it. */
  if (is_cluster) work += meter->indicator_run * (length > 2 ? meter->indicators / 2 : 2);
  if (item[0] == '(') work += least(meter->lookbehind, meter->position) * meter->branches / WORK_PER_ITEM;
  /* The end of a script run reads the whole run again. */
  if (meter->has_script_run && (item[0] == ')' || item[0] == '|')) work += meter->position;
  return work;
}

/* Runs before each item of the pattern. PCRE2's own match limit counts a scan of the whole text as one step. */
static int charge(pcre2_callout_block *block, void *data) {
  struct meter *meter = data;
  size_t position = block->current_position, length = block->next_item_length;
  meter->work += WORK_PER_ITEM + (position > meter->position ? position - meter->position : 0) * meter->weight;
  meter->position = position;
  meter->weight = 1 + length / 32;
  meter->work += hidden_work(meter, meter->pattern + block->pattern_position, length, block->subject_length - position);
  return meter->work > meter->limit ? PCRE2_ERROR_CALLOUT : 0;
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

int hero_pattern_match(const char *pattern, const char *text, size_t length, size_t *budget) {
  int error, result = PCRE2_ERROR_NOMEMORY;
  pcre2_code *code = compile(pattern, &error);
  pcre2_match_data *match = pcre2_match_data_create(1, NULL);
  pcre2_match_context *context = pcre2_match_context_create(NULL);
  if (code && match && context) {
    uint32_t lookbehind = 0;
    pcre2_pattern_info(code, PCRE2_INFO_MAXLOOKBEHIND, &lookbehind);
    struct meter meter = {.pattern = pattern, .limit = least(*budget, WORK_LIMIT), .lookbehind = lookbehind};
    survey(&meter, (const unsigned char *)text, length);
    pcre2_set_callout(context, charge, &meter);
    pcre2_set_heap_limit(context, HEAP_LIMIT_KIB);
    result = pcre2_match(code, (PCRE2_SPTR)text, length, 0, 0, match, context);
    *budget -= least(meter.work, *budget);
  }
  pcre2_match_context_free(context);
  pcre2_match_data_free(match);
  pcre2_code_free(code);
  return result >= 0 ? 1 : result == PCRE2_ERROR_NOMATCH ? 0 : -1;
}
