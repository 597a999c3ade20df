/* Parses JSON into a tree of json-c and reports error positions. A pre-scan guards against
 * properties of json-c: each object takes several hundred bytes, oversized integers are silently
 * clamped, and a member's name ends at NUL.
 *
 * Schemas that parse alike share an ID and the text of the first. So a text that other parsers read
 * differently must be rejected, or it would replace the schema of another subject. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_scan.h"
#include "base/text.h"
#include "registry/format/json_number.h"
#include "registry/format/json_text.h"

#define MAX_DEPTH 200

/* Objects and arrays in a schema and its imports; about 40 MB when parsed. */
#define MAX_CONTAINERS 50000

/* The memory of all parsed JSON, and roughly what json-c uses for an object and for a value. */
#define MAX_JSON_BYTES ((size_t)56 << 20)
#define OBJECT_BYTES 800
#define VALUE_BYTES 100

struct json_document {
  struct json_document *next;
  struct json_object *value;
};

void json_free(struct schema *schema) {
  for (struct json_document *document = schema->documents; document; document = document->next)
    json_object_put(document->value);
}

/* Whether json-c preserves the number. Non-integers keep their original text. */
static bool is_number_kept(struct slice number) {
  char digits[32] = "";
  for (size_t i = 0; i < number.length; i++)
    if (strchr(".eE", number.data[i])) return true;
  if (number.length >= sizeof digits) return false;
  memcpy(digits, number.data, number.length);
  errno = 0;
  if (*digits == '-')
    (void)strtoll(digits, NULL, 10);
  else
    (void)strtoull(digits, NULL, 10);
  return errno == 0;
}

static size_t number_length(const uint8_t *at, const uint8_t *end) {
  size_t length = 0;
  while (at + length < end && at[length] && strchr("+-.0123456789eE", at[length])) length++;
  return length;
}

static size_t string_length(const uint8_t *at, const uint8_t *end) {
  const uint8_t *next = at + 1;
  while (next < end && *next != '"') next += *next == '\\' ? 2 : 1;
  return (size_t)(next < end ? next + 1 - at : end - at);
}

/* Whether the string at `at` is a member's name that contains NUL. */
static bool is_name_with_nul(const uint8_t *at, const uint8_t *end) {
  const uint8_t *after = at + string_length(at, end), *next = after;
  while (next < end && text_is_space(*next)) next++;
  if (next == end || *next != ':') return false;
  for (; at < after; at += *at == '\\' ? 2 : 1)
    if (after - at >= 6 && memcmp(at, "\\u0000", 6) == 0) return true;
  return false;
}

static bool check_content(struct schema *schema, const struct schema_source *source,
                          struct slice text, bool is_exact) {
  const uint8_t *at = text.data, *end = at + text.length;
  if (!text_is_utf8(text)) return schema_error(source, "the schema is not UTF-8");
  schema->json_bytes += text.length;
  while (at < end) {
    size_t length = number_length(at, end);
    if (is_exact ? length > JSON_NUMBER_MAX_LENGTH
                 : length && !is_number_kept(slice_of(at, length)))
      return schema_error(source, "the number %.*s is too large",
                          (int)(length < 100 ? length : 100), (const char *)at);
    if (*at == '"' && is_name_with_nul(at, end))
      return schema_error(source, "the name of a JSON member must not contain \\u0000");
    if (*at == '\'') return schema_error(source, "JSON strings must use double quotes");
    if (*at == '{' || *at == '[') schema->containers++;
    if (*at == '{') schema->json_bytes += OBJECT_BYTES;
    if (*at == '[' || *at == ',') schema->json_bytes += VALUE_BYTES;
    if (*at == '"') length = string_length(at, end);
    at += length ? length : 1;
  }
  if (schema->containers <= MAX_CONTAINERS && schema->json_bytes > MAX_JSON_BYTES)
    return schema_error(source, "the schema's JSON needs more than %zu bytes of memory",
                        MAX_JSON_BYTES);
  if (schema->containers <= MAX_CONTAINERS) return true;
  return schema_error(source, "the schema has more than %d objects and arrays", MAX_CONTAINERS);
}

/* The number of objects and arrays that are open after `offset` bytes. */
static int depth_at(struct slice text, size_t offset) {
  int depth = 0;
  for (const uint8_t *at = text.data, *end = at + offset; at < end;) {
    depth += (*at == '{' || *at == '[') - (*at == '}' || *at == ']');
    at += *at == '"' ? string_length(at, end) : 1;
  }
  return depth;
}

static void error_at(const struct schema_source *source, struct slice text, size_t offset,
                     const char *reason) {
  unsigned line = 1, column = 1;
  for (size_t i = 0; i < offset && i < text.length; i++) {
    column = text.data[i] == '\n' ? 1 : column + 1;
    line += text.data[i] == '\n';
  }
  schema_error(source, "line %u, column %u: %s", line, column, reason);
}

static struct json_object *parse(struct schema *schema, const struct schema_source *source,
                                 struct slice text, bool is_exact) {
  if (text.length == 0) text = slice_text("");
  if (!check_content(schema, source, text, is_exact)) return NULL;
  struct json_object *value;
  size_t offset;
  bool is_valid = json_scan_parse_exact(text, MAX_DEPTH, &value, &offset);
  if (value) {
    struct json_document *document = arena_allocate(&schema->arena, sizeof *document);
    *document = (struct json_document){schema->documents, value};
    schema->documents = document;
  } else if (is_valid) {
    schema_error(source, "null is not a valid schema");
  } else if (offset == text.length) {
    error_at(source, text, offset, "unexpected end of input");
  } else {
    bool is_too_deep = depth_at(text, offset) > MAX_DEPTH;
    error_at(source, text, offset, is_too_deep ? "nesting too deep" : "unexpected character");
  }
  return value;
}

struct json_object *json_parse(struct schema *schema, const struct schema_source *source,
                               struct slice text) {
  return parse(schema, source, text, false);
}

struct json_object *json_parse_exact(struct schema *schema, const struct schema_source *source,
                                     struct slice text) {
  return parse(schema, source, text, true);
}
