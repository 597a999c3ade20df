/* Copies records: collects them into rows, and stores the rows of several partitions in one short
 * transaction. See import.h. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/memory.h"
#include "database.h"
#include "db/array.h"
#include "import/import.h"
#include "log/packed_row.h"

/* Limits of a transaction. Each of its changes may lock a partition. */
#define FLUSH_BYTES (8u << 20)
#define FLUSH_CHANGES 200u
/* A row has one append time, so its records should be of about the same age. */
#define ROW_SPAN_MS 60000

struct row {
  struct row *next;
  struct columns *columns;
  struct db_array offset_deltas;
  int64_t base_offset, last_offset;
  int64_t opened_ms; /* the partition's greatest timestamp at the first record */
  bool is_stamped;
};

/* The changes of a partition that are not stored yet. */
struct pending {
  struct import_partition *partition;
  struct row *first, *last;
  int64_t end_offset; /* the log end offset after them */
  int64_t last_digest;
  int64_t greatest_ms; /* of the timestamps so far */
  bool is_changed;
};

struct copy {
  struct import *import;
  struct pending *pending; /* in the order of the import's partitions, which is its lock order */
  size_t count;
  size_t bytes;
  unsigned changes;
};

/* ---- storing --------------------------------------------------------------------------------- */

static int store_packed_row(struct import *import, const struct import_partition *partition,
                            const struct row *row) {
  enum { TEXT_COUNT = 9, COUNT = 12 };
  const struct columns *columns = row->columns;
  const struct buffer *binary[COUNT - TEXT_COUNT] = {&columns->run_timestamps.bytes,
                                                     &columns->run_starts.bytes, &columns->packed};
  const char *values[COUNT] = {
      IMPORT_NUMBER(partition->topic->log_id), IMPORT_NUMBER(partition->number),
      IMPORT_NUMBER(row->base_offset),         IMPORT_NUMBER((int64_t)columns->packed.length),
      IMPORT_NUMBER(columns->max_timestamp),   row->is_stamped ? "true" : "false",
      IMPORT_NUMBER(columns->record_count),    IMPORT_NUMBER(columns->packed_base_timestamp),
      IMPORT_NUMBER(columns->compression)};
  int lengths[COUNT] = {0}, formats[COUNT] = {0};
  for (int i = TEXT_COUNT; i < COUNT; i++) {
    values[i] = (const char *)binary[i - TEXT_COUNT]->data;
    lengths[i] = (int)binary[i - TEXT_COUNT]->length;
    formats[i] = 1;
  }
  PGresult *result = database_change(
      import->database,
      "SELECT pgcursus_internal.append_at($1,$2,$3,NULL,$4,$5,$6,NULL,NULL,$10, "
      "_timestamp_starts => $11, _packed => $12, _packed_count => $7, _packed_timestamp => $8, "
      "_compression => $9)",
      COUNT, values, lengths, formats);
  return import_take_result(import, result, NULL);
}

static int store_row(struct import *import, const struct import_partition *partition,
                     struct row *row) {
  enum { TEXT_COUNT = 6, COUNT = 15 };
  static const enum column stored[COUNT - TEXT_COUNT - 1] = {
      COLUMN_PAYLOADS,           COLUMN_KEYS,
      COLUMN_TIMESTAMPS,         COLUMN_HEADERS,
      COLUMN_EVENT_TYPES,        COLUMN_SCHEMA_VERSIONS,
      COLUMN_AGGREGATE_VERSIONS, COLUMN_METADATA};
  struct columns *columns = row->columns;
  bool is_dense = row->last_offset - row->base_offset + 1 == columns->record_count;
  if (partition->topic->is_packed && is_dense && packed_row_is_packable(columns)) {
    packed_row_pack(columns, (struct compression_choice){.codec = partition->topic->codec});
  }
  if (columns->is_packed) return store_packed_row(import, partition, row);
  columns_finish(columns);
  const char *values[COUNT] = {
      IMPORT_NUMBER(partition->topic->log_id), IMPORT_NUMBER(partition->number),
      IMPORT_NUMBER(row->base_offset),         IMPORT_NUMBER((int64_t)columns->byte_count),
      IMPORT_NUMBER(columns->max_timestamp),   row->is_stamped ? "true" : "false"};
  int lengths[COUNT] = {0}, formats[COUNT] = {0};
  if (is_dense) db_array_release(&row->offset_deltas);
  for (int i = TEXT_COUNT; i < COUNT; i++) {
    const struct buffer *array =
        i == TEXT_COUNT ? &row->offset_deltas.bytes : &columns->arrays[stored[i - TEXT_COUNT - 1]];
    values[i] = array->length ? (const char *)array->data : NULL;
    lengths[i] = (int)array->length;
    formats[i] = 1;
  }
  PGresult *result = database_change(
      import->database,
      "SELECT pgcursus_internal.append_at($1,$2,$3,$7,$4,$5,$6,$8,$9,$10,$11,$12,$13,$14,$15)",
      COUNT, values, lengths, formats);
  return import_take_result(import, result, NULL);
}

