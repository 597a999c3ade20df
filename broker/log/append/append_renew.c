/* Handles topics that changed after items were validated. The affected queues wait here while the
 * topic is reloaded once. Their items are then revalidated in order and keep their positions. */
#include <assert.h>
#include <stdlib.h>
#include <utlist.h>

#include "base/memory.h"
#include "log/append/append_private.h"
#include "topic/topics.h"

/* Topics change rarely, so more consecutive changes than this indicate another problem. */
#define MAX_RENEWALS 50u

struct renewal {
  struct topic_load load;
  struct append *append; /* NULL: closed meanwhile */
  char *topic;
  struct order_list queues;
  struct renewal *prev, *next;
};

static struct renewal *find(struct append *append, struct slice topic) {
  struct renewal *renewal;
  DL_FOREACH(append->renewals, renewal) {
    if (slice_equals_text(topic, renewal->topic)) return renewal;
  }
  return NULL;
}

static bool is_current(const struct append_item *item, const struct topic *topic) {
  return topic && item->log_id == topic->log_id && item->revision == topic->revision;
}

/* Revalidates a queue's items. Those that pass are requeued, possibly for another partition, in
 * reverse order so that each insertion is at the front. */
static void renew_queue(struct append *append, struct order_queue *queue,
                        const struct topic *topic) {
  struct append_item *item = queue->head, *passed = NULL;
  queue->head = queue->last = NULL;
  while (item != NULL) {
    struct append_item *next = item->next;
    if (item->retry_cause == APPEND_STALE_TOPIC) item->renewals++;
    item->retry_cause = APPEND_APPENDED;
    /* An item that may already have been appended is not revalidated, because a rejection would say
     * nothing about the earlier attempt. If the log still exists, the retry detects whether the
     * records were stored. */
    if (item->maybe_appended && topic && item->log_id == topic->log_id) {
      item->revision = topic->revision;
    }
    if (item->maybe_appended && !is_current(item, topic)) {
      append_complete_failed(append, item, APPEND_UNKNOWN, "the topic was truncated or deleted");
    } else if (item->renewals == MAX_RENEWALS) {
      append_complete_failed(append, item, APPEND_UNAVAILABLE,
                             "the topic was changed repeatedly during the request");
    } else if (is_current(item, topic) || item->on_renew == NULL || item->on_renew(item, topic)) {
      item->next = passed;
      passed = item;
    } else {
      assert(append->pending > 0);
      append->pending--;
    }
    item = next;
  }
  while (passed != NULL) {
    item = passed;
    passed = item->next;
    append_requeue(append, item);
  }
}

static void on_loaded(struct topic_load *load, enum control_status status, struct topic *topic,
                      const char *reason) {
  struct renewal *renewal = container_of(load, struct renewal, load);
  struct append *append = renewal->append;
  if (append) {
    DL_DELETE(append->renewals, renewal);
    while (renewal->queues.head) {
      struct order_queue *queue = renewal->queues.head;
      if (status == CONTROL_OK) {
        renew_queue(append, queue, topic);
      } else if (status != CONTROL_TIMED_OUT) {
        append_fail_queue(append, queue, APPEND_UNAVAILABLE, reason);
      }
      order_move(queue, &append_home(append, &queue->key)->queues);
      order_free_if_empty(&append->order, queue);
    }
    deferred_schedule(&append->deferred);
  }
  free(renewal->topic);
  free(renewal);
}

void append_renew(struct append *append, struct order_queue *queue) {
  const struct append_item *item = queue->head;
  assert(item != NULL && item->retry_cause == APPEND_STALE_TOPIC);
  struct renewal *renewal = find(append, item->topic);
  if (renewal == NULL) {
    renewal = memory_allocate_zeroed(1, sizeof *renewal);
    renewal->append = append;
    renewal->topic = memory_copy_slice(item->topic);
    renewal->queues.keeps_empty = true;
    DL_APPEND(append->renewals, renewal);
    renewal->load.on_done = on_loaded;
    renewal->load.deadline_us = item->deadline_us;
    topics_forget(append->options.topics, item->topic);
    topics_load(append->options.topics, &renewal->load, slice_text(renewal->topic));
  }
  order_move(queue, &renewal->queues);
}

void append_renew_close(struct append *append) {
  while (append->renewals) {
    struct renewal *renewal = append->renewals;
    DL_DELETE(append->renewals, renewal);
    renewal->append = NULL; /* on_loaded() frees it */
    while (renewal->queues.head) {
      struct order_queue *queue = renewal->queues.head;
      order_move(queue, &append_home(append, &queue->key)->queues);
      order_free_if_empty(&append->order, queue);
    }
  }
}
