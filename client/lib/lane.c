/* Fetches for many readers over one connection (docs/reference/crs2.md#reading-many-partitions).
 * The next poll is sent as soon as a response arrives, so that the broker works while the
 * application processes the records. That response is received only when all of them are taken, so
 * a lane holds one at a time. */
#include <stdlib.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/text.h"
#include "consumer.h"

#define LONG_POLL_MS 5000 /* also the interval of a stream's keepalives */
#define MAX_GATHERED_BYTES (1u << 20)

static size_t count_listed(const struct lane *lane) {
  return lane->listed.length / sizeof(struct reader *);
}

static struct reader *listed_reader(const struct lane *lane, size_t index) {
  return ((struct reader **)(void *)lane->listed.data)[index];
}

/* A request in flight would be answered first, so its connection has to go. */
static void abandon_request(struct lane *lane) {
  if (lane->state != LANE_IDLE) link_disconnect(&lane->link);
  lane->state = LANE_IDLE;
  lane->may_stream = false;
}

/* ---- requests -------------------------------------------------------------------------------- */

/* The broker fills a response in the order of the list, so the readers take turns to be first. */
static void list_readers(const struct pgcursus_consumer *consumer, struct lane *lane) {
  struct reader *first =
      count_listed(lane) ? listed_reader(lane, lane->turn % count_listed(lane)) : consumer->readers;
  struct reader *reader = first;
  lane->listed.length = lane->turn = 0;
  do {
    if (reader->lane == lane && !reader->is_at_end)
      buffer_append(&lane->listed, &reader, sizeof(struct reader *));
    reader = reader->next ? reader->next : consumer->readers;
  } while (reader != first);
}

/* Readers of one topic are usually adjacent. Otherwise its name is repeated. */
static void format_positions(const struct lane *lane, struct buffer *topics,
                             struct buffer *positions) {
  uint32_t topic_count = 0;
  for (size_t i = 0; i < count_listed(lane); i++) {
    const struct reader *reader = listed_reader(lane, i);
    if (i == 0 || strcmp(reader->topic, listed_reader(lane, i - 1)->topic) != 0)
      buffer_append_format(topics, "%s%s", topic_count++ ? "," : "", reader->topic);
    if (i > 0) buffer_append_u8(positions, ',');
    const struct listed_position position = {
        .topic = topic_count - 1,
        .partition = reader->partition,
        .offset = reader->wanted < INT64_MAX ? (int64_t)reader->wanted : INT64_MAX,
        .history = reader->history};
    listed_position_format(&position, positions);
  }
}

/* Only queues the request and writes it. The next receive detects a broken connection. */
static enum pgcursus_result send_request(const struct pgcursus_consumer *consumer,
                                         struct lane *lane) {
  const struct pgcursus_consumer_options *options = &consumer->options;
  struct pgcursus *client = lane->link.client;
  bool streams = options->streams && lane->may_stream;
  struct buffer topics = {0}, positions = {0};
  list_readers(consumer, lane);
  format_positions(lane, &topics, &positions);
  struct field_list list = {.count = 0};
  field_list_add_text(&list, "standalone", "true"); /* the readers have the positions */
  field_list_add_bytes(&list, "topics", client_bytes(buffer_slice(&topics)));
  field_list_add_bytes(&list, "positions", client_bytes(buffer_slice(&positions)));
  field_list_add_text(&list, "headers", "true");
  if (options->group) field_list_add_text(&list, "exact_history", "true");
  if (options->reads_uncommitted) field_list_add_text(&list, "isolation", "read_uncommitted");
  if (!options->stops_at_end && !options->streams)
    field_list_add_unsigned(&list, "wait_ms", LONG_POLL_MS);
  enum pgcursus_result result;
  if (lane->listed.is_short || topics.is_short || positions.is_short) {
    buffer_release(&lane->listed);
    result = client_fail(client, PGCURSUS_NO_MEMORY, "%s", memory_is_exhausted);
  } else {
    result = pgcursus_send(client, streams ? COMMAND_STREAM : COMMAND_CONSUME, list.fields,
                           list.count, NULL);
  }
  buffer_release(&topics);
  buffer_release(&positions);
  if (result != PGCURSUS_OK) return result;
  lane->state = streams ? LANE_STREAMING : LANE_POLLING;
  lane->responded_us = clock_monotonic_us();
  (void)!pgcursus_try_flush(client);
  return PGCURSUS_OK;
}

/* ---- responses ------------------------------------------------------------------------------- */

