/* A failure of one partition becomes an entry of CONSUME's response, so that it holds up no other.
 * A stream has no such entries: it fails as a whole, and the client then asks with CONSUME. */
#include "protocol/crs2/listed_read.h"

#include "base/text.h"
#include "protocol/crs2/call.h"
#include "protocol/crs2/commands.h"
#include "protocol/crs2/consume_response.h"
#include "protocol/crs2/crs2.h"
#include "protocol/crs2/fields.h"
#include "protocol/crs2/handlers.h"
#include "protocol/crs2/reading.h"
#include "protocol/crs2/wire/frame.h"
#include "server/access.h"

#define MAX_POSITIONS 100000u /* as many as a cluster has partitions by default */

/* A response is about this large, unless one record is larger. A client holds several. */
#define RESPONSE_BYTES ((size_t)4 << 20)

struct listed_topic {
  struct slice name;
  struct topic *topic; /* a reference; NULL if it does not exist */
  bool is_fresh;       /* it is not from the cache */
};

struct listed_read {
  struct reading reading; /* first */
  struct listed_position *positions;
  unsigned position_count, next_position; /* the topics of those before it are found */
  struct listed_topic *topics;
  unsigned topic_count;
  struct topic_load load;
  struct told_position *told; /* one for each source */
  struct buffer failures;     /* their entries */
  struct fetcher_position rest;
};

static void listed_read_release(struct call *call) {
  struct listed_read *read = call->request.state;
  fetcher_end(&read->reading.fetcher);
  for (unsigned i = 0; i < read->topic_count; i++) topic_release(read->topics[i].topic);
  buffer_release(&read->failures);
}

/* ------------------------------------------------------------------ entries */

/* Leaves room for the header of an entry, and returns where it is. */
static size_t begin_entry(struct buffer *out) {
  static const uint8_t header[POSITION_ENTRY_HEADER_SIZE];
  size_t start = out->length;
  buffer_append(out, header, sizeof header);
  return start;
}

static void finish_entry(struct buffer *out, size_t start, struct position_entry entry) {
  if (out->length < start + POSITION_ENTRY_HEADER_SIZE) return; /* over the buffer's limit */
  entry.body.length = out->length - start - POSITION_ENTRY_HEADER_SIZE;
  position_entry_encode(&entry, out->data + start);
}

/* Appends a source's records as a batch. Returns the offset of the first that is left out, or -1.
 */
static int64_t add_records(const struct fetcher *fetcher, struct fetcher_source *source,
                           bool is_extended, struct buffer *out) {
  if (source->visible.records == 0) return -1;
  const struct fetcher alone = {.sources = source,
                                .source_count = 1,
                                .max_records = fetcher->max_records,
                                .max_bytes = fetcher->max_bytes};
  return consume_response_build(&alone, slice_text(source->topic->name), source->partition,
                                INT64_MAX, is_extended, out)
      .rest.offset;
}

struct fetcher_position listed_read_build(const struct fetcher *fetcher, struct told_position *told,
                                          bool is_extended, struct buffer *out) {
  size_t payload_start = out->length;
  for (unsigned i = 0; i < fetcher->source_count; i++) {
    struct fetcher_source *source = &fetcher->sources[i];
    struct position_entry entry = {
        .index = told[i].index,
        .kind = fetcher_is_caught_up(source) ? POSITION_AT_END : POSITION_BEHIND,
        .next_offset = source->next_offset,
        .history = {(uint64_t)source->topic->salted_log_id, source->leader_epoch}};
    bool has_news = source->visible.records > 0 || entry.next_offset != told[i].offset ||
                    !history_equals(entry.history, told[i].history) || fetcher->until_us == 0;
    /* The records of a source that has failed since may be among the lost ones. */
    if (!source->was_read || source->status != FETCHER_OK || !has_news) continue;

    size_t start = begin_entry(out);
    int64_t rest_offset = add_records(fetcher, source, is_extended, out);
    if (start > payload_start && out->length - payload_start > FRAME_SAFE_PAYLOAD) {
      out->length = start;
      return (struct fetcher_position){.source = i, .offset = source->offset};
    }
    if (rest_offset >= 0) {
      entry.kind = POSITION_BEHIND;
      entry.next_offset = rest_offset;
    }
    finish_entry(out, start, entry);
    told[i].offset = entry.next_offset;
    told[i].history = entry.history;
    if (rest_offset >= 0) return (struct fetcher_position){.source = i, .offset = rest_offset};
  }
  return (struct fetcher_position){.source = fetcher->source_count, .offset = -1};
}

