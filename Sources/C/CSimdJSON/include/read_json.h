#ifndef HERO_READ_JSON_H
#define HERO_READ_JSON_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

enum hero_json_kind {
  HERO_JSON_NULL,
  HERO_JSON_FALSE,
  HERO_JSON_TRUE,
  HERO_JSON_INTEGER,
  HERO_JSON_DOUBLE,
  HERO_JSON_STRING,
  HERO_JSON_ARRAY,
  HERO_JSON_OBJECT,
};

/// One value of a JSON document flattened in pre-order. An array is followed by its elements, and an object by
/// alternating keys and values.
struct hero_json_value {
  enum hero_json_kind kind;
  /// Bytes of a string, elements of an array, members of an object.
  uint32_t count;
  union {
    int64_t integer;
    double number;
    /// UTF-8, not terminated.
    const char *text;
  };
};

/// Parses strict JSON (RFC 8259). Rejects duplicate keys, keys with a NUL byte, and integers outside `int64_t`.
/// - Parameter depth: the maximum nesting depth.
/// - Returns: the values in document order, or NULL for invalid input.
///
/// The values stay valid until `hero_json_end`, which the caller must then call on the same thread.
const struct hero_json_value *hero_json_read(const char *text, size_t size, size_t depth);

void hero_json_end(void);

#ifdef __cplusplus
}
#endif

#endif
