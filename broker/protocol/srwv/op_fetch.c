/* Fetch (docs/reference/srwv-protocol.md#fetch): a long poll on one partition, with read_committed
 * isolation.
 *
 * An idle consumer repeats the same request, so the fetcher is cached in the connection. A cached
 * fetcher does not query PostgreSQL until it is notified of new records. */
#include <stdlib.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/memory.h"
#include "protocol/srwv/fetch_result.h"
#include "protocol/srwv/handlers.h"
#include "protocol/srwv/srwv.h"
#include "protocol/srwv/wire/records.h"

#define DEFAULT_BYTES (1 << 20)
#define MAX_BYTES (16 << 20)

/* Cached fetchers per connection. The least recently used one is evicted. */
#define MAX_CACHED_FETCHERS 64u

/* See fetch_wait_us(). */
#define STALL_US 900000
#define SHORT_WAIT_US 1000
#define BUFFERED_US 30000000

struct srwv_fetcher {
  struct fetcher base; /* first */
  struct fetcher_source source;
  struct srwv_call *call;
  int64_t from_offset;          /* no visible records from here to source.next_offset */
  struct fetcher_position rest; /* first record not in the response */
  int64_t delivered_us;         /* time of the last response if it had records, else 0 */
  struct srwv_fetcher *prev, *next;
};

static void cached_fetcher_free(struct srwv_fetcher *cached) {
  fetcher_end(&cached->base);
  free(cached);
}

void srwv_end_fetchers(struct srwv_client *client) {
  struct srwv_fetcher *cached, *next;
  DL_FOREACH_SAFE(client->fetchers, cached, next) cached_fetcher_free(cached);
  client->fetchers = NULL;
}

/* Caches the fetcher if it has waited for notifications and neither failed nor was cancelled. */
static void cached_fetcher_put(struct srwv_fetcher *cached) {
  struct srwv_client *client = srwv_client_of(cached->call);
  unsigned count;
  struct srwv_fetcher *kept;
  if (client == NULL || cached->source.status != FETCHER_OK || cached->base.until_us == 0 ||
      cached->base.stops_waiting) {
    cached_fetcher_free(cached);
    return;
  }
  DL_COUNT(client->fetchers, kept, count);
  if (count == MAX_CACHED_FETCHERS) {
    kept = client->fetchers;
    DL_DELETE(client->fetchers, kept);
    cached_fetcher_free(kept);
  }
  DL_APPEND(client->fetchers, cached);
}

/* Removes the partition's fetcher from the cache, and returns it if it can resume at `offset`. */
static struct srwv_fetcher *cached_fetcher_take(struct srwv_client *client,
                                                const struct topic *topic, int32_t partition,
                                                int64_t offset) {
  struct srwv_fetcher *cached;
  DL_FOREACH(client->fetchers, cached) {
    const struct fetcher_source *source = &cached->source;
    if (source->topic->log_id == topic->log_id && source->partition == partition) break;
  }
  if (cached == NULL) return NULL;
  DL_DELETE(client->fetchers, cached);
  if (cached->from_offset <= offset && offset <= cached->source.next_offset) return cached;
  cached_fetcher_free(cached);
  return NULL;
}

/* Whether the client has lately received records of a partition and has not fetched it since. */
static bool has_buffered_records(const struct srwv_client *client) {
  const struct srwv_fetcher *cached;
  int64_t since_us = clock_monotonic_us() - BUFFERED_US;
  DL_FOREACH(client->fetchers, cached) {
    if (cached->delivered_us != 0 && cached->delivered_us > since_us) return true;
  }
  return false;
}

/* Before it returns a buffered record, Surgewave's consumer long-polls each idle partition that
 * precedes the record's. Once a whole wait has passed like that, later ones are cut short. */
static int64_t fetch_wait_us(const struct srwv_client *client, int32_t max_wait_ms) {
  if (max_wait_ms <= 0) return 0;
  bool is_short = client->polls_in_turn && has_buffered_records(client);
  return is_short ? SHORT_WAIT_US : (int64_t)max_wait_ms * 1000;
}

/* ------------------------------------------------------------------ response */

static void fetch_fail(struct srwv_call *call, const struct srwv_fetcher *cached) {
  const char *name = cached->source.topic->name;
  switch (cached->source.status) {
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
    case FETCHER_REMOTE_UNAVAILABLE:
      call->request.outcome = "availability";
      srwv_fail(call, SRWV_UNKNOWN_ERROR, "topic \"%s\" is temporarily unavailable: %s", name,
                cached->base.reason);
      break;
    default:
      srwv_fail(call, SRWV_UNKNOWN_ERROR, "could not read topic \"%s\": %s", name,
                cached->base.reason);
  }
}

