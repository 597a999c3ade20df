#include "http/rest/record_json.h"

#include <inttypes.h>

#include "base/base64.h"
#include "base/json_scan.h"
#include "base/memory.h"
#include "base/text.h"
#include "base/text_json.h"
#include "log/headers.h"
#include "log/record_headers.h"

/* ------------------------------------------------------------------ decoding */

/* The functions of this section return NULL, or the end of a sentence about the member. */

enum field { FIELD_KEY, FIELD_VALUE, FIELD_HEADERS, FIELD_PARTITION, FIELD_TIMESTAMP, FIELDS };

static const struct member {
  const char *name;
  enum field field;
  enum record_format format; /* of a key or value */
} members[] = {
    {"key", FIELD_KEY, RECORD_AS_TEXT},
    {"key_json", FIELD_KEY, RECORD_AS_JSON},
    {"key_base64", FIELD_KEY, RECORD_AS_BASE64},
    {"value", FIELD_VALUE, RECORD_AS_JSON},
    {"value_text", FIELD_VALUE, RECORD_AS_TEXT},
    {"value_base64", FIELD_VALUE, RECORD_AS_BASE64},
    {.name = "headers", .field = FIELD_HEADERS},
    {.name = "partition", .field = FIELD_PARTITION},
    {.name = "timestamp", .field = FIELD_TIMESTAMP},
};

/* Shortens client input for an error message. */
static struct slice excerpt(struct slice text) {
  return slice_of(text.data, text.length < 60 ? text.length : 60);
}

static const char *decode_bytes(struct slice value, enum record_format format, struct arena *arena,
                                struct slice *bytes) {
  if (format == RECORD_AS_JSON) {
    *bytes = value;
    return NULL;
  }
  if (value.data[0] != '"') return "must be a string or null";
  *bytes = json_scan_string(value, arena);
  if (format == RECORD_AS_TEXT) return NULL;
  size_t length = 0;
  const char *decoded = base64_decode(*bytes, arena, &length);
  *bytes = slice_of(decoded, length);
  return decoded ? NULL : "must be base64 with padding";
}

static bool decode_header_value(struct slice value, struct arena *arena, struct slice *bytes) {
  *bytes = slice_of(NULL, 0);
  if (json_scan_is_null(value)) return true;
  if (value.data[0] != '{') return decode_bytes(value, RECORD_AS_TEXT, arena, bytes) == NULL;
  struct json_scan object = json_scan_open(value);
  struct slice name;
  return json_scan_next_member(&object, &name, &value) && slice_equals_text(name, "\"base64\"") &&
         decode_bytes(value, RECORD_AS_BASE64, arena, bytes) == NULL &&
         !json_scan_next_member(&object, &name, &value);
}

static const char *decode_headers(struct slice headers, struct arena *arena,
                                  struct log_record *record) {
  if (headers.data[0] != '{') return "must be an object";
  struct json_scan object = json_scan_open(headers);
  struct buffer block = {0};
  struct slice name, value, bytes;
  while (json_scan_next_member(&object, &name, &value)) {
    if (!decode_header_value(value, arena, &bytes)) {
      buffer_release(&block);
      return "must have values that are strings, null or {\"base64\": \"...\"}";
    }
    name = json_scan_string(name, arena);
    record_header_add(&block, name, bytes);
    record_header_to_field(name, bytes, record);
  }
  if (block.length) {
    record->headers = arena_copy(arena, buffer_slice(&block));
  }
  buffer_release(&block);
  return NULL;
}

static const char *decode_member(const struct member *member, struct slice value,
                                 struct arena *arena, struct new_record *new) {
  int64_t number;
  if (json_scan_is_null(value)) return NULL;
  switch (member->field) {
    case FIELD_KEY:
      return decode_bytes(value, member->format, arena, &new->record.key);
    case FIELD_VALUE:
      return decode_bytes(value, member->format, arena, &new->record.payload);
    case FIELD_HEADERS:
      return decode_headers(value, arena, &new->record);
    case FIELD_PARTITION:
      if (!json_scan_natural(value, &number) || number > INT32_MAX) {
        return "must be an integer from 0 to 2147483647";
      }
      new->partition = (int32_t)number;
      return NULL;
    default:
      new->record.has_timestamp = json_scan_natural(value, &new->record.timestamp);
      return new->record.has_timestamp ? NULL : "must be a non-negative number of milliseconds";
  }
}

static const struct member *find_member(struct slice name) {
  for (size_t i = 0; i < sizeof members / sizeof *members; i++) {
    if (slice_equals_text(name, members[i].name)) return &members[i];
  }
  return NULL;
}

