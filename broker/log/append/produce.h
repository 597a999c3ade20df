/* Appending to a topic by its name: finds the definition, lets a protocol check it, has the rows
 * built, and appends them; all of it again when the topic has changed meanwhile. Which checks there
 * are, and what a refusal looks like, is the protocol's. */
#ifndef PGCURSUS_LOG_APPEND_PRODUCE_H
#define PGCURSUS_LOG_APPEND_PRODUCE_H

#include "base/worker.h"
#include "db/control.h"
#include "log/append/append.h"
#include "topic/topics.h"

enum produce_verdict {
  PRODUCE_PASSED,
  PRODUCE_REFUSED,  /* the protocol has answered, which is the end */
  PRODUCE_DOUBTFUL, /* a cached definition says no, which must not be the last word: it is read */
};

/* The caller sets the first part and, in the item, what log/append/append.h asks for but for log,
 * revision and rows. It keeps the struct until the item's `on_done` or a refusal. */
struct produce {
  struct append_item item; /* first */
  struct topics *topics;
  struct append *append;
  struct worker_pool *workers;
  bool is_large; /* a worker builds the rows */
  /* Checks the topic and chooses the item's partition. */
  enum produce_verdict (*check)(struct produce *produce, const struct topic *topic);
  /* Makes the item's rows, once; perhaps on a worker thread. */
  void (*build)(struct produce *produce);
  /* The rows are built and about to be appended. False: refused, since they could not be. */
  bool (*on_built)(struct produce *produce);
  /* There is no such topic (CONTROL_OK), or it could not be read. */
  void (*on_no_topic)(struct produce *produce, enum control_status status, const char *reason);
  bool is_fresh; /* the definition was read for this item */
  /* private to log/append/produce.c */
  bool drops_timestamps; /* message.timestamp.type is LogAppendTime */
  struct topic_load load;
  struct worker_job job;
};

void produce_submit(struct produce *produce);

/* Why it was not appended, for a person who reads a client's log. */
const char *produce_describe(const struct append_result *result);

#endif
