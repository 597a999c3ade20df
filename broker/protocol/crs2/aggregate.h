/* Shared by the event stream commands: runs a query about one aggregate, which is identified by a
 * topic and a key. */
#ifndef PGCURSUS_PROTOCOL_CRS2_AGGREGATE_H
#define PGCURSUS_PROTOCOL_CRS2_AGGREGATE_H

#include <stdbool.h>
#include <stdint.h>

#include "db/control.h"
#include "protocol/crs2/call.h"
#include "topic/topics.h"

/* The first member of the handler's state. */
struct aggregate {
  struct topic_load load; /* first; private, like all after `partition` */
  struct call *call;
  int32_t partition; /* of the key, by the current partition count */
  const struct control_statement *statement;
  bool (*set_values)(struct aggregate *aggregate, struct db_value *values);
  void (*on_rows)(struct aggregate *aggregate, const PGresult *rows);
  unsigned attempts;
  bool is_fresh; /* the topic was loaded for this call */
};

/* Looks up the topic, checks that it has event_sourcing (aggregate_replay for proofs and ranges),
 * validates the remaining fields and runs the statement. The last callback gets the rows; on any
 * failure, an error is sent instead. The call's state becomes a zeroed struct of `size` bytes.
 *
 * The statement's first parameters are log ID and key, or log ID, partition and key for proofs and
 * ranges. `set_values`, if not NULL, supplies the remaining ones. It returns false if it has
 * rejected the call. */
void aggregate_query(struct call *call, size_t size, const struct control_statement *statement,
                     bool (*set_values)(struct aggregate *aggregate, struct db_value *values),
                     void (*on_rows)(struct aggregate *aggregate, const PGresult *rows));

#endif
