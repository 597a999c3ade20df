/* Kafka record batches: golden vectors from real clients (tests/vectors/kafka.json), malformed
 * batches, and encoding for consumers. */
#include "protocol/kafka/wire/record_batch.h"
#include "unit.h"
#include "vectors.h"

static struct json_object *file;

static int open_vectors(void **state) {
  (void)state;
  file = json_object_from_file("tests/vectors/kafka.json");
  return file == NULL;
}

static int close_vectors(void **state) {
  (void)state;
  json_object_put(file);
  return 0;
}

/* NULL where the vector says null. */
static struct slice optional_hex(struct json_object *owner, const char *key, struct arena *arena) {
  struct json_object *hex = vectors_member(owner, key);
  return hex ? vectors_bytes(hex, arena) : slice_of(NULL, 0);
}

static bool same_bytes(struct slice a, struct slice b) {
  return (a.data == NULL) == (b.data == NULL) && slice_equals(a, b);
}

/* Encodes a vector's headers in the storage format. */
static struct buffer header_block(struct json_object *record, struct arena *arena) {
  struct buffer block = {0};
  struct json_object *headers;
  if (!json_object_object_get_ex(record, "headers", &headers)) return block;
  size_t count = json_object_array_length(headers);
  buffer_append_u32(&block, (uint32_t)count);
  for (size_t i = 0; i < count; i++) {
    struct json_object *header = json_object_array_get_idx(headers, i);
    struct slice key = vectors_string(json_object_array_get_idx(header, 0));
    struct json_object *value = json_object_array_get_idx(header, 1);
    struct slice bytes = value ? vectors_bytes(value, arena) : slice_of(NULL, 0);
    buffer_append_u32(&block, (uint32_t)key.length);
    buffer_append_slice(&block, key);
    buffer_append_u32(&block, value ? (uint32_t)bytes.length : UINT32_MAX);
    buffer_append_slice(&block, bytes);
  }
  return block;
}

static void check_records(const char *name, struct json_object *records,
                          const struct record_batch *batch, bool has_log_time) {
  struct arena arena = {0};
  struct packed_reader reader;
  struct log_record record;
  record_batch_read(&reader, batch, &arena);
  for (size_t i = 0; i < json_object_array_length(records); i++) {
    struct json_object *want = json_object_array_get_idx(records, i);
    CHECK(name, packed_reader_next(&reader, &record));
    CHECK(name, same_bytes(record.key, optional_hex(want, "key", &arena)));
    CHECK(name, same_bytes(record.payload, optional_hex(want, "value", &arena)));
    int64_t timestamp = (int64_t)vectors_number(want, "timestamp");
    CHECK(name, record.has_timestamp);
    CHECK(name, has_log_time || record.timestamp == timestamp);
    struct buffer headers = header_block(want, &arena);
    CHECK(name, slice_equals(record.headers, buffer_slice(&headers)));
    buffer_release(&headers);
  }
  CHECK(name, !packed_reader_next(&reader, &record));
  CHECK(name, packed_reader_is_finished(&reader));
  arena_release(&arena);
}

static void producer_batches_are_decoded(void **state) {
  (void)state;
  struct json_object *batches = vectors_member(file, "batches");
  unsigned checked = 0;
  for (size_t i = 0; i < json_object_array_length(batches); i++) {
    struct json_object *vector = json_object_array_get_idx(batches, i);
    struct json_object *fields = vectors_member(vector, "fields");
    struct json_object *records = vectors_member(fields, "records");
    unsigned attributes = (unsigned)vectors_number(fields, "attributes");
    if (vectors_number(fields, "base_offset") || (attributes & RECORD_BATCH_CONTROL) ||
        json_object_array_length(records) == 0) {
      continue; /* only brokers send these */
    }
    struct arena arena = {0};
    struct buffer plain = {0};
    struct record_batch batch;
    const char *name = vectors_name(vector), *reason;
    struct slice bytes = vectors_hex(vector, "hex", &arena);
    CHECK(name, record_batch_open(bytes, 9, &batch, &arena, &reason) == KAFKA_NONE);
    struct compress_budget budget = compress_budget_for(PACKED_MAX_PLAIN);
    CHECK(name, record_batch_decompress(&batch, &budget, &plain, &reason) == KAFKA_NONE);
    check_records(name, records, &batch, attributes & RECORD_BATCH_LOG_TIME);
    buffer_release(&plain);
    arena_release(&arena);
    checked++;
  }
  assert_true(checked >= 25);
}

