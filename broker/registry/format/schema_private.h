/* What the languages of this folder share. Nobody else includes this. */
#ifndef PGCURSUS_REGISTRY_FORMAT_SCHEMA_PRIVATE_H
#define PGCURSUS_REGISTRY_FORMAT_SCHEMA_PRIVATE_H

#include "base/arena.h"
#include "registry/format/comparison.h"
#include "registry/format/schema.h"

/* What a parser works on: the text, and where to say what is wrong with it. */
struct schema_source {
  struct slice text;
  const struct schema_import *imports;
  size_t import_count;
  char *problem;
  size_t problem_size;
};

/* Begins the struct that a language has for its schemas. */
struct schema {
  const struct schema_language *language;
  struct arena arena;
  struct json_document *documents; /* JSON that the schema was made from, and views */
  unsigned containers;             /* objects and arrays in them */
};

struct schema_language {
  size_t size; /* of its struct */
  bool (*parse)(struct schema *schema, const struct schema_source *source);
  void (*write_normal)(const struct schema *schema, struct buffer *out);
  void (*write_serialized)(const struct schema *schema, struct buffer *out); /* or NULL */
  bool (*reads)(struct comparison *comparison);
};

extern const struct schema_language avro_language, json_schema_language, proto_language;

/* Says what is wrong. Returns false, which is what a parser returns then. */
bool schema_refuse(const struct schema_source *source, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* The same of an import, whose problem has been said. */
bool schema_refuse_import(const struct schema_source *source, struct slice name);

/* A name without its namespace or package, and these without the dot behind them. */
struct slice schema_simple_name(struct slice name);
struct slice schema_namespace(struct slice name);

#endif
