/* DeleteRecords (KIP-107), and DescribeLogDirs and AlterReplicaLogDirs (KIP-113). */
#include "admin/partition_logs.h"
#include "admin/topic_admin.h"
#include "db/control.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/rights.h"
#include "protocol/kafka/topics.h"
#include "server/brokers.h"
#include "topic/topics.h"

/* ------------------------------------------------------------------ DeleteRecords */

struct trim_call {
  struct topic_set set; /* first */
  struct partition_query *queries;
  struct delete_records_response_topics_partitions **rows; /* one per query */
  unsigned count;
};

static void trim_on_done(struct request *request, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(request);
  struct trim_call *trim = call->request.state;
  for (unsigned i = 0; i < trim->count; i++) {
    struct delete_records_response_topics_partitions *row = trim->rows[i];
    if (result->status != CONTROL_OK) {
      bool has_failed = result->status == CONTROL_FAILED || result->status == CONTROL_REJECTED;
      row->error_code = has_failed ? KAFKA_UNKNOWN_SERVER_ERROR : KAFKA_REQUEST_TIMED_OUT;
      continue;
    }
    const struct log_trim trimmed = partition_logs_trimmed(request, result, i);
    if (!trimmed.exists) {
      row->error_code = KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    } else if (trimmed.is_beyond) {
      row->error_code = KAFKA_OFFSET_OUT_OF_RANGE;
    } else {
      row->low_watermark = trimmed.log_start_offset;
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
  struct kafka_call *call = kafka_call_of(base);
  const struct delete_records_request *request = call->body;
  struct delete_records_response *response = call->response;
  struct trim_call *trim = call->request.state;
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
      trim->queries[trim->count] =
          (struct partition_query){topic->topic->log_id, wanted->partition_index, wanted->offset};
      trim->rows[trim->count++] = row;
    }
  }
  if (trim->count == 0) {
    kafka_respond(call);
  } else {
    partition_logs_trim(base, trim->queries, trim->count, trim_on_done);
  }
}

void kafka_handle_delete_records(struct kafka_call *call) {
  const struct delete_records_request *request = call->body;
  struct delete_records_response *response = call->response;
  struct trim_call *trim = kafka_topics_create(call, sizeof *trim);
  if (!kafka_topics_begin(&trim->set, call, request->topics.count)) return;
  trim->set.on_done = trim_on_topics;
  trim->set.error_if_unavailable = KAFKA_REQUEST_TIMED_OUT;
  unsigned capacity = 0;
  if (!KAFKA_ARRAY_OR_FAIL(call, response->topics, delete_records_response_topics,
                           request->topics.count))
    return;
  for (int32_t t = 0; t < request->topics.count; t++) {
    const struct delete_records_request_topics *topic = &request->topics.items[t];
    response->topics.items[t].name = trim->set.items[t].name = topic->name;
    if (!KAFKA_ARRAY_OR_FAIL(call, response->topics.items[t].partitions,
                             delete_records_response_topics_partitions, topic->partitions.count))
      return;
    capacity += (unsigned)topic->partitions.count;
  }
  trim->queries =
      arena_try_allocate(&call->request.arena, array_bytes(capacity, sizeof *trim->queries));
  trim->rows = arena_try_allocate(&call->request.arena, array_bytes(capacity, sizeof *trim->rows));
  if (!kafka_check_allocation(call, trim->rows != NULL)) return;
  topic_set_find(&trim->set);
}

/* ------------------------------------------------------------------ DescribeLogDirs */

/* Every broker reports PostgreSQL as its only log directory. Tools accept only absolute paths. */
#define LOG_DIRECTORY "/postgresql"

/* Lists the partitions that this broker leads, so that sizes add up over brokers. If `wanted` is
 * given, only those among its partitions. */
static void sizes_add(struct kafka_call *call, const struct broker_list *brokers,
                      const struct topic *topic, const struct topic_size *size,
                      const struct describe_log_dirs_request_topics *wanted,
                      struct describe_log_dirs_response_results *directory) {
  struct describe_log_dirs_response_results_topics *row =
      &directory->topics.items[directory->topics.count];
  int32_t count = wanted ? wanted->partitions.count : size->partition_count;
  row->name = size->topic;
  if (!KAFKA_ARRAY(call, row->partitions, describe_log_dirs_response_results_topics_partitions,
                   count))
    return;
  row->partitions.count = 0;
  for (int32_t i = 0; i < count; i++) {
    int32_t index = wanted ? wanted->partitions.items[i] : i;
    if (index < 0 || index >= size->partition_count || !brokers_own_leads(brokers, topic, index))
      continue;
    struct describe_log_dirs_response_results_topics_partitions *partition =
        &row->partitions.items[row->partitions.count++];
    partition->partition_index = index;
    partition->partition_size = size->bytes[index];
  }
  if (row->partitions.count > 0) directory->topics.count++;
}

static void sizes_fail(struct kafka_call *call) {
  ((struct describe_log_dirs_response *)call->response)->results.items->error_code =
      KAFKA_STORAGE_ERROR;
  kafka_respond(call);
}

