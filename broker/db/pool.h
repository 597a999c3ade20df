/* Owns all of a broker's PostgreSQL sessions, limits their number and lends them to connections.
 *
 * Three sessions are kept, because they hold session-level state: one for LISTEN and the broker's
 * registration, one for housekeeping and one for the outbox relay. The others are shared. They open
 * when connections have to wait, and all but one close when they are hardly used.
 *
 * A connection holds a shared session only while it has a batch in flight, and never waits for a
 * second one, so the pool cannot deadlock. Waiting connections are served in order of arrival, and
 * a connection with more work queues behind them.
 *
 * A transaction that is blocked keeps its session. Therefore one shared session is reserved for
 * each workload (enum db_workload) except the optional one: the workloads that can block may take
 * only their own and the unreserved sessions. The prompt workload may borrow any. The smallest
 * limit, 8, leaves one session unreserved.
 *
 * After a failed attempt to connect, the sessions take turns, with exponential backoff, until one
 * succeeds. Meanwhile the broker works with the sessions that it has. */
#ifndef PGCURSUS_DB_POOL_H
#define PGCURSUS_DB_POOL_H

#include <stdint.h>

struct database;
struct db_pool;

/* Starts connecting when the event loop runs. The broker is ready only while a shared session is
 * established. */
struct db_pool *db_pool_open(const struct database *database, unsigned max_sessions,
                             int64_t idle_timeout_ms)
    __attribute__((returns_nonnull, warn_unused_result));

/* Reconnects the kept sessions, which releases their advisory locks for other brokers. */
void db_pool_drop_kept_sessions(struct db_pool *pool, const char *reason);

/* Stops opening and lending sessions. Call before stopping the database's workers. */
void db_pool_stop(struct db_pool *pool);

/* Call after closing all connections. */
void db_pool_close(struct db_pool *pool);

#endif
