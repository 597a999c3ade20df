/* The order in which records are stored.
 *
 * What is submitted for one partition with one kind of durability forms a queue, in the order of
 * submission. An item leaves its queue only from the front, and one that has to be sent again goes
 * back to its place. So whatever keeps an item waiting keeps its partition waiting, and no other.
 *
 * A queue is always on one list, which says who has it: a lane that sends from it, the line of
 * partitions that somebody else has locked, or those whose topic is being read again. */
#ifndef PGCURSUS_LOG_APPEND_ORDER_H
#define PGCURSUS_LOG_APPEND_ORDER_H

#include <stdbool.h>
#include <stdint.h>
#include <uthash.h>

#include "log/append/append.h"

/* By the topic's name, not its log: a topic that is truncated gets a new log, and what was sent
 * before that must not be passed by what is sent after it. Topics whose hashes are equal would
 * share queues, which does no harm. */
struct order_key {
  uint64_t topic_hash;
  int32_t partition;
  int32_t wait_for_replicas;
};

struct order_list {
  struct order_queue *head; /* utlist */
  bool keeps_empty;         /* whoever has the list takes its queues off itself */
};

struct order_queue {
  struct order_key key;
  struct append_item *head;
  struct append_item *last;
  struct order_list *list;
  struct order_queue *prev, *next; /* on the list */
  int64_t not_before_us;           /* 0: nothing speaks against sending */
  int64_t busy_since_us;           /* while it is in the line of busy partitions */
  UT_hash_handle hh;
};

struct order {
  struct order_queue *queues;
};

struct order_key order_key_of(const struct append_item *item);

struct order_queue *order_find(struct order *order, const struct order_key *key);

/* Puts an item of this key where its arrival says, which is the end for a new one and the front for
 * one that was just taken. A queue that does not exist yet begins on the list `home`. */
void order_put(struct order *order, struct order_list *home, const struct order_key *key,
               struct append_item *item);

/* Takes the first item. The queue stays, even when it is empty: see order_settle(). */
struct append_item *order_take(struct order_queue *queue);

/* Moves a queue to the end of a list. */
void order_move(struct order_queue *queue, struct order_list *list);

/* Frees the queue when it is empty and nobody keeps it. True: it is gone. */
bool order_settle(struct order *order, struct order_queue *queue);

/* Takes out every item whose deadline has passed; `expire` gets each with the list that had it. */
void order_sweep(struct order *order, int64_t now_us,
                 void (*expire)(void *owner, struct append_item *item,
                                const struct order_list *list),
                 void *owner);

#endif
