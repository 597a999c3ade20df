#include "auth/jose_json.h"

#include "base/json_scan.h"
#include "base/text.h"

#define MAX_DEPTH 16
/* json-c allocates about 1 KiB for an empty object. */
#define MAX_CONTAINERS 1024u

/* json-c ends a member's name at NUL, and keeps only the last of the members with one name. Either
 * would let a member replace another. `parsed` is what it has made of `text`. */
/* NOLINTNEXTLINE(misc-no-recursion): bounded by MAX_DEPTH */
static bool names_are_distinct(struct slice text, struct json_object *parsed, struct arena *arena) {
  bool is_array = text.data[0] == '[';
  if (!is_array && text.data[0] != '{') return true;
  if (!json_object_is_type(parsed, is_array ? json_type_array : json_type_object)) return false;
  struct json_scan scan = json_scan_open(text);
  struct slice name, value;
  size_t count = 0;
  if (is_array) {
    while (json_scan_next_element(&scan, &value)) {
      if (!names_are_distinct(value, json_object_array_get_idx(parsed, count++), arena))
        return false;
    }
    return true;
  }
  for (; json_scan_next_member(&scan, &name, &value); count++) {
    name = json_scan_string(name, arena);
    struct json_object *member = json_object_object_get(parsed, arena_copy_text(arena, name));
    if (memchr(name.data, 0, name.length) || !names_are_distinct(value, member, arena))
      return false;
  }
  return count == (size_t)json_object_object_length(parsed);
}

struct json_object *jose_json_parse(struct slice text) {
  size_t containers = 0;
  text = text_trim(text);
  for (size_t i = 0; i < text.length; i++) containers += text.data[i] == '{' || text.data[i] == '[';
  struct json_object *object;
  if (containers > MAX_CONTAINERS || !json_scan_parse(text, MAX_DEPTH, &object, NULL)) return NULL;
  struct arena arena = {0};
  bool is_valid = text.data[0] == '{' && names_are_distinct(text, object, &arena);
  arena_release(&arena);
  if (is_valid) return object;
  json_object_put(object);
  return NULL;
}

struct slice jose_json_text(struct json_object *value) {
  if (!json_object_is_type(value, json_type_string)) return slice_of(NULL, 0);
  return slice_of(json_object_get_string(value), (size_t)json_object_get_string_len(value));
}

struct slice jose_json_member(struct json_object *object, const char *name) {
  return jose_json_text(json_object_object_get(object, name));
}

bool jose_json_contains(struct json_object *value, struct slice text) {
  if (text.length == 0) return false;
  if (!json_object_is_type(value, json_type_array)) {
    return slice_equals(jose_json_text(value), text);
  }
  for (size_t i = 0; i < json_object_array_length(value); i++) {
    if (slice_equals(jose_json_text(json_object_array_get_idx(value, i)), text)) return true;
  }
  return false;
}

bool jose_is_base64url(struct slice text) {
  static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
  for (size_t i = 0; i < text.length; i++) {
    if (memchr(digits, text.data[i], sizeof digits - 1) == NULL) return false;
  }
  return text.length > 0 && text.length % 4 != 1;
}
