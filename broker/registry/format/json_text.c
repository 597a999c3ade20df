#include "registry/format/json_text.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/memory.h"
#include "base/text.h"

struct json_object *json_member(struct json_object *object, const char *name) {
  struct json_object *value = NULL;
  if (json_object_is_type(object, json_type_object))
    json_object_object_get_ex(object, name, &value);
  return value;
}

struct slice json_string_of(struct json_object *value) {
  if (!json_object_is_type(value, json_type_string)) return slice_of(NULL, 0);
  return slice_of(json_object_get_string(value), (size_t)json_object_get_string_len(value));
}

struct member {
  struct slice name;
  struct json_object *value;
};

static int compare_members(const void *a, const void *b) {
  const struct member *left = a, *right = b;
  return slice_compare(left->name, right->name);
}

static bool is_among(struct slice name, const char *const *names) {
  for (; *names; names++)
    if (slice_equals_text(name, *names)) return true;
  return false;
}

void json_write_members(struct buffer *out, struct json_object *object,
                        const char *const *without) {
  size_t count = 0;
  struct member *members =
      memory_allocate(((size_t)json_object_object_length(object) + 1) * sizeof *members);
  json_object_object_foreach(object, name, value) {
    if (!is_among(slice_text(name), without))
      members[count++] = (struct member){slice_text(name), value};
  }
  qsort(members, count, sizeof *members, compare_members);
  for (size_t i = 0; i < count; i++) {
    buffer_append_u8(out, ',');
    text_append_json_string(out, members[i].name);
    buffer_append_u8(out, ':');
    json_write_sorted(out, members[i].value);
  }
  free(members);
}

static void write_object(struct buffer *out, struct json_object *object) {
  static const char *const none[] = {NULL};
  size_t start = out->length;
  json_write_members(out, object, none);
  if (out->length == start) buffer_append_u8(out, '{');
  if (out->length > start) out->data[start] = '{'; /* replaces the leading comma */
  buffer_append_u8(out, '}');
}

static void write_array(struct buffer *out, struct json_object *array) {
  buffer_append_u8(out, '[');
  for (size_t i = 0; i < json_object_array_length(array); i++) {
    if (i) buffer_append_u8(out, ',');
    json_write_sorted(out, json_object_array_get_idx(array, i));
  }
  buffer_append_u8(out, ']');
}

void json_write_sorted(struct buffer *out, struct json_object *value) {
  switch (json_object_get_type(value)) {
    case json_type_null:
      buffer_append_text(out, "null");
      break;
    case json_type_boolean:
      buffer_append_text(out, json_object_get_boolean(value) ? "true" : "false");
      break;
    case json_type_int:
      if (json_object_get_int64(value) < 0)
        buffer_append_format(out, "%" PRId64, json_object_get_int64(value));
      else
        buffer_append_format(out, "%" PRIu64, json_object_get_uint64(value));
      break;
    case json_type_double: /* the parser keeps the original text */
      buffer_append_text(out, json_object_get_userdata(value));
      break;
    case json_type_string:
      text_append_json_string(out, json_string_of(value));
      break;
    case json_type_array:
      write_array(out, value);
      break;
    case json_type_object:
      write_object(out, value);
      break;
  }
}
