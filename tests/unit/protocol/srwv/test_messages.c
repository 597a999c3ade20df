/* SRWV frames, messages and records: golden bytes (tests/vectors/srwv.json) and malformed input. */
#include <ctype.h>

#include "base/arena.h"
#include "protocol/srwv/wire/frame.h"
#include "protocol/srwv/wire/records.h"
#include "srwv_messages.h"
#include "unit.h"
#include "vectors.h"

/* "request JoinGroup" is srwv_join_group_request. */
static const struct message_layout *find_layout(const char *title) {
  char name[100];
  const char *kind = title, *words = strchr(title, ' ') + 1;
  int length = snprintf(name, sizeof name, "srwv");
  for (const char *at = words; *at; at++) {
    if (isupper((unsigned char)*at)) name[length++] = '_';
    name[length++] = (char)tolower((unsigned char)*at);
  }
  name[length] = '\0';
  for (const struct message_layout *const *layout = srwv_layouts; *layout; layout++) {
    size_t whole = strlen((*layout)->name);
    bool fits = strncmp((*layout)->name, name, (size_t)length) == 0;
    if (fits && whole == (size_t)length) return *layout;
    if (fits && (*layout)->name[length] == '_' &&
        strncmp((*layout)->name + length + 1, kind, (size_t)(words - title) - 1) == 0 &&
        whole == (size_t)length + (size_t)(words - title)) {
      return *layout;
    }
  }
  return NULL; /* unsupported */
}

static void check_records(const char *name, struct slice records, int32_t count) {
  struct cursor cursor = cursor_over(records);
  struct log_record record;
  for (int32_t i = 0; i < count; i++) CHECK(name, srwv_record_read(&cursor, &record));
  CHECK(name, cursor_is_finished(&cursor));
}

/* Optional trailing fields are always encoded, so the output may be longer than the input. */
static void check_message(const char *name, const struct message_layout *layout,
                          struct slice payload) {
  struct arena arena = {0};
  struct buffer out = {0};
  struct cursor cursor = cursor_over(payload);
  void *message = arena_try_allocate(&arena, layout->size);
  CHECK(name, message_decode(layout, 0, &cursor, &arena, message));
  CHECK(name, cursor_is_finished(&cursor));
  message_encode(layout, 0, message, &out);
  CHECK(name, out.length >= payload.length);
  CHECK(name, slice_equals(slice_of(out.data, payload.length), payload));
  if (layout == &srwv_produce_request_layout) {
    const struct srwv_produce_request *request = message;
    check_records(name, request->records, request->record_count);
  }
  buffer_release(&out);
  arena_release(&arena);
}

static void every_message_round_trips(void **state) {
  (void)state;
  struct json_object *file = json_object_from_file("tests/vectors/srwv.json");
  assert_non_null(file);
  struct json_object *golden = vectors_member(file, "golden"), *title;
  unsigned checked = 0;
  for (size_t i = 0; i < json_object_array_length(golden); i++) {
    struct json_object *vector = json_object_array_get_idx(golden, i);
    if (!json_object_object_get_ex(vector, "layout", &title)) continue;
    const char *name = json_object_get_string(vectors_member(vector, "id"));
    const struct message_layout *layout = find_layout(json_object_get_string(title));
    if (layout == NULL) continue;
    struct arena arena = {0};
    struct buffer plain = {0};
    struct slice payload = vectors_hex(vector, "payload", &arena);
    if (vectors_number(vector, "flags") & SRWV_COMPRESSED) {
      CHECK(name, srwv_decompress(payload, &plain));
      payload = buffer_slice(&plain);
    }
    check_message(name, layout, payload);
    buffer_release(&plain);
    arena_release(&arena);
    checked++;
  }
  assert_true(checked > 80);
  json_object_put(file);
}

static void frame_headers_are_decoded_and_encoded(void **state) {
  (void)state;
  static const uint8_t request[] = {0x09, 0x55, 0xFF, 0, 0, 1, 0x04, 0x03, 0x06, 0x40, 0, 0};
  static const uint8_t impossible[] = {0, 0, 0, 0, 0, 1, 0, 2, 0xFF, 0xFF, 0xFF, 0xFF};
  struct srwv_request_header header;
  assert_true(srwv_frame_read_header(request, &header));
  assert_int_equal(header.flags, SRWV_COMPRESSED | SRWV_NO_RESPONSE);
  assert_int_equal(header.request_id, 0xFF000001);
  assert_int_equal(header.opcode, 0x0403);
  assert_int_equal(header.payload_length, SRWV_MAX_PAYLOAD);
  assert_false(srwv_frame_read_header(impossible, &header));

  static const uint8_t response[] = {0, 0, 0, 0, 0, 7, 0xFF, 0, 0, 3, 0, 0, 0, 2, 'h', 'i'};
  struct buffer out = {0};
  size_t start = srwv_frame_begin(&out);
  buffer_append_text(&out, "hi");
  const struct srwv_response_header error = {
      .request_id = 7, .opcode = SRWV_OPCODE_ERROR, .error = SRWV_TOPIC_NOT_FOUND};
  srwv_frame_finish(&out, start, &error, true);
  assert_true(slice_equals(buffer_slice(&out), slice_of(response, sizeof response)));
  buffer_release(&out);
}

