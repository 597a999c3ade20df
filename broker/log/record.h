/* The protocol-independent representation of a record. */
#ifndef PGCURSUS_LOG_RECORD_H
#define PGCURSUS_LOG_RECORD_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/param.h>

#include "base/cursor.h"
#include "base/slice.h"

/* The header that delays a record (docs/guides/queues.md#send-a-message-later). */
#define DELIVER_AT_HEADER "cursus-deliver-at"
#define DELIVER_AT_INVALID (-1)

/* The slices are borrowed. Payload and key are null if `data` is NULL, and may otherwise be empty.
 * For all other fields, empty or 0 means absent. Text fields (producer_id, event_type, metadata)
 * are UTF-8 without NUL. */
struct log_record {
  int64_t offset; /* set when read */
  struct slice payload;
  struct slice key;
  bool has_timestamp;
  int64_t timestamp; /* Unix milliseconds */
  struct slice producer_id;
  int64_t producer_epoch;
  int64_t sequence;
  struct slice event_type;
  int64_t schema_version;
  int64_t aggregate_version;
  struct slice metadata;
  struct slice event_id;
  struct slice payload_digest;
  struct slice headers; /* a whole block of at least one header: see log/headers.h */
  int64_t deliver_at;   /* Unix milliseconds, or DELIVER_AT_INVALID; only used when producing */
};

/* admit_record() has the same limits. */
#define RECORD_MAX_BYTES (64 << 20)
#define RECORD_MAX_HEADERS 1024

/* The size of a record, for every limit and metric, as in record_size(). A producer id of
 * ordinary length is omitted, because the client may not have chosen it, and a row usually stores
 * it once. */
static inline size_t log_record_bytes(const struct log_record *record) {
  return record->payload.length + record->key.length + record->event_type.length +
         record->metadata.length + record->event_id.length + record->payload_digest.length +
         record->headers.length +
         (record->producer_id.length > 64 ? record->producer_id.length : 0);
}

/* The time that a reader sees, in Unix milliseconds. Kafka's producers send -1 for none. */
static inline int64_t log_record_time(const struct log_record *record, int64_t appended_ms) {
  return record->has_timestamp && record->timestamp != -1 ? record->timestamp : appended_ms;
}

/* What log/append/record_rules.h needs to know of a set of records. All zero: the empty set. */
struct record_summary {
  /* The protocol's size of the whole batch, for max.message.bytes. 0: it limits each record. */
  int64_t batch_bytes;
  int64_t max_decompressed_bytes; /* the encoded size of a record in a compressed Kafka batch */
  int64_t max_bytes, max_headers, max_deliver_at;
  int64_t min_timestamp, max_timestamp; /* if `has_timestamp` */
  bool has_timestamp, lacks_key, has_keyless_tombstone, has_invalid_delay;
};

static inline struct record_summary record_summary_of(const struct log_record *record) {
  struct cursor headers = cursor_over(record->headers);
  return (struct record_summary){
      .max_bytes = (int64_t)log_record_bytes(record),
      .max_headers = record->headers.length ? cursor_u32(&headers) : 0,
      .max_deliver_at = record->deliver_at,
      .min_timestamp = record->timestamp,
      .max_timestamp = record->timestamp,
      .has_timestamp = record->has_timestamp && record->timestamp != -1, /* Kafka's "none" */
      .lacks_key = record->key.data == NULL,
      .has_keyless_tombstone = record->key.data == NULL && record->payload.data == NULL,
      .has_invalid_delay = record->deliver_at == DELIVER_AT_INVALID};
}

static inline void record_summary_add(struct record_summary *all, struct record_summary more) {
  all->max_decompressed_bytes = MAX(all->max_decompressed_bytes, more.max_decompressed_bytes);
  all->max_bytes = MAX(all->max_bytes, more.max_bytes);
  all->max_headers = MAX(all->max_headers, more.max_headers);
  all->max_deliver_at = MAX(all->max_deliver_at, more.max_deliver_at);
  all->lacks_key |= more.lacks_key;
  all->has_keyless_tombstone |= more.has_keyless_tombstone;
  all->has_invalid_delay |= more.has_invalid_delay;
  if (!more.has_timestamp) return;
  all->min_timestamp = MIN(all->has_timestamp ? all->min_timestamp : INT64_MAX, more.min_timestamp);
  all->max_timestamp = MAX(all->has_timestamp ? all->max_timestamp : INT64_MIN, more.max_timestamp);
  all->has_timestamp = true;
}

#endif
