/* Per-partition append queues, which preserve record order.
 *
 * There is one FIFO queue per partition and durability level. Items leave only from the front, and
 * a retried item returns to its original position. A blocked item therefore blocks its own
 * partition and no other.
 *
 * A queue is always on exactly one list, which identifies its owner: an append connection, the wait
 * list for locked partitions, or a topic reload. */
#ifndef PGCURSUS_LOG_APPEND_ORDER_H
#define PGCURSUS_LOG_APPEND_ORDER_H

#include <stdbool.h>
#include <stdint.h>
#include <uthash.h>

#include "log/append/append.h"

/* Keyed by topic name, not log id: truncation gives a topic a new log, and later items must not
 * overtake those submitted before it. A hash collision only makes two topics share queues. */
struct order_key {
  uint64_t topic_hash;
  int32_t partition;
  int32_t wait_for_replicas;
};

struct order_list {
  struct order_queue *head; /* utlist */
  bool keeps_empty;         /* the owner removes empty queues itself */
};

struct order_queue {
  struct order_key key;
  struct append_item *head;
  struct append_item *last;
  struct order_list *list;
  struct order_queue *prev, *next; /* on the list */
  int64_t not_before_us;           /* retry time; 0: ready to send */
  int64_t busy_since_us;           /* while it waits for a partition lock */
  uint64_t batch_number;           /* of the last batch that took items from it */
  UT_hash_handle hh;
};

struct order {
  struct order_queue *queues;
};

struct order_key order_key_of(const struct append_item *item);

struct order_queue *order_find(struct order *order, const struct order_key *key);

/* Inserts an item in `arrival` order: a new item goes last, a retried one first. A new queue starts
 * on the list `home`. */
void order_put(struct order *order, struct order_list *home, const struct order_key *key,
               struct append_item *item);

/* Removes the first item. An empty queue remains until order_free_if_empty(). */
struct append_item *order_take(struct order_queue *queue);

/* Moves a queue to the end of a list. */
void order_move(struct order_queue *queue, struct order_list *list);

/* Frees the queue if it is empty, unless its list has `keeps_empty`. True if it was freed. */
bool order_free_if_empty(struct order *order, struct order_queue *queue);

/* Removes every item whose deadline has passed, and calls `expire` with the item and its list. */
void order_sweep(struct order *order, int64_t now_us,
                 void (*expire)(void *owner, struct append_item *item,
                                const struct order_list *list),
                 void *owner);

#endif
