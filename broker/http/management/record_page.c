#include "http/management/record_page.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/base64.h"
#include "base/clock.h"
#include "base/json_scan.h"
#include "base/memory.h"
#include "base/text.h"
#include "base/text_json.h"
#include "http/json.h"
#include "http/management/displayed_text.h"
#include "log/headers.h"
#include "log/record_headers.h"

/* Decoding stops after this time, and the client continues with the cursor. */
#define MAX_WORK_US 2000000

enum { MATCH_BEFORE = 30, MATCH_BYTES = 300 };

/* The years 1 to 9999 in Unix milliseconds, as in the view record_rows. */
#define MIN_TIMESTAMP (-62135596800000)
#define MAX_TIMESTAMP 253402300799999

/* A key or payload. */
struct part {
  struct slice bytes;
  size_t full_length;
  bool has_schema; /* it is in the registry's wire format */
  struct payload payload;
  struct payload_schema *schema; /* NULL if the set was full */
  struct buffer json;
  char problem[PAYLOAD_PROBLEM_SIZE];
};

struct writer {
  struct record_page *page;
  struct buffer *out;
  struct part key, payload; /* of the current record */
  bool is_truncated;        /* likewise */
  const uint8_t *match;     /* likewise: of the filter `contains`, in the payload or in `form` */
  struct buffer form;       /* see displayed_text_find() */
  size_t incomparable;      /* the records for which the filter `field` had no answer */
};

/* ------------------------------------------------------------------ decoding */

static void open_part(struct record_page *page, struct part *part, struct slice bytes,
                      size_t full_length, struct slice header) {
  part->bytes = bytes;
  part->full_length = full_length;
  part->has_schema = payload_open(bytes, header, &part->payload);
  part->schema = part->has_schema ? payload_schemas_add(&page->schemas, &part->payload) : NULL;
  buffer_cut(&part->json, 0);
}

static void open_parts(struct writer *writer, const struct candidate *candidate) {
  const struct log_record *record = &candidate->record;
  open_part(writer->page, &writer->key, record->key, candidate->key_bytes,
            record_header_find(record->headers, PAYLOAD_KEY_HEADER));
  open_part(writer->page, &writer->payload, record->payload, candidate->payload_bytes,
            record_header_find(record->headers, PAYLOAD_VALUE_HEADER));
}

/* Fills `json` or `problem`. Returns false if the schema did not fit into this request. */
static bool decode_part(struct record_page *page, struct part *part) {
  if (!part->has_schema) return true;
  if (part->schema == NULL || part->schema->state == PAYLOAD_SCHEMA_OMITTED) return false;
  const struct schema *schema = payload_schemas_parse(&page->schemas, part->schema);
  if (schema && part->bytes.length == part->full_length) {
    (void)!payload_decode(schema, &part->payload, &part->json, part->problem);
  } else {
    snprintf(part->problem, sizeof part->problem, "%s",
             schema ? "the value is too large for this page" : part->schema->problem);
  }
  return true;
}

/* ------------------------------------------------------------------ filters */

/* Splits NAME=VALUE. Without "=", the value has NULL data. */
static struct slice take_name(struct slice *condition) {
  struct slice name = *condition;
  const uint8_t *sign = memchr(name.data, '=', name.length);
  *condition =
      sign ? slice_of(sign + 1, (size_t)(name.data + name.length - sign - 1)) : slice_of(NULL, 0);
  return sign ? slice_of(name.data, (size_t)(sign - name.data)) : name;
}

/* Whether the JSON value is written as `wanted`, or is a string with these contents. */
static bool json_equals(struct slice json, struct slice wanted) {
  struct arena arena = {0};
  bool is_equal = slice_equals(json, wanted) ||
                  (json.data[0] == '"' && slice_equals(json_scan_string(json, &arena), wanted));
  arena_release(&arena);
  return is_equal;
}

static bool has_fields(struct writer *writer, struct slice text) {
  size_t position;
  if (!json_scan_is_valid(text, &position)) return false;
  enum field_result result = field_filter_apply(&writer->page->filter.field, text_trim(text));
  writer->incomparable += result == FIELD_INCOMPARABLE;
  return result == FIELD_MATCH;
}

/* The last header of a name counts, as in SQL's column `headers`. */
static bool has_header(const struct log_record *record, struct slice condition) {
  struct slice wanted = take_name(&condition), name, value;
  struct cursor block = cursor_over(record->headers);
  bool is_match = false;
  for (uint32_t count = cursor_u32(&block); count > 0 && record_header_next(&block, &name, &value);
       count--) {
    if (!slice_equals(name, wanted)) continue;
    is_match = condition.data == NULL || displayed_text_equals(value, condition);
  }
  return is_match;
}

static bool has_key(const struct part *key, struct slice wanted) {
  return displayed_text_equals(key->bytes, wanted) ||
         (key->json.length && json_equals(buffer_slice(&key->json), wanted));
}

