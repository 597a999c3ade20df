#include "log/read/standby_read.h"

#include <assert.h>

#include "config/config.h"

struct standbys *standby_read_open(const struct database *database, const struct config *config) {
  return standbys_open(&(struct standbys_options){
      .database = database,
      .conninfo = *config->standby_database ? config->standby_database : config->database,
      .connections = config->standby_read_connections,
      .timeout_ms = config->standby_read_timeout_ms,
      .statements = &read_statements[STATEMENT_FETCH_VERSIONED],
      .statement_count = 1});
}

void standby_read_note_primary(struct tail_cache *cache, uint64_t generation,
                               struct log_position position, const struct fetch_rows *fetched) {
  if (generation == 0 || generation != tail_cache_generation(cache)) return;
  bool stays_on_primary = fetched->is_compacted || fetched->epoch_began_at == 0;
  tail_cache_set_report(cache, position.log_id, position.partition,
                        (struct primary_report){
                            .epoch_began_at = fetched->epoch_began_at,
                            .revision = fetched->revision,
                            .database_oid = fetched->database_oid,
                            .stable_offset = stays_on_primary ? 0 : fetched->stable_offset,
                        });
}

enum standby_permission standby_read_permission(struct tail_cache *cache,
                                                struct log_position position) {
  if (tail_cache_generation(cache) == 0) return STANDBY_FORBIDDEN;
  const struct primary_report *report =
      tail_cache_report(cache, position.log_id, position.partition);
  if (report == NULL) return STANDBY_UNDECIDED;
  bool is_inside =
      position.offset >= tail_cache_floor(cache, position.log_id, position.partition) &&
      position.offset < report->stable_offset;
  return is_inside ? STANDBY_PERMITTED : STANDBY_FORBIDDEN;
}

static void standby_read_on_result(struct db_batch *batch, unsigned call, const PGresult *result) {
  struct standby_read *read = container_of(batch, struct standby_read, query.batch);
  (void)call;
  fetch_read_result(result, read->position.log_id, read->position.partition, &read->fetched);
}

/* Drops the batches from the first one that is not stable on the primary, or whose transaction has
 * not ended on the standby yet. */
static void keep_stable_batches(struct fetch_rows *fetched, int64_t stable_offset) {
  unsigned count = 0;
  while (count < fetched->batch_count && fetched->batches[count]->last_offset < stable_offset &&
         !log_batch_is_undecided(fetched->batches[count])) {
    count++;
  }
  while (fetched->batch_count > count) log_batch_release(fetched->batches[--fetched->batch_count]);
}

/* A merged row also yields batches that end below the offset. */
static const struct log_batch *first_wanted_batch(const struct standby_read *read) {
  for (unsigned i = 0; i < read->fetched.batch_count; i++) {
    const struct log_batch *batch = read->fetched.batches[i];
    if (batch->last_offset >= read->position.offset) return batch;
  }
  return NULL;
}

static enum standby_result standby_read_check(struct standby_query *query, int64_t *lag_records) {
  struct standby_read *read = container_of(query, struct standby_read, query);
  struct fetch_rows *fetched = &read->fetched;
  const struct log_position position = read->position;
  if (fetched->malformed) return STANDBY_ERROR;
  if (!fetched->is_standby) return STANDBY_PROMOTED;
  if (read->generation != tail_cache_generation(read->cache)) return STANDBY_CHANGED;
  if (fetched->epoch_began_at != read->report.epoch_began_at ||
      fetched->database_oid != read->report.database_oid) {
    return STANDBY_OTHER_EPOCH;
  }
  int64_t missing = read->report.stable_offset - fetched->log_end_offset;
  *lag_records = missing > 0 ? missing : 0;
  if (fetched->revision > read->report.revision || fetched->earliest_offset > position.offset) {
    return STANDBY_CHANGED; /* the standby knows more than the report */
  }
  keep_stable_batches(fetched, read->report.stable_offset);
  const struct log_batch *first = first_wanted_batch(read);
  if (first == NULL || fetched->revision != read->report.revision) return STANDBY_BEHIND;
  bool was_removed =
      standby_read_permission(read->cache, position) != STANDBY_PERMITTED ||
      first->base_offset < tail_cache_floor(read->cache, position.log_id, position.partition);
  return was_removed ? STANDBY_CHANGED : STANDBY_SERVED;
}

static void standby_read_on_done(struct standby_query *query, enum standby_result result) {
  struct standby_read *read = container_of(query, struct standby_read, query);
  read->on_done(read, result == STANDBY_SERVED);
}

void standby_read_submit(struct standbys *standbys, struct standby_read *read) {
  const struct log_position position = read->position;
  assert(standby_read_permission(read->cache, position) == STANDBY_PERMITTED);
  read->report = *tail_cache_report(read->cache, position.log_id, position.partition);
  read->generation = tail_cache_generation(read->cache);
  fetch_encode_arguments(&(struct fetch_arguments){.log_id = position.log_id,
                                                   .partition = position.partition,
                                                   .from_offset = position.offset,
                                                   .max_records = read->max_records,
                                                   .max_bytes = read->max_bytes,
                                                   .known_stable = read->report.stable_offset,
                                                   .committed = true,
                                                   .known_epoch = -1},
                         read->scalars, read->parameters);
  read->query = (struct standby_query){
      .batch = {.on_result = standby_read_on_result, .results_on_worker = true},
      .call = {.parameters = read->parameters},
      .check = standby_read_check,
      .on_done = standby_read_on_done};
  standbys_submit(standbys, &read->query);
}
