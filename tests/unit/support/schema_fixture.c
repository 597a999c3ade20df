#include "schema_fixture.h"

#include <json-c/json.h>

#include "base/memory.h"
#include "unit.h"

char *schema_quote(const char *text) {
  char *copy = memory_copy_text(text);
  for (char *at = copy; (at = strchr(at, '\'')); at++) *at = '"';
  return copy;
}

static struct schema *try_to_parse(enum schema_type type, const char *text,
                                   const struct schema_import *imports, size_t import_count,
                                   char problem[1000]) {
  char *quoted = schema_quote(text);
  struct schema *schema =
      schema_parse(type, slice_text(quoted), imports, import_count, problem, 1000);
  free(quoted);
  return schema;
}

struct schema *parse_schema(enum schema_type type, const char *text,
                            const struct schema_import *imports, size_t import_count) {
  char problem[1000];
  struct schema *schema = try_to_parse(type, text, imports, import_count, problem);
  if (!schema) fail_msg("%s: %s", text, problem);
  return schema;
}

void check_reading(enum schema_type type, const struct reading_case *cases, size_t count) {
  for (size_t i = 0; i < count; i++) {
    const struct reading_case *item = &cases[i];
    struct schema *reader = parse_schema(type, item->reader, NULL, 0);
    struct schema *writer = parse_schema(type, item->writer, NULL, 0);
    struct buffer reasons = {0};
    bool can_read = schema_reads(reader, writer, &reasons);
    buffer_append_u8(&reasons, 0);
    const char *text = (const char *)reasons.data;
    if (can_read != !item->reason || (item->reason && !strstr(text, item->reason)) ||
        (can_read && *text))
      fail_msg("%s: %s: %s", item->rule, can_read ? "can be read" : "cannot be read", text);
    buffer_release(&reasons);
    schema_free(reader);
    schema_free(writer);
  }
}

/* Also frees the schema. */
static char *normal_text(struct schema *schema) {
  struct buffer text = {0};
  schema_write_normal(schema, &text);
  buffer_append_u8(&text, 0);
  schema_free(schema);
  return (char *)text.data;
}

void check_parsing(enum schema_type type, const struct parsing_case *cases, size_t count) {
  for (size_t i = 0; i < count; i++) {
    const struct parsing_case *item = &cases[i];
    char problem[1000] = "";
    struct schema *schema = try_to_parse(type, item->text, NULL, 0, problem);
    char *wanted = schema_quote(item->problem ? item->problem : "");
    if (!schema != !!item->problem || !strstr(problem, wanted))
      fail_msg("%s: %s: %s", item->rule, schema ? "parses" : "does not parse", problem);
    free(wanted);
    if (!schema) continue;
    char *normal = normal_text(schema), *again = normal_text(parse_schema(type, normal, NULL, 0));
    assert_string_equal(normal, again);
    free(normal);
    free(again);
  }
}

void check_equality(enum schema_type type, const struct equality_case *cases, size_t count) {
  for (size_t i = 0; i < count; i++) {
    char *left = normal_text(parse_schema(type, cases[i].left, NULL, 0));
    char *right = normal_text(parse_schema(type, cases[i].right, NULL, 0));
    if (!strcmp(left, right) != cases[i].are_equal)
      fail_msg("%s:\n%s\n%s", cases[i].rule, left, right);
    free(left);
    free(right);
  }
}

void check_vectors(enum schema_type type, const char *key) {
  struct json_object *file = json_object_from_file("tests/vectors/schemas.json");
  struct json_object *pairs = json_object_object_get(file, key);
  assert_true(json_object_array_length(pairs) > 0);
  for (size_t i = 0; i < json_object_array_length(pairs); i++) {
    struct json_object *pair = json_object_array_get_idx(pairs, i);
    const char *reader_text = json_object_get_string(json_object_object_get(pair, "reader"));
    const char *writer_text = json_object_get_string(json_object_object_get(pair, "writer"));
    struct schema *reader = parse_schema(type, reader_text, NULL, 0);
    struct schema *writer = parse_schema(type, writer_text, NULL, 0);
    struct buffer reasons = {0};
    if (schema_reads(reader, writer, &reasons) !=
        json_object_get_boolean(json_object_object_get(pair, "compatible")))
      fail_msg("%s\n%s\n%.*s", reader_text, writer_text, SLICE_PRINT(buffer_slice(&reasons)));
    buffer_release(&reasons);
    schema_free(reader);
    schema_free(writer);
  }
  json_object_put(file);
}