static void sizes_on_rows(struct request *base, const struct control_result *result) {
  struct kafka_call *call = kafka_call_of(base);
  const struct describe_log_dirs_request *request = call->body;
  struct describe_log_dirs_response *response = call->response;
  struct describe_log_dirs_response_results *directory = response->results.items;
  const struct topic_set *set = base->state;
  if (result->status != CONTROL_OK) {
    sizes_fail(call);
    return;
  }
  const struct topic_sizes sizes = partition_logs_measured(base, result);
  const struct broker_list *brokers = brokers_list(base);
  if (!KAFKA_ARRAY_OR_FAIL(call, directory->topics, describe_log_dirs_response_results_topics,
                           set->count))
    return;
  directory->topics.count = 0;
  for (unsigned t = 0; t < set->count; t++) {
    const struct topic_size *size = topic_sizes_find(sizes, set->items[t].name);
    if (size == NULL || set->items[t].topic == NULL) continue;
    sizes_add(call, brokers, set->items[t].topic, size,
              request->topics.count < 0 ? NULL : &request->topics.items[t], directory);
  }
  kafka_respond(call);
}

static void sizes_on_found(struct request *request) {
  const struct topic_set *set = request->state;
  struct name_list names = name_list_create(&request->arena, (int32_t)set->count);
  for (unsigned i = 0; i < set->count; i++) {
    if (set->items[i].error == set->error_if_unavailable) {
      sizes_fail(kafka_call_of(request));
      return;
    }
    if (set->items[i].topic) name_list_add(&names, set->items[i].name);
  }
  partition_logs_measure(request, &names, sizes_on_rows);
}

static void sizes_on_list(struct request *request, const struct control_result *result) {
  if (result->status != CONTROL_OK) {
    sizes_fail(kafka_call_of(request));
    return;
  }
  kafka_topics_from_list(request->state, kafka_call_of(request), result);
  partition_logs_measure(request, NULL, sizes_on_rows);
}

void kafka_handle_describe_log_dirs(struct kafka_call *call) {
  const struct describe_log_dirs_request *request = call->body;
  struct describe_log_dirs_response *response = call->response;
  if (!kafka_permits(call)) {
    response->error_code = KAFKA_CLUSTER_AUTHORIZATION_FAILED;
    kafka_respond(call);
    return;
  }
  KAFKA_FIXED_ARRAY(call, response->results, describe_log_dirs_response_results, 1);
  response->results.items->log_dir = slice_text(LOG_DIRECTORY);
  struct topic_set *set = kafka_topics_create(call, sizeof *set);
  if (request->topics.count < 0) {
    topic_admin_list(&call->request, sizes_on_list);
    return;
  }
  if (!kafka_topics_begin(set, call, request->topics.count)) return;
  for (unsigned i = 0; i < set->count; i++) set->items[i].name = request->topics.items[i].topic;
  set->on_done = sizes_on_found;
  topic_set_find(set);
}

/* ------------------------------------------------------------------ AlterReplicaLogDirs */

/* A move to the only directory succeeds, because every partition is there already. */
static void move_on_topics(struct request *base) {
  struct kafka_call *call = kafka_call_of(base);
  struct alter_replica_log_dirs_response *response = call->response;
  const struct topic_set *set = base->state;
  for (unsigned t = 0; t < set->count; t++) {
    for (int32_t p = 0; p < response->results.items[t].partitions.count; p++) {
      struct alter_replica_log_dirs_response_results_partitions *row =
          &response->results.items[t].partitions.items[p];
      row->error_code = (int16_t)kafka_partition_error(&set->items[t], row->partition_index);
    }
  }
  kafka_respond(call);
}

void kafka_handle_alter_replica_log_dirs(struct kafka_call *call) {
  const struct alter_replica_log_dirs_request *request = call->body;
  struct alter_replica_log_dirs_response *response = call->response;
  int32_t count = 0;
  for (int32_t d = 0; d < request->dirs.count; d++) count += request->dirs.items[d].topics.count;
  struct topic_set *set = kafka_topics_create(call, sizeof *set);
  if (!kafka_topics_begin(set, call, count)) return;
  if (!KAFKA_ARRAY_OR_FAIL(call, response->results, alter_replica_log_dirs_response_results, count))
    return;
  struct alter_replica_log_dirs_response_results *row = response->results.items;
  struct topic_set_item *item = set->items;
  for (int32_t d = 0; d < request->dirs.count; d++) {
    const struct alter_replica_log_dirs_request_dirs *directory = &request->dirs.items[d];
    for (int32_t t = 0; t < directory->topics.count; t++, row++, item++) {
      const struct alter_replica_log_dirs_request_dirs_topics *topic = &directory->topics.items[t];
      row->topic_name = item->name = topic->name;
      if (!slice_equals_text(directory->path, LOG_DIRECTORY)) item->error = KAFKA_LOG_DIR_NOT_FOUND;
      if (!kafka_permits(call)) item->error = KAFKA_CLUSTER_AUTHORIZATION_FAILED;
      if (!KAFKA_ARRAY_OR_FAIL(call, row->partitions,
                               alter_replica_log_dirs_response_results_partitions,
                               topic->partitions.count))
        return;
      for (int32_t p = 0; p < topic->partitions.count; p++)
        row->partitions.items[p].partition_index = topic->partitions.items[p];
    }
  }
  set->error_if_unavailable = KAFKA_STORAGE_ERROR;
  set->on_done = move_on_topics;
  topic_set_find(set);
}
