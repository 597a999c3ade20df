/* A read returns the records that exist now. Waiting for more is up to the caller (log/wake.h). */
#include "log/read/read.h"

#include <assert.h>
#include <stddef.h>
#include <stdlib.h>
#include <uthash.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/deferred.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "base/reservation.h"
#include "db/array.h"
#include "db/database.h"
#include "db/queue.h"
#include "log/read/block_lists.h"
#include "log/read/poll.h"
#include "log/read/row_decoder.h"
#include "log/read/standby_read.h"
#include "log/read/tail_cache.h"
#include "log/read/tail_load.h"
#include "log/read/unpack.h"
#include "log/remote/block_cache.h"
#include "log/wake.h"
#include "net/budget.h"

#define QUERIES_PER_CONNECTION 4u /* in flight; further ones queue and can be shared */
#define QUERY_MAX_BYTES (8 << 20) /* larger reads take several queries */

/* A larger result has more than the one ordinary row that a reader gets when memory is short. */
#define LARGE_RESULT_BYTES ((size_t)2 << 20)

/* A read-ahead query is as large as the reader's last read, within these bounds. One is sent when a
 * sequential reader has less than that cached ahead of its offset. */
#define READ_AHEAD_MIN_BYTES ((size_t)1 << 20)
#define READ_AHEAD_MAX_BYTES ((size_t)4 << 20)

struct query_key {
  int64_t log_id;
  int64_t partition;
  int64_t offset;
  int32_t committed; /* a boolean; 32 bits wide so that the key has no padding */
  int32_t known_epoch;
};

/* A fetch query, queued or in flight. */
struct query {
  struct db_queue_item queued; /* has the earliest deadline of its readers */
  struct db_batch batch;
  struct read_pool *pool;
  struct query_key key;
  int64_t max_records, max_bytes;
  /* Read-ahead, or a standby read that needs no bounds. Readers may join until it completes. */
  bool is_ahead;
  bool is_bounds_only; /* the primary is asked for the bounds, and then a standby for the records */
  uint64_t generation; /* of the cache, when it was sent to the primary */
  uint64_t removals;   /* of the block lists, likewise */
  struct standby_read standby;
  int64_t standby_since_us;
  struct read_request *readers;
  struct bounds_request *bounds; /* instead of a key and readers: STATEMENT_BOUNDS */
  struct db_array log_ids, partitions;
  union db_scalar scalars[FETCH_PARAMETERS];
  struct db_parameter parameters[FETCH_PARAMETERS];
  struct db_call call;
  struct fetch_rows fetched;
  UT_hash_handle hh;
};

struct read_pool {
  struct read_options options;
  struct db_queue *queue;
  struct read_request *arrived;
  struct read_request **arrived_tail;
  struct query *unsent;     /* by key: queued queries that can be joined */
  struct query *ahead;      /* by key: unfinished read-ahead queries */
  struct deferred deferred; /* reads of one loop iteration share queries */
  struct read_poll *poll;
  struct tail_load *tails;
  struct block_lists block_lists;
  struct metric_series *queries_total, *bounds_queries_total;
  struct metric_series *cache_hits_total;
};

/* ------------------------------------------------------------------ readers */

static bool wants_more(const struct read_request *request) {
  return request->records < request->max_records && request->bytes < request->max_bytes &&
         (request->max_wire_bytes == 0 || request->wire_bytes < request->max_wire_bytes);
}

/* Adds a batch to the result. False if the reader has enough, is past the batch, or is
 * read_committed and the batch is undecided. */
static bool take_batch(struct read_request *request, struct log_batch *batch) {
  if (!wants_more(request) || batch->last_offset < request->next_offset) return false;
  if (request->committed && log_batch_is_undecided(batch)) return false;
  if (request->batch_count == request->batch_capacity) {
    request->batch_capacity = request->batch_capacity ? request->batch_capacity * 2 : 8;
    request->batches = memory_resize(
        request->batches, array_bytes(request->batch_capacity, sizeof *request->batches));
  }
  request->batches[request->batch_count++] = log_batch_retain(batch);
  /* In a compacted batch this overestimates the skipped records. At worst one extra batch is
   * read. */
  int64_t skipped = request->next_offset - batch->base_offset;
  int64_t records = (int64_t)batch->record_count - (skipped > 0 ? skipped : 0);
  request->records += records > 0 ? records : 0;
  request->bytes += (int64_t)batch->memory;
  request->wire_bytes += (int64_t)log_batch_wire_bytes(batch);
  request->next_offset = batch->last_offset + 1;
  return true;
}