static enum pgcursus_result take_records(const struct pgcursus_consumer *consumer,
                                         struct reader *reader,
                                         const struct position_entry *entry) {
  struct lane *lane = reader->lane;
  struct pgcursus_batch batch = {.record_count = 0};
  const struct pgcursus_reply reply = {.payload = client_bytes(entry->body)};
  if (entry->body.length > 0) {
    enum pgcursus_result result = pgcursus_read_batch(lane->link.client, &reply, &batch);
    if (result != PGCURSUS_OK) return result;
  }
  size_t count = batch.record_count, length = reader->records.length;
  while (count > 0 && batch.records[count - 1].offset >= reader->end_offset) count--;
  if (count > 0) buffer_append(&reader->records, batch.records, count * sizeof *batch.records);
  if (reader->records.length != length + count * sizeof *batch.records)
    return client_fail(lane->link.client, PGCURSUS_NO_MEMORY, "%s", memory_is_exhausted);
  lane->untaken += count;
  reader->wanted = (uint64_t)entry->next_offset;
  if (consumer->options.group == NULL) reader->history = entry->history;
  bool is_exhausted = entry->kind == POSITION_AT_END && batch.record_count == 0;
  if (consumer->options.stops_at_end && !reader->is_at_end &&
      (is_exhausted || reader->wanted >= reader->end_offset)) {
    reader->is_at_end = true;
    lane->active_count--;
  }
  return PGCURSUS_OK;
}

/* Gives the link's failure to a reader, which returns it after its records. */
static enum pgcursus_result keep_failure(struct reader *reader) {
  struct lane *lane = reader->lane;
  if (reader->failure == NULL) {
    reader->failure = memory_allocate_zeroed(1, sizeof *reader->failure);
    if (reader->failure == NULL) return PGCURSUS_NO_MEMORY;
    lane->untaken++;
  }
  failure_copy(reader->failure, &lane->link.failure);
  return PGCURSUS_OK;
}

/* What the entries of a response have shown. */
struct response {
  bool has_failure;
  struct reader *unavailable; /* one whose failure is worth a retry */
  struct slice reason;        /* that failure, encoded */
};

static enum pgcursus_result take_failure(struct pgcursus_consumer *consumer, struct reader *reader,
                                         struct slice error, struct response *response) {
  struct link *link = &reader->lane->link;
  enum pgcursus_result result = client_decode_error(link->client, error);
  if (result != PGCURSUS_REJECTED) return result;
  failure_take(&link->failure, link->client, result);
  response->has_failure = true;
  if (link->failure.error.retryable) {
    response->unavailable = reader;
    response->reason = error;
  } else if (!reader_recover(consumer, reader, &link->failure) &&
             keep_failure(reader) != PGCURSUS_OK) {
    return client_fail(link->client, PGCURSUS_NO_MEMORY, "%s", memory_is_exhausted);
  }
  return PGCURSUS_OK;
}

static enum pgcursus_result take_entries(struct pgcursus_consumer *consumer, struct lane *lane,
                                         struct pgcursus_bytes payload, struct response *response) {
  struct pgcursus *client = lane->link.client;
  if (!client_keep_bytes(&lane->payloads, &payload))
    return client_fail(client, PGCURSUS_NO_MEMORY, "%s", memory_is_exhausted);
  lane->responded_us = clock_monotonic_us();
  enum pgcursus_result result = PGCURSUS_OK;
  struct cursor input = cursor_over(client_slice(payload));
  while (result == PGCURSUS_OK && !cursor_is_finished(&input)) {
    struct position_entry entry;
    if (!position_entry_decode(&input, &entry) || entry.index >= count_listed(lane))
      return client_fail(client, PGCURSUS_BROKEN, "the response has a malformed entry");
    struct reader *reader = listed_reader(lane, entry.index);
    if (entry.kind == POSITION_FAILED) {
      result = take_failure(consumer, reader, entry.body, response);
    } else {
      result = take_records(consumer, reader, &entry);
      if (entry.body.length > 0) lane->turn = entry.index + 1;
    }
  }
  return result;
}

/* The link has its failure. */
static enum pgcursus_result retry_request(struct lane *lane) {
  bool is_answered = lane->link.failure.result == PGCURSUS_REJECTED;
  if (is_answered) lane->state = LANE_IDLE;
  enum pgcursus_result result = link_retry(&lane->link);
  abandon_request(lane);
  return result == PGCURSUS_AGAIN ? PGCURSUS_OK : result;
}

static enum pgcursus_result take_response(struct pgcursus_consumer *consumer, struct lane *lane,
                                          const struct pgcursus_reply *reply) {
  struct link *link = &lane->link;
  struct response response = {.has_failure = false};
  enum pgcursus_result result = take_entries(consumer, lane, reply->payload, &response);
  if (result != PGCURSUS_OK) return result;
  lane->state = LANE_IDLE;
  lane->may_stream = !response.has_failure;
  if (response.unavailable) {
    if (link_fail(link, client_decode_error(link->client, response.reason)) != PGCURSUS_AGAIN)
      (void)keep_failure(response.unavailable); /* or it fails again */
    return PGCURSUS_OK;
  }
  link_succeed(link);
  if (lane->active_count > 0 && consumer->state == MEMBER_STABLE)
    (void)send_request(consumer, lane); /* or later, by lane_work() */
  return PGCURSUS_OK;
}

