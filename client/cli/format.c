/* See format.h. */
#include "format.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdbool.h>
#include <string.h>

#include "base/base64.h"
#include "base/printable.h"
#include "base/text.h"
#include "base/text_json.h"
#include "base/timestamp.h"
#include "log/headers.h"
#include "log/record_headers.h"

static void put_bytes(struct buffer *out, struct pgcursus_bytes bytes) {
  buffer_append(out, bytes.data, bytes.length);
}

/* ---- format strings -------------------------------------------------------------------------- */

static int hex_digit(char digit) {
  if (digit >= '0' && digit <= '9') return digit - '0';
  digit = (char)tolower((unsigned char)digit);
  return digit >= 'a' && digit <= 'f' ? digit - 'a' + 10 : -1;
}

const char *format_check(const char *format) {
  for (const char *at = format; *at; at++) {
    if (*at == '%') {
      at++;
      if (*at == '\0' || !strchr("topkshTDSK%", *at)) {
        return "% must be followed by one of t p o k s h T D S K %";
      }
    } else if (*at == '\\') {
      at++;
      if (*at == 'x') {
        if (hex_digit(at[1]) < 0 || hex_digit(at[2]) < 0) return "\\x needs two hex digits";
        at += 2;
      } else if (*at == '\0' || !strchr("ntr0\\", *at)) {
        return "\\ must be followed by one of n t r 0 x \\";
      }
    }
  }
  return NULL;
}

void format_time(struct buffer *out, int64_t timestamp_ms) {
  char text[TIMESTAMP_SIZE];
  buffer_append_text(out,
                     timestamp_ms > 0 ? timestamp_format(text, timestamp_ms, TIMESTAMP_MS) : "-");
}

/* name=value,name=value; a null value has no "=". */
static void put_headers(struct buffer *out, struct pgcursus_bytes block) {
  struct cursor cursor = cursor_over(slice_of(block.data, block.length));
  struct slice name, value;
  uint32_t count = cursor_u32(&cursor);
  for (uint32_t i = 0; i < count && record_header_next(&cursor, &name, &value); i++) {
    if (i) buffer_append_u8(out, ',');
    buffer_append_slice(out, name);
    if (value.data) buffer_append_u8(out, '=');
    buffer_append_slice(out, value);
  }
}

static void put_value(struct buffer *out, struct pgcursus_bytes raw,
                      const struct decoded_value *decoded) {
  buffer_append_slice(out, decoded && decoded->json.length ? buffer_slice(&decoded->json)
                                                           : slice_of(raw.data, raw.length));
}

static void put_directive(struct buffer *out, char directive, struct pgcursus_bytes topic,
                          int32_t partition, const struct pgcursus_record *record,
                          const struct decoded_record *decoded) {
  switch (directive) {
    case 't':
      put_bytes(out, topic);
      break;
    case 'p':
      buffer_append_format(out, "%" PRId32, partition);
      break;
    case 'o':
      buffer_append_format(out, "%" PRIu64, record->offset);
      break;
    case 'k':
      put_value(out, record->key, decoded ? &decoded->key : NULL);
      break;
    case 's':
      put_value(out, record->payload, decoded ? &decoded->payload : NULL);
      break;
    case 'h':
      put_headers(out, record->headers);
      break;
    case 'T':
      buffer_append_format(out, "%" PRId64, record->timestamp_ms);
      break;
    case 'D':
      format_time(out, record->timestamp_ms);
      break;
    case 'S':
      buffer_append_format(out, "%zd", record->is_tombstone ? -1 : (ssize_t)record->payload.length);
      break;
    case 'K':
      buffer_append_format(out, "%zu", record->key.length);
      break;
    default:
      buffer_append_u8(out, (uint8_t)(directive));
      break;
  }
}

/* Writes the escape sequence that follows a backslash. Returns a pointer to its last character. */
static const char *put_escape(struct buffer *out, const char *at) {
  switch (*at) {
    case 'n':
      buffer_append_u8(out, '\n');
      return at;
    case 't':
      buffer_append_u8(out, '\t');
      return at;
    case 'r':
      buffer_append_u8(out, '\r');
      return at;
    case '0':
      buffer_append_u8(out, '\0');
      return at;
    case 'x':
      buffer_append_u8(out, (uint8_t)(hex_digit(at[1]) * 16 + hex_digit(at[2])));
      return at + 2;
    default:
      buffer_append_u8(out, (uint8_t)(*at));
      return at;
  }
}

