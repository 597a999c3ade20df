/* Tracks the current primary, so that all of a broker's connections agree on it.
 *
 * A primary is identified by its system identifier and its timeline, which increases with every
 * promotion. Once any connection finds a newer timeline, the others drop the old server immediately
 * (a hung server would never close them), and none reconnects to it, because writes to a former
 * primary would be lost.
 *
 * A primary with default_transaction_read_only on still serves reads, as long as no other host
 * accepts writes. The sessions of housekeeping and the relay need writes, so they stay closed, and
 * db/pool.c keeps trying to open one. When that succeeds, on whichever host, all other sessions are
 * replaced: a session keeps the database's default with which it began. */
#ifndef PGCURSUS_DB_PRIMARY_H
#define PGCURSUS_DB_PRIMARY_H

#include <stdbool.h>
#include <stdint.h>

struct database;
struct primary;

/* All zero if the server did not report its identity. */
struct db_server_identity {
  uint64_t system;
  uint32_t timeline;
};

/* Observer of primary changes, embedded in its owner. `on_change` is called on the event loop. */
struct primary_observer {
  void (*on_change)(struct primary_observer *observer);
  struct primary_observer *prev, *next; /* private to db/primary.c */
};

/* `database` must outlive the result. Its workers need not be running yet. */
struct primary *primary_create(const struct database *database)
    __attribute__((returns_nonnull, warn_unused_result));

/* Call after the workers have stopped. */
void primary_free(struct primary *primary);

/* ------------------------------------------------------------------ on any thread */

/* Accepts `server` as the primary and records `host` (db_host_name()) as the host to try first.
 * Returns false if a later timeline of the same system is known. Also returns false if the server
 * reported no identity but the known primary has one, since that indicates a failed query. */
bool primary_admit(struct primary *primary, struct db_server_identity server, const char *host)
    __attribute__((warn_unused_result));

/* Returns the last known host of the primary, or NULL. The caller frees it. */
char *primary_host(struct primary *primary) __attribute__((warn_unused_result));

/* Returns the identity of the current primary; all zero if none is known yet. */
struct db_server_identity primary_identity(struct primary *primary);

/* ------------------------------------------------------------------ on the loop */

void primary_add_observer(struct primary *primary, struct primary_observer *observer);
void primary_remove_observer(struct primary *primary, struct primary_observer *observer);

/* True if `server` is the current primary. */
bool primary_is(struct primary *primary, struct db_server_identity server);

/* Call after a connection is admitted. Notifies the observers if the primary has changed. */
void primary_notify_observers(struct primary *primary);

/* Records whether the primary rejects writes, and notifies the observers if that has changed. Only
 * a new session can tell that it accepts them. */
void primary_set_read_only(struct primary *primary, bool is_read_only);

#endif
