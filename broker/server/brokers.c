#include "server/brokers.h"

#include <endian.h>
#include <stdlib.h>
#include <string.h>

#include "net/endpoint.h"
#include "server/request.h"

static struct broker broker_of(int32_t number, const char *address) {
  const char *colon = strrchr(address, ':');
  size_t length = colon ? (size_t)(colon - address) : strlen(address);
  if (length >= 2 && address[0] == '[' && address[length - 1] == ']') {
    address++;
    length -= 2;
  }
  return (struct broker){
      .number = number, .host = slice_of(address, length), .port = colon ? atoi(colon + 1) : 0};
}

static int compare_brokers(const void *a, const void *b) {
  const struct broker *left = a, *right = b;
  return left->number < right->number ? -1 : left->number > right->number;
}

static const struct broker *brokers_find(const struct broker_list *brokers, int32_t number) {
  for (unsigned i = 0; i < brokers->count; i++) {
    if (brokers->all[i].number == number) return &brokers->all[i];
  }
  return NULL;
}

int32_t brokers_own_number(const struct request *request) {
  return broker_registry_own_number(request->front_end->services.broker_registry,
                                    request->endpoint);
}

const struct broker_list *brokers_list(struct request *request) {
  const struct front_end *front_end = request->front_end;
  struct broker_list *list = arena_allocate_zeroed(&request->arena, sizeof *list);
  if (request->config->enabled_distribution)
    list->registrations = broker_registry_list(front_end->services.broker_registry,
                                               request->endpoint, &request->arena);
  struct broker *brokers = arena_try_allocate(
      &request->arena, array_bytes(list->registrations.count + 1, sizeof *brokers));
  if (brokers == NULL) { /* callers rely on this broker being listed */
    list->registrations.count = 0;
    brokers = arena_allocate(&request->arena, sizeof *brokers);
  }
  list->all = brokers;
  list->count = 1;
  int32_t own_id = brokers_own_number(request);
  brokers[0] = broker_of(own_id, request->endpoint->advertised);
  for (size_t i = 0; i < list->registrations.count; i++) {
    const struct broker_registration *entry = &list->registrations.entries[i];
    if (!entry->is_alive || brokers_find(list, entry->number)) continue;
    brokers[list->count++] = broker_of(entry->number, entry->address);
  }
  qsort(brokers, list->count, sizeof *brokers, compare_brokers);
  list->own = brokers_find(list, own_id);
  return list;
}

static const struct broker *brokers_choose(const struct broker_list *brokers,
                                           const struct broker_registration *registration) {
  const struct broker *broker = registration ? brokers_find(brokers, registration->number) : NULL;
  return broker ? broker : brokers->own;
}

const struct broker *brokers_leader(const struct broker_list *brokers, const struct topic *topic,
                                    int32_t partition) {
  const struct replica_list assigned = topic_assigned_replicas(topic, partition);
  for (int32_t i = 0; i < assigned.count; i++) {
    const struct broker *broker = brokers_find(brokers, assigned.ids[i]);
    if (broker) return broker;
  }
  const struct registration_list *registrations = &brokers->registrations;
  return brokers_choose(brokers, placement_leader(registrations->entries, registrations->count,
                                                  slice_text(topic->name), partition,
                                                  topic_preferred_broker(topic, partition)));
}

const struct broker *brokers_coordinator(const struct broker_list *brokers, struct slice key) {
  const struct registration_list *registrations = &brokers->registrations;
  return brokers_choose(brokers,
                        placement_choose(registrations->entries, registrations->count, key));
}

bool brokers_own_coordinates(const struct broker_list *brokers, struct slice key) {
  return brokers_coordinator(brokers, key) == brokers->own;
}

bool brokers_own_leads(const struct broker_list *brokers, const struct topic *topic,
                       int32_t partition) {
  return brokers_leader(brokers, topic, partition) == brokers->own;
}

/* ------------------------------------------------------------------ replicas */

static bool ids_contain(const int32_t *ids, int32_t count, int32_t id) {
  for (int32_t i = 0; i < count; i++) {
    if (ids[i] == id) return true;
  }
  return false;
}

static bool is_virtual(int32_t id) {
  return id > VIRTUAL_REPLICA_BASE && id <= VIRTUAL_REPLICA_BASE + TOPIC_MAX_REPLICAS;
}

static void replicas_add(struct replica_list *list, int32_t wanted, int32_t id) {
  if (list->count < wanted && !ids_contain(list->ids, list->count, id))
    list->ids[list->count++] = id;
}