void format_record(struct buffer *out, const char *format, bool is_for_terminal,
                   struct pgcursus_bytes topic, int32_t partition,
                   const struct pgcursus_record *record, const struct decoded_record *decoded) {
  for (const char *at = format; *at; at++) {
    if (*at == '%') {
      size_t start = out->length;
      put_directive(out, *++at, topic, partition, record, decoded);
      if (is_for_terminal) printable_rewrite(out, start);
    } else if (*at == '\\') {
      at = put_escape(out, at + 1);
    } else {
      buffer_append_u8(out, (uint8_t)(*at));
    }
  }
}

/* ---- JSON ------------------------------------------------------------------------------------ */

/* Writes a JSON string. Bytes of non-UTF-8 data are shown as U+00xx, for display only. */
static void put_json_string(struct buffer *out, struct pgcursus_bytes bytes) {
  struct slice text = slice_of(bytes.data, bytes.length);
  if (text_is_utf8(text)) {
    text_append_json_string(out, text);
    return;
  }
  buffer_append_u8(out, '"');
  for (size_t i = 0; i < text.length; i++) {
    bool is_plain = text.data[i] >= 0x20 && text.data[i] < 0x7f && !strchr("\"\\", text.data[i]);
    buffer_append_format(out, is_plain ? "%c" : "\\u%04x", text.data[i]);
  }
  buffer_append_u8(out, '"');
}

static void put_first_member(struct buffer *out, const char *name, struct pgcursus_bytes value) {
  if (text_is_utf8(slice_of(value.data, value.length))) {
    buffer_append_format(out, "\"%s\":", name);
    put_json_string(out, value);
    return;
  }
  buffer_append_format(out, "\"%s_base64\":\"", name);
  base64_append(out, slice_of(value.data, value.length));
  buffer_append_u8(out, '"');
}

static void put_member(struct buffer *out, const char *name, struct pgcursus_bytes value) {
  buffer_append_u8(out, ',');
  put_first_member(out, name, value);
}

static void put_member_if_any(struct buffer *out, const char *name, struct pgcursus_bytes value) {
  if (value.length) put_member(out, name, value);
}

/* Writes a key or payload: decoded, or else raw with the reason. */
static void put_json_value(struct buffer *out, const char *name, struct pgcursus_bytes raw,
                           const struct decoded_value *decoded) {
  if (decoded && decoded->json.length) {
    buffer_append_format(out, ",\"%s\":%.*s,\"%s_schema_id\":%" PRId32, name,
                         SLICE_PRINT(buffer_slice(&decoded->json)), name, decoded->schema_id);
    return;
  }
  put_member(out, name, raw);
  if (decoded == NULL || *decoded->problem == '\0') return;
  buffer_append_format(out, ",\"%s_error\":", name);
  text_append_json_string(out, slice_text(decoded->problem));
}

/* Headers that repeat a field, such as the event type, are left out. */
static void put_json_headers(struct buffer *out, const struct pgcursus_record *record) {
  if (record->headers.length == 0) return;
  struct buffer json = {0};
  headers_to_json(
      &(struct log_record){
          .headers = slice_of(record->headers.data, record->headers.length),
          .event_type = slice_of(record->event_type.data, record->event_type.length),
          .metadata = slice_of(record->metadata.data, record->metadata.length),
          .schema_version = record->schema_version,
          .aggregate_version = (int64_t)record->aggregate_version},
      &json);
  if (json.length) buffer_append_format(out, ",\"headers\":%.*s", SLICE_PRINT(buffer_slice(&json)));
  buffer_release(&json);
}

/* Every header, in order, including those whose names repeat. */
static void put_json_header_list(struct buffer *out, struct pgcursus_bytes block) {
  struct cursor cursor = cursor_over(slice_of(block.data, block.length));
  struct slice name, value;
  uint32_t count = cursor_u32(&cursor);
  if (count == 0) return;
  buffer_append_text(out, ",\"header_list\":[");
  for (uint32_t i = 0; i < count && record_header_next(&cursor, &name, &value); i++) {
    buffer_append_text(out, i ? ",{" : "{");
    put_first_member(out, "key", (struct pgcursus_bytes){name.data, name.length});
    if (value.data) {
      put_member(out, "value", (struct pgcursus_bytes){value.data, value.length});
    } else {
      buffer_append_text(out, ",\"value\":null");
    }
    buffer_append_u8(out, '}');
  }
  buffer_append_u8(out, ']');
}

