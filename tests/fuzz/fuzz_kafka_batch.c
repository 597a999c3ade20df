/* Kafka record batches. The length and the checksum are fixed up, since random input would never
 * pass them. Decoded records are stored, encoded for a consumer and decoded again, and must be
 * unchanged. */
#include "base/crc32c.h"
#include "fuzz.h"
#include "protocol/kafka/wire/record_batch.h"

#define MAX_RECORDS 1000

/* zstd allocates the window that a frame declares, up to 128 MiB, but touches only as much of it as
 * it decodes. See ZSTD_WINDOW_LOG. */
struct fuzz_ceiling fuzz_ceiling = {FUZZ_REQUEST_BYTES + (128 << 20), 512};

static bool same_bytes(struct slice a, struct slice b) {
  return (a.data == NULL) == (b.data == NULL) && slice_equals(a, b);
}

static void check_again(const struct log_batch *stored, const struct log_record *records,
                        int32_t count) {
  struct arena arena = {0};
  struct buffer out = {0};
  struct record_batch batch;
  struct packed_reader reader;
  struct log_record record;
  const char *reason;
  record_batch_encode(stored, &out);
  FUZZ_CHECK(!record_batch_open(buffer_slice(&out), 9, &batch, &arena, &reason));
  FUZZ_CHECK(batch.record_count == count);
  record_batch_read(&reader, &batch, &arena);
  for (int32_t i = 0; i < count; i++) {
    FUZZ_CHECK(packed_reader_next(&reader, &record));
    FUZZ_CHECK(same_bytes(record.key, records[i].key));
    FUZZ_CHECK(same_bytes(record.payload, records[i].payload));
    FUZZ_CHECK(slice_equals(record.headers, records[i].headers));
    FUZZ_CHECK(slice_equals(record.event_type, records[i].event_type));
    FUZZ_CHECK(slice_equals(record.metadata, records[i].metadata));
    FUZZ_CHECK(record.schema_version == records[i].schema_version);
    FUZZ_CHECK(record.timestamp == records[i].timestamp);
  }
  FUZZ_CHECK(packed_reader_is_finished(&reader));
  buffer_release(&out);
  arena_release(&arena);
}

static void check_records(const struct record_batch *batch) {
  static struct log_record records[MAX_RECORDS];
  struct arena arena = {0};
  struct packed_reader reader;
  struct columns *columns = columns_create();
  int32_t count = 0;
  record_batch_read(&reader, batch, &arena);
  while (count < MAX_RECORDS && packed_reader_next(&reader, &records[count])) {
    columns_add(columns, &records[count++]);
  }
  if (packed_reader_is_finished(&reader)) {
    columns_finish(columns);
    struct log_batch *stored = log_batch_from_columns(columns, 1, 0, 0, 1700000000000000);
    check_again(stored, records, count);
    log_batch_release(stored);
  }
  columns_free(columns);
  arena_release(&arena);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  struct arena arena = {0};
  struct buffer bytes = {0}, plain = {0};
  struct record_batch batch;
  const char *reason;
  buffer_append(&bytes, data, size);
  if (size >= RECORD_BATCH_HEADER_SIZE) {
    buffer_patch_u32(&bytes, 8, (uint32_t)(size - 12));
    buffer_patch_u32(&bytes, 17, crc32c(slice_of(data + 21, size - 21)));
  }
  struct compress_budget budget = compress_budget_for(PACKED_MAX_PLAIN);
  if (!record_batch_open(buffer_slice(&bytes), 9, &batch, &arena, &reason) &&
      !record_batch_decompress(&batch, &budget, &plain, &reason)) {
    check_records(&batch);
  }
  buffer_release(&plain);
  buffer_release(&bytes);
  arena_release(&arena);
  return 0;
}
