/* Avro compatibility, following "Schema Resolution" in the Avro specification: can every value of
 * the writer's type be read as the reader's type? As in other registries, namespaces are ignored
 * because the encoded data does not contain them. */
#include "registry/format/avro/avro.h"
#include "registry/format/json_text.h"

static bool types_fit(struct comparison *comparison, const struct avro_type *reader,
                      const struct avro_type *writer);

/* Allowed promotions, by the writer's type. */
static const unsigned promotions[AVRO_KINDS] = {
    [AVRO_INT] = 1u << AVRO_LONG | 1u << AVRO_FLOAT | 1u << AVRO_DOUBLE,
    [AVRO_LONG] = 1u << AVRO_FLOAT | 1u << AVRO_DOUBLE,
    [AVRO_FLOAT] = 1u << AVRO_DOUBLE,
    [AVRO_BYTES] = 1u << AVRO_STRING,
    [AVRO_STRING] = 1u << AVRO_BYTES,
};

static bool is_alias(const struct slice *aliases, size_t count, struct slice name) {
  for (size_t i = 0; i < count; i++)
    if (slice_equals(aliases[i], name)) return true;
  return false;
}

static bool names_fit(const struct avro_type *reader, const struct avro_type *writer) {
  return slice_equals(schema_simple_name(reader->name), schema_simple_name(writer->name)) ||
         is_alias(reader->aliases, reader->alias_count, writer->name);
}

static bool field_fits(struct comparison *comparison, const struct avro_field *field,
                       const struct avro_type *writer) {
  const struct avro_field *source = name_index_find(&writer->field_index, field->name);
  for (size_t i = 0; i < field->alias_count; i++) {
    const struct avro_field *other = name_index_find(&writer->field_index, field->aliases[i]);
    if (source && other && source != other)
      return comparison_mismatch(comparison,
                                 "the writer's fields %.*s and %.*s both resolve to this field",
                                 SLICE_PRINT(source->name), SLICE_PRINT(other->name));
    if (other) source = other;
  }
  if (source) return types_fit(comparison, field->type, source->type);
  return field->is_default_valid ||
         comparison_mismatch(comparison,
                             "the reader's field has %s default, and the writer has no such field",
                             field->has_default ? "an invalid" : "no");
}

static bool records_fit(struct comparison *comparison, const void *reader_type,
                        const void *writer_type) {
  const struct avro_type *reader = reader_type;
  bool fits = true;
  for (size_t i = 0; i < reader->field_count && comparison_wants_more(comparison, fits); i++) {
    size_t mark = comparison_enter(comparison, ".", reader->fields[i].name);
    fits &= field_fits(comparison, &reader->fields[i], writer_type);
    comparison_leave(comparison, mark);
  }
  return fits;
}

static bool enums_fit(struct comparison *comparison, const struct avro_type *reader,
                      const struct avro_type *writer) {
  if (reader->has_default) return true;
  bool fits = true;
  for (size_t i = 0; i < writer->symbol_count; i++) {
    if (name_index_find(&reader->symbol_index, writer->symbols[i])) continue;
    fits = comparison_mismatch(comparison, "the reader's enum has no symbol %.*s and no default",
                               SLICE_PRINT(writer->symbols[i]));
  }
  return fits;
}

static bool named_fit(struct comparison *comparison, const struct avro_type *reader,
                      const struct avro_type *writer) {
  if (!names_fit(reader, writer))
    return comparison_mismatch(comparison,
                               "the writer's %s%.*s has a different name than the reader's %s%.*s",
                               AVRO_PRINT(writer), AVRO_PRINT(reader));
  switch (reader->kind) {
    case AVRO_RECORD:
      return comparison_once(comparison, reader, writer, records_fit);
    case AVRO_ENUM:
      return enums_fit(comparison, reader, writer);
    default:
      if (reader->size == writer->size) return true;
      return comparison_mismatch(comparison, "the writer's fixed has %lld bytes, the reader's %lld",
                                 (long long)writer->size, (long long)reader->size);
  }
}

/* Every branch of the writer must be readable. */
static bool writer_union_fits(struct comparison *comparison, const struct avro_type *reader,
                              const struct avro_type *writer) {
  bool fits = true;
  for (size_t i = 0; i < writer->branch_count; i++) {
    size_t mark = comparison_enter(comparison, "", slice_of(NULL, 0));
    fits &= types_fit(comparison, reader, writer->branches[i]);
    comparison_leave(comparison, mark);
  }
  return fits;
}

