/* Connection parameters and state shared by all of a broker's PostgreSQL connections. Outlives
 * every module that uses it. */
#ifndef PGCURSUS_DB_DATABASE_H
#define PGCURSUS_DB_DATABASE_H

#include <stdbool.h>
#include <stdint.h>

struct db_health;
struct db_pool;
struct ev_loop;
struct primary;
struct worker_pool;

struct database {
  struct ev_loop *loop;
  struct worker_pool *connect_workers;
  struct worker_pool *bulk_workers; /* for large parameters and results */
  const char *conninfo;
  const char *application_name;
  uint64_t incarnation; /* random; distinguishes processes with the same broker ID */
  struct db_health *health;
  struct primary *primary;
  struct db_pool *pool;
  int64_t connect_timeout_ms;
  int64_t statement_timeout_ms;
  /* Set in the copies that db/standbys.c makes: sessions go to this host of `conninfo`, counted
   * from 0, and only while it is in recovery. */
  bool is_standby;
  unsigned standby_host;
};

#endif