/* The size of a row is unknown until it has been read and unpacked, so no reader can reserve it. */
static void deliver_result(struct read_request *request, const struct read_result *result) {
  static const struct read_result rejected = {
      .status = READ_NO_MEMORY,
      .reason = "the records need more memory than is left of request_memory_bytes"};
  size_t bytes = 0;
  for (unsigned i = 0; i < result->batch_count; i++) bytes += result->batches[i]->memory;
  bool fits = bytes <= LARGE_RESULT_BYTES || !memory_budget_excess(request->pool->options.budget);
  if (!fits) limit_report("request_memory_bytes", rejected.reason);
  request->on_done(request, fits ? result : &rejected);
}

static void finish_reader(struct read_request *request, struct read_result *result) {
  assert(result->status == READ_OK || request->batch_count == 0);
  result->batches = request->batches;
  result->batch_count = request->batch_count;
  struct log_batch **batches = request->batches;
  unsigned count = request->batch_count;
  request->batches = NULL;
  if (unpack_is_needed(request, result)) {
    unpack_and_deliver(request->pool->options.workers, request, result, deliver_result);
  } else {
    deliver_result(request, result);
  }
  for (unsigned i = 0; i < count; i++) log_batch_release(batches[i]);
  free(batches);
}

static void fail_reader(struct read_request *request, enum read_status status, const char *reason) {
  for (unsigned i = 0; i < request->batch_count; i++) log_batch_release(request->batches[i]);
  request->batch_count = 0;
  finish_reader(request, &(struct read_result){.status = status, .reason = reason});
}

/* ------------------------------------------------------------------ remote storage */

/* Returns true if the reader has reached the end of the block. An object keeps the records that
 * were deleted from its beginning, which must not be delivered. */
static bool take_block(struct read_request *request, const struct block *block,
                       int64_t earliest_offset) {
  for (unsigned i = 0; i < block->batches.count; i++) {
    struct log_batch *batch = block->batches.items[i];
    if (batch->last_offset < request->next_offset) continue;
    if (!wants_more(request)) return false;
    batch = batch->base_offset < earliest_offset ? log_batch_cut(batch, earliest_offset)
                                                 : log_batch_retain(batch);
    if (batch) take_batch(request, batch);
    log_batch_release(batch);
  }
  request->next_offset = block->end_offset;
  return true;
}

/* Takes batches from consecutive loaded blocks, and prefetches the following ones: many for a
 * reader that has gone on to a prefetched block, and otherwise one. Returns the block that the
 * reader has to wait for because it has no batch yet, or NULL. */
static struct block *read_from_blocks(struct read_pool *pool, struct read_request *request,
                                      const struct block_list *list) {
  struct block_cache *cache = pool->options.blocks;
  struct block_address address = {.log_id = request->log_id, .partition = request->partition};
  struct block *block = NULL;
  struct cursor locations;
  unsigned ahead = 1;
  db_array_open(&locations, list->locations);
  while (db_array_read_bytes(&locations, &address.location)) {
    if (block_location_read(address.location).end_offset <= request->next_offset) continue;
    block = request->batch_count ? block_cache_prefetch(cache, &address)
                                 : block_cache_get(cache, &address);
    if (block && block->was_prefetched) ahead = BLOCK_LIST_MARGIN;
    if (block == NULL || block->state != BLOCK_LOADED) break;
    bool has_finished = take_block(request, block, list->earliest_offset);
    block_cache_note_read(block, has_finished);
    block = NULL;
    if (!has_finished) break;
  }
  if (block && block->state != BLOCK_LOADING) ahead = 0;
  while (ahead-- > 0 && db_array_read_bytes(&locations, &address.location)) {
    if (block_cache_prefetch(cache, &address) == NULL) break;
  }
  return request->batch_count ? NULL : block;
}

/* Completes a reader without a query, if the locations of its blocks are known. */
static bool serve_from_block_list(struct read_pool *pool, struct read_request *request) {
  const struct block_list *list = block_lists_find(
      &pool->block_lists, tail_cache_generation(pool->options.cache),
      (struct log_position){request->log_id, request->partition, request->next_offset});
  struct block *awaited = list ? read_from_blocks(pool, request, list) : NULL;
  if (list == NULL || (awaited == NULL && request->batch_count == 0)) return false;
  finish_reader(request,
                &(struct read_result){.status = awaited ? READ_PENDING : READ_OK,
                                      .is_remote = true,
                                      .block = awaited,
                                      .reason = awaited ? block_problem(awaited->state) : ""});
  return true;
}

