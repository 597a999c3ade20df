/* Share sessions (KIP-932): the partitions that a member fetches on one connection, so that
 * requests list only changes. After SHARE_SESSION_NOT_FOUND the client opens a new session. The
 * records that were acquired through a session are released when it or its connection is closed.
 * The member may hold others through another connection, so the session lists its own. */
#ifndef PGCURSUS_PROTOCOL_KAFKA_SHARE_SESSION_H
#define PGCURSUS_PROTOCOL_KAFKA_SHARE_SESSION_H

#include <stdint.h>

#include "base/message.h"
#include "base/slice.h"
#include "protocol/kafka/wire/error.h"
#include "queue/share_delivery.h"

/* The epochs that open and close a session. */
#define SHARE_SESSION_BEGINS 0
#define SHARE_SESSION_ENDS (-1)

#define SHARE_SESSION_MAX_PARTITIONS 20000u

/* Twice the most that one ShareFetch acquires. Only a client that lets its locks expire has more.
 */
constexpr size_t SHARE_SESSION_MAX_DELIVERIES = 20000;

struct share_session_partition {
  struct message_uuid topic_id;
  int32_t partition;
  int64_t log_id; /* of topic_id; 0 if there is none */
};

int share_session_partition_compare(const void *a, const void *b);

struct share_session {
  char *group, *member;
  int32_t next_epoch;
  struct share_session_partition *partitions; /* sorted, without duplicates */
  unsigned partition_count;
  struct share_delivery *deliveries; /* acquired and not acknowledged; sorted and disjoint */
  size_t delivery_count;
};

/* Validates a request's epoch and advances the session. Epoch 0 replaces any existing session,
 * and inherits its deliveries if it is the same member's. */
enum kafka_error share_session_advance(struct share_session **session, struct slice group,
                                       struct slice member, int32_t epoch)
    __attribute__((warn_unused_result));

/* Adds `added`, then removes `removed` and forgets their deliveries. Sorts both arrays in place. If
 * the result would exceed the partition limit, returns an error and leaves the session unchanged.
 */
enum kafka_error share_session_change(struct share_session *session,
                                      struct share_session_partition *added, unsigned added_count,
                                      struct share_session_partition *removed,
                                      unsigned removed_count) __attribute__((warn_unused_result));

/* Replaces the session's deliveries at the offsets of `changes`, which must be disjoint and are
 * sorted in place. An `attempt` of 0 only forgets them. Beyond SHARE_SESSION_MAX_DELIVERIES, the
 * earlier deliveries are forgotten too, and their locks just expire. */
void share_session_track(struct share_session *session, struct share_delivery *changes,
                         size_t count);

/* Accepts NULL. */
void share_session_free(struct share_session *session);

#endif
