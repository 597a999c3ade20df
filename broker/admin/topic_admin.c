#include "admin/topic_admin.h"

#include "server/rows.h"

void topic_admin_list(struct request *request, request_callback on_done) {
  request_query(request, &topic_list, NULL, on_done);
}

struct topic_refs topic_admin_listed(struct request *request, const struct control_result *result) {
  struct topic_refs list;
  ROWS_ALLOCATE(request, list, result->rows);
  for (size_t i = 0; i < list.count; i++) list.items[i] = topic_from_list_row(result->rows, (int)i);
  return list;
}

struct topic *topic_admin_created(const struct control_result *result) {
  if (result->status != CONTROL_OK || PQntuples(result->rows) != 1) return NULL;
  return topic_from_row(result->rows, 0);
}

void topic_admin_delete(struct request *request, struct slice topic, request_callback on_done) {
  request_query(request, &topic_delete, DB_VALUES(db_text(topic), db_number(false)), on_done);
}

void topic_admin_add_partitions(struct request *request, struct slice topic, int32_t total,
                                bool validate_only, request_callback on_done) {
  request_query(request, &topic_add_partitions,
                DB_VALUES(db_text(topic), db_number(total), db_number(validate_only),
                          db_number(request->config->max_partitions_per_topic),
                          db_number(request->config->max_partitions)),
                on_done);
}