/* In Unix microseconds. */
static int64_t timestamp_of(const struct candidate *candidate) {
  const struct log_record *record = &candidate->record;
  bool has_time = record->has_timestamp && record->timestamp != -1 &&
                  record->timestamp >= MIN_TIMESTAMP && record->timestamp <= MAX_TIMESTAMP;
  return has_time ? record->timestamp * 1000 : candidate->appended_at;
}

static struct slice searched_text(const struct part *payload) {
  return payload->json.length ? buffer_slice(&payload->json) : payload->bytes;
}

static bool has_text(struct writer *writer, struct slice text) {
  writer->match = displayed_text_find(text, writer->page->filter.contains, &writer->form);
  return writer->match != nullptr;
}

static bool passes_filter(struct writer *writer, const struct candidate *candidate) {
  const struct record_filter *filter = &writer->page->filter;
  struct slice text = searched_text(&writer->payload);
  return timestamp_of(candidate) / 1000 >= filter->since &&
         (!filter->key.data || has_key(&writer->key, filter->key)) &&
         (!filter->header.data || has_header(&candidate->record, filter->header)) &&
         (!filter->contains.data || has_text(writer, text)) &&
         (!filter->field.count || has_fields(writer, text));
}

/* ------------------------------------------------------------------ JSON */

static void append_excerpt(struct writer *writer, struct slice text) {
  struct slice start = text_truncate(text, writer->page->max_field_bytes);
  size_t length = 0;
  for (size_t left = writer->page->max_characters; left > 0 && length < start.length; left--) {
    do length++;
    while (length < start.length && (start.data[length] & 0xC0) == 0x80);
  }
  writer->is_truncated |= length < text.length;
  text_append_json_string(writer->out, slice_of(text.data, length));
}

static void append_bytes(struct writer *writer, const struct part *part) {
  struct slice bytes = part->bytes;
  bool is_partial = bytes.length < part->full_length; /* its last character may be incomplete */
  struct slice text = is_partial ? text_truncate(bytes, bytes.length - 1) : bytes;
  writer->is_truncated |= is_partial || bytes.length > writer->page->max_field_bytes;
  if (text_is_storable(text)) {
    append_excerpt(writer, text);
    return;
  }
  if (bytes.length > writer->page->max_characters) {
    bytes.length = writer->page->max_characters;
    writer->is_truncated = true;
  }
  buffer_append_text(writer->out, "{\"base64\":\"");
  base64_append(writer->out, bytes);
  buffer_append_text(writer->out, "\"}");
}

static void append_decoded(struct writer *writer, const struct part *part) {
  struct buffer *out = writer->out;
  const struct payload_schema *schema = part->schema;
  if (schema->state == PAYLOAD_SCHEMA_LOADED) {
    buffer_append_format(out,
                         "\"schema_id\":%d,\"type\":\"%s\",\"version\":%d,\"subject\":", schema->id,
                         schema_type_names[schema->type], schema->version);
    text_append_json_string(out, schema->subject);
    buffer_append_u8(out, ',');
  }
  buffer_append_text(out, part->json.length ? "\"json\":" : "\"error\":");
  if (part->json.length) {
    append_excerpt(writer, buffer_slice(&part->json));
  } else {
    text_append_json_string(out, slice_text(part->problem));
  }
}

static void append_part(struct writer *writer, const char *name, const struct part *part) {
  struct buffer *out = writer->out;
  if (part->bytes.data == NULL) {
    buffer_append_format(out, ",\"%s\":null,\"%s_bytes\":null", name, name);
    return;
  }
  buffer_append_format(out, ",\"%s_bytes\":%zu,\"%s\":", name, part->full_length, name);
  append_bytes(writer, part);
  if (!part->has_schema) return;
  buffer_append_format(out, ",\"%s_decoded\":{", name);
  append_decoded(writer, part);
  buffer_append_u8(out, '}');
}

static void append_text(const struct writer *writer, const char *name, struct slice text) {
  buffer_append_format(writer->out, ",\"%s\":%s", name, text.length ? "" : "null");
  if (text.length == 0) return;
  text_append_json_string(writer->out, text_truncate(text, writer->page->max_field_bytes));
}

static void append_positive(struct buffer *out, const char *name, int64_t value) {
  buffer_append_format(out, ",\"%s\":%s", name, value ? "" : "null");
  if (value) buffer_append_format(out, "%" PRId64, value);
}

/* Appends nothing and returns false if the headers do not fit into the page. */
static bool append_headers_with(struct writer *writer, const struct log_record *record,
                                void (*append)(const struct log_record *, struct buffer *)) {
  struct buffer *out = writer->out;
  size_t start = out->length, limit = writer->page->max_field_bytes;
  if (record->headers.length <= limit) append(record, out);
  if (record->headers.length > limit || out->length - start > limit) {
    buffer_cut(out, start);
    writer->is_truncated = true;
  }
  return out->length > start;
}

static void append_headers(struct writer *writer, const struct log_record *record) {
  struct buffer *out = writer->out;
  buffer_append_text(out, ",\"headers\":");
  if (!append_headers_with(writer, record, headers_to_json)) buffer_append_text(out, "null");
  buffer_append_text(out, ",\"header_list\":");
  if (!append_headers_with(writer, record, headers_to_json_list)) buffer_append_text(out, "null");
}

