/* Describes an Avro schema for decode_avro(), as {"nodes": [...]}. Node 0 is the schema's type.
 *
 * A node is {"kind"}, plus "name" for a record's field, "size" for a fixed, and "logical" and
 * "scale" for a valid logical type. Its children are the "count" nodes from index "first": fields,
 * branches, the type of the items, or enum symbols as strings. Nodes do not nest, so reading one
 * costs the same in a schema of any size. */
#include "base/text_json.h"
#include "registry/format/avro/avro.h"
#include "registry/format/type_queue.h"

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
  const struct avro_logical logical = avro_logical_of(type);
  if (logical.name) buffer_append_format(out, ",\"logical\":\"%s\"", logical.name);
  if (logical.meaning == AVRO_DECIMAL)
    buffer_append_format(out, ",\"scale\":%d", (int)logical.scale);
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
  write_node(out, &queue, avro_schema_of(schema)->top, NULL);
  for (const struct queued_type *entry = queue.first; entry; entry = entry->hh.next)
    write_children(out, &queue, entry->type);
  buffer_append_text(out, "]}");
  type_queue_release(&queue);
}
