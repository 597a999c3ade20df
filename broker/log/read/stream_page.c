#include "log/read/stream_page.h"

#include "db/array.h"
#include "db/control.h"

CONTROL_STATEMENT(
    stream_page_statement,
    .base.sql =
        "SELECT head_version, partition, snapshot_version, snapshot_payload, first_version,"
        " last_version, next_bytes, next_offset, event_count, versions, offsets, payloads,"
        " producer_ids, producer_epochs, sequences, event_types, schema_versions, metadata,"
        " event_ids, payload_digests, timestamps, append_id, anchor_id FROM "
        "pgcursus_internal.read_stream_page($1,$2,$3,$4,$5,$6,$7,$8,$9,$10)",
    .base.types = {DB_INT8, DB_BYTEA, DB_INT8, DB_INT8, DB_BOOL, DB_INT8, DB_INT8, DB_INT4, DB_INT8,
                   DB_INT8},
    .isolation = CONTROL_SNAPSHOT, .is_read_only = true, .returns_values = true);

enum stream_page_column {
  STREAM_PAGE_HEAD_VERSION,
  STREAM_PAGE_PARTITION,
  STREAM_PAGE_SNAPSHOT_VERSION,
  STREAM_PAGE_SNAPSHOT_PAYLOAD,
  STREAM_PAGE_FIRST_VERSION,
  STREAM_PAGE_LAST_VERSION,
  STREAM_PAGE_NEXT_BYTES,
  STREAM_PAGE_NEXT_OFFSET,
  STREAM_PAGE_EVENT_COUNT,
  STREAM_PAGE_VERSIONS, /* arrays from here on */
  STREAM_PAGE_OFFSETS,
  STREAM_PAGE_PAYLOADS,
  STREAM_PAGE_PRODUCER_IDS,
  STREAM_PAGE_PRODUCER_EPOCHS,
  STREAM_PAGE_SEQUENCES,
  STREAM_PAGE_EVENT_TYPES,
  STREAM_PAGE_SCHEMA_VERSIONS,
  STREAM_PAGE_METADATA,
  STREAM_PAGE_EVENT_IDS,
  STREAM_PAGE_PAYLOAD_DIGESTS,
  STREAM_PAGE_TIMESTAMPS,
  STREAM_PAGE_APPEND_ID, /* no arrays from here on */
  STREAM_PAGE_ANCHOR_ID,
};

/* A single-element array stands for consecutive numbers from that element on. */
static bool is_run(struct slice numbers, int64_t *first) {
  struct cursor cursor;
  if (db_array_open(&cursor, numbers) != 1) return false;
  *first = db_array_next_int8(&cursor);
  return true;
}

/* False if the row is corrupt. */
static bool read_events(const PGresult *result, int row, struct stream_page *page) {
  static const struct {
    enum column column;
    enum stream_page_column from;
  } arrays[] = {
      {COLUMN_PAYLOADS, STREAM_PAGE_PAYLOADS},
      {COLUMN_SEQUENCES, STREAM_PAGE_SEQUENCES},
      {COLUMN_PRODUCER_IDS, STREAM_PAGE_PRODUCER_IDS},
      {COLUMN_PRODUCER_EPOCHS, STREAM_PAGE_PRODUCER_EPOCHS},
      {COLUMN_EVENT_TYPES, STREAM_PAGE_EVENT_TYPES},
      {COLUMN_SCHEMA_VERSIONS, STREAM_PAGE_SCHEMA_VERSIONS},
      {COLUMN_METADATA, STREAM_PAGE_METADATA},
      {COLUMN_EVENT_IDS, STREAM_PAGE_EVENT_IDS},
      {COLUMN_PAYLOAD_DIGESTS, STREAM_PAGE_PAYLOAD_DIGESTS},
      {COLUMN_TIMESTAMPS, STREAM_PAGE_TIMESTAMPS},
  };
  struct stream_row *events = &page->rows[page->row_count++];
  struct log_batch *batch = &events->events;
  batch->record_count = (uint32_t)db_get_int4(result, row, STREAM_PAGE_EVENT_COUNT);
  page->event_count += batch->record_count;
  for (size_t i = 0; i < sizeof arrays / sizeof *arrays; i++) {
    struct slice column = db_get_bytes(result, row, (int)arrays[i].from);
    batch->columns[arrays[i].column] = column;
    page->size += column.length;
  }
  struct slice versions = db_get_bytes(result, row, STREAM_PAGE_VERSIONS);
  struct slice offsets = db_get_bytes(result, row, STREAM_PAGE_OFFSETS);
  page->size += versions.length + offsets.length;
  if (!is_run(versions, &events->first_version)) {
    batch->columns[COLUMN_AGGREGATE_VERSIONS] = versions;
  }
  if (is_run(offsets, &batch->base_offset)) {
    batch->last_offset = batch->base_offset + batch->record_count - 1;
  } else {
    batch->offsets = offsets;
  }
  return log_batch_is_valid(batch);
}

bool stream_page_read(const PGresult *result, struct arena *arena, struct stream_page *page) {
  *page = (struct stream_page){.partition = -1};
  int rows = PQntuples(result);
  if (rows < 1) return false;
  page->head_version = db_get_int8(result, 0, STREAM_PAGE_HEAD_VERSION);
  if (!db_is_null(result, 0, STREAM_PAGE_PARTITION)) {
    page->partition = db_get_int4(result, 0, STREAM_PAGE_PARTITION);
  }
  page->has_snapshot = !db_is_null(result, 0, STREAM_PAGE_SNAPSHOT_VERSION);
  page->snapshot_version = db_get_int8(result, 0, STREAM_PAGE_SNAPSHOT_VERSION);
  page->snapshot_payload = db_get_bytes(result, 0, STREAM_PAGE_SNAPSHOT_PAYLOAD);
  page->first_version = db_get_int8(result, 0, STREAM_PAGE_FIRST_VERSION);
  page->last_version = db_get_int8(result, 0, STREAM_PAGE_LAST_VERSION);
  page->append_id = db_get_int8(result, 0, STREAM_PAGE_APPEND_ID);
  page->anchor_id = db_get_int8(result, 0, STREAM_PAGE_ANCHOR_ID);
  page->next_bytes = db_get_int8(result, 0, STREAM_PAGE_NEXT_BYTES);
  page->next_offset = db_get_int8(result, 0, STREAM_PAGE_NEXT_OFFSET);
  page->rows = arena_try_allocate_zeroed(arena, array_bytes((size_t)rows, sizeof *page->rows));
  if (page->rows == NULL) return false;
  for (int row = 0; row < rows; row++) {
    if (db_get_int4(result, row, STREAM_PAGE_EVENT_COUNT) == 0) continue;
    if (!read_events(result, row, page)) return false;
  }
  return true;
}

void stream_page_begin(struct stream_page_iterator *iterator, const struct stream_page *page) {
  *iterator = (struct stream_page_iterator){.page = page};
}

bool stream_page_next(struct stream_page_iterator *iterator, struct log_record *record) {
  while (iterator->next_row == 0 || !batch_iterator_next(&iterator->events, record)) {
    if (iterator->next_row == iterator->page->row_count) return false;
    const struct stream_row *row = &iterator->page->rows[iterator->next_row++];
    iterator->next_version = row->first_version;
    batch_iterator_begin(&iterator->events, &row->events);
  }
  if (iterator->events.batch->columns[COLUMN_AGGREGATE_VERSIONS].length == 0) {
    record->aggregate_version = iterator->next_version++;
  }
  return true;
}
