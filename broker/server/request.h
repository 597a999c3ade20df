/* One request in progress, from its bytes to its answer, whatever the protocol.
 *
 * A request outlives its connection when the client goes away meanwhile: what waits for the
 * database keeps it and answers as usual, and the answer is dropped. Everything that it allocates
 * is in its arena, and everything that it holds is charged to its connection's account. */
#ifndef PGCURSUS_SERVER_REQUEST_H
#define PGCURSUS_SERVER_REQUEST_H

#include <libpq-fe.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "auth/quotas.h"
#include "base/arena.h"
#include "base/buffer.h"
#include "base/worker.h"
#include "server/front_end.h"

struct control_result;
struct control_statement;
struct db_value;
struct memory_account;
struct question;

/* A kind of request, as it is counted. Zeroed but for the name; lives as long as the program. */
struct request_kind {
  const char *name;
  struct metric_series *ok, *seconds; /* private to request.c */
};

struct request {
  struct client *client; /* NULL: it has gone */
  struct front_end *front_end;
  struct config *config; /* a reference, so that what was taken from the front end's stays */
  struct arena arena;
  struct memory_account *account;
  size_t charged;         /* bytes, there */
  struct slice client_id; /* how the client calls itself, if it says */
  size_t received;        /* bytes taken off the input */
  int64_t started_us;
  int64_t waited_us;   /* since then, for records that may come */
  int64_t deadline_us; /* monotonic */
  enum request_order order;
  /* Set once no later request of the connection can overtake it; until then none begins. */
  bool is_placed;
  unsigned permissions;       /* that it takes; asked again when users change */
  void *state;                /* the handler's own, in the arena */
  struct question *questions; /* private: to PostgreSQL */
  struct worker_job job;
  /* Set by what waits for something that may never come (a long poll), see request_wait(): answer
   * now. */
  void (*on_cancel)(struct request *request);

  /* The answer, set before request_finish(). */
  struct buffer answer;        /* empty: none */
  bool closes_client;          /* once it is written */
  const char *cut_off;         /* static text: no answer can be made, and the client is cut off */
  const char *outcome;         /* for metrics: NULL = "ok", or what kind of error; static text */
  bool is_metered;             /* private: it has been counted against quotas */
  bool is_finished;            /* private: the answer waits for those of the requests before it */
  struct request *prev, *next; /* private: of its client */
};

/* Begins a request of `size` bytes in all, zeroed but for its beginning, the struct request. Only
 * from the protocol's begin(); client->expected says what it was told of. */
struct request *request_begin(struct client *client, size_t size)
    __attribute__((returns_nonnull, warn_unused_result));

/* The same for a client that has no connection to this node's listener, as those of HTTP. Whoever
 * begins such a request answers it in its own way and ends it with request_free(). */
struct request *request_begin_apart(struct client *client, struct memory_account *account,
                                    size_t size)
    __attribute__((returns_nonnull, warn_unused_result));

/* The request whose `job` a worker pool runs. */
static inline struct request *request_of_job(struct worker_job *job) {
  return (struct request *)((char *)job - offsetof(struct request, job));
}

/* Moves the next `length` bytes of the client's input into the empty buffer `body` and charges the
 * request for them. */
void request_take_input(struct request *request, size_t length, struct buffer *body);

/* Has PostgreSQL run a statement (db/control.h) until the request's deadline. There is one value
 * for each of its parameters, or none; what they point to stays valid. `on_done` is called once,
 * never before this returns. Rows are valid as long as the request. */
void request_ask(struct request *request, const struct control_statement *statement,
                 const struct db_value *values,
                 void (*on_done)(struct request *request, const struct control_result *result));

/* Frees rows of an answer that were many, before the request ends. */
void request_drop_rows(struct request *request, const PGresult *rows);

/* The request waits from now on, and holds up no other where answers leave as they are ready. To be
 * called last: requests behind it may begin before this returns. */
void request_wait(struct request *request, void (*on_cancel)(struct request *request));

/* Moves the charge on the memory budget to `bytes` in all. */
void request_set_charge(struct request *request, size_t bytes);

/* Counts what the client has sent or gets against its quota, and holds it back for as long as it
 * has to wait then: milliseconds, for a protocol that tells it. Others leave it to
 * request_finish(), which goes by the request's bytes and permissions. */
int32_t request_meter(struct request *request, enum quota_direction direction, size_t bytes);

/* Counts the request, answered just now, by kind and outcome. */
void request_count(const struct request *request, struct request_kind *kind);

/* The answer is there: sends it when its turn comes, frees the request, goes on with the next. */
void request_finish(struct request *request);

/* For front/, and for requests that were begun apart. */
void request_free(struct request *request);

#endif
