/* Shared by the event stream commands: runs a query about one aggregate, which is identified by a
 * topic and a key. */
#ifndef PGCURSUS_PROTOCOL_CRS2_AGGREGATE_H
#define PGCURSUS_PROTOCOL_CRS2_AGGREGATE_H

#include <stdbool.h>

#include "event_stream/event_stream.h"
#include "protocol/crs2/call.h"
#include "topic/topics.h"

/* NOLINTNEXTLINE(misc-redundant-expression) */
_Static_assert(ABSENT == EVENT_STREAM_UNSET, "omitted fields are passed on unchanged");

/* The first member of the handler's state. */
struct aggregate {
  struct topic_load load; /* private, as are the members after `stream` */
  struct call *call;
  struct event_stream stream; /* by the current topic definition */
  void (*submit)(struct aggregate *aggregate);
  void (*on_success)(struct aggregate *aggregate, const struct control_result *result);
  unsigned attempts;
  bool is_fresh; /* the topic was loaded for this call */
};

/* Looks up the topic, checks that it has event_sourcing (aggregate_replay for proofs and ranges),
 * validates the remaining fields and calls `submit`. The call's state becomes a zeroed struct of
 * `size` bytes.
 *
 * `submit` either rejects the call or starts a query with aggregate_on_result() as its callback. It
 * is called again if the topic definition was stale. On any other failure, an error is sent. */
void aggregate_query(struct call *call, size_t size, void (*submit)(struct aggregate *aggregate),
                     void (*on_success)(struct aggregate *aggregate,
                                        const struct control_result *result));
void aggregate_on_result(struct request *request, const struct control_result *result);

#endif
