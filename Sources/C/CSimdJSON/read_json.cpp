// A C interface to simdjson that parses JSON into a flat list of values.

#include "read_json.h"

#include <simdjson.h>

#include <algorithm>
#include <cstring>
#include <memory>
#include <string_view>
#include <vector>

using simdjson::dom::element;
using simdjson::dom::element_type;

namespace {

class reader {
public:
  bool read(const char *text, size_t size, size_t depth) {
    values.clear();
    maximum_depth = depth;
    element root;
    return parser.parse(text, size, true).get(root) == simdjson::SUCCESS && add(root, 0);
  }

  std::vector<hero_json_value> values;

private:
  simdjson::dom::parser parser;
  size_t maximum_depth;

  bool add(element value, size_t depth) {
    switch (value.type()) {
    case element_type::NULL_VALUE: return add(HERO_JSON_NULL);
    case element_type::BOOL: return add(value.get_bool().value_unsafe() ? HERO_JSON_TRUE : HERO_JSON_FALSE);
    case element_type::INT64:
      add(HERO_JSON_INTEGER);
      values.back().integer = value.get_int64().value_unsafe();
      return true;
    // More than a signed integer holds.
    case element_type::UINT64: return false;
    case element_type::DOUBLE:
      add(HERO_JSON_DOUBLE);
      values.back().number = value.get_double().value_unsafe();
      return true;
    case element_type::STRING: return add(value.get_string().value_unsafe());
    case element_type::ARRAY: return depth < maximum_depth && add(value.get_array().value_unsafe(), depth + 1);
    case element_type::OBJECT: return depth < maximum_depth && add(value.get_object().value_unsafe(), depth + 1);
    }
    return false;
  }

  bool add(hero_json_kind kind) {
    values.push_back({kind, 0, {0}});
    return true;
  }

  bool add(std::string_view text) {
    values.push_back({HERO_JSON_STRING, uint32_t(text.size()), {}});
    values.back().text = text.data();
    return true;
  }

  bool add(simdjson::dom::array elements, size_t depth) {
    const size_t place = values.size();
    add(HERO_JSON_ARRAY);
    uint32_t count = 0;
    for (element value : elements) {
      if (!add(value, depth)) return false;
      count++;
    }
    values[place].count = count;
    return true;
  }

  bool add(simdjson::dom::object members, size_t depth) {
    const size_t place = values.size();
    add(HERO_JSON_OBJECT);
    std::string_view first[pairwise_limit];
    uint32_t count = 0;
    for (auto member : members) {
      const auto key = member.key;
      if (memchr(key.data(), 0, key.size())) return false;
      if (count < pairwise_limit) {
        if (std::find(first, first + count, key) != first + count) return false;
        first[count] = key;
      }
      add(key);
      if (!add(member.value, depth)) return false;
      count++;
    }
    values[place].count = count;
    return count <= pairwise_limit || !has_equal_keys(members, count);
  }

  // Up to this many keys are checked pairwise for duplicates; more are sorted to avoid quadratic time.
  static constexpr uint32_t pairwise_limit = 16;

  static bool has_equal_keys(simdjson::dom::object members, uint32_t count) {
    std::vector<std::string_view> keys;
    keys.reserve(count);
    for (auto member : members) keys.push_back(member.key);
    std::sort(keys.begin(), keys.end());
    return std::adjacent_find(keys.begin(), keys.end()) != keys.end();
  }
};

thread_local std::unique_ptr<reader> current;
// The thread reuses its parser's buffers after an input of up to this many bytes, and frees them after a larger one.
constexpr size_t kept_size = 16 << 10;
thread_local bool is_kept;

} // namespace

const hero_json_value *hero_json_read(const char *text, size_t size, size_t depth) {
  if (!current) current = std::make_unique<reader>();
  is_kept = size <= kept_size;
  if (current->read(text, size, depth)) return current->values.data();
  hero_json_end();
  return nullptr;
}

void hero_json_end() {
  if (!is_kept) current.reset();
}
