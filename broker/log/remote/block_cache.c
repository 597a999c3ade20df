#include "log/remote/block_cache.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "base/report.h"
#include "base/reservation.h"
#include "base/worker.h"
#include "s3/s3.h"

#define MAX_LOADS 32
#define TICK_SECONDS 0.25
#define FAILURE_US 1000000   /* how long a failure is remembered */
#define UNREAD_US 2000000    /* how long a new block is kept for the reader that asked for it */
#define ABANDONED_US 5000000 /* after this, a queued load without waiters is dropped */
#define IDLE_US 30000000     /* after this, an unused block is dropped */

/* An entry is in the list of its stage. Each list begins with the entry that has waited longest. */
enum stage {
  STAGE_QUEUED,
  STAGE_LOADING,
  STAGE_UNREAD,
  STAGE_IN_USE,
  STAGE_FINISHED,
  STAGE_FAILED,
  STAGES
};

struct entry {
  struct block block;
  struct block_cache *cache;
  enum stage stage;
  int64_t since_us; /* when it entered the stage, or was last asked for */
  size_t bytes;     /* charged to the cache */
  bool is_waking;   /* its waiters are running, so it must not be freed */
  struct block_waiter *waiters;
  int64_t log_id;
  int32_t partition;
  struct block_extent extent;
  struct s3_request get;
  struct worker_job job;
  struct buffer body;
  const char *decode_error;
  struct entry *prev, *next;
  UT_hash_handle hh;
  char location[]; /* ends with the object's key and a NUL */
};

struct block_cache {
  struct block_cache_options options;
  struct entry *entries; /* by location */
  struct entry *stages[STAGES];
  size_t bytes, finished_bytes;
  struct block_read *reads;
  bool is_stopped;
  ev_timer timer;
  struct metric *loads_total;
  struct metric_series *bytes_gauge;
};

static struct entry *entry_of(struct block *block) {
  return container_of(block, struct entry, block);
}

const char *block_problem(enum block_state state) {
  return state == BLOCK_DAMAGED   ? "an object in remote storage is missing or corrupt"
         : state == BLOCK_LOADING ? "remote storage has not responded yet"
                                  : "remote storage is unavailable";
}

/* ------------------------------------------------------------------ entries */

static void unlink_entry(struct entry *entry) {
  DL_DELETE(entry->cache->stages[entry->stage], entry);
  if (entry->stage == STAGE_FINISHED) entry->cache->finished_bytes -= entry->bytes;
}

static void move_entry(struct entry *entry, enum stage stage) {
  unlink_entry(entry);
  entry->stage = stage;
  entry->since_us = clock_monotonic_us();
  DL_APPEND(entry->cache->stages[stage], entry);
  if (stage == STAGE_FINISHED) entry->cache->finished_bytes += entry->bytes;
}

static void charge_entry(struct entry *entry, size_t bytes) {
  entry->cache->bytes += bytes - entry->bytes;
  entry->bytes = bytes;
  metric_set(entry->cache->bytes_gauge, (double)entry->cache->bytes);
}

static void wake_waiters(struct entry *entry) {
  entry->is_waking = true;
  while (entry->waiters) {
    struct block_waiter *waiter = entry->waiters;
    block_cache_cancel(waiter);
    waiter->on_change(waiter);
  }
  entry->is_waking = false;
}

/* Its waiters ask again, and get a new entry. */
static void remove_entry(struct entry *entry) {
  assert(entry->stage != STAGE_LOADING && !entry->is_waking);
  HASH_DEL(entry->cache->entries, entry);
  unlink_entry(entry);
  charge_entry(entry, 0);
  wake_waiters(entry);
  block_batches_release(&entry->block.batches);
  free(entry);
}

static void fail_entry(struct entry *entry, enum block_state state, const char *reason) {
  struct block_cache *cache = entry->cache;
  entry->block.state = state;
  move_entry(entry, STAGE_FAILED);
  charge_entry(entry, 0);
  if (cache->is_stopped) return;
  bool is_damaged = state == BLOCK_DAMAGED;
  metric_add(metric_with(cache->loads_total, is_damaged ? "damaged" : "unavailable", NULL), 1);
  report_event(is_damaged ? REPORT_ERROR : REPORT_WARN, "could not read from remote storage",
               "object", entry->get.key, "reason", reason, NULL);
}

/* Returns an entry that is not in the cache yet. */
static struct entry *create_entry(struct block_cache *cache, const struct block_address *address) {
  struct entry *entry = memory_allocate_zeroed(1, sizeof *entry + address->location.length + 1);
  memcpy(entry->location, address->location.data, address->location.length);
  struct block_location location =
      block_location_read(slice_of(entry->location, address->location.length));
  entry->cache = cache;
  entry->log_id = address->log_id;
  entry->partition = address->partition;
  entry->block.base_offset = location.base_offset;
  entry->block.end_offset = location.end_offset;
  entry->extent = location.extent;
  entry->get.key = (const char *)location.key.data;
  return entry;
}

/* ------------------------------------------------------------------ loading */