/* ------------------------------------------------------------------ queries */

static struct query_key query_key_of(const struct read_request *request, int64_t offset,
                                     bool committed) {
  return (struct query_key){.log_id = request->log_id,
                            .partition = request->partition,
                            .offset = offset,
                            .committed = committed,
                            .known_epoch = request->known_epoch};
}

static struct log_position position_of(struct query_key key) {
  return (struct log_position){key.log_id, (int32_t)key.partition, key.offset};
}

static bool can_use_standby(struct read_pool *pool, struct query_key key) {
  return pool->options.standbys &&
         standby_read_permission(pool->options.cache, position_of(key)) == STANDBY_PERMITTED &&
         standbys_are_usable(pool->options.standbys);
}

static void send_to_standby(struct query *query);

static struct query *create_query(struct read_pool *pool, struct query_key key) {
  struct query *query = memory_allocate_zeroed(1, sizeof *query);
  query->pool = pool;
  query->key = key;
  return query;
}

/* Starts a query for stable records from `offset`, on a standby if possible. */
static struct query *start_query_ahead(struct read_pool *pool, const struct read_request *request,
                                       int64_t offset, int64_t max_records, int64_t max_bytes) {
  struct query *query = create_query(pool, query_key_of(request, offset, true));
  query->is_ahead = true;
  query->max_records = max_records;
  query->max_bytes = max_bytes;
  HASH_ADD(hh, pool->ahead, key, sizeof query->key, query);
  if (can_use_standby(pool, query->key)) {
    send_to_standby(query);
  } else {
    db_queue_submit(pool->queue, &query->queued, request->principal, request->deadline_us);
  }
  return query;
}

static struct query *find_or_add_query(struct read_pool *pool, const struct read_request *request) {
  struct query_key key = query_key_of(request, request->next_offset, request->committed);
  struct query *query;
  HASH_FIND(hh, pool->unsent, &key, sizeof key, query);
  if (query) return query;
  query = create_query(pool, key);
  db_queue_submit(pool->queue, &query->queued, request->principal, request->deadline_us);
  HASH_ADD(hh, pool->unsent, key, sizeof query->key, query);
  return query;
}

/* Prevents further readers from joining. */
static void close_query(struct query *query) {
  if (query->is_ahead) {
    HASH_DEL(query->pool->ahead, query);
  } else {
    HASH_DEL(query->pool->unsent, query);
  }
}

static void add_reader(struct query *query, struct read_request *request) {
  assert(query->key.log_id == request->log_id && query->key.partition == request->partition);
  assert(query->key.offset == request->next_offset);
  if (request->deadline_us < query->queued.deadline_us) {
    query->queued.deadline_us = request->deadline_us;
  }
  db_queue_share(&query->queued, request->principal);
  request->next = query->readers;
  query->readers = request;
}

/* The stored bytes that the reader still wants, assuming that they compress like those so far. */
static int64_t missing_bytes(const struct read_request *request) {
  int64_t bytes = request->max_bytes - request->bytes;
  if (request->max_wire_bytes) {
    int64_t ratio = request->wire_bytes ? request->bytes / request->wire_bytes : 1;
    int64_t wanted = (request->max_wire_bytes - request->wire_bytes) * (ratio > 1 ? ratio : 1);
    if (wanted < bytes) bytes = wanted;
  }
  return bytes < QUERY_MAX_BYTES ? bytes : QUERY_MAX_BYTES;
}

static void join_query(struct read_pool *pool, struct read_request *request) {
  struct query *query = find_or_add_query(pool, request);
  int64_t records = request->max_records - request->records;
  int64_t bytes = missing_bytes(request);
  if (records > query->max_records) query->max_records = records;
  if (bytes > query->max_bytes) query->max_bytes = bytes;
  add_reader(query, request);
}

/* A read_committed reader is served from the cache only below the known last stable offset. That
 * offset never decreases, and can be advanced past any decided batch that starts at or below it. */
