/* The Surgewave native protocol as one node speaks it. session.c cuts requests out of a
 * connection's bytes, opcodes.c has the table of what is served, and the files op_*.c serve it. */
#ifndef PGCURSUS_PROTOCOL_SRWV_SRWV_H
#define PGCURSUS_PROTOCOL_SRWV_SRWV_H

#include <stdbool.h>
#include <stdint.h>

#include "coordinator/transaction.h"
#include "protocol/srwv/wire/error.h"
#include "protocol/srwv/wire/frame.h"
#include "server/client.h"
#include "server/front_end.h"
#include "server/request.h"
#include "server/topic_set.h"
#include "srwv_messages.h"

struct control_result;
struct srwv_call;
struct srwv_follower;
struct srwv_subscription;
struct srwv_watch;
struct table_wait;

/* A row of the table. */
struct srwv_opcode {
  uint16_t number, answer_number;
  const char *name, *counted_as;
  const struct message_layout *request, *response;
  /* Which permissions a request takes, or one of which. With none it takes a login at most. */
  unsigned permissions;
  enum srwv_access {
    SRWV_FOR_ALL, /* also before a login */
    SRWV_FOR_USERS,
    /* Likewise, and when PostgreSQL is away a coordinator is. */
    SRWV_FOR_GROUPS, /* a refusal is one of the group */
    SRWV_FOR_TRANSACTIONS,
  } access;
  bool any_permission;
  bool keeps_order; /* no later request begins before its place is fixed: see request->is_placed */
  bool begins_last; /* when those before it have been answered, but for such as only wait */
  void (*handle)(struct srwv_call *call);
  const char *line; /* what it does, for the documentation */
};

extern const struct srwv_opcode srwv_opcodes[];
extern const unsigned srwv_opcode_count;

/* NULL: it is not served. */
const struct srwv_opcode *srwv_find_opcode(uint16_t number);

/* The transactional id that a connection's records belong to; see op_transactions.c. */
struct srwv_binding {
  struct txn_producer session; /* without an id: the connection is not bound */
  bool is_open;                /* the session's transaction has begun */
  bool follows_another;        /* an earlier binding was ended by EndTxn, or replaced */
  bool has_sent;               /* there was a Produce since this struct was last reset */
};

struct srwv_client {
  struct client;         /* first */
  bool takes_compressed; /* it has sent a compressed frame */
  struct srwv_binding binding;
  struct srwv_follower *followers;         /* of Fetches that may go on, see op_fetch.c */
  struct srwv_subscription *subscriptions; /* see op_subscribe.c */
  struct srwv_watch *watches;              /* see op_kv_watch.c */
};

/* A request in progress. */
struct srwv_call {
  union { /* first */
    struct request request;
    struct request;
  };
  const struct srwv_opcode *opcode; /* NULL: nobody knows it */
  struct srwv_request_header header;
  struct buffer bytes, plain; /* the payload as sent, and decompressed: what texts view */
  const void *body;           /* as the opcode's request layout says */
  void *response;             /* likewise; fields that nobody sets are 0 or empty */
  enum srwv_error error;
  struct txn_producer session; /* of what it produces; none: without an id */
  bool may_begin;          /* that session's transaction had not begun when the request arrived */
  struct topic_set topics; /* found for it */
  bool needs_partition;    /* this one */
  int32_t partition;
  void (*on_found)(struct srwv_call *call, struct topic *topic);
  /* Answers in place of srwv_fail() when there is no topic; may be NULL. */
  void (*on_refused)(struct srwv_call *call, enum srwv_error error, const char *reason);
  void (*on_free)(struct srwv_call *call);
  /* private to session.c */
  void (*build)(struct srwv_call *call, struct buffer *out);
  uint16_t answer_opcode;
  bool compresses;
  const char *error_text;
};

static inline struct srwv_client *srwv_client_of(const struct srwv_call *call) {
  return (struct srwv_client *)call->client;
}

/* What the client has sent, decompressed. */
static inline struct slice srwv_payload(const struct srwv_call *call) {
  return buffer_slice(call->plain.length ? &call->plain : &call->bytes);
}

