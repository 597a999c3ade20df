/* The database of a node: where its sessions go, and what they share. One struct for all parts of a
 * node, which outlives them. */
#ifndef PGCURSUS_DB_DATABASE_H
#define PGCURSUS_DB_DATABASE_H

#include <stdint.h>

struct db_health;
struct ev_loop;
struct primary;
struct worker_pool;

struct database {
  struct ev_loop *loop;
  struct worker_pool *connect_workers; /* for connecting */
  struct worker_pool *bulk_workers;    /* for large parameters and results */
  const char *conninfo;
  const char *application_name;
  uint64_t incarnation; /* random: tells this process from an earlier one with the same id */
  struct db_health *health;
  struct primary *primary;
  int64_t connect_timeout_ms;
  int64_t retry_max_ms; /* greatest pause between attempts */
  int64_t statement_timeout_ms;
};

#endif
