/* Compares the source's committed records with the stored ones, offset by offset. See import.h.
 *
 * Both sides run retention and compaction at their own pace, so a record that only one side has is
 * no difference if the other may have removed it. Compaction removes a value only for a later
 * record with its key, so one of the sides must have that record. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "base/memory.h"
#include "import/import.h"
#include "log/read/row_decoder.h"
#include "table.h"

#define FETCH_RECORDS 10000
#define FETCH_BYTES (512 << 10)

/* The compared records of one side. The hash is the sum of their digests. */
struct tally {
  int64_t records;
  uint64_t hash;
};

/* A key whose latest value so far only the target has. */
struct stale_key {
  UT_hash_handle hh;
  int64_t offset;
  uint8_t bytes[];
};

struct comparison {
  struct import_partition *partition;
  int64_t end_offset; /* of the import when the comparison began */
  struct tally source, target;
  int64_t removed;              /* records that one side has removed */
  struct stale_key *stale_keys; /* in offset order */
  bool differs;

  /* The target's records: `record` is the next one if `has_record`. */
  struct fetch_rows rows;
  unsigned next_batch;
  struct batch_iterator iterator;
  int64_t next_offset;
  struct log_record record;
  bool has_record;
};

static void count(struct tally *tally, const struct log_record *record) {
  tally->records++;
  tally->hash += (uint64_t)import_digest(record);
}

/* Reports the first difference of a partition. */
static void differ(struct comparison *comparison, const char *problem, int64_t offset) {
  if (comparison->differs) return;
  comparison->differs = true;
  (void)cli_error("partition %d of topic \"%s\" differs: %s %" PRId64,
                  comparison->partition->number, comparison->partition->topic->name, problem,
                  offset);
}

/* ---- reading the target ---------------------------------------------------------------------- */

/* Replaces packed batches by their columns. The result ends before one that is corrupt. */
static void unpack_rows(struct fetch_rows *rows) {
  for (unsigned i = 0; i < rows->batch_count; i++) {
    struct log_batch *packed = rows->batches[i];
    if (log_batch_has_columns(packed)) continue;
    struct log_batch *unpacked = log_batch_unpack(packed);
    if (unpacked == NULL) {
      while (rows->batch_count > i) log_batch_release(rows->batches[--rows->batch_count]);
      rows->malformed = true;
      return;
    }
    rows->batches[i] = unpacked;
    log_batch_release(packed);
  }
}

static int fetch_target(struct import *import, struct comparison *comparison) {
  struct import_partition *partition = comparison->partition;
  int64_t log_id = partition->topic->log_id;
  const char *values[FETCH_PARAMETERS] = {IMPORT_NUMBER(log_id),
                                          IMPORT_NUMBER(partition->number),
                                          IMPORT_NUMBER(comparison->next_offset),
                                          IMPORT_NUMBER(FETCH_RECORDS),
                                          IMPORT_NUMBER(FETCH_BYTES),
                                          "0",
                                          "false",
                                          "-1"};
  PGresult *result = PQexecParams(import->database, read_statements[STATEMENT_FETCH].sql,
                                  FETCH_PARAMETERS, NULL, values, NULL, NULL, 1);
  int status = import_take_result(import, result, &result);
  if (status != EXIT_DONE) return status;
  struct fetch_rows *rows = &comparison->rows;
  fetch_rows_release(rows);
  fetch_read_result(result, log_id, partition->number, rows);
  PQclear(result);
  unpack_rows(rows);
  comparison->next_batch = 0;
  partition->earliest_offset = rows->earliest_offset;
  if (rows->remote_blocks.length) {
    return cli_error("cannot verify topic \"%s\": offset %" PRId64
                     " of partition %d is only in remote storage",
                     partition->topic->name, comparison->next_offset, partition->number);
  }
  if (rows->malformed) differ(comparison, "a row is corrupt at offset", comparison->next_offset);
  if (rows->batch_count == 0) {
    bool is_below = comparison->next_offset < rows->earliest_offset;
    comparison->next_offset = is_below ? rows->earliest_offset : comparison->end_offset;
  }
  return EXIT_DONE;
}

