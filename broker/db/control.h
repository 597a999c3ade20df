/* Runs control-plane calls. Each call is one SQL function in its own transaction. Serialization
 * failures and deadlocks are retried until the call's deadline, so clients never see them.
 * Concurrent calls whose statements declare their locks may share a transaction.
 *
 * Outcomes: a call that may have committed is never reported as failed. If the response to a write
 * is lost, the result is CONTROL_OK if a retry succeeds and CONTROL_UNKNOWN otherwise, because a
 * failed retry does not show whether the first attempt committed.
 *
 * Durability: CONTROL_OK and CONTROL_REJECTED are reported only after the synchronous standbys have
 * everything that the call wrote or read. This includes calls that write nothing, because clients
 * rely on them too: a retry may find its work already done, and a client may treat "already exists"
 * as success. A statement opts out with is_read_only or skips_standby. */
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
#define CONTROL_BATCH_MAX 32 /* maximum calls per transaction; one blocked call delays all */

/* Each isolation level has its own connections. */
enum control_isolation {
  CONTROL_SERIALIZABLE,
  /* For functions that wait for locks. Their later checks must see changes committed during the
   * wait, so they need a snapshot per statement and must lock the rows they rely on. */
  CONTROL_READ_COMMITTED,
  CONTROL_SNAPSHOT, /* REPEATABLE READ, READ ONLY: for large reads */
  CONTROL_ISOLATIONS
};

/* Marks a statement that can make an administrative change. Its SQL function records the change
 * with audit(); these members describe an attempt that did not commit. */
struct control_audit {
  const char *operation;        /* NULL: such attempts are not recorded */
  const char *object_type;      /* NULL: the statement is not audited */
  unsigned char name_parameter; /* 1-based number of the parameter with the object's name, or 0 */
};

struct control_statement {
  struct db_statement base;
  enum control_isolation isolation;
  /* After a lost connection, a call is retried if it is read-only or repeatable (idempotent: a
   * second run changes nothing and returns the same result). */
  bool is_read_only;
  bool is_repeatable;
  /* The result holds clients' keys, values or records, up to the size of a frame. A request may use
   * that much in addition to max_request_memory_bytes, so that it can read what was stored. */
  bool returns_values;
  /* The statement may write, but acknowledges nothing that must survive a failover (a heartbeat, a
   * lease). It must run while a standby is missing, so it should lower synchronous_commit
   * itself. */
  bool skips_standby;
  /* At READ COMMITTED: the statement never waits for a standby, and must not wait behind changes
   * that do. It may then run with a short lock timeout. */
  bool is_urgent;
  /* The statement must not run after its client has closed the connection, because the client may
   * have retried elsewhere and moved on; see control_call.is_abandoned. */
  bool needs_client;
  /* Calls with the same first parameter are serialized on this broker, since they would conflict
   * anyway. */
  bool is_exclusive;
  /* For calls that may share a transaction: the statement that acquires all their locks up front.
   * It takes one text array per kind of lock. `locks` gives the 1-based number of the call
   * parameter that goes into each array, or 0 for none. */
  const struct control_statement *lock;
  unsigned char locks[CONTROL_LOCK_KINDS];
  struct control_audit audit;
};

/* Defines a statement next to the code that reads its result. The arguments after the name are
 * field initializers:
 *
 *   static CONTROL_STATEMENT(list_groups, .base.sql = "...", .is_read_only = true);
 *
 * The linker collects all statements into one array, so names must be unique. A session prepares a
 * statement when it first runs it. */
#define CONTROL_STATEMENT(symbol, ...)                  \
  const struct control_statement symbol __attribute__(( \
      section("control_statements"), aligned(8))) = {.base.name = #symbol, __VA_ARGS__}

/* A no-op that waits for the synchronous standbys. Use it when a read-only statement finds that a
 * request's work is already done. */
extern const struct control_statement control_barrier;

enum control_status {
  CONTROL_OK,
  CONTROL_REJECTED,    /* the function raised an error code; see `code` and `detail` */
  CONTROL_UNAVAILABLE, /* no effect; retriable */
  CONTROL_EXHAUSTED,   /* no effect; out of disk space or another resource */
  CONTROL_UNKNOWN,     /* a response was lost; the call may have committed */
  CONTROL_TIMED_OUT,   /* no effect; the deadline passed */
  CONTROL_FAILED,      /* non-retriable error */
};

/* The usual message of CONTROL_UNKNOWN. Every other one also says that a change may have been made.
 */
#define CONTROL_RESPONSE_LOST "the response from PostgreSQL was lost; the change may have been made"

/* Valid during the callback. */
struct control_result {
  enum control_status status;
  PGresult *rows;             /* CONTROL_OK only */
  const char *code;           /* CONTROL_REJECTED: the error code; otherwise a message */
  const char *detail;         /* CONTROL_REJECTED: a JSON object of fields, or empty */
  const PGresult *audit_rows; /* CONTROL_OK, if audited: from client_audit_events() */
};

/* The arguments of the SQL function set_client(). */
enum control_client_field {
  CONTROL_CLIENT_PRINCIPAL,
  CONTROL_CLIENT_USER,
  CONTROL_CLIENT_ADDRESS,
  CONTROL_CLIENT_PROTOCOL,
  CONTROL_CLIENT_PERMISSIONS,
  CONTROL_CLIENT_FIELDS
};

/* Embedded in the caller's struct. Parameter data must stay valid until `on_done`, which is called
 * exactly once, never before control_submit() has returned. */
struct control_call {
  struct db_queue_item queued; /* private to db/control.c */
  const struct control_statement *statement;
  uint64_t principal;  /* see db/queue.h; by default the broker */
  int64_t deadline_us; /* monotonic */
  void (*on_done)(struct control_call *call, const struct control_result *result);
  /* Optional. Called before each attempt. If it returns true, the call ends as if it timed out. */
  bool (*is_abandoned)(const struct control_call *call);
  bool keeps_rows; /* on CONTROL_OK the caller owns the rows and must PQclear() them */
  /* Indexed by enum control_client_field. The client is named in the audit log, and its limits
   * apply. NULL: the broker's own work. */
  const struct db_parameter *client;
  /* If the rows need more memory than this, they are discarded as they arrive. The result is then
   * CONTROL_FAILED, or CONTROL_UNKNOWN unless the statement is read-only. 0: no limit. */
  size_t max_result_bytes;
  bool is_too_large; /* set by control.c in that case */
  /* Initially false. Set by control.c, or by a caller that resubmits the call to continue its
   * work. */
  bool maybe_done; /* some of the work may have committed */
  bool runs_alone; /* must not share a transaction */
  /* private to db/control.c */
  PGresult *rows, *audit_rows;
  struct db_parameter parameters[CONTROL_MAX_PARAMETERS];
  union db_scalar scalars[CONTROL_MAX_PARAMETERS];
};

struct control_options {
  const struct database *database;
  unsigned connections[CONTROL_ISOLATIONS]; /* for one principal */
  int64_t lock_timeout_ms;                  /* at READ COMMITTED; 0: none */
};

struct control *control_open(const struct control_options *options)
    __attribute__((returns_nonnull, warn_unused_result));

/* Takes one value per statement parameter. Pass NULL if there are none, or to reuse the previous
 * values. */
void control_submit(struct control *control, struct control_call *call,
                    const struct db_value *values);

/* Notes that another principal waits for a submitted call; see db_queue_share(). */
void control_share(struct control_call *call, uint64_t principal);

/* Fails all queued calls and closes the connections. */
void control_close(struct control *control);

#endif
