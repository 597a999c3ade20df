#include "admin/broker_settings.h"

#include <string.h>

#include "config/config.h"
#include "net/endpoint.h"
#include "server/brokers.h"

static const struct known_setting {
  const char *own_name, *name;
  enum topic_config_type type;
} known_settings[] = {
    {"auto_create_topics", "auto.create.topics.enable", TOPIC_CONFIG_BOOLEAN},
    {"default_partitions", "num.partitions", TOPIC_CONFIG_INT},
    {"default_replication_factor", "default.replication.factor", TOPIC_CONFIG_INT},
    {"min_insync_replicas", "min.insync.replicas", TOPIC_CONFIG_INT},
    {"max_client_connections", "max.connections", TOPIC_CONFIG_INT},
    {"connections_max_reauth_ms", "connections.max.reauth.ms", TOPIC_CONFIG_LONG},
    {"log_cleanup_policy", "log.cleanup.policy", TOPIC_CONFIG_LIST},
    {"log_retention_hours", "log.retention.hours", TOPIC_CONFIG_INT},
    {"log_retention_bytes", "log.retention.bytes", TOPIC_CONFIG_LONG},
    {"log_retention_check_interval_ms", "log.retention.check.interval.ms", TOPIC_CONFIG_LONG},
    {"log_min_cleanable_dirty_ratio", "log.cleaner.min.cleanable.ratio", TOPIC_CONFIG_DOUBLE},
    {"log_segment_bytes", "log.segment.bytes", TOPIC_CONFIG_LONG},
    {"log_segment_roll_ms", "log.roll.ms", TOPIC_CONFIG_LONG},
    {"transaction_max_timeout_ms", "transaction.max.timeout.ms", TOPIC_CONFIG_INT},
    {"transactional_id_expiration_ms", "transactional.id.expiration.ms", TOPIC_CONFIG_LONG},
    {"group_initial_rebalance_delay_ms", "group.initial.rebalance.delay.ms", TOPIC_CONFIG_INT},
};

static struct broker_setting name_setting(const struct config_view *view) {
  struct broker_setting setting = {.name = view->name,
                                   .value = view->text,
                                   .type = TOPIC_CONFIG_STRING,
                                   .is_default = view->is_default,
                                   .documentation = view->help};
  for (size_t i = 0; i < sizeof known_settings / sizeof *known_settings; i++) {
    if (strcmp(known_settings[i].own_name, view->name) != 0) continue;
    setting.name = known_settings[i].name;
    setting.type = known_settings[i].type;
  }
  return setting;
}

/* The bound or advertised addresses in Kafka's format, "NAME://host:port,...". */
static const char *format_listeners(struct request *request, bool are_advertised) {
  const char *text = "";
  for (const struct endpoint *endpoint = request->front_end->services.endpoints; endpoint;
       endpoint = endpoint->next) {
    text = arena_format(&request->arena, "%s%s%s://%s", text, *text ? "," : "", endpoint->name,
                        are_advertised ? endpoint->advertised : endpoint->acceptor.address);
  }
  return text;
}

unsigned broker_settings_list(struct request *request, struct broker_setting **settings) {
  const struct config *config = request->config;
  /* Configs that Kafka tools expect and that have no setting with the same value here. */
  const struct broker_setting others[] = {
      {"broker.id", arena_format(&request->arena, "%d", (int)brokers_own_number(request)),
       TOPIC_CONFIG_INT, false, "The number that the cluster has assigned to this broker."},
      {"listeners", format_listeners(request, false), TOPIC_CONFIG_STRING, false,
       "The addresses on which the broker listens."},
      {"advertised.listeners", format_listeners(request, true), TOPIC_CONFIG_STRING, false,
       "The addresses that the broker advertises to clients."},
      {"log.retention.ms",
       arena_format(&request->arena, "%lld", (long long)config_retention_ms(config)),
       TOPIC_CONFIG_LONG, false, "The setting log_retention_hours, in milliseconds."},
      {"message.max.bytes",
       broker_settings_topic_default(request, topic_config_find(slice_text("max.message.bytes"))),
       TOPIC_CONFIG_INT, config->message_max_bytes < 0,
       "The max.message.bytes of topics that do not set it; see the setting message_max_bytes."},
      {"delete.topic.enable", "true", TOPIC_CONFIG_BOOLEAN, true, "Topics can always be deleted."},
      {"inter.broker.protocol.version", "4.0", TOPIC_CONFIG_STRING, true,
       "The version of Kafka that tools should assume."},
      {"native.protocol.compression.enabled",
       config->srwv_compression == CONFIG_SRWV_PLAIN ? "false" : "true", TOPIC_CONFIG_BOOLEAN,
       false, "Whether the setting srwv_compression allows compressed responses."},
  };
  unsigned count = sizeof others / sizeof *others, capacity = count, row = 0;
  struct config_view view;
  while (config_next(config, &row, &view)) capacity++;
  struct broker_setting *list =
      arena_try_allocate(&request->arena, array_bytes(capacity, sizeof *list));
  if (list == NULL) return 0;
  memcpy(list, others, sizeof others);
  for (row = 0; config_next(config, &row, &view);) {
    if (strcmp(view.name, "listeners") != 0) list[count++] = name_setting(&view);
  }
  *settings = list;
  return count;
}