/* Large payloads are sent compressed only where that makes them smaller. */
static void compressed_payloads_round_trip(void **state) {
  (void)state;
  static uint8_t plain[5000];
  for (unsigned is_random = 0; is_random < 2; is_random++) {
    uint32_t random = 1;
    struct buffer out = {0}, back = {0};
    for (size_t i = 0; i < sizeof plain; i++) {
      random = random * 1664525 + 1013904223;
      plain[i] = is_random ? (uint8_t)(random >> 24) : (uint8_t)(i / 100);
    }
    size_t start = srwv_frame_begin(&out);
    buffer_append(&out, plain, sizeof plain);
    srwv_frame_finish(&out, start, &(struct srwv_response_header){0}, true);
    assert_int_equal(out.data[0], is_random ? 0 : SRWV_COMPRESSED);
    struct slice body =
        slice_of(out.data + SRWV_RESPONSE_HEADER_SIZE, out.length - SRWV_RESPONSE_HEADER_SIZE);
    if (!is_random) {
      assert_int_equal(srwv_plain_size(body.data, body.length), sizeof plain);
      assert_true(srwv_decompress(body, &back));
      assert_true(slice_equals(buffer_slice(&back), slice_of(plain, sizeof plain)));
      assert_false(srwv_decompress(slice_of(body.data, body.length - 1), &back));
    }
    buffer_release(&out);
    buffer_release(&back);
  }
}

/* An implausible uncompressed size is rejected before memory is allocated. */
static void a_claimed_size_reserves_no_memory(void **state) {
  (void)state;
  static const uint8_t bomb[] = {0x06, 0x40, 0, 0, 0x10, 'a', 1, 0, 0, 0};
  struct buffer out = {0};
  assert_int_equal(srwv_plain_size(bomb, sizeof bomb), 0);
  assert_false(srwv_decompress(slice_of(bomb, sizeof bomb), &out));
  static const uint8_t too_large[] = {0x06, 0x50, 0, 0, 0x10, 'a', 1, 0, 0, 0};
  assert_true(srwv_plain_size(too_large, sizeof too_large) > SRWV_MAX_PAYLOAD);
  assert_false(srwv_decompress(slice_of(too_large, sizeof too_large), &out));
  assert_int_equal(out.capacity, 0);
}

/* cursus-* headers set the record's fields and also remain in its headers. */
static void cursus_headers_map_to_record_fields(void **state) {
  (void)state;
  static const char *const headers[][2] = {
      {"a", "1"}, {"cursus-event-type", "Paid"}, {"cursus-schema-version", "7"}, {"b", ""}};
  struct buffer in = {0}, out = {0};
  struct log_record record, again;
  buffer_append_u32(&in, UINT32_MAX); /* no key */
  buffer_append_string(&in, slice_text("value"));
  buffer_append_u32(&in, 4);
  for (size_t i = 0; i < 4; i++) {
    buffer_append_string(&in, slice_text(headers[i][0]));
    buffer_append_string(&in, slice_text(headers[i][1]));
  }
  struct cursor cursor = cursor_over(buffer_slice(&in));
  assert_true(srwv_record_read(&cursor, &record));
  assert_null(record.key.data);
  assert_slice_text(record.event_type, "Paid");
  assert_int_equal(record.schema_version, 7);
  assert_slices(record.headers, slice_of(in.data + 13, in.length - 13)); /* after key and value */

  srwv_record_append(&record, 1700000000000, &out);
  cursor = cursor_over(slice_of(out.data + 16, out.length - 16)); /* after offset and timestamp */
  assert_true(srwv_record_read(&cursor, &again));
  assert_true(cursor_is_finished(&cursor));
  assert_true(slice_equals(again.headers, record.headers));
  assert_slice_text(again.event_type, "Paid");
  assert_int_equal(again.schema_version, 7);
  buffer_release(&in);
  buffer_release(&out);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(every_message_round_trips),
      cmocka_unit_test(frame_headers_are_decoded_and_encoded),
      cmocka_unit_test(compressed_payloads_round_trip),
      cmocka_unit_test(a_claimed_size_reserves_no_memory),
      cmocka_unit_test(cursus_headers_map_to_record_fields),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
