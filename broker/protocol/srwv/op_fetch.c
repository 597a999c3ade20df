/* Fetch (SRWV specification, section 7.3): a long poll on one partition, with read_committed
 * isolation.
 *
 * An idle consumer repeats the same request, so the fetcher is cached in the connection. Until a
 * notification arrives, it knows that there are no new records and does not query PostgreSQL. */
#include <stdlib.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/memory.h"
#include "protocol/srwv/fetch_result.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"
#include "protocol/srwv/wire/records.h"

#define DEFAULT_BYTES (1 << 20)
#define MOST_BYTES (16 << 20)

/* Cached fetchers per connection. The least recently used one is evicted. */
#define MOST_FOLLOWERS 64u

struct srwv_follower {
  struct fetcher; /* first */
  struct fetcher_source source;
  struct srwv_call *call;
  int64_t from_offset;          /* no visible records from here to source.next_offset */
  int64_t end;                  /* high watermark when the response was started */
  struct fetcher_position rest; /* first record not in the response */
  struct srwv_follower *prev, *next;
};

static void follower_free(struct srwv_follower *follower) {
  fetcher_end((struct fetcher *)follower);
  free(follower);
}

void srwv_end_followers(struct srwv_client *client) {
  struct srwv_follower *follower, *next;
  DL_FOREACH_SAFE(client->followers, follower, next) follower_free(follower);
  client->followers = NULL;
}

/* Caches the fetcher if it has waited for notifications and neither failed nor was cancelled. */
static void follower_keep(struct srwv_follower *follower) {
  struct srwv_client *client = srwv_client_of(follower->call);
  unsigned count;
  struct srwv_follower *kept;
  if (client == NULL || follower->source.status != FETCHER_OK || follower->until_us == 0 ||
      follower->is_hurried) {
    follower_free(follower);
    return;
  }
  DL_COUNT(client->followers, kept, count);
  if (count == MOST_FOLLOWERS) {
    kept = client->followers;
    DL_DELETE(client->followers, kept);
    follower_free(kept);
  }
  DL_APPEND(client->followers, follower);
}

/* Removes the partition's fetcher from the cache, and returns it if it can resume at `offset`. */
static struct srwv_follower *follower_take(struct srwv_client *client, const struct topic *topic,
                                           int32_t partition, int64_t offset) {
  struct srwv_follower *follower;
  DL_FOREACH(client->followers, follower) {
    const struct fetcher_source *source = &follower->source;
    if (source->topic->log_id == topic->log_id && source->partition == partition) break;
  }
  if (follower == NULL) return NULL;
  DL_DELETE(client->followers, follower);
  if (follower->from_offset <= offset && offset <= follower->source.next_offset) return follower;
  follower_free(follower);
  return NULL;
}

/* ------------------------------------------------------------------ response */

static void fetch_fail(struct srwv_call *call, const struct srwv_follower *follower) {
  const char *name = follower->source.topic->name;
  switch (follower->source.status) {
    case FETCHER_TOPIC_GONE:
      srwv_fail(call, SRWV_TOPIC_NOT_FOUND, "topic \"%s\" was deleted", name);
      break;
    case FETCHER_DENIED:
      srwv_fail(call, SRWV_AUTHORIZATION_FAILED, "permission denied to read topic \"%s\"", name);
      break;
    case FETCHER_TIMED_OUT:
      srwv_fail(call, SRWV_TIMEOUT, "timed out reading topic \"%s\"", name);
      break;
    case FETCHER_UNAVAILABLE:
      call->outcome = "availability";
      srwv_fail(call, SRWV_UNKNOWN_ERROR, "topic \"%s\" is temporarily unavailable", name);
      break;
    default:
      srwv_fail(call, SRWV_UNKNOWN_ERROR, "could not read topic \"%s\": %s", name,
                follower->reason);
  }
}

/* An empty response must not report a high watermark beyond the fetch offset: the client would
 * assume that records were deleted, and skip those that have just arrived. */
