#include "admin/config_overrides.h"

#include <string.h>

#include "admin/broker_settings.h"
#include "group/classic_group.h"
#include "server/rows.h"
#include "server/topic_set.h"

/* Returns one row per config, and a row with a NULL name for a topic that has none. */
static CONTROL_STATEMENT(topic_configs_read,
                         .base.sql = "SELECT * FROM pgcursus_internal.topic_configs($1)",
                         .base.types = {DB_TEXT_ARRAY}, .isolation = CONTROL_SNAPSHOT,
                         .is_read_only = true);
enum topic_configs_column { SETTING_TOPIC, SETTING_NAME, SETTING_VALUE, SETTING_CLEANUP_POLICY };

void config_overrides_list(struct request *request, struct name_list topics,
                           request_callback on_done) {
  request_query(request, &topic_configs_read,
                DB_VALUES(rows_text_array(request, &topics, topic_name_is_valid)), on_done);
}

struct config_overrides config_overrides_listed(struct request *request,
                                                const struct control_result *result) {
  const PGresult *rows = result->rows;
  struct config_overrides list;
  if (!ROWS_ALLOCATE(request, list, rows)) return list;
  struct config_override *next =
      arena_try_allocate(&request->arena, array_bytes(list.count, sizeof *next));
  if (next == NULL) return (struct config_overrides){0};
  list.count = 0;
  for (int row = 0; row < PQntuples(rows); row++) {
    struct slice topic = db_get_bytes(rows, row, SETTING_TOPIC);
    if (row == 0 || !slice_equals(topic, list.items[list.count - 1].topic)) {
      list.items[list.count++] = (struct topic_overrides){
          .topic = topic,
          .items = next,
          .cleanup_policy = db_get_bytes(rows, row, SETTING_CLEANUP_POLICY)};
    }
    if (db_is_null(rows, row, SETTING_NAME)) continue;
    *next++ = (struct config_override){db_get_bytes(rows, row, SETTING_NAME),
                                       db_get_bytes(rows, row, SETTING_VALUE)};
    list.items[list.count - 1].count++;
  }
  return list;
}

const struct topic_overrides *config_overrides_find(struct config_overrides overrides,
                                                    struct slice topic) {
  return ROWS_FIND(overrides, topic);
}

/* Returns a null slice if the config is not overridden or `overrides` is NULL. */
static struct slice topic_overrides_get(const struct topic_overrides *overrides, const char *name) {
  for (size_t i = 0; overrides && i < overrides->count; i++) {
    if (slice_equals_text(overrides->items[i].name, name)) return overrides->items[i].value;
  }
  return slice_of(NULL, 0);
}

struct effective_config topic_overrides_resolve(struct request *request,
                                                const struct topic_overrides *overrides,
                                                const struct topic_config *config) {
  struct slice value = topic_overrides_get(overrides, config->name);
  if (value.data) {
    return (struct effective_config){topic_config_normalize(config, value, &request->arena),
                                     CONFIG_FROM_TOPIC};
  }
  if (config->initial == NULL) return (struct effective_config){.source = CONFIG_FROM_DEFAULT};
  bool is_stored =
      overrides && overrides->cleanup_policy.data && strcmp(config->name, "cleanup.policy") == 0;
  value = is_stored ? overrides->cleanup_policy
                    : slice_text(broker_settings_topic_default(request, config));
  return (struct effective_config){
      value, slice_equals_text(value, config->initial) ? CONFIG_FROM_DEFAULT : CONFIG_FROM_BROKER};
}

static CONTROL_STATEMENT(group_configs_list,
                         .base.sql =
                             "SELECT group_name, name, value, type, is_default FROM "
                             "pgcursus_internal.list_group_configs($1)",
                         .base.types = {DB_TEXT_ARRAY}, .is_read_only = true);
enum group_config_column {
  GROUP_CONFIG_GROUP,
  GROUP_CONFIG_NAME,
  GROUP_CONFIG_VALUE,
  GROUP_CONFIG_TYPE,
  GROUP_CONFIG_IS_DEFAULT
};

static CONTROL_STATEMENT(
    group_configs_set,
    .base.sql = "SELECT pgcursus_internal.set_group_configs($1, $2::jsonb, $3, $4)",
    .base.types = {DB_TEXT, DB_TEXT, DB_BOOL, DB_BOOL}, .is_repeatable = true, .is_exclusive = true,
    .audit = {"alter_group_configs", "group", 1});

static CONTROL_STATEMENT(groups_with_configs,
                         .base.sql = "SELECT pgcursus_internal.groups_with_configs()",
                         .is_read_only = true);

void config_overrides_name_groups(struct request *request, request_callback on_done) {
  request_query(request, &groups_with_configs, NULL, on_done);
}

void config_overrides_list_groups(struct request *request, struct name_list groups,
                                  request_callback on_done) {
  request_query(request, &group_configs_list,
                DB_VALUES(rows_text_array(request, &groups, classic_name_is_valid)), on_done);
}

static enum topic_config_type group_config_type(struct slice name) {
  if (slice_equals_text(name, "boolean")) return TOPIC_CONFIG_BOOLEAN;
  if (slice_equals_text(name, "int")) return TOPIC_CONFIG_INT;
  if (slice_equals_text(name, "long")) return TOPIC_CONFIG_LONG;
  return slice_equals_text(name, "list") ? TOPIC_CONFIG_LIST : TOPIC_CONFIG_STRING;
}

struct group_configs config_overrides_of_group(struct request *request,
                                               const struct control_result *result,
                                               struct slice group) {
  const PGresult *rows = result->rows;
  struct db_rows found = db_find_rows(rows, GROUP_CONFIG_GROUP, group);
  struct group_configs configs = {
      .items = arena_try_allocate(
          &request->arena,
          array_bytes((size_t)(found.end - found.first) + 1, sizeof *configs.items))};
  if (configs.items == NULL) return configs;
  for (int row = found.first; row < found.end; row++) {
    struct slice type = db_get_bytes(rows, row, GROUP_CONFIG_TYPE);
    configs.items[configs.count++] = (struct group_config){
        .name = arena_copy_text(&request->arena, db_get_bytes(rows, row, GROUP_CONFIG_NAME)),
        .value = slice_text(
            arena_copy_text(&request->arena, db_get_bytes(rows, row, GROUP_CONFIG_VALUE))),
        .type = group_config_type(type),
        .is_default = db_get_bool(rows, row, GROUP_CONFIG_IS_DEFAULT)};
  }
  return configs;
}

void config_overrides_set_group(struct request *request, struct slice group, struct slice configs,
                                bool replaces, bool validate_only, request_callback on_done) {
  request_query(
      request, &group_configs_set,
      DB_VALUES(db_text(group), db_text(configs), db_number(replaces), db_number(validate_only)),
      on_done);
}

const char *config_overrides_group_error(struct request *request,
                                         const struct control_result *result) {
  if (db_is_null(result->rows, 0, 0)) return NULL;
  return arena_copy_text(&request->arena, db_get_bytes(result->rows, 0, 0));
}
