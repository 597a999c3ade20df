#include "protocol/kafka/share_session.h"

#include <stdlib.h>
#include <string.h>

#include "base/memory.h"

int share_place_compare(const void *a, const void *b) {
  const struct share_place *first = a, *second = b;
  int order = memcmp(&first->topic_id, &second->topic_id, sizeof first->topic_id);
  if (order) return order;
  return (first->partition > second->partition) - (first->partition < second->partition);
}

void share_session_free(struct share_session *session) {
  if (session == NULL) return;
  free(session->group);
  free(session->member);
  free(session->places);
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

enum kafka_error share_session_change(struct share_session *session, struct share_place *added,
                                      unsigned added_count, struct share_place *removed,
                                      unsigned removed_count) {
  if (added_count == 0 && removed_count == 0) return KAFKA_NONE;
  if (added_count) qsort(added, added_count, sizeof *added, share_place_compare);
  if (removed_count) qsort(removed, removed_count, sizeof *removed, share_place_compare);
  struct share_place *places =
      memory_allocate_zeroed(session->place_count + added_count + 1, sizeof *places);
  unsigned count = 0;
  for (unsigned old = 0, new = 0, gone = 0; old < session->place_count || new < added_count;) {
    bool is_new = old == session->place_count ||
                  (new < added_count &&share_place_compare(&added[new], &session->places[old]) < 0);
    const struct share_place *next = is_new ? &added[new ++] : &session->places[old++];
    while (gone < removed_count && share_place_compare(&removed[gone], next) < 0) gone++;
    bool is_gone = gone < removed_count && share_place_compare(&removed[gone], next) == 0;
    bool is_there = count > 0 && share_place_compare(&places[count - 1], next) == 0;
    if (!is_gone && !is_there) places[count++] = *next;
  }
  if (count > SHARE_SESSION_MOST_PLACES) {
    free(places);
    return KAFKA_SHARE_SESSION_LIMIT_REACHED;
  }
  free(session->places);
  session->places = places;
  session->place_count = count;
  return KAFKA_NONE;
}
