#include "topic/topics.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/deferred.h"
#include "base/hash.h"
#include "base/memory.h"
#include "base/text.h"
#include "db/array.h"

#define TRUST_WITHOUT_LISTENING_US 1000000

struct cached {
  char *name;
  struct topic *topic;   /* NULL: invalidated */
  int64_t log_id;        /* last known */
  int64_t expires_at_us; /* applies while the broker is not listening */
  uint64_t round_robin;
  UT_hash_handle hh;
  UT_hash_handle by_log; /* entries that have a log_id */
};

/* The load of one name. At most one query per name is in flight. */
struct loading {
  char *name;
  struct topic_load *in_flight;                /* served by the query in flight */
  struct topic_load *waiting;                  /* for the next query */
  bool is_changed;                             /* invalidated since the query was sent */
  struct loading *prev_planned, *next_planned; /* in `planned`, then in a batch */
  UT_hash_handle hh;
};

/* One query for all names that were planned in the same loop iteration. */
struct load_batch {
  struct control_call call;
  struct topics *topics;
  struct loading *members; /* in the order of the arrays */
  struct db_array names, log_ids;
};

struct topics {
  struct topics_options options;
  struct cached *cached;
  struct cached *cached_by_log;
  bool listening;
  uint64_t generation;
  struct loading *loading;
  struct loading *planned; /* sent at the end of the loop iteration */
  struct deferred deferred;
};

/* ------------------------------------------------------------------ statements */

CONTROL_STATEMENT(topic_delete, .base.sql = "SELECT pgcursus_internal.delete_topic($1,$2)",
                  .base.types = {DB_TEXT, DB_BOOL}, .isolation = CONTROL_READ_COMMITTED,
                  .audit = {"delete_topic", "topic", 1});
CONTROL_STATEMENT(topic_describe,
                  .base.sql = "SELECT " TOPIC_DESCRIBE_COLUMNS
                              " FROM pgcursus_internal.describe_topic($1,$2)",
                  .base.types = {DB_TEXT, DB_INT4}, .is_read_only = true);
CONTROL_STATEMENT(
    topic_list,
    .base.sql =
        "SELECT topic, auth_policy, read_acl, log_id, partition_count, revision,"
        " write_acl, leader_epochs, replication_factor, preferred_leaders, replica_assignments,"
        " salted_log_id, source_policy, min_in_sync_replicas FROM pgcursus_internal.list_topics()",
    .is_read_only = true);
static CONTROL_STATEMENT(
    topic_definitions,
    .base.sql = TOPIC_SELECT(", f.ordinal",
                             "pgcursus_internal.find_topics($1, $2) f,"
                             " pgcursus_internal.topic_definition(f.name)") " ORDER BY f.ordinal",
    .base.types = {DB_TEXT_ARRAY, DB_INT8_ARRAY}, .is_read_only = true);

/* Prefixes a log id that is used instead of a name. No topic name starts with it. */
#define LOG_MARK '#'

/* ------------------------------------------------------------------ one topic */

static char *copy_text(const PGresult *rows, int row, int column) {
  return memory_copy_slice(db_get_bytes(rows, row, column));
}

static struct topic *source_from_policy(struct slice array) {
  if (array.length == 0) return NULL;
  struct cursor fields;
  db_array_open(&fields, array);
  struct topic *source = memory_allocate_zeroed(1, sizeof *source);
  source->references = 1;
  source->name = memory_copy_slice(db_array_next(&fields));
  source->auth_policy = memory_copy_slice(db_array_next(&fields));
  source->read_acl = memory_copy_slice(db_array_next(&fields));
  return source;
}

