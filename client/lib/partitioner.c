/* What a producer knows about its topics: their descriptions, and a destination for each partition
 * that it has written to. */
#include <stdlib.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/memory.h"
#include "producer.h"

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

/* As Kafka's metadata.max.age.ms; a topic can get more partitions. */
#define METADATA_AGE_US INT64_C(300000000)
#define REFRESH_RETRY_US INT64_C(10000000)
#define MAX_PARTITIONS 65536
#define DESTINATION_SLOTS 64
/* About 10,000 topics or 100,000 partitions. Above that, the least recently used are forgotten. */
#define MAX_TOPIC_BYTES (8u << 20)

struct topic {
  UT_hash_handle hh;
  struct topic *prev, *next; /* in `topics_by_use` */
  int32_t partition_count;   /* 0: the client may not describe the topic */
  int32_t (*partition_of_key)(struct pgcursus_bytes key,
                              int32_t partition_count); /* NULL: in turn */
  uint32_t turn;
  int64_t refresh_at_us; /* 0: it has no valid description */
  size_t batch_count;
  /* A small hash table, by the partition's number. */
  struct destination *destinations[DESTINATION_SLOTS];
  char name[];
};

/* ---- topics and destinations ----------------------------------------------------------------- */

/* The broker still has the numbers of its partitions, so new destinations need a later epoch. */
static void forget_destinations(struct pgcursus_producer *producer, struct topic *topic) {
  for (size_t slot = 0; slot < DESTINATION_SLOTS; slot++) {
    for (struct destination *each = topic->destinations[slot], *next; each; each = next) {
      int64_t restarts = each->restarts + (each->last_sequence > 0);
      if (restarts > producer->first_restarts) producer->first_restarts = restarts;
      next = each->next;
      free(each);
      producer->topic_bytes -= sizeof *each;
    }
    topic->destinations[slot] = NULL;
  }
}

static void forget_topic(struct pgcursus_producer *producer, struct topic *topic) {
  forget_destinations(producer, topic);
  HASH_DEL(producer->topics, topic);
  DL_DELETE(producer->topics_by_use, topic);
  producer->topic_bytes -= sizeof *topic + strlen(topic->name);
  free(topic);
}

/* With numbers_from_1, a repeated input must get the same numbers, so nothing is forgotten. Such a
 * producer stops at a partition that does not exist. */
static void forget_unused_topics(struct pgcursus_producer *producer) {
  while (producer->topic_bytes > MAX_TOPIC_BYTES && !producer->options.numbers_from_1 &&
         producer->topics_by_use->batch_count == 0) {
    forget_topic(producer, producer->topics_by_use);
  }
}

void partitioner_restart(struct pgcursus_producer *producer) {
  for (struct topic *topic = producer->topics_by_use; topic; topic = topic->next) {
    forget_destinations(producer, topic);
    topic->turn = (uint32_t)clock_monotonic_us();
  }
}

void partitioner_release(struct pgcursus_producer *producer) {
  while (producer->topics) forget_topic(producer, producer->topics);
}

/* Returns NULL if out of memory. */
static struct topic *add_topic(struct pgcursus_producer *producer, const char *name) {
  size_t length = strlen(name);
  struct topic *topic = memory_allocate_zeroed(1, sizeof *topic + length + 1);
  if (topic == NULL) return NULL;
  memcpy(topic->name, name, length + 1);
  HASH_ADD_STR(producer->topics, name, topic);
  if (topic->hh.tbl == NULL) {
    free(topic);
    return NULL;
  }
  DL_APPEND(producer->topics_by_use, topic);
  producer->topic_bytes += sizeof *topic + length;
  /* Short runs should spread evenly, but a repeated input must meet the same partitions. */
  topic->turn = producer->options.numbers_from_1 ? 0 : (uint32_t)clock_monotonic_us();
  return topic;
}

/* Returns NULL if out of memory. */
static struct destination *find_destination(struct pgcursus_producer *producer, struct topic *topic,
                                            int32_t partition) {
  struct destination **slot = &topic->destinations[(uint32_t)partition % DESTINATION_SLOTS];
  struct destination *found = *slot;
  while (found && found->partition != partition) found = found->next;
  if (found) return found;
  found = memory_allocate(sizeof *found);
  if (found == NULL) return NULL;
  *found = (struct destination){.next = *slot,
                                .owner = topic,
                                .topic = topic->name,
                                .partition = partition,
                                .restarts = producer->first_restarts};
  *slot = found;
  producer->topic_bytes += sizeof *found;
  return found;
}

