/* Notifies other brokers of new end offsets, so that they wake their delayed fetches.
 *
 * NOTIFY holds a cluster-wide lock until commit, which an append must never wait for. Notifications
 * are therefore sent after the append has committed, on a dedicated connection, coalesced over a
 * few milliseconds. They may be lost: brokers also poll every wait_poll_interval_ms. */
#ifndef PGCURSUS_LOG_NOTIFY_H
#define PGCURSUS_LOG_NOTIFY_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

struct database;
struct notifier;
struct partition_end;
struct wake;

/* Notification kinds. Every broker listens to both. Only the SQL functions know the channel
 * names. */
#define NOTIFY_APPEND "append"
#define NOTIFY_CONTROL "control"

struct notifier_options {
  const struct database *database;
  struct wake *wake;
  /* Nothing is sent while this returns false. */
  bool (*has_listeners)(void *owner);
  /* Receives another broker's end offset, and wakes the waiters. Returns whether there are any. */
  bool (*on_end)(void *owner, const struct partition_end *end);
  void *owner;
};

/* Starts connecting. The connection does not affect the broker's readiness. */
struct notifier *notifier_open(const struct notifier_options *options)
    __attribute__((returns_nonnull, warn_unused_result));

/* Reports a committed end offset: wakes local waiters and schedules a notification. */
void notify_end_offset(struct notifier *notifier, int64_t log_id, int32_t partition,
                       int64_t end_offset);

/* Likewise for parallel PostgreSQL arrays. End offsets are raised to `at_least`. */
void notify_end_offsets(struct notifier *notifier, struct slice log_ids, struct slice partitions,
                        struct slice end_offsets, int64_t at_least);

/* Handles an append notification by calling `on_end` for its partitions. */
void notifier_receive(struct notifier *notifier, const char *payload);

void notifier_close(struct notifier *notifier);

#endif