static void read_from_cache(struct read_pool *pool, struct read_request *request) {
  struct tail_cache *cache = pool->options.cache;
  int64_t known = request->committed ? tail_cache_stable(cache, request->log_id, request->partition)
                                     : INT64_MAX;
  int64_t stable = known;
  while (wants_more(request) && request->next_offset <= stable) {
    struct log_batch *batch =
        tail_cache_find(cache, request->log_id, request->partition, request->next_offset);
    if (batch == NULL || (request->shows_outcomes && log_batch_is_undecided(batch))) break;
    if (!take_batch(request, batch)) break;
    if (request->next_offset > stable) stable = request->next_offset;
  }
  if (stable > known) {
    tail_cache_raise_stable(cache, request->log_id, request->partition, stable);
  }
}

static bool has_everything(const struct read_request *request) {
  return !wants_more(request) || (request->known_end && request->next_offset >= request->known_end);
}

/* Records below the last stable offset are the same at both isolation levels. */
static struct query *find_query_ahead(struct read_pool *pool, const struct read_request *request,
                                      int64_t offset) {
  struct query_key key = query_key_of(request, offset, true);
  struct query *query;
  HASH_FIND(hh, pool->ahead, &key, sizeof key, query);
  return query;
}

/* Prefetches for a sequential reader while it processes its current result. Only records known to
 * exist are requested. Skipped if the reader's previous batch was already evicted, which means that
 * the cache is too small. */
static void read_ahead(struct read_pool *pool, const struct read_request *request) {
  struct tail_cache *cache = pool->options.cache;
  int64_t log_id = request->log_id;
  int32_t partition = request->partition;
  int64_t stable = tail_cache_stable(cache, log_id, partition);
  size_t bytes = (size_t)request->bytes;
  if (bytes > READ_AHEAD_MAX_BYTES) bytes = READ_AHEAD_MAX_BYTES;
  if (bytes < READ_AHEAD_MIN_BYTES || !tail_cache_takes(cache, 4 * bytes))
    bytes = READ_AHEAD_MIN_BYTES;
  if (request->next_offset >= stable || !tail_cache_takes(cache, bytes) ||
      !tail_cache_find(cache, log_id, partition, request->offset - 1)) {
    return;
  }
  int64_t offset = tail_cache_run_end(cache, log_id, partition, request->next_offset, bytes);
  if (offset >= stable || find_query_ahead(pool, request, offset)) return;
  start_query_ahead(pool, request, offset, INT64_MAX, (int64_t)bytes);
}

/* Serves a reader from the cache, and joins it to a query for any remainder. */
static void read_serve_request(struct read_pool *pool, struct read_request *request) {
  if (request->needs_bounds) {
    join_query(pool, request);
    return;
  }
  if (serve_from_block_list(pool, request)) return;
  read_from_cache(pool, request);
  struct query *ahead = find_query_ahead(pool, request, request->next_offset);
  if (has_everything(request)) {
    metric_add(pool->cache_hits_total, 1);
    read_ahead(pool, request);
    finish_reader(request, &(struct read_result){.status = READ_OK, .reason = ""});
  } else if (ahead) {
    add_reader(ahead, request);
  } else if (request->known_end && !request->stays_on_primary &&
             can_use_standby(pool, query_key_of(request, request->next_offset, true))) {
    add_reader(start_query_ahead(pool, request, request->next_offset,
                                 request->max_records - request->records, missing_bytes(request)),
               request);
  } else {
    join_query(pool, request);
  }
}

static void free_query(struct query *query) {
  fetch_rows_release(&query->fetched);
  free(query);
}

static void fail_readers(struct read_request *request, enum read_status status,
                         const char *reason) {
  while (request) {
    struct read_request *next = request->next;
    fail_reader(request, status, reason);
    request = next;
  }
}

static void fail_query(struct query *query, enum read_status status, const char *reason) {
  fail_readers(query->readers, status, reason);
  free_query(query);
}

/* ------------------------------------------------------------------ results */

static struct query *query_of_batch(struct db_batch *batch) {
  return container_of(batch, struct query, batch);
}

static void read_on_query_result(struct db_batch *batch, unsigned call, const PGresult *result) {
  struct query *query = query_of_batch(batch);
  (void)call;
  fetch_read_result(result, query->key.log_id, (int32_t)query->key.partition, &query->fetched);
}

