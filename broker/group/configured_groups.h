/* Registers the groups in static_consumer_groups at startup, or as soon as their topics exist. */
#ifndef PGCURSUS_GROUP_CONFIGURED_GROUPS_H
#define PGCURSUS_GROUP_CONFIGURED_GROUPS_H

#include <stdbool.h>

#include "base/slice.h"
#include "config/config.h"

struct configured_groups;
struct control;
struct ev_loop;

/* Begins registering. The groups are copied. */
struct configured_groups *configured_groups_open(struct ev_loop *loop, struct control *control,
                                                 const struct config_groups *groups)
    __attribute__((returns_nonnull, warn_unused_result));

/* True once PostgreSQL has accepted or rejected every group. */
bool configured_groups_are_settled(const struct configured_groups *configured);

/* Reports that a topic was created or changed. An empty name means any topic. */
void configured_groups_note_topic(struct configured_groups *configured, struct slice topic);

/* Call it before closing `control`, which completes the calls in flight. */
void configured_groups_stop(struct configured_groups *configured);

void configured_groups_free(struct configured_groups *configured);

#endif
