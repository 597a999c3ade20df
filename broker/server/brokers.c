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
  struct broker *brokers =
      arena_allocate(&request->arena, (list->registrations.count + 1) * sizeof *brokers);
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

int32_t brokers_list_replicas(struct request *request, const struct broker_list *brokers,
                              const struct broker *leader, int32_t replication_factor,
                              int32_t **numbers) {
  unsigned count = brokers->count;
  if (replication_factor > 0 && (unsigned)replication_factor < count) {
    count = (unsigned)replication_factor;
  }
  *numbers = arena_allocate(&request->arena, count * sizeof **numbers);
  for (unsigned i = 0; i < count; i++) {
    size_t index = (size_t)(leader - brokers->all) + i;
    (*numbers)[i] = brokers->all[index % brokers->count].number;
  }
  return (int32_t)count;
}

struct slice brokers_cluster_id(const struct request *request) {
  return slice_text(broker_registry_cluster(request->front_end->services.broker_registry)->text);
}

/* The first half of the cluster id with its top bit cleared, then the log id. */
struct message_uuid brokers_topic_id(const struct request *request, int64_t log_id) {
  struct message_uuid id;
  uint64_t log = htobe64((uint64_t)log_id);
  memcpy(id.bytes, broker_registry_cluster(request->front_end->services.broker_registry)->bytes, 8);
  id.bytes[0] &= 0x7F;
  memcpy(id.bytes + 8, &log, 8);
  return id;
}

int64_t brokers_log_of_id(const struct request *request, const struct message_uuid *id) {
  uint64_t log;
  memcpy(&log, id->bytes + 8, 8);
  int64_t log_id = (int64_t)be64toh(log);
  struct message_uuid own = brokers_topic_id(request, log_id);
  return memcmp(&own, id, sizeof own) == 0 ? log_id : 0;
}
