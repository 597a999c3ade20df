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
  free(session->deliveries);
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
  struct share_session *old = *session;
  bool is_same_member =
      old && slice_equals_text(group, old->group) && slice_equals_text(member, old->member);
  if (epoch == SHARE_SESSION_BEGINS) {
    *session = session_create(group, member);
    if (is_same_member) share_session_track(*session, old->deliveries, old->delivery_count);
    share_session_free(old);
  } else if (!is_same_member) {
    return KAFKA_SHARE_SESSION_NOT_FOUND;
  } else if (epoch != SHARE_SESSION_ENDS && epoch != (*session)->next_epoch) {
    return KAFKA_INVALID_SHARE_SESSION_EPOCH;
  }
  (*session)->next_epoch = epoch == INT32_MAX ? 1 : epoch + 1;
  return KAFKA_NONE;
}

static int delivery_compare(const void *a, const void *b) {
  const struct share_delivery *first = a, *second = b;
  if (first->log_id != second->log_id) return first->log_id < second->log_id ? -1 : 1;
  if (first->partition != second->partition) return first->partition < second->partition ? -1 : 1;
  return (first->first_offset > second->first_offset) -
         (first->first_offset < second->first_offset);
}

static bool deliveries_overlap(const struct share_delivery *a, const struct share_delivery *b) {
  return a->log_id == b->log_id && a->partition == b->partition &&
         a->first_offset <= b->last_offset && b->first_offset <= a->last_offset;
}

void share_session_track(struct share_session *session, struct share_delivery *changes,
                         size_t count) {
  if (count == 0) return;
  qsort(changes, count, sizeof *changes, delivery_compare);
  struct share_delivery *old = session->deliveries;
  size_t old_count =
      session->delivery_count > SHARE_SESSION_MAX_DELIVERIES ? 0 : session->delivery_count;
  /* A change can split one delivery, and add another. */
  struct share_delivery *merged = memory_allocate(array_bytes(old_count + 2 * count, sizeof *old));
  size_t next = 0, length = 0;
  for (const struct share_delivery *change = changes; change < changes + count; change++) {
    for (; next < old_count; next++) {
      bool begins_earlier = delivery_compare(&old[next], change) < 0;
      if (begins_earlier) merged[length++] = old[next];
      if (!deliveries_overlap(&old[next], change)) {
        if (begins_earlier) continue;
        break;
      }
      if (begins_earlier) merged[length - 1].last_offset = change->first_offset - 1;
      if (old[next].last_offset > change->last_offset) {
        old[next].first_offset = change->last_offset + 1;
        break;
      }
    }
    if (change->attempt > 0) merged[length++] = *change;
  }
  while (next < old_count) merged[length++] = old[next++];
  free(old);
  session->deliveries = memory_resize(merged, array_bytes(length + 1, sizeof *merged));
  session->delivery_count = length;
}

static void session_forget_partitions(struct share_session *session,
                                      const struct share_session_partition *partitions,
                                      unsigned count) {
  struct share_delivery *changes = memory_allocate_zeroed(count + 1, sizeof *changes);
  for (unsigned i = 0; i < count; i++) {
    changes[i] = (struct share_delivery){.log_id = partitions[i].log_id,
                                         .partition = partitions[i].partition,
                                         .last_offset = INT64_MAX};
  }
  share_session_track(session, changes, count);
  free(changes);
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
  session_forget_partitions(session, removed, removed_count);
  return KAFKA_NONE;
}
