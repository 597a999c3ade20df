#include "log/append/order.h"

#include <assert.h>
#include <stdlib.h>
#include <utlist.h>

#include "base/hash.h"
#include "base/memory.h"

struct order_key order_key_of(const struct append_item *item) {
  return (struct order_key){.topic_hash = hash_fnv1a64(item->topic),
                            .partition = item->partition,
                            .wait_for_replicas = item->wait_for_replicas};
}

struct order_queue *order_find(struct order *order, const struct order_key *key) {
  struct order_queue *queue;
  HASH_FIND(hh, order->queues, key, sizeof *key, queue);
  return queue;
}

static void insert(struct order_queue *queue, struct append_item *item) {
  assert((queue->head == NULL) == (queue->last == NULL));
  assert(item != queue->head && item != queue->last);
  struct append_item *before = NULL;
  if (queue->last && queue->last->arrival < item->arrival) {
    before = queue->last;
  } else {
    for (struct append_item *next = queue->head; next && next->arrival < item->arrival;
         next = next->next) {
      before = next;
    }
  }
  struct append_item **link = before ? &before->next : &queue->head;
  item->next = *link;
  *link = item;
  if (item->next == NULL) queue->last = item;
}

void order_put(struct order *order, struct order_list *home, const struct order_key *key,
               struct append_item *item) {
  struct order_queue *queue = order_find(order, key);
  if (queue == NULL) {
    queue = memory_allocate_zeroed(1, sizeof *queue);
    queue->key = *key;
    queue->list = home;
    HASH_ADD(hh, order->queues, key, sizeof queue->key, queue);
    DL_APPEND(home->head, queue);
  }
  insert(queue, item);
}

struct append_item *order_take(struct order_queue *queue) {
  struct append_item *item = queue->head;
  assert(item != NULL);
  queue->head = item->next;
  if (queue->head == NULL) queue->last = NULL;
  item->next = NULL;
  return item;
}

void order_move(struct order_queue *queue, struct order_list *list) {
  DL_DELETE(queue->list->head, queue);
  queue->list = list;
  DL_APPEND(list->head, queue);
}

bool order_free_if_empty(struct order *order, struct order_queue *queue) {
  if (queue->head || queue->list->keeps_empty) return false;
  assert(queue->last == NULL);
  DL_DELETE(queue->list->head, queue);
  HASH_DEL(order->queues, queue);
  free(queue);
  return true;
}

void order_sweep(struct order *order, int64_t now_us,
                 void (*expire)(void *owner, struct append_item *item,
                                const struct order_list *list),
                 void *owner) {
  /* Unlink all items first, because their callbacks may resubmit. */
  struct expired {
    struct append_item *item;
    const struct order_list *list;
  } *expired = NULL;
  unsigned count = 0, capacity = 0;
  struct order_queue *queue, *next_queue;
  HASH_ITER(hh, order->queues, queue, next_queue) {
    struct append_item **link = &queue->head;
    queue->last = NULL;
    while (*link) {
      struct append_item *item = *link;
      if (item->deadline_us > now_us) {
        queue->last = item;
        link = &item->next;
        continue;
      }
      *link = item->next;
      if (count == capacity) {
        capacity = capacity ? capacity * 2 : 16;
        expired = memory_resize(expired, array_bytes(capacity, sizeof *expired));
      }
      expired[count++] = (struct expired){item, queue->list};
    }
    order_free_if_empty(order, queue);
  }
  for (unsigned i = 0; i < count; i++) expire(owner, expired[i].item, expired[i].list);
  free(expired);
}
