/* CRS2 records, versions 2 and 3 (docs/reference/crs2-wire.md#11-records), and version 500, which
 * is pgcursus's extension for headers and tombstones. */
#ifndef PGCURSUS_PROTOCOL_CRS2_WIRE_RECORD_H
#define PGCURSUS_PROTOCOL_CRS2_WIRE_RECORD_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/slice.h"

/* Presence bits, in wire order. */
enum record_presence {
  RECORD_HAS_TIMESTAMP = 1u << 0,
  RECORD_HAS_PRODUCER = 1u << 1,
  RECORD_HAS_KEY = 1u << 2,
  RECORD_HAS_EVENT_TYPE = 1u << 3,
  RECORD_HAS_SCHEMA_VERSION = 1u << 4,
  RECORD_HAS_AGGREGATE_VERSION = 1u << 5,
  RECORD_HAS_METADATA = 1u << 6,
  RECORD_HAS_TRANSACTIONAL_ID = 1u << 7,
  RECORD_HAS_TRANSACTION_STATE = 1u << 8,
  RECORD_HAS_TRANSACTION_MARKER = 1u << 9,
  RECORD_HAS_CONTROL_TYPE = 1u << 10,
  RECORD_HAS_CONTROL_VERSION = 1u << 11,
  RECORD_HAS_CONTROL_EPOCH = 1u << 12,
  RECORD_HAS_CONTROL_KEY = 1u << 13,
  RECORD_HAS_CONTROL_VALUE = 1u << 14,
  RECORD_HAS_EVENT_ID = 1u << 15,
  RECORD_HAS_PAYLOAD_DIGEST = 1u << 16,
  RECORD_HAS_HEADERS = 1u << 24,
  RECORD_IS_TOMBSTONE = 1u << 25,
};

/* Everything a record can carry. Topic and partition belong to the batch. A field whose presence
 * bit is unset has its default (0 or empty). */
struct record {
  uint32_t presence; /* as decoded; encoders compute the canonical value themselves */
  uint64_t offset;
  struct slice payload;
  int64_t timestamp; /* Unix milliseconds */
  struct slice producer_id;
  uint64_t sequence;
  int64_t epoch;
  struct slice key;
  struct slice event_type;
  uint32_t schema_version;
  uint64_t aggregate_version;
  struct slice metadata;
  struct slice transactional_id;
  struct slice transaction_state;  /* empty, "open", "committed", "aborted" */
  struct slice transaction_marker; /* empty, "commit", "abort" */
  struct slice control_type;       /* empty, "transaction" */
  int16_t control_version;
  int64_t control_epoch;
  bool has_control_key; /* present even when it has no bytes */
  struct slice control_key;
  bool has_control_value;
  struct slice control_value;
  struct slice event_id;
  struct slice payload_digest;
  struct slice headers; /* a block as in log/headers.h; not validated here */
  bool is_tombstone;    /* the payload is null */
};

/* Decodes one record of any version, without its length prefix. Slices point into `bytes`. The
 * topic and partition are returned for comparison with the batch. Returns NULL, or an error. */
const char *record_decode(struct slice bytes, struct record *record, struct slice *topic,
                          int32_t *partition) __attribute__((warn_unused_result));

/* Appends a length-prefixed record in canonical form: the lowest version that has its fields.
 * Returns NULL, or an error with `out` unchanged. */
const char *record_encode(const struct record *record, struct slice topic, int32_t partition,
                          struct buffer *out) __attribute__((warn_unused_result));

/* The canonical presence bits of a record's values. */
uint32_t record_canonical_presence(const struct record *record);

#endif
