/* A small table of the database that a node keeps whole in memory: read at the start and whenever
 * the node is told of changes, and now and then while it does not hear of any. A reading that fails
 * is tried again; what was read last stays in force meanwhile. */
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

/* Embedded in the owner's struct, zeroed. Everything but the first part is private. */
struct table_copy {
  struct ev_loop *loop;
  struct control *control;
  const struct control_statement *statement;
  struct db_value value; /* the statement's parameter, if it has one */
  /* A reading is over; `rows` is NULL when it has failed. */
  void (*on_read)(struct table_copy *copy, const PGresult *rows);

  struct control_call call;
  struct table_wait *waits;
  ev_timer retry;
  bool is_read, is_listening, is_reading;
  bool reads_again; /* something changed while it was read */
  bool is_stopped;
};

/* Reads the table (again). */
void table_copy_read(struct table_copy *copy);

/* Calls back when changes that were committed before this call are known here, or cannot be read.
 */
void table_copy_wait(struct table_copy *copy, struct table_wait *wait);

/* Whether changes are announced to this node at the moment. */
void table_copy_set_listening(struct table_copy *copy, bool listening);

/* Reads no more; to be called before `control` is closed, which still calls back. */
void table_copy_stop(struct table_copy *copy);

#endif