static void complete_reader(struct read_pool *pool, struct read_request *request,
                            const struct fetch_rows *fetched) {
  unsigned before = request->batch_count;
  for (unsigned i = 0; i < fetched->batch_count; i++) take_batch(request, fetched->batches[i]);
  bool is_remote = fetched->remote_blocks.length > 0;
  const struct block_list list = {buffer_slice(&fetched->remote_blocks), fetched->earliest_offset};
  struct block *awaited = is_remote ? read_from_blocks(pool, request, &list) : NULL;
  int64_t limit = request->committed ? fetched->stable_offset : fetched->end_offset;
  /* Blocks without records are passed over, because an empty result means that the log has none. */
  bool continues = is_remote ? request->batch_count == 0 && awaited == NULL
                             : request->batch_count > before && request->next_offset < limit;
  if (continues && wants_more(request)) {
    read_serve_request(pool, request);
    return;
  }
  if (!is_remote) read_ahead(pool, request);
  finish_reader(request,
                &(struct read_result){.status = awaited ? READ_PENDING : READ_OK,
                                      .bounds_known = true,
                                      .earliest_offset = fetched->earliest_offset,
                                      .end_offset = fetched->end_offset,
                                      .stable_offset = fetched->stable_offset,
                                      .log_end_offset = fetched->log_end_offset,
                                      .log_epoch = fetched->log_epoch,
                                      .known_epoch_end = fetched->known_epoch_end,
                                      .block = awaited,
                                      .reason = awaited ? block_problem(awaited->state) : ""});
}

/* Exchanges a batch for its cached copy, if another query or an append has left one, so that all
 * readers share its encoding and its packed records. Takes and returns a reference. */
static struct log_batch *prefer_cached(struct read_pool *pool, struct log_batch *batch) {
  struct log_batch *cached =
      tail_cache_find(pool->options.cache, batch->log_id, batch->partition, batch->base_offset);
  /* They can differ until the notification of a compaction or a failover arrives. */
  if (cached == NULL || cached->base_offset != batch->base_offset ||
      cached->last_offset != batch->last_offset || cached->record_count != batch->record_count ||
      cached->appended_at != batch->appended_at || cached->log_epoch != batch->log_epoch ||
      cached->decision != batch->decision) {
    return batch;
  }
  log_batch_retain(cached);
  log_batch_release(batch);
  return cached;
}

/* Caches the fetched batches, and replaces them with the cached copies. */
static void cache_batches(struct query *query) {
  int64_t from_offset = query->key.offset;
  for (unsigned i = 0; i < query->fetched.batch_count; i++) {
    struct log_batch *batch = query->fetched.batches[i];
    if (from_offset > batch->base_offset) from_offset = batch->base_offset;
    tail_cache_insert(query->pool->options.cache, batch, from_offset);
    from_offset = batch->last_offset + 1;
    query->fetched.batches[i] = prefer_cached(query->pool, batch);
  }
}

static void complete_query(struct query *query) {
  struct read_request *request = query->readers;
  query->readers = NULL;
  while (request) {
    struct read_request *next = request->next;
    if (query->is_ahead) {
      read_serve_request(query->pool, request); /* it may know of records that this query missed */
    } else {
      complete_reader(query->pool, request, &query->fetched);
    }
    request = next;
  }
  free_query(query);
}

/* Reads are idempotent, so the readers join a new query. */
static void repeat_query(struct query *query) {
  struct read_request *request = query->readers;
  query->readers = NULL;
  while (request) {
    struct read_request *next = request->next;
    join_query(query->pool, request);
    request = next;
  }
  free_query(query);
}

/* The time spent on the standby does not count, so that it cannot make a reader time out. */
static void fall_back_to_primary(struct query *query, int64_t spent_us) {
  for (struct read_request *request = query->readers; request; request = request->next) {
    request->stays_on_primary = true;
    if (request->deadline_us < INT64_MAX - spent_us) request->deadline_us += spent_us;
  }
  repeat_query(query);
}

static void read_on_standby_done(struct standby_read *read, bool is_served) {
  struct query *query = container_of(read, struct query, standby);
  if (query->is_ahead) close_query(query);
  fetch_rows_release(&query->fetched); /* keeps the primary's bounds */
  query->fetched.batches = read->fetched.batches;
  query->fetched.batch_count = read->fetched.batch_count;
  if (!is_served) {
    fall_back_to_primary(query, clock_monotonic_us() - query->standby_since_us);
    return;
  }
  cache_batches(query);
  /* These readers would otherwise look in the cache, which may not have kept the batches. */
  for (struct read_request *request = query->readers; request && query->is_ahead;
       request = request->next) {
    for (unsigned i = 0; i < query->fetched.batch_count; i++) {
      take_batch(request, query->fetched.batches[i]);
    }
  }
  complete_query(query);
}

