/* Conversion is driven by the column type OIDs in the result. */
#include "http/json.h"

#include <json-c/json.h>
#include <math.h>

#include "base/text_json.h"
#include "base/timestamp.h"
#include "db/values.h"

#define TYPE_JSON 114

void json_append_time(struct buffer *out, int64_t unix_us) {
  int64_t unix_ms = unix_us / 1000 - (unix_us % 1000 < 0); /* rounded down, also before 1970 */
  char text[TIMESTAMP_SIZE];
  buffer_append_format(out, "\"%s\"", timestamp_format(text, unix_ms, TIMESTAMP_MS));
}

/* Infinite timestamps become null. */
static void append_time(struct buffer *out, int64_t unix_us) {
  if (unix_us == INT64_MIN || unix_us == INT64_MAX) {
    buffer_append_text(out, "null");
  } else {
    json_append_time(out, unix_us);
  }
}

void json_append_column(struct buffer *out, const PGresult *rows, int row, int column) {
  if (db_is_null(rows, row, column)) {
    buffer_append_text(out, "null");
    return;
  }
  switch (PQftype(rows, column)) {
    case DB_BOOL:
      buffer_append_text(out, db_get_bool(rows, row, column) ? "true" : "false");
      break;
    case DB_INT4:
      buffer_append_format(out, "%d", db_get_int4(rows, row, column));
      break;
    case DB_INT8:
      buffer_append_format(out, "%lld", (long long)db_get_int8(rows, row, column));
      break;
    case DB_TIMESTAMPTZ:
      append_time(out, db_get_time(rows, row, column));
      break;
    case TYPE_JSON:
      buffer_append_slice(out, db_get_bytes(rows, row, column));
      break;
    default:
      text_append_json_string(out, db_get_bytes(rows, row, column));
  }
}

void json_append_number(struct buffer *out, double value) {
  if (isnan(value)) {
    buffer_append_text(out, "null");
  } else {
    buffer_append_format(out, "%.15g", value);
  }
}

void json_append_row(struct buffer *out, const PGresult *rows, int row) {
  buffer_append_u8(out, '{');
  for (int column = 0; column < PQnfields(rows); column++) {
    if (column) buffer_append_u8(out, ',');
    text_append_json_string(out, slice_text(PQfname(rows, column)));
    buffer_append_u8(out, ':');
    json_append_column(out, rows, row, column);
  }
  buffer_append_u8(out, '}');
}

void json_append_rows(struct buffer *out, const char *name, const PGresult *rows) {
  text_append_json_string(out, slice_text(name));
  buffer_append_text(out, ":[");
  for (int row = 0; row < PQntuples(rows); row++) {
    if (row) buffer_append_u8(out, ',');
    json_append_row(out, rows, row);
  }
  buffer_append_u8(out, ']');
}

void json_append_value(struct buffer *out, struct json_object *value) {
  buffer_append_text(out, json_object_to_json_string_ext(
                              value, JSON_C_TO_STRING_PLAIN | JSON_C_TO_STRING_NOSLASHESCAPE));
  json_object_put(value);
}
