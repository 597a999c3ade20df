/* The disk usage of the installation, as the SQL function storage_status() reports it. */
#ifndef PGCURSUS_CLUSTER_STORAGE_STATUS_H
#define PGCURSUS_CLUSTER_STORAGE_STATUS_H

#include <libpq-fe.h>
#include <stdint.h>

/* The select list that storage_status_read() expects. */
#define STORAGE_STATUS_COLUMNS "used_bytes, file_bytes, limit_bytes, state, summary"

enum storage_state { STORAGE_OK, STORAGE_NEAR_LIMIT, STORAGE_OVER_LIMIT, STORAGE_DISK_FULL };

struct storage_status {
  int64_t used_bytes;  /* what counts against the limit */
  int64_t file_bytes;  /* on disk */
  int64_t limit_bytes; /* the cluster's max_storage_bytes; 0: none */
  enum storage_state state;
  const char *state_name, *summary; /* owned by the result */
};

/* Reads the first row. STORAGE_STATUS_COLUMNS start at `column`. */
struct storage_status storage_status_read(const PGresult *rows, int column);

#endif