/* ------------------------------------------------------------------ failures */

/* Adds an entry for the position. A stream fails instead, and the result is then false. */
static bool fail_position(struct listed_read *read, unsigned index, const char *code,
                          struct error_field *fields, size_t field_count) {
  struct call *call = read->reading.call;
  if (call->command->is_streamed) {
    call_fail_with(call, code, fields, field_count, NULL);
    return false;
  }
  struct wire_error error = {
      .code = slice_text(code), .fields = fields, .field_count = (uint16_t)field_count};
  error.error_class = error_class_of(error.code);
  error.retryable = error_is_retryable(error.error_class);
  size_t start = begin_entry(&read->failures);
  (void)!error_encode(&error, &read->failures); /* it rejects only fields that these never are */
  finish_entry(&read->failures, start,
               (struct position_entry){.index = index, .kind = POSITION_FAILED});
  return true;
}

#define FAIL_POSITION(read, index, code, ...)                           \
  fail_position(read, index, code, (struct error_field[]){__VA_ARGS__}, \
                sizeof((struct error_field[]){__VA_ARGS__}) / sizeof(struct error_field))

/* The records from `first_lost` on are not those that the client has read. */
static bool fail_lost(struct listed_read *read, unsigned index, int64_t earliest,
                      int64_t first_lost) {
  struct call *call = read->reading.call;
  const struct listed_position *position = &read->positions[index];
  if (call->arguments.exact_history == true) {
    return FAIL_POSITION(read, index, "history_changed",
                         FIELD_SLICE("topic", read->topics[position->topic].name));
  }
  return FAIL_POSITION(
      read, index, "OFFSET_OUT_OF_RANGE", FIELD_NUMBER(call, "requested", position->offset),
      FIELD_NUMBER(call, "earliest", earliest), FIELD_NUMBER(call, "latest", first_lost),
      FIELD_NUMBER(call, "lost", position->offset - first_lost));
}

static bool fail_denied(struct listed_read *read, unsigned index) {
  return FAIL_POSITION(read, index, "NOT_AUTHORIZED_FOR_TOPIC", FIELD_TEXT("operation", "read"),
                       FIELD_SLICE("topic", read->topics[read->positions[index].topic].name));
}

static void fail_source(struct listed_read *read, const struct fetcher_source *source,
                        unsigned index) {
  struct call *call = read->reading.call;
  enum fetcher_status status = source->status;
  if (status == FETCHER_OK || status == FETCHER_TOPIC_GONE) return; /* the next lookup tells more */
  if (status == FETCHER_TRUNCATED || status == FETCHER_FENCED) {
    fail_lost(read, index, source->earliest_offset, source->end_offset);
  } else if (status == FETCHER_OUT_OF_RANGE) {
    FAIL_POSITION(read, index, "OFFSET_OUT_OF_RANGE",
                  FIELD_NUMBER(call, "requested", read->positions[index].offset),
                  FIELD_NUMBER(call, "earliest", source->earliest_offset),
                  FIELD_NUMBER(call, "latest", source->end_offset));
  } else if (status == FETCHER_DENIED) {
    fail_denied(read, index);
  } else if (status == FETCHER_TIMED_OUT) {
    FAIL_POSITION(read, index, "request_timeout", FIELD_TEXT("outcome", "not_accepted"));
  } else {
    bool is_final = status == FETCHER_FAILED || status == FETCHER_REMOTE_DAMAGED;
    FAIL_POSITION(read, index, is_final ? "command_failed" : "coordinator_not_available",
                  FIELD_TEXT("reason", read->reading.fetcher.reason));
  }
}

/* ------------------------------------------------------------------ finding the topics */

