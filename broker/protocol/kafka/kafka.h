/* The Kafka protocol. session.c frames requests and responses, apis.c lists the supported APIs, and
 * api_*.c implement them. */
#ifndef PGCURSUS_PROTOCOL_KAFKA_KAFKA_H
#define PGCURSUS_PROTOCOL_KAFKA_KAFKA_H

#include <stdbool.h>
#include <stdint.h>

#include "admin/telemetry.h"
#include "kafka_messages.h"
#include "protocol/kafka/failed_batches.h"
#include "protocol/kafka/wire/error.h"
#include "server/client.h"
#include "server/front_end.h"
#include "server/request.h"

struct kafka_call;

/* A supported API. Its version range is that of its message layouts. */
struct kafka_api {
  int16_t key;
  const char *name;
  const struct message_layout *request, *response;
  /* The main operation, then any others that the request can contain. Kafka reports errors per
   * resource, so the handler passes each resource to server/access.h. */
  enum operation operations[1 + MAX_OTHER_OPERATIONS];
  enum request_order order;
  void (*handle)(struct kafka_call *call);
};

extern const struct kafka_api kafka_apis[];
extern const unsigned kafka_api_count;

const struct kafka_api *kafka_find_api(int16_t key);

static inline bool kafka_api_has_version(const struct kafka_api *api, int version) {
  return message_has_version(api->request->versions, version);
}

struct kafka_front_end {
  struct front_end base; /* first */
  struct failed_batches failed_batches;
};

struct kafka_client {
  struct client base;          /* first */
  const struct kafka_api *api; /* of the next request, once its prefix is consumed */
  int16_t api_key, api_version;
  uint32_t length;                              /* remaining bytes of that request */
  struct kafka_fetcher *fetcher;                /* see api_fetch.c */
  struct fetch_session *session;                /* or NULL; see fetch_session.h */
  struct share_session *share;                  /* or NULL; see share_session.h */
  int64_t expects_gaps_until_us;                /* monotonic; see api_produce.c */
  int64_t outage_since_us;                      /* monotonic, or 0; see api_metadata.c */
  struct kafka_login *login;                    /* see api_sasl.c */
  char software_name[48], software_version[48]; /* from ApiVersions; cut off if longer */
  struct telemetry_pace telemetry;
};

/* A request in progress. */
struct kafka_call {
  struct request request; /* first */
  const struct kafka_api *api;
  int version;
  int32_t correlation_id;
  struct buffer bytes; /* the raw request; slices in `body` point here */
  const void *body;    /* decoded according to api->request */
  void *response;      /* has the layout api->response; initialized with defaults */
  void (*on_free)(struct kafka_call *call);
  struct kafka_login *login; /* SaslAuthenticate only */
  bool is_bare;              /* see login.h */
};

static inline struct kafka_call *kafka_call_of(struct request *request) {
  return container_of(request, struct kafka_call, request);
}

/* NULL if the client has disconnected. */
static inline struct kafka_client *kafka_client_of(const struct kafka_call *call) {
  struct client *client = call->request.client;
  return client ? container_of(client, struct kafka_client, base) : NULL;
}

/* Sends the response, or closes the connection if the request has exceeded a memory limit. */
void kafka_respond(struct kafka_call *call);

/* Completes a call for which the client expects no response. */
void kafka_finish_silently(struct kafka_call *call);

/* Closes the connection, for cases where any response would mislead the client. `reason` must be a
 * static string. */
void kafka_disconnect(struct kafka_call *call, const char *reason);

/* If an allocation has failed, ends the call and returns false. */
static inline __attribute__((warn_unused_result)) bool kafka_check_allocation(
    struct kafka_call *call, bool has_succeeded) {
  if (!has_succeeded) kafka_respond(call);
  return has_succeeded;
}

/* MESSAGE_ARRAY() and MESSAGE_FIXED_ARRAY() in the call's arena. */
#define KAFKA_ARRAY(call, array, element, number) \
  MESSAGE_ARRAY(&(call)->request.arena, array, element, number)
#define KAFKA_FIXED_ARRAY(call, array, element, number) \
  MESSAGE_FIXED_ARRAY(&(call)->request.arena, array, element, number)

/* Like KAFKA_ARRAY(), but a failure ends the call. */
#define KAFKA_ARRAY_OR_FAIL(call, array, element, number) \
  kafka_check_allocation(call, KAFKA_ARRAY(call, array, element, number))

/* Makes a message array refer to the elements of another array. */
#define KAFKA_SHARE_ARRAY(array, other) \
  ((array).items = (other).items, (array).count = (other).count)

/* ConfigSource values of DescribeConfigs. */
enum kafka_config_source {
  KAFKA_SOURCE_TOPIC = 1,
  KAFKA_SOURCE_DYNAMIC_BROKER = 2,
  KAFKA_SOURCE_DYNAMIC_DEFAULT = 3,
  KAFKA_SOURCE_BROKER = 4,
  KAFKA_SOURCE_DEFAULT = 5,
  KAFKA_SOURCE_CLIENT_METRICS = 7,
  KAFKA_SOURCE_GROUP = 8,
};

/* Like text_is_storable(), which the strings of a decoded request pass (base/storable_text.h), but
 * limited to 1,000 bytes. Used for names. */
bool kafka_text_is_valid(struct slice text);

extern const struct protocol kafka_protocol;

#endif
