/* Converts stored batches to a CBV2 batch (docs/reference/crs2-wire.md#10-batches). */
#include "protocol/crs2/consume_response.h"

#include <endian.h>
#include <string.h>

#include "log/headers.h"
#include "protocol/crs2/wire/batch.h"
#include "protocol/crs2/wire/frame.h"

/* Larger headers are not converted to JSON, which can expand them sixfold. */
#define HEADERS_SHOWN_MAX (1u << 20)

static const char *const states[] = {[TRANSACTION_UNDECIDED] = "open",
                                     [TRANSACTION_DECIDED_COMMIT] = "committed",
                                     [TRANSACTION_DECIDED_ABORT] = "aborted"};

/* Sets the transaction fields of a record or marker. In the published protocol a record stays
 * `open`, and only the marker has the outcome. `control` stores a marker's key and value. */
static void add_transaction(const struct log_batch *batch, bool is_extended, struct record *wire,
                            uint8_t control[10]) {
  wire->transactional_id = batch->transactional_id;
  if (batch->kind == BATCH_DATA) {
    wire->transaction_state =
        slice_text(states[is_extended ? batch->decision : TRANSACTION_UNDECIDED]);
    return;
  }
  bool commits = batch->kind == BATCH_COMMIT_MARKER;
  uint32_t epoch = htobe32((uint32_t)batch->producer_epoch);
  memcpy(control, (const uint8_t[10]){0, 0, 0, commits ? 0 : 1}, 10);
  memcpy(control + 6, &epoch, 4);
  wire->transaction_state = slice_text(commits ? "committed" : "aborted");
  wire->transaction_marker = slice_text(commits ? "commit" : "abort");
  wire->control_type = slice_text("transaction");
  wire->control_version = 2;
  wire->control_epoch = batch->producer_epoch;
  wire->has_control_key = wire->has_control_value = true;
  wire->control_key = slice_of(control, 4);
  wire->control_value = slice_of(control + 4, 6);
}

/* CRS2 has no headers. For a record without metadata they are sent as JSON metadata, if that fits
 * in a frame. `json` is scratch space. */
static struct slice metadata_of(const struct log_record *record, struct buffer *json) {
  if (record->metadata.length || record->headers.length == 0 ||
      record->headers.length > HEADERS_SHOWN_MAX) {
    return record->metadata;
  }
  json->length = 0;
  headers_to_json(record, json);
  bool fits = log_record_bytes(record) + json->length <= FRAME_SAFE_PAYLOAD;
  return fits ? buffer_slice(json) : record->metadata;
}

struct record consume_response_convert(const struct log_record *record,
                                       const struct log_batch *batch) {
  int64_t timestamp = log_record_time(record, batch->appended_at / 1000);
  return (struct record){.offset = (uint64_t)record->offset,
                         .payload = record->payload,
                         .timestamp = timestamp,
                         .producer_id = record->producer_id,
                         .sequence = (uint64_t)record->sequence,
                         .epoch = record->producer_epoch,
                         .key = record->key,
                         .event_type = record->event_type,
                         .schema_version = (uint32_t)record->schema_version,
                         .aggregate_version = (uint64_t)record->aggregate_version,
                         .metadata = record->metadata,
                         .event_id = record->event_id,
                         .payload_digest = record->payload_digest};
}

/* Adds the records of a source. Returns the offset of the first that does not fit, or -1. Sets
 * `*last_offset` to that of each record that it adds. */
static int64_t add_source(struct batch_writer *writer, const struct fetcher *fetcher,
                          const struct visible *visible, int64_t end_offset, bool is_extended,
                          struct buffer *json, int64_t *last_offset) {
  struct visible_iterator iterator;
  struct log_record record;
  visible_iterator_begin(&iterator, visible);
  while (visible_iterator_next(&iterator, &record)) {
    if (writer->count >= fetcher->max_records || record.offset >= end_offset) return record.offset;
    const struct batch_writer saved = *writer;
    size_t length = writer->out->length;
    const struct log_batch *batch = iterator.records.batch;
    struct record wire = consume_response_convert(&record, batch);
    if (is_extended) {
      wire.is_tombstone = record.payload.data == NULL && batch->kind == BATCH_DATA;
      if (log_record_bytes(&record) <= FRAME_SAFE_PAYLOAD) wire.headers = record.headers;
    } else if (record.headers.length) {
      wire.metadata = metadata_of(&record, json);
    }
    uint8_t control[10];
    if (batch->transaction_id || batch->kind != BATCH_DATA)
      add_transaction(batch, is_extended, &wire, control);
    if (batch_writer_add(writer, &wire) != NULL) return record.offset;
    size_t size = writer->out->length - writer->start;
    if (writer->count > 1 && size > fetcher->max_bytes) {
      writer->out->length = length; /* leave it for the next response */
      *writer = saved;
      return record.offset;
    }
    *last_offset = record.offset;
    if (size > fetcher->max_bytes) return record.offset + 1;
  }
  return -1;
}

struct consume_response consume_response_build(const struct fetcher *fetcher, struct slice topic,
                                               int32_t partition, int64_t end_offset,
                                               bool is_extended, struct buffer *out) {
  struct batch_writer writer;
  batch_writer_begin(&writer, out, topic, partition);
  struct fetcher_position rest = {.offset = -1};
  int64_t last_offset = -1;
  struct buffer json = {0};
  for (; rest.source < fetcher->source_count; rest.source++) {
    const struct visible *visible = &fetcher->sources[rest.source].visible;
    rest.offset =
        add_source(&writer, fetcher, visible, end_offset, is_extended, &json, &last_offset);
    if (rest.offset >= 0) break;
  }
  batch_writer_finish(&writer);
  buffer_release(&json);
  return (struct consume_response){rest, last_offset};
}
