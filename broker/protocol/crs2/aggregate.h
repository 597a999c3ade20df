/* What the commands on event streams share: a question about one aggregate, which is a topic and a
 * key. Private to their handlers. */
#ifndef PGCURSUS_PROTOCOL_CRS2_AGGREGATE_H
#define PGCURSUS_PROTOCOL_CRS2_AGGREGATE_H

#include <stdbool.h>
#include <stdint.h>

#include "db/control.h"
#include "protocol/crs2/call.h"
#include "topic/topics.h"

/* Begins the state of a call that asks one. */
struct aggregate {
  struct topic_load load; /* first; private, as what follows the partition */
  struct call *call;
  int32_t partition; /* the key's own, by the topic's present count */
  const struct control_statement *statement;
  bool (*set_values)(struct aggregate *aggregate, struct db_value *values);
  void (*answer)(struct aggregate *aggregate, const PGresult *rows);
  unsigned attempts;
  bool is_fresh; /* the definition was read for this call */
};

/* Finds the topic, sees that it has event streams (for proofs and ranges: aggregate_replay), checks
 * the fields that come after that, and asks the statement. `answer` gets its rows; any failure is
 * answered here. `size` is that of the handler's struct, which becomes the call's state, zeroed.
 *
 * The statement's first parameters are log and key, or for proofs and ranges log, partition and
 * key. `set_values` gives those that follow; false when it has refused the call. NULL: none
 * follow. */
void aggregate_ask(struct call *call, size_t size, const struct control_statement *statement,
                   bool (*set_values)(struct aggregate *aggregate, struct db_value *values),
                   void (*answer)(struct aggregate *aggregate, const PGresult *rows));

#endif
