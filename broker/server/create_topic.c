#include "server/create_topic.h"

#include "db/control.h"
#include "server/request.h"
#include "topic/topics.h"

static CONTROL_STATEMENT(make_topic,
                         .base.sql = "SELECT " TOPIC_COLUMNS
                                     " FROM pgcursus_internal.create_topic_with_configs("
                                     "$1,$2,$3,$4::jsonb,$5::jsonb,$6,$7,$8,$9,$10,$11,$12::jsonb)",
                         .base.types = {DB_TEXT, DB_INT4, DB_INT4, DB_TEXT, DB_TEXT, DB_BOOL,
                                        DB_INT4, DB_TEXT, DB_INT8, DB_INT8, DB_INT8, DB_TEXT},
                         .audit = {"create_topic", "topic", 1});

static struct db_value object_or_empty(struct slice object) {
  return db_text(object.data ? object : slice_text("{}"));
}

void create_topic(struct request *request, const struct new_topic *topic,
                  void (*on_done)(struct request *, const struct control_result *)) {
  const struct config *config = request->config;
  request_query(
      request, &make_topic,
      DB_VALUES(db_text(topic->name),
                db_number(topic->partitions > 0 ? topic->partitions : config->default_partitions),
                db_number_if(topic->replication_factor > 0, topic->replication_factor),
                object_or_empty(topic->columns), object_or_empty(topic->configs),
                db_number(topic->validate_only), db_number(config->default_replication_factor),
                db_text(slice_text(config->log_cleanup_policy)), db_number(config->max_topics),
                db_number(config->max_partitions_per_topic), db_number(config->max_partitions),
                db_text(topic->assignments)),
      on_done);
}
