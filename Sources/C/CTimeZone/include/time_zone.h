#ifndef HERO_TIME_ZONE_H
#define HERO_TIME_ZONE_H

#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/// An immutable time zone that lives until the process exits.
struct hero_time_zone {
  /// The address of a `cctz::time_zone`; 0 if there is none.
  uintptr_t address;
};

/// Returns the time zone in a TZif file (RFC 8536), which is read only once. Any thread may call this.
/// - Parameter path: absolute.
struct hero_time_zone hero_load_time_zone(const char *path);

/// Returns a zone's offset in seconds east of UTC, at an instant in seconds since 1970 UTC.
int64_t hero_utc_offset(struct hero_time_zone zone, int64_t time);

#ifdef __cplusplus
}
#endif

#endif