struct replica_list brokers_replicas(const struct broker_list *brokers, const struct topic *topic,
                                     int32_t partition) {
  const struct broker *leader = brokers_leader(brokers, topic, partition);
  struct replica_list list = topic_assigned_replicas(topic, partition);
  if (list.count > 0) {
    /* If all assigned brokers are down, another one stands in, so the partition stays available. */
    if (!ids_contain(list.ids, list.count, leader->number)) list.ids[0] = leader->number;
    return list;
  }
  int32_t wanted = topic->replication_factor < TOPIC_MAX_REPLICAS ? topic->replication_factor
                                                                  : TOPIC_MAX_REPLICAS;
  for (size_t i = 0; i < brokers->count; i++) {
    size_t index = (size_t)(leader - brokers->all) + i;
    replicas_add(&list, wanted, brokers->all[index % brokers->count].number);
  }
  for (size_t i = 0; i < brokers->registrations.count; i++) { /* adds the failed brokers */
    replicas_add(&list, wanted, brokers->registrations.entries[i].number);
  }
  while (list.count < wanted) replicas_add(&list, wanted, VIRTUAL_REPLICA_BASE + list.count + 1);
  return list;
}

/* While the topic's minimum is not met, the number of copies that its writes have. Monitors compare
 * the in-sync replicas with the minimum, and must agree with NOT_ENOUGH_REPLICAS. */
static int32_t max_in_sync(const struct request *request, const struct topic *topic) {
  int32_t copies = broker_registry_durable_copies(request->front_end->services.broker_registry);
  int64_t minimum = topic_effective_min_in_sync(topic, request->config->min_insync_replicas);
  return copies > 0 && copies < minimum ? copies : TOPIC_MAX_REPLICAS;
}

struct partition_placement brokers_place(struct request *request, const struct broker_list *brokers,
                                         const struct topic *topic, int32_t partition) {
  const struct replica_list list = brokers_replicas(brokers, topic, partition);
  size_t count = (size_t)list.count;
  int32_t *ids = arena_try_allocate(&request->arena, array_bytes(count, 3 * sizeof *ids));
  if (ids == NULL) return (struct partition_placement){0};
  struct partition_placement placement = {
      .leader = brokers_leader(brokers, topic, partition)->number,
      .replicas = {ids, list.count},
      .in_sync = {ids + count, 0},
      .offline = {ids + 2 * count, 0}};
  int32_t followers_left = max_in_sync(request, topic) - 1;
  for (size_t i = 0; i < count; i++) {
    ids[i] = list.ids[i];
    if (!is_virtual(ids[i]) && !brokers_find(brokers, ids[i])) {
      placement.offline.items[placement.offline.count++] = ids[i];
    } else if (ids[i] == placement.leader || followers_left-- > 0) {
      placement.in_sync.items[placement.in_sync.count++] = ids[i];
    }
  }
  return placement;
}

static bool is_registered(const struct broker_list *brokers, int32_t number) {
  for (size_t i = 0; i < brokers->registrations.count; i++) {
    if (brokers->registrations.entries[i].number == number) return true;
  }
  return number == brokers->own->number;
}

const char *brokers_check_replicas(struct request *request, const struct broker_list *brokers,
                                   struct broker_ids wanted, const struct replica_list *current) {
  if (wanted.count < 1 || wanted.count > TOPIC_MAX_REPLICAS) {
    return arena_format(&request->arena, "invalid assignment of %d replicas: expected 1 to %d",
                        wanted.count, TOPIC_MAX_REPLICAS);
  }
  for (int32_t i = 0; i < wanted.count; i++) {
    int32_t id = wanted.items[i];
    if (ids_contain(wanted.items, i, id)) {
      return arena_format(&request->arena, "the assignment names broker %d more than once", id);
    }
    bool is_current = current && ids_contain(current->ids, current->count, id);
    if (id < 1 || !(is_current || is_virtual(id) || is_registered(brokers, id))) {
      return arena_format(&request->arena,
                          "the assignment names broker %d, which is not registered", id);
    }
  }
  return NULL;
}

/* ------------------------------------------------------------------ ids */

struct slice brokers_cluster_id(const struct request *request) {
  return slice_text(broker_registry_cluster(request->front_end->services.broker_registry)->text);
}

/* The first half of the cluster id with its top bit cleared, then the salted log id. */
struct message_uuid brokers_topic_id(const struct request *request, int64_t salted_log_id) {
  struct message_uuid id;
  uint64_t log = htobe64((uint64_t)salted_log_id);
  memcpy(id.bytes, broker_registry_cluster(request->front_end->services.broker_registry)->bytes, 8);
  id.bytes[0] &= 0x7F;
  memcpy(id.bytes + 8, &log, 8);
  return id;
}

int64_t brokers_log_of_id(const struct request *request, const struct message_uuid *id) {
  uint64_t log;
  memcpy(&log, id->bytes + 8, 8);
  int64_t salted_log_id = (int64_t)be64toh(log);
  struct message_uuid own = brokers_topic_id(request, salted_log_id);
  return memcmp(&own, id, sizeof own) == 0 ? salted_log_id & UINT32_MAX : 0;
}
