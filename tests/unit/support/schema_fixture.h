/* Tables of rules for schemas, one a language. In texts a ' stands for a ", so that JSON can be
 * read in them. */
#ifndef PGCURSUS_TESTS_SCHEMA_FIXTURE_H
#define PGCURSUS_TESTS_SCHEMA_FIXTURE_H

#include "registry/format/schema.h"

#define COUNT(table) (sizeof(table) / sizeof *(table))

struct reading_case {
  const char *rule, *reader, *writer;
  const char *reason; /* what a reason must hold; NULL: it can be read */
};

struct parsing_case {
  const char *rule, *text;
  const char *problem; /* what it must hold; NULL: it parses, and its normal form to itself */
};

struct equality_case {
  const char *rule, *left, *right;
  bool are_equal; /* in their normal forms */
};

void check_reading(enum schema_type type, const struct reading_case *cases, size_t count);
void check_parsing(enum schema_type type, const struct parsing_case *cases, size_t count);
void check_equality(enum schema_type type, const struct equality_case *cases, size_t count);

/* Pairs from tests/vectors/schemas.json, with the verdicts of another registry. */
void check_vectors(enum schema_type type, const char *key);

/* A text that must parse; the name of an import and its text may come with it. */
struct schema *parse_schema(enum schema_type type, const char *text,
                            const struct schema_import *imports, size_t import_count);

/* With ' as ". Release with free(). */
char *schema_quote(const char *text);

#endif
