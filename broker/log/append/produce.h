/* Produces to a topic by name: looks up the topic, calls the protocol to validate the request and
 * build the rows, and appends them. Validation is repeated if the topic changes meanwhile. The
 * protocol defines the checks and the error responses. */
#ifndef PGCURSUS_LOG_APPEND_PRODUCE_H
#define PGCURSUS_LOG_APPEND_PRODUCE_H

#include "base/worker.h"
#include "db/control.h"
#include "log/append/append.h"
#include "topic/topics.h"

struct arena;

enum produce_verdict {
  PRODUCE_PASSED,
  PRODUCE_REJECTED,     /* the protocol has sent the error response */
  PRODUCE_RELOAD_TOPIC, /* failed against a cached definition: reload it and check again */
};

/* The caller sets the public members and fills the item as described in log/append/append.h, except
 * for log, revision and rows. The struct must stay valid until the item's `on_done` or a
 * rejection. */
struct produce {
  struct append_item item;
  struct topics *topics;
  struct append *append;
  struct worker_pool *workers;
  bool is_large; /* build the rows on a worker thread */
  /* Validates the request against the topic and chooses the item's partition. */
  enum produce_verdict (*check)(struct produce *produce, const struct topic *topic);
  /* Builds the item's rows. Called once, possibly on a worker thread. */
  void (*build)(struct produce *produce);
  /* Called after build(). Returns false if building failed and the request was rejected. */
  bool (*on_built)(struct produce *produce);
  /* The topic does not exist (CONTROL_OK) or could not be loaded. */
  void (*on_no_topic)(struct produce *produce, enum control_status status, const char *reason);
  bool is_fresh; /* the definition was loaded for this item */
  /* private to log/append/produce.c */
  bool drops_timestamps; /* message.timestamp.type is LogAppendTime */
  bool packs_rows;       /* the topic is packed */
  bool sets_compression; /* these two as in struct topic */
  struct compression_choice compression;
  struct topic_load load;
  struct worker_job job;
};

void produce_submit(struct produce *produce);

/* Validates the record's delivery time. Returns NULL, or a constant error message. `may_delay` is
 * false for transactions and events, whose append functions ignore the time. Thread-safe. */
const char *produce_check_delay(const struct log_record *record, bool may_delay);

/* The error message for a failed append. Call it from the item's `on_done`; the text is valid
 * during that callback, and may be allocated in `arena`. */
const char *produce_describe(const struct append_item *item, const struct append_result *result,
                             struct arena *arena);

#endif