static void send_to_standby(struct query *query) {
  query->standby = (struct standby_read){.cache = query->pool->options.cache,
                                         .position = position_of(query->key),
                                         .max_records = query->max_records,
                                         .max_bytes = query->max_bytes,
                                         .on_done = read_on_standby_done};
  query->standby_since_us = clock_monotonic_us();
  standby_read_submit(query->pool->options.standbys, &query->standby);
}

/* True if the primary was asked only for the bounds, and they show that there are records. */
static bool lacks_records(const struct query *query) {
  const struct fetch_rows *bounds = &query->fetched;
  return query->is_bounds_only && query->key.offset >= bounds->local_start_offset &&
         query->key.offset < (query->key.committed ? bounds->stable_offset : bounds->end_offset);
}

static void query_committed(struct query *query) {
  struct read_pool *pool = query->pool;
  const struct fetch_rows *fetched = &query->fetched;
  bool is_offloaded = query->key.offset >= fetched->earliest_offset &&
                      query->key.offset < fetched->local_start_offset;
  if (fetched->malformed ||
      (is_offloaded && fetched->remote_blocks.length <= DB_ARRAY_HEADER_SIZE)) {
    fail_query(query, READ_FAILED, "the stored records cannot be read");
    return;
  }
  if (!query->fetched.log_is_current) {
    tail_cache_drop_log(pool->options.cache, query->key.log_id);
    fail_query(query, READ_STALE, "the topic was deleted or truncated");
    return;
  }
  tail_cache_trim(pool->options.cache, query->key.log_id, (int32_t)query->key.partition,
                  query->fetched.local_start_offset);
  cache_batches(query);
  if (is_offloaded && query->removals == pool->block_lists.removals) {
    block_lists_add(&pool->block_lists, query->generation, position_of(query->key), fetched);
  }
  tail_cache_raise_stable(pool->options.cache, query->key.log_id, (int32_t)query->key.partition,
                          query->fetched.stable_offset);
  if (pool->options.standbys) {
    standby_read_note_primary(pool->options.cache, query->generation, position_of(query->key),
                              &query->fetched);
  }
  if (!lacks_records(query)) {
    complete_query(query);
  } else if (query->generation == tail_cache_generation(pool->options.cache) &&
             can_use_standby(pool, query->key)) {
    send_to_standby(query);
  } else {
    fall_back_to_primary(query, 0);
  }
}

static void read_on_query_done(struct db_batch *batch, enum db_outcome outcome,
                               const struct db_failure *failure) {
  struct query *query = query_of_batch(batch);
  struct read_pool *pool = query->pool;
  if (query->is_ahead) close_query(query);
  if (outcome == DB_COMMITTED) {
    query_committed(query);
  } else if (outcome == DB_UNKNOWN || failure->fault == DB_FAULT_UNAVAILABLE) {
    repeat_query(query);
  } else if (!db_fault_is_retriable(failure->fault)) {
    fail_query(query, READ_FAILED, failure->message);
  } else {
    fail_query(query, READ_UNAVAILABLE, failure->message);
  }
  db_queue_dispatch(pool->queue);
}

/* ------------------------------------------------------------------ bounds */

static void finish_bounds(struct query *query, enum read_status status, const char *reason) {
  query->bounds->on_done(query->bounds, status, reason);
  db_array_release(&query->log_ids);
  db_array_release(&query->partitions);
  free(query);
}

static void read_on_bounds_result(struct db_batch *batch, unsigned call, const PGresult *result) {
  struct bounds_request *request = query_of_batch(batch)->bounds;
  struct tail_cache *cache = query_of_batch(batch)->pool->options.cache;
  (void)call;
  for (int row = 0; row < (int)request->count; row++) {
    struct partition_bounds *bounds = &request->partitions[row];
    bounds->exists = !db_is_null(result, row, 0);
    bounds->earliest_offset = db_get_int8(result, row, 0);
    bounds->end_offset = db_get_int8(result, row, 1);
    bounds->stable_offset = db_get_int8(result, row, 2);
    bounds->log_epoch = db_get_int4(result, row, 3);
    tail_cache_trim(cache, bounds->log_id, bounds->partition, bounds->earliest_offset);
    tail_cache_raise_stable(cache, bounds->log_id, bounds->partition, bounds->stable_offset);
  }
}

