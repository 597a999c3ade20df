/* HTTP request bodies, and the Authorization and Cookie headers. A body must be parsed within the
 * memory that was charged for it. */
#include <json-c/json.h>
#include <sanitizer/allocator_interface.h>
#include <string.h>

#include "base/json_scan.h"
#include "fuzz.h"
#include "http/credentials.h"
#include "http/json_body.h"
#include "http/rest/record_json.h"

struct fuzz_ceiling fuzz_ceiling = {.bytes = 10 << 20, .per_input_byte = 8};

static void check_body(struct slice text) {
  size_t charged = 0, before = __sanitizer_get_current_allocated_bytes();
  struct json_object *object;
  bool is_measured = json_body_measure(text, &charged) == NULL;
  if (json_body_parse(text, &object)) {
    FUZZ_CHECK(object == NULL);
    return;
  }
  FUZZ_CHECK(is_measured && json_object_is_type(object, json_type_object));
  FUZZ_CHECK(__sanitizer_get_current_allocated_bytes() <= before + charged);
  json_object_put(object);
}

/* Any stored bytes must give valid JSON. Formats other than RECORD_AS_JSON add no nesting. */
static void check_encoding(const struct log_record *record) {
  for (enum record_format format = RECORD_AS_JSON; format < RECORD_FORMATS; format++) {
    struct buffer out = {0};
    size_t position;
    buffer_append_u8(&out, '{');
    record_json_append(&out, record, 0, 0, format);
    buffer_append_u8(&out, '}');
    FUZZ_CHECK(json_scan_is_valid(buffer_slice(&out), &position) ||
               (format == RECORD_AS_JSON && record->payload.length >= 2 * JSON_SCAN_MAX_DEPTH));
    buffer_release(&out);
  }
}

/* The body of a produce request. */
static void check_records(struct slice text) {
  struct arena arena = {0};
  struct new_records records;
  if (record_json_decode(text, &arena, &records) == NULL) {
    FUZZ_CHECK(records.count >= 1 && records.count <= REST_MAX_RECORDS);
    for (unsigned i = 0; i < records.count; i++) check_encoding(&records.items[i].record);
  }
  check_encoding(&(struct log_record){.key = text, .payload = text});
  arena_release(&arena);
}

static void check_header(struct slice text) {
  struct arena arena = {0};
  struct slice user, password;
  const char *header = arena_copy_text(&arena, text);
  if (credentials_decode_basic(header, &arena, &user, &password)) {
    FUZZ_CHECK(user.length + password.length < text.length);
    FUZZ_CHECK(strchr((const char *)user.data, ':') == NULL);
  }
  const char *principal = credentials_decode_cookie(header, &arena);
  FUZZ_CHECK(principal == NULL || header[2 * strlen(principal)] == '.');
  arena_release(&arena);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  check_body(slice_of(data, size));
  check_records(slice_of(data, size));
  check_header(slice_of(data, size));
  return 0;
}
