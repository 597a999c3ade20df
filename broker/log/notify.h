/* Tells other nodes how far partitions reach, so that their waiting readers wake.
 *
 * On a connection of its own, after the commit, everything of the last few milliseconds in one
 * notification: NOTIFY takes a lock of the whole cluster until its commit, which an append must
 * never wait for. An announcement may be lost; the others look for themselves every
 * wait_poll_interval_ms. */
#ifndef PGCURSUS_LOG_NOTIFY_H
#define PGCURSUS_LOG_NOTIFY_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

struct database;
struct announce;
struct wake;

/* The kinds of notifications; every node listens to both. Only the database's functions know on
 * which channels (sql/functions/cluster). */
#define ANNOUNCE_APPEND "append"
#define ANNOUNCE_CONTROL "control"

struct announce_options {
  const struct database *database;
  struct wake *wake;
  /* Whether anybody listens; nothing is sent while it says no. */
  bool (*has_listeners)(void *owner);
  void *owner;
};

/* Starts connecting. The session does not count for the node's readiness. */
struct announce *announce_open(const struct announce_options *options)
    __attribute__((returns_nonnull, warn_unused_result));

/* The partition reaches `end_offset` now, committed: wakes who waits here, and tells the other
 * nodes soon. */
void announce_end(struct announce *announce, int64_t log_id, int32_t partition, int64_t end_offset);

/* The same for many partitions: arrays of PostgreSQL. Each reaches `at_least` so far. */
void announce_ends(struct announce *announce, struct slice log_ids, struct slice partitions,
                   struct slice end_offsets, int64_t at_least);

/* Sends a payload of less than 8000 bytes of the control kind. False when it was not: nobody
 * listens, or PostgreSQL cannot be reached. */
bool announce_control(struct announce *announce, const char *payload);

/* A word that is this node's while it runs. */
const char *announce_sender(const struct announce *announce);

/* A payload of the append kind: wakes who waits here for what it names. */
void announce_receive(struct announce *announce, const char *payload);

void announce_close(struct announce *announce);

#endif
