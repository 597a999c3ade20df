#include "server/topic_set.h"

#include <assert.h>
#include <stddef.h>
#include <stdlib.h>

#include "db/error_code.h"
#include "server/brokers.h"
#include "server/request.h"
#include "server/save_topic.h"

#define TOPIC_NAME_LENGTH 249u

bool topic_name_is_valid(struct slice name) {
  if (name.length == 0 || name.length > TOPIC_NAME_LENGTH || slice_equals_text(name, ".") ||
      slice_equals_text(name, "..")) {
    return false;
  }
  for (size_t i = 0; i < name.length; i++) {
    uint8_t byte = name.data[i];
    bool is_letter = (byte | 0x20) >= 'a' && (byte | 0x20) <= 'z';
    /* CRS2 allows "=". Such topics are served, but not auto-created. */
    if (!is_letter && !(byte >= '0' && byte <= '9') && !(byte && strchr("._-=", byte))) {
      return false;
    }
  }
  return true;
}

bool topic_set_begin(struct topic_set *set, struct request *request,
                     const struct topic_set_errors *errors, int32_t count) {
  set->request = request;
  set->errors = errors;
  set->built_in = NULL;
  set->is_reserved = NULL;
  set->accepts_last_known = false;
  set->count = count > 0 ? (unsigned)count : 0;
  set->error_if_unavailable = errors->unavailable;
  set->items =
      arena_try_allocate_zeroed(&request->arena, array_bytes(set->count, sizeof *set->items));
  if (set->items == NULL) set->count = 0;
  for (unsigned i = 0; i < set->count; i++) set->items[i].set = set;
  return set->items != NULL;
}

void topic_set_release(struct topic_set *set) {
  for (unsigned i = 0; i < set->count; i++) topic_release(set->items[i].topic);
  set->count = 0;
}

/* ------------------------------------------------------------------ lookup */

struct topic_set_barrier {
  struct control_call call;
  struct topic_set *set;
};

static bool topic_set_is_unknown(const struct topic_set_item *item) {
  const struct topic_set_errors *errors = item->set->errors;
  return item->error == (item->id ? errors->unknown_id : errors->unknown);
}

static void topic_set_on_barrier(struct control_call *call, const struct control_result *result) {
  struct topic_set *set = container_of(call, struct topic_set_barrier, call)->set;
  for (unsigned i = 0; i < set->count && result->status != CONTROL_OK; i++) {
    if (topic_set_is_unknown(&set->items[i])) set->items[i].error = set->error_if_unavailable;
  }
  set->on_done(set->request);
}

/* A client that retries a deletion treats "unknown topic" as success. For a deletion, that error is
 * therefore delayed until the synchronous standbys have replicated the deletion. */
static void topic_set_finish_one(struct topic_set *set) {
  assert(set->pending > 0);
  if (--set->pending > 0) return;
  for (unsigned i = 0; i < set->count && set->request->operation == OPERATION_DELETE_TOPIC; i++) {
    if (!topic_set_is_unknown(&set->items[i])) continue;
    struct topic_set_barrier *barrier = arena_allocate(&set->request->arena, sizeof *barrier);
    *barrier =
        (struct topic_set_barrier){.call = {.statement = &control_barrier,
                                            .principal = identity_key(set->request->identity),
                                            .deadline_us = set->request->deadline_us,
                                            .on_done = topic_set_on_barrier},
                                   .set = set};
    control_submit(set->request->front_end->services.control, &barrier->call, NULL);
    return;
  }
  set->on_done(set->request);
}

/* Whether the topic has the item's ID, or the item has a name. */
static bool topic_set_matches_id(const struct topic_set_item *item, const struct topic *topic) {
  if (item->id == NULL) return true;
  const struct message_uuid id = brokers_topic_id(item->set->request, topic->salted_log_id);
  return memcmp(&id, item->id, sizeof id) == 0;
}

static void topic_set_take(struct topic_set_item *item, struct topic *topic) {
  const struct topic_set *set = item->set;
  item->error = access_allows_topic(set->request, topic) ? 0 : set->errors->denied;
  if (item->error) return; /* a request by id must not learn the name, nor one by name the id */
  item->topic = topic_retain(topic);
  item->name = slice_text(topic->name);
}

/* Uses a cached definition, which may be NULL, if it lets the request proceed. */
static bool topic_set_take_cached(struct topic_set_item *item, struct topic *topic) {
  if (topic == NULL || !topic_set_matches_id(item, topic) ||
      topic->partition_count < item->min_partitions ||
      !access_allows_topic(item->set->request, topic)) {
    return false;
  }
  topic_set_take(item, topic);
  return true;
}

static bool topic_set_take_last_known(struct topic_set_item *item) {
  const struct request *request = item->set->request;
  struct topics *topics = request->front_end->services.topics;
  if (!item->set->accepts_last_known) return false;
  return topic_set_take_cached(
      item, item->id ? topics_find_last_known_log(topics, brokers_log_of_id(request, item->id))
                     : topics_find_last_known(topics, item->name));
}

static struct topic_set_item *topic_set_take_loaded(struct topic_load *load,
                                                    enum control_status status,
                                                    struct topic *topic) {
  struct topic_set_item *item = container_of(load, struct topic_set_item, load);
  const struct topic_set_errors *errors = item->set->errors;
  if (status != CONTROL_OK) {
    if (!topic_set_take_last_known(item)) item->error = item->set->error_if_unavailable;
  } else if (topic && topic_set_matches_id(item, topic)) {
    topic_set_take(item, topic);
  } else {
    item->error = item->id ? errors->unknown_id : errors->unknown;
  }
  return item;
}

