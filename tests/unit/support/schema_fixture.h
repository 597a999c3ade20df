/* Table-driven schema tests. In the texts ' stands for ", to keep JSON readable in C strings. */
#ifndef PGCURSUS_TESTS_SCHEMA_FIXTURE_H
#define PGCURSUS_TESTS_SCHEMA_FIXTURE_H

#include "registry/format/schema.h"

#define COUNT(table) (sizeof(table) / sizeof *(table))

struct reading_case {
  const char *rule, *reader, *writer;
  const char *reason; /* expected substring; NULL if compatible */
};

struct parsing_case {
  const char *rule, *text;
  const char *problem; /* expected substring; NULL if it parses and round-trips */
};

struct equality_case {
  const char *rule, *left, *right;
  bool are_equal; /* after normalization */
};

void check_reading(enum schema_type type, const struct reading_case *cases, size_t count);
void check_parsing(enum schema_type type, const struct parsing_case *cases, size_t count);
void check_equality(enum schema_type type, const struct equality_case *cases, size_t count);

/* Checks the pairs in tests/vectors/schemas.json, whose verdicts come from another registry. */
void check_vectors(enum schema_type type, const char *key);

/* Parses a schema, or fails the test. */
struct schema *parse_schema(enum schema_type type, const char *text,
                            const struct schema_import *imports, size_t import_count);

/* Returns a copy with ' replaced by ". The caller frees it. */
char *schema_quote(const char *text);

#endif
