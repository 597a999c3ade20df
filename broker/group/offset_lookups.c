#include "group/offset_lookups.h"

enum lookup_column { LOOKUP_NEXT_OFFSET, LOOKUP_LOG_START_OFFSET };

static void add_keys(const struct db_queue_item *item, struct db_array *keys) {
  const struct offset_lookup *lookup = container_of(item, struct offset_lookup, queued);
  db_array_add_bytes(&keys[0], lookup->group);
  db_array_add_int8(&keys[1], lookup->log_id);
  db_array_add_int4(&keys[2], lookup->partition);
}

static int64_t read_offset(const PGresult *rows, int row, int column) {
  return rows && !db_is_null(rows, row, column) ? db_get_int8(rows, row, column) : -1;
}

static void finish(struct db_queue_item *item, const struct control_result *result,
                   const PGresult *rows, int row) {
  struct offset_lookup *lookup = container_of(item, struct offset_lookup, queued);
  lookup->log_start_offset = read_offset(rows, row, LOOKUP_LOG_START_OFFSET);
  lookup->on_done(lookup, result->status, read_offset(rows, row, LOOKUP_NEXT_OFFSET), result->code);
}

static const struct db_lookup_kind kind = {
    .statement =
        {"committed_offsets",
         "SELECT next_offset, log_start_offset FROM pgcursus_internal.committed_offsets($1,$2,$3)",
         {DB_TEXT_ARRAY, DB_INT8_ARRAY, DB_INT4_ARRAY}},
    .key_types = {DB_TEXT, DB_INT8, DB_INT4},
    .key_count = 3,
    .max_batch = DB_LOOKUPS_MAX_BATCH,
    .warning = "could not read committed offsets",
    .add_keys = add_keys,
    .finish = finish,
};

struct db_lookups *offset_lookups_open(const struct database *database) {
  return db_lookups_open(database, &kind);
}

void offset_lookups_submit(struct db_lookups *lookups, struct offset_lookup *lookup) {
  db_lookups_submit(lookups, &lookup->queued, lookup->principal, lookup->deadline_us);
}
