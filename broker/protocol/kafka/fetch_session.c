#include "protocol/kafka/fetch_session.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>
#include <utlist.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "base/reservation.h"

/* The epochs of full requests. Both close the session that the request names. */
#define EPOCH_OPENS 0
#define EPOCH_SESSIONLESS (-1)

/* Memory limits for one session and for all of them. A partition takes about 200 bytes. */
#define MAX_SESSION_BYTES ((size_t)4 << 20)
#define MAX_TOTAL_BYTES ((size_t)64 << 20)

struct session_partition {
  struct fetch_request_topics_partitions wanted;
  int64_t high_watermark, last_stable_offset, log_start_offset; /* as last reported */
  bool was_reported;
  struct session_partition *prev, *next;
  UT_hash_handle hh;
  struct slice topic; /* the name or the ID; points into `key` */
  uint8_t key[];      /* the partition number, followed by the topic */
};

struct fetch_session {
  int32_t id, next_epoch;
  bool has_topic_ids;
  struct session_partition *by_key, *in_order;
  size_t bytes;
};

/* ------------------------------------------------------------------ partitions */

static size_t partition_size(struct slice topic) {
  return sizeof(struct session_partition) + sizeof(int32_t) + topic.length;
}

static struct slice topic_key(const struct fetch_session *session, struct slice name,
                              const struct message_uuid *id) {
  return session->has_topic_ids ? slice_of((const uint8_t *)id, sizeof *id) : name;
}

/* Returns the partition or NULL, and leaves its key in `key`. */
static struct session_partition *partition_find(const struct fetch_session *session,
                                                struct slice topic, int32_t number,
                                                struct buffer *key) {
  struct session_partition *partition;
  key->length = 0;
  buffer_append_u32(key, (uint32_t)number);
  buffer_append(key, topic.data, topic.length);
  HASH_FIND(hh, session->by_key, key->data, key->length, partition);
  return partition;
}

/* Adds or updates a partition. False if that would exceed a memory limit. */
static bool partition_put(struct fetch_session *session, struct slice topic,
                          const struct fetch_request_topics_partitions *wanted,
                          struct buffer *key) {
  struct session_partition *partition = partition_find(session, topic, wanted->partition, key);
  if (partition == NULL) {
    size_t size = partition_size(topic);
    if (session->bytes + size > MAX_SESSION_BYTES ||
        reservation_total(RESERVED_FETCH_SESSION_BYTES) + size > MAX_TOTAL_BYTES) {
      limit_report("fetch_session_bytes", "a consumer must fetch without a session");
      return false;
    }
    session->bytes += size;
    reservation_take(RESERVED_FETCH_SESSION_BYTES, size);
    partition = memory_allocate_zeroed(1, size);
    memcpy(partition->key, key->data, key->length);
    partition->topic = slice_of(partition->key + sizeof(int32_t), topic.length);
    HASH_ADD_KEYPTR(hh, session->by_key, partition->key, key->length, partition);
    DL_APPEND(session->in_order, partition);
  }
  partition->wanted = *wanted;
  return true;
}

static void partition_remove(struct fetch_session *session, struct session_partition *partition) {
  session->bytes -= partition_size(partition->topic);
  reservation_return(RESERVED_FETCH_SESSION_BYTES, partition_size(partition->topic));
  HASH_DEL(session->by_key, partition);
  DL_DELETE(session->in_order, partition);
  free(partition);
}

/* ------------------------------------------------------------------ requests */

static struct fetch_session *session_create(bool has_topic_ids) {
  static int32_t last_id;
  struct fetch_session *session = memory_allocate_zeroed(1, sizeof *session);
  session->id = last_id = last_id % INT32_MAX + 1;
  session->has_topic_ids = has_topic_ids;
  return session;
}

void fetch_session_close(struct fetch_session **session) {
  if (*session == NULL) return;
  while ((*session)->in_order) partition_remove(*session, (*session)->in_order);
  free(*session);
  *session = NULL;
}

/* Adds and updates the request's partitions. False if they exceed a memory limit. */
static bool session_add(struct fetch_session *session, const struct fetch_request *request) {
  struct buffer key = {0};
  bool fits = true;
  for (int32_t t = 0; t < request->topics.count && fits; t++) {
    const struct fetch_request_topics *topic = &request->topics.items[t];
    for (int32_t p = 0; p < topic->partitions.count && fits; p++) {
      fits = partition_put(session, topic_key(session, topic->topic, &topic->topic_id),
                           &topic->partitions.items[p], &key);
    }
  }
  buffer_release(&key);
  return fits;
}

static void session_forget(struct fetch_session *session, const struct fetch_request *request) {
  struct buffer key = {0};
  for (int32_t t = 0; t < request->forgotten_topics_data.count; t++) {
    const struct fetch_request_forgotten_topics_data *topic =
        &request->forgotten_topics_data.items[t];
    for (int32_t p = 0; p < topic->partitions.count; p++) {
      struct session_partition *partition =
          partition_find(session, topic_key(session, topic->topic, &topic->topic_id),
                         topic->partitions.items[p], &key);
      if (partition) partition_remove(session, partition);
    }
  }
  buffer_release(&key);
}

