/* DeleteRecords (KIP-107) and DescribeLogDirs (KIP-113). */
#include "admin/partition_logs.h"
#include "db/control.h"
#include "protocol/kafka/apis.h"
#include "protocol/kafka/kafka.h"
#include "protocol/kafka/rights.h"
#include "protocol/kafka/topics.h"
#include "topic/topics.h"

/* ------------------------------------------------------------------ DeleteRecords */

struct trim_call {
  struct topic_set set; /* first */
  struct partition_query *queries;
  struct delete_records_response_topics_partitions **rows; /* one per query */
  unsigned count;
};

static void trim_free(struct kafka_call *call) {
  topic_set_release(call->request.state);
}

static void trim_on_done(struct request *request, const struct control_result *result) {
  struct kafka_call *call = (struct kafka_call *)request;
  struct trim_call *trim = call->request.state;
  for (unsigned i = 0; i < trim->count; i++) {
    struct delete_records_response_topics_partitions *row = trim->rows[i];
    if (result->status != CONTROL_OK) {
      bool has_failed = result->status == CONTROL_FAILED || result->status == CONTROL_REJECTED;
      row->error_code = has_failed ? KAFKA_UNKNOWN_SERVER_ERROR : KAFKA_REQUEST_TIMED_OUT;
      continue;
    }
    const struct log_trim trimmed = partition_logs_trimmed(result, i);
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
  struct kafka_call *call = (struct kafka_call *)base;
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
  struct trim_call *trim = arena_allocate_zeroed(&call->request.arena, sizeof *trim);
  call->request.state = trim;
  call->on_free = trim_free;
  kafka_topics_begin(&trim->set, call, request->topics.count);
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
  trim->queries = arena_allocate(&call->request.arena, capacity * sizeof *trim->queries);
  trim->rows = arena_allocate(&call->request.arena, capacity * sizeof *trim->rows);
  topic_set_find(&trim->set);
}

/* ------------------------------------------------------------------ DescribeLogDirs */

static void sizes_add(const struct topic_size *size, int32_t index,
                      struct describe_log_dirs_response_results_topics *topic) {
  struct describe_log_dirs_response_results_topics_partitions *partition =
      &topic->partitions.items[topic->partitions.count++];
  partition->partition_index = index;
  partition->partition_size = size->bytes[index];
}

/* Lists all partitions of all topics. */
static void sizes_list_all(struct kafka_call *call, struct topic_sizes sizes,
                           struct describe_log_dirs_response_results *directory) {
  KAFKA_ARRAY(call, directory->topics, describe_log_dirs_response_results_topics, sizes.count);
  for (size_t t = 0; t < sizes.count; t++) {
    const struct topic_size *size = &sizes.items[t];
    struct describe_log_dirs_response_results_topics *topic = &directory->topics.items[t];
    topic->name = size->topic;
    KAFKA_ARRAY(call, topic->partitions, describe_log_dirs_response_results_topics_partitions,
                size->partition_count);
    topic->partitions.count = 0;
    for (int32_t p = 0; p < size->partition_count; p++) sizes_add(size, p, topic);
  }
}

/* Lists the requested partitions that exist. */
static void sizes_list_wanted(struct kafka_call *call, struct topic_sizes sizes,
                              struct describe_log_dirs_response_results *directory) {
  const struct describe_log_dirs_request *request = call->body;
  KAFKA_ARRAY(call, directory->topics, describe_log_dirs_response_results_topics,
              request->topics.count);
  for (int32_t t = 0; t < request->topics.count; t++) {
    const struct describe_log_dirs_request_topics *wanted = &request->topics.items[t];
    struct describe_log_dirs_response_results_topics *topic = &directory->topics.items[t];
    const struct topic_size *size = topic_sizes_find(sizes, wanted->topic);
    topic->name = wanted->topic;
    KAFKA_ARRAY(call, topic->partitions, describe_log_dirs_response_results_topics_partitions,
                wanted->partitions.count);
    topic->partitions.count = 0;
    for (int32_t p = 0; p < wanted->partitions.count; p++) {
      int32_t partition = wanted->partitions.items[p];
      if (size && partition >= 0 && partition < size->partition_count)
        sizes_add(size, partition, topic);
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
    sizes_list_all(call, partition_logs_measured(base, result), directory);
  } else {
    sizes_list_wanted(call, partition_logs_measured(base, result), directory);
  }
  kafka_respond(call);
}

/* Every broker reports PostgreSQL as its only log directory. */
void kafka_handle_describe_log_dirs(struct kafka_call *call) {
  const struct describe_log_dirs_request *request = call->body;
  struct describe_log_dirs_response *response = call->response;
  if (!kafka_permits(call)) {
    response->error_code = KAFKA_CLUSTER_AUTHORIZATION_FAILED;
    kafka_respond(call);
    return;
  }
  struct name_list names = name_list_create(&call->request.arena, request->topics.count);
  for (int32_t i = 0; i < request->topics.count; i++)
    names.items[names.count++] = request->topics.items[i].topic;
  partition_logs_measure(&call->request, request->topics.count < 0 ? NULL : &names, sizes_on_rows);
}
