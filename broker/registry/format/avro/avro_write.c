/* Normalizes an Avro schema: minimal namespaces and attributes in a fixed order. Custom attributes
 * are kept. */
#include "base/text_json.h"
#include "registry/format/avro/avro.h"
#include "registry/format/json_text.h"

/* Imported types can form a chain of any length. Deeper ones are written by name. */
#define MAX_RESOLVED_DEPTH 200

struct writer {
  struct buffer *out;
  unsigned depth;
  unsigned resolved_depth;               /* imported types are defined above this depth */
  bool is_defined[AVRO_MAX_NAMED_TYPES]; /* by number */
};

static void write_type(struct writer *writer, const struct avro_type *type, struct slice space);

static void write_texts(struct buffer *out, const char *name, const struct slice *texts,
                        size_t count) {
  buffer_append_format(out, ",\"%s\":[", name);
  for (size_t i = 0; i < count; i++) {
    if (i) buffer_append_u8(out, ',');
    text_append_json_string(out, texts[i]);
  }
  buffer_append_u8(out, ']');
}

static void write_fields(struct writer *writer, const struct avro_type *type) {
  static const char *const written[] = {"name", "type", "aliases", "order", NULL};
  struct buffer *out = writer->out;
  buffer_append_text(out, ",\"fields\":[");
  for (size_t i = 0; i < type->field_count; i++) {
    const struct avro_field *field = &type->fields[i];
    buffer_append_text(out, i ? ",{\"name\":" : "{\"name\":");
    text_append_json_string(out, field->name);
    buffer_append_text(out, ",\"type\":");
    write_type(writer, field->type, schema_namespace(type->name));
    if (field->alias_count) write_texts(out, "aliases", field->aliases, field->alias_count);
    if (field->order) buffer_append_format(out, ",\"order\":\"%s\"", field->order);
    json_write_members(out, field->definition, written);
    buffer_append_u8(out, '}');
  }
  buffer_append_u8(out, ']');
}

static void write_name(struct buffer *out, const struct avro_type *type, struct slice space) {
  struct slice own_space = schema_namespace(type->name);
  buffer_append_text(out, ",\"name\":");
  text_append_json_string(out, schema_simple_name(type->name));
  if (!slice_equals(own_space, space)) {
    buffer_append_text(out, ",\"namespace\":");
    text_append_json_string(out, own_space);
  }
  if (type->alias_count) write_texts(out, "aliases", type->aliases, type->alias_count);
}

/* Writes a type's object with all its attributes. A primitive without attributes is written as its
 * name. */
static void write_definition(struct writer *writer, const struct avro_type *type,
                             struct slice space) {
  static const char *const written[] = {"type",    "name",  "namespace", "aliases", "fields",
                                        "symbols", "items", "values",    "size",    NULL};
  struct buffer *out = writer->out;
  size_t start = out->length;
  buffer_append_text(out, "{\"type\":");
  json_write_sorted(out, json_member(type->definition, "type"));
  size_t without_attributes = out->length;
  if (type->kind >= AVRO_FIXED) write_name(out, type, space);
  switch (type->kind) {
    case AVRO_ARRAY:
    case AVRO_MAP:
      buffer_append_text(out, type->kind == AVRO_MAP ? ",\"values\":" : ",\"items\":");
      write_type(writer, type->items, space);
      break;
    case AVRO_FIXED:
      buffer_append_format(out, ",\"size\":%lld", (long long)type->size);
      break;
    case AVRO_ENUM:
      write_texts(out, "symbols", type->symbols, type->symbol_count);
      break;
    case AVRO_RECORD:
      write_fields(writer, type);
      break;
    default:
      break;
  }
  json_write_members(out, type->definition, written);
  buffer_append_u8(out, '}');
  if (type->kind >= AVRO_PRIMITIVES || out->length > without_attributes + 1) return;
  buffer_cut(out, start);
  text_append_json_string(out, type->name);
}

static void write_union(struct writer *writer, const struct avro_type *type, struct slice space) {
  buffer_append_u8(writer->out, '[');
  for (size_t i = 0; i < type->branch_count; i++) {
    if (i) buffer_append_u8(writer->out, ',');
    write_type(writer, type->branches[i], space);
  }
  buffer_append_u8(writer->out, ']');
}

static void write_type(struct writer *writer, const struct avro_type *type, struct slice space) {
  bool has_name = type->kind >= AVRO_FIXED;
  bool is_external = type->is_imported && writer->depth >= writer->resolved_depth;
  writer->depth++;
  if (type->kind == AVRO_UNION) {
    write_union(writer, type, space);
  } else if (!type->definition || is_external || (has_name && writer->is_defined[type->number])) {
    text_append_json_string(writer->out, type->name);
  } else {
    if (has_name) writer->is_defined[type->number] = true;
    write_definition(writer, type, space);
  }
  writer->depth--;
}

void avro_write_resolved(const struct schema *schema, struct buffer *out) {
  struct writer writer = {.out = out, .resolved_depth = MAX_RESOLVED_DEPTH};
  write_type(&writer, avro_schema_of(schema)->top, slice_of(NULL, 0));
}

void avro_write_normal(const struct schema *schema, struct buffer *out) {
  struct writer writer = {.out = out};
  write_type(&writer, avro_schema_of(schema)->top, slice_of(NULL, 0));
}
