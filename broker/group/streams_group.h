/* Streams groups (KIP-1071): the broker derives tasks from the topology of a Kafka Streams
 * application, creates its internal topics and assigns the tasks. The state machine is in SQL; see
 * docs/internals/groups.md. */
#ifndef PGCURSUS_GROUP_STREAMS_GROUP_H
#define PGCURSUS_GROUP_STREAMS_GROUP_H

#include "group/consumer_group.h"
#include "group/streams_model.h"
#include "server/request.h"

/* ------------------------------------------------------------------ heartbeats */

/* Absent members are unchanged since the previous heartbeat. */
struct streams_heartbeat {
  struct slice group, member, instance;
  int32_t epoch;                    /* as in a consumer group */
  int32_t rebalance_timeout_ms;     /* negative: absent */
  struct streams_topology topology; /* used only when joining */
  struct streams_member_details details;
  struct streams_tasks owned; /* both are absent, or neither */
  bool shuts_down;            /* asks all members to shut down */
  bool may_delay;             /* the client understands STREAMS_ASSIGNMENT_DELAYED */
  bool wants_hosts;           /* return `hosts` unless `endpoint_epoch` is current */
  int32_t endpoint_epoch;
};

/* The conditions that a successful heartbeat reports. */
enum streams_status {
  STREAMS_STALE_TOPOLOGY,
  STREAMS_MISSING_SOURCE_TOPICS,
  STREAMS_INCORRECTLY_PARTITIONED_TOPICS,
  STREAMS_MISSING_INTERNAL_TOPICS,
  STREAMS_SHUTDOWN_APPLICATION,
  STREAMS_ASSIGNMENT_DELAYED,
  STREAMS_MISSING_CLIENT_TAGS,
  STREAMS_STATUS_COUNT
};

/* The members that serve interactive queries, with the input partitions of their tasks. */
struct streams_hosts {
  struct streams_host {
    struct streams_endpoint endpoint;
    struct streams_partitions active, standby;
  } * items;
  int32_t count;
};

/* Valid as long as the request. */
struct streams_result {
  enum consumer_status status;
  const char *reason; /* the message of an error */
  int32_t epoch, heartbeat_interval_ms, endpoint_epoch;
  struct slice statuses[STREAMS_STATUS_COUNT]; /* a message for each one that applies */
  struct streams_tasks assigned;               /* absent if the member has them already */
  struct streams_hosts hosts;                  /* absent if unchanged */
};

typedef void streams_heartbeat_done(struct request *request, const struct streams_result *result);

/* Validates and applies a heartbeat, and creates missing internal topics with the client's rights.
 * The caller has authorized the group's name; this authorizes the topology. It uses the request's
 * `state`. `on_done` is called once, possibly before this returns. */
void streams_group_heartbeat(struct request *request, const struct streams_heartbeat *heartbeat,
                             streams_heartbeat_done *on_done);

/* ------------------------------------------------------------------ descriptions */

struct streams_member_view {
  struct slice id, instance_id, client_id, client_host;
  int32_t epoch, topology_epoch;
  struct streams_member_details details;
  struct streams_tasks assigned, target;
};

struct streams_group_view {
  struct slice name;  /* first */
  struct slice state; /* as in the view pgcursus.groups */
  struct slice assignor;
  int32_t epoch, assignment_epoch;
  struct streams_topology topology; /* without co-partition groups */
  struct {
    struct streams_member_view *items;
    int32_t count;
  } members;
  bool is_hidden; /* the client may not describe one of its topics */
};

/* Sorted by name, for ROWS_FIND(). */
struct streams_group_views {
  struct streams_group_view *items;
  size_t count;
};

/* Queries the streams groups among `names`, which must be valid. */
void streams_groups_describe(struct request *request, struct name_list names,
                             request_callback on_done);

struct streams_group_views streams_groups_decode(struct request *request,
                                                 const struct control_result *result);

#endif