/* Reads the columns that only TOPIC_SELECT has. */
static void topic_read_rules(struct topic *topic, const PGresult *rows, int row) {
#define GET(type, name) db_get_##type(rows, row, PQfnumber(rows, name))
  topic->max_batch_bytes = GET(int4, "max_batch_bytes");
  topic->max_ahead_ms = GET(int8, "max_ahead_ms");
  topic->max_behind_ms = GET(int8, "max_behind_ms");
  topic->max_record_bytes = GET(int4, "max_record_bytes");
  topic->stamps_on_append = GET(bool, "stamps_on_append");
  int32_t codec = GET(int4, "codec");
  topic->sets_compression = codec >= 0;
  topic->compression.codec = codec >= 0 ? (enum compression)codec : COMPRESSION_NONE;
  topic->compression.level = GET(int4, "level");
  topic->is_packed = GET(bool, "is_packed");
  topic->is_tiered = GET(bool, "is_tiered");
  buffer_append_slice(&topic->preferred, GET(bytes, "preferred_leaders"));
  buffer_append_slice(&topic->leader_epochs, GET(bytes, "leader_epochs"));
  buffer_append_slice(&topic->assignments, GET(bytes, "replica_assignments"));
#undef GET
}

struct topic *topic_from_row(const PGresult *rows, int row) {
  struct topic *topic = memory_allocate_zeroed(1, sizeof *topic);
  topic->references = 1;
  topic->name = copy_text(rows, row, TOPIC_NAME);
  topic->log_id = db_get_int8(rows, row, TOPIC_LOG_ID);
  topic->salted_log_id = db_get_int8(rows, row, TOPIC_SALTED_LOG_ID);
  topic->partition_count = db_get_int4(rows, row, TOPIC_PARTITION_COUNT);
  topic->replication_factor = db_get_int4(rows, row, TOPIC_REPLICATION_FACTOR);
  topic->idempotent = db_get_bool(rows, row, TOPIC_IDEMPOTENT);
  topic->event_sourcing = db_get_bool(rows, row, TOPIC_EVENT_SOURCING);
  topic->aggregate_replay = db_get_bool(rows, row, TOPIC_AGGREGATE_REPLAY);
  topic->min_in_sync_replicas = db_get_int4(rows, row, TOPIC_MIN_IN_SYNC_REPLICAS);
  topic->cleanup_policy = copy_text(rows, row, TOPIC_CLEANUP_POLICY);
  topic->retention_hours = db_get_int8(rows, row, TOPIC_RETENTION_HOURS);
  topic->retention_bytes = db_get_int8(rows, row, TOPIC_RETENTION_BYTES);
  topic->partitioner = copy_text(rows, row, TOPIC_PARTITIONER);
  topic->auth_policy = copy_text(rows, row, TOPIC_AUTH_POLICY);
  topic->read_acl = copy_text(rows, row, TOPIC_READ_ACL);
  topic->write_acl = copy_text(rows, row, TOPIC_WRITE_ACL);
  topic->source = source_from_policy(db_get_bytes(rows, row, TOPIC_SOURCE_POLICY));
  topic->revision = db_get_int8(rows, row, TOPIC_REVISION);
  topic->lifecycle_epoch = db_get_int8(rows, row, TOPIC_LIFECYCLE_EPOCH);
  topic->instance_id = copy_text(rows, row, TOPIC_INSTANCE_ID);
  if (PQfnumber(rows, "leader_epochs") >= 0) topic_read_rules(topic, rows, row);
  topic->partitions_by_murmur2 = strcmp(topic->partitioner, "murmur2") == 0;
  topic->partitions_by_key =
      topic->partitions_by_murmur2 || strcmp(topic->partitioner, "hash_key") == 0;
  return topic;
}

struct topic *topic_from_list_row(const PGresult *rows, int row) {
  struct topic *topic = memory_allocate_zeroed(1, sizeof *topic);
  topic->references = 1;
  topic->name = copy_text(rows, row, TOPIC_LIST_NAME);
  topic->auth_policy = copy_text(rows, row, TOPIC_LIST_AUTH_POLICY);
  topic->read_acl = copy_text(rows, row, TOPIC_LIST_READ_ACL);
  topic->write_acl = copy_text(rows, row, TOPIC_LIST_WRITE_ACL);
  topic->source = source_from_policy(db_get_bytes(rows, row, TOPIC_LIST_SOURCE_POLICY));
  topic->log_id = db_get_int8(rows, row, TOPIC_LIST_LOG_ID);
  topic->salted_log_id = db_get_int8(rows, row, TOPIC_LIST_SALTED_LOG_ID);
  topic->partition_count = db_get_int4(rows, row, TOPIC_LIST_PARTITION_COUNT);
  topic->revision = db_get_int8(rows, row, TOPIC_LIST_REVISION);
  buffer_append_slice(&topic->leader_epochs, db_get_bytes(rows, row, TOPIC_LIST_LEADER_EPOCHS));
  topic->replication_factor = db_get_int4(rows, row, TOPIC_LIST_REPLICATION_FACTOR);
  topic->min_in_sync_replicas = db_get_int4(rows, row, TOPIC_LIST_MIN_IN_SYNC_REPLICAS);
  buffer_append_slice(&topic->preferred, db_get_bytes(rows, row, TOPIC_LIST_PREFERRED_BROKERS));
  buffer_append_slice(&topic->assignments, db_get_bytes(rows, row, TOPIC_LIST_ASSIGNMENTS));
  return topic;
}

