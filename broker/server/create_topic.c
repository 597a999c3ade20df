#include "server/create_topic.h"

#include "db/control.h"
#include "server/request.h"
#include "topic/topics.h"

static CONTROL_STATEMENT(make_topic,
                         .base.sql =
                             "SELECT " TOPIC_COLUMNS
                             " FROM "
                             "pgcursus_internal.create_topic_with_configs($1,$2,$3,$4::jsonb,$5:"
                             ":jsonb,$6,$7,$8,$9,$10,$11)",
                         .base.types = {DB_TEXT, DB_INT4, DB_INT4, DB_TEXT, DB_TEXT, DB_BOOL,
                                        DB_INT4, DB_TEXT, DB_INT8, DB_INT8, DB_INT8},
                         .audit = {"create_topic", "topic", 1});

void create_topic(struct request *request, struct slice name, int32_t partitions,
                  int32_t replication_factor, struct slice columns, struct slice configs,
                  bool is_trial, void (*on_done)(struct request *, const struct control_result *)) {
  const struct config *config = request->config;
  request_query(
      request, &make_topic,
      DB_VALUES(db_text(name), db_number(partitions > 0 ? partitions : config->default_partitions),
                db_number_if(replication_factor > 0, replication_factor), db_text(columns),
                db_text(configs), db_number(is_trial),
                db_number(config->default_replication_factor),
                db_text(slice_text(config->log_cleanup_policy)), db_number(config->max_topics),
                db_number(config->max_partitions_per_topic), db_number(config->max_partitions)),
      on_done);
}