void destination_hold(struct destination *destination) {
  destination->owner->batch_count++;
}

void destination_release(struct destination *destination) {
  destination->owner->batch_count--;
}

/* ---- descriptions ---------------------------------------------------------------------------- */

/* Returns false if the response has no valid partition count. */
static bool read_description(struct topic *topic, struct pgcursus_bytes response) {
  int64_t count;
  if (!client_read_natural(pgcursus_ok_field(response, "partitions"), &count) || count == 0 ||
      count > MAX_PARTITIONS) {
    return false;
  }
  struct slice partitioner = client_slice(pgcursus_ok_field(response, "partitioner"));
  topic->partition_count = (int32_t)count;
  topic->partition_of_key = slice_equals_text(partitioner, "murmur2") ? pgcursus_murmur2_partition
                                                                      : pgcursus_partition_of_key;
  if (slice_equals_text(partitioner, "round_robin")) topic->partition_of_key = NULL;
  topic->refresh_at_us = clock_monotonic_us() + METADATA_AGE_US;
  return true;
}

static enum pgcursus_result describe_topic(struct pgcursus_session *session, struct topic *topic) {
  struct field_list list = {.count = 0};
  field_list_add_text(&list, "topic", topic->name);
  struct pgcursus_reply reply;
  enum pgcursus_result result = session_call(session, COMMAND_METADATA, &list, NULL, &reply);
  /* A client that may only write leaves the partitions to the broker. */
  if (result == PGCURSUS_REJECTED && session->failure.error.error_class == ERROR_AUTHORIZATION &&
      slice_starts_with(client_slice(session->failure.error.code), slice_text("NOT_AUTHORIZED"))) {
    topic->refresh_at_us = clock_monotonic_us() + METADATA_AGE_US;
    return PGCURSUS_OK;
  }
  if (result != PGCURSUS_OK || read_description(topic, reply.payload)) return result;
  return session_fail_malformed(session, &reply, "partition count");
}

void partitioner_request_refresh(const struct destination *destination, struct pgcursus *client) {
  struct topic *topic = destination->owner;
  int64_t now = clock_monotonic_us();
  if (topic->refresh_at_us == 0 || now < topic->refresh_at_us) return;
  topic->refresh_at_us = now + (topic->partition_count ? REFRESH_RETRY_US : METADATA_AGE_US);
  const struct pgcursus_field field = {pgcursus_text("topic"), pgcursus_text(topic->name)};
  (void)!pgcursus_send(client, COMMAND_METADATA, &field, 1, NULL);
}

void partitioner_take_refresh(struct pgcursus_producer *producer, struct pgcursus_bytes response) {
  struct pgcursus_bytes name = pgcursus_ok_field(response, "topic");
  struct topic *topic = NULL;
  if (name.length) HASH_FIND(hh, producer->topics, name.data, name.length, topic);
  if (topic) (void)read_description(topic, response);
}

void partitioner_invalidate(const struct destination *destination) {
  destination->owner->refresh_at_us = 0;
}

/* ---- partitioning ---------------------------------------------------------------------------- */

static int32_t choose_partition(struct topic *topic, struct pgcursus_bytes key) {
  if (topic->partition_count == 0) return PGCURSUS_ANY_PARTITION;
  if (key.length && topic->partition_of_key)
    return topic->partition_of_key(key, topic->partition_count);
  return (int32_t)(topic->turn++ % (uint32_t)topic->partition_count);
}

enum pgcursus_result partitioner_route(struct pgcursus_producer *producer, const char *name,
                                       int32_t partition, struct pgcursus_bytes key,
                                       struct destination **destination) {
  forget_unused_topics(producer);
  struct topic *topic;
  HASH_FIND_STR(producer->topics, name, topic);
  bool is_new = topic == NULL;
  if (is_new) topic = add_topic(producer, name);
  if (topic == NULL) return session_fail_without_memory(producer->session);
  DL_DELETE(producer->topics_by_use, topic);
  DL_APPEND(producer->topics_by_use, topic);
  if (partition == PGCURSUS_ANY_PARTITION) {
    enum pgcursus_result result =
        topic->refresh_at_us ? PGCURSUS_OK : describe_topic(producer->session, topic);
    if (result != PGCURSUS_OK && is_new) forget_topic(producer, topic);
    if (result != PGCURSUS_OK) return result;
    partition = choose_partition(topic, key);
  }
  *destination = find_destination(producer, topic, partition);
  return *destination ? PGCURSUS_OK : session_fail_without_memory(producer->session);
}
