/* See produce_json.h. Each member that is read is removed from its object, and a remaining one is
 * an error, so that no data is dropped silently. */
#include "produce_json.h"

#include <json-c/json.h>

#include "base/base64.h"
#include "base/json_scan.h"
#include "base/text.h"
#include "log/headers.h"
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

static int64_t take_natural(struct parser *parser, struct json_object *object, const char *name,
                            int64_t max) {
  int64_t number = take_integer(parser, object, name, 0);
  if (number < 0 || number > max) reject(parser, name, "is out of range");
  return number;
}

static bool take_flag(struct parser *parser, struct json_object *object, const char *name) {
  struct json_object *value = json_object_object_get(object, name);
  if (value && !json_object_is_type(value, json_type_boolean))
    reject(parser, name, "must be true or false");
  bool is_set = json_object_get_boolean(value);
  json_object_object_del(object, name);
  return is_set;
}

static void reject_remaining(struct parser *parser, struct json_object *object) {
  json_object_object_foreach(object, name, value) {
    (void)value;
    reject(parser, name, "is not supported");
  }
}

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
}

static void take_fields(struct parser *parser, struct json_object *object,
                        struct input_record *record) {
  record->event_type = take_bytes(parser, object, "event_type", false);
  record->metadata = take_bytes(parser, object, "metadata", false);
  record->schema_version = take_natural(parser, object, "schema_version", UINT32_MAX);
  record->aggregate_version = take_natural(parser, object, "aggregate_version", INT64_MAX);
  record->is_event = take_flag(parser, object, "is_event");
  record->event_id = take_bytes(parser, object, "event_id", false);
  record->payload_digest = take_bytes(parser, object, "payload_digest", false);
  record->producer_id = take_bytes(parser, object, "producer_id", false);
  record->sequence = take_integer(parser, object, "sequence", 0);
  record->epoch = take_integer(parser, object, "epoch", 0);
}

/* `headers` is derived from `header_list`, so an edit of only one of them is a contradiction. */
static void take_header_summary(struct parser *parser, struct json_object *object,
                                const struct log_record *fields) {
  struct json_object *given, *derived;
  if (parser->problem || !json_object_object_get_ex(object, "headers", &given)) return;
  struct buffer text = {0};
  if (fields->headers.length) headers_to_json(fields, &text);
  if (text.length == 0) buffer_append_text(&text, "{}");
  json_scan_parse(buffer_slice(&text), JSON_SCAN_MAX_DEPTH, &derived, NULL);
  if (!json_object_equal(given, derived))
    reject(parser, "headers",
           "differs from \"header_list\": edit \"header_list\", and delete \"headers\"");
  json_object_put(derived);
  buffer_release(&text);
  json_object_object_del(object, "headers");
}

/* A cursus-* header sets its field in the broker. If one has another value than the field, this
 * adds the later header that a Kafka consumer of the original record receives. */
static void keep_fields(const struct log_record *fields, struct buffer *block) {
  struct record_own_headers own;
  record_headers_of_fields(fields, &own);
  for (unsigned i = 0; i < own.count; i++) {
    if (record_header_find(buffer_slice(block), own.items[i].key).data)
      record_header_add(block, slice_text(own.items[i].key), own.items[i].value);
  }
}

static void take_record(struct parser *parser, struct json_object *object, struct buffer *headers,
                        struct input_record *record) {
  /* These describe where and how the original was stored. */
  static const char *const ignored[] = {"topic",
                                        "partition",
                                        "offset",
                                        "transactional_id",
                                        "transactional_id_base64",
                                        "transaction_state",
                                        "key_error",
                                        "payload_error"};
  if (has_member(object, "key_schema_id") || has_member(object, "payload_schema_id")) {
    parser->problem = "a decoded record cannot be copied: run consume without --decode";
    return;
  }
  const char *state = json_object_get_string(json_object_object_get(object, "transaction_state"));
  if (has_member(object, "transaction_marker") || (state && strcmp(state, "committed") != 0)) {
    parser->problem = "only committed records can be copied: run consume without --isolation";
    return;
  }
  for (size_t i = 0; i < sizeof ignored / sizeof *ignored; i++) {
    json_object_object_del(object, ignored[i]);
  }
  record->key = take_bytes(parser, object, "key", false);
  record->payload = take_bytes(parser, object, "payload", true);
  record->timestamp_ms = take_integer(parser, object, "timestamp", record->timestamp_ms);
  if (record->timestamp_ms == 0)
    reject(parser, "timestamp",
           "is 0, which CRS2 cannot publish: delete it to use the current time");
  take_headers(parser, object, headers);
  take_fields(parser, object, record);
  const struct log_record fields = {.headers = buffer_slice(headers),
                                    .event_type = record->event_type,
                                    .metadata = record->metadata,
                                    .schema_version = record->schema_version,
                                    .aggregate_version = record->aggregate_version};
  take_header_summary(parser, object, &fields);
  keep_fields(&fields, headers);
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
