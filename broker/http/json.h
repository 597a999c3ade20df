/* Converts query results to JSON, with one member per column. */
#ifndef PGCURSUS_HTTP_JSON_H
#define PGCURSUS_HTTP_JSON_H

#include <libpq-fe.h>

#include "base/buffer.h"

struct json_object;

/* Appends one value of a row. */
void json_append_column(struct buffer *out, const PGresult *rows, int row, int column);

/* Appends a time as a UTC string with milliseconds. */
void json_append_time(struct buffer *out, int64_t unix_us);

/* Appends a number, or null for NAN (unknown). */
void json_append_number(struct buffer *out, double value);

/* Appends a row as an object. Timestamps become UTC strings and json columns are copied
 * verbatim. */
void json_append_row(struct buffer *out, const PGresult *rows, int row);

/* Appends `"name":` and an array of all rows. */
void json_append_rows(struct buffer *out, const char *name, const PGresult *rows);

/* Appends a serialized value and frees it. */
void json_append_value(struct buffer *out, struct json_object *value);

#endif