struct topic *topic_retain(struct topic *topic) {
  topic->references++;
  return topic;
}

void topic_release(struct topic *topic) {
  if (topic == NULL || --topic->references > 0) return;
  free(topic->name);
  free(topic->cleanup_policy);
  free(topic->partitioner);
  free(topic->auth_policy);
  free(topic->read_acl);
  free(topic->write_acl);
  free(topic->instance_id);
  topic_release(topic->source);
  buffer_release(&topic->preferred);
  buffer_release(&topic->leader_epochs);
  buffer_release(&topic->assignments);
  free(topic);
}

struct slice topic_preferred_broker(const struct topic *topic, int32_t partition) {
  struct cursor brokers;
  struct slice broker = slice_of(NULL, 0);
  uint32_t count = db_array_open(&brokers, buffer_slice(&topic->preferred));
  if (partition < 0 || (uint32_t)partition >= count) return broker;
  for (int32_t i = 0; i <= partition; i++) broker = db_array_next(&brokers);
  return broker;
}

int32_t topic_leader_epoch(const struct topic *topic, int32_t partition) {
  struct cursor epochs;
  uint32_t count = db_array_open(&epochs, buffer_slice(&topic->leader_epochs));
  if (partition < 0 || (uint32_t)partition >= count) return 0;
  cursor_take(&epochs, (size_t)partition * 8); /* a length and a value for each element */
  return db_array_next_int4(&epochs);
}

struct replica_list topic_assigned_replicas(const struct topic *topic, int32_t partition) {
  struct replica_list list = {0};
  struct cursor ids;
  uint32_t count = db_array_open(&ids, buffer_slice(&topic->assignments));
  if (count == 0 || partition < 0) return list;
  size_t width = (size_t)db_array_next_int4(&ids);
  if ((size_t)partition * width >= count - 1) return list;
  cursor_take(&ids, (size_t)partition * width * 8); /* a length and a value for each element */
  for (size_t i = 0; i < width && i < TOPIC_MAX_REPLICAS; i++) {
    int32_t id = db_array_next_int4(&ids);
    if (id != 0) list.ids[list.count++] = id;
  }
  return list;
}

/* ------------------------------------------------------------------ policy */

static bool list_contains(const char *list, const char *name) {
  for (struct slice rest = slice_text(list), item; text_take_item(&rest, ',', &item);) {
    if (slice_equals_text(item, name)) return true;
  }
  return false;
}

bool topic_policy_allows(const char *auth_policy, const char *acl, enum topic_operation operation,
                         const char *principal) {
  if (strcmp(auth_policy, "open") == 0) return true;
  if (strcmp(auth_policy, "deny_write") == 0) return operation == TOPIC_READ_ACCESS;
  if (strcmp(auth_policy, "deny_read") == 0) return operation == TOPIC_WRITE_ACCESS;
  if (principal == NULL) return false;
  return list_contains(acl, principal) || list_contains(acl, "*");
}

bool topic_allows(const struct topic *topic, enum topic_operation operation,
                  const char *principal) {
  const char *acl = operation == TOPIC_READ_ACCESS ? topic->read_acl : topic->write_acl;
  return topic_policy_allows(topic->auth_policy, acl, operation, principal);
}

int64_t topic_effective_min_in_sync(const struct topic *topic, int64_t broker_minimum) {
  int64_t minimum = topic->min_in_sync_replicas ? topic->min_in_sync_replicas : broker_minimum;
  return minimum < 1 ? 1 : minimum;
}