static enum kafka_error read_whole(struct slice bytes, int version) {
  struct arena arena = {0};
  struct buffer plain = {0};
  struct record_batch batch;
  struct packed_reader reader;
  struct log_record record;
  const char *reason;
  enum kafka_error error = record_batch_open(bytes, version, &batch, &arena, &reason);
  struct compress_budget budget = compress_budget_for(PACKED_MAX_PLAIN);
  if (!error) error = record_batch_decompress(&batch, &budget, &plain, &reason);
  if (!error) {
    record_batch_read(&reader, &batch, &arena);
    while (packed_reader_next(&reader, &record)) continue;
    if (!packed_reader_is_finished(&reader)) error = KAFKA_INVALID_RECORD;
  }
  buffer_release(&plain);
  arena_release(&arena);
  return error;
}

static void malformed_batches_are_rejected(void **state) {
  (void)state;
  struct json_object *batches = vectors_member(file, "refused_batches");
  assert_true(json_object_array_length(batches) > 20);
  for (size_t i = 0; i < json_object_array_length(batches); i++) {
    struct json_object *vector = json_object_array_get_idx(batches, i);
    struct arena arena = {0};
    struct slice bytes = vectors_hex(vector, "hex", &arena);
    int version = (int)vectors_number(vector, "version");
    int error = read_whole(bytes, version);
    if (error != (int)vectors_number(vector, "error_code")) {
      fail_msg("%s: %d", vectors_name(vector), error);
    }
    arena_release(&arena);
  }
}

/* Stores records and reads them back as a consumer would. */
static void stored_records_are_encoded_for_consumers(void **state) {
  (void)state;
  static const uint8_t headers[] = {0, 0,   0, 2, 0, 0, 0,   1,    'a',  0,    0,   0,
                                    1, 'b', 0, 0, 0, 1, 'c', 0xFF, 0xFF, 0xFF, 0xFF};
  const struct log_record records[] = {
      {.payload = slice_text("one"),
       .key = slice_text("k"),
       .has_timestamp = true,
       .timestamp = 5000},
      {.payload = slice_text(""),
       .has_timestamp = true,
       .timestamp = 4000,
       .headers = slice_of(headers, sizeof headers)},
      {.key = slice_text(""),
       .event_type = slice_text("paid"),
       .schema_version = 7,
       .metadata = slice_text("{}")},
  };
  struct columns *columns = columns_create();
  for (size_t i = 0; i < 3; i++) columns_add(columns, &records[i]);
  columns_finish(columns);
  struct log_batch *stored = log_batch_from_columns(columns, 1, 0, 0, 6000 * 1000);
  struct arena arena = {0};
  struct buffer out = {0}, plain = {0};
  struct record_batch batch;
  const char *reason;
  record_batch_encode(stored, &out);
  assert_int_equal(record_batch_open(buffer_slice(&out), 9, &batch, &arena, &reason), KAFKA_NONE);
  assert_int_equal(batch.producer_id, -1);
  struct packed_reader reader;
  struct log_record record;
  record_batch_read(&reader, &batch, &arena);
  static const int64_t timestamps[] = {5000, 4000, 6000}; /* the last uses the append time */
  for (size_t i = 0; i < 3; i++) {
    assert_true(packed_reader_next(&reader, &record));
    assert_true(same_bytes(record.payload, records[i].payload));
    assert_true(same_bytes(record.key, records[i].key));
    if (i < 2)
      assert_slices(record.headers, records[i].headers); /* the last has generated headers */
    assert_slices(record.event_type, records[i].event_type);
    assert_slices(record.metadata, records[i].metadata);
    assert_int_equal(record.schema_version, records[i].schema_version);
    assert_int_equal(record.timestamp, timestamps[i]);
  }
  assert_true(packed_reader_is_finished(&reader));
  /* A subrange keeps its offsets. */
  buffer_cut(&out, 0);
  record_batch_encode_some(stored, 1, 1, &out);
  struct cursor begin = cursor_over(buffer_slice(&out));
  assert_int_equal(cursor_u64(&begin), 1);
  buffer_patch_u32(&out, 4, 0); /* producers must send base offset 0 */
  assert_int_equal(record_batch_open(buffer_slice(&out), 9, &batch, &arena, &reason), KAFKA_NONE);
  record_batch_read(&reader, &batch, &arena);
  assert_true(packed_reader_next(&reader, &record));
  assert_true(same_bytes(record.payload, records[1].payload));
  assert_int_equal(record.timestamp, timestamps[1]);
  assert_true(packed_reader_is_finished(&reader));
  arena_release(&arena);
  buffer_release(&plain);
  buffer_release(&out);
  log_batch_release(stored);
  columns_free(columns);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(producer_batches_are_decoded),
      cmocka_unit_test(malformed_batches_are_rejected),
      cmocka_unit_test(stored_records_are_encoded_for_consumers),
  };
  return cmocka_run_group_tests(tests, open_vectors, close_vectors);
}
