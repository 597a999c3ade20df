/* The record filter `field`; docs/operations/monitoring.md has its syntax. The console translates
 * the parsed conditions to SQL/JSON paths (console/src/records/records_sql.ts). */
#ifndef PGCURSUS_HTTP_MANAGEMENT_FIELD_FILTER_H
#define PGCURSUS_HTTP_MANAGEMENT_FIELD_FILTER_H

#include "base/arena.h"
#include "base/buffer.h"
#include "base/slice.h"

enum { FIELD_MAX_CONDITIONS = 16, FIELD_MAX_DEPTH = 64 };

/* An operator is the set of the results of a comparison that it accepts. */
enum { FIELD_LESS = 1, FIELD_EQUAL = 2, FIELD_GREATER = 4 };

struct field_condition {
  bool follows_or;
  struct slice names[FIELD_MAX_DEPTH];
  size_t depth;
  const char *operator; /* NULL: the field must exist */
  unsigned accepted;
  struct slice value; /* without quotes and escapes */
  enum {
    FIELD_STRING,
    FIELD_NUMBER,
    FIELD_KEYWORD
  } kind; /* the keywords are true, false and null */
};

struct field_filter {
  struct field_condition conditions[FIELD_MAX_CONDITIONS];
  size_t count;
};

/* In this order, `and` is the minimum and `or` the maximum, as in SQL's three-valued logic. */
enum field_result {
  FIELD_NO_MATCH,
  FIELD_INCOMPARABLE, /* a field has another type than the value, such as text and a number */
  FIELD_MATCH,
};

/* field_parser.c. Fills a zeroed filter, which points into `text` and the arena. Returns NULL, or
 * why the text is invalid. */
const char *field_filter_parse(struct slice text, struct arena *arena, struct field_filter *filter)
    __attribute__((warn_unused_result));

/* `json` is a valid value without surrounding white space. */
enum field_result field_filter_apply(const struct field_filter *filter, struct slice json);

/* Whether the text is a JSON number without an exponent, as decimals and 64-bit integers are often
 * written in strings. With an exponent it is more likely to be a hexadecimal ID. */
bool field_is_decimal(struct slice text);

/* Appends the conditions as a JSON array. */
void field_filter_write(const struct field_filter *filter, struct buffer *out);

#endif
