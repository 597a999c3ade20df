/* Describes an Avro schema for decode_avro.sql, as {"nodes": [...]}. Node 0 is the schema's type.
 *
 * A node is {"kind"}, plus "name" for a record's field, "size" for a fixed, and "logical" and
 * "scale" for a valid logical type. Its children are the "count" nodes from index "first": fields,
 * branches, the type of the items, or enum symbols as strings. Nodes do not nest, so reading one
 * costs the same in a schema of any size. */
#include "base/text.h"
#include "registry/format/avro/avro.h"
#include "registry/format/json_text.h"
#include "registry/format/type_queue.h"

/* The greatest precision of a numeric column in PostgreSQL. */
#define MAX_DECIMAL_PRECISION 1000

/* Avro 1.12, "Logical Types". A UUID in a string needs no conversion. */
static const struct {
  const char *name;
  enum avro_kind kind;
  int64_t size; /* of a fixed */
} logical_types[] = {
    {"date", AVRO_INT, 0},
    {"time-millis", AVRO_INT, 0},
    {"time-micros", AVRO_LONG, 0},
    {"timestamp-millis", AVRO_LONG, 0},
    {"timestamp-micros", AVRO_LONG, 0},
    {"timestamp-nanos", AVRO_LONG, 0},
    {"local-timestamp-millis", AVRO_LONG, 0},
    {"local-timestamp-micros", AVRO_LONG, 0},
    {"local-timestamp-nanos", AVRO_LONG, 0},
    {"uuid", AVRO_FIXED, 16},
    {"duration", AVRO_FIXED, 12},
};

/* Returns `absent` if there is no such attribute, and -1 if it is not an integer. */
static int64_t integer_attribute(const struct avro_type *type, const char *name, int64_t absent) {
  struct json_object *value = json_member(type->definition, name);
  if (!value) return absent;
  return json_object_is_type(value, json_type_int) ? json_object_get_int64(value) : -1;
}

static void write_decimal(struct buffer *out, const struct avro_type *type) {
  static const double digits_per_bit = 0.30102999566398120;
  int64_t precision = integer_attribute(type, "precision", -1);
  int64_t scale = integer_attribute(type, "scale", 0);
  bool fits = type->kind == AVRO_BYTES ||
              (type->kind == AVRO_FIXED &&
               (double)precision <= (double)(8 * type->size - 1) * digits_per_bit);
  if (fits && precision >= 1 && precision <= MAX_DECIMAL_PRECISION && scale >= 0 &&
      scale <= precision)
    buffer_append_format(out, ",\"logical\":\"decimal\",\"scale\":%d", (int)scale);
}

/* The specification requires readers to ignore an unknown or invalid logical type. */
static void write_logical_type(struct buffer *out, const struct avro_type *type) {
  struct slice name = json_string_of(json_member(type->definition, "logicalType"));
  if (!name.data) return;
  if (slice_equals_text(name, "decimal")) write_decimal(out, type);
  for (size_t i = 0; i < sizeof logical_types / sizeof *logical_types; i++) {
    if (slice_equals_text(name, logical_types[i].name) && type->kind == logical_types[i].kind &&
        (type->kind != AVRO_FIXED || type->size == logical_types[i].size))
      buffer_append_format(out, ",\"logical\":\"%s\"", logical_types[i].name);
  }
}

static size_t count_children(const struct avro_type *type) {
  switch (type->kind) {
    case AVRO_RECORD:
      return type->field_count;
    case AVRO_UNION:
      return type->branch_count;
    case AVRO_ENUM:
      return type->symbol_count;
    default:
      return 1;
  }
}

static void write_node(struct buffer *out, struct type_queue *queue, const struct avro_type *type,
                       const struct slice *field_name) {
  buffer_append_format(out, "{\"kind\":\"%s\"", avro_kind_names[type->kind]);
  if (field_name) {
    buffer_append_text(out, ",\"name\":");
    text_append_json_string(out, *field_name);
  }
  if (type->kind == AVRO_FIXED) {
    buffer_append_format(out, ",\"size\":%lld", (long long)type->size);
  } else if (type->kind >= AVRO_PRIMITIVES) {
    size_t count = count_children(type);
    buffer_append_format(out, ",\"first\":%zu,\"count\":%zu", type_queue_add(queue, type, count),
                         count);
  }
  write_logical_type(out, type);
  buffer_append_u8(out, '}');
}

static void write_children(struct buffer *out, struct type_queue *queue,
                           const struct avro_type *type) {
  for (size_t i = 0; i < count_children(type); i++) {
    buffer_append_u8(out, ',');
    if (type->kind == AVRO_ENUM)
      text_append_json_string(out, type->symbols[i]);
    else if (type->kind == AVRO_RECORD)
      write_node(out, queue, type->fields[i].type, &type->fields[i].name);
    else
      write_node(out, queue, type->kind == AVRO_UNION ? type->branches[i] : type->items, NULL);
  }
}

void avro_write_description(const struct schema *schema, struct buffer *out) {
  struct type_queue queue = {.end = 1};
  buffer_append_text(out, "{\"nodes\":[");
  write_node(out, &queue, ((const struct avro_schema *)schema)->top, NULL);
  for (const struct queued_type *entry = queue.first; entry; entry = entry->hh.next)
    write_children(out, &queue, entry->type);
  buffer_append_text(out, "]}");
  type_queue_release(&queue);
}
