#include "protocol/kafka/share_session.h"

#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "base/reservation.h"

int share_session_partition_compare(const void *a, const void *b) {
  const struct share_session_partition *first = a, *second = b;
  int order = memcmp(&first->topic_id, &second->topic_id, sizeof first->topic_id);
  if (order) return order;
  return (first->partition > second->partition) - (first->partition < second->partition);
}

void share_session_free(struct share_session *session) {
  if (session == NULL) return;
  reservation_return(RESERVED_SHARE_SESSION_PARTITIONS, session->partition_count);
  free(session->group);
  free(session->member);
  free(session->partitions);
  free(session);
}

static struct share_session *session_create(struct slice group, struct slice member) {
  struct share_session *session = memory_allocate_zeroed(1, sizeof *session);
  session->group = memory_copy_slice(group);
  session->member = memory_copy_slice(member);
  return session;
}

enum kafka_error share_session_advance(struct share_session **session, struct slice group,
                                       struct slice member, int32_t epoch) {
  if (epoch == SHARE_SESSION_BEGINS) {
    share_session_free(*session);
    *session = session_create(group, member);
  } else if (*session == NULL || !slice_equals_text(group, (*session)->group) ||
             !slice_equals_text(member, (*session)->member)) {
    return KAFKA_SHARE_SESSION_NOT_FOUND;
  } else if (epoch != SHARE_SESSION_ENDS && epoch != (*session)->next_epoch) {
    return KAFKA_INVALID_SHARE_SESSION_EPOCH;
  }
  (*session)->next_epoch = epoch == INT32_MAX ? 1 : epoch + 1;
  return KAFKA_NONE;
}

enum kafka_error share_session_change(struct share_session *session,
                                      struct share_session_partition *added, unsigned added_count,
                                      struct share_session_partition *removed,
                                      unsigned removed_count) {
  if (added_count == 0 && removed_count == 0) return KAFKA_NONE;
  if (added_count) qsort(added, added_count, sizeof *added, share_session_partition_compare);
  if (removed_count)
    qsort(removed, removed_count, sizeof *removed, share_session_partition_compare);
  struct share_session_partition *partitions =
      memory_allocate_zeroed(session->partition_count + added_count + 1, sizeof *partitions);
  unsigned count = 0;
  for (unsigned old = 0, new = 0, gone = 0; old < session->partition_count || new < added_count;) {
    bool is_new =
        old == session->partition_count || (new < added_count &&share_session_partition_compare(
                                                      &added[new], &session->partitions[old]) < 0);
    const struct share_session_partition *next =
        is_new ? &added[new ++] : &session->partitions[old++];
    while (gone < removed_count && share_session_partition_compare(&removed[gone], next) < 0)
      gone++;
    bool is_gone =
        gone < removed_count && share_session_partition_compare(&removed[gone], next) == 0;
    bool is_there = count > 0 && share_session_partition_compare(&partitions[count - 1], next) == 0;
    if (!is_gone && !is_there) partitions[count++] = *next;
  }
  if (count > SHARE_SESSION_MAX_PARTITIONS) {
    limit_report("share_session_partitions", "a share fetch was rejected");
    free(partitions);
    return KAFKA_SHARE_SESSION_LIMIT_REACHED;
  }
  free(session->partitions);
  session->partitions = partitions;
  reservation_return(RESERVED_SHARE_SESSION_PARTITIONS, session->partition_count);
  reservation_take(RESERVED_SHARE_SESSION_PARTITIONS, count);
  session->partition_count = count;
  return KAFKA_NONE;
}
