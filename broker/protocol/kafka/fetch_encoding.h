/* Encodes the batches of a Fetch response, once for all consumers of the broker.
 *
 * A batch with packed records needs only a header. Any other is encoded and compressed from its
 * columns, on a worker thread unless that is cheap. The result is kept in the tail cache, and a
 * fetch that needs a batch in progress waits for it. */
#ifndef PGCURSUS_PROTOCOL_KAFKA_FETCH_ENCODING_H
#define PGCURSUS_PROTOCOL_KAFKA_FETCH_ENCODING_H

#include "base/compress.h"
#include "base/worker.h"
#include "log/batch.h"

struct tail_cache;
struct topic;

/* Work up to this cost may run on the event loop. */
#define FETCH_ENCODING_LOOP_COST (1u << 20)

/* The compression with which consumers receive a batch of the topic. */
struct compression_choice fetch_encoding_compression(const struct log_batch *batch,
                                                     const struct topic *topic);

/* The cost of encoding a batch from its columns, in bytes encoded without compression. */
size_t fetch_encoding_cost(const struct log_batch *batch, struct compression_choice compression);

/* One batch of a response. On the wire it is `head` followed by the batch's packed records, if it
 * has any. */
struct fetch_batch {
  struct log_batch *batch; /* retained */
  struct compression_choice compression;
  struct slice head;
  /* private to fetch_encoding.c */
  struct buffer bytes; /* owns `head`, unless the batch does */
  bool is_claimed;     /* part of the job in progress */
};

/* The caller sets the public members, and `batch` and `compression` of each batch. */
struct fetch_encoding {
  struct worker_job job; /* private */
  struct tail_cache *cache;
  struct worker_pool *workers;
  struct fetch_batch *batches;
  unsigned batch_count;
  void (*on_done)(struct fetch_encoding *encoding);
  /* private to fetch_encoding.c */
  struct fetch_encoding *waiters, *next_waiter;
};

/* Sets every `head` and calls `on_done`, possibly before it returns. */
void fetch_encoding_run(struct fetch_encoding *encoding);

/* Releases the batches and their encoded form. */
void fetch_encoding_release(struct fetch_encoding *encoding);

#endif