static void start_loads(struct block_cache *cache);

static void end_load(struct entry *entry) {
  struct block_cache *cache = entry->cache;
  reservation_return(RESERVED_REMOTE_LOADS, 1);
  wake_waiters(entry);
  start_loads(cache);
}

static void decode_block(struct worker_job *job) {
  struct entry *entry = container_of(job, struct entry, job);
  entry->decode_error =
      entry->cache->options.decode(buffer_slice(&entry->body), &entry->extent, entry->log_id,
                                   entry->partition, &entry->block.batches);
  buffer_release(&entry->body);
}

static void on_decoded(struct worker_job *job) {
  struct entry *entry = container_of(job, struct entry, job);
  if (entry->decode_error) {
    fail_entry(entry, BLOCK_DAMAGED, entry->decode_error);
  } else {
    entry->block.state = BLOCK_LOADED;
    move_entry(entry, STAGE_UNREAD);
    charge_entry(entry, entry->extent.memory);
    metric_add(metric_with(entry->cache->loads_total, "ok", NULL), 1);
  }
  end_load(entry);
}

static void on_response(struct s3_request *request, struct s3_result *result) {
  struct entry *entry = container_of(request, struct entry, get);
  if (result->status != S3_OK) {
    fail_entry(entry, result->status == S3_NOT_FOUND ? BLOCK_DAMAGED : BLOCK_UNAVAILABLE,
               result->reason);
    end_load(entry);
    return;
  }
  entry->body = result->body;
  result->body = (struct buffer){0};
  entry->job = (struct worker_job){.run = decode_block, .done = on_decoded};
  worker_pool_submit(entry->cache->options.workers, &entry->job);
}

/* The response, its decompressed pages, and the batches. */
static size_t load_bytes(const struct entry *entry) {
  return 2 * (size_t)entry->extent.memory + entry->extent.length;
}

/* Prefers blocks that a reader has finished, then those that none has used for the longest time. */
static struct entry *choose_victim(const struct block_cache *cache) {
  struct entry *finished = cache->stages[STAGE_FINISHED], *in_use = cache->stages[STAGE_IN_USE];
  struct entry *unread = cache->stages[STAGE_UNREAD];
  if (finished) return finished;
  if (unread && clock_monotonic_us() - unread->since_us < UNREAD_US) return in_use;
  return in_use && (!unread || in_use->since_us < unread->since_us) ? in_use : unread;
}

static bool make_room(struct block_cache *cache, size_t bytes) {
  while (cache->bytes > 0 && cache->bytes + bytes > cache->options.limit) {
    struct entry *victim = choose_victim(cache);
    if (victim == NULL || victim->is_waking) return false;
    remove_entry(victim);
  }
  return true;
}

static void start_loads(struct block_cache *cache) {
  while (cache->stages[STAGE_QUEUED] && reservation_total(RESERVED_REMOTE_LOADS) < MAX_LOADS &&
         !cache->is_stopped) {
    struct entry *entry = cache->stages[STAGE_QUEUED];
    if (!make_room(cache, load_bytes(entry))) return;
    move_entry(entry, STAGE_LOADING);
    charge_entry(entry, load_bytes(entry));
    reservation_take(RESERVED_REMOTE_LOADS, 1);
    entry->get = (struct s3_request){.method = S3_GET,
                                     .key = entry->get.key,
                                     .position = entry->extent.position,
                                     .length = entry->extent.length,
                                     .on_done = on_response};
    s3_submit(cache->options.s3, &entry->get);
  }
}

static bool has_room_to_prefetch(const struct block_cache *cache, const struct entry *entry) {
  return cache->stages[STAGE_QUEUED] == NULL &&
         reservation_total(RESERVED_REMOTE_LOADS) < MAX_LOADS / 2 &&
         cache->bytes - cache->finished_bytes + load_bytes(entry) <= cache->options.limit / 2;
}

static struct block *find_or_load(struct block_cache *cache, const struct block_address *address,
                                  bool is_prefetch) {
  struct entry *entry;
  HASH_FIND(hh, cache->entries, address->location.data, address->location.length, entry);
  if (entry) {
    if (entry->stage == STAGE_QUEUED) entry->since_us = clock_monotonic_us();
    return &entry->block;
  }
  entry = create_entry(cache, address);
  if (is_prefetch && !has_room_to_prefetch(cache, entry)) {
    free(entry);
    return NULL;
  }
  entry->block.was_prefetched = is_prefetch;
  entry->since_us = clock_monotonic_us();
  HASH_ADD_KEYPTR(hh, cache->entries, entry->location, address->location.length, entry);
  DL_APPEND(cache->stages[STAGE_QUEUED], entry);
  if (cache->options.s3 == NULL || cache->is_stopped) {
    fail_entry(entry, BLOCK_UNAVAILABLE, "this broker has no remote_storage_url");
  }
  start_loads(cache);
  if (!cache->is_stopped && !ev_is_active(&cache->timer)) {
    ev_timer_again(cache->options.loop, &cache->timer);
  }
  return &entry->block;
}

