/* Shared by db/pool.c, which decides, and db/connection.c, which forwards to the sessions. */
#ifndef PGCURSUS_DB_POOL_PRIVATE_H
#define PGCURSUS_DB_POOL_PRIVATE_H

#include "db/pool.h"
#include "db/session.h"

#define SLOT_MAX_KEEPERS 2

/* One session, established or not. Each slot counts towards the limit. */
struct db_slot {
  struct db_pool *pool;
  struct db_session *session;
  struct db_session_options options;
  /* The connections that keep the session; none if it is shared. */
  struct db_connection *keepers[SLOT_MAX_KEEPERS];
  unsigned keeper_count;
  const char **setup; /* of all keepers, like `statements` */
  struct db_statement *statements;
  struct db_connection *borrower; /* the latest; it loses the session only to the next one */
  unsigned uses;                  /* in this idle period */
  int64_t used_us;                /* when it was last lent */
  bool is_up;                     /* as last reported */
  bool is_probe;                  /* closes once its attempt has ended */
  struct db_slot *prev, *next;
};

struct db_connection {
  struct db_connection_options options; /* with the copies below */
  struct db_sender sender;
  struct db_slot *slot; /* may be NULL */
  char **setup;         /* ended by NULL */
  char **names;         /* of the statements */
  struct db_statement *statements;
  char *settings_sql;
  bool is_waiting;
  struct db_connection *prev, *next; /* in the pool's queue */
};

static inline bool db_workload_keeps_session(enum db_workload workload) {
  return workload >= DB_WORKLOAD_DEDICATED;
}

/* Gives a connection the session that it keeps. */
void db_pool_assign(struct db_pool *pool, struct db_connection *connection);

/* Removes a connection from the pool and closes its session. */
void db_pool_remove(struct db_pool *pool, struct db_connection *connection);

/* For connections that use shared sessions; see the functions of db/connection.h. */
bool db_pool_acquire(struct db_pool *pool, struct db_connection *connection);
bool db_pool_is_limited(const struct db_pool *pool, enum db_workload workload);
bool db_pool_is_down(const struct db_pool *pool);
void db_pool_probe(struct db_pool *pool);

#endif
