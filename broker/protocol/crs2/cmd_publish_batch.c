/* PUBLISH of a CBV2 batch (docs/reference/crs2.md#publish), which is appended atomically. */

#include "base/text.h"
#include "protocol/crs2/delay.h"
#include "protocol/crs2/fields.h"
#include "protocol/crs2/publish.h"

#define TRANSACTION_FIELDS                                                                      \
  (RECORD_HAS_TRANSACTIONAL_ID | RECORD_HAS_TRANSACTION_STATE | RECORD_HAS_TRANSACTION_MARKER | \
   RECORD_HAS_CONTROL_TYPE | RECORD_HAS_CONTROL_VERSION | RECORD_HAS_CONTROL_EPOCH |            \
   RECORD_HAS_CONTROL_KEY | RECORD_HAS_CONTROL_VALUE)

/* The producer ID of an idempotent row is part of an index entry, which is limited to about 2,700
 * bytes. IDs in batches are not subject to the identifier rule. */
#define MAX_IDEMPOTENT_PRODUCER_BYTES 1024u

static bool has_transaction_fields(const struct batch *batch) {
  for (uint32_t i = 0; i < batch->record_count; i++) {
    if (record_canonical_presence(&batch->records[i]) & TRANSACTION_FIELDS) return true;
  }
  return false;
}

/* The order of these checks is in docs/reference/crs2.md#publish. */
static enum produce_verdict batch_check_topic(struct publish *publish, const struct topic *topic) {
  const struct batch *batch = &publish->call->batch; /* its records may be freed */
  enum produce_verdict verdict = publish_check_write_access(publish, topic);
  if (verdict == PRODUCE_PASSED) verdict = produce_admit(&publish->produce, topic);
  if (verdict != PRODUCE_PASSED) return verdict;
  if (batch->partition < 0 || batch->partition >= topic->partition_count) {
    return publish_fail_partition(publish, batch->partition);
  }
  if (batch->record_count == 0) {
    call_fail_command(publish->call, "empty_messages");
    return PRODUCE_REJECTED;
  }
  verdict = publish_check_idempotent_acks(publish);
  if (verdict != PRODUCE_PASSED) return verdict;
  publish->produce.item.partition = (int32_t)batch->partition;
  return publish_check_transaction_fields(publish);
}

static const char *batch_reject(struct publish *publish, const char *code, const char *reason) {
  publish->error_code = code;
  return reason;
}

/* Converts a wire record to a log record. Returns NULL, or the reason why it cannot be stored. */
static const char *convert_record(struct publish *publish, const struct record *record,
                                  struct log_record *out) {
  if (record->sequence > INT64_MAX) {
    return batch_reject(publish, "invalid_seq_num",
                        "a sequence number is above 9223372036854775807");
  }
  if (record->aggregate_version > INT64_MAX) {
    return batch_reject(publish, "invalid_aggregate_version",
                        "an aggregate version is above 9223372036854775807");
  }
  if (!text_is_storable(record->producer_id) || !text_is_storable(record->event_type) ||
      !text_is_storable(record->metadata) || !text_is_storable(record->event_id) ||
      !text_is_storable(record->payload_digest)) {
    return batch_reject(publish, "batch_decode_failed",
                        "a text field of a record is not UTF-8 or contains NUL");
  }
  *out = (struct log_record){.payload = record->payload,
                             .key = record->key,
                             .has_timestamp = record->timestamp != 0,
                             .timestamp = record->timestamp,
                             .producer_id = record->producer_id,
                             .producer_epoch = record->epoch,
                             .sequence = (int64_t)record->sequence,
                             .event_type = record->event_type,
                             .schema_version = record->schema_version,
                             .aggregate_version = (int64_t)record->aggregate_version,
                             .metadata = record->metadata,
                             .event_id = record->event_id,
                             .payload_digest = record->payload_digest};
  delay_read_metadata(out);
  if (record->headers.length && !publish_take_headers(record->headers, out)) {
    return batch_reject(publish, "batch_decode_failed", "the headers of a record are malformed");
  }
  if (publish_fits_frame(out)) return NULL;
  return batch_reject(publish, "broker_error", publish_too_large);
}

/* Rows are limited by size. An idempotent row has a single producer and epoch, because its producer
 * columns are the deduplication state. */
static bool starts_new_row(const struct columns *row, const struct log_record *record,
                           bool deduplicate) {
  if (row == NULL || row->idempotent != deduplicate) return true;
  if (!columns_have_room(row, log_record_bytes(record))) return true;
  return deduplicate && (record->producer_epoch != row->producer_epoch ||
                         !slice_equals(record->producer_id, buffer_slice(&row->producer_id)));
}

static const char *batch_build_rows(struct publish *publish) {
  const struct batch *batch = &publish->call->batch;
  struct columns **end = &publish->produce.item.rows;
  struct columns *row = NULL;
  size_t rows_left = publish->call->request.config->max_request_memory_bytes / sizeof *row;
  publish->produce.item.may_repeat = true;
  for (uint32_t i = 0; i < batch->record_count; i++) {
    struct log_record record;
    const char *reason = convert_record(publish, &batch->records[i], &record);
    if (reason) return reason;
    bool deduplicate =
        publish->is_idempotent && record.sequence >= 1 && record.producer_id.length > 0;
    if (deduplicate && record.producer_id.length > MAX_IDEMPOTENT_PRODUCER_BYTES) {
      return batch_reject(publish, "batch_decode_failed",
                          "the producer id of an idempotent record is longer than 1024 bytes");
    }
    if (starts_new_row(row, &record, deduplicate)) {
      if (rows_left-- == 0) {
        return batch_reject(
            publish, "broker_error",
            "the batch changes its producer too often for max_request_memory_bytes");
      }
      row = columns_create();
      row->idempotent = deduplicate;
      *end = row;
      end = &row->next;
    }
    publish_add_record(row, record, batch->records[i].is_tombstone);
    if (!deduplicate) publish->produce.item.may_repeat = false;
  }
  return NULL;
}

void handle_publish_batch(struct call *call) {
  const struct batch *batch = &call->batch;
  const struct record *first = batch->records, *last = first + batch->record_count - 1;
  struct slice producer_id = batch->record_count ? last->producer_id : slice_of(NULL, 0);
  struct publish *publish = publish_create(call, batch->topic, producer_id);
  publish->has_transaction_fields = has_transaction_fields(batch);
  publish->produce.item.wait_for_replicas =
      slice_equals_text(batch->acks, "-1") || slice_equals_text(batch->acks, "all");
  publish->wants_idempotence = batch->idempotent;
  publish->check = batch_check_topic;
  publish->build = batch_build_rows;
  if (batch->record_count) {
    publish->producer_epoch = last->epoch;
    publish->first_sequence = (int64_t)first->sequence;
    publish->last_sequence = (int64_t)last->sequence;
  }
  if (field_check_topic_name(batch->topic) != NULL) {
    call_fail(call, "topic_not_found", FIELD_SLICE("topic", batch->topic));
  } else {
    publish_run(publish);
  }
}