struct block *block_cache_get(struct block_cache *cache, const struct block_address *address) {
  return find_or_load(cache, address, false);
}

struct block *block_cache_prefetch(struct block_cache *cache, const struct block_address *address) {
  return find_or_load(cache, address, true);
}

void block_cache_note_read(struct block *block, bool has_finished) {
  assert(block->state == BLOCK_LOADED);
  move_entry(entry_of(block), has_finished ? STAGE_FINISHED : STAGE_IN_USE);
}

static void expire_stage(struct block_cache *cache, enum stage stage, int64_t before_us) {
  while (cache->stages[stage] && cache->stages[stage]->since_us < before_us) {
    remove_entry(cache->stages[stage]);
  }
}

static void on_tick(struct ev_loop *loop, ev_timer *timer, int events) {
  struct block_cache *cache = timer->data;
  int64_t now = clock_monotonic_us();
  struct entry *entry, *next;
  (void)events;
  expire_stage(cache, STAGE_FAILED, now - FAILURE_US);
  for (enum stage stage = STAGE_UNREAD; stage <= STAGE_FINISHED; stage++) {
    expire_stage(cache, stage, now - IDLE_US);
  }
  DL_FOREACH_SAFE(cache->stages[STAGE_QUEUED], entry, next) {
    if (entry->waiters == NULL && entry->since_us < now - ABANDONED_US) remove_entry(entry);
  }
  start_loads(cache);
  if (cache->entries == NULL) ev_timer_stop(loop, timer);
}

/* ------------------------------------------------------------------ waiting */

void block_cache_wait(struct block *block, struct block_waiter *waiter) {
  assert(block->state != BLOCK_LOADED && waiter->block == NULL);
  waiter->block = block;
  DL_APPEND(entry_of(block)->waiters, waiter);
}

void block_cache_cancel(struct block_waiter *waiter) {
  if (waiter->block == NULL) return;
  DL_DELETE(entry_of(waiter->block)->waiters, waiter);
  waiter->block = NULL;
}

static void continue_read(struct block_read *read) {
  struct block_cache *cache = read->cache;
  struct block *block = block_cache_get(cache, &read->address);
  int64_t left_us = read->deadline_us - clock_monotonic_us();
  block_cache_cancel(&read->waiter);
  ev_timer_stop(cache->options.loop, &read->timer);
  if (block->state == BLOCK_LOADING && left_us > 0 && !cache->is_stopped) {
    block_cache_wait(block, &read->waiter);
    ev_timer_set(&read->timer, (double)left_us / 1e6, 0.);
    ev_timer_start(cache->options.loop, &read->timer);
    return;
  }
  DL_DELETE(cache->reads, read);
  if (block->state == BLOCK_LOADED) block_cache_note_read(block, false);
  read->on_done(read, block);
}

static void read_on_change(struct block_waiter *waiter) {
  continue_read(container_of(waiter, struct block_read, waiter));
}

static void read_on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  (void)loop;
  (void)events;
  continue_read(container_of(timer, struct block_read, timer));
}

void block_cache_read(struct block_cache *cache, struct block_read *read) {
  read->cache = cache;
  read->waiter = (struct block_waiter){.on_change = read_on_change};
  DL_APPEND(cache->reads, read);
  ev_timer_init(&read->timer, read_on_timer, 0., 0.);
  ev_timer_start(cache->options.loop, &read->timer);
}

/* ------------------------------------------------------------------ lifecycle */

struct block_cache *block_cache_open(const struct block_cache_options *options) {
  struct block_cache *cache = memory_allocate_zeroed(1, sizeof *cache);
  cache->options = *options;
  ev_timer_init(&cache->timer, on_tick, 0., TICK_SECONDS);
  cache->timer.data = cache;
  cache->loads_total = metric_counter(
      "pgcursus_remote_block_loads_total",
      "Blocks requested from remote storage, by outcome: ok, unavailable, or damaged if the object "
      "is missing or corrupt.",
      "outcome", NULL);
  static const char *const outcomes[] = {"ok", "unavailable", "damaged"};
  for (size_t i = 0; options->s3 && i < sizeof outcomes / sizeof *outcomes; i++) {
    metric_add(metric_with(cache->loads_total, outcomes[i], NULL), 0);
  }
  cache->bytes_gauge =
      metric_plain_gauge("pgcursus_remote_cache_bytes",
                         "Memory held by blocks from remote storage, including loads in flight.");
  return cache;
}

void block_cache_stop(struct block_cache *cache) {
  cache->is_stopped = true;
  ev_timer_stop(cache->options.loop, &cache->timer);
  while (cache->reads) continue_read(cache->reads);
  expire_stage(cache, STAGE_QUEUED, INT64_MAX);
  expire_stage(cache, STAGE_FAILED, INT64_MAX);
}

void block_cache_free(struct block_cache *cache) {
  if (cache == NULL) return;
  while (cache->entries) remove_entry(cache->entries);
  assert(cache->bytes == 0);
  free(cache);
}
