/* Schemas of records: whether a text is one, which texts mean the same, and whether what was
 * written with one can be read with another. The rules of comparing are those that users of schema
 * registries know.
 *
 * Pure functions over bytes, for any thread. A text may be anything that somebody sends: its size
 * and depth, and the work that a comparison may take, are bounded. */
#ifndef PGCURSUS_REGISTRY_FORMAT_SCHEMA_H
#define PGCURSUS_REGISTRY_FORMAT_SCHEMA_H

#include <stdbool.h>
#include <stddef.h>

#include "base/buffer.h"
#include "base/slice.h"

enum schema_type { SCHEMA_AVRO, SCHEMA_JSON, SCHEMA_PROTOBUF };

/* What a text and its imports may have together. */
#define SCHEMA_MAX_BYTES ((size_t)1 << 20)
#define SCHEMA_MAX_IMPORTS 1000

/* What a schema refers to, by the name that it uses: a full name in Avro, the URI of a $ref in JSON
 * Schema, the path of an import in Protobuf. Those that imports refer to belong to the list, too;
 * its order does not matter. */
struct schema_import {
  struct slice name, text;
};

struct schema;

/* NULL: it is none, and `problem` says why, in a sentence for the person who wrote it. Nothing of
 * the arguments is needed afterwards. */
struct schema *schema_parse(enum schema_type type, struct slice text,
                            const struct schema_import *imports, size_t import_count, char *problem,
                            size_t problem_size) __attribute__((warn_unused_result));

void schema_free(struct schema *schema);

/* Appends a text that parses to the same schema. Texts that differ only in what their language
 * calls insignificant (spaces, comments, the order of JSON's members and of Protobuf's fields, ways
 * to write a name) give the same. What users see or what code is generated from counts:
 * documentation, defaults, aliases, logical types, options. Imports are named as the text names
 * them, and their own texts left out: who looks for an equal schema compares what the names stand
 * for as well. */
void schema_write_normal(const struct schema *schema, struct buffer *out);

/* Appends a Protobuf schema as a FileDescriptorProto in base64. Some serialisers send schemas in
 * that form, which schema_parse() takes as well, and ask for it. Options that no import defines are
 * left out. Nothing for other languages. */
void schema_write_serialized(const struct schema *schema, struct buffer *out);

/* True: all that was written with `writer` can be read with `reader`. Otherwise appends a line
 * for each reason (for the first of them, if there are many). */
bool schema_reads(const struct schema *reader, const struct schema *writer, struct buffer *reasons)
    __attribute__((warn_unused_result));

#endif
