/* The functions of json_scan.h that build trees of json-c. libpgcursus does not link that library.
 */
#include <errno.h>
#include <json-c/json.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_scan.h"
#include "base/memory.h"

static bool fits_64_bits(const char *integer) {
  errno = 0;
  if (*integer == '-') {
    (void)strtoll(integer, NULL, 10);
  } else {
    (void)strtoull(integer, NULL, 10);
  }
  return errno == 0;
}

static struct json_object *build_number(struct slice number, bool is_exact) {
  char *text = memory_copy_slice(number);
  struct json_object *value;
  if (strpbrk(text, ".eE") || (is_exact && !fits_64_bits(text))) {
    value = json_object_new_double_s(strtod(text, NULL), text);
  } else if (*text == '-' || strtoull(text, NULL, 10) <= INT64_MAX) {
    value = json_object_new_int64(strtoll(text, NULL, 10));
  } else {
    value = json_object_new_uint64(strtoull(text, NULL, 10));
  }
  free(text);
  return value;
}

static struct json_object *build_string(struct slice quoted) {
  struct arena arena = {0};
  struct slice text = json_scan_string(quoted, &arena);
  struct json_object *value = json_object_new_string_len((const char *)text.data, (int)text.length);
  arena_release(&arena);
  return value;
}

/* Consumes the rest of the valid value that begins with `token`. */
/* NOLINTNEXTLINE(misc-no-recursion): validation has bounded the depth */
static struct json_object *build_value(struct json_scan *scan, struct slice token, bool is_exact) {
  uint8_t first = token.data[0];
  if (first == '"') return build_string(token);
  if (first == 't' || first == 'f') return json_object_new_boolean(first == 't');
  if (first == 'n') return NULL;
  if (first != '[' && first != '{') return build_number(token, is_exact);
  bool is_array = first == '[';
  struct json_object *value = is_array ? json_object_new_array_ext(1) : json_object_new_object();
  for (;;) {
    token = json_scan_next_token(scan);
    if (token.data[0] == ']' || token.data[0] == '}') return value;
    if (token.data[0] == ',') continue;
    if (is_array) {
      json_object_array_add(value, build_value(scan, token, is_exact));
    } else {
      struct json_object *name = build_string(token);
      (void)json_scan_next_token(scan); /* the colon */
      struct json_object *member = build_value(scan, json_scan_next_token(scan), is_exact);
      json_object_object_add(value, json_object_get_string(name), member);
      json_object_put(name);
    }
  }
}

static bool parse(struct slice text, unsigned max_depth, bool is_exact, struct json_object **value,
                  size_t *position) {
  size_t unused;
  *value = NULL;
  if (!json_scan_is_valid_to_depth(text, max_depth, position ? position : &unused) ||
      text.length > INT_MAX)
    return false;
  struct json_scan scan = {text.data, text.data + text.length};
  *value = build_value(&scan, json_scan_next_token(&scan), is_exact);
  return true;
}

bool json_scan_parse(struct slice text, unsigned max_depth, struct json_object **value,
                     size_t *position) {
  return parse(text, max_depth, false, value, position);
}

bool json_scan_parse_exact(struct slice text, unsigned max_depth, struct json_object **value,
                           size_t *position) {
  return parse(text, max_depth, true, value, position);
}

struct json_object *json_scan_parse_own(struct slice text) {
  enum { MAX_DEPTH = 1024 }; /* responses contain decoded records */
  struct json_tokener *tokener = text.length ? json_tokener_new_ex(MAX_DEPTH) : NULL;
  if (tokener == NULL) return NULL;
  struct json_object *value =
      json_tokener_parse_ex(tokener, (const char *)text.data, (int)text.length);
  json_tokener_free(tokener);
  return value;
}