static bool any_branch_fits(struct comparison *comparison, const struct avro_type *reader,
                            const struct avro_type *writer) {
  for (size_t i = 0; i < reader->branch_count; i++)
    if (types_fit(comparison, reader->branches[i], writer)) return true;
  return false;
}

/* Any reader branch may match. The one with the same name is tried first, and supplies the error if
 * none matches. */
static bool reader_union_fits(struct comparison *comparison, const struct avro_type *reader,
                              const struct avro_type *writer) {
  const struct slice *name = name_index_find(&reader->branch_index, writer->name);
  const struct avro_type *meant = name ? reader->branches[name - reader->branch_names] : NULL;
  size_t mark = comparison_enter(comparison, "|", schema_simple_name(writer->name));
  comparison->silent++;
  bool fits = (meant && types_fit(comparison, meant, writer)) ||
              any_branch_fits(comparison, reader, writer);
  comparison->silent--;
  if (!fits && meant) fits = types_fit(comparison, meant, writer);
  comparison_leave(comparison, mark);
  if (fits || meant) return fits;
  return comparison_mismatch(comparison, "the reader's union has no branch for the writer's %s%.*s",
                             AVRO_PRINT(writer));
}

static bool items_fit(struct comparison *comparison, const struct avro_type *reader,
                      const struct avro_type *writer) {
  size_t mark =
      comparison_enter(comparison, reader->kind == AVRO_MAP ? "{}" : "[]", slice_of(NULL, 0));
  bool fits = types_fit(comparison, reader->items, writer->items);
  comparison_leave(comparison, mark);
  return fits;
}

static int64_t attribute_of(const struct avro_type *type, const char *name) {
  return json_object_get_int64(json_member(type->definition, name));
}

/* A reader with another logical type would misread the value, for example by a factor of 1,000.
 * Adding or removing a logical type is allowed. */
static bool logical_types_fit(struct comparison *comparison, const struct avro_type *reader,
                              const struct avro_type *writer) {
  struct slice read = json_string_of(json_member(reader->definition, "logicalType"));
  struct slice written = json_string_of(json_member(writer->definition, "logicalType"));
  if (!read.data || !written.data) return true;
  if (!slice_equals(read, written))
    return comparison_mismatch(comparison, "the writer's logical type %.*s cannot be read as %.*s",
                               SLICE_PRINT(written), SLICE_PRINT(read));
  if (!slice_equals_text(read, "decimal") ||
      (attribute_of(reader, "scale") == attribute_of(writer, "scale") &&
       attribute_of(reader, "precision") >= attribute_of(writer, "precision")))
    return true;
  return comparison_mismatch(comparison,
                             "the reader's decimal has another scale or a lower precision");
}

static bool types_fit(struct comparison *comparison, const struct avro_type *reader,
                      const struct avro_type *writer) {
  if (!comparison_step(comparison)) return false;
  if (writer->kind == AVRO_UNION) return writer_union_fits(comparison, reader, writer);
  if (reader->kind == AVRO_UNION) return reader_union_fits(comparison, reader, writer);
  if (!logical_types_fit(comparison, reader, writer)) return false;
  if (reader->kind != writer->kind) {
    if (promotions[writer->kind] & 1u << reader->kind) return true;
    return comparison_mismatch(comparison, "the writer's %s%.*s cannot be read as %s%.*s",
                               AVRO_PRINT(writer), AVRO_PRINT(reader));
  }
  if (reader->kind < AVRO_PRIMITIVES) return true;
  if (reader->kind == AVRO_ARRAY || reader->kind == AVRO_MAP)
    return items_fit(comparison, reader, writer);
  return named_fit(comparison, reader, writer);
}

bool avro_reads(struct comparison *comparison) {
  const struct avro_type *top = avro_schema_of(comparison->reader)->top;
  size_t mark = comparison_enter(comparison, "", schema_simple_name(top->name));
  bool fits = types_fit(comparison, top, avro_schema_of(comparison->writer)->top);
  comparison_leave(comparison, mark);
  return fits;
}
