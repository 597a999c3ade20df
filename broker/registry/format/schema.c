#include "registry/format/schema.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/memory.h"
#include "registry/format/json_text.h"
#include "registry/format/schema_private.h"

static const struct schema_language *const languages[] = {
    [SCHEMA_AVRO] = &avro_language,
    [SCHEMA_JSON] = &json_schema_language,
    [SCHEMA_PROTOBUF] = &proto_language,
};

const char *const schema_type_names[] = {
    [SCHEMA_AVRO] = "AVRO", [SCHEMA_JSON] = "JSON", [SCHEMA_PROTOBUF] = "PROTOBUF"};

bool schema_type_find(struct slice name, enum schema_type *type) {
  for (unsigned i = 0; i < SCHEMA_TYPES; i++) {
    if (slice_equals_ignoring_case(name, slice_text(schema_type_names[i]))) {
      *type = (enum schema_type)i;
      return true;
    }
  }
  return false;
}

bool schema_error(const struct schema_source *source, const char *format, ...) {
  va_list arguments;
  va_start(arguments, format);
  vsnprintf(source->problem, source->problem_size, format, arguments);
  va_end(arguments);
  return false;
}

bool schema_import_error(const struct schema_source *source, struct slice name) {
  char problem[500];
  snprintf(problem, sizeof problem, "%s", source->problem);
  return schema_error(source, "reference \"%.*s\": %s", SLICE_PRINT(name), problem);
}

struct slice schema_simple_name(struct slice name) {
  const uint8_t *dot = name.length ? memrchr(name.data, '.', name.length) : NULL;
  return dot ? slice_of(dot + 1, (size_t)(name.data + name.length - dot - 1)) : name;
}

struct slice schema_namespace(struct slice name) {
  size_t simple = schema_simple_name(name).length;
  return slice_of(name.data, name.length > simple ? name.length - simple - 1 : 0);
}

static bool check_sizes(const struct schema_source *source) {
  size_t length = source->text.length;
  for (size_t i = 0; i < source->import_count && length <= SCHEMA_MAX_BYTES; i++)
    length += source->imports[i].text.length;
  if (length > SCHEMA_MAX_BYTES)
    return schema_error(source, "the schema and its references are longer than %zu bytes",
                        SCHEMA_MAX_BYTES);
  if (source->import_count > SCHEMA_MAX_IMPORTS)
    return schema_error(source, "the schema has more than %d references", SCHEMA_MAX_IMPORTS);
  return true;
}

struct schema *schema_parse(enum schema_type type, struct slice text,
                            const struct schema_import *imports, size_t import_count, char *problem,
                            size_t problem_size) {
  const struct schema_source source = {text, imports, import_count, problem, problem_size};
  if (!check_sizes(&source)) return NULL;
  struct schema *schema = memory_allocate_zeroed(1, languages[type]->size);
  schema->language = languages[type];
  schema->arena.limit = SCHEMA_MAX_MEMORY;
  bool is_parsed = schema->language->parse(schema, &source);
  if (arena_is_full(&schema->arena)) {
    schema_error(&source, "the schema needs more than %zu bytes of memory", SCHEMA_MAX_MEMORY);
  } else if (is_parsed) {
    return schema;
  }
  schema_free(schema);
  return NULL;
}

const char *schema_defect(const struct schema *schema) {
  return schema->defect;
}

size_t schema_memory(const struct schema *schema) {
  return schema->arena.allocated + schema->json_bytes;
}

void schema_free(struct schema *schema) {
  if (schema == NULL) return;
  json_free(schema);
  arena_release(&schema->arena);
  free(schema);
}

void schema_write_normal(const struct schema *schema, struct buffer *out) {
  schema->language->write_normal(schema, out);
}

void schema_write_unsorted(const struct schema *schema, struct buffer *out) {
  if (schema->language->write_unsorted) schema->language->write_unsorted(schema, out);
}

void schema_write_serialized(const struct schema *schema, struct buffer *out) {
  if (schema->language->write_serialized) schema->language->write_serialized(schema, out);
}

void schema_write_description(const struct schema *schema, struct buffer *out) {
  if (schema->language->write_description) schema->language->write_description(schema, out);
}

bool schema_reads(const struct schema *reader, const struct schema *writer,
                  struct buffer *reasons) {
  return schema_reads_until(reader, writer, NULL, reasons);
}

bool schema_reads_until(const struct schema *reader, const struct schema *writer,
                        const struct cancellation *cancellation, struct buffer *reasons) {
  if (reader->language != writer->language) {
    buffer_append_text(reasons, "the schemas are of different types\n");
    return false;
  }
  struct comparison comparison = {.reader = reader,
                                  .writer = writer,
                                  .reasons = reasons,
                                  .cancellation = cancellation,
                                  .arena.limit = SCHEMA_MAX_MEMORY};
  return comparison_run(&comparison, reader->language->reads);
}
