/* The cluster as clients are told of it. A broker is an address that clients are told, with a
 * number that it keeps for good: nodes behind one load balancer are one broker. */
#ifndef PGCURSUS_SERVER_BROKERS_H
#define PGCURSUS_SERVER_BROKERS_H

#include <stdint.h>

#include "base/message.h"
#include "base/slice.h"
#include "cluster/nodes.h"
#include "topic/topics.h"

struct request;

struct broker {
  int32_t number;
  struct slice host; /* without the brackets of an IPv6 address */
  int32_t port;
};

/* As the node knows it now, in a request's arena. */
struct broker_list {
  struct node_list nodes;
  const struct broker *all; /* that are alive, by number; at least this node's */
  unsigned count;
  const struct broker *own;
};

const struct broker_list *brokers_list(struct request *request);

/* The broker that a client does best to ask about a partition, or about a group or a transactional
 * id. Advice: every node serves everything. */
const struct broker *brokers_leader(const struct broker_list *brokers, const struct topic *topic,
                                    int32_t partition);
const struct broker *brokers_coordinator(const struct broker_list *brokers, struct slice key);

/* Who has a partition's records: as many brokers as its topic wants copies, or all of them, since
 * each serves everything. The leader comes first, the others in turn. Their numbers are in the
 * request's arena. */
int32_t brokers_list_replicas(struct request *request, const struct broker_list *brokers,
                              const struct broker *leader, int32_t replication_factor,
                              int32_t **numbers);

/* The cluster's identity as clients write it. */
struct slice brokers_cluster_id(const struct request *request);

/* A topic's id is made of the cluster's identity and the number of its log, so that a topic that
 * was emptied or made anew has another one. 0: the id is none of this cluster's. */
struct message_uuid brokers_topic_id(const struct request *request, int64_t log_id);
int64_t brokers_log_of_id(const struct request *request, const struct message_uuid *id);

#endif
