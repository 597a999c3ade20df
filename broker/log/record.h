/* The protocol-independent representation of a record. */
#ifndef PGCURSUS_LOG_RECORD_H
#define PGCURSUS_LOG_RECORD_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

/* The header that delays a record (docs/guides/delayed-delivery.md). */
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

/* The variable-length bytes of a record, excluding the producer id, which is usually stored once
 * per row. */
static inline size_t log_record_bytes(const struct log_record *record) {
  return record->payload.length + record->key.length + record->event_type.length +
         record->metadata.length + record->event_id.length + record->payload_digest.length +
         record->headers.length;
}

#endif