static const char *decode_record(struct slice text, struct arena *arena, struct new_record *new) {
  *new = (struct new_record){.partition = -1};
  if (text.data[0] != '{') return " must be an object";
  const char *seen[FIELDS] = {0};
  struct json_scan object = json_scan_open(text);
  struct slice name, value;
  while (json_scan_next_member(&object, &name, &value)) {
    const struct member *member = find_member(json_scan_string(name, arena));
    if (member == NULL) {
      return arena_format(arena, " has the unknown member %.*s", SLICE_PRINT(excerpt(name)));
    }
    if (seen[member->field]) {
      return arena_format(arena, " has both %s and %s", seen[member->field], member->name);
    }
    seen[member->field] = member->name;
    const char *problem = decode_member(member, value, arena, new);
    if (problem) {
      return arena_format(arena, ".%s %s, but is %.*s", member->name, problem,
                          SLICE_PRINT(excerpt(value)));
    }
  }
  /* A forgotten value must not delete a key from a compacted topic. */
  return seen[FIELD_VALUE]
             ? NULL
             : " needs value, value_text or value_base64. For a tombstone, set value to null";
}

const char *record_json_decode(struct slice body, struct arena *arena,
                               struct new_records *records) {
  static const char wrong_shape[] = "The body must be an object with only the array \"records\".";
  size_t position;
  *records = (struct new_records){0};
  if (!json_scan_is_valid(body, &position)) {
    return arena_format(arena,
                        "The body is invalid JSON near byte %zu, or has more than %d levels.",
                        position, JSON_SCAN_MAX_DEPTH);
  }
  body = text_trim(body);
  if (body.data[0] != '{') return wrong_shape;
  struct json_scan scan = json_scan_open(body);
  struct slice name, array, item;
  if (!json_scan_next_member(&scan, &name, &array) ||
      !slice_equals_text(json_scan_string(name, arena), "records") || array.data[0] != '[' ||
      json_scan_next_member(&scan, &name, &item)) {
    return wrong_shape;
  }
  size_t count = 0;
  for (scan = json_scan_open(array); json_scan_next_element(&scan, &item);) count++;
  if (count == 0 || count > REST_MAX_RECORDS) {
    return arena_format(arena, "records must have 1 to %d elements, but has %zu.", REST_MAX_RECORDS,
                        count);
  }
  records->items = arena_try_allocate(arena, array_bytes(count, sizeof *records->items));
  if (records->items == NULL) return memory_is_exhausted;
  for (scan = json_scan_open(array); json_scan_next_element(&scan, &item); records->count++) {
    const char *problem = decode_record(item, arena, &records->items[records->count]);
    if (problem) return arena_format(arena, "records[%u]%s.", records->count, problem);
  }
  return NULL;
}

/* ------------------------------------------------------------------ encoding */

/* The text `null` is excluded, because that form denotes a tombstone. */
static bool is_json(struct slice bytes) {
  size_t position;
  return json_scan_is_valid(bytes, &position) && !json_scan_is_null(text_trim(bytes));
}

static void append_bytes(struct buffer *out, const char *name, const char *text_suffix,
                         struct slice bytes, enum record_format format) {
  if (bytes.data == NULL) {
    buffer_append_format(out, ",\"%s\":null", name);
  } else if (format == RECORD_AS_JSON && is_json(bytes)) {
    buffer_append_format(out, ",\"%s\":", name);
    buffer_append_slice(out, bytes);
  } else if (format != RECORD_AS_BASE64 && text_is_utf8(bytes)) {
    buffer_append_format(out, ",\"%s%s\":", name, text_suffix);
    text_append_json_string(out, bytes);
  } else {
    buffer_append_format(out, ",\"%s_base64\":\"", name);
    base64_append(out, bytes);
    buffer_append_u8(out, '"');
  }
}

/* Fields such as the event type become headers, as they do for Kafka consumers. */
static void append_headers(struct buffer *out, const struct log_record *record) {
  struct record_own_headers own;
  struct buffer block = {0};
  record_headers_of_fields(record, &own);
  buffer_append_slice(&block, record->headers);
  for (unsigned i = 0; i < own.count; i++) {
    record_header_add(&block, slice_text(own.items[i].key), own.items[i].value);
  }
  buffer_append_text(out, ",\"headers\":");
  size_t start = out->length;
  if (block.length) headers_to_json(&(struct log_record){.headers = buffer_slice(&block)}, out);
  if (out->length == start) buffer_append_text(out, "{}");
  buffer_release(&block);
}

void record_json_append(struct buffer *out, const struct log_record *record, int32_t partition,
                        int64_t appended_at, enum record_format format) {
  buffer_append_format(out, "\"partition\":%d,\"offset\":%" PRId64 ",\"timestamp\":%" PRId64,
                       partition, record->offset, log_record_time(record, appended_at / 1000));
  append_bytes(out, "key", "", record->key, format == RECORD_AS_JSON ? RECORD_AS_TEXT : format);
  append_bytes(out, "value", "_text", record->payload, format);
  append_headers(out, record);
}
