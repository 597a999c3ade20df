/* The parts of remote_storage.h. Each runs chains of SQL calls and requests. */
#ifndef PGCURSUS_LOG_REMOTE_REMOTE_PRIVATE_H
#define PGCURSUS_LOG_REMOTE_REMOTE_PRIVATE_H

#include <ev.h>

#include "db/control.h"
#include "log/remote/remote_storage.h"

struct remote_storage {
  struct ev_loop *loop;
  struct control *control;
  struct memory_budget *budget;
  const char *broker_id;
  struct s3 *s3;               /* NULL: no store, or stopped. A chain then ends at its next step. */
  char *url, *address;         /* see s3_url() and s3_address() */
  struct worker_pool *workers; /* its own, so that no producer waits for a replay or an upload */
  struct block_cache *blocks;
  int64_t timeout_ms, check_interval_ms, delete_delay_ms;
  struct owner_check *owner_check;
  struct transfers *transfers;
  struct deleter *deleter;
  struct probe *probe; /* NULL: none is running */
  ev_timer poll_timer;
  struct control_call poll;
};

/* Runs a statement whose values stay valid until `on_done`. It keeps the call's `keeps_rows` and
 * `max_result_bytes`. */
void remote_call(struct remote_storage *remote, struct control_call *call,
                 const struct control_statement *statement, const struct db_value *values,
                 void (*on_done)(struct control_call *call, const struct control_result *result));

/* A request to the store ends within the first half, and the SQL calls around it get the rest. */
static inline int64_t remote_lease_ms(const struct remote_storage *remote) {
  return 2 * remote->timeout_ms;
}

/* owner_check.c */
#define OWNER_TOKEN_SIZE 37 /* a UUID and a NUL */
struct owner_check *owner_check_start(struct remote_storage *remote);
/* Whether this broker has recently found the database's token in its store. */
bool owner_check_is_confirmed(const struct owner_check *check);
/* The key of the object "owner". It is known once the check has been confirmed. */
const char *owner_check_key(const struct owner_check *check);
/* Anything but a UUID becomes an empty token, which is valid text and unknown. */
void owner_token_read(struct slice object, char token[OWNER_TOKEN_SIZE]);
void owner_check_free(struct owner_check *check);

/* transfers.c and deleter.c. Waking does nothing while they are busy. They continue until no work
 * is due. */
struct transfers *transfers_create(struct remote_storage *remote);
void transfers_wake(struct transfers *transfers);
void transfers_free(struct transfers *transfers);

struct deleter *deleter_create(struct remote_storage *remote);
void deleter_wake(struct deleter *deleter);
void deleter_free(struct deleter *deleter);

#endif
