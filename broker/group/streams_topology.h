/* The checks of a streams topology that need no database, and the creation of its topics. */
#ifndef PGCURSUS_GROUP_STREAMS_TOPOLOGY_H
#define PGCURSUS_GROUP_STREAMS_TOPOLOGY_H

#include "group/streams_model.h"
#include "server/request.h"

/* Lists all topics of a topology, some of them more than once. */
struct name_list streams_topology_topics(struct arena *arena,
                                         const struct streams_topology *topology);

/* Checks the size, topic names and partition counts. Returns NULL or an error message. */
const char *streams_topology_check(struct arena *arena, const struct streams_topology *topology);

/* Creates topics in turn, under the client's ACLs and limits. `on_done` is called once, possibly
 * before this returns, with the request's `state` restored. `failure` is NULL, or says why the
 * first topic that failed could not be created. */
void streams_topics_create(struct request *request, struct streams_internal_topics topics,
                           void (*on_done)(struct request *request, const char *failure));

#endif