static int skip_to(struct import *import, const struct import_partition *partition, int64_t offset,
                   bool is_log_start) {
  return import_query(
      import, NULL, "SELECT pgcursus_internal.skip_to_offset($1, $2, $3, $4)",
      IMPORT_VALUES(IMPORT_NUMBER(partition->topic->log_id), IMPORT_NUMBER(partition->number),
                    IMPORT_NUMBER(offset), is_log_start ? "true" : "false"));
}

static int store_progress(struct import *import, const struct pending *pending) {
  const struct import_partition *partition = pending->partition;
  PGresult *result;
  int status = import_query(
      import, &result, "SELECT pgcursus_internal.advance_import($1, $2, $3, $4, $5, $6, $7)",
      IMPORT_VALUES(IMPORT_NUMBER(partition->topic->log_id), IMPORT_NUMBER(partition->number),
                    IMPORT_NUMBER(partition->end_offset), IMPORT_NUMBER(pending->end_offset),
                    IMPORT_NUMBER(partition->source_start),
                    pending->last ? IMPORT_NUMBER(pending->last->last_offset) : NULL,
                    pending->last ? IMPORT_NUMBER(pending->last_digest) : NULL));
  if (status == EXIT_DONE && *PQgetvalue(result, 0, 0) != 't') status = IMPORT_STALE;
  PQclear(result);
  return status;
}

static int store_pending(struct import *import, const struct pending *pending) {
  const struct import_partition *partition = pending->partition;
  int status = store_progress(import, pending);
  if (status == EXIT_DONE && partition->end_offset < partition->source_start) {
    status = skip_to(import, partition, partition->source_start, true);
  }
  for (struct row *row = pending->first; row && status == EXIT_DONE; row = row->next) {
    status = store_row(import, partition, row);
  }
  bool ends_with_record = pending->last && pending->last->last_offset + 1 == pending->end_offset;
  if (status != EXIT_DONE || ends_with_record) return status;
  return skip_to(import, partition, pending->end_offset, false);
}

static void clear_pending(struct pending *pending) {
  while (pending->first) {
    struct row *row = pending->first;
    pending->first = row->next;
    columns_free(row->columns);
    db_array_release(&row->offset_deltas);
    free(row);
  }
  pending->last = NULL;
  pending->is_changed = false;
}

static void note_stored(struct pending *pending) {
  struct import_topic *topic = pending->partition->topic;
  for (const struct row *row = pending->first; row; row = row->next) {
    topic->records += row->columns->record_count;
    topic->bytes += (int64_t)row->columns->byte_count;
  }
  pending->partition->end_offset = pending->end_offset;
}

static int store_all(struct copy *copy) {
  int status = import_begin(copy->import);
  for (size_t i = 0; i < copy->count && status == EXIT_DONE; i++) {
    if (copy->pending[i].is_changed) status = store_pending(copy->import, &copy->pending[i]);
  }
  return import_end(copy->import, status);
}

static int flush(void *context) {
  struct copy *copy = context;
  if (copy->changes == 0) return EXIT_DONE;
  int status = copy->import->options.dry_run ? EXIT_DONE : store_all(copy);
  for (size_t i = 0; i < copy->count; i++) {
    if (status == EXIT_DONE && copy->pending[i].is_changed) note_stored(&copy->pending[i]);
    clear_pending(&copy->pending[i]);
  }
  copy->bytes = copy->changes = 0;
  return status;
}

/* ---- collecting ------------------------------------------------------------------------------ */

static int note_change(struct copy *copy, struct pending *pending, int64_t end_offset) {
  pending->end_offset = end_offset;
  copy->changes += !pending->is_changed;
  pending->is_changed = true;
  return copy->bytes >= FLUSH_BYTES || copy->changes >= FLUSH_CHANGES ? flush(copy) : EXIT_DONE;
}