static void read_on_bounds_done(struct db_batch *batch, enum db_outcome outcome,
                                const struct db_failure *failure) {
  struct query *query = query_of_batch(batch);
  struct read_pool *pool = query->pool;
  if (outcome == DB_COMMITTED) {
    finish_bounds(query, READ_OK, "");
  } else if (outcome == DB_UNKNOWN || db_fault_is_retriable(failure->fault)) {
    db_queue_retry(pool->queue, &query->queued);
  } else {
    finish_bounds(query, READ_FAILED, failure->message);
  }
  db_queue_dispatch(pool->queue);
}

void read_submit_bounds(struct read_pool *pool, struct bounds_request *request) {
  struct query *query = create_query(pool, (struct query_key){0});
  query->bounds = request;
  db_array_begin(&query->log_ids, DB_INT8);
  db_array_begin(&query->partitions, DB_INT4);
  for (unsigned i = 0; i < request->count; i++) {
    db_array_add_int8(&query->log_ids, request->partitions[i].log_id);
    db_array_add_int4(&query->partitions, request->partitions[i].partition);
  }
  query->parameters[0] = db_array_parameter(&query->log_ids);
  query->parameters[1] = db_array_parameter(&query->partitions);
  query->call = (struct db_call){.statement = STATEMENT_BOUNDS, .parameters = query->parameters};
  query->batch.on_result = read_on_bounds_result;
  query->batch.on_done = read_on_bounds_done;
  db_queue_submit(pool->queue, &query->queued, request->principal, request->deadline_us);
}

/* ------------------------------------------------------------------ sending */

/* Decides whether to ask the primary only for the bounds, and counts a missed opportunity. */
static bool leaves_records_to_standby(struct read_pool *pool, const struct query *query) {
  if (pool->options.standbys == NULL || query->max_records == 0) return false;
  for (const struct read_request *request = query->readers; request; request = request->next) {
    if (request->stays_on_primary) return false;
  }
  enum standby_permission permission =
      standby_read_permission(pool->options.cache, position_of(query->key));
  bool are_usable = standbys_are_usable(pool->options.standbys);
  if (permission == STANDBY_PERMITTED && !are_usable) {
    standbys_count_unavailable(pool->options.standbys);
  }
  return permission != STANDBY_FORBIDDEN && are_usable && !query->is_ahead;
}

static bool send_query(void *owner, struct db_connection *connection) {
  struct read_pool *pool = owner;
  struct db_queue_item *queued = db_queue_next(pool->queue, NULL);
  if (queued == NULL) return false;
  struct query *query = container_of(queued, struct query, queued);
  db_queue_take(pool->queue, queued);
  if (query->bounds) {
    metric_add(pool->bounds_queries_total, 1);
    db_connection_send(connection, &query->batch, &query->call, 1);
    return true;
  }
  if (!query->is_ahead) close_query(query);
  struct tail_cache *cache = pool->options.cache;
  const struct query_key key = query->key;
  query->is_bounds_only = leaves_records_to_standby(pool, query);
  query->generation = tail_cache_generation(cache);
  query->removals = pool->block_lists.removals;
  fetch_encode_arguments(
      &(struct fetch_arguments){
          .log_id = key.log_id,
          .partition = (int32_t)key.partition,
          .from_offset = key.offset,
          .max_records = query->is_bounds_only ? 0 : query->max_records,
          .max_bytes = query->max_bytes,
          .known_stable = tail_cache_stable(cache, key.log_id, (int32_t)key.partition),
          .committed = key.committed != 0,
          .known_epoch = key.known_epoch},
      query->scalars, query->parameters);
  query->call = (struct db_call){
      .statement = pool->options.standbys ? STATEMENT_FETCH_VERSIONED : STATEMENT_FETCH,
      .parameters = query->parameters};
  query->batch.on_result = read_on_query_result;
  query->batch.results_on_worker = true;
  query->batch.on_done = read_on_query_done;
  metric_add(pool->queries_total, 1);
  db_connection_send(connection, &query->batch, &query->call, 1);
  return true;
}

static void read_on_iteration_end(void *owner) {
  struct read_pool *pool = owner;
  struct read_request *request = pool->arrived;
  pool->arrived = NULL;
  pool->arrived_tail = &pool->arrived;
  while (request) {
    struct read_request *next = request->next;
    read_serve_request(pool, request);
    request = next;
  }
  db_queue_dispatch(pool->queue);
}

