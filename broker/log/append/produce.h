/* Produces to a topic by name: looks up the topic, calls the protocol to validate the request and
 * build the rows, applies the rules for records, and appends them. All checks are repeated if the
 * topic changes meanwhile. The protocol defines the error responses. */
#ifndef PGCURSUS_LOG_APPEND_PRODUCE_H
#define PGCURSUS_LOG_APPEND_PRODUCE_H

#include "base/worker.h"
#include "db/control.h"
#include "log/append/append.h"
#include "log/append/record_rules.h"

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
  bool is_large;                 /* build the rows on a worker thread */
  struct record_sender sender;   /* `may_delay` and `is_event` are derived from the item */
  struct record_summary records; /* the protocol may set the first two members */
  /* Validates the request against the topic and chooses the item's partition. */
  enum produce_verdict (*check)(struct produce *produce, const struct topic *topic);
  /* Builds the item's rows. Called once, possibly on a worker thread. */
  void (*build)(struct produce *produce);
  /* Called after build(). Returns false if building failed and the request was rejected, or if
   * the protocol submits the item itself, with others. */
  bool (*on_built)(struct produce *produce);
  /* The records violate a rule. This can happen before build(), and after on_built(). */
  void (*on_violation)(struct produce *produce, struct record_violation violation);
  /* The topic does not exist (CONTROL_OK) or could not be loaded. */
  void (*on_no_topic)(struct produce *produce, enum control_status status, const char *reason);
  bool is_fresh;             /* the definition was loaded for this item */
  struct record_rules rules; /* of that definition; build() may read them */
  /* private to log/append/produce.c */
  bool is_built;
  bool drops_timestamps; /* message.timestamp.type is LogAppendTime */
  bool packs_rows;       /* the topic is packed */
  bool sets_compression; /* these two as in struct topic */
  struct compression_choice compression;
  struct topic_load load;
  struct worker_job job;
};

void produce_submit(struct produce *produce);

/* Applies the topic's rules to the records that are known so far. `check` may call it, if the
 * protocol specifies an order of errors. */
enum produce_verdict produce_admit(struct produce *produce, const struct topic *topic);

/* The error message for a failed append. Call it from the item's `on_done`; the text is valid
 * during that callback, and may be allocated in `arena`. */
const char *produce_describe(const struct append_item *item, const struct append_result *result,
                             struct arena *arena);

#endif