static bool has_other_log(const struct listed_position *position, const struct topic *topic) {
  return position->history.log != 0 && position->history.log != (uint64_t)topic->salted_log_id;
}

static bool may_read(const struct listed_read *read, const struct topic *topic) {
  return access_allows_topic(&read->reading.call->request, topic);
}

static bool is_readable(const struct listed_read *read, const struct listed_position *position) {
  const struct topic *topic = read->topics[position->topic].topic;
  return topic && position->partition < topic->partition_count && may_read(read, topic) &&
         !has_other_log(position, topic);
}

static bool fail_unreadable(struct listed_read *read, unsigned index) {
  const struct listed_position *position = &read->positions[index];
  const struct listed_topic *listed = &read->topics[position->topic];
  if (listed->topic == NULL)
    return FAIL_POSITION(read, index, "topic_not_found", FIELD_SLICE("topic", listed->name));
  if (position->partition >= listed->topic->partition_count) {
    return FAIL_POSITION(read, index, "partition_not_found",
                         FIELD_NUMBER(read->reading.call, "partition", position->partition));
  }
  return may_read(read, listed->topic) ? fail_lost(read, index, 0, 0) : fail_denied(read, index);
}

static void add_source(struct listed_read *read, unsigned index) {
  const struct listed_position *position = &read->positions[index];
  struct topic *topic = read->topics[position->topic].topic;
  struct fetcher *fetcher = &read->reading.fetcher;
  bool is_known = position->history.log != 0;
  bool is_exact = is_known && read->reading.call->arguments.exact_history == true;
  read->told[fetcher->source_count] =
      (struct told_position){index, position->offset, position->history};
  fetcher->sources[fetcher->source_count++] = (struct fetcher_source){
      .topic = topic_retain(topic),
      .partition = position->partition,
      .offset = position->offset < INT64_MAX ? position->offset : INT64_MAX - 1,
      .epoch_rule = is_exact ? EPOCH_FENCE : EPOCH_VALIDATE,
      .leader_epoch = is_known ? position->history.leader_epoch
                               : topic_leader_epoch(topic, position->partition)};
}

static void find_topics(struct listed_read *read);

static void on_topic(struct topic_load *load, enum control_status status, struct topic *topic,
                     const char *reason) {
  struct listed_read *read = container_of(load, struct listed_read, load);
  struct listed_topic *listed = &read->topics[read->positions[read->next_position].topic];
  if (status != CONTROL_OK) {
    call_fail_control_status(read->reading.call, status, reason);
    return;
  }
  topic_release(listed->topic);
  listed->topic = topic ? topic_retain(topic) : NULL;
  listed->is_fresh = true;
  find_topics(read);
}

/* Never rejects based on the cache: another broker may just have changed the topic. */
static void find_topics(struct listed_read *read) {
  struct call *call = read->reading.call;
  struct topics *topics = call_crs2(call)->base.services.topics;
  for (; read->next_position < read->position_count; read->next_position++) {
    const struct listed_position *position = &read->positions[read->next_position];
    struct listed_topic *listed = &read->topics[position->topic];
    if (is_readable(read, position)) {
      add_source(read, read->next_position);
    } else if (!listed->is_fresh) {
      read->load =
          (struct topic_load){.deadline_us = call->request.deadline_us, .on_done = on_topic};
      topics_load(topics, &read->load, listed->name);
      return;
    } else if (!fail_unreadable(read, read->next_position)) {
      return;
    }
  }
  read->reading.on_found(&read->reading);
}

/* ------------------------------------------------------------------ the request */

static unsigned count_items(struct slice list) {
  unsigned count = 1;
  for (size_t i = 0; i < list.length && count <= MAX_POSITIONS; i++) count += list.data[i] == ',';
  return count;
}

