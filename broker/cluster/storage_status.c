#include "cluster/storage_status.h"

#include <string.h>

#include "db/values.h"

enum { USED_BYTES, FILE_BYTES, LIMIT_BYTES, STATE, SUMMARY };

struct storage_status storage_status_read(const PGresult *rows, int column) {
  static const char *const names[] = {[STORAGE_OK] = "ok",
                                      [STORAGE_NEAR_LIMIT] = "near_limit",
                                      [STORAGE_OVER_LIMIT] = "over_limit",
                                      [STORAGE_DISK_FULL] = "disk_full"};
  struct storage_status status = {.used_bytes = db_get_int8(rows, 0, column + USED_BYTES),
                                  .file_bytes = db_get_int8(rows, 0, column + FILE_BYTES),
                                  .limit_bytes = db_get_int8(rows, 0, column + LIMIT_BYTES),
                                  .state_name = PQgetvalue(rows, 0, column + STATE),
                                  .summary = PQgetvalue(rows, 0, column + SUMMARY)};
  for (enum storage_state state = STORAGE_OK; state <= STORAGE_DISK_FULL; state++) {
    if (strcmp(status.state_name, names[state]) == 0) status.state = state;
  }
  return status;
}