/* The text around the match of the filter `contains`, if the listed payload may lack it. */
static void append_match(struct writer *writer) {
  bool is_in_form = writer->form.length > 0;
  if (writer->match == nullptr || !(is_in_form || writer->is_truncated)) return;
  struct slice text = is_in_form ? buffer_slice(&writer->form) : searched_text(&writer->payload);
  size_t position = (size_t)(writer->match - text.data);
  size_t start = text_truncate(text, position > MATCH_BEFORE ? position - MATCH_BEFORE : 0).length;
  text = text_truncate(slice_of(text.data + start, text.length - start), MATCH_BYTES);
  if (text_is_storable(text)) append_text(writer, "match", text);
}

static void append_record(struct writer *writer, const struct candidate *candidate) {
  const struct log_record *record = &candidate->record;
  struct buffer *out = writer->out;
  writer->is_truncated = false;
  buffer_append_format(out, "{\"partition\":%d,\"offset\":%" PRId64 ",\"timestamp\":",
                       candidate->partition, record->offset);
  json_append_time(out, timestamp_of(candidate));
  buffer_append_text(out, ",\"appended_at\":");
  json_append_time(out, candidate->appended_at);
  append_part(writer, "key", &writer->key);
  append_part(writer, "payload", &writer->payload);
  append_match(writer);
  append_headers(writer, record);
  append_text(writer, "event_type", record->event_type);
  append_positive(out, "schema_version", record->schema_version);
  append_positive(out, "aggregate_version", record->aggregate_version);
  append_text(writer, "metadata", record->metadata);
  append_text(writer, "producer_id", record->producer_id);
  buffer_append_format(out,
                       ",\"producer_epoch\":%" PRId64 ",\"sequence\":%" PRId64
                       ",\"in_transaction\":%s,\"is_truncated\":%s}",
                       record->producer_epoch, record->sequence,
                       candidate->is_in_transaction ? "true" : "false",
                       writer->is_truncated ? "true" : "false");
}

static void append_cursor(const struct record_page *page, const char *name, const int64_t *offsets,
                          struct buffer *out) {
  buffer_append_format(out, "\"%s\":\"%.*s:", name, SLICE_PRINT(page->history));
  for (uint32_t i = 0; i < page->partition_count; i++)
    buffer_append_format(out, "%s%" PRId64, i ? "," : "", offsets[i]);
  buffer_append_text(out, "\",");
}

/* ------------------------------------------------------------------ pages */

void record_page_add(struct record_page *page, const struct candidate *candidate) {
  if (page->count == page->capacity) {
    page->capacity = 2 * page->capacity + 64;
    page->candidates =
        memory_resize(page->candidates, array_bytes(page->capacity, sizeof *page->candidates));
  }
  page->candidates[page->count++] = *candidate;
  open_parts(&(struct writer){.page = page}, candidate);
}

/* Advances `starts` past the candidates that it examines, and returns their number. */
static size_t append_matches(struct writer *writer) {
  struct record_page *page = writer->page;
  int64_t shown = 0, deadline = clock_monotonic_us() + MAX_WORK_US;
  size_t searched = 0;
  while (searched < page->count && shown < page->limit) {
    const struct candidate *candidate = &page->candidates[searched];
    open_parts(writer, candidate);
    if (!decode_part(page, &writer->key) || !decode_part(page, &writer->payload)) break;
    searched++;
    page->starts[candidate->partition] = candidate->record.offset + !page->is_back;
    if (passes_filter(writer, candidate)) {
      if (shown++) buffer_append_u8(writer->out, ',');
      append_record(writer, candidate);
    }
    if (clock_monotonic_us() > deadline) break;
  }
  return searched;
}

void record_page_write(struct record_page *page, struct buffer *out) {
  struct writer writer = {.page = page, .out = out};
  buffer_append_text(out, page->is_packed ? "{\"is_packed\":true," : "{");
  if (page->filter.field.count) {
    buffer_append_text(out, "\"conditions\":");
    field_filter_write(&page->filter.field, out);
    buffer_append_u8(out, ',');
  }
  append_cursor(page, page->is_back ? "newer" : "older", page->starts, out);
  buffer_append_text(out, "\"records\":[");
  size_t searched = append_matches(&writer);
  buffer_append_text(out, "],");
  bool is_cut = searched < page->count;
  append_cursor(page, page->is_back ? "older" : "newer", is_cut ? page->starts : page->ends, out);
  if (page->hidden) buffer_append_format(out, "\"hidden\":%" PRId64 ",", page->hidden);
  if (writer.incomparable) buffer_append_format(out, "\"incomparable\":%zu,", writer.incomparable);
  buffer_append_format(out, "\"searched\":%zu,\"is_end\":%s}", searched,
                       page->is_complete && !is_cut ? "true" : "false");
  buffer_release(&writer.form);
  buffer_release(&writer.key.json);
  buffer_release(&writer.payload.json);
}

void record_page_release(struct record_page *page) {
  free(page->candidates);
  free(page->starts);
  free(page->ends);
  payload_schemas_release(&page->schemas);
}