static void fetch_build(struct srwv_call *call, struct buffer *out) {
  const struct srwv_fetch_request *request = call->body;
  struct srwv_follower *follower = call->state;
  const struct fetcher_source *source = &follower->source;
  int64_t end = follower->end;
  if (source->visible.records == 0 && end > request->offset) end = request->offset;
  buffer_reserve(out, source->visible.bytes); /* an estimate, to avoid reallocation */
  buffer_append_u64(out, (uint64_t)end);
  const struct srwv_gathered gathered =
      srwv_append_gathered(source, follower->max_bytes, srwv_record_append, out);
  if (gathered.count > 0) follower->from_offset = gathered.last_offset + 1;
  follower->rest = gathered.rest_offset < 0
                       ? (struct fetcher_position){.source = 1}
                       : (struct fetcher_position){.offset = gathered.rest_offset};
}

static void fetch_free(struct srwv_call *call) {
  struct srwv_follower *follower = call->state;
  fetcher_advance((struct fetcher *)follower, follower->rest);
  follower_keep(follower);
}

static void fetch_on_ready(struct fetcher *fetcher) {
  struct srwv_follower *follower = (struct srwv_follower *)fetcher;
  struct srwv_call *call = follower->call;
  call->on_cancel = NULL;
  follower->end = srwv_high_watermark(&follower->source);
  if (follower->source.status == FETCHER_OK) {
    srwv_answer_built(call, follower->bytes, fetch_build);
  } else {
    fetch_fail(call, follower);
  }
}

/* ------------------------------------------------------------------ request */

static void fetch_on_cancel(struct request *request) {
  fetcher_stop_waiting(((struct srwv_call *)request)->state);
}

static struct srwv_follower *follower_begin(struct srwv_call *call, struct topic *topic) {
  const struct srwv_fetch_request *request = call->body;
  struct srwv_follower *follower = memory_allocate_zeroed(1, sizeof *follower);
  follower->source = (struct fetcher_source){
      .topic = topic_retain(topic), .partition = request->partition, .offset = request->offset};
  follower->node = call->front_end->fetcher;
  follower->sources = &follower->source;
  follower->source_count = 1;
  follower->below_stable = follower->only_committed = true;
  follower->from_earliest = follower->waits_beyond = true;
  follower->max_records = INT64_MAX;
  follower->from_offset = request->offset;
  follower->on_ready = fetch_on_ready;
  return follower;
}

static void fetch_on_topic(struct srwv_call *call, struct topic *topic) {
  const struct srwv_fetch_request *request = call->body;
  struct srwv_client *client = srwv_client_of(call);
  if (request->offset < 0) {
    srwv_fail(call, SRWV_INVALID_OFFSET, "invalid offset %lld: must not be negative",
              (long long)request->offset);
    return;
  }
  if (client == NULL) { /* the client has disconnected */
    srwv_fail(call, SRWV_UNKNOWN_ERROR, "client disconnected");
    return;
  }
  struct srwv_follower *follower =
      follower_take(client, topic, request->partition, request->offset);
  bool goes_on = follower != NULL;
  if (!goes_on) follower = follower_begin(call, topic);
  follower->call = call;
  follower->max_bytes = request->max_bytes <= 0           ? DEFAULT_BYTES
                        : request->max_bytes > MOST_BYTES ? MOST_BYTES
                                                          : (size_t)request->max_bytes;
  /* The request timeout starts after the client's max_wait_ms. */
  int64_t wait_us = request->max_wait_ms > 0 ? (int64_t)request->max_wait_ms * 1000 : 0;
  follower->until_us = wait_us ? clock_monotonic_us() + wait_us : 0;
  call->deadline_us += wait_us;
  follower->deadline_us = call->deadline_us;
  follower->rest = (struct fetcher_position){.offset = request->offset};
  call->state = follower;
  call->on_free = fetch_free;
  if (goes_on) {
    fetcher_next((struct fetcher *)follower);
  } else {
    fetcher_begin((struct fetcher *)follower, client->principal, client_peer(call->client));
  }
  request_wait(&call->request, fetch_on_cancel);
}

void srwv_handle_fetch(struct srwv_call *call) {
  const struct srwv_fetch_request *request = call->body;
  srwv_find_partition(call, request->topic, request->partition, USE_READ, true, fetch_on_topic);
}