void format_record_json(struct buffer *out, struct pgcursus_bytes topic, int32_t partition,
                        const struct pgcursus_record *record,
                        const struct decoded_record *decoded) {
  buffer_append_text(out, "{\"topic\":");
  put_json_string(out, topic);
  buffer_append_format(out, ",\"partition\":%" PRId32 ",\"offset\":%" PRIu64, partition,
                       record->offset);
  if (record->timestamp_ms || decoded) /* a consumer's records all have a time, which can be 0 */
    buffer_append_format(out, ",\"timestamp\":%" PRId64, record->timestamp_ms);
  if (record->key.length) put_json_value(out, "key", record->key, decoded ? &decoded->key : NULL);
  if (record->is_tombstone) {
    buffer_append_text(out, ",\"payload\":null");
  } else {
    put_json_value(out, "payload", record->payload, decoded ? &decoded->payload : NULL);
  }
  put_json_headers(out, record);
  put_json_header_list(out, record->headers);
  put_member_if_any(out, "producer_id", record->producer_id);
  if (record->sequence) buffer_append_format(out, ",\"sequence\":%" PRIu64, record->sequence);
  if (record->epoch) buffer_append_format(out, ",\"epoch\":%" PRId64, record->epoch);
  put_member_if_any(out, "event_type", record->event_type);
  if (record->schema_version)
    buffer_append_format(out, ",\"schema_version\":%" PRIu32, record->schema_version);
  if (record->aggregate_version) {
    buffer_append_format(out, ",\"aggregate_version\":%" PRIu64, record->aggregate_version);
  }
  if (decoded && decoded->is_event) buffer_append_text(out, ",\"is_event\":true");
  put_member_if_any(out, "metadata", record->metadata);
  put_member_if_any(out, "transactional_id", record->transactional_id);
  put_member_if_any(out, "transaction_state", record->transaction_state);
  put_member_if_any(out, "transaction_marker", record->transaction_marker);
  put_member_if_any(out, "event_id", record->event_id);
  put_member_if_any(out, "payload_digest", record->payload_digest);
  buffer_append_text(out, "}\n");
}

/* ---- listing --------------------------------------------------------------------------------- */

static void put_pair(struct buffer *out, const char *name, struct pgcursus_bytes value) {
  if (value.length == 0) return;
  buffer_append_format(out, " %s=", name);
  put_json_string(out, value);
}

static void put_number(struct buffer *out, const char *name, uint64_t value) {
  if (value) buffer_append_format(out, " %s=%" PRIu64, name, value);
}

static void list_record(struct buffer *out, const struct pgcursus_record *record) {
  buffer_append_format(out, "  offset=%" PRIu64, record->offset);
  if (record->timestamp_ms) buffer_append_format(out, " timestamp=%" PRId64, record->timestamp_ms);
  put_pair(out, "producerId", record->producer_id);
  put_number(out, "seqNum", record->sequence);
  if (record->epoch) buffer_append_format(out, " epoch=%" PRId64, record->epoch);
  put_pair(out, "key", record->key);
  put_pair(out, "event_type", record->event_type);
  put_number(out, "schema_version", record->schema_version);
  put_number(out, "aggregate_version", record->aggregate_version);
  put_pair(out, "metadata", record->metadata);
  put_pair(out, "transactional_id", record->transactional_id);
  put_pair(out, "transaction_state", record->transaction_state);
  put_pair(out, "transaction_marker", record->transaction_marker);
  put_pair(out, "event_id", record->event_id);
  put_pair(out, "payload_digest", record->payload_digest);
  buffer_append_text(out, " payload=");
  put_json_string(out, record->payload);
  buffer_append_u8(out, '\n');
}

void format_batch_listing(struct buffer *out, const struct pgcursus_batch *batch) {
  buffer_append_text(out, "BATCH topic=");
  put_bytes(out, batch->topic);
  buffer_append_format(out, " partition=%" PRId32 " records=%zu\n", batch->partition,
                       batch->record_count);
  for (size_t i = 0; i < batch->record_count; i++) list_record(out, &batch->records[i]);
}
