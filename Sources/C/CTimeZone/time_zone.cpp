// A C interface to cctz, which reads the system's tz database without the process-wide state of tzset(3).

#include "time_zone.h"

#include <cctz/time_zone.h>
#include <fcntl.h>
#include <unistd.h>

#include <map>
#include <mutex>

hero_time_zone hero_load_time_zone(const char *path) {
  static std::mutex lock;
  // Never destroyed, since other threads may still use a zone while the process exits.
  static auto &loaded = *new std::map<std::string, cctz::time_zone>;
  std::lock_guard<std::mutex> guard(lock);
  auto known = loaded.find(path);
  if (known == loaded.end()) {
    // cctz remembers a failure for ever. It must not see a made-up name, nor a moment without free descriptors.
    int file = open(path, O_RDONLY | O_CLOEXEC);
    cctz::time_zone zone;
    if (file < 0 || close(file) != 0 || !cctz::load_time_zone(path, &zone)) return {0};
    known = loaded.emplace(path, zone).first;
  }
  return {reinterpret_cast<uintptr_t>(&known->second)};
}

int64_t hero_utc_offset(hero_time_zone zone, int64_t time) {
  const cctz::time_point<cctz::seconds> instant{cctz::seconds(time)};
  return reinterpret_cast<const cctz::time_zone *>(zone.address)->lookup(instant).offset;
}