static void topic_set_on_loaded(struct topic_load *load, enum control_status status,
                                struct topic *topic, const char *reason) {
  (void)reason;
  topic_set_finish_one(topic_set_take_loaded(load, status, topic)->set);
}

static bool topic_set_take_built_in(struct topic_set_item *item) {
  struct topic *topic = item->set->built_in;
  if (topic == NULL ||
      (item->id ? !topic_set_matches_id(item, topic) : !slice_equals_text(item->name, topic->name)))
    return false;
  if (item->set->built_in_error && access_allows_topic(item->set->request, topic)) {
    item->error = item->set->built_in_error;
  } else {
    topic_set_take(item, topic);
  }
  return true;
}

static void topic_set_lookup(struct topic_set_item *item) {
  struct topic_set *set = item->set;
  struct topics *topics = set->request->front_end->services.topics;
  int64_t log_id = item->id ? brokers_log_of_id(set->request, item->id) : 0;
  if (item->error || topic_set_take_built_in(item)) return;
  struct topic *cached =
      item->id ? topics_find_log(topics, log_id) : topics_find(topics, item->name);
  if (topic_set_take_cached(item, cached)) return;
  if (item->id && log_id == 0) {
    item->error = set->errors->unknown_id;
  } else if (!item->id && !topic_name_is_valid(item->name)) {
    item->error = set->errors->invalid_name;
  } else if (!item->id && !access_allows(set->request, ON_TOPIC, item->name)) {
    item->error = set->errors->denied;
  } else if (set->request->exceeded) {
    item->error = set->error_if_unavailable;
  } else {
    set->pending++;
    item->load = (struct topic_load){.deadline_us = set->request->deadline_us,
                                     .on_done = topic_set_on_loaded};
    if (item->id) {
      topics_load_log(topics, &item->load, log_id);
    } else {
      topics_load(topics, &item->load, item->name);
    }
  }
}

void topic_set_find(struct topic_set *set) {
  set->pending = 1;
  for (unsigned i = 0; i < set->count; i++) topic_set_lookup(&set->items[i]);
  topic_set_finish_one(set);
}

bool topic_set_is_unavailable(const struct topic_set *set) {
  for (unsigned i = 0; i < set->count; i++) {
    if (set->items[i].error == set->error_if_unavailable) return true;
  }
  return false;
}

/* Orders by log id, then by position in the request. */
static int topic_set_compare(const void *left, const void *right) {
  const struct topic_set_item *one = *(struct topic_set_item *const *)left;
  const struct topic_set_item *other = *(struct topic_set_item *const *)right;
  int64_t log = one->topic ? one->topic->log_id : 0;
  int64_t other_log = other->topic ? other->topic->log_id : 0;
  if (log != other_log) return log < other_log ? -1 : 1;
  return one < other ? -1 : 1;
}

void topic_set_note_repeated(struct topic_set *set) {
  struct topic_set_item **sorted = arena_try_allocate(
      &set->request->arena, array_bytes(set->count, sizeof(struct topic_set_item *)));
  if (sorted == NULL) return;
  for (unsigned i = 0; i < set->count; i++) sorted[i] = &set->items[i];
  if (set->count > 0) qsort(sorted, set->count, sizeof *sorted, topic_set_compare);
  for (unsigned i = 1; i < set->count; i++) {
    const struct topic *topic = sorted[i]->topic, *before = sorted[i - 1]->topic;
    sorted[i]->is_repeated = topic && before && topic->log_id == before->log_id;
  }
}

/* ------------------------------------------------------------------ auto-creation */

static void topic_set_create_next(struct topic_set *set);

static void topic_set_on_other(struct topic_load *load, enum control_status status,
                               struct topic *topic, const char *reason) {
  (void)reason;
  topic_set_create_next(topic_set_take_loaded(load, status, topic)->set);
}

static void topic_set_on_created(struct request *request, const struct control_result *result) {
  struct topic_set *set = request->state;
  assert(set->pending < set->count);
  struct topic_set_item *item = &set->items[set->pending++];
  if (result->status == CONTROL_OK && PQntuples(result->rows) == 1) {
    item->topic = topic_from_row(result->rows, 0);
    item->error = 0;
  } else if (result->status == CONTROL_REJECTED &&
             db_error_code_of(slice_text(result->code)) == DB_ERROR_TOPIC_EXISTS) {
    /* It was created concurrently. */
    item->load =
        (struct topic_load){.deadline_us = request->deadline_us, .on_done = topic_set_on_other};
    topics_load(request->front_end->services.topics, &item->load, item->name);
    return;
  } else {
    item->error = result->status == CONTROL_REJECTED ? set->errors->of_creation(request, result)
                                                     : set->error_if_unavailable;
  }
  topic_set_create_next(set);
}

/* Creates the topics one at a time, since PostgreSQL would serialize them anyway. */
static void topic_set_create_next(struct topic_set *set) {
  for (; set->pending < set->count && !set->request->exceeded; set->pending++) {
    struct topic_set_item *item = &set->items[set->pending];
    bool can_create = item->error == set->errors->unknown && !item->id &&
                      memchr(item->name.data, '=', item->name.length) == NULL;
    if (!can_create || (set->is_reserved && set->is_reserved(item->name))) continue;
    if (!access_may_on(set->request, OPERATION_CREATE_TOPIC, ON_TOPIC, item->name)) {
      item->error = set->errors->denied;
      continue;
    }
    save_topic(set->request, &(struct topic_change){.name = item->name}, topic_set_on_created);
    return;
  }
  set->on_done(set->request);
}

void topic_set_create_missing(struct topic_set *set, void (*on_done)(struct request *request)) {
  assert(set->request->state == set);
  set->on_done = on_done;
  set->pending = 0;
  topic_set_create_next(set);
}
