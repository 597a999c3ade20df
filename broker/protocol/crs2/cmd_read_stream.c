/* READ_STREAM and READ_STREAM_HISTORY (docs/reference/crs2.md#event-streams). The response is two
 * STREAM frames: a JSON envelope and a batch. Some errors are sent as an envelope alone
 * (docs/reference/crs2-wire.md#135-two-frames).
 *
 * The pages of one replay must come from one history of the stream. Between two pages, the topic
 * can be truncated or created again, the stream can be erased, and a restore or a failover can
 * replace events. The first page therefore names the replay's last event, its anchor, in
 * `replay_identity`. If a later page finds the same event, all earlier ones are the same too. */

#include "base/text.h"
#include "base/text_json.h"
#include "log/read/stream_page.h"
#include "protocol/crs2/aggregate.h"
#include "protocol/crs2/commands.h"
#include "protocol/crs2/consume_response.h"
#include "protocol/crs2/fields.h"
#include "protocol/crs2/handlers.h"
#include "protocol/crs2/wire/batch.h"

#define READ_DEFAULT_EVENTS 256
#define READ_DEFAULT_BYTES (8 << 20)
#define READ_EVENT_OVERHEAD 256

#define HISTORY_EVENT_OVERHEAD 64

/* Encoded size of an event without its strings. */
#define WIRE_EVENT_OVERHEAD 96u

struct read_stream {
  struct aggregate aggregate; /* first */
  bool is_paged;
  int64_t anchor_version; /* from the request's replay_identity, or ABSENT */
  struct stream_page page;
  const char *identity; /* the page's replay_identity */
  int32_t partition;
};

static bool is_history(const struct call *call) {
  return call->command->id == COMMAND_READ_STREAM_HISTORY;
}

/* ------------------------------------------------------------------ replay boundary */

static int64_t replay_last_version(const struct read_stream *read) {
  int64_t through = read->aggregate.call->arguments.to;
  return through == ABSENT ? read->page.head_version : through;
}

/* LOG_ID.ANCHOR_VERSION.ANCHOR_APPEND_ID */
static const char *format_replay_identity(const struct read_stream *read) {
  int64_t version =
      read->anchor_version == ABSENT ? replay_last_version(read) : read->anchor_version;
  return arena_format(&read->aggregate.call->request.arena, "%lld.%lld.%lld",
                      (long long)read->aggregate.stream.log_id, (long long)version,
                      (long long)read->page.anchor_id);
}

/* Returns ABSENT if the text is not an identity. It then differs from the page's in any case. */
static int64_t parse_anchor_version(struct slice identity) {
  struct slice log_id, version;
  int64_t number;
  bool is_valid = text_take_item(&identity, '.', &log_id) &&
                  text_take_item(&identity, '.', &version) && field_parse_int(version, &number);
  return is_valid ? number : ABSENT;
}

/* Responds with an error and returns false if the page does not continue the client's replay. */
static bool check_boundary(struct read_stream *read) {
  struct call *call = read->aggregate.call;
  struct slice expected = call->arguments.replay_identity;
  read->identity = format_replay_identity(read);
  if (expected.length && !slice_equals_text(expected, read->identity)) {
    call->is_rejected = true;
    call_fail_plain(call, "stream_replay_identity_changed");
  } else if (replay_last_version(read) > read->page.head_version) {
    call->is_rejected = true;
    call_fail(call, "stream_replay_boundary_unavailable",
              FIELD_NUMBER(call, "current", read->page.head_version),
              FIELD_NUMBER(call, "expected", replay_last_version(read)));
  } else {
    return true;
  }
  return false;
}

/* ------------------------------------------------------------------ frames */

static void append_paging(const struct read_stream *read, struct buffer *out) {
  const struct stream_page *page = &read->page;
  if (read->is_paged) {
    bool has_more = page->last_version < replay_last_version(read);
    buffer_append_format(out, ",\"has_more\":%s", has_more ? "true" : "false");
    if (has_more) {
      buffer_append_format(out, ",\"next_version\":%lld", (long long)page->last_version + 1);
    }
  }
}

