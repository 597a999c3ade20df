/* The control-plane caller: one SQL function a call, in a transaction of its own, tried again on
 * serialization failures and deadlocks until the call's deadline. Clients never see those. Calls
 * whose statements say what they lock share a database transaction when they meet.
 *
 * The rule for outcomes: what may have been committed is never called anything else. Once the
 * answer to an attempt that changes something was lost, the caller is told CONTROL_OK, when a
 * repetition says so, or CONTROL_UNKNOWN. A deadline that passes then, a server that is away and a
 * refusal of the repetition say nothing about the first attempt.
 *
 * The rule for durability: CONTROL_OK and CONTROL_REJECTED are reported only when the synchronous
 * standbys have everything that the call wrote or saw. A retry that finds its work done writes
 * nothing, and a client may take "already exists" for success, so both wait like a change. A
 * statement opts out with is_read_only or skips_standby. */
#ifndef PGCURSUS_DB_CONTROL_H
#define PGCURSUS_DB_CONTROL_H

#include <libpq-fe.h>
#include <stdbool.h>
#include <stdint.h>

#include "db/queue.h"
#include "db/values.h"

struct database;
struct control;

#define CONTROL_MAX_PARAMETERS 24
#define CONTROL_LOCK_KINDS 3
#define CONTROL_BATCH_MAX 32 /* calls that share a transaction: what holds it up holds up all */

/* Each has sessions of its own. */
enum control_isolation {
  CONTROL_SERIALIZABLE,
  /* For functions that wait for locks: what they check afterwards must be newer than the wait, so
   * they need a snapshot a statement, and lock what they count on. */
  CONTROL_READ_COMMITTED,
  CONTROL_SNAPSHOT, /* REPEATABLE READ and read-only: for large reads, which need no serial order */
  CONTROL_ISOLATIONS
};

struct control_statement {
  struct db_statement; /* first */
  enum control_isolation isolation;
  /* After a lost connection a call is sent again when it changes nothing, or when it is repeatable:
   * the second run leaves everything as it is and says what the first one said. */
  bool is_read_only;
  bool is_repeatable;
  /* It may write, but its result acknowledges nothing that a failover must keep: a heartbeat, a
   * lease. It runs while a standby is missing, so it should lower synchronous_commit itself. */
  bool skips_standby;
  /* Calls whose first parameter is the same run one after another on this node: they would conflict
   * anyway. */
  bool is_exclusive;
  /* For calls that may share a transaction: the statement that takes all their locks first. It has
   * an array of text for each kind of lock, and `locks` says which parameter of a call, counted
   * from 1, goes into each; 0: none does. */
  const struct control_statement *lock;
  unsigned char locks[CONTROL_LOCK_KINDS];
};

/* Defines a statement, beside the code that reads its answer, with the members that follow its
 * name:
 *
 *   static CONTROL_STATEMENT(list_groups, .sql = "...", .is_read_only = true);
 *
 * The linker puts all of them into one array, from which the sessions prepare them. So no two may
 * have the same name. */
#define CONTROL_STATEMENT(symbol, ...)  \
  const struct control_statement symbol \
      __attribute__((section("control_statements"), aligned(8))) = {.name = #symbol, __VA_ARGS__}

/* Does nothing, durably: for a request that found its work done by a read-only statement. */
extern const struct control_statement control_barrier;

enum control_status {
  CONTROL_OK,
  CONTROL_REJECTED,    /* the function refused by rule: code and detail */
  CONTROL_UNAVAILABLE, /* nothing happened; worth trying again */
  CONTROL_EXHAUSTED,   /* nothing happened, since the disk is full or the like */
  CONTROL_UNKNOWN,     /* an answer was lost: it may have happened */
  CONTROL_TIMED_OUT,   /* nothing happened before the deadline */
  CONTROL_FAILED,      /* an error that trying again will not mend */
};

/* Valid during the callback. */
struct control_result {
  enum control_status status;
  PGresult *rows;     /* CONTROL_OK only */
  const char *code;   /* CONTROL_REJECTED: the error code; else a text for a person */
  const char *detail; /* CONTROL_REJECTED: a JSON object of fields, or empty */
};

/* Embedded in the caller's struct; what its values point to stays valid until `on_done`, which is
 * called exactly once, never before control_submit() has returned. */
struct control_call {
  struct db_queue_item queued; /* first; private to db/control.c */
  const struct control_statement *statement;
  int64_t deadline_us; /* monotonic */
  void (*on_done)(struct control_call *call, const struct control_result *result);
  bool keeps_rows; /* the rows are the caller's when it is told CONTROL_OK: PQclear() them */
  /* False at first; set by control.c, and by a caller that submits the call once more to go on with
   * what it has begun. */
  bool maybe_done; /* a part of it may be in the database */
  bool runs_alone; /* it shares its transaction with no other */
  /* private to db/control.c */
  PGresult *rows;
  struct db_parameter parameters[CONTROL_MAX_PARAMETERS];
  union db_scalar scalars[CONTROL_MAX_PARAMETERS];
};

struct control_options {
  const struct database *database;
  unsigned connections[CONTROL_ISOLATIONS];
  int64_t lock_timeout_ms; /* at READ COMMITTED; 0: none */
};

struct control *control_open(const struct control_options *options)
    __attribute__((returns_nonnull, warn_unused_result));

/* One value for each parameter of the statement; NULL: none, or those of the call's last time. */
void control_submit(struct control *control, struct control_call *call,
                    const struct db_value *values);

/* Fails what is queued and closes the sessions. */
void control_close(struct control *control);

#endif
