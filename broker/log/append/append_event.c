/* Merging, encoding and result decoding for append_events(). Performs no I/O. Two events of one
 * stream must never share a call, because the second one's version could not be checked. */
#include <stdlib.h>

#include "base/memory.h"
#include "db/array.h"
#include "log/append/append_batch.h"

/* Size limit for a merged row. Stream reads fetch whole rows, and PostgreSQL applies TOAST above
 * about 2 KB. */
#define SHARED_ROW_BYTES 1536u

/* ------------------------------------------------------------------ merging */

/* An event with an id needs its own duplicate check, so it is not merged. */
static bool has_identity(const struct append_item *item) {
  return item->rows->arrays[COLUMN_EVENT_IDS].length != 0;
}

bool append_event_may_merge(struct append_item *const *row, unsigned count,
                            const struct append_item *item, size_t bytes) {
  const struct append_item *first = row[0];
  if (!append_item_is_event(first) || !append_item_is_event(item) ||
      first->log_id != item->log_id || first->partition != item->partition ||
      first->revision != item->revision || has_identity(first) || has_identity(item) ||
      bytes + item->rows->byte_count > SHARED_ROW_BYTES) {
    return false;
  }
  for (unsigned i = 0; i < count; i++) {
    if (slice_equals(row[i]->stream_key, item->stream_key)) return false;
  }
  return true;
}

/* ------------------------------------------------------------------ encoding */

static struct db_parameter array_parameter(const struct columns *columns, enum column column) {
  const struct buffer *array = &columns->arrays[column];
  return array->length ? db_bytes(buffer_slice(array)) : db_null();
}

/* Returns whether any item has an append ID, or names the one that it follows. */
static bool list_append_ids(struct append_row *row, struct append_item *const *items) {
  bool is_needed = false;
  db_array_begin(&row->append_ids, DB_INT8);
  db_array_begin(&row->follows, DB_INT8);
  for (unsigned i = 0; i < row->item_count; i++) {
    db_array_add_int8(&row->append_ids, items[i]->append_id);
    db_array_add_int8(&row->follows, items[i]->has_follows ? items[i]->follows : -1);
    is_needed = is_needed || items[i]->append_id || items[i]->has_follows;
  }
  return is_needed;
}

void append_event_encode(struct append_row *row, struct append_item *const *items,
                         int min_insync_replicas) {
  const struct append_item *item = items[0];
  static const enum column arrays[] = {
      COLUMN_KEYS,        COLUMN_AGGREGATE_VERSIONS, COLUMN_PAYLOADS,
      COLUMN_EVENT_TYPES, COLUMN_SCHEMA_VERSIONS,    COLUMN_METADATA,
      COLUMN_EVENT_IDS,   COLUMN_PAYLOAD_DIGESTS};
  struct columns *columns = row->columns;
  columns_finish(columns);
  struct db_parameter *p = row->parameters;
  union db_scalar *s = row->scalars;
  *p++ = db_int8(s++, item->log_id);
  *p++ = db_int8(s++, item->revision);
  *p++ = db_int4(s++, item->partition);
  *p++ = db_bool(s++, item->wait_for_replicas);
  *p++ = db_int4(s++, min_insync_replicas);
  for (size_t i = 0; i < sizeof arrays / sizeof *arrays; i++) {
    *p++ = array_parameter(columns, arrays[i]);
  }
  if (has_identity(item)) {
    *p++ = db_bytes(buffer_slice(&columns->producer_id));
    *p++ = db_int8(s++, columns->producer_epoch);
    *p++ = db_int8(s++, columns->first_sequence);
  } else {
    for (int i = 0; i < 3; i++) *p++ = db_null();
  }
  *p++ = array_parameter(columns, COLUMN_TIMESTAMPS);
  bool has_append_ids = list_append_ids(row, items);
  *p++ = has_append_ids ? db_array_parameter(&row->append_ids) : db_null();
  *p++ = has_append_ids ? db_array_parameter(&row->follows) : db_null();
}

/* ------------------------------------------------------------------ results */

enum { COLUMN_EVENT_STATUSES = 7, COLUMN_EVENT_VALUES = 8 };

bool append_event_read_results(struct append_row *row, const PGresult *result) {
  if (db_is_null(result, 0, COLUMN_EVENT_STATUSES)) return true;
  struct cursor statuses, values;
  if (db_array_open(&statuses, db_get_bytes(result, 0, COLUMN_EVENT_STATUSES)) != row->item_count ||
      db_array_open(&values, db_get_bytes(result, 0, COLUMN_EVENT_VALUES)) != row->item_count) {
    return false;
  }
  row->event_results = memory_allocate_zeroed(row->item_count, sizeof *row->event_results);
  for (unsigned i = 0; i < row->item_count; i++) {
    row->event_results[i].status = append_status_of_label(db_array_next(&statuses));
    row->event_results[i].value = db_array_next_int8(&values);
  }
  if (cursor_is_finished(&statuses) && cursor_is_finished(&values)) return true;
  free(row->event_results);
  row->event_results = NULL;
  return false;
}

struct append_result append_event_result(const struct event_result *event) {
  return (struct append_result){
      .status = event->status, .last_offset = event->value, .current = event->value, .reason = ""};
}
