/* Reads the committed records of one partition from an offset, without a group. */
#include <inttypes.h>

#include "base/clock.h"
#include "base/json_scan.h"
#include "http/api/long_poll.h"
#include "http/rest/rest.h"
#include "log/read/fetcher.h"

struct reading {
  struct fetcher fetcher; /* first */
  struct fetcher_source source;
  struct api_call *call;
  struct long_poll poll;
  enum record_format format;
  int64_t next_offset; /* after the records in the response */
};

/* May run on a worker thread. The fetcher returns whole batches, which can exceed the limits. */
static void write_records(struct worker_job *job) {
  struct api_call *call = api_call_of(request_of_job(job));
  struct reading *reading = call->request.state;
  const struct fetcher_source *source = &reading->source;
  struct buffer *out = &call->reply.body;
  struct visible_iterator iterator;
  struct log_record record;
  reading->next_offset = source->next_offset;
  buffer_append_text(out, "{\"records\":[");
  size_t start = out->length;
  visible_iterator_begin(&iterator, &source->visible);
  for (int64_t count = 0; visible_iterator_next(&iterator, &record); count++) {
    size_t before = out->length;
    buffer_append_text(out, count ? ",{" : "{");
    record_json_append(out, &record, source->partition, iterator.records.batch->appended_at,
                       reading->format);
    buffer_append_u8(out, '}');
    if (count == reading->fetcher.max_records ||
        (count > 0 && out->length - start > reading->fetcher.max_bytes)) {
      buffer_cut(out, before);
      reading->next_offset = record.offset;
      break;
    }
  }
  buffer_append_format(
      out,
      "],\"next_offset\":%" PRId64 ",\"leader_epoch\":%d,\"earliest_offset\":%" PRId64
      ",\"end_offset\":%" PRId64 "}",
      reading->next_offset, source->leader_epoch, source->earliest_offset, source->end_offset);
}

static void reject_source(struct api_call *call, const struct reading *reading) {
  static const enum control_status statuses[] = {[FETCHER_UNAVAILABLE] = CONTROL_UNAVAILABLE,
                                                 [FETCHER_TIMED_OUT] = CONTROL_TIMED_OUT,
                                                 [FETCHER_FAILED] = CONTROL_FAILED};
  const struct fetcher_source *source = &reading->source;
  switch (source->status) {
    case FETCHER_OUT_OF_RANGE:
      api_reject(call, MHD_HTTP_CONFLICT, "offset_out_of_range",
                 "Offset %" PRId64 " is outside the range from %" PRId64 " to %" PRId64 ".",
                 source->offset, source->earliest_offset, source->end_offset);
      break;
    case FETCHER_FENCED:
    case FETCHER_TRUNCATED:
      api_reject(call, MHD_HTTP_CONFLICT, "log_truncated",
                 "The records from offset %" PRId64 " on were lost in a failover or restore.",
                 source->end_offset);
      break;
    case FETCHER_TOPIC_GONE:
      api_reject(call, MHD_HTTP_NOT_FOUND, "topic_not_found",
                 "Topic \"%s\" was deleted or truncated.", source->topic->name);
      break;
    case FETCHER_DENIED:
      api_reject(call, MHD_HTTP_FORBIDDEN, "topic_access_denied",
                 "Read access to topic \"%s\" was revoked.", source->topic->name);
      break;
    case FETCHER_REMOTE_UNAVAILABLE:
    case FETCHER_REMOTE_DAMAGED:
      api_reject_remote_read(call, source->status == FETCHER_REMOTE_DAMAGED,
                             reading->fetcher.reason);
      break;
    default:
      api_reject_result(call, &(struct control_result){.status = statuses[source->status],
                                                       .code = reading->fetcher.reason});
  }
}

static void on_ready(struct fetcher *fetcher) {
  struct reading *reading = container_of(fetcher, struct reading, fetcher);
  struct api_call *call = reading->call;
  call->request.on_cancel = NULL;
  call->request.waited_us = fetcher->waited_us;
  if (reading->source.status != FETCHER_OK) {
    reject_source(call, reading);
  } else if (fetcher->records > 0 || !long_poll_reject_empty(&reading->poll, call)) {
    rest_respond_records(call, fetcher->bytes, write_records);
  }
}

static void on_cancel(struct request *request) {
  fetcher_stop_waiting(request->state);
}

static void free_reading(struct api_call *call) {
  struct reading *reading = call->request.state;
  long_poll_end(&reading->poll);
  fetcher_count_delivered(&reading->source.visible, reading->next_offset);
  fetcher_end(&reading->fetcher);
}

static void on_topic(struct api_call *call, struct topic *topic) {
  struct request *request = &call->request;
  struct reading *reading = request->state;
  struct fetcher_source *source = &reading->source;
  struct fetcher *fetcher = &reading->fetcher;
  bool has_epoch = api_text(call, "leader_epoch").data != NULL;
  source->topic = topic_retain(topic);
  source->epoch_rule = has_epoch ? EPOCH_VALIDATE : EPOCH_REWIND;
  source->leader_epoch = has_epoch ? (int32_t)api_number(call, "leader_epoch")
                                   : topic_leader_epoch(topic, source->partition);
  int64_t wait_ms = long_poll_begin(&reading->poll, call);
  fetcher->services = request->front_end->services.fetcher;
  fetcher->sources = source;
  fetcher->source_count = 1;
  fetcher->below_stable = fetcher->only_committed = fetcher->needs_bounds = true;
  fetcher->max_records = api_number(call, "max_records");
  fetcher->max_bytes = (size_t)api_number(call, "max_bytes");
  fetcher->until_us = wait_ms ? clock_monotonic_us() + wait_ms * 1000 : 0;
  fetcher->deadline_us = request->deadline_us + wait_ms * 1000;
  fetcher->on_ready = on_ready;
  call->on_free = free_reading;
  request->on_cancel = on_cancel;
  fetcher_begin(fetcher, request->identity);
}

void rest_read(struct api_call *call) {
  struct reading *reading = arena_allocate_zeroed(&call->request.arena, sizeof *reading);
  struct slice offset = api_text(call, "offset");
  if (offset.data == NULL || slice_equals_text(offset, "earliest")) {
    reading->fetcher.from_earliest = true;
  } else if (slice_equals_text(offset, "latest")) {
    reading->source.offset = FETCHER_FROM_LATEST;
  } else if (offset.length == 0 || !json_scan_natural(offset, &reading->source.offset)) {
    api_reject(call, MHD_HTTP_BAD_REQUEST, "invalid_parameter",
               "offset must be earliest, latest or a non-negative integer, but is \"%.*s\".",
               SLICE_PRINT(offset));
    return;
  }
  if (!rest_read_format(call, &reading->format) || !api_check_quota(call, QUOTA_FETCHED)) return;
  reading->call = call;
  reading->source.partition = (int32_t)api_number(call, "partition");
  call->request.state = reading;
  rest_find_topic(call, api_number(call, "partition") + 1, on_topic);
}
