/* Seeded random records through the Kafka and SRWV codecs and the columns of a row: consumers get
 * exactly what producers sent. tests/e2e/storage/test_round_trip.py does the same through
 * PostgreSQL. */
#include "log_fixture.h"
#include "protocol/kafka/wire/record_batch.h"
#include "protocol/srwv/wire/records.h"
#include "unit.h"

#define MAX_RECORDS 6
#define MAX_HEADERS 5
#define APPENDED_MS INT64_C(1700000000000)
#define PICK(noise, choices) (choices)[noise_below(noise, sizeof(choices) / sizeof *(choices))]

struct sent_record {
  int64_t timestamp;
  const char *key, *value; /* NULL: null */
  unsigned header_count;
  const char *headers[MAX_HEADERS][2];
};

static struct sent_record random_record(uint64_t *noise) {
  static const int64_t times[] = {-1, 0, 1, -86400000, APPENDED_MS + 5, INT64_MIN, INT64_MAX};
  static const char *const values[] = {NULL, "", "0", "7", "007", "4294967296", "Paid", "\xff"};
  static const char *const names[] = {"",
                                      "a",
                                      "\xc0\xaf",
                                      "cursus-event-type",
                                      "cursus-metadata",
                                      "cursus-schema-version",
                                      "cursus-aggregate-version",
                                      "cursus-event-id"};
  struct sent_record record = {.timestamp = PICK(noise, times)};
  record.key = PICK(noise, values);
  record.value = PICK(noise, values);
  record.header_count = (unsigned)noise_below(noise, MAX_HEADERS + 1);
  for (unsigned i = 0; i < record.header_count; i++) {
    record.headers[i][0] = PICK(noise, names);
    record.headers[i][1] = PICK(noise, values);
  }
  return record;
}

/* ---- Kafka ---- */

static void append_varint(struct buffer *out, int64_t value) {
  uint64_t rest = (uint64_t)value << 1 ^ (value < 0 ? UINT64_MAX : 0);
  for (; rest >= 0x80; rest >>= 7) buffer_append_u8(out, (uint8_t)(rest | 0x80));
  buffer_append_u8(out, (uint8_t)rest);
}

static void append_kafka_bytes(struct buffer *out, const char *text) {
  append_varint(out, text ? (int64_t)strlen(text) : -1);
  if (text) buffer_append_text(out, text);
}

/* Returns false if a timestamp delta overflows. */
static bool append_kafka_records(struct buffer *out, const struct sent_record *records,
                                 unsigned count, int64_t base_timestamp) {
  bool has_wrapped = false;
  for (unsigned i = 0; i < count; i++) {
    struct buffer body = {0};
    int64_t delta;
    has_wrapped |= __builtin_sub_overflow(records[i].timestamp, base_timestamp, &delta);
    buffer_append_u8(&body, 0);
    append_varint(&body, delta);
    append_varint(&body, i);
    append_kafka_bytes(&body, records[i].key);
    append_kafka_bytes(&body, records[i].value);
    append_varint(&body, records[i].header_count);
    for (unsigned h = 0; h < records[i].header_count; h++) {
      append_kafka_bytes(&body, records[i].headers[h][0]);
      append_kafka_bytes(&body, records[i].headers[h][1]);
    }
    append_varint(out, (int64_t)body.length);
    buffer_append_slice(out, buffer_slice(&body));
    buffer_release(&body);
  }
  return !has_wrapped;
}

/* Encodes the records as a Kafka producer would, and decodes them into a row. */
static struct columns *produce_kafka(const struct sent_record *records, unsigned count,
                                     enum compression codec) {
  struct buffer plain = {0}, packed = {0}, unpacked = {0};
  (void)append_kafka_records(&plain, records, count, records[0].timestamp);
  assert_null(compress_encode(codec, buffer_slice(&plain), &packed));
  struct record_batch batch = {.attributes = codec,
                               .base_timestamp = records[0].timestamp,
                               .record_count = (int32_t)count,
                               .records = buffer_slice(&packed)};
  const char *reason;
  struct compress_budget budget = compress_budget_for(1 << 20);
  assert_int_equal(record_batch_decompress(&batch, &budget, &unpacked, &reason), KAFKA_NONE);
  struct arena arena = {0};
  struct packed_reader reader;
  struct log_record record;
  struct columns *columns = columns_create();
  record_batch_read(&reader, &batch, &arena);
  while (packed_reader_next(&reader, &record)) columns_add(columns, &record);
  assert_true(packed_reader_is_finished(&reader));
  arena_release(&arena);
  columns->compression = codec;
  columns->packed = packed;
  columns->packed_base_timestamp = batch.base_timestamp;
  buffer_release(&plain);
  buffer_release(&unpacked);
  return columns;
}

