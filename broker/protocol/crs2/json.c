/* See json.h. */
#include "protocol/crs2/json.h"

#include "base/text.h"
#include "protocol/crs2/call.h"

void json_add_text(struct json_object *object, const char *name, const char *text) {
  json_object_object_add(object, name, json_object_new_string(text));
}

void json_add_slice(struct json_object *object, const char *name, struct slice text) {
  const char *bytes = text.length ? (const char *)text.data : "";
  json_object_object_add(object, name, json_object_new_string_len(bytes, (int)text.length));
}

void json_add_number(struct json_object *object, const char *name, int64_t number) {
  json_object_object_add(object, name, json_object_new_int64(number));
}

void json_append(struct buffer *out, struct json_object *value) {
  buffer_append_text(out, json_object_to_json_string_ext(
                              value, JSON_C_TO_STRING_PLAIN | JSON_C_TO_STRING_NOSLASHESCAPE));
  json_object_put(value);
}

void json_append_open(struct buffer *out, struct json_object *object) {
  json_append(out, object);
  out->length--;
}

struct json_object *json_list_of_csv(struct slice csv) {
  struct json_object *list = json_object_new_array();
  for (struct slice item; text_take_item(&csv, ',', &item);) {
    json_object_array_add(list,
                          json_object_new_string_len((const char *)item.data, (int)item.length));
  }
  return list;
}

void json_reply(struct call *call, struct json_object *value) {
  struct buffer out = {0};
  json_append(&out, value);
  call_reply_bytes(call, buffer_slice(&out));
  buffer_release(&out);
}
