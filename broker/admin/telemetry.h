/* Stores the metrics that clients push, one record per push, in the topic _client_telemetry. */
#ifndef PGCURSUS_ADMIN_TELEMETRY_H
#define PGCURSUS_ADMIN_TELEMETRY_H

#include "base/compress.h"
#include "base/message.h"
#include "log/append/produce.h"
#include "server/request.h"

#define TELEMETRY_TOPIC slice_text("_client_telemetry")
#define TELEMETRY_MAX_BYTES (1 << 20)

enum telemetry_outcome {
  TELEMETRY_DONE, /* stored, or discarded because the topic does not exist */
  TELEMETRY_UNAVAILABLE,
  TELEMETRY_WRONG_TOPIC, /* the topic takes only events */
};

struct telemetry_push {
  struct produce produce; /* private, as are the next two */
  struct request *request;
  struct buffer headers;
  struct message_uuid instance_id;
  int32_t subscription_id;
  enum compression compression;
  bool is_terminating;
  struct slice metrics; /* OTLP MetricsData */
  void (*on_done)(struct request *request, enum telemetry_outcome outcome);
};

/* The caller sets the public members of a zeroed struct, which must live until `on_done`. */
void telemetry_store(struct request *request, struct telemetry_push *push);

/* Creates the topic with a bounded retention, as save_topic() does. */
void telemetry_create_topic(struct request *request, request_callback on_done);

#endif