/* Sends the response. Its own error code, if it has one, is the answer's. */
void srwv_answer(struct srwv_call *call);

/* The same for one that has about so many bytes that it may take long. What it views lives as long
 * as the call. */
void srwv_answer_large(struct srwv_call *call, size_t bytes);

/* Answers with an error: in the response if that has a place for one, else with the text. */
void srwv_fail(struct srwv_call *call, enum srwv_error error, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Sends an answer whose payload `build` appends: on a worker when it has about so many bytes that
 * it would take long. It touches nothing then that others touch meanwhile. */
void srwv_answer_built(struct srwv_call *call, size_t bytes,
                       void (*build)(struct srwv_call *call, struct buffer *out));

/* What takes longer than copying so many bytes is done by a worker. */
#define SRWV_LARGE_BYTES (1u << 20)

/* Whether the client wants what is sent to it compressed. */
bool srwv_compresses(const struct client *client);

/* PostgreSQL's microseconds after 1970 as the protocol counts time. */
static inline int64_t srwv_ticks(int64_t unix_us) {
  return unix_us * 10 + 621355968000000000;
}

/* For whoever tells when this node knows something (auth/table_cache.h): goes on with the call
 * then. */
struct table_wait *srwv_call_again(struct srwv_call *call, void (*on_done)(struct srwv_call *call))
    __attribute__((returns_nonnull, warn_unused_result));

/* Makes room for the elements of an array in the response. As many as a client has sent may be
 * less than none. */
#define SRWV_ARRAY(call, array, element, number)         \
  ((array).count = (number) > 0 ? (int32_t)(number) : 0, \
   (array).items = message_allocate(&(call)->arena, &srwv_##element##_layout, (array).count))

/* op_produce.c */

/* Whether the client may append so many bytes to the partition; else also why not. */
enum srwv_error srwv_check_append(const struct srwv_call *call, const struct topic *topic,
                                  int32_t partition, size_t bytes, const char **reason);

/* op_transactions.c */

/* From now on what the client produces belongs to this session, or to none: without an id. */
void srwv_bind(struct srwv_client *client, const struct txn_producer *session);

bool srwv_may_use_transaction(const struct srwv_call *call, struct slice transactional_id);

/* errors.c */

/* What it means that PostgreSQL refused, or could not be asked. `*text` is in the arena. */
enum srwv_error srwv_error_of(struct srwv_call *call, const struct control_result *result,
                              const char **text);
void srwv_fail_with(struct srwv_call *call, const struct control_result *result);

/* When PostgreSQL cannot be asked. */
enum srwv_error srwv_error_while_away(const struct srwv_call *call);

/* topics.c */

/* Finds the topic that a request names, and calls `on_found` with a definition that stays as long
 * as the call, perhaps before this returns; or answers that there is none for this client. With
 * `creates` one that is missing is made, if the settings and the client's rights allow it. */
void srwv_find_topic(struct srwv_call *call, struct slice name, enum topic_use use, bool creates,
                     void (*on_found)(struct srwv_call *call, struct topic *topic));

/* Likewise the topic of a partition, which it has then. */
void srwv_find_partition(struct srwv_call *call, struct slice name, int32_t partition,
                         enum topic_use use, bool creates,
                         void (*on_found)(struct srwv_call *call, struct topic *topic));

/* Makes the topics of call->topics that there are not, if the settings and the client's rights
 * allow it. */
void srwv_create_missing(struct srwv_call *call, void (*on_done)(struct request *request));

/* Begins call->topics with this protocol's errors, for a request that names several. */
void srwv_begin_topics(struct srwv_call *call, enum topic_use use, int32_t count);

/* Puts all topics into call->topics; those that the client may not see have an error. The
 * definitions have few fields, see topic_from_list_row(). Answers itself when that fails. */
void srwv_list_topics(struct srwv_call *call, void (*on_done)(struct request *request));

/* Why a request does not get a topic or partition. */
const char *srwv_topic_problem(int error);

/* A name that a topic may get. */
bool srwv_name_is_possible(struct slice name);

extern const struct protocol srwv_protocol;

#endif
