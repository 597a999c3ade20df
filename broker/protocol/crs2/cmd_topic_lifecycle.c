/* CREATE, ALTER_TOPIC_CONFIG, DELETE and TRUNCATE (CRS2 command specification, part 1, sections 2.1
 * to 2.4). Checks beyond single fields are done by the SQL functions. */
#include <string.h>

#include "db/array.h"
#include "db/control.h"
#include "protocol/crs2/call.h"
#include "protocol/crs2/crs2.h"
#include "protocol/crs2/handlers.h"
#include "topic/topics.h"

/* Invalidates the cached topic whatever the outcome. The result is not cached either, since a
 * concurrent change may already have superseded it. */
static void topic_on_changed(struct request *request, const struct control_result *result) {
  topics_forget(request->front_end->topics, ((struct call *)request)->arguments.topic);
  call_on_result(request, result);
}

static void topic_change(struct call *call, const struct control_statement *statement,
                         void (*on_rows)(struct call *call, const PGresult *rows),
                         const struct db_value *values) {
  call->on_rows = on_rows;
  request_query(&call->request, statement, values, topic_on_changed);
}

/* ------------------------------------------------------------------ CREATE */

/* Converts to a text array. An omitted field is NULL, which keeps an existing topic's value. */
static struct db_value list_value(struct call *call, struct slice csv) {
  struct db_array array = {0};
  if (csv.data == NULL) return DB_NULL;
  db_array_begin(&array, DB_TEXT);
  for (size_t start = 0; start < csv.length;) {
    const uint8_t *comma = memchr(csv.data + start, ',', csv.length - start);
    size_t end = comma ? (size_t)(comma - csv.data) : csv.length;
    db_array_add_bytes(&array, slice_of(csv.data + start, end - start));
    start = end + 1;
  }
  return db_text(db_array_keep(&array, &call->arena));
}

static struct db_value number(int64_t given) {
  return db_number_if(given != ABSENT, given);
}

static void respond_create(struct call *call, const PGresult *rows) {
  struct topic *topic = topic_from_row(rows, 0);
  int64_t effective = topic_effective_min_in_sync(topic, call->crs2->config->min_insync_replicas);
  const char *own = topic->min_in_sync_replicas
                        ? arena_format(&call->arena, "%d", topic->min_in_sync_replicas)
                        : "default";
  call_reply_format(
      call,
      "OK topic=%s partitions=%d cleanup_policy=%s partitioner=%s auth_policy=%s read_acl=%s "
      "write_acl=%s retention_hours=%lld retention_bytes=%lld revision=%lld replication_factor=%d "
      "idempotent=%s event_sourcing=%s lifecycle_epoch=%lld min_in_sync_replicas=%s "
      "effective_min_in_sync_replicas=%lld%s",
      topic->name, topic->partition_count, topic->cleanup_policy, topic->partitioner,
      topic->auth_policy, topic->read_acl, topic->write_acl, (long long)topic->retention_hours,
      (long long)topic->retention_bytes, (long long)topic->revision, topic->replication_factor,
      topic->idempotent ? "true" : "false", topic->event_sourcing ? "true" : "false",
      (long long)topic->lifecycle_epoch, own, (long long)effective,
      topic->aggregate_replay ? " aggregate_replay=true" : "");
  topic_release(topic);
}

void handle_create(struct call *call) {
  const struct arguments *given = &call->arguments;
  const struct config *config = call->config;
  topic_change(
      call, &topic_create, respond_create,
      DB_VALUES(db_text(given->topic), number(given->partitions), number(given->replication_factor),
                number(given->idempotent), number(given->event_sourcing),
                number(given->aggregate_replay), number(given->min_in_sync_replicas),
                db_text(given->cleanup_policy), number(given->retention_hours),
                number(given->retention_bytes), db_text(given->partitioner),
                db_text(given->auth_policy), list_value(call, given->read_acl),
                list_value(call, given->write_acl), db_number(config->default_replication_factor),
                db_text(slice_text(config->log_cleanup_policy)), db_number(config->max_topics),
                db_number(config->max_partitions_per_topic), db_number(config->max_partitions)));
}

/* ------------------------------------------------------------------ ALTER_TOPIC_CONFIG */

static void respond_alter(struct call *call, const PGresult *rows) {
  struct topic *topic = topic_from_row(rows, 0);
  int64_t effective = topic_effective_min_in_sync(topic, call->crs2->config->min_insync_replicas);
  if (topic->min_in_sync_replicas) {
    call_reply_format(call,
                      "OK topic=%s min_in_sync_replicas=%d effective_min_in_sync_replicas=%lld",
                      topic->name, topic->min_in_sync_replicas, (long long)effective);
  } else {
    call_reply_format(
        call, "OK topic=%s min_in_sync_replicas=default effective_min_in_sync_replicas=%lld",
        topic->name, (long long)effective);
  }
  topic_release(topic);
}

void handle_alter_topic_config(struct call *call) {
  const struct arguments *given = &call->arguments; /* ABSENT resets the minimum */
  topic_change(call, &topic_alter, respond_alter,
               DB_VALUES(db_text(given->topic), number(given->min_in_sync_replicas)));
}

/* ------------------------------------------------------------------ DELETE */

static void respond_delete(struct call *call, const PGresult *rows) {
  call_reply_format(call, "OK topic=%.*s deleted=%s", SLICE_PRINT(call->arguments.topic),
                    db_get_bool(rows, 0, 0) ? "true" : "false");
}

void handle_delete(struct call *call) {
  const struct arguments *given = &call->arguments;
  topic_change(call, &topic_delete, respond_delete,
               DB_VALUES(db_text(given->topic), db_number(given->if_exists)));
}

/* ------------------------------------------------------------------ TRUNCATE */

static void respond_truncate(struct call *call, const PGresult *rows) {
  struct topic *topic = topic_from_row(rows, 0);
  call_reply_format(call,
                    "OK topic=%s truncated=true revision=%lld lifecycle_epoch=%lld leo=0 hwm=0",
                    topic->name, (long long)topic->revision, (long long)topic->lifecycle_epoch);
  topic_release(topic);
}

void handle_truncate(struct call *call) {
  const struct arguments *given = &call->arguments;
  /* Passed as text, because it may exceed a bigint. */
  const char *revision =
      arena_format(&call->arena, "%llu", (unsigned long long)given->expected_revision);
  topic_change(call, &topic_truncate, respond_truncate,
               DB_VALUES(db_text(given->topic), db_text(slice_text(revision))));
}
