/* DeleteRecords (KIP-107) and DescribeLogDirs (KIP-113). */
#include "db/array.h"
#include "db/control.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/rights.h"
#include "protocol/kafka/topics.h"
#include "topic/partitions.h"
#include "topic/topics.h"

/* ------------------------------------------------------------------ DeleteRecords */

struct trim_call {
  struct topic_set set; /* first */
  struct db_array log_ids, partitions, offsets;
  /* Response partitions, in the order of the query's arrays. */
  struct delete_records_response_topics_partitions **rows;
  unsigned count;
};

static void trim_free(struct kafka_call *call) {
  topic_set_release(call->state);
}

static void trim_on_done(struct request *request, const struct control_result *result) {
  struct kafka_call *call = (struct kafka_call *)request;
  struct trim_call *trim = call->state;
  for (unsigned i = 0; i < trim->count; i++) {
    struct delete_records_response_topics_partitions *row = trim->rows[i];
    if (result->status != CONTROL_OK) {
      bool has_failed = result->status == CONTROL_FAILED || result->status == CONTROL_REJECTED;
      row->error_code = has_failed ? KAFKA_UNKNOWN_SERVER_ERROR : KAFKA_REQUEST_TIMED_OUT;
    } else if (PQgetisnull(result->rows, (int)i, TRIM_EARLIEST)) {
      row->error_code = KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    } else if (db_get_bool(result->rows, (int)i, TRIM_IS_BEYOND)) {
      row->error_code = KAFKA_OFFSET_OUT_OF_RANGE;
    } else {
      row->low_watermark = db_get_int8(result->rows, (int)i, TRIM_EARLIEST);
    }
  }
  kafka_respond(call);
}

static int trim_check(const struct topic_set_item *topic, int32_t partition, int64_t offset) {
  if (topic->error) return topic->error;
  /* Consumers of a compacted topic rely on finding the latest record of each key. */
  if (strcmp(topic->topic->cleanup_policy, "compact") == 0) return KAFKA_POLICY_VIOLATION;
  if (partition < 0 || partition >= topic->topic->partition_count) {
    return KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
  }
  return offset < -1 ? KAFKA_OFFSET_OUT_OF_RANGE : KAFKA_NONE;
}

static void trim_on_topics(struct request *base) {
  struct kafka_call *call = (struct kafka_call *)base;
  const struct delete_records_request *request = call->body;
  struct delete_records_response *response = call->response;
  struct trim_call *trim = call->state;
  for (int32_t t = 0; t < request->topics.count; t++) {
    const struct topic_set_item *topic = &trim->set.items[t];
    for (int32_t p = 0; p < request->topics.items[t].partitions.count; p++) {
      const struct delete_records_request_topics_partitions *wanted =
          &request->topics.items[t].partitions.items[p];
      struct delete_records_response_topics_partitions *row =
          &response->topics.items[t].partitions.items[p];
      row->partition_index = wanted->partition_index;
      row->low_watermark = -1;
      row->error_code = (int16_t)trim_check(topic, wanted->partition_index, wanted->offset);
      if (row->error_code) continue;
      db_array_add_int8(&trim->log_ids, topic->topic->log_id);
      db_array_add_int4(&trim->partitions, wanted->partition_index);
      db_array_add_int8(&trim->offsets, wanted->offset);
      trim->rows[trim->count++] = row;
    }
  }
  struct slice log_ids = db_array_keep(&trim->log_ids, &call->arena);
  struct slice partitions = db_array_keep(&trim->partitions, &call->arena);
  struct slice offsets = db_array_keep(&trim->offsets, &call->arena);
  if (trim->count == 0) {
    kafka_respond(call);
  } else {
    request_query(&call->request, &partition_trim,
                  DB_VALUES(db_text(log_ids), db_text(partitions), db_text(offsets)), trim_on_done);
  }
}

void kafka_handle_delete_records(struct kafka_call *call) {
  const struct delete_records_request *request = call->body;
  struct delete_records_response *response = call->response;
  struct trim_call *trim = arena_allocate_zeroed(&call->arena, sizeof *trim);
  call->state = trim;
  call->on_free = trim_free;
  db_array_begin(&trim->log_ids, DB_INT8);
  db_array_begin(&trim->partitions, DB_INT4);
  db_array_begin(&trim->offsets, DB_INT8);
  kafka_topics_begin(&trim->set, call, USE_CHANGE, request->topics.count);
  trim->set.on_done = trim_on_topics;
  trim->set.error_if_unavailable = KAFKA_REQUEST_TIMED_OUT;
  unsigned capacity = 0;
  KAFKA_ARRAY(call, response->topics, delete_records_response_topics, request->topics.count);
  for (int32_t t = 0; t < request->topics.count; t++) {
    const struct delete_records_request_topics *topic = &request->topics.items[t];
    response->topics.items[t].name = trim->set.items[t].name = topic->name;
    KAFKA_ARRAY(call, response->topics.items[t].partitions,
                delete_records_response_topics_partitions, topic->partitions.count);
    capacity += (unsigned)topic->partitions.count;
  }
  trim->rows = arena_allocate(&call->arena, capacity * sizeof *trim->rows);
  topic_set_find(&trim->set);
}

