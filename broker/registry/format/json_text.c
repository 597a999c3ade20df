#include "registry/format/json_text.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/memory.h"
#include "base/text_json.h"
#include "registry/format/json_number.h"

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

typedef void value_writer(struct buffer *out, struct json_object *value);

static void write_members(struct buffer *out, struct json_object *object,
                          const char *const *without, value_writer *write_value) {
  size_t count = 0;
  struct member *members =
      memory_allocate(array_bytes((size_t)json_object_object_length(object) + 1, sizeof *members));
  json_object_object_foreach(object, name, value) {
    if (!is_among(slice_text(name), without))
      members[count++] = (struct member){slice_text(name), value};
  }
  qsort(members, count, sizeof *members, compare_members);
  for (size_t i = 0; i < count; i++) {
    buffer_append_u8(out, ',');
    text_append_json_string(out, members[i].name);
    buffer_append_u8(out, ':');
    write_value(out, members[i].value);
  }
  free(members);
}

void json_write_members(struct buffer *out, struct json_object *object,
                        const char *const *without) {
  write_members(out, object, without, json_write_sorted);
}

static void write_object(struct buffer *out, struct json_object *object,
                         value_writer *write_value) {
  static const char *const none[] = {NULL};
  size_t start = out->length;
  write_members(out, object, none, write_value);
  if (out->length == start) buffer_append_u8(out, '{');
  if (out->length > start) out->data[start] = '{'; /* replaces the leading comma */
  buffer_append_u8(out, '}');
}

static void write_array(struct buffer *out, struct json_object *array, value_writer *write_value) {
  buffer_append_u8(out, '[');
  for (size_t i = 0; i < json_object_array_length(array); i++) {
    if (i) buffer_append_u8(out, ',');
    write_value(out, json_object_array_get_idx(array, i));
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
      write_array(out, value, json_write_sorted);
      break;
    case json_type_object:
      write_object(out, value, json_write_sorted);
      break;
  }
}

void json_write_comparable(struct buffer *out, struct json_object *value) {
  if (json_is_number(value)) {
    json_number_write(out, value);
  } else if (json_object_is_type(value, json_type_array)) {
    write_array(out, value, json_write_comparable);
  } else if (json_object_is_type(value, json_type_object)) {
    write_object(out, value, json_write_comparable);
  } else {
    json_write_sorted(out, value);
  }
}

/* NOLINTNEXTLINE(misc-no-recursion): parsing has bounded the depth */
bool json_values_are_equal(struct json_object *a, struct json_object *b) {
  if (json_is_number(a) && json_is_number(b)) return json_number_compare(a, b) == 0;
  if (json_object_get_type(a) != json_object_get_type(b)) return false;
  if (json_object_is_type(a, json_type_array)) {
    size_t count = json_object_array_length(a);
    bool is_equal = count == json_object_array_length(b);
    for (size_t i = 0; is_equal && i < count; i++)
      is_equal =
          json_values_are_equal(json_object_array_get_idx(a, i), json_object_array_get_idx(b, i));
    return is_equal;
  }
  if (!json_object_is_type(a, json_type_object)) return json_object_equal(a, b);
  if (json_object_object_length(a) != json_object_object_length(b)) return false;
  json_object_object_foreach(a, name, value) {
    struct json_object *other;
    if (!json_object_object_get_ex(b, name, &other) || !json_values_are_equal(value, other))
      return false;
  }
  return true;
}
