/* The Surgewave native protocol (SRWV). session.c frames requests and responses, opcodes.c lists
 * the supported opcodes, and op_*.c implement them. */
#ifndef PGCURSUS_PROTOCOL_SRWV_SRWV_H
#define PGCURSUS_PROTOCOL_SRWV_SRWV_H

#include <stdbool.h>
#include <stdint.h>

#include "admin/telemetry.h"
#include "log/append/record_rules.h"
#include "protocol/srwv/wire/error.h"
#include "protocol/srwv/wire/frame.h"
#include "server/client.h"
#include "server/front_end.h"
#include "server/request.h"
#include "server/topic_set.h"
#include "srwv_messages.h"
#include "transaction/transaction.h"

struct control_result;
struct srwv_call;
struct srwv_fetcher;
struct srwv_subscription;
struct srwv_watch;
struct table_wait;

/* A supported opcode. */
struct srwv_opcode {
  uint16_t number, response_number;
  const char *name, *counted_as;
  const struct message_layout *request, *response;
  /* The main operation, then any others that the request can contain. Its permissions are checked
   * before the handler, which passes each resource to server/access.h. */
  enum operation operations[1 + MAX_OTHER_OPERATIONS];
  enum srwv_access {
    SRWV_FOR_USERS,
    /* Like SRWV_FOR_USERS, but a database outage is COORDINATOR_NOT_AVAILABLE. */
    SRWV_FOR_GROUPS, /* denial is GROUP_AUTHORIZATION_FAILED */
    SRWV_FOR_TRANSACTIONS,
  } access;
  bool keeps_order; /* later requests wait until this one is enqueued */
  bool appends;     /* is pipelined whatever its size */
  bool begins_last; /* waits for earlier requests, except long polls */
  void (*handle)(struct srwv_call *call);
  const char *line; /* for the reference page */
};

extern const struct srwv_opcode srwv_opcodes[];
extern const unsigned srwv_opcode_count;

/* Returns NULL for an unsupported opcode. */
const struct srwv_opcode *srwv_find_opcode(uint16_t number);

/* The transactional id that a connection's records belong to; see op_transactions.c. */
struct srwv_binding {
  struct txn_producer session; /* empty transactional ID: not bound */
  bool is_open;                /* the transaction has begun */
  bool follows_another;        /* an earlier binding was ended by EndTxn, or replaced */
  bool has_sent;               /* there was a Produce since this struct was last reset */
};

struct srwv_client {
  struct client base;    /* first */
  bool takes_compressed; /* the client has sent a compressed frame */
  struct srwv_binding binding;
  struct srwv_fetcher *fetchers;           /* cached; see op_fetch.c */
  bool polls_in_turn;                      /* see op_fetch.c */
  struct srwv_subscription *subscriptions; /* see op_subscribe.c */
  struct srwv_watch *watches;              /* see op_kv_watch.c */
  struct telemetry_pace telemetry;
};

/* A request in progress. */
struct srwv_call {
  struct request request;           /* first */
  const struct srwv_opcode *opcode; /* NULL if unsupported */
  struct srwv_request_header header;
  struct buffer bytes, plain; /* raw and decompressed payload; `body` points here */
  const void *body;           /* decoded according to opcode->request */
  void *response;             /* per opcode->response, initially zero */
  enum srwv_error error;
  enum srwv_error item_error;  /* the first error code in the encoded response */
  struct txn_producer session; /* the binding at arrival, if any */
  bool may_begin;              /* the transaction had not begun when the request arrived */
  struct topic_set topics;     /* looked up for this request */
  bool needs_partition;        /* `partition` must exist */
  int32_t partition;
  void (*on_found)(struct srwv_call *call, struct topic *topic);
  /* If set, called instead of srwv_fail() when the topic lookup fails. */
  void (*on_topic_error)(struct srwv_call *call, enum srwv_error error, const char *reason);
  void (*on_free)(struct srwv_call *call);
  /* private to session.c */
  void (*build)(struct srwv_call *call, struct buffer *out);
  uint16_t response_opcode;
  bool compresses;
  bool reports_limit;
  const char *error_text;
};

static inline struct srwv_call *srwv_call_of(struct request *request) {
  return container_of(request, struct srwv_call, request);
}

static inline struct srwv_client *srwv_client_of(const struct srwv_call *call) {
  struct client *client = call->request.client;
  return client ? container_of(client, struct srwv_client, base) : NULL;
}

/* Returns the decompressed payload. */
static inline struct slice srwv_payload(const struct srwv_call *call) {
  return buffer_slice(call->plain.length ? &call->plain : &call->bytes);
}

/* Sends the response. Its error code field, if any, is copied to the frame header. */
void srwv_respond(struct srwv_call *call);

/* Like srwv_respond() for a response of about `bytes`, which is encoded on a worker thread if
 * large. Data that it points to must live as long as the call. */
void srwv_respond_large(struct srwv_call *call, size_t bytes);

/* Responds with an error: in the response's error code field if it has one, otherwise as an Error
 * frame with the message. */
