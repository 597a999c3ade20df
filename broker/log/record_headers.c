#include "log/record_headers.h"

#include <stdio.h>

#include "base/text.h"

bool record_header_next(struct cursor *block, struct slice *key, struct slice *value) {
  *key = cursor_bytes(block);
  uint32_t length = cursor_u32(block);
  *value = length > INT32_MAX ? slice_of(NULL, 0) : cursor_take(block, length);
  return !block->failed;
}

/* Parses a decimal number. Returns 0 if the text is invalid or exceeds `max`. */
static int64_t read_number(struct slice text, uint64_t max) {
  uint64_t value = 0;
  for (size_t i = 0; i < text.length; i++) {
    unsigned digit = text.data[i] - (unsigned)'0';
    if (digit > 9 || value > (max - digit) / 10) return 0;
    value = value * 10 + digit;
  }
  return (int64_t)value;
}

/* 9999-12-31T23:59:59.999Z */
#define MAX_DELIVER_AT 253402300799999u

static int64_t read_delivery_time(struct slice text) {
  if (slice_equals_text(text, "0")) return 1; /* 0 would mean that there is no header */
  int64_t deliver_at = read_number(text, MAX_DELIVER_AT);
  return deliver_at ? deliver_at : DELIVER_AT_INVALID;
}

void record_header_add(struct buffer *block, struct slice name, struct slice value) {
  if (block->length == 0) buffer_append_u32(block, 0);
  struct cursor start = cursor_over(buffer_slice(block));
  buffer_patch_u32(block, 0, cursor_u32(&start) + 1);
  buffer_append_string(block, name);
  if (value.data) {
    buffer_append_string(block, value);
  } else {
    buffer_append_u32(block, UINT32_MAX);
  }
}

struct slice record_header_find(struct slice block, const char *name) {
  struct cursor cursor = cursor_over(block);
  struct slice key, value, found = {0};
  for (uint32_t count = cursor_u32(&cursor); count > 0 && record_header_next(&cursor, &key, &value);
       count--) {
    if (slice_equals_text(key, name)) found = value;
  }
  return found;
}

void record_header_to_field(struct slice key, struct slice value, struct log_record *record) {
  static const char prefix[] = "cursus-";
  if (key.length < sizeof prefix || memcmp(key.data, prefix, sizeof prefix - 1) != 0) return;
  if (slice_equals_text(key, DELIVER_AT_HEADER)) {
    record->deliver_at = read_delivery_time(value);
    return;
  }
  if (value.length == 0 || !text_is_storable(value)) return;
  if (slice_equals_text(key, "cursus-event-type")) {
    record->event_type = value;
  } else if (slice_equals_text(key, "cursus-metadata")) {
    record->metadata = value;
  } else if (slice_equals_text(key, "cursus-schema-version")) {
    int64_t version = read_number(value, UINT32_MAX);
    if (version) record->schema_version = version;
  } else if (slice_equals_text(key, "cursus-aggregate-version")) {
    int64_t version = read_number(value, INT64_MAX);
    if (version) record->aggregate_version = version;
  }
}

bool record_header_is_field(struct slice key, struct slice value, const struct log_record *record) {
  struct log_record named = {0};
  record_header_to_field(key, value, &named);
  return (named.event_type.length && slice_equals(named.event_type, record->event_type)) ||
         (named.metadata.length && slice_equals(named.metadata, record->metadata)) ||
         (named.schema_version && named.schema_version == record->schema_version) ||
         (named.aggregate_version && named.aggregate_version == record->aggregate_version);
}

static void add_own(struct record_own_headers *own, const char *key, struct slice value) {
  if (value.length == 0) return;
  own->items[own->count].key = key;
  own->items[own->count++].value = value;
}

static void add_number(struct record_own_headers *own, const char *key, int64_t value,
                       char text[24]) {
  if (value == 0) return;
  snprintf(text, 24, "%lld", (long long)value);
  add_own(own, key, slice_text(text));
}

/* Adds a header for each of the four fields that a header can set, unless the header block already
 * has the same value. */
static void add_settable_fields(const struct log_record *record, struct record_own_headers *own) {
  struct log_record sent = {0};
  struct cursor block = cursor_over(record->headers);
  struct slice key, value;
  for (uint32_t left = cursor_u32(&block); left && record_header_next(&block, &key, &value);
       left--) {
    record_header_to_field(key, value, &sent);
  }
  if (!slice_equals(record->event_type, sent.event_type)) {
    add_own(own, "cursus-event-type", record->event_type);
  }
  if (record->schema_version != sent.schema_version) {
    add_number(own, "cursus-schema-version", record->schema_version, own->numbers[0]);
  }
  if (record->aggregate_version != sent.aggregate_version) {
    add_number(own, "cursus-aggregate-version", record->aggregate_version, own->numbers[1]);
  }
  if (!slice_equals(record->metadata, sent.metadata)) {
    add_own(own, "cursus-metadata", record->metadata);
  }
}

void record_headers_of_fields(const struct log_record *record, struct record_own_headers *own) {
  own->count = 0;
  if (record->event_type.length || record->schema_version || record->aggregate_version ||
      record->metadata.length) {
    add_settable_fields(record, own);
  }
  add_own(own, "cursus-event-id", record->event_id);
  add_own(own, "cursus-payload-digest", record->payload_digest);
}