static bool take_record(struct comparison *comparison) {
  struct log_record *record = &comparison->record;
  for (;;) {
    while (comparison->next_batch > 0 && batch_iterator_next(&comparison->iterator, record)) {
      const struct log_batch *batch = comparison->iterator.batch;
      if (batch->kind != BATCH_DATA || record->offset < comparison->next_offset) continue;
      if (!record->has_timestamp) record->timestamp = batch->appended_at / 1000;
      return true;
    }
    if (comparison->next_batch > 0) {
      comparison->next_offset = comparison->iterator.batch->last_offset + 1;
    }
    if (comparison->next_batch == comparison->rows.batch_count) return false;
    batch_iterator_begin(&comparison->iterator, comparison->rows.batches[comparison->next_batch++]);
  }
}

/* Sets `has_record`, unless the target has no more imported records. */
static int peek_target(struct import *import, struct comparison *comparison) {
  int status = EXIT_DONE;
  while (!comparison->has_record && status == EXIT_DONE &&
         comparison->next_offset < comparison->end_offset) {
    if (!take_record(comparison)) {
      status = fetch_target(import, comparison);
    } else if (comparison->record.offset < comparison->end_offset) {
      comparison->has_record = true;
    } else {
      comparison->next_offset = comparison->end_offset;
    }
  }
  return status;
}

/* ---- missed tombstones ----------------------------------------------------------------------- */

static void forget_stale_key(struct comparison *comparison, struct slice key) {
  struct stale_key *found = NULL;
  if (key.data) HASH_FIND(hh, comparison->stale_keys, key.data, (unsigned)key.length, found);
  if (!found) return;
  HASH_DEL(comparison->stale_keys, found);
  free(found);
}

/* Notes a record that the source has compacted away. */
static void note_compacted(struct comparison *comparison, const struct log_record *record) {
  comparison->removed++;
  forget_stale_key(comparison, record->key);
  if (!record->payload.data) return;
  struct stale_key *added = memory_allocate_zeroed(1, sizeof *added + record->key.length);
  added->offset = record->offset;
  memcpy(added->bytes, record->key.data, record->key.length);
  HASH_ADD_KEYPTR(hh, comparison->stale_keys, added->bytes, (unsigned)record->key.length, added);
}

static void release_comparison(struct comparison *comparison) {
  fetch_rows_release(&comparison->rows);
  struct stale_key *key = comparison->stale_keys;
  HASH_CLEAR(hh, comparison->stale_keys);
  while (key) {
    struct stale_key *next = key->hh.next;
    free(key);
    key = next;
  }
}

/* ---- comparing ------------------------------------------------------------------------------- */

/* Accounts for the target's records before `offset`, which the source does not have. */
static int skip_target(struct import *import, const struct source_range *range, int64_t offset) {
  struct comparison *comparison = range->owner;
  for (;;) {
    int status = peek_target(import, comparison);
    const struct log_record *record = &comparison->record;
    if (status != EXIT_DONE || !comparison->has_record || record->offset >= offset) return status;
    if (record->offset < range->from) { /* the source has deleted it during the comparison */
      comparison->removed++;
      forget_stale_key(comparison, record->key);
    } else if (comparison->partition->topic->is_compacted && record->key.data) {
      note_compacted(comparison, record);
    } else {
      count(&comparison->target, record);
      differ(comparison, "the source has no record at offset", record->offset);
    }
    comparison->has_record = false;
  }
}

static bool may_be_removed(const struct comparison *comparison, const struct log_record *record) {
  const struct import_partition *partition = comparison->partition;
  if (record->offset < partition->earliest_offset) {
    return record->timestamp < partition->expired_before;
  }
  return partition->topic->is_compacted && record->key.data &&
         record->offset < partition->cleaned_offset;
}

static int on_missing(struct import *import, struct comparison *comparison,
                      const struct log_record *record) {
  if (!comparison->differs && !may_be_removed(comparison, record)) {
    /* Housekeeping may have advanced since the comparison began. */
    int status = import_load_positions(import, comparison->partition->topic);
    if (status != EXIT_DONE) return status;
  }
  if (may_be_removed(comparison, record)) {
    comparison->removed++;
  } else {
    count(&comparison->source, record);
    differ(comparison, "the target has no record at offset", record->offset);
  }
  return EXIT_DONE;
}

