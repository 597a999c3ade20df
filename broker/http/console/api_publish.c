/* POST /topics/{topic}/records: publishes one record through the normal produce path. */
#include <json-c/json.h>
#include <string.h>

#include "base/clock.h"
#include "base/hash.h"
#include "http/console/api.h"
#include "http/console/handlers.h"
#include "log/append/produce.h"
#include "server/access.h"

struct publish {
  struct produce produce; /* first */
  struct api_call *call;
  struct log_record record;
  struct buffer headers;
};

/* Encodes headers in the format of log/headers.h. */
static void add_headers(struct publish *publish, struct json_object *headers) {
  struct buffer *block = &publish->headers;
  uint32_t count = 0;
  buffer_append_u32(block, 0);
  json_object_object_foreach(headers, name, value) {
    buffer_append_string(block, slice_text(name));
    if (value) {
      buffer_append_string(block, slice_text(json_object_get_string(value)));
    } else {
      buffer_append_u32(block, UINT32_MAX);
    }
    count++;
  }
  buffer_patch_u32(block, 0, count);
  if (count) publish->record.headers = buffer_slice(block);
}

static enum produce_verdict check_topic(struct produce *produce, const struct topic *topic) {
  struct publish *publish = (struct publish *)produce;
  struct api_call *call = publish->call;
  struct slice key = publish->record.key;
  struct slice wanted = api_text(call, "partition");
  int64_t partition = wanted.length ? api_number(call, "partition") : -1;
  bool is_allowed = access_allows_topic(&call->request, topic);
  if ((!is_allowed || partition >= topic->partition_count) && !produce->is_fresh) {
    return PRODUCE_RELOAD_TOPIC;
  }
  if (!is_allowed) {
    api_reject(call, MHD_HTTP_FORBIDDEN, "topic_access_denied",
               "The access policy of topic \"%s\" denies write access.", topic->name);
    return PRODUCE_REJECTED;
  }
  if (topic->aggregate_replay) {
    api_reject(call, MHD_HTTP_BAD_REQUEST, "topic_rejected",
               "Topic \"%s\" accepts only stream events.", topic->name);
    return PRODUCE_REJECTED;
  }
  if (partition >= topic->partition_count) {
    api_reject(call, MHD_HTTP_NOT_FOUND, "partition_not_found", "Partition %lld does not exist.",
               (long long)partition);
    return PRODUCE_REJECTED;
  }
  uint32_t count = (uint32_t)topic->partition_count;
  if (partition < 0 && topic->partitions_by_key && key.length) {
    partition =
        (int64_t)((topic->partitions_by_murmur2 ? hash_murmur2(key) : hash_fnv1a64(key)) % count);
  } else if (partition < 0) {
    partition = topics_next_partition(produce->topics, topic);
  }
  produce->item.partition = (int32_t)partition;
  return PRODUCE_PASSED;
}

static void build_rows(struct produce *produce) {
  const struct publish *publish = (struct publish *)produce;
  if (produce->item.rows) return;
  produce->item.rows = columns_create();
  columns_add(produce->item.rows, &publish->record);
}

static bool on_built(struct produce *produce) {
  (void)produce;
  return true;
}

static void on_no_topic(struct produce *produce, enum control_status status, const char *reason) {
  struct api_call *call = ((struct publish *)produce)->call;
  if (status == CONTROL_OK) {
    api_reject(call, MHD_HTTP_NOT_FOUND, "topic_not_found", "Topic \"%.*s\" does not exist.",
               SLICE_PRINT(produce->item.topic));
  } else {
    api_reject_result(call, &(struct control_result){.status = status, .code = reason});
  }
}

static void on_appended(struct append_item *item, const struct append_result *result) {
  struct api_call *call = ((struct publish *)item)->call;
  if (result->status == APPEND_OK) {
    buffer_append_format(&call->reply.body, "{\"partition\":%d,\"offset\":%lld}", result->partition,
                         (long long)result->last_offset);
    api_respond(call);
  } else if (result->status == APPEND_UNKNOWN) {
    api_reject(call, MHD_HTTP_INTERNAL_SERVER_ERROR, "outcome_unknown",
               "The record may or may not have been published: %s.", result->reason);
  } else {
    api_reject(call, MHD_HTTP_SERVICE_UNAVAILABLE, "not_published",
               "The record was not published: %s.",
               *result->reason ? result->reason : "the topic is not accepting records");
  }
}

static void free_publish(struct api_call *call) {
  struct publish *publish = call->request.state;
  if (publish->produce.item.rows) columns_free_list(publish->produce.item.rows);
  buffer_release(&publish->headers);
}

void api_publish_record(struct api_call *call) {
  struct publish *publish = arena_allocate_zeroed(&call->request.arena, sizeof *publish);
  struct json_object *headers = NULL;
  json_object_object_get_ex(call->body, "headers", &headers);
  if (headers && !json_object_is_type(headers, json_type_object)) {
    api_reject(call, MHD_HTTP_BAD_REQUEST, "invalid_parameter", "headers must be an object.");
    return;
  }
  publish->call = call;
  publish->record = (struct log_record){.key = api_text(call, "key"),
                                        .payload = api_text(call, "payload"),
                                        .has_timestamp = true,
                                        .timestamp = clock_wall_us() / 1000};
  if (headers) add_headers(publish, headers);
  publish->produce = (struct produce){.item = {.topic = api_text(call, "topic"),
                                               .deadline_us = call->request.deadline_us,
                                               .on_done = on_appended},
                                      .topics = call->request.front_end->services.topics,
                                      .append = call->request.front_end->services.append,
                                      .workers = call->request.front_end->services.workers,
                                      .check = check_topic,
                                      .build = build_rows,
                                      .on_built = on_built,
                                      .on_no_topic = on_no_topic};
  call->request.state = publish;
  call->on_free = free_publish;
  produce_submit(&publish->produce);
}
