#include "admin/topic_admin.h"

void topic_admin_list(struct request *request, request_callback on_done) {
  request_query(request, &topic_list, NULL, on_done);
}

struct topic *topic_admin_created(const struct control_result *result) {
  if (result->status != CONTROL_OK || PQntuples(result->rows) != 1) return NULL;
  return topic_from_row(result->rows, 0);
}

void topic_admin_append_assignment(struct buffer *members, int32_t partition,
                                   struct broker_ids replicas) {
  buffer_append_format(members, "%c\"%d\":[", members->length ? ',' : '{', partition);
  for (int32_t i = 0; i < replicas.count; i++) {
    buffer_append_format(members, "%s%d", i ? "," : "", replicas.items[i]);
  }
  buffer_append_u8(members, ']');
}

static CONTROL_STATEMENT(assign_replicas,
                         .base.sql = "SELECT pgcursus_internal.assign_replicas($1, $2::jsonb)",
                         .base.types = {DB_TEXT, DB_TEXT}, .is_repeatable = true,
                         .audit = {"assign_replicas", "topic", 1});

void topic_admin_assign_replicas(struct request *request, struct slice topic,
                                 struct slice assignments, request_callback on_done) {
  request_query(request, &assign_replicas, DB_VALUES(db_text(topic), db_text(assignments)),
                on_done);
}
