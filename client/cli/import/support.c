/* Helpers of the import's steps. See import.h. */
#include <inttypes.h>
#include <stdarg.h>

#include "base/crc32c.h"
#include "database.h"
#include "import/import.h"

bool import_selects(const struct import_selection *selection, const char *name) {
  return regexec(&selection->include, name, 0, NULL, 0) == 0 &&
         regexec(&selection->exclude, name, 0, NULL, 0) != 0;
}

void import_report_once(struct import *import, bool is_warning, const char *format, ...) {
  char text[2000];
  va_list arguments;
  va_start(arguments, format);
  vsnprintf(text, sizeof text, format, arguments);
  va_end(arguments);
  if (json_object_object_get_ex(import->reported, text, NULL)) return;
  json_object_object_add(import->reported, text, NULL);
  if (is_warning) {
    (void)cli_error("warning: %s", text);
  } else {
    cli_notice(import->cli, "%s", text);
  }
}

const char *import_text_of(struct json_object *object, const char *name) {
  const char *text = json_object_get_string(json_object_object_get(object, name));
  return text ? text : "";
}

/* ---- statements ------------------------------------------------------------------------------ */

const char *import_format_number(char text[static 24], int64_t number) {
  snprintf(text, 24, "%" PRId64, number);
  return text;
}

int import_take_result(struct import *import, PGresult *result, PGresult **rows) {
  ExecStatusType outcome = PQresultStatus(result);
  bool is_done = outcome == PGRES_TUPLES_OK || outcome == PGRES_COMMAND_OK;
  int status = is_done ? EXIT_DONE : database_report(import->database, result);
  if (rows) *rows = is_done ? result : NULL;
  if (!rows || !is_done) PQclear(result);
  return status;
}

int import_query(struct import *import, PGresult **result, const char *sql, int count,
                 const char *const values[]) {
  return import_take_result(
      import, database_change(import->database, sql, count, values, NULL, NULL), result);
}

int import_begin(struct import *import) {
  return import_query(import, NULL, "BEGIN", 0, NULL);
}

int import_end(struct import *import, int status) {
  if (status == EXIT_DONE && !import->options.dry_run) {
    return import_query(import, NULL, "COMMIT", 0, NULL);
  }
  PQclear(PQexec(import->database, "ROLLBACK"));
  return status;
}

/* ---- digests --------------------------------------------------------------------------------- */

static uint64_t mix(uint64_t hash, uint64_t value) {
  hash = (hash ^ value) * 0x9E3779B97F4A7C15u;
  return hash ^ (hash >> 32);
}

static uint64_t mix_bytes(uint64_t hash, struct slice bytes) {
  return mix(hash, bytes.data ? (uint64_t)bytes.length << 32 | crc32c(bytes) : UINT64_MAX);
}

int64_t import_digest(const struct log_record *record) {
  uint64_t hash = mix(mix(1, (uint64_t)record->offset), (uint64_t)record->timestamp);
  hash = mix_bytes(mix_bytes(hash, record->key), record->payload);
  return (int64_t)(record->headers.length ? mix_bytes(hash, record->headers) : hash);
}