/* Returns NULL, or why the lists are invalid. */
static const char *read_lists(struct listed_read *read, struct slice names, struct slice items) {
  struct topics *topics = call_crs2(read->reading.call)->base.services.topics;
  for (struct slice name; text_take_item(&names, ',', &name);) {
    if (field_check_topic_name(name) != NULL) return "topics must be a list of topic names";
    struct topic *cached = topics_find(topics, name);
    read->topics[read->topic_count++] =
        (struct listed_topic){.name = name, .topic = cached ? topic_retain(cached) : NULL};
  }
  for (struct slice item; text_take_item(&items, ',', &item);) {
    struct listed_position *position = &read->positions[read->position_count++];
    if (!listed_position_parse(item, position))
      return "an item is <topic>:<partition>:<offset>[:<history>]";
    if (position->topic >= read->topic_count) return "an item's topic is no index into topics";
  }
  return NULL;
}

void listed_read_begin(struct call *call, void (*on_found)(struct reading *reading)) {
  /* As they were sent, like the names that auth.c has authorized. */
  struct slice names = call_field(call, "topics"), items = call_field(call, "positions");
  size_t topic_count = count_items(names), count = count_items(items);
  const char *problem = NULL;
  if (call->request.operation != OPERATION_FETCH) problem = "standalone must be true";
  if (topic_count > MAX_POSITIONS || count > MAX_POSITIONS) problem = "more than 100000 items";
  if (problem == NULL) {
    struct arena *arena = &call->request.arena;
    struct listed_read *read = reading_create(call, sizeof *read, on_found);
    struct fetcher *fetcher = &read->reading.fetcher;
    call->on_free = listed_read_release;
    read->topics = arena_try_allocate(arena, array_bytes(topic_count, sizeof *read->topics));
    read->positions = arena_try_allocate(arena, array_bytes(count, sizeof *read->positions));
    read->told = arena_try_allocate(arena, array_bytes(count, sizeof *read->told));
    fetcher->sources = arena_try_allocate(arena, array_bytes(count, sizeof *fetcher->sources));
    if (call_fail_if_marked(call)) return;
    problem = read_lists(read, names, items);
  }
  if (problem) {
    call_fail(call, "invalid_positions", FIELD_TEXT("reason", problem));
  } else {
    find_topics(call->request.state);
  }
}

const struct told_position *listed_read_told(const struct reading *reading) {
  return ((const struct listed_read *)reading)->told;
}

/* ------------------------------------------------------------------ CONSUME */

static void build_response(struct call *call, struct buffer *out) {
  struct listed_read *read = call->request.state;
  read->rest =
      listed_read_build(&read->reading.fetcher, read->told, call->arguments.headers == true, out);
  /* A failure that finds no room is met again by the next request. */
  if (out->length + read->failures.length <= FRAME_SAFE_PAYLOAD)
    buffer_append_slice(out, buffer_slice(&read->failures));
}

static void on_built(struct call *call) {
  struct listed_read *read = call->request.state;
  if (read->reading.fetcher.source_count > 0) fetcher_advance(&read->reading.fetcher, read->rest);
}

static void on_ready(struct fetcher *fetcher) {
  struct listed_read *read = (struct listed_read *)reading_of(fetcher);
  struct call *call = read->reading.call;
  call->request.waited_us += fetcher->waited_us;
  for (unsigned i = 0; i < fetcher->source_count; i++)
    fail_source(read, &fetcher->sources[i], read->told[i].index);
  reading_charge(&read->reading, 1);
  call_reply_built(call, fetcher->bytes + read->failures.length, build_response, on_built);
}

/* Stops waiting when the client disconnects or the broker shuts down. */
static void on_cancel(struct request *request) {
  struct listed_read *read = request->state;
  fetcher_stop_waiting(&read->reading.fetcher);
}

static void begin_fetch(struct reading *reading) {
  struct call *call = reading->call;
  struct fetcher *fetcher = &reading->fetcher;
  if (((struct listed_read *)reading)->failures.length == 0) reading_set_wait(reading);
  fetcher->max_bytes = RESPONSE_BYTES;
  fetcher->on_ready = on_ready;
  if (fetcher->source_count == 0) {
    on_ready(fetcher);
    return;
  }
  call->request.on_cancel = on_cancel;
  fetcher_begin(fetcher, call->request.identity);
}

void listed_read_consume(struct call *call) {
  listed_read_begin(call, begin_fetch);
}