static void append_read_members(const struct read_stream *read, struct buffer *out) {
  const struct stream_page *page = &read->page;
  buffer_append_format(out, ",\"count\":%u,\"stream_version\":%lld,\"replay_identity\":\"%s\"",
                       page->event_count, (long long)replay_last_version(read), read->identity);
  if (page->has_snapshot) {
    buffer_append_format(
        out, ",\"snapshot\":{\"version\":%lld,\"payload\":", (long long)page->snapshot_version);
    text_append_json_string(out, page->snapshot_payload);
    buffer_append_u8(out, '}');
  }
  append_paging(read, out);
}

/* Returns the version after the last event of the page, or 0 if the page is empty. */
static int64_t next_history_version(const struct read_stream *read) {
  struct stream_page_iterator iterator;
  struct log_record record;
  int64_t next = 0;
  stream_page_begin(&iterator, &read->page);
  while (stream_page_next(&iterator, &record)) next = record.aggregate_version + 1;
  return next;
}

static void append_history_members(const struct read_stream *read, struct buffer *out) {
  const struct stream_page *page = &read->page;
  int64_t to = read->aggregate.call->arguments.to;
  int64_t upper = to == ABSENT ? page->head_version : to;
  int64_t wanted = page->last_version - page->first_version + 1;
  int64_t next = next_history_version(read);
  const char *completeness = page->event_count == wanted ? "complete"
                             : page->event_count == 0    ? "unknown"
                                                         : "partial";
  bool has_more = page->event_count == wanted && wanted > 0 && next <= upper;
  if (next) buffer_append_format(out, ",\"next_version\":%lld", (long long)next);
  buffer_append_format(out, ",\"head_version\":%lld,\"completeness\":\"%s\",\"has_more\":%s",
                       (long long)page->head_version, completeness, has_more ? "true" : "false");
}

static void build_envelope(const struct read_stream *read, struct buffer *out) {
  buffer_append_text(out, "{\"status\":\"OK\",\"topic\":");
  text_append_json_string(out, read->aggregate.call->arguments.topic);
  buffer_append_text(out, ",\"key\":");
  text_append_json_string(out, read->aggregate.call->arguments.key);
  buffer_append_format(out, ",\"partition\":%d", read->partition);
  if (is_history(read->aggregate.call)) {
    append_history_members(read, out);
  } else {
    append_read_members(read, out);
  }
  if (read->aggregate.call->arguments.follows != ABSENT) {
    buffer_append_format(out, ",\"append_id\":%lld", (long long)read->page.append_id);
  }
  buffer_append_u8(out, '}');
}

static void build_batch(const struct read_stream *read, struct buffer *out) {
  struct batch_writer writer;
  batch_writer_begin(&writer, out, read->aggregate.call->arguments.topic, read->partition);
  struct stream_page_iterator iterator;
  struct log_record record;
  bool has_room = true;
  stream_page_begin(&iterator, &read->page);
  while (has_room && stream_page_next(&iterator, &record)) {
    struct record wire = consume_response_convert(&record, iterator.events.batch);
    wire.key = read->aggregate.call->arguments.key; /* the same for all events */
    has_room = batch_writer_add(&writer, &wire) == NULL;
  }
  batch_writer_finish(&writer);
}

static void build_frame(struct call *call, struct buffer *out) {
  const struct read_stream *read = call->request.state;
  if (call->frame_index == 0) {
    build_envelope(read, out);
  } else {
    build_batch(read, out);
  }
}

/* ------------------------------------------------------------------ response */

static size_t wire_size(const struct read_stream *read) {
  const struct stream_page *page = &read->page;
  size_t each = WIRE_EVENT_OVERHEAD + read->aggregate.call->arguments.topic.length +
                read->aggregate.call->arguments.key.length;
  return page->size + page->event_count * each;
}

static void fail_stream_index(struct read_stream *read) {
  struct call *call = read->aggregate.call;
  const struct stream_page *page = &read->page;
  call_fail(call, "stream_index_failed",
            FIELD_TEXT("reason",
                       arena_format(
                           &call->request.arena,
                           "versions %lld to %lld were requested, but only %u of them are retained",
                           (long long)page->first_version, (long long)page->last_version,
                           page->event_count)));
}