static bool begins_topic(const struct fetch_session *session,
                         const struct session_partition *partition) {
  return partition == session->in_order || !slice_equals(partition->topic, partition->prev->topic);
}

/* Makes the request a full one. It gets copies, since a disconnect frees the session. */
static void session_expand(const struct fetch_session *session, struct fetch_request *request,
                           struct arena *arena) {
  const struct session_partition *partition;
  int32_t topic_count = 0;
  DL_FOREACH(session->in_order, partition) topic_count += begins_topic(session, partition);
  struct fetch_request_topics *topics =
      message_try_allocate(arena, &fetch_request_topics_layout, topic_count);
  struct fetch_request_topics_partitions *wanted =
      arena_try_allocate(arena, array_bytes(HASH_COUNT(session->by_key), sizeof *wanted));
  if (wanted == NULL) return;
  int32_t t = -1;
  DL_FOREACH(session->in_order, partition) {
    if (begins_topic(session, partition)) {
      topics[++t].partitions.items = wanted;
      if (session->has_topic_ids) {
        memcpy(&topics[t].topic_id, partition->topic.data, sizeof topics[t].topic_id);
      } else {
        topics[t].topic = arena_copy(arena, partition->topic);
      }
    }
    *wanted++ = partition->wanted;
    topics[t].partitions.count++;
  }
  request->topics.items = topics;
  request->topics.count = topic_count;
  request->session_id = session->id;
}

enum kafka_error fetch_session_apply(struct fetch_session **session, struct fetch_request *request,
                                     bool has_topic_ids, struct arena *arena) {
  bool is_known = *session && (*session)->id == request->session_id;
  int32_t epoch = request->session_epoch;
  request->session_id = 0;
  if (epoch == EPOCH_SESSIONLESS) {
    if (is_known) fetch_session_close(session);
    return KAFKA_NONE;
  }
  if (epoch == EPOCH_OPENS) {
    fetch_session_close(session);
    *session = session_create(has_topic_ids);
  } else if (!is_known) {
    return KAFKA_FETCH_SESSION_ID_NOT_FOUND;
  } else if (epoch != (*session)->next_epoch) {
    return KAFKA_INVALID_FETCH_SESSION_EPOCH;
  } else if (has_topic_ids != (*session)->has_topic_ids) {
    return KAFKA_FETCH_SESSION_TOPIC_ID_ERROR;
  }
  if (!session_add(*session, request)) {
    fetch_session_close(session);
    return epoch == EPOCH_OPENS ? KAFKA_NONE : KAFKA_FETCH_SESSION_ID_NOT_FOUND;
  }
  if (epoch != EPOCH_OPENS) session_forget(*session, request);
  if ((*session)->in_order == NULL) {
    fetch_session_close(session);
    request->topics.count = 0;
    return KAFKA_NONE;
  }
  (*session)->next_epoch = epoch % INT32_MAX + 1;
  session_expand(*session, request, arena);
  return KAFKA_NONE;
}

/* ------------------------------------------------------------------ responses */

/* Remembers the row's offsets. False if the row has no information for the client. */
static bool partition_report(struct session_partition *partition,
                             const struct fetch_response_responses_partitions *row) {
  bool has_changed = !partition->was_reported || row->high_watermark != partition->high_watermark ||
                     row->last_stable_offset != partition->last_stable_offset ||
                     row->log_start_offset != partition->log_start_offset;
  partition->was_reported = true;
  partition->high_watermark = row->high_watermark;
  partition->last_stable_offset = row->last_stable_offset;
  partition->log_start_offset = row->log_start_offset;
  return has_changed || row->records.count > 0 || row->error_code != KAFKA_NONE ||
         row->diverging_epoch.epoch >= 0;
}

void fetch_session_filter(struct fetch_session *session, struct fetch_response *response) {
  struct session_partition *next = session->in_order, *served = NULL;
  int32_t topic_count = 0;
  for (int32_t t = 0; t < response->responses.count; t++) {
    struct fetch_response_responses topic = response->responses.items[t];
    int32_t count = 0;
    for (int32_t p = 0; p < topic.partitions.count; p++) {
      const struct fetch_response_responses_partitions row = topic.partitions.items[p];
      struct session_partition *partition = next;
      assert(partition && partition->wanted.partition == row.partition_index);
      next = partition->next;
      if (partition_report(partition, &row)) topic.partitions.items[count++] = row;
      if (row.records.count > 0) {
        DL_DELETE(session->in_order, partition);
        DL_APPEND(served, partition);
      }
    }
    topic.partitions.count = count;
    if (count > 0) response->responses.items[topic_count++] = topic;
  }
  DL_CONCAT(session->in_order, served);
  response->responses.count = topic_count;
  response->session_id = session->id;
}
