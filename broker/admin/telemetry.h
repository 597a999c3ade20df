/* Checks the metrics that clients push (KIP-714), and stores them, one record per push, in the
 * topic _client_telemetry. A client needs no rights for that, so the rate of pushes is limited for
 * each connection, each client instance and each user. */
#ifndef PGCURSUS_ADMIN_TELEMETRY_H
#define PGCURSUS_ADMIN_TELEMETRY_H

#include "base/message.h"
#include "log/append/produce.h"
#include "server/request.h"

#define TELEMETRY_TOPIC slice_text("_client_telemetry")
#define TELEMETRY_MAX_BYTES (1 << 20)

/* A broker's record of the client instances that have pushed recently. */
struct telemetry;
struct telemetry *telemetry_open(void) __attribute__((returns_nonnull, warn_unused_result));
void telemetry_close(struct telemetry *telemetry); /* accepts NULL */

/* The last push of a connection or of a client instance. Initially zeroed. */
struct telemetry_pace {
  int64_t next_us; /* monotonic; the earliest time of the next push */
  bool has_terminated;
};

enum telemetry_outcome {
  TELEMETRY_DONE,           /* stored, or discarded because no metrics are requested */
  TELEMETRY_INVALID_CLIENT, /* it has no instance ID, or has terminated */
  TELEMETRY_OLD_SUBSCRIPTION,
  TELEMETRY_UNKNOWN_COMPRESSION,
  TELEMETRY_TOO_LARGE,
  TELEMETRY_THROTTLED,
  TELEMETRY_MALFORMED,
  TELEMETRY_UNAVAILABLE,
  TELEMETRY_WRONG_TOPIC, /* the topic's rules reject the record */
};

struct telemetry_push {
  /* As the client has sent them: */
  struct message_uuid instance_id;
  int32_t subscription_id;
  int8_t compression;
  bool is_terminating;
  struct slice metrics; /* OTLP MetricsData */
  /* From the client's current subscription: */
  int32_t interval_ms;
  bool is_outdated; /* `subscription_id` is not its ID */
  bool is_requested;
  bool keeps_compression; /* the record has the metrics as they were sent */
  void (*on_done)(struct request *request, enum telemetry_outcome outcome);
  /* private to admin/telemetry.c */
  struct produce produce;
  struct request *request;
  struct buffer headers, plain;
  enum telemetry_outcome decoded;
};

/* The caller sets the public members of a zeroed struct, which must live until `on_done`. That is
 * called once, possibly before this returns. Replaces the request's `state`. */
void telemetry_push(struct request *request, struct telemetry_push *push,
                    struct telemetry_pace *connection);

/* Creates the topic with a bounded retention, as save_topic() does. */
void telemetry_create_topic(struct request *request, request_callback on_done);

#endif
