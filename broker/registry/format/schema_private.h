/* Internal interface of the schema formats. Do not include it outside this folder. */
#ifndef PGCURSUS_REGISTRY_FORMAT_SCHEMA_PRIVATE_H
#define PGCURSUS_REGISTRY_FORMAT_SCHEMA_PRIVATE_H

#include "base/arena.h"
#include "base/container_of.h"
#include "registry/format/comparison.h"
#include "registry/format/conversion.h"
#include "registry/format/schema.h"

/* A parser's input and error buffer. */
struct schema_source {
  struct slice text;
  const struct schema_import *imports;
  size_t import_count;
  char *problem;
  size_t problem_size;
};

/* The first member of each format's schema struct. */
struct schema {
  const struct schema_language *language;
  struct arena arena; /* a parser fails once it is full; schema_parse() supplies the message */
  struct json_document *documents; /* parsed JSON that the schema points into */
  unsigned containers;             /* objects and arrays in them */
  size_t json_bytes;               /* their estimated memory */
  const char *defect;              /* see schema_defect() */
};

struct schema_language {
  size_t size; /* of the format's schema struct */
  bool (*parse)(struct schema *schema, const struct schema_source *source);
  void (*write_normal)(const struct schema *schema, struct buffer *out);
  void (*write_unsorted)(const struct schema *schema, struct buffer *out);    /* or NULL */
  void (*write_serialized)(const struct schema *schema, struct buffer *out);  /* or NULL */
  void (*write_description)(const struct schema *schema, struct buffer *out); /* or NULL */
  bool (*reads)(struct comparison *comparison);
  /* See payload.h. `json` is valid and has no surrounding white space. */
  bool (*decode)(struct conversion *conversion, const struct payload *payload);
  bool (*encode)(struct conversion *conversion, struct slice message, struct slice json);
};

extern const struct schema_language avro_language, json_schema_language, proto_language;

/* Records a parse error. Always returns false. */
bool schema_error(const struct schema_source *source, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Prefixes the recorded error with the import's name. Always returns false. */
bool schema_import_error(const struct schema_source *source, struct slice name);

/* These split a dotted name at its last dot: "a.b.C" has the simple name "C" and the scope
 * "a.b". */
struct slice schema_simple_name(struct slice name);
struct slice schema_namespace(struct slice name);

#endif
