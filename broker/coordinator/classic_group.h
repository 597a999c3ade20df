/* Members of groups that divide the partitions among themselves. First all of them join; then the
 * one who leads says who gets what, and all fetch their parts. Both steps wait for others, for
 * minutes if need be, and what members tell each other passes through here unread. The rules are in
 * SQL (sql/functions/peer), so members of one group may sit on different nodes. */
#ifndef PGCURSUS_COORDINATOR_CLASSIC_GROUP_H
#define PGCURSUS_COORDINATOR_CLASSIC_GROUP_H

#include <stdbool.h>
#include <stdint.h>

#include "base/message.h"
#include "base/slice.h"
#include "coordinator/park.h"
#include "db/array.h"

struct control_result;
struct request;

enum peer_status {
  PEER_DONE,
  PEER_ID_NEEDED, /* come again with the id of the answer */
  PEER_UNKNOWN_GROUP,
  PEER_UNKNOWN_MEMBER,
  PEER_FENCED, /* somebody else has taken its name since */
  PEER_WRONG_GENERATION,
  PEER_INCONSISTENT, /* it has no protocol in common with the others */
  PEER_REBALANCING,  /* join again */
  PEER_GIVEN_UP,     /* the node stops, or the client has gone */
  PEER_UNAVAILABLE,  /* PostgreSQL cannot be asked now */
  PEER_FAILED,
};

struct peer_member {
  struct slice id, instance, metadata;
};

/* Valid as long as the request. */
struct peer_answer {
  enum peer_status status;
  struct slice member_id;
  int64_t generation;
  struct slice protocol_type, protocol, leader_id;
  bool skips_assignment;
  struct peer_member *members; /* only for who leads */
  uint32_t member_count;
  struct slice assignment; /* never without data */
};

typedef void peer_done(struct request *request, const struct peer_answer *answer);

/* The caller fills a zeroed struct in the request's arena, but for the first part. Until the answer
 * the request's `state` is this struct. Texts are valid for PostgreSQL. */
struct peer_join {
  struct parked;       /* first; the group is there */
  struct slice member; /* its id; empty: none yet */
  struct slice new_id; /* which it gets then */
  struct slice instance, client_id;
  int64_t session_ms, rebalance_ms;
  const char *format;                /* whose layout its bytes have: groups are not mixed */
  struct slice type;                 /* what the group is for */
  struct db_array protocol_names;    /* that it can agree to, best first: peer_join_add() */
  struct db_array protocol_metadata; /* what it says to the others, for each */
  struct slice topics;               /* an array of those that it reads, as far as is known */
  bool needs_id;                     /* a newcomer must come again with its id */
  bool may_skip;                     /* it understands that it leads and divides nothing */
  bool leaves_unheard;               /* ... if it cannot be told of its new id */
  int64_t first_wait_ms;             /* how long an empty group waits for others */
  peer_done *on_done;
  /* private to classic_group.c */
  struct slice names, metadata;
};

void peer_join_add(struct peer_join *join, struct slice protocol, struct slice metadata);
void peers_join(struct request *request, struct peer_join *join);

/* Likewise. */
struct peer_sync {
  struct parked; /* first */
  struct slice member, instance;
  int64_t generation;
  struct slice type, protocol;                /* without data: not said */
  struct db_array part_members, part_details; /* from who leads: peer_sync_add() */
  /* A generation's parts are given out also while the next one is being joined, and who has waited
   * in vain gets an empty one. */
  bool is_lenient;
  peer_done *on_done;
  /* private to classic_group.c */
  struct slice members, parts;
  bool has_waited;
};

void peer_sync_add(struct peer_sync *sync, struct slice member, struct slice part);
void peers_sync(struct request *request, struct peer_sync *sync);

/* A member's sign of life, which its node mostly knows how to answer. */
void peers_beat(struct request *request, struct slice group, struct slice member,
                struct slice instance, int64_t generation,
                void (*on_done)(struct request *request, enum peer_status status));

/* Members leave, by their ids or, if these are empty, by their instances. There is a status for
 * each, or none where PostgreSQL could not be asked. */
void peers_leave(struct request *request, struct slice group, const struct peer_member *members,
                 uint32_t count,
                 void (*on_done)(struct request *request, enum peer_status status,
                                 const enum peer_status *of_members));

/* A name that groups, members and protocols may have: at most 1,000 bytes of UTF-8 without NUL. */
bool peers_name_is_valid(struct slice name);

/* One that nobody else has. False when the system has no random bytes. */
bool peers_new_uuid(struct message_uuid *uuid) __attribute__((warn_unused_result));

/* An id that nobody has: the name, so that a person can tell whose it is, and a random number. */
struct slice peers_new_id(struct request *request, struct slice name);

/* What it means that PostgreSQL could not be asked, or refused. */
enum peer_status peers_failure(const struct control_result *result);

/* Groups of every protocol, by name, with their members unless all groups are asked for (see
 * peer_groups.sql); and the removal of one that has none. */
extern const struct control_statement peer_groups, peer_remove_group;
enum peer_groups_column {
  VIEW_NAME,
  VIEW_STATE,
  VIEW_PROTOCOL_TYPE,
  VIEW_PROTOCOL,
  VIEW_FORMAT,
  VIEW_MEMBER_ID,
  VIEW_INSTANCE_ID,
  VIEW_CLIENT_ID,
  VIEW_CLIENT_HOST,
  VIEW_METADATA,
  VIEW_ASSIGNMENT,
  VIEW_TOPICS,
  VIEW_PARTITIONS,
  VIEW_GENERATION,
};

/* Its state in the words of Kafka, which others use too: "PreparingRebalance". */
const char *peers_state_name(struct slice state);

#endif