const char *broker_settings_topic_default(struct request *request,
                                          const struct topic_config *config) {
  const struct config *broker = request->config;
  const struct {
    const char *name;
    int64_t value;
  } inherited[] = {{"retention.ms", config_retention_ms(broker)},
                   {"retention.bytes", broker->log_retention_bytes},
                   {"segment.ms", broker->log_segment_roll_ms},
                   {"segment.bytes", broker->log_segment_bytes},
                   {"min.insync.replicas", broker->min_insync_replicas}};
  for (size_t i = 0; i < sizeof inherited / sizeof *inherited; i++) {
    if (strcmp(config->name, inherited[i].name) != 0) continue;
    return arena_format(&request->arena, "%lld", (long long)inherited[i].value);
  }
  if (strcmp(config->name, "max.message.bytes") == 0 && broker->message_max_bytes >= 0)
    return arena_format(&request->arena, "%lld", (long long)broker->message_max_bytes);
  if (strcmp(config->name, "cleanup.policy") == 0) return broker->log_cleanup_policy;
  if (strcmp(config->name, "min.cleanable.dirty.ratio") != 0) return config->initial;
  return arena_format(&request->arena, "%g", broker->log_min_cleanable_dirty_ratio);
}

/* ------------------------------------------------------------------ replication throttles */

const struct topic_config broker_throttles[BROKER_THROTTLES] = {
    {.name = "leader.replication.throttled.rate", .type = TOPIC_CONFIG_LONG},
    {.name = "follower.replication.throttled.rate", .type = TOPIC_CONFIG_LONG},
    {.name = "replica.alter.log.dirs.io.max.bytes.per.second", .type = TOPIC_CONFIG_LONG},
};

static CONTROL_STATEMENT(
    throttles_list,
    .base.sql = "SELECT is_default, name, value FROM pgcursus_internal.list_broker_configs($1)",
    .base.types = {DB_INT4}, .is_read_only = true);
enum throttle_column { THROTTLE_IS_DEFAULT, THROTTLE_NAME, THROTTLE_VALUE };

static CONTROL_STATEMENT(
    throttles_set, .base.sql = "SELECT pgcursus_internal.set_broker_configs($1, $2::jsonb, $3)",
    .base.types = {DB_TEXT, DB_TEXT, DB_BOOL}, .is_repeatable = true,
    .audit = {"alter_broker_configs", "broker", 1});

void broker_throttles_list(struct request *request, request_callback on_done) {
  request_query(request, &throttles_list, DB_VALUES(db_number(brokers_own_number(request))),
                on_done);
}

struct broker_throttle broker_throttles_get(const struct control_result *result, const char *name) {
  struct broker_throttle found = {0};
  for (int row = 0; row < PQntuples(result->rows); row++) {
    if (!slice_equals_text(db_get_bytes(result->rows, row, THROTTLE_NAME), name)) continue;
    bool is_default = db_get_bool(result->rows, row, THROTTLE_IS_DEFAULT);
    *(is_default ? &found.cluster_default : &found.own) =
        db_get_bytes(result->rows, row, THROTTLE_VALUE);
  }
  return found;
}

void broker_throttles_set(struct request *request, struct slice broker, struct slice configs,
                          bool replaces, request_callback on_done) {
  request_query(request, &throttles_set,
                DB_VALUES(db_text(broker), db_text(configs), db_number(replaces)), on_done);
}
