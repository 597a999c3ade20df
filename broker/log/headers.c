#include "log/headers.h"

#include <json-c/json.h>
#include <openssl/evp.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/cursor.h"
#include "base/memory.h"
#include "base/text.h"
#include "log/record_headers.h"

/* True for valid PostgreSQL text: UTF-8 without NUL. */
static bool is_text(struct slice bytes) {
  return (bytes.length == 0 || memchr(bytes.data, 0, bytes.length) == NULL) && text_is_utf8(bytes);
}

/* Returns a string that the caller frees. */
static char *encode_base64(struct slice bytes) {
  char *text = memory_allocate((bytes.length + 2) / 3 * 4 + 1);
  EVP_EncodeBlock((unsigned char *)text, bytes.data, (int)bytes.length);
  return text;
}

static struct json_object *value_to_json(struct slice value) {
  if (value.data == NULL) return NULL;
  if (is_text(value))
    return json_object_new_string_len((const char *)value.data, (int)value.length);
  char *text = encode_base64(value);
  struct json_object *object = json_object_new_object();
  json_object_object_add(object, "base64", json_object_new_string(text));
  free(text);
  return object;
}

static char *key_to_text(struct slice key) {
  return is_text(key) ? memory_copy_slice(key) : encode_base64(key);
}

void headers_to_json(const struct log_record *record, struct buffer *out) {
  struct json_object *object = json_object_new_object();
  struct cursor cursor = cursor_over(record->headers);
  struct slice key, value;
  cursor_u32(&cursor);
  while (!cursor_is_finished(&cursor) && record_header_next(&cursor, &key, &value)) {
    char *name = key_to_text(key);
    if (record_header_is_field(key, value, record)) {
      json_object_object_del(object, name);
    } else {
      json_object_object_add(object, name, value_to_json(value));
    }
    free(name);
  }
  if (json_object_object_length(object) > 0) {
    buffer_append_text(out, json_object_to_json_string_ext(
                                object, JSON_C_TO_STRING_PLAIN | JSON_C_TO_STRING_NOSLASHESCAPE));
  }
  json_object_put(object);
}
