/* The only place in the tests that knows the columns of a fetch. */
#include "fetch_fixture.h"

#include "db_fixture.h"
#include "log_fixture.h"

enum { FETCH_COLUMNS = 42 };

PGresult *fetch_rows(void) {
  return db_fixture_result(FETCH_COLUMNS);
}

void fetch_set_bounds(PGresult *rows, int row, int64_t earliest, int64_t stable, int64_t end) {
  db_fixture_set_bool(rows, row, 0, true);
  db_fixture_set_int8(rows, row, 1, earliest);
  db_fixture_set_int8(rows, row, 40, earliest); /* the local log start offset */
  db_fixture_set_int8(rows, row, 2, end);
  db_fixture_set_int8(rows, row, 3, stable);
  db_fixture_set_int8(rows, row, 32, end);
  db_fixture_set_int8(rows, row, 34, INT64_MAX);
}

void fetch_set_batch(PGresult *rows, int row, enum batch_kind kind, const char *state, int64_t base,
                     unsigned records, size_t size) {
  struct columns *columns = row_of_size(records, size);
  db_fixture_set_int8(rows, row, 4, base);
  db_fixture_set_int8(rows, row, 5, base + records - 1);
  db_fixture_set_int4(rows, row, 6, (int32_t)records);
  db_fixture_set_int8(rows, row, 7, 0);
  db_fixture_set_int2(rows, row, 8, (int16_t)kind);
  db_fixture_set_bytes(rows, row, 18, buffer_slice(&columns->arrays[COLUMN_PAYLOADS]));
  columns_free(columns);
  if (state == NULL) return;
  db_fixture_set_int8(rows, row, 13, 7);
  db_fixture_set_bytes(rows, row, 14, slice_text(state));
  db_fixture_set_bytes(rows, row, 15, slice_text("tx"));
}

PGresult *empty_fetch(int64_t earliest, int64_t end) {
  PGresult *rows = fetch_rows();
  fetch_set_bounds(rows, 0, earliest, end, end);
  return rows;
}

PGresult *batches(int64_t base, unsigned count, unsigned records, size_t size, int64_t end) {
  PGresult *rows = fetch_rows();
  for (unsigned i = 0; i < count; i++) {
    fetch_set_bounds(rows, (int)i, 0, end, end);
    fetch_set_batch(rows, (int)i, BATCH_DATA, NULL, base + i * records, records, size);
  }
  return rows;
}