void read_submit(struct read_pool *pool, struct read_request *request) {
  request->pool = pool;
  request->batches = NULL;
  request->batch_count = request->batch_capacity = 0;
  request->next_offset = request->offset;
  request->records = request->bytes = request->wire_bytes = 0;
  request->stays_on_primary = false;
  request->next = NULL;
  *pool->arrived_tail = request;
  pool->arrived_tail = &request->next;
  deferred_schedule(&pool->deferred);
}

bool read_pool_wake(struct read_pool *pool, const struct partition_end *end) {
  deferred_schedule(&pool->deferred);
  return tail_load_add(pool->tails, end);
}

void read_pool_trim(struct read_pool *pool, int64_t log_id, int32_t partition, int64_t offset) {
  tail_cache_trim(pool->options.cache, log_id, partition, offset);
  block_lists_forget(&pool->block_lists, log_id, partition);
  wake_signal(pool->options.wake, log_id, partition, INT64_MAX);
}

/* ------------------------------------------------------------------ deadlines */

/* Fails the readers whose deadline has passed. The query continues for the others. */
static void expire_readers(struct query *query) {
  int64_t now = clock_monotonic_us();
  struct read_request *request = query->readers;
  query->readers = NULL;
  query->queued.deadline_us = INT64_MAX;
  while (request) {
    struct read_request *next = request->next;
    if (request->deadline_us > now) {
      add_reader(query, request);
    } else {
      fail_reader(request, READ_TIMED_OUT, "the request timed out");
    }
    request = next;
  }
}

static void end_query(void *owner, struct db_queue_item *queued, enum db_queue_end end,
                      const char *reason) {
  struct read_pool *pool = owner;
  struct query *query = container_of(queued, struct query, queued);
  if (query->bounds) {
    finish_bounds(query, end == DB_QUEUE_TIMED_OUT ? READ_TIMED_OUT : READ_UNAVAILABLE, reason);
    return;
  }
  if (end == DB_QUEUE_TIMED_OUT) expire_readers(query);
  if (end == DB_QUEUE_TIMED_OUT && query->readers) {
    db_queue_requeue(pool->queue, queued);
    return;
  }
  close_query(query);
  fail_query(query, READ_UNAVAILABLE, reason);
}

/* ------------------------------------------------------------------ lifecycle */

static void read_on_dispatch(void *owner) {
  struct read_pool *pool = owner;
  tail_load_send(pool->tails);
  read_poll_send(pool->poll);
}

struct read_pool *read_pool_open(const struct read_options *options) {
  static const char *const setup[] = {"SET default_transaction_read_only = on", NULL};
  struct read_pool *pool = memory_allocate_zeroed(1, sizeof *pool);
  pool->options = *options;
  pool->arrived_tail = &pool->arrived;
  pool->queries_total =
      metric_plain_counter("pgcursus_read_queries_total", "Fetch queries sent to the primary.");
  pool->bounds_queries_total =
      metric_plain_counter("pgcursus_read_bounds_queries_total",
                           "Queries for the offsets of several partitions of a fetch, without "
                           "their records.");
  pool->cache_hits_total = metric_plain_counter("pgcursus_read_cache_hits_total",
                                                "Reads served wholly from the tail cache.");
  deferred_init(&pool->deferred, options->database->loop, read_on_iteration_end, pool);
  pool->queue = db_queue_open(&(struct db_queue_options){.database = options->database,
                                                         .statements = read_statements,
                                                         .statement_count = READ_STATEMENT_COUNT,
                                                         .setup = setup,
                                                         .connections = options->connections,
                                                         .has_reserve = true,
                                                         .depth = QUERIES_PER_CONNECTION,
                                                         .send = send_query,
                                                         .end = end_query,
                                                         .on_dispatch = read_on_dispatch,
                                                         .owner = pool});
  pool->poll = read_poll_open(options->database->loop, pool->queue, options->wake, options->cache,
                              options->poll_interval_ms);
  pool->tails = tail_load_open(pool->queue, options->wake, options->cache, pool->queries_total);
  return pool;
}

void read_pool_close(struct read_pool *pool) {
  deferred_stop(&pool->deferred);
  fail_readers(pool->arrived, READ_UNAVAILABLE, "the broker is shutting down");
  db_queue_close(pool->queue);
  read_poll_close(pool->poll);
  tail_load_close(pool->tails);
  block_lists_release(&pool->block_lists);
  free(pool);
}
