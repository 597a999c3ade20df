#include "server/save_topic.h"

#include "db/control.h"
#include "topic/topics.h"

#define SAVE_TOPIC(operation)                                                                      \
  .base.sql = TOPIC_SELECT(                                                                        \
      "",                                                                                          \
      "pgcursus_internal.save_topic($1, $2,"                                                       \
      " _settings => jsonb_build_object('partitions', $3, 'replication_factor', $4) || $5::jsonb," \
      " _configs => $6::jsonb, _defaults => $7::jsonb, _assignments => $8::jsonb,"                 \
      " _keeps_unknown => $9, _validate_only => $10, _force => $11, _needs_copies => $12)"),       \
  .base.types = {DB_TEXT, DB_TEXT, DB_INT4, DB_INT4, DB_TEXT, DB_TEXT,                             \
                 DB_TEXT, DB_TEXT, DB_BOOL, DB_BOOL, DB_BOOL, DB_BOOL},                            \
  .audit = {operation, "topic", 1}

static CONTROL_STATEMENT(topic_create, SAVE_TOPIC("create_topic"));
static CONTROL_STATEMENT(topic_alter, SAVE_TOPIC("alter_topic"));
static CONTROL_STATEMENT(topic_alter_configs, SAVE_TOPIC("alter_topic_configs"));
static CONTROL_STATEMENT(topic_upsert, SAVE_TOPIC("create_topic"), .is_repeatable = true);
static CONTROL_STATEMENT(
    topic_add_partitions,
    .base.sql = "SELECT pgcursus_internal.add_partitions($1, $2, $3, $4::jsonb, $5::jsonb, $6)",
    .base.types = {DB_TEXT, DB_INT4, DB_BOOL, DB_TEXT, DB_TEXT, DB_BOOL},
    .audit = {"add_partitions", "topic", 1});

static struct db_value object_or_empty(struct slice object) {
  return db_text(object.data ? object : slice_text("{}"));
}

struct db_value save_topic_defaults(struct request *request, const struct topic_change *change) {
  const struct config *config = request->config;
  return db_text(slice_text(
      arena_format(&request->arena,
                   "{\"partitions\":%lld,\"replication_factor\":%lld,\"cleanup_policy\":\"%s\","
                   "\"partitioner\":\"%s\","
                   "\"max_topics\":%lld,\"max_partitions_per_topic\":%lld,\"max_partitions\":%lld}",
                   (long long)(change->default_partitions ? change->default_partitions
                                                          : config->default_partitions),
                   (long long)config->default_replication_factor, config->log_cleanup_policy,
                   change->default_partitioner ? change->default_partitioner : "murmur2",
                   (long long)config->max_topics, (long long)config->max_partitions_per_topic,
                   (long long)config->max_partitions)));
}

static const struct control_statement *statement_of(const struct topic_change *change) {
  if (change->mode == TOPIC_CREATE) return &topic_create;
  if (change->mode == TOPIC_UPSERT || change->mode == TOPIC_ENSURE) return &topic_upsert;
  return change->settings.data ? &topic_alter : &topic_alter_configs;
}

void save_topic(struct request *request, const struct topic_change *change,
                request_callback on_done) {
  static const char *const modes[] = {"create", "alter", "replace", "upsert", "ensure"};
  request_query(request, statement_of(change),
                DB_VALUES(db_text(change->name), db_text(slice_text(modes[change->mode])),
                          db_number_if(change->partitions > 0, change->partitions),
                          db_number_if(change->replication_factor > 0, change->replication_factor),
                          object_or_empty(change->settings), object_or_empty(change->configs),
                          save_topic_defaults(request, change), db_text(change->assignments),
                          db_number(change->keeps_unknown), db_number(change->validate_only),
                          db_number(change->force), db_number(change->needs_copies)),
                on_done);
}

void add_partitions(struct request *request, const struct topic_change *change,
                    request_callback on_done) {
  request_query(request, &topic_add_partitions,
                DB_VALUES(db_text(change->name), db_number(change->partitions),
                          db_number(change->validate_only), save_topic_defaults(request, change),
                          db_text(change->assignments), db_number(change->forces_unless_mirrored)),
                on_done);
}