/* Responds with an error and returns false if READ_STREAM cannot return the page. */
static bool check_page(struct read_stream *read) {
  struct call *call = read->aggregate.call;
  const struct stream_page *page = &read->page;
  bool is_cut = page->last_version < replay_last_version(read);
  if (page->next_bytes && read->is_paged) {
    call->is_rejected = true;
    call_fail(call, "event_exceeds_page_budget", FIELD_NUMBER(call, "version", page->first_version),
              FIELD_NUMBER(call, "bytes", page->next_bytes),
              FIELD_NUMBER(call, "maximum", call->arguments.max_bytes));
  } else if ((is_cut && !read->is_paged) || wire_size(read) > FRAME_SAFE_PAYLOAD) {
    call->is_rejected = true;
    call_fail_plain(call, "stream_requires_pagination");
  } else if (page->event_count != page->last_version - page->first_version + 1) {
    fail_stream_index(read);
  } else {
    return true;
  }
  return false;
}

static bool check_history(struct read_stream *read) {
  struct call *call = read->aggregate.call;
  const struct stream_page *page = &read->page;
  if (call->arguments.to > page->head_version) {
    command_fail_in_envelope(call, "invalid_to_version");
  } else if (page->next_bytes) {
    command_fail_in_envelope(
        call, arena_format(&call->request.arena, "record_too_large version=%lld offset=%lld",
                           (long long)page->first_version, (long long)page->next_offset));
  } else {
    return true;
  }
  return false;
}

static void read_stream_respond(struct aggregate *aggregate, const struct control_result *result) {
  struct read_stream *read = container_of(aggregate, struct read_stream, aggregate);
  struct call *call = aggregate->call;
  if (!event_stream_page(&call->request, result, &read->page)) {
    call_fail(call, "stream_index_failed", FIELD_TEXT("reason", "the stored events are corrupt"));
    return;
  }
  read->partition = read->page.partition < 0 ? aggregate->stream.partition : read->page.partition;
  if (!(is_history(call) ? check_history(read) : check_boundary(read) && check_page(read))) return;
  size_t size = wire_size(read) + read->page.snapshot_payload.length;
  call_set_charge(call, call->request.charged + 2 * size);
  call_reply_stream_frames(call, 2, size, build_frame, NULL);
}

/* ------------------------------------------------------------------ handler */

/* Without limits, READ_STREAM reads everything. If one limit is given, the other has a default. */
static void choose_limits(struct read_stream *read, struct arguments *given) {
  read->is_paged = given->max_records != ABSENT || given->max_bytes != ABSENT;
  if (given->max_records == ABSENT) {
    given->max_records = read->is_paged ? READ_DEFAULT_EVENTS : BATCH_MAX_RECORDS;
  }
  if (given->max_bytes == ABSENT) {
    given->max_bytes = read->is_paged ? READ_DEFAULT_BYTES : FRAME_SAFE_PAYLOAD;
  }
}

static void submit_page(struct aggregate *aggregate) {
  struct read_stream *read = container_of(aggregate, struct read_stream, aggregate);
  struct arguments *given = &aggregate->call->arguments;
  bool is_all = !is_history(aggregate->call);
  if (is_all) choose_limits(read, given);
  read->anchor_version = parse_anchor_version(given->replay_identity);
  struct event_page_limits limits = {
      .first_version = given->from,
      .last_version = given->to,
      .from_snapshot = is_all && given->to == ABSENT,
      .follows = given->follows,
      .anchor_version = read->anchor_version,
      .max_events = given->max_records,
      .max_bytes = given->max_bytes,
      .event_overhead = is_all ? READ_EVENT_OVERHEAD : HISTORY_EVENT_OVERHEAD};
  event_stream_read_page(&aggregate->call->request, &aggregate->stream, &limits,
                         aggregate_on_result);
}

void handle_read_stream(struct call *call) {
  aggregate_query(call, sizeof(struct read_stream), submit_page, read_stream_respond);
}