/* ------------------------------------------------------------------ the cache */

static struct loading *find_loading(const struct topics *topics, struct slice name) {
  struct loading *loading;
  HASH_FIND(hh, topics->loading, name.data, name.length, loading);
  return loading;
}

/* A load by log id could return any topic, so it is always marked as changed. */
static void mark_changed(struct topics *topics, struct slice name) {
  struct loading *loading, *next;
  HASH_ITER(hh, topics->loading, loading, next) {
    if (loading->name[0] == LOG_MARK || slice_equals_text(name, loading->name)) {
      loading->is_changed = true;
    }
  }
}

static void mark_all_changed(struct topics *topics) {
  struct loading *loading, *next;
  HASH_ITER(hh, topics->loading, loading, next) loading->is_changed = true;
}

static struct cached *find_cached(struct topics *topics, struct slice name) {
  if (name.length == 0) return NULL;
  struct cached *cached;
  HASH_FIND(hh, topics->cached, name.data, name.length, cached);
  return cached;
}

static struct cached *find_cached_log(struct topics *topics, int64_t log_id) {
  struct cached *cached;
  HASH_FIND(by_log, topics->cached_by_log, &log_id, sizeof log_id, cached);
  return cached;
}

static struct topic *unexpired_topic(const struct topics *topics, const struct cached *cached) {
  if (cached == NULL) return NULL;
  return topics->listening || clock_monotonic_us() < cached->expires_at_us ? cached->topic : NULL;
}

struct topic *topics_find(struct topics *topics, struct slice name) {
  return unexpired_topic(topics, find_cached(topics, name));
}

struct topic *topics_find_log(struct topics *topics, int64_t log_id) {
  return unexpired_topic(topics, find_cached_log(topics, log_id));
}

struct topic *topics_find_last_known(struct topics *topics, struct slice name) {
  const struct cached *cached = find_cached(topics, name);
  return cached ? cached->topic : NULL;
}

struct topic *topics_find_last_known_log(struct topics *topics, int64_t log_id) {
  const struct cached *cached = find_cached_log(topics, log_id);
  return cached ? cached->topic : NULL;
}

static void set_log(struct topics *topics, struct cached *cached, int64_t log_id) {
  if (cached->log_id == log_id) return;
  if (cached->log_id) HASH_DELETE(by_log, topics->cached_by_log, cached);
  cached->log_id = log_id;
  if (log_id) HASH_ADD(by_log, topics->cached_by_log, log_id, sizeof log_id, cached);
}

static struct cached *find_or_add(struct topics *topics, const struct topic *topic) {
  struct slice name = slice_text(topic->name);
  struct cached *cached = find_cached(topics, name);
  if (cached) return cached;
  cached = memory_allocate_zeroed(1, sizeof *cached);
  cached->name = memory_copy_text(topic->name);
  HASH_ADD_KEYPTR(hh, topics->cached, cached->name, name.length, cached);
  return cached;
}

void topics_put(struct topics *topics, struct topic *topic) {
  struct cached *cached = find_or_add(topics, topic);
  /* An older revision must not replace a newer one. An expired one may be lost in a failover. */
  const struct topic *known = unexpired_topic(topics, cached);
  if (known && known->log_id == topic->log_id && known->revision > topic->revision) return;
  if (cached->topic && cached->topic->revision != topic->revision) topics->generation++;
  topic_retain(topic);
  topic_release(cached->topic);
  cached->topic = topic;
  set_log(topics, cached, topic->log_id);
  cached->expires_at_us = clock_monotonic_us() + TRUST_WITHOUT_LISTENING_US;
}

uint64_t topics_generation(const struct topics *topics) {
  return topics->generation;
}

int64_t topics_forget(struct topics *topics, struct slice name) {
  topics->generation++;
  mark_changed(topics, name);
  struct cached *cached = find_cached(topics, name);
  if (cached == NULL) return 0;
  topic_release(cached->topic);
  cached->topic = NULL;
  return cached->log_id;
}

void topics_forget_all(struct topics *topics) {
  topics->generation++;
  mark_all_changed(topics);
  struct cached *cached, *next;
  HASH_ITER(hh, topics->cached, cached, next) {
    topic_release(cached->topic);
    cached->topic = NULL;
  }
}

