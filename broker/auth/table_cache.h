/* In-memory copy of a small table. It is loaded at startup, on each change notification, and
 * periodically while the broker is not listening. A failed load is retried, and the previous
 * contents stay in effect meanwhile. */
#ifndef PGCURSUS_AUTH_TABLE_CACHE_H
#define PGCURSUS_AUTH_TABLE_CACHE_H

#include <ev.h>
#include <stdbool.h>

#include "db/control.h"

/* Embedded in the caller's struct. */
struct table_wait {
  void (*on_done)(struct table_wait *wait);
  struct table_wait *next; /* private */
};

/* Embedded, zeroed, in the owner's struct. The members from `call` on are private. */
struct table_cache {
  struct ev_loop *loop;
  struct control *control;
  const struct control_statement *statement;
  struct db_value value; /* the statement's parameter, if it has one */
  /* Called after each load; `rows` is NULL if it failed. */
  void (*on_read)(struct table_cache *cache, const PGresult *rows);

  struct control_call call;
  struct table_wait *waits;
  ev_timer retry;
  bool is_read, is_listening, is_reading;
  bool reads_again; /* the table changed during the load */
  bool is_stopped;
};

/* Loads or reloads the table. */
void table_cache_read(struct table_cache *cache);

/* Calls back once changes committed before this call are loaded, or the load has failed. */
void table_cache_wait(struct table_cache *cache, struct table_wait *wait);

/* Tells the cache whether the broker currently receives change notifications. */
void table_cache_set_listening(struct table_cache *cache, bool listening);

/* Stops reloading. Call it before closing `control`, which still runs pending callbacks. */
void table_cache_stop(struct table_cache *cache);

#endif
