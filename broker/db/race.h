/* Connects to several hosts in parallel ("happy eyeballs", RFC 8305), so that an unresponsive host
 * costs a short delay instead of a full timeout. Runs on a worker thread.
 *
 * libpq tries hosts sequentially. With connect_timeout=2, publishing would resume 1.8 s after a
 * failover if the old primary is unreachable, and 5.5 s if it hangs. With parallel attempts it
 * takes 0.2 s and 1.7 s (tests/e2e/operations/test_deployment.py, `-k resumes_soon`).
 *
 * The first host gets a head start. While any attempt is pending, hosts that failed or were
 * rejected are retried, because a standby may be promoted meanwhile. */
#ifndef PGCURSUS_DB_RACE_H
#define PGCURSUS_DB_RACE_H

#include <libpq-fe.h>

#include "db/hosts.h"
#include "db/timed_wait.h"

struct db_race;

/* Both arguments must stay valid until db_race_end(). The deadline may change meanwhile. */
struct db_race *db_race_start(const struct db_hosts *hosts, const struct db_wait_limit *wait_limit)
    __attribute__((returns_nonnull, warn_unused_result));

/* Waits for the next established connection, which the caller then owns, and sets `*number` to its
 * host's index. Returns NULL if every host has failed or the wait has expired. */
PGconn *db_race_next(struct db_race *race, unsigned *number) __attribute__((warn_unused_result));

/* Rejects a connection returned by db_race_next(), which the caller closes. The race continues. */
void db_race_reject(struct db_race *race, unsigned number, const char *reason);

/* Aborts pending attempts. Returns the last error of each host, which the caller frees. */
char *db_race_end(struct db_race *race) __attribute__((returns_nonnull, warn_unused_result));

#endif