/* ------------------------------------------------------------------ DescribeLogDirs */

static CONTROL_STATEMENT(
    partition_sizes,
    .sql =
        "SELECT topic, partition, byte_count FROM "
        "pgcursus_internal.partition_sizes($1) ORDER BY topic COLLATE \"C\", partition",
    .types = {DB_TEXT_ARRAY}, .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
enum partition_sizes_column { SIZE_TOPIC, SIZE_PARTITION, SIZE_BYTES };

static void sizes_add(const PGresult *rows, int row,
                      struct describe_log_dirs_response_results_topics *topic) {
  struct describe_log_dirs_response_results_topics_partitions *partition =
      &topic->partitions.items[topic->partitions.count++];
  partition->partition_index = db_get_int4(rows, row, SIZE_PARTITION);
  partition->partition_size = db_get_int8(rows, row, SIZE_BYTES);
}

/* Lists all partitions of all topics. */
static void sizes_list_all(struct kafka_call *call, const PGresult *rows,
                           struct describe_log_dirs_response_results *directory) {
  int count = PQntuples(rows);
  KAFKA_ARRAY(call, directory->topics, describe_log_dirs_response_results_topics, count);
  directory->topics.count = 0;
  for (int row = 0; row < count;) {
    struct describe_log_dirs_response_results_topics *topic =
        &directory->topics.items[directory->topics.count++];
    topic->name = db_get_bytes(rows, row, SIZE_TOPIC);
    int first = row;
    while (row < count && slice_equals(db_get_bytes(rows, row, SIZE_TOPIC), topic->name)) row++;
    KAFKA_ARRAY(call, topic->partitions, describe_log_dirs_response_results_topics_partitions,
                row - first);
    topic->partitions.count = 0;
    for (int i = first; i < row; i++) sizes_add(rows, i, topic);
  }
}

/* Lists the requested partitions that exist. A topic's rows are its partitions, from 0. */
static void sizes_list_wanted(struct kafka_call *call, const PGresult *rows,
                              struct describe_log_dirs_response_results *directory) {
  const struct describe_log_dirs_request *request = call->body;
  KAFKA_ARRAY(call, directory->topics, describe_log_dirs_response_results_topics,
              request->topics.count);
  for (int32_t t = 0; t < request->topics.count; t++) {
    const struct describe_log_dirs_request_topics *wanted = &request->topics.items[t];
    struct describe_log_dirs_response_results_topics *topic = &directory->topics.items[t];
    struct db_rows found = db_find_rows(rows, SIZE_TOPIC, wanted->topic);
    topic->name = wanted->topic;
    KAFKA_ARRAY(call, topic->partitions, describe_log_dirs_response_results_topics_partitions,
                wanted->partitions.count);
    topic->partitions.count = 0;
    for (int32_t p = 0; p < wanted->partitions.count; p++) {
      int32_t partition = wanted->partitions.items[p];
      if (partition < 0 || partition >= found.end - found.first) continue;
      sizes_add(rows, found.first + partition, topic);
    }
  }
}

static void sizes_on_rows(struct request *base, const struct control_result *result) {
  struct kafka_call *call = (struct kafka_call *)base;
  const struct describe_log_dirs_request *request = call->body;
  struct describe_log_dirs_response *response = call->response;
  KAFKA_ARRAY(call, response->results, describe_log_dirs_response_results, 1);
  struct describe_log_dirs_response_results *directory = response->results.items;
  directory->log_dir = slice_text("postgresql");
  if (result->status != CONTROL_OK) {
    directory->error_code = KAFKA_STORAGE_ERROR;
  } else if (request->topics.count < 0) {
    sizes_list_all(call, result->rows, directory);
  } else {
    sizes_list_wanted(call, result->rows, directory);
  }
  kafka_respond(call);
}

/* Every broker reports PostgreSQL as its only log directory. */
void kafka_handle_describe_log_dirs(struct kafka_call *call) {
  const struct describe_log_dirs_request *request = call->body;
  struct describe_log_dirs_response *response = call->response;
  if (!kafka_permits(call, CONFIG_PERMISSION_ADMIN)) {
    response->error_code = KAFKA_CLUSTER_AUTHORIZATION_FAILED;
    kafka_respond(call);
    return;
  }
  struct db_array names = {0};
  db_array_begin(&names, DB_TEXT);
  for (int32_t i = 0; i < request->topics.count; i++) {
    struct slice name = request->topics.items[i].topic;
    if (topic_name_is_valid(name)) db_array_add_bytes(&names, name);
  }
  struct slice wanted = db_array_keep(&names, &call->arena);
  request_query(&call->request, &partition_sizes,
                DB_VALUES(request->topics.count < 0 ? DB_NULL : db_text(wanted)), sizes_on_rows);
}
