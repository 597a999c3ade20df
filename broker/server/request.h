/* The protocol-independent state of a request, from input to response.
 *
 * A request outlives its connection: if the client disconnects, the handler finishes as usual and
 * the response is discarded. It allocates from its arena, and its memory is charged to the
 * connection's account and limited (server/request_memory.h). */
#ifndef PGCURSUS_SERVER_REQUEST_H
#define PGCURSUS_SERVER_REQUEST_H

#include <libpq-fe.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "auth/identity.h"
#include "auth/operations.h"
#include "auth/quotas.h"
#include "base/arena.h"
#include "base/buffer.h"
#include "base/cancellation.h"
#include "base/worker.h"
#include "server/front_end.h"
#include "server/request_memory.h"

struct access_policies;
struct control_result;
struct control_statement;
struct db_value;
struct memory_account;
struct query;

/* Metrics for one kind of request. Statically allocated, with only `name` set. */
struct request_kind {
  const char *name;
  struct metric_series *ok, *seconds; /* private to request.c */
};

struct request {
  struct client *client;     /* NULL: disconnected */
  struct identity *identity; /* never NULL; the only basis for authorization */
  struct front_end *front_end;
  const struct endpoint *endpoint; /* on which the client came; the first one for an HTTP request */
  struct config *config;           /* a reference, so that it survives a reload */
  struct arena arena;
  struct memory_account *account;
  size_t charged;              /* bytes of input and records, charged to `account` */
  size_t held;                 /* bytes of query results and parsed schemas */
  size_t measured;             /* private: the other bytes charged to `account` */
  enum request_limit exceeded; /* if set, the response may be incomplete and must not be sent */
  bool reads_values;           /* one of its statements has `returns_values` */
  bool may_have_changed;       /* it may have committed a change */
  struct slice client_id;      /* may be empty */
  size_t received;             /* input bytes consumed */
  int64_t started_us;
  int64_t waited_us;   /* time spent in long polling */
  int64_t deadline_us; /* monotonic */
  enum request_order order;
  bool is_one_record;                       /* of a batch that the client can only pipeline */
  bool is_enqueued;                         /* private; see request_set_enqueued() */
  void (*on_turn)(struct request *request); /* private; see request_begin_append() */
  /* From the dispatch table. A handler whose request has several forms may replace it. */
  enum operation operation;
  struct access_policies *policies; /* private to server/access.c */
  void *state;                      /* the handler's own, in the arena */
  struct query *queries;            /* private: its PostgreSQL queries */
  /* For server/request_audit.h. It is a pointer because access checks take a const request. */
  struct buffer *refusals, refusal_storage;
  unsigned query_count; /* private */
  struct worker_job job;
  struct cancellation cancellation; /* for a job that can take long */
  /* Set while the request waits, usually by request_wait(). Called on shutdown, on disconnect and
   * when a permission is revoked. It must end the wait, so that the request finishes promptly. */
  void (*on_cancel)(struct request *request);

  /* The response, set before request_finish(). */
  struct buffer output;        /* empty: no response */
  bool closes_client;          /* close after writing the response */
  const char *cut_off;         /* static text: disconnect for this reason instead of responding */
  const char *outcome;         /* metric label, static text; NULL: "ok" */
  bool is_denied;              /* the response has an authorization error */
  bool is_metered;             /* private: charged to quotas */
  bool is_rate_charged;        /* private: charged to the request rate */
  bool is_finished;            /* private: the response waits for earlier ones */
  struct request *prev, *next; /* private: the client's list */
};

/* Allocates a zeroed struct of `size` bytes that starts with an initialized struct request. Call it
 * only from the protocol's begin(); client->expected describes the request. */
struct request *request_begin(struct client *client, size_t size)
    __attribute__((returns_nonnull, warn_unused_result));

/* Likewise for a client without a connection on the main listener, such as an HTTP one. The caller
 * sends the response itself and ends the request with request_free(). */
struct request *request_begin_detached(struct client *client, struct memory_account *account,
                                       size_t size)
    __attribute__((returns_nonnull, warn_unused_result));

/* Records a successful login, for the rest of this request and for the client's later requests.
 * Does nothing if the client has disconnected. */
void request_authenticate(struct request *request, const char *principal,
                          enum identity_source source);

/* The request whose `job` a worker pool runs. */
static inline struct request *request_of_job(struct worker_job *job) {
  return container_of(job, struct request, job);
}

/* Moves the next `length` bytes of the client's input into the empty buffer `body` and charges the
 * request for them. */
void request_take_input(struct request *request, size_t length, struct buffer *body);

/* Whether the client has closed its connection, or only the sending half of it. It may then have
 * retried on another broker. This asks the kernel, so it does not depend on what has been read. */
bool request_is_abandoned(const struct request *request);

/* Receives the result of a query. Unless they state otherwise, the functions that decode it require
 * CONTROL_OK, and their lists and slices are valid as long as the request. */
typedef void (*request_callback)(struct request *request, const struct control_result *result);

/* Runs a statement (db/control.h) with the request's deadline. `values` has one entry per
 * parameter, and the data that they point to must stay valid. `on_done` is called once, never
 * before this returns. The rows live as long as the request. If the request exceeds a memory limit,
 * the result is CONTROL_FAILED or CONTROL_EXHAUSTED, or CONTROL_UNKNOWN if a change was made. */
void request_query(struct request *request, const struct control_statement *statement,
                   const struct db_value *values,
                   void (*on_done)(struct request *request, const struct control_result *result));

/* Frees a large result before the request ends. */
void request_drop_rows(struct request *request, const PGresult *rows);

/* Calls `proceed` when an append of the request cannot overtake one of an earlier request. That is
 * at once, unless they differ in `waits_for_replicas` or a topic has changed between them (see the
 * exceptions in log/append/append.h). If the client disconnects first, the request is freed
 * instead. */
void request_begin_append(struct request *request, bool waits_for_replicas,
                          void (*proceed)(struct request *request));

/* Reports that the request's effects are ordered, so that a later request of the connection cannot
 * overtake it. The next pipelined request may then start, but not before the caller has returned.
 */
void request_set_enqueued(struct request *request);

/* Marks the request as waiting, so that it no longer blocks REQUEST_AS_READY requests. Call it
 * last: later requests may start before it returns. */
void request_wait(struct request *request, void (*on_cancel)(struct request *request));

/* Sets the charge for the request's input and records. Its arena is charged automatically. */
void request_set_charge(struct request *request, size_t bytes);

/* Charges bytes to the client's quota and throttles it. Returns the throttle time in milliseconds,
 * for protocols that report it (KIP-219). If it is not called, request_finish() charges according
 * to the request's bytes and operation. */
int32_t request_charge_quota(struct request *request, enum quota_direction direction, size_t bytes);

/* Likewise charges the request, once, to the client's request rate. request_finish() calls it. */
int32_t request_charge_rate(struct request *request);

/* Charges a detached request, whose client cannot be throttled, before it runs. Returns 0, or the
 * milliseconds after which the client may retry; the caller must then reject the request. */
int32_t request_admit(struct request *request);

/* Records a finished request in the metrics, by kind and outcome. */
void request_count(const struct request *request, struct request_kind *kind);

/* Sends the response in its proper order, frees the request and resumes the client. */
void request_finish(struct request *request);

/* For server/ and for detached requests. */
void request_free(struct request *request);

#endif
