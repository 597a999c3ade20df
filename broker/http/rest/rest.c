/* The steps that the handlers of the REST API share. */
#include "http/rest/rest.h"

#include "server/access.h"
#include "server/topic_set.h"

/* Larger responses are written on a worker thread. */
enum { LARGE_BYTES = 32 << 10 };

bool rest_read_format(struct api_call *call, enum record_format *format) {
  static const char *const names[RECORD_FORMATS] = {
      [RECORD_AS_JSON] = "json", [RECORD_AS_TEXT] = "text", [RECORD_AS_BASE64] = "base64"};
  struct slice name = api_text(call, "format");
  for (*format = RECORD_AS_JSON; *format < RECORD_FORMATS; (*format)++) {
    if (name.data == NULL || slice_equals_text(name, names[*format])) return true;
  }
  api_reject(call, MHD_HTTP_BAD_REQUEST, "invalid_parameter",
             "format must be json, text or base64, but is \"%.*s\".", SLICE_PRINT(name));
  return false;
}

/* ------------------------------------------------------------------ topics */

bool rest_check_topic_name(struct api_call *call) {
  struct slice name = api_text(call, "topic");
  if (topic_name_is_valid(name)) return true;
  api_reject(call, MHD_HTTP_BAD_REQUEST, "invalid_parameter", "Invalid topic name \"%.*s\".",
             SLICE_PRINT(name));
  return false;
}

struct topic_search {
  struct topic_load load;
  struct api_call *call;
  int64_t min_partitions;
  void (*proceed)(struct api_call *call, struct topic *topic);
};

static void on_topic(struct topic_load *load, enum control_status status, struct topic *topic,
                     const char *reason) {
  const struct topic_search *search = container_of(load, struct topic_search, load);
  struct api_call *call = search->call;
  if (status != CONTROL_OK) {
    api_reject_result(call, &(struct control_result){.status = status, .code = reason});
  } else if (topic == NULL) {
    api_reject(call, MHD_HTTP_NOT_FOUND, "topic_not_found", "Topic \"%.*s\" does not exist.",
               SLICE_PRINT(api_text(call, "topic")));
  } else if (!access_allows_topic(&call->request, topic)) {
    api_reject(call, MHD_HTTP_FORBIDDEN, "topic_access_denied",
               "An ACL or the access policy of topic \"%s\" denies read access.", topic->name);
  } else if (topic->partition_count < search->min_partitions) {
    api_reject(call, MHD_HTTP_NOT_FOUND, "partition_not_found",
               "Partition %lld of topic \"%s\" does not exist.",
               (long long)search->min_partitions - 1, topic->name);
  } else {
    search->proceed(call, topic);
  }
}

void rest_find_topic(struct api_call *call, int64_t min_partitions,
                     void (*proceed)(struct api_call *call, struct topic *topic)) {
  if (!rest_check_topic_name(call)) return;
  struct request *request = &call->request;
  struct topics *topics = request->front_end->services.topics;
  struct slice name = api_text(call, "topic");
  struct topic *topic = topics_find(topics, name);
  if (topic && topic->partition_count >= min_partitions && access_allows_topic(request, topic)) {
    proceed(call, topic);
    return;
  }
  struct topic_search *search = arena_allocate(&request->arena, sizeof *search);
  *search =
      (struct topic_search){.load = {.on_done = on_topic, .deadline_us = request->deadline_us},
                            .call = call,
                            .min_partitions = min_partitions,
                            .proceed = proceed};
  topics_load(topics, &search->load, name);
}

/* ------------------------------------------------------------------ responses */

static void on_written(struct worker_job *job) {
  struct api_call *call = api_call_of(request_of_job(job));
  request_charge_quota(&call->request, QUOTA_FETCHED, call->reply.body.length);
  api_respond(call);
}

void rest_respond_records(struct api_call *call, size_t stored_bytes,
                          void (*write)(struct worker_job *job)) {
  struct request *request = &call->request;
  struct worker_pool *workers = request->front_end->services.workers;
  /* A record always fits in base64. As a JSON string, it can take six times its size. */
  call->reply.body.limit += 2 * stored_bytes;
  request->job = (struct worker_job){.run = write, .done = on_written};
  if (stored_bytes > LARGE_BYTES) {
    request_set_charge(request, request->charged + 2 * stored_bytes); /* batches and response */
    worker_pool_submit(workers, &request->job);
  } else {
    write(&request->job);
    on_written(&request->job);
  }
}
