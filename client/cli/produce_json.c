/* See produce_json.h. Each member that is read is removed from its object, and a remaining one is
 * an error, so that no data is dropped silently. */
#include "produce_json.h"

#include <json-c/json.h>

#include "base/base64.h"
#include "base/json_scan.h"
#include "base/text.h"
#include "log/record_headers.h"

struct parser {
  struct arena *arena;
  const char *problem; /* the first one */
};

static void reject(struct parser *parser, const char *name, const char *problem) {
  if (parser->problem) return;
  parser->problem = arena_format(parser->arena, "member \"%.100s\" %s", name, problem);
}

static bool has_member(struct json_object *object, const char *name) {
  return json_object_object_get_ex(object, name, NULL);
}

/* A missing or null member has NULL data. */
static struct slice take_string(struct parser *parser, struct json_object *object,
                                const char *name) {
  struct json_object *value = json_object_object_get(object, name);
  struct slice text = {0};
  if (json_object_is_type(value, json_type_string)) {
    text = slice_of(json_object_get_string(value), (size_t)json_object_get_string_len(value));
    text = slice_of(arena_copy_text(parser->arena, text), text.length);
  } else if (value) {
    reject(parser, name, "must be a string or null");
  }
  json_object_object_del(object, name);
  return text;
}

/* Takes the member `name` or `name_base64`. */
static struct slice take_bytes(struct parser *parser, struct json_object *object, const char *name,
                               bool is_required) {
  char other[32];
  snprintf(other, sizeof other, "%s_base64", name);
  bool is_text = has_member(object, name), is_encoded = has_member(object, other);
  if (is_text && is_encoded) reject(parser, name, "is also given in Base64");
  if (is_required && !is_text && !is_encoded) reject(parser, name, "is missing");
  struct slice text = take_string(parser, object, is_encoded ? other : name);
  if (!is_encoded || text.data == NULL) return text;
  size_t length = 0;
  const char *bytes = base64_decode(text, parser->arena, &length);
  if (bytes) return slice_of(bytes, length);
  reject(parser, other, "is not valid Base64");
  return slice_of(NULL, 0);
}

static int64_t take_integer(struct parser *parser, struct json_object *object, const char *name,
                            int64_t otherwise) {
  struct json_object *value = json_object_object_get(object, name);
  if (value && !json_object_is_type(value, json_type_int))
    reject(parser, name, "must be an integer");
  int64_t number = value ? json_object_get_int64(value) : otherwise;
  json_object_object_del(object, name);
  return number;
}

static void reject_remaining(struct parser *parser, struct json_object *object) {
  json_object_object_foreach(object, name, value) {
    (void)value;
    reject(parser, name, "is not supported");
  }
}

/* `headers` repeats part of `header_list`, and is ignored. */
static void take_headers(struct parser *parser, struct json_object *object, struct buffer *block) {
  struct json_object *list = json_object_object_get(object, "header_list");
  bool is_array = json_object_is_type(list, json_type_array);
  if (list && !is_array) reject(parser, "header_list", "must be an array");
  if (!list && has_member(object, "headers")) reject(parser, "headers", "requires \"header_list\"");
  for (size_t i = 0; is_array && i < json_object_array_length(list); i++) {
    struct json_object *header = json_object_array_get_idx(list, i);
    if (!json_object_is_type(header, json_type_object)) {
      reject(parser, "header_list", "must contain objects");
      break;
    }
    struct slice name = take_bytes(parser, header, "key", true);
    if (name.data == NULL) reject(parser, "key", "of a header must not be null");
    record_header_add(block, name, take_bytes(parser, header, "value", true));
    reject_remaining(parser, header);
  }
  json_object_object_del(object, "header_list");
  json_object_object_del(object, "headers");
}

/* Adds the event fields as the headers that a Kafka consumer of the original record receives. */
static void take_fields(struct parser *parser, struct json_object *object, struct buffer *block) {
  struct log_record fields = {.headers = buffer_slice(block)};
  fields.event_type = take_bytes(parser, object, "event_type", false);
  fields.metadata = take_bytes(parser, object, "metadata", false);
  fields.event_id = take_bytes(parser, object, "event_id", false);
  fields.payload_digest = take_bytes(parser, object, "payload_digest", false);
  fields.schema_version = take_integer(parser, object, "schema_version", 0);
  fields.aggregate_version = take_integer(parser, object, "aggregate_version", 0);
  struct record_own_headers own;
  record_headers_of_fields(&fields, &own);
  for (unsigned i = 0; i < own.count; i++) {
    record_header_add(block, slice_text(own.items[i].key), own.items[i].value);
  }
}

static void take_record(struct parser *parser, struct json_object *object, struct buffer *headers,
                        struct input_record *record) {
  /* These describe where and how the original was stored. */
  static const char *const ignored[] = {"topic",       "partition",          "offset",
                                        "producer_id", "producer_id_base64", "sequence",
                                        "epoch",       "transactional_id",   "transaction_state",
                                        "key_error",   "payload_error"};
  if (has_member(object, "key_schema_id") || has_member(object, "payload_schema_id")) {
    parser->problem = "a decoded record cannot be copied: run consume without --decode";
    return;
  }
  for (size_t i = 0; i < sizeof ignored / sizeof *ignored; i++) {
    json_object_object_del(object, ignored[i]);
  }
  record->key = take_bytes(parser, object, "key", false);
  record->payload = take_bytes(parser, object, "payload", true);
  record->timestamp_ms = take_integer(parser, object, "timestamp", record->timestamp_ms);
  take_headers(parser, object, headers);
  take_fields(parser, object, headers);
  reject_remaining(parser, object);
}

/* A value of two bytes takes hundreds in json-c's tree. A record with the most headers has about
 * 15,000 tokens. */
#define MAX_TOKENS 100000u

static bool has_too_many_tokens(struct slice line) {
  size_t position, count = 0;
  if (line.length <= MAX_TOKENS || !json_scan_is_valid(line, &position)) return false;
  line = text_trim(line);
  struct json_scan scan = {line.data, line.data + line.length};
  for (; scan.at < scan.end && count <= MAX_TOKENS; count++) json_scan_next_token(&scan);
  return count > MAX_TOKENS;
}

const char *produce_json_parse(struct slice line, struct arena *arena, struct buffer *headers,
                               struct input_record *record) {
  if (has_too_many_tokens(line)) return "the line has more than 100000 JSON tokens";
  struct parser parser = {.arena = arena};
  struct json_object *object;
  json_scan_parse(line, JSON_SCAN_MAX_DEPTH, &object, NULL);
  if (json_object_is_type(object, json_type_object)) {
    take_record(&parser, object, headers, record);
  } else {
    parser.problem =
        "expected a JSON object, as from consume --json. For plain lines, add -f lines";
  }
  json_object_put(object);
  return parser.problem;
}