/* An empty response must not report a high watermark beyond the fetch offset: the client would
 * assume that records were deleted, and skip those that have just arrived. */
static void fetch_build(struct srwv_call *call, struct buffer *out) {
  const struct srwv_fetch_request *request = call->body;
  struct srwv_fetcher *cached = call->request.state;
  const struct fetcher_source *source = &cached->source;
  int64_t end = source->stable_offset;
  if (source->visible.records == 0 && end > request->offset) end = request->offset;
  buffer_reserve(out, source->visible.bytes); /* an estimate, to avoid reallocation */
  buffer_append_u64(out, (uint64_t)end);
  const struct srwv_fetched fetched =
      srwv_append_fetched(source, cached->base.max_bytes, srwv_record_append, out);
  if (fetched.count > 0) cached->from_offset = fetched.last_offset + 1;
  cached->rest = fetched.rest_offset < 0 ? (struct fetcher_position){.source = 1}
                                         : (struct fetcher_position){.offset = fetched.rest_offset};
}

static void fetch_free(struct srwv_call *call) {
  struct srwv_fetcher *cached = call->request.state;
  fetcher_advance(&cached->base, cached->rest);
  cached_fetcher_put(cached);
}

static void fetch_on_ready(struct fetcher *fetcher) {
  struct srwv_fetcher *cached = container_of(fetcher, struct srwv_fetcher, base);
  struct srwv_call *call = cached->call;
  call->request.on_cancel = NULL;
  cached->delivered_us = fetcher->records > 0 ? clock_monotonic_us() : 0;
  struct srwv_client *client = srwv_client_of(call);
  bool has_stalled = fetcher->records == 0 && fetcher->waited_us >= STALL_US;
  if (client && has_stalled && has_buffered_records(client)) client->polls_in_turn = true;
  if (cached->source.status == FETCHER_OK) {
    srwv_respond_built(call, cached->base.bytes, fetch_build);
  } else {
    fetch_fail(call, cached);
  }
}

/* ------------------------------------------------------------------ request */

static void fetch_on_cancel(struct request *request) {
  fetcher_stop_waiting(request->state);
}

static struct srwv_fetcher *cached_fetcher_create(struct srwv_call *call, struct topic *topic) {
  const struct srwv_fetch_request *request = call->body;
  struct srwv_fetcher *cached = memory_allocate_zeroed(1, sizeof *cached);
  cached->source = (struct fetcher_source){
      .topic = topic_retain(topic), .partition = request->partition, .offset = request->offset};
  cached->base.services = call->request.front_end->services.fetcher;
  cached->base.sources = &cached->source;
  cached->base.source_count = 1;
  cached->base.below_stable = cached->base.only_committed = true;
  cached->base.from_earliest = cached->base.waits_beyond = cached->base.needs_bounds = true;
  cached->base.max_records = INT64_MAX;
  cached->from_offset = request->offset;
  cached->base.on_ready = fetch_on_ready;
  return cached;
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
  struct srwv_fetcher *cached =
      cached_fetcher_take(client, topic, request->partition, request->offset);
  bool resumes = cached != NULL;
  if (!resumes) cached = cached_fetcher_create(call, topic);
  cached->call = call;
  cached->base.max_bytes = request->max_bytes <= 0          ? DEFAULT_BYTES
                           : request->max_bytes > MAX_BYTES ? MAX_BYTES
                                                            : (size_t)request->max_bytes;
  /* The request timeout starts after the client's max_wait_ms. */
  int64_t wait_us = fetch_wait_us(client, request->max_wait_ms);
  cached->base.until_us = wait_us ? clock_monotonic_us() + wait_us : 0;
  call->request.deadline_us += wait_us;
  cached->base.deadline_us = call->request.deadline_us;
  cached->rest = (struct fetcher_position){.offset = request->offset};
  call->request.state = cached;
  call->on_free = fetch_free;
  if (resumes) {
    fetcher_next(&cached->base);
  } else {
    fetcher_begin(&cached->base, call->request.identity);
  }
  request_wait(&call->request, fetch_on_cancel);
}

void srwv_handle_fetch(struct srwv_call *call) {
  const struct srwv_fetch_request *request = call->body;
  srwv_find_partition(call, request->topic, request->partition, true, fetch_on_topic);
}
