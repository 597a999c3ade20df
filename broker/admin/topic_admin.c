#include "admin/topic_admin.h"

void topic_admin_list(struct request *request, request_callback on_done) {
  request_query(request, &topic_list, NULL, on_done);
}

struct topic *topic_admin_created(const struct control_result *result) {
  if (result->status != CONTROL_OK || PQntuples(result->rows) != 1) return NULL;
  return topic_from_row(result->rows, 0);
}

void topic_admin_add_partitions(struct request *request, struct slice topic, int32_t total,
                                bool validate_only, request_callback on_done) {
  request_query(request, &topic_add_partitions,
                DB_VALUES(db_text(topic), db_number(total), db_number(validate_only),
                          db_number(request->config->max_partitions_per_topic),
                          db_number(request->config->max_partitions)),
                on_done);
}
