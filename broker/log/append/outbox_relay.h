/* Moves what SQL clients have published into the log, and wakes who waits for it.
 *
 * publish() only stages a record in the application's own transaction (sql/functions/staging). The
 * node whose session holds a PostgreSQL advisory lock looks for what was committed and has it moved
 * there, in one transaction that any node may run. The others ask for the lock once a second.
 *
 * While records come all the time it looks every outbox_poll_interval_ms, so that publishing
 * notifies nobody: a NOTIFY makes commits wait for each other. After a second without a record it
 * rests. Then publish() does notify, and outbox_wake() makes it look at once.
 *
 * Once a second it also reads the oldest staged record, for the delay metric and to detect records
 * that the drain has missed. */
#ifndef PGCURSUS_LOG_APPEND_OUTBOX_RELAY_H
#define PGCURSUS_LOG_APPEND_OUTBOX_RELAY_H

#include <stdint.h>

struct announce;
struct database;
struct outbox;

struct outbox_options {
  const struct database *database;
  struct announce *announce; /* told how far partitions reach */
  int64_t interval_ms;
};

/* Starts connecting. The session does not count for the node's readiness. */
struct outbox *outbox_open(const struct outbox_options *options)
    __attribute__((returns_nonnull, warn_unused_result));

/* Something was published while the drainer rested. */
void outbox_wake(struct outbox *outbox);

/* Closes the session, which gives the lock back. A transaction in flight ends by itself. */
void outbox_close(struct outbox *outbox);

#endif
