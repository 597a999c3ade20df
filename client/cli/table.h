/* Tabular output: aligned text, or JSON lines with --json.
 *
 * Both use the same columns. A JSON key is the column title in lower case, with underscores for
 * spaces. */
#ifndef PGCURSUS_CLI_TABLE_H
#define PGCURSUS_CLI_TABLE_H

#include <stddef.h>
#include <stdint.h>

#include "base/buffer.h"
#include "cli.h"

enum table_kind {
  TABLE_TEXT,
  TABLE_FIRST_LINE, /* text, of which only the first line is kept */
  TABLE_NUMBER,     /* right-aligned */
  TABLE_FLAG,       /* "true" or "false"; displayed as yes or no */
  TABLE_LIST,       /* comma-separated; an array in JSON */
};

struct table_column {
  const char *title; /* "LAST HEARTBEAT" */
  enum table_kind kind;
};

#define TABLE_TITLE 64

struct table {
  const struct table_column *columns;
  size_t column_count;
  char **cells; /* row-major; NULL: no value */
  size_t cell_count, room;
};

#define TABLE(columns_) \
  { .columns = (columns_), .column_count = sizeof(columns_) / sizeof *(columns_) }

/* Appends a copy of the next cell. NULL, or "" in a non-text column, is printed as `-` or null. */
void table_add(struct table *table, const char *text);
void table_add_bytes(struct table *table, struct pgcursus_bytes text);
void table_add_number(struct table *table, int64_t number);
void table_add_format(struct table *table, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Appends a row from a response "OK name=value ...", matching fields to columns by name. */
void table_add_response(struct table *table, struct pgcursus_bytes response);

/* Prints the rows as text or JSON and frees them. Returns the exit status. */
int table_print(struct table *table, const struct cli *cli) __attribute__((warn_unused_result));

/* Like table_print(), but text output has one line per column. */
int table_print_properties(struct table *table, const struct cli *cli)
    __attribute__((warn_unused_result));

/* Prints comma-separated names one per line, or as single-member objects with --json. */
int table_print_names(const struct cli *cli, const char *title, struct slice names)
    __attribute__((warn_unused_result));

/* These append the rows to `out`, as text or as one JSON array. */
void table_write(const struct table *table, bool is_bold, struct buffer *out);
void table_write_array(const struct table *table, struct buffer *out);

/* Replaces control characters with spaces, in place. Other clients choose names and messages, which
 * must not control the terminal. Tables and messages on stderr do this by themselves. */
void table_make_printable(uint8_t *text, size_t length);

/* Prints a line on stdout, without control characters. */
void table_print_line(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Frees the rows and keeps the columns. */
void table_clear(struct table *table);

#endif
