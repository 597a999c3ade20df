#include "protocol/kafka/fetch_encoding.h"

#include "base/memory.h"
#include "base/metrics.h"
#include "log/read/tail_cache.h"
#include "protocol/kafka/wire/record_batch.h"
#include "topic/topics.h"

/* A job ends after this cost, so that other jobs do not wait for a whole response. */
#define JOB_COST (16u << 20)
/* The cost of a byte with compression at a fast level, and at any other. */
#define COMPRESSION_COST 16
#define LEVEL_COST 1024

/* For batches whose level is unknown. It takes half the time of the default for a similar size. */
#define FAST_ZSTD_LEVEL 1

/* The address of a codec's element identifies the format in log_batch.renderer. A batch's codec can
 * change with the topic's compression.type. */
static const char renderers[COMPRESSION_ZSTD + 1];

static const void *renderer_of(const struct fetch_batch *item) {
  return &renderers[item->compression.codec];
}

struct compression_choice fetch_encoding_compression(const struct log_batch *batch,
                                                     const struct topic *topic) {
  if (batch->kind != BATCH_DATA) return (struct compression_choice){0};
  if (!batch->has_compression || batch->compression == topic->compression.codec) {
    return topic->compression;
  }
  return (struct compression_choice){
      .codec = batch->compression,
      .level = batch->compression == COMPRESSION_ZSTD ? FAST_ZSTD_LEVEL : 0};
}

size_t fetch_encoding_cost(const struct log_batch *batch, struct compression_choice compression) {
  if (compression.codec == COMPRESSION_NONE) return batch->memory;
  bool is_fast = compression.level == 0 ||
                 (compression.codec == COMPRESSION_ZSTD && compression.level <= FAST_ZSTD_LEVEL);
  return batch->memory * (is_fast ? COMPRESSION_COST : LEVEL_COST);
}

static void encode_batch(struct fetch_batch *item) {
  const struct log_batch *batch = item->batch;
  struct buffer *out = &item->bytes;
  if (batch->packed.bytes.length) {
    record_batch_encode_header(batch, out);
    return;
  }
  buffer_reserve(out, batch->memory);
  record_batch_encode_compressed(batch, batch->base_offset, batch->last_offset, item->compression,
                                 out);
  out->data = memory_resize(out->data, out->length); /* the cache is charged for the capacity */
  out->capacity = out->length;
}

static void encode_claimed(struct worker_job *job) {
  struct fetch_encoding *encoding = container_of(job, struct fetch_encoding, job);
  for (unsigned i = 0; i < encoding->batch_count; i++) {
    if (encoding->batches[i].is_claimed) encode_batch(&encoding->batches[i]);
  }
}

static void count_compressed(const struct fetch_batch *item) {
  static struct metric_series *total;
  if (total == NULL) {
    total = metric_plain_counter("pgcursus_fetch_compressed_batches_total",
                                 "Batches that this broker compressed for Kafka consumers.");
  }
  if (item->compression.codec && item->batch->packed.bytes.length == 0) metric_add(total, 1);
}

static void publish_claimed(struct fetch_encoding *encoding) {
  for (unsigned i = 0; i < encoding->batch_count; i++) {
    struct fetch_batch *item = &encoding->batches[i];
    if (!item->is_claimed) continue;
    item->is_claimed = false;
    item->batch->rendering_owner = NULL;
    item->head = buffer_slice(&item->bytes);
    count_compressed(item);
    tail_cache_keep_rendering(encoding->cache, item->batch, renderer_of(item), &item->bytes);
  }
}

static void on_job_done(struct worker_job *job) {
  struct fetch_encoding *encoding = container_of(job, struct fetch_encoding, job);
  struct fetch_encoding *waiter = encoding->waiters;
  encoding->waiters = NULL;
  publish_claimed(encoding);
  fetch_encoding_run(encoding); /* may free it */
  while (waiter) {
    struct fetch_encoding *next = waiter->next_waiter;
    fetch_encoding_run(waiter);
    waiter = next;
  }
}

/* Takes the cached encodings, and claims batches for one job. Returns the job's cost. `*other` is
 * set to a fetch that is working on a missing batch, if there is one. */
static size_t claim_batches(struct fetch_encoding *encoding, struct fetch_encoding **other) {
  size_t cost = 0;
  for (unsigned i = 0; i < encoding->batch_count && cost < JOB_COST; i++) {
    struct fetch_batch *item = &encoding->batches[i];
    struct log_batch *batch = item->batch;
    if (item->head.length) continue;
    if (batch->renderer == renderer_of(item)) {
      item->head = buffer_slice(&batch->rendering);
    } else if (batch->rendering_owner && batch->rendering_owner != encoding) {
      *other = batch->rendering_owner;
    } else {
      item->is_claimed = true;
      batch->rendering_owner = encoding;
      /* The checksum of packed records is about eight times as fast as encoding. */
      cost += batch->packed.bytes.length ? 1 + batch->packed.bytes.length / 8
                                         : fetch_encoding_cost(batch, item->compression);
    }
  }
  return cost;
}

void fetch_encoding_run(struct fetch_encoding *encoding) {
  struct fetch_encoding *other = NULL;
  size_t cost = claim_batches(encoding, &other);
  if (cost > FETCH_ENCODING_LOOP_COST) {
    encoding->job = (struct worker_job){.run = encode_claimed, .done = on_job_done};
    worker_pool_submit(encoding->workers, &encoding->job);
    return;
  }
  encode_claimed(&encoding->job);
  publish_claimed(encoding);
  if (other) {
    encoding->next_waiter = other->waiters;
    other->waiters = encoding;
  } else {
    encoding->on_done(encoding);
  }
}

void fetch_encoding_release(struct fetch_encoding *encoding) {
  for (unsigned i = 0; i < encoding->batch_count; i++) {
    log_batch_release(encoding->batches[i].batch);
    buffer_release(&encoding->batches[i].bytes);
  }
  encoding->batch_count = 0;
}
