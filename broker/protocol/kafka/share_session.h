/* What a member of a share group reads over one connection, so that each request only says what has
 * changed. A client that has lost its session is told so, and names everything again. */
#ifndef PGCURSUS_PROTOCOL_KAFKA_SHARE_SESSION_H
#define PGCURSUS_PROTOCOL_KAFKA_SHARE_SESSION_H

#include <stdint.h>

#include "base/message.h"
#include "base/slice.h"
#include "protocol/kafka/wire/error.h"

/* Epochs of requests that begin a session, and that end one. */
#define SHARE_SESSION_BEGINS 0
#define SHARE_SESSION_ENDS (-1)

#define SHARE_SESSION_MOST_PLACES 20000u

struct share_place {
  struct message_uuid topic_id;
  int32_t partition;
};

int share_place_compare(const void *a, const void *b);

struct share_session {
  char *group, *member;
  int32_t next_epoch;
  struct share_place *places; /* in order, none twice */
  unsigned place_count;
};

/* Takes a request's epoch. Where it begins a session, the one before is dropped. */
enum kafka_error share_session_advance(struct share_session **session, struct slice group,
                                       struct slice member, int32_t epoch)
    __attribute__((warn_unused_result));

/* Adds places, then removes others. Both arrays are put in order. Refuses, and changes nothing,
 * where there would be too many. */
enum kafka_error share_session_change(struct share_session *session, struct share_place *added,
                                      unsigned added_count, struct share_place *removed,
                                      unsigned removed_count) __attribute__((warn_unused_result));

/* NULL is none. */
void share_session_free(struct share_session *session);

#endif