static bool fits_last_row(const struct pending *pending, const struct source_record *found) {
  const struct row *row = pending->last;
  const struct log_record *record = &found->record;
  /* A log append time is stored once per row. */
  return row && columns_have_room(row->columns, log_record_bytes(record)) &&
         record->offset - row->base_offset <= INT32_MAX && found->is_stamped == row->is_stamped &&
         (row->is_stamped ? record->timestamp == row->columns->max_timestamp
                          : pending->greatest_ms - row->opened_ms <= ROW_SPAN_MS);
}

static int on_record(void *context, struct source_range *range, const struct source_record *found) {
  struct copy *copy = context;
  struct pending *pending = range->owner;
  const struct log_record *record = &found->record;
  if (record->timestamp > pending->greatest_ms) pending->greatest_ms = record->timestamp;
  if (found->has_cut_name) {
    import_report_once(copy->import, true,
                       "header names in partition %d of topic \"%s\" are cut at a NUL byte",
                       range->partition, range->topic);
  }
  if (!fits_last_row(pending, found)) {
    struct row *added = memory_allocate(sizeof *added);
    *added = (struct row){.columns = columns_create(),
                          .base_offset = record->offset,
                          .opened_ms = pending->greatest_ms,
                          .is_stamped = found->is_stamped};
    db_array_begin(&added->offset_deltas, DB_INT4);
    *(pending->last ? &pending->last->next : &pending->first) = added;
    pending->last = added;
    copy->changes++;
  }
  struct row *row = pending->last;
  columns_add(row->columns, record);
  db_array_add_int4(&row->offset_deltas, (int32_t)(record->offset - row->base_offset));
  row->last_offset = record->offset;
  pending->last_digest = import_digest(record);
  copy->bytes += log_record_bytes(record);
  return note_change(copy, pending, record->offset + 1);
}

static int on_end(void *context, struct source_range *range) {
  struct pending *pending = range->owner;
  bool is_stored = range->from < range->to && pending->partition->end_offset == range->to;
  return is_stored ? EXIT_DONE : note_change(context, pending, range->to);
}

/* Returns the offsets that remain to be read. */
static struct source_range plan_range(struct import *import, struct pending *pending) {
  const struct import_partition *partition = pending->partition;
  int64_t from = partition->end_offset;
  if (from < partition->source_start && from > 0) {
    import_report_once(import, true,
                       "offsets %" PRId64 " to %" PRId64
                       " of partition %d of topic \"%s\" were deleted at the source before they "
                       "could be imported",
                       from, partition->source_start - 1, partition->number,
                       partition->topic->name);
  }
  if (from < partition->source_start) from = partition->source_start;
  return (struct source_range){partition->topic->name, partition->number, from,
                               partition->source_end > from ? partition->source_end : from,
                               pending};
}

int import_copy_records(struct import *import) {
  struct copy copy = {.import = import};
  copy.pending = memory_allocate_zeroed(import->partition_count + 1, sizeof *copy.pending);
  struct source_range *ranges = memory_allocate_zeroed(import->partition_count + 1, sizeof *ranges);
  for (size_t i = 0; i < import->topic_count; i++) {
    const struct import_topic *topic = &import->topics[i];
    for (int32_t p = 0; p < topic->partition_count && topic->is_importing; p++) {
      struct import_partition *partition = &topic->partitions[p];
      if (partition->source_end <= partition->end_offset &&
          partition->source_start <= partition->known_start) {
        continue;
      }
      copy.pending[copy.count].partition = partition;
      ranges[copy.count] = plan_range(import, &copy.pending[copy.count]);
      copy.count++;
    }
  }
  const char *activity = import->options.dry_run ? "measuring" : "copying";
  const struct source_visitor visitor = {
      .on_record = on_record,
      .on_end = on_end,
      .on_tick = flush,
      .context = &copy,
      .activity = cli_shows_progress(import->cli) ? activity : NULL,
      .skips_deleted = import->options.dry_run};
  int status = source_read(&import->source, ranges, copy.count, &visitor);
  if (status == EXIT_DONE) status = flush(&copy);
  for (size_t i = 0; i < copy.count; i++) clear_pending(&copy.pending[i]);
  free(copy.pending);
  free(ranges);
  return status;
}
