#include "auth/broker_limits.h"

#include <string.h>
#include "base/report.h"
#include "base/reservation.h"
#include "base/text_json.h"
#include "config/config.h"
#include "db/error_code.h"

static CONTROL_STATEMENT(store_broker_limits,
                         .base.sql =
                             "SELECT pgcursus_internal.store_broker_limits(s ->> 0, s -> 1), "
                             "pgcursus_internal.store_topic_defaults(s -> 2) "
                             "FROM CAST($1::text AS jsonb) s",
                         .base.types = {DB_TEXT}, .isolation = CONTROL_READ_COMMITTED,
                         .is_repeatable = true, .skips_standby = true);

static void on_stored(struct table_cache *table, const PGresult *rows) {
  (void)rows;
  container_of(table, struct broker_limits, table)->is_settled = true;
}

void broker_limits_store(struct broker_limits *limits, struct ev_loop *loop,
                         struct control *control, const struct config *config,
                         const char *broker_id) {
  buffer_append_u8(&limits->json, '[');
  text_append_json_string(&limits->json, slice_text(broker_id));
  buffer_append_format(
      &limits->json,
      ",{\"max_topics\":%lld,\"max_partitions\":%lld,\"max_groups_per_principal\":%lld,"
      "\"max_group_members\":%lld,\"max_transactional_ids_per_principal\":%lld,"
      "\"max_delayed_records_per_topic\":%lld,\"max_schedules\":%lld,"
      "\"max_subjects_per_principal\":%lld,\"max_topics_per_principal\":%lld,"
      "\"max_subject_versions\":%lld,\"max_storage_bytes\":%lld,\"storage_copies\":%lld}",
      (long long)config->max_topics, (long long)config->max_partitions,
      (long long)config->max_groups_per_principal, (long long)config->max_group_members,
      (long long)config->max_transactional_ids_per_principal,
      (long long)config->max_delayed_records_per_topic, (long long)config->max_schedules,
      (long long)config->max_subjects_per_principal, (long long)config->max_topics_per_principal,
      (long long)config->max_subject_versions, (long long)config->max_storage_bytes,
      (long long)config->storage_copies);
  buffer_append_format(
      &limits->json,
      ",{\"partitions\":%lld,\"replication_factor\":%lld,\"cleanup_policy\":\"%s\","
      "\"max_batch_bytes\":%lld,\"min_in_sync_replicas\":%lld}]",
      (long long)config->default_partitions, (long long)config->default_replication_factor,
      config->log_cleanup_policy, (long long)config->message_max_bytes,
      (long long)config->min_insync_replicas);
  limits->table = (struct table_cache){.loop = loop,
                                       .control = control,
                                       .statement = &store_broker_limits,
                                       .value = db_text(buffer_slice(&limits->json)),
                                       .on_read = on_stored};
  table_cache_set_listening(&limits->table, true); /* runs the statement once, without polling */
}

void broker_limits_stop(struct broker_limits *limits) {
  if (limits->table.loop) table_cache_stop(&limits->table);
}

void broker_limits_release(struct broker_limits *limits) {
  buffer_release(&limits->json);
}

void broker_limits_report(const struct control_result *result, struct arena *arena) {
  if (result->status != CONTROL_REJECTED || !strstr(result->detail, "\"limit\"")) return;
  const struct db_error error = db_error_parse(result->code, result->detail, arena);
  const char *limit = (const char *)db_error_field(&error, "limit").data;
  if (limit) limit_report(limit, (const char *)db_error_field(&error, "reason").data);
}