/* Unlike invalidation, this removes the entry, so that deleted topics use no memory. */
static void drop_entry(struct topics *topics, struct slice name) {
  struct cached *cached = find_cached(topics, name);
  if (cached == NULL) return;
  set_log(topics, cached, 0);
  HASH_DEL(topics->cached, cached);
  topic_release(cached->topic);
  free(cached->name);
  free(cached);
}

static void expire_all(struct topics *topics) {
  topics->generation++;
  mark_all_changed(topics);
  struct cached *cached, *next;
  HASH_ITER(hh, topics->cached, cached, next) cached->expires_at_us = 0;
}

/* In either case, notifications may have been missed. */
void topics_set_listening(struct topics *topics, bool listening) {
  topics->listening = listening;
  if (listening) {
    topics_forget_all(topics);
  } else {
    expire_all(topics);
  }
}

int32_t topic_partition_of_key(const struct topic *topic, struct slice key) {
  uint32_t count = (uint32_t)topic->partition_count;
  if (topic->partitions_by_murmur2 && key.data) return (int32_t)(hash_murmur2(key) % count);
  return topic->partitions_by_key && key.length ? (int32_t)(hash_fnv1a64(key) % count) : -1;
}

int32_t topics_next_partition(struct topics *topics, const struct topic *topic) {
  struct cached *cached = find_or_add(topics, topic);
  return (int32_t)(cached->round_robin++ % (uint64_t)topic->partition_count);
}

/* ------------------------------------------------------------------ loading */

static void free_loading(struct loading *loading) {
  free(loading->name);
  free(loading);
}

/* Defers the query to the end of the loop iteration, so that more callers can share it. */
static void plan(struct topics *topics, struct loading *loading) {
  DL_APPEND2(topics->planned, loading, prev_planned, next_planned);
  deferred_schedule(&topics->deferred);
}

static void complete_all(struct topic_load *loads, enum control_status status, struct topic *topic,
                         const char *reason) {
  struct topic_load *load, *next;
  DL_FOREACH_SAFE(loads, load, next) load->on_done(load, status, topic, reason);
}

/* Returns the loads whose deadline has passed and requeues the others. The query ran with the
 * earliest deadline among them. */
static struct topic_load *take_expired(struct loading *loading, struct topic_load *loads) {
  int64_t now = clock_monotonic_us();
  struct topic_load *load, *next, *expired = NULL;
  DL_FOREACH_SAFE(loads, load, next) {
    DL_DELETE(loads, load);
    if (load->deadline_us > now) {
      DL_APPEND(loading->waiting, load);
    } else {
      DL_APPEND(expired, load);
    }
  }
  return expired;
}

/* Loads submitted after the query was sent need a new query, unless this one failed. `row` is -1
 * if the topic was not found. */
static void finish_loading(struct topics *topics, struct loading *loading,
                           const struct control_result *result, int row) {
  struct topic_load *loads = loading->in_flight;
  struct topic *topic = NULL;
  loading->in_flight = NULL;
  if (result->status == CONTROL_TIMED_OUT) {
    loads = take_expired(loading, loads);
  } else if (result->status != CONTROL_OK) {
    DL_CONCAT(loads, loading->waiting);
    loading->waiting = NULL;
  } else if (row < 0) {
    drop_entry(topics, slice_text(loading->name));
  } else {
    topic = topic_from_row(result->rows, row);
    /* If a change was notified during the query, the result may already be stale. Its log id is
     * still needed, to wake the waiting readers at the next change. */
    struct cached *cached = find_or_add(topics, topic);
    if (!loading->is_changed) topics_put(topics, topic);
    if (cached->topic == NULL) set_log(topics, cached, topic->log_id);
  }
  bool is_over = loading->waiting == NULL;
  if (is_over) {
    HASH_DEL(topics->loading, loading);
  } else {
    plan(topics, loading);
  }
  complete_all(loads, result->status, topic, result->code);
  topic_release(topic);
  if (is_over) free_loading(loading);
}

