/* See json.h. */
#include "protocol/crs2/json.h"

#include "base/memory.h"
#include "base/text.h"
#include "base/text_json.h"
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
  struct buffer text = {0};
  buffer_append_u8(&text, '[');
  for (struct slice item; text_take_item(&csv, ',', &item);) {
    if (text.length > 1) buffer_append_u8(&text, ',');
    text_append_json_string(&text, item);
  }
  buffer_append_u8(&text, ']');
  struct json_object *list = json_object_new_array();
  json_object_set_serializer(list, json_object_userdata_to_json_string,
                             memory_copy_slice(buffer_slice(&text)), json_object_free_userdata);
  buffer_release(&text);
  return list;
}

void json_reply(struct call *call, struct json_object *value) {
  struct buffer out = {0};
  json_append(&out, value);
  call_reply_bytes(call, buffer_slice(&out));
  buffer_release(&out);
}