void srwv_fail(struct srwv_call *call, enum srwv_error error, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Sends a response of about `bytes` whose payload `build` appends. For a large response, `build`
 * runs on a worker thread and must not touch shared state. */
void srwv_respond_built(struct srwv_call *call, size_t bytes,
                        void (*build)(struct srwv_call *call, struct buffer *out));

/* Larger payloads are processed on a worker thread. */
#define SRWV_LARGE_BYTES (1u << 20)

/* Whether frames sent to the client may be compressed. */
bool srwv_compresses(const struct client *client);

/* Converts Unix microseconds to .NET ticks (100 ns since year 1). */
static inline int64_t srwv_ticks(int64_t unix_us) {
  return unix_us * 10 + 621355968000000000;
}

/* Returns a waiter for auth/table_cache.h that resumes the call with `on_done`. */
struct table_wait *srwv_resume_later(struct srwv_call *call,
                                     void (*on_done)(struct srwv_call *call))
    __attribute__((returns_nonnull, warn_unused_result));

/* If an allocation has failed, responds and returns false. */
static inline __attribute__((warn_unused_result)) bool srwv_check_allocation(struct srwv_call *call,
                                                                             bool has_succeeded) {
  if (!has_succeeded) srwv_respond(call);
  return has_succeeded;
}

/* MESSAGE_ARRAY() and MESSAGE_FIXED_ARRAY() in the call's arena. A negative `number`, which may
 * come from a request, counts as 0. */
#define SRWV_ARRAY(call, array, element, number) \
  MESSAGE_ARRAY(&(call)->request.arena, array, srwv_##element, (number) > 0 ? (number) : 0)
#define SRWV_FIXED_ARRAY(call, array, element, number) \
  MESSAGE_FIXED_ARRAY(&(call)->request.arena, array, srwv_##element, number)

/* Like SRWV_ARRAY(), but a failure ends the call. */
#define SRWV_ARRAY_OR_FAIL(call, array, element, number) \
  srwv_check_allocation(call, SRWV_ARRAY(call, array, element, number))

/* op_produce.c */

/* Authorizes an append and checks its partition. On error, `*reason` is a static message. */
enum srwv_error srwv_check_append(const struct srwv_call *call, const struct topic *topic,
                                  int32_t partition, const char **reason);

static inline struct record_sender srwv_sender(const struct srwv_call *call) {
  return (struct record_sender){.max_message_bytes = call->request.config->message_max_bytes,
                                .is_lenient = true};
}

static inline enum srwv_error srwv_rule_error(enum record_rule rule) {
  return rule == RULE_SIZE ? SRWV_MESSAGE_TOO_LARGE : SRWV_INVALID_REQUEST;
}

/* op_transactions.c */

/* Binds the connection to a transactional producer. An empty transactional ID unbinds it. */
void srwv_bind(struct srwv_client *client, const struct txn_producer *session);

/* errors.c */

/* Returns the error code for a query that failed or was rejected. `*text` is a message in the
 * call's arena. */
enum srwv_error srwv_error_of(struct srwv_call *call, const struct control_result *result,
                              const char **text);
void srwv_fail_with(struct srwv_call *call, const struct control_result *result);

/* Responds with the error and returns true if the status is not CONTROL_OK. */
bool srwv_query_failed(struct srwv_call *call, const struct control_result *result)
    __attribute__((warn_unused_result));

/* A request_callback for a change that returns nothing: sends the response or the error. */
void srwv_respond_result(struct request *request, const struct control_result *result);

/* The error code for a database outage. */
enum srwv_error srwv_unavailable_error(const struct srwv_call *call);

/* topics.c */

/* Looks up a topic and calls `on_found`, possibly before returning, or responds with an error. The
 * definition lives as long as the call. With `creates`, a missing topic is auto-created if the
 * settings and the client's permissions allow it. */
void srwv_find_topic(struct srwv_call *call, struct slice name, bool creates,
                     void (*on_found)(struct srwv_call *call, struct topic *topic));

/* Like srwv_find_topic(), but also checks that the partition exists. */
void srwv_find_partition(struct srwv_call *call, struct slice name, int32_t partition, bool creates,
                         void (*on_found)(struct srwv_call *call, struct topic *topic));

/* Auto-creates the missing topics of call->topics, if settings and permissions allow it. */
void srwv_create_missing(struct srwv_call *call, void (*on_done)(struct request *request));

/* Initializes call->topics with SRWV's error codes, for a request with several topics. On failure,
 * it responds and returns false. */
bool srwv_begin_topics(struct srwv_call *call, int32_t count) __attribute__((warn_unused_result));

/* Looks up the named topics into call->topics. On failure, responds instead of calling `on_done`.
 */
void srwv_find_topics(struct srwv_call *call, const struct slice *names, int32_t count,
                      void (*on_done)(struct request *request));

/* Like srwv_respond_result(), after forgetting the cached topic that srwv_find_topic() found. */
void srwv_respond_topic_change(struct request *request, const struct control_result *result);

/* Loads all topics into call->topics, with an error for unauthorized ones. The definitions are
 * partial; see topic_from_list_row(). On failure, responds instead of calling `on_done`. */
void srwv_list_topics(struct srwv_call *call, void (*on_done)(struct request *request));

/* Returns the message for an error from a topic lookup. */
const char *srwv_topic_error_message(int error);

/* Whether the name is a valid, non-reserved topic name. */
bool srwv_topic_name_is_valid(struct slice name);

/* Applies access_allows(). On denial, responds and returns false. */
bool srwv_authorize(struct srwv_call *call, enum resource resource, struct slice name)
    __attribute__((warn_unused_result));

extern const struct protocol srwv_protocol;

#endif
