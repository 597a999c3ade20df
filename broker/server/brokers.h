/* The cluster as advertised to clients. Each advertised address counts as one broker with a
 * permanent id, so processes behind one load balancer appear as one. As in Kafka, a client sees
 * the addresses of the listener on which it came, and only the brokers that have that listener. */
#ifndef PGCURSUS_SERVER_BROKERS_H
#define PGCURSUS_SERVER_BROKERS_H

#include <stdint.h>

#include "base/message.h"
#include "base/slice.h"
#include "cluster/broker_registry.h"
#include "topic/topics.h"

struct request;

struct broker {
  int32_t number;
  struct slice host; /* without the brackets of an IPv6 address */
  int32_t port;
};

/* A snapshot in a request's arena. */
struct broker_list {
  struct registration_list registrations;
  const struct broker *all; /* live brokers, sorted by id; always includes this one */
  unsigned count;
  const struct broker *own;
};

const struct broker_list *brokers_list(struct request *request);

/* The numeric id of this broker on the request's listener; 0 until the broker has registered. */
int32_t brokers_own_number(const struct request *request);

/* The leader of a partition, and the coordinator of a group or transactional id. These only improve
 * locality: any broker can serve any request. */
const struct broker *brokers_leader(const struct broker_list *brokers, const struct topic *topic,
                                    int32_t partition);
const struct broker *brokers_coordinator(const struct broker_list *brokers, struct slice key);

/* The replica list to report for a partition: `replication_factor` brokers, or all if there are
 * fewer, starting with the leader. Stores the ids in the request's arena and returns their
 * number. */
int32_t brokers_list_replicas(struct request *request, const struct broker_list *brokers,
                              const struct broker *leader, int32_t replication_factor,
                              int32_t **numbers);

/* The cluster id as text. */
struct slice brokers_cluster_id(const struct request *request);

/* These convert between log ids and topic ids (KIP-516). A topic id combines the cluster id and the
 * log id, so it changes when the topic is truncated or recreated. A topic id from another cluster
 * yields the log id 0. */
struct message_uuid brokers_topic_id(const struct request *request, int64_t log_id);
int64_t brokers_log_of_id(const struct request *request, const struct message_uuid *id);

#endif