static int on_record(void *import, struct source_range *range, const struct source_record *found) {
  struct comparison *comparison = range->owner;
  const struct log_record *record = &found->record;
  int status = skip_target(import, range, record->offset);
  if (status != EXIT_DONE) return status;
  forget_stale_key(comparison, record->key);
  if (!comparison->has_record || comparison->record.offset > record->offset) {
    return on_missing(import, comparison, record);
  }
  count(&comparison->source, record);
  count(&comparison->target, &comparison->record);
  comparison->has_record = false;
  if (comparison->source.hash != comparison->target.hash) {
    differ(comparison, "the records are not equal at offset", record->offset);
  } else if (found->has_cut_name) {
    differ(comparison, "a header's name is cut at a NUL byte at offset", record->offset);
  }
  return EXIT_DONE;
}

static int on_end(void *import, struct source_range *range) {
  struct comparison *comparison = range->owner;
  int status = skip_target(import, range, INT64_MAX);
  if (comparison->end_offset != range->to) {
    differ(comparison, "the target does not end at offset", range->to);
  }
  if (status == EXIT_DONE && comparison->stale_keys) {
    differ(comparison, "the import missed the tombstone for the record at offset",
           comparison->stale_keys->offset);
  }
  release_comparison(comparison);
  return status;
}

/* ---- the report ------------------------------------------------------------------------------ */

/* Adds the topic's row. Returns false if the topic differs. */
static bool add_topic(struct table *table, const struct import_topic *topic,
                      const struct comparison *comparisons) {
  struct comparison sum = {.differs = topic->log_id == 0};
  for (int32_t p = 0; p < topic->partition_count; p++) {
    sum.source.records += comparisons[p].source.records;
    sum.source.hash += comparisons[p].source.hash;
    sum.target.records += comparisons[p].target.records;
    sum.target.hash += comparisons[p].target.hash;
    sum.removed += comparisons[p].removed;
    sum.differs |= comparisons[p].differs;
  }
  table_add(table, topic->name);
  table_add_number(table, sum.source.records);
  table_add_number(table, sum.target.records);
  table_add_format(table, "%016" PRIx64, sum.source.hash);
  table_add_format(table, "%016" PRIx64, sum.target.hash);
  table_add_number(table, sum.removed);
  table_add(table, topic->log_id == 0 ? "not imported" : sum.differs ? "different" : "equal");
  return !sum.differs;
}

static int print_report(const struct import *import, const struct comparison *comparisons) {
  static const struct table_column columns[] = {{"TOPIC", TABLE_TEXT},
                                                {"SOURCE RECORDS", TABLE_NUMBER},
                                                {"TARGET RECORDS", TABLE_NUMBER},
                                                {"SOURCE HASH", TABLE_TEXT},
                                                {"TARGET HASH", TABLE_TEXT},
                                                {"REMOVED", TABLE_NUMBER},
                                                {"RESULT", TABLE_TEXT}};
  struct table table = TABLE(columns);
  bool is_equal = true;
  for (size_t i = 0; i < import->topic_count; i++) {
    is_equal &= add_topic(&table, &import->topics[i], comparisons);
    comparisons += import->topics[i].partition_count;
  }
  int status = table_print(&table, import->cli);
  return status == EXIT_DONE && !is_equal ? EXIT_REJECTED : status;
}

int import_verify_records(struct import *import) {
  struct comparison *all = memory_allocate_zeroed(import->partition_count + 1, sizeof *all);
  struct source_range *ranges = memory_allocate_zeroed(import->partition_count + 1, sizeof *ranges);
  struct comparison *next = all;
  size_t range_count = 0;
  for (size_t i = 0; i < import->topic_count; i++) {
    const struct import_topic *topic = &import->topics[i];
    for (int32_t p = 0; p < topic->partition_count; p++, next++) {
      struct import_partition *partition = &topic->partitions[p];
      if (topic->log_id == 0) continue;
      *next = (struct comparison){.partition = partition,
                                  .end_offset = partition->end_offset,
                                  .next_offset = partition->source_start};
      ranges[range_count++] = (struct source_range){topic->name, p, partition->source_start,
                                                    partition->source_end, next};
    }
  }
  const struct source_visitor visitor = {
      .on_record = on_record,
      .on_end = on_end,
      .context = import,
      .activity = cli_shows_progress(import->cli) ? "verifying" : NULL,
      .skips_deleted = true};
  int status = source_read(&import->source, ranges, range_count, &visitor);
  if (status == EXIT_DONE) status = print_report(import, all);
  for (size_t i = 0; i < import->partition_count; i++) release_comparison(&all[i]);
  free(all);
  free(ranges);
  return status;
}
