/* Group coordinator for the classic rebalance protocol. All members join (JoinGroup), the leader
 * computes the assignments, and each member fetches its own (SyncGroup). Either step may wait
 * minutes for other members. Member metadata and assignments are opaque here. The state machine is
 * in SQL, so the members of a group may be connected to different brokers. */
#ifndef PGCURSUS_GROUP_CLASSIC_GROUP_H
#define PGCURSUS_GROUP_CLASSIC_GROUP_H

#include <stdbool.h>
#include <stdint.h>

#include "base/message.h"
#include "base/slice.h"
#include "db/array.h"
#include "group/park.h"
#include "server/name_list.h"

struct control_result;
struct request;

enum classic_status {
  CLASSIC_OK,
  CLASSIC_MEMBER_ID_REQUIRED, /* rejoin with the returned member id (KIP-394) */
  CLASSIC_UNKNOWN_GROUP,
  CLASSIC_UNKNOWN_MEMBER,
  CLASSIC_FENCED, /* another member has taken its instance id (KIP-345) */
  CLASSIC_ILLEGAL_GENERATION,
  CLASSIC_STALE_MEMBER_EPOCH,    /* offsets of a consumer group member (KIP-848) */
  CLASSIC_MEMBER_EPOCH_NEEDED,   /* likewise: the request is too old to have an epoch */
  CLASSIC_INCONSISTENT_PROTOCOL, /* no protocol in common with the other members */
  CLASSIC_REBALANCING,           /* the member must rejoin */
  CLASSIC_CANCELLED,             /* broker shutdown, or the client disconnected */
  CLASSIC_UNAVAILABLE,           /* PostgreSQL is unavailable */
  CLASSIC_GROUP_FULL,            /* max_group_members */
  CLASSIC_LIMIT_EXCEEDED,        /* the principal may create no more groups */
  CLASSIC_FAILED,
};

struct classic_member {
  struct slice id, instance, metadata;
};

/* Valid as long as the request. */
struct classic_result {
  enum classic_status status;
  struct slice member_id;
  int64_t generation;
  struct slice protocol_type, protocol, leader_id;
  bool skips_assignment;
  struct classic_member *members; /* for the leader only */
  uint32_t member_count;
  struct slice assignment; /* never null */
};

typedef void classic_done(struct request *request, const struct classic_result *outcome);

/* A JoinGroup request. The caller allocates it zeroed in the request's arena and fills in
 * `base.group` and the public members. The request's `state` points to it until `on_done`. Strings
 * must be valid PostgreSQL text. */
struct classic_join {
  struct parked base;  /* first */
  struct slice member; /* member id; empty for a new member */
  struct slice new_id; /* id to assign to a new member */
  struct slice instance, client_id;
  int64_t session_ms, rebalance_ms;
  const char *format;                /* encoding of the metadata; one per group */
  struct slice type;                 /* protocol type, such as "consumer" */
  struct db_array protocol_names;    /* in order of preference */
  struct db_array protocol_metadata; /* one per protocol */
  bool needs_id;                     /* a new member must rejoin with its id (KIP-394) */
  bool may_skip;                     /* supports SkipAssignment (KIP-814) */
  bool leaves_if_disconnected;       /* remove the member if the wait is cancelled */
  int64_t initial_delay_ms;          /* initial rebalance delay (KIP-134) */
  classic_done *on_done;
  /* private to classic_group.c */
  struct slice names, metadata, topics;
  struct name_list subscription;
  bool has_subscription;
};

void classic_join_add_protocol(struct classic_join *join, struct slice protocol,
                               struct slice metadata);

/* Records the subscribed topics that pass `is_valid`, for group descriptions. Optional. */
void classic_join_set_topics(struct request *request, struct classic_join *join,
                             struct name_list topics, bool (*is_valid)(struct slice name));

void classic_group_join(struct request *request, struct classic_join *join);

/* Allocated and filled like struct classic_join. */
struct classic_sync {
  struct parked base; /* first */
  struct slice member, instance;
  int64_t generation;
  struct slice type, protocol;                         /* without data: not specified */
  struct db_array assignment_members, assignment_data; /* the leader's assignments */
  /* Return the generation's assignment even if the next rebalance has begun. If the request has to
   * wait and then gets an error status, return an empty assignment instead. */
  bool is_lenient;
  classic_done *on_done;
  /* private to classic_group.c */
  struct slice members, assignments;
  bool has_waited;
};

void classic_sync_add_assignment(struct classic_sync *sync, struct slice member,
                                 struct slice assignment);
void classic_group_sync(struct request *request, struct classic_sync *sync);

/* Handles a member's heartbeat, usually without a query. */
void classic_group_heartbeat(struct request *request, struct slice group, struct slice member,
                             struct slice instance, int64_t generation,
                             void (*on_done)(struct request *request, enum classic_status status));

/* Removes members by member id or, where that is empty, by instance id. `of_members` has one status
 * per member, and is NULL if the query failed. */
void classic_group_leave(struct request *request, struct slice group,
                         const struct classic_member *members, uint32_t count,
                         void (*on_done)(struct request *request, enum classic_status status,
                                         const enum classic_status *of_members));

/* Validates a group, member or protocol name: at most 1,000 bytes of UTF-8 without NUL. */
bool classic_name_is_valid(struct slice name);

/* Generates a random UUID. False if the system has no random bytes. */
bool classic_new_uuid(struct message_uuid *uuid) __attribute__((warn_unused_result));

/* Generates a unique member id: `name`, a hyphen and a random UUID. Returns a null slice if the
 * system has no random bytes. */
struct slice classic_new_member_id(struct request *request, struct slice name);

/* Maps a failed or rejected query to a status. */
enum classic_status classic_status_of_failure(const struct control_result *result);

#endif