static void on_loaded(struct control_call *call, const struct control_result *result) {
  struct load_batch *batch = container_of(call, struct load_batch, call);
  const PGresult *rows = result->rows;
  int row = 0, row_count = result->status == CONTROL_OK ? PQntuples(rows) : 0;
  int64_t ordinal = 1;
  struct loading *loading, *next;
  DL_FOREACH_SAFE2(batch->members, loading, next, next_planned) {
    bool is_found = row < row_count && db_get_int8(rows, row, TOPIC_MORE_COLUMNS) == ordinal;
    finish_loading(batch->topics, loading, result, is_found ? row++ : -1);
    ordinal++;
  }
  db_array_release(&batch->names);
  db_array_release(&batch->log_ids);
  free(batch);
}

static void add_to_batch(struct load_batch *batch, struct loading *loading) {
  struct slice name = slice_text(loading->name);
  loading->in_flight = loading->waiting;
  loading->waiting = NULL;
  loading->is_changed = false;
  if (loading->name[0] == LOG_MARK) {
    db_array_add_null(&batch->names);
    db_array_add_int8(&batch->log_ids, strtoll(loading->name + 1, NULL, 10));
  } else {
    /* Invalid text would fail the query for all names. */
    db_array_add_bytes(&batch->names, text_is_utf8(name) ? name : slice_text(""));
    db_array_add_null(&batch->log_ids);
  }
  const struct topic_load *load;
  DL_FOREACH(loading->in_flight, load) {
    if (load->deadline_us < batch->call.deadline_us) batch->call.deadline_us = load->deadline_us;
  }
}

static void send_planned(void *owner) {
  struct topics *topics = owner;
  struct load_batch *batch = memory_allocate_zeroed(1, sizeof *batch);
  batch->call = (struct control_call){
      .statement = &topic_definitions, .deadline_us = INT64_MAX, .on_done = on_loaded};
  batch->topics = topics;
  batch->members = topics->planned;
  topics->planned = NULL;
  db_array_begin(&batch->names, DB_TEXT);
  db_array_begin(&batch->log_ids, DB_INT8);
  struct loading *loading;
  DL_FOREACH2(batch->members, loading, next_planned) add_to_batch(batch, loading);
  control_submit(topics->options.control, &batch->call,
                 DB_VALUES(db_text(buffer_slice(&batch->names.bytes)),
                           db_text(buffer_slice(&batch->log_ids.bytes))));
}

void topics_load(struct topics *topics, struct topic_load *load, struct slice name) {
  struct loading *loading = find_loading(topics, name);
  if (loading == NULL) {
    loading = memory_allocate_zeroed(1, sizeof *loading);
    loading->name = memory_copy_slice(name);
    HASH_ADD_KEYPTR(hh, topics->loading, loading->name, name.length, loading);
    plan(topics, loading);
  }
  DL_APPEND(loading->waiting, load);
}

void topics_load_log(struct topics *topics, struct topic_load *load, int64_t log_id) {
  char name[24];
  snprintf(name, sizeof name, "%c%lld", LOG_MARK, (long long)log_id);
  topics_load(topics, load, slice_text(name));
}

/* ------------------------------------------------------------------ lifecycle */

struct topics *topics_create(const struct topics_options *options) {
  struct topics *topics = memory_allocate_zeroed(1, sizeof *topics);
  topics->options = *options;
  deferred_init(&topics->deferred, options->loop, send_planned, topics);
  return topics;
}

/* Queries in flight were already completed when `control` was closed. */
static void end_loading(struct topics *topics) {
  deferred_stop(&topics->deferred);
  struct loading *loading, *next;
  HASH_ITER(hh, topics->loading, loading, next) {
    HASH_DEL(topics->loading, loading);
    complete_all(loading->waiting, CONTROL_UNAVAILABLE, NULL, "the broker is shutting down");
    free_loading(loading);
  }
}

void topics_free(struct topics *topics) {
  if (topics == NULL) return;
  end_loading(topics);
  struct cached *cached, *next;
  HASH_ITER(hh, topics->cached, cached, next) {
    set_log(topics, cached, 0);
    HASH_DEL(topics->cached, cached);
    topic_release(cached->topic);
    free(cached->name);
    free(cached);
  }
  free(topics);
}