/* The broker pushes a frame for each write. An application that commits after each poll would fall
 * behind for good if it got them one by one, so all frames that have arrived are taken together. */
static enum pgcursus_result take_frames(struct pgcursus_consumer *consumer, struct lane *lane,
                                        struct pgcursus_reply *reply) {
  struct response response = {.has_failure = false};
  enum pgcursus_result result = take_entries(consumer, lane, reply->payload, &response);
  if (result != PGCURSUS_OK) return result;
  link_succeed(&lane->link);
  while (result == PGCURSUS_OK && lane->payloads.allocated < MAX_GATHERED_BYTES) {
    result = pgcursus_try_receive(lane->link.client, reply);
    if (result != PGCURSUS_OK) break;
    result = reply->is_stream_end ? PGCURSUS_END
                                  : take_entries(consumer, lane, reply->payload, &response);
  }
  /* The positions have their history, so the next poll meets any cause that lasts. */
  if (result != PGCURSUS_OK && result != PGCURSUS_AGAIN) abandon_request(lane);
  return PGCURSUS_OK;
}

/* The end of a stream has only a reason. The poll that follows has the typed error. */
static enum pgcursus_result end_stream(struct lane *lane, struct pgcursus_bytes message) {
  struct slice reason = text_truncate(client_slice(pgcursus_ok_field(message, "reason")), 40);
  if (slice_equals_text(reason, "removed") || slice_equals_text(reason, "offset_out_of_range")) {
    abandon_request(lane);
    return PGCURSUS_OK;
  }
  failure_set(&lane->link.failure, PGCURSUS_BROKEN, "the broker closed the stream (%.*s)",
              SLICE_PRINT(reason));
  return retry_request(lane);
}

/* ---- the lane's loop ------------------------------------------------------------------------- */

void lane_follow_changes(const struct pgcursus_consumer *consumer, struct lane *lane) {
  if (!lane->has_changed) return;
  abandon_request(lane);
  lane->listed.length = lane->active_count = 0;
  lane->has_changed = false;
  for (struct reader *reader = consumer->readers; reader; reader = reader->next) {
    if (reader->lane != lane) continue;
    if (reader->has_moved) {
      reader_discard(reader);
      reader->wanted = reader->position;
      reader->has_moved = reader->is_at_end = false;
    }
    lane->active_count += !reader->is_at_end;
  }
}

static void release_records(const struct pgcursus_consumer *consumer, struct lane *lane) {
  if (lane->payloads.allocated == 0) return;
  for (struct reader *reader = consumer->readers; reader; reader = reader->next) {
    if (reader->lane == lane) reader_discard(reader);
  }
  arena_release(&lane->payloads);
}

int64_t lane_due_us(const struct lane *lane) {
  if (lane->has_changed || lane->untaken > 0) return 0;
  if (lane->active_count == 0) return INT64_MAX;
  if (lane->state == LANE_IDLE) return lane->link.paused_until_us;
  if (client_has_frame(lane->link.client)) return 0;
  return lane->responded_us +
         (lane->link.session->config.timeout_ms + (int64_t)LONG_POLL_MS) * 1000;
}

enum pgcursus_result lane_work(struct pgcursus_consumer *consumer, struct lane *lane) {
  struct link *link = &lane->link;
  if (lane->untaken > 0) return PGCURSUS_OK;
  release_records(consumer, lane);
  if (lane->active_count == 0) return PGCURSUS_OK;
  enum pgcursus_result result = link_open(link);
  if (result != PGCURSUS_OK) return result == PGCURSUS_AGAIN ? PGCURSUS_OK : result;
  struct pgcursus_reply reply;
  if (lane->state == LANE_IDLE) result = send_request(consumer, lane);
  if (result == PGCURSUS_OK) result = pgcursus_try_flush(link->client);
  if (result == PGCURSUS_OK) result = pgcursus_try_receive(link->client, &reply);
  if (result == PGCURSUS_OK && reply.is_stream_end) return end_stream(lane, reply.payload);
  if (result == PGCURSUS_OK) {
    result = lane->state == LANE_STREAMING ? take_frames(consumer, lane, &reply)
                                           : take_response(consumer, lane, &reply);
  }
  if (result == PGCURSUS_OK ||
      (result == PGCURSUS_AGAIN && clock_monotonic_us() < lane_due_us(lane))) {
    return PGCURSUS_OK;
  }
  if (result == PGCURSUS_AGAIN) {
    failure_set(&link->failure, PGCURSUS_TIMEOUT, "timed out waiting for a response");
  } else {
    failure_take(&link->failure, link->client, result);
  }
  return retry_request(lane);
}

void lane_release(struct lane *lane) {
  link_release(&lane->link);
  buffer_release(&lane->listed);
  arena_release(&lane->payloads);
}