/* Asserts that a Kafka consumer receives `count` of the records, starting at offset `first`. */
static void assert_kafka_gets(const struct log_batch *stored, const struct sent_record *records,
                              unsigned first, unsigned count) {
  struct buffer got = {0}, want = {0};
  record_batch_encode_some(stored, first, first + count - 1, &got);
  struct cursor header = cursor_over(slice_of(got.data + 27, 16));
  int64_t base_timestamp = (int64_t)cursor_u64(&header), max_timestamp = INT64_MIN;
  for (unsigned i = first; i < first + count; i++) {
    if (records[i].timestamp > max_timestamp) max_timestamp = records[i].timestamp;
  }
  assert_int_equal(cursor_u64(&header), max_timestamp);
  /* Clients with unbounded integers, such as Python's, would misread a delta that has wrapped. */
  assert_true(append_kafka_records(&want, records + first, count, base_timestamp));
  assert_slices(
      slice_of(got.data + RECORD_BATCH_HEADER_SIZE, got.length - RECORD_BATCH_HEADER_SIZE),
      buffer_slice(&want));
  buffer_release(&got);
  buffer_release(&want);
}

/* ---- SRWV ---- */

static void append_srwv_bytes(struct buffer *out, const char *text, int32_t null_length) {
  buffer_append_u32(out, text ? (uint32_t)strlen(text) : (uint32_t)null_length);
  if (text) buffer_append_text(out, text);
}

static void append_srwv_record(struct buffer *out, const struct sent_record *record,
                               int32_t null_header_length) {
  append_srwv_bytes(out, record->key, -1);
  append_srwv_bytes(out, record->value, -1);
  buffer_append_u32(out, record->header_count);
  for (unsigned h = 0; h < record->header_count; h++) {
    append_srwv_bytes(out, record->headers[h][0], -1);
    append_srwv_bytes(out, record->headers[h][1], null_header_length);
  }
}

static void assert_srwv_gets(const struct log_batch *stored, const struct sent_record *records,
                             int32_t null_header_length) {
  struct batch_iterator iterator;
  struct log_record record;
  batch_iterator_begin(&iterator, stored);
  for (unsigned i = 0; batch_iterator_next(&iterator, &record); i++) {
    struct buffer got = {0}, want = {0};
    srwv_record_append(&record, APPENDED_MS, &got);
    buffer_append_u64(&want, i);
    buffer_append_u64(&want,
                      (uint64_t)(records[i].timestamp == -1 ? APPENDED_MS : records[i].timestamp));
    append_srwv_record(&want, &records[i], null_header_length);
    assert_slices(buffer_slice(&got), buffer_slice(&want));
    buffer_release(&got);
    buffer_release(&want);
  }
}

/* ---- tests ---- */

static void check_row(struct columns *columns, const struct sent_record *records,
                      int32_t null_header_length, uint64_t *noise) {
  unsigned count = columns->record_count, first = (unsigned)noise_below(noise, count);
  columns_finish(columns);
  struct log_batch *stored = log_batch_from_columns(columns, 1, 0, 0, APPENDED_MS * 1000);
  assert_kafka_gets(stored, records, 0, count);
  assert_kafka_gets(stored, records, first, 1 + (unsigned)noise_below(noise, count - first));
  assert_srwv_gets(stored, records, null_header_length);
  if (stored->packed.bytes.length) {
    struct log_batch *unpacked = log_batch_unpack(stored);
    assert_kafka_gets(unpacked, records, 0, count);
    log_batch_release(unpacked);
  }
  log_batch_release(stored);
  columns_free(columns);
}

static void kafka_batches_round_trip_even_when_merged(void **state) {
  (void)state;
  uint64_t noise = 13;
  for (unsigned round = 0; round < 2000; round++) {
    struct sent_record records[MAX_RECORDS];
    unsigned count = 1 + (unsigned)noise_below(&noise, MAX_RECORDS);
    unsigned cut = 1 + (unsigned)noise_below(&noise, count);
    for (unsigned i = 0; i < count; i++) records[i] = random_record(&noise);
    struct columns *columns = produce_kafka(records, cut, round % COMPRESSION_COUNT);
    if (cut < count) {
      struct columns *rest = produce_kafka(records + cut, count - cut, COMPRESSION_NONE);
      columns_merge(columns, rest);
      columns_free(rest);
    }
    check_row(columns, records, -1, &noise);
  }
}

static void srwv_records_round_trip(void **state) {
  (void)state;
  uint64_t noise = 15;
  for (int32_t round = 0; round < 2000; round++) {
    int32_t null_header_length = -1 - round % 2; /* any negative length means null */
    struct sent_record sent = random_record(&noise);
    sent.timestamp = APPENDED_MS;
    struct buffer bytes = {0};
    append_srwv_record(&bytes, &sent, null_header_length);
    struct cursor cursor = cursor_over(buffer_slice(&bytes));
    struct log_record record;
    assert_true(srwv_record_read(&cursor, &record));
    check_row(row_of(&record, 1), &sent, null_header_length, &noise);
    buffer_release(&bytes);
  }
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(kafka_batches_round_trip_even_when_merged),
      cmocka_unit_test(srwv_records_round_trip),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
