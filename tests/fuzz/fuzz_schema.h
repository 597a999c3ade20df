/* The input is two schemas of one format, separated by a "---" line. Normalization must be
 * idempotent and must not change the compatibility verdict. */
#ifndef PGCURSUS_TESTS_FUZZ_SCHEMA_H
#define PGCURSUS_TESTS_FUZZ_SCHEMA_H

#include <json-c/json.h>

#include "base/text.h"
#include "fuzz.h"
#include "registry/format/schema.h"

static struct schema *fuzz_normal(enum schema_type type, const struct schema *schema) {
  char problem[300];
  struct buffer first = {0}, second = {0};
  schema_write_normal(schema, &first);
  struct schema *normal =
      schema_parse(type, buffer_slice(&first), NULL, 0, problem, sizeof problem);
  if (normal) schema_write_normal(normal, &second);
  bool is_same = normal && slice_equals(buffer_slice(&first), buffer_slice(&second));
  if (!is_same)
    fprintf(stderr, "%s\n%.*s\n---\n%.*s\n", normal ? "two forms" : problem,
            SLICE_PRINT(buffer_slice(&first)), SLICE_PRINT(buffer_slice(&second)));
  FUZZ_CHECK(is_same);
  buffer_release(&first);
  buffer_release(&second);
  return normal;
}

/* PostgreSQL must accept the description as jsonb. */
static void fuzz_description(const struct schema *schema) {
  struct buffer description = {0};
  schema_write_description(schema, &description);
  if (description.length) {
    FUZZ_CHECK(text_is_utf8(buffer_slice(&description)));
    buffer_append_u8(&description, 0);
    struct json_object *parsed = json_tokener_parse((const char *)description.data);
    FUZZ_CHECK(parsed != NULL);
    json_object_put(parsed);
  }
  buffer_release(&description);
}

static bool fuzz_reads(const struct schema *reader, const struct schema *writer) {
  struct buffer reasons = {0};
  bool can_read = schema_reads(reader, writer, &reasons);
  FUZZ_CHECK(can_read == (reasons.length == 0));
  buffer_release(&reasons);
  return can_read;
}

static inline int fuzz_schemas(enum schema_type type, struct slice input) {
  static const char separator[] = "\n---\n";
  char problem[300];
  const uint8_t *end =
      input.length ? memmem(input.data, input.length, separator, sizeof separator - 1) : NULL;
  size_t length = end ? (size_t)(end - input.data) : input.length;
  size_t second = end ? length + sizeof separator - 1 : length;
  struct schema *reader =
      schema_parse(type, slice_of(input.data, length), NULL, 0, problem, sizeof problem);
  struct schema *writer = schema_parse(type, slice_of(input.data + second, input.length - second),
                                       NULL, 0, problem, sizeof problem);
  if (reader) fuzz_description(reader);
  if (reader && writer) {
    struct schema *normal_reader = fuzz_normal(type, reader);
    struct schema *normal_writer = fuzz_normal(type, writer);
    FUZZ_CHECK(fuzz_reads(reader, writer) == fuzz_reads(normal_reader, normal_writer));
    schema_free(normal_reader);
    schema_free(normal_writer);
  }
  schema_free(reader);
  schema_free(writer);
  return 0;
}

#endif
