/* The Kafka protocol as one node speaks it. session.c cuts requests out of a connection's bytes,
 * apis.c has the table of what is served, and the files api_*.c serve it. */
#ifndef PGCURSUS_PROTOCOL_KAFKA_KAFKA_H
#define PGCURSUS_PROTOCOL_KAFKA_KAFKA_H

#include <stdbool.h>
#include <stdint.h>

#include "kafka_messages.h"
#include "protocol/kafka/wire/error.h"
#include "server/client.h"
#include "server/front_end.h"
#include "server/request.h"

struct kafka_call;

/* A row of the table. Its versions are those of its layouts. */
struct kafka_api {
  int16_t key;
  const char *name;
  const struct message_layout *request, *response;
  /* Which permissions a request takes, a set of enum config_permission: a wait ends when they are
   * lost. What the client may do the handler asks itself, topic by topic (protocol/kafka/rights.h).
   */
  unsigned permissions;
  enum request_order order;
  void (*handle)(struct kafka_call *call);
};

extern const struct kafka_api kafka_apis[];
extern const unsigned kafka_api_count;

const struct kafka_api *kafka_find_api(int16_t key);

static inline bool kafka_api_has_version(const struct kafka_api *api, int version) {
  return message_has_version(api->request->versions, version);
}

struct kafka_client {
  struct client;               /* first */
  const struct kafka_api *api; /* of the next request, whose first bytes are taken off the input */
  int16_t api_key, api_version;
  uint32_t length;                   /* of what is left of it */
  struct kafka_following *following; /* see api_fetch.c */
  struct share_session *share;       /* NULL: none, see share_session.h */
  int64_t expects_gaps_until_us;     /* monotonic; see api_produce.c */
  struct kafka_login *login;         /* see api_sasl.c */
};

/* A request in progress. */
struct kafka_call {
  union { /* first */
    struct request request;
    struct request;
  };
  const struct kafka_api *api;
  int version;
  int32_t correlation_id;
  struct buffer bytes; /* what the request's texts view */
  const void *body;    /* as the API's request layout says */
  void *response;      /* likewise; fields that nobody sets have their defaults */
  void (*on_free)(struct kafka_call *call);
  struct kafka_login *login; /* that it is about */
  bool is_bare;              /* see login.h */
};

/* Sends the response. */
void kafka_answer(struct kafka_call *call);

/* Ends the call without a response, which the client does not expect. */
void kafka_finish_silently(struct kafka_call *call);

/* Closes the connection, since there is no answer that would not mislead. Static text. */
void kafka_cut_off(struct kafka_call *call, const char *reason);

/* Makes room for the elements of an array in the response, with their defaults. */
#define KAFKA_ARRAY(call, array, element, number) \
  ((array).count = (int32_t)(number),             \
   (array).items = message_allocate(&(call)->arena, &element##_layout, (int32_t)(number)))

/* Where a config's value comes from, as clients are told. */
enum kafka_config_source {
  KAFKA_SOURCE_TOPIC = 1,
  KAFKA_SOURCE_BROKER = 4,
  KAFKA_SOURCE_DEFAULT = 5,
  KAFKA_SOURCE_GROUP = 8,
};

/* Text that PostgreSQL can keep: UTF-8 without NUL. Nothing is fine too. */
bool kafka_text_is_storable(struct slice text);
/* The same for names, which have at most 1,000 bytes. */
bool kafka_text_is_valid(struct slice text);

extern const struct protocol kafka_protocol;

#endif
