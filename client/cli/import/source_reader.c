/* Reads ranges of partitions with librdkafka's simple consumer, which needs no group. See
 * source.h. */
#include <inttypes.h>
#include <string.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "import/source.h"
#include "log/record_headers.h"

/* Partitions that are fetched at the same time. */
#define READER_SLOTS 32u
#define TICK_US 200000
#define POLL_MS 50

struct slot {
  struct source_range *range; /* NULL: free */
  rd_kafka_topic_t *topic;
  int64_t next_offset;
};

struct reader {
  struct source *source;
  const struct source_visitor *visitor;
  rd_kafka_queue_t *queue;
  struct slot slots[READER_SLOTS];
  unsigned active;
  struct buffer headers; /* of the current record */
  int64_t begun_us, ticked_us, received_us;
  int64_t offsets_total, offsets_done, records, bytes;
};

static int end_range(struct reader *reader, struct source_range *range) {
  const struct source_visitor *visitor = reader->visitor;
  return visitor->on_end ? visitor->on_end(visitor->context, range) : EXIT_DONE;
}

static int start_range(struct reader *reader, struct source_range *range) {
  if (range->from >= range->to) return end_range(reader, range);
  struct slot *slot = reader->slots;
  while (slot->range) slot++;
  rd_kafka_topic_t *topic = rd_kafka_topic_new(reader->source->consumer, range->topic, NULL);
  if (!topic || rd_kafka_consume_start_queue(topic, range->partition, range->from, reader->queue)) {
    const char *reason = rd_kafka_err2str(rd_kafka_last_error());
    if (topic) rd_kafka_topic_destroy(topic);
    return source_report(reader->source, "start reading", reason);
  }
  *slot = (struct slot){.range = range, .topic = topic, .next_offset = range->from};
  reader->active++;
  return EXIT_DONE;
}

static void free_slot(struct reader *reader, struct slot *slot) {
  rd_kafka_consume_stop(slot->topic, slot->range->partition);
  rd_kafka_topic_destroy(slot->topic);
  slot->range = NULL;
  reader->active--;
}

static void advance_slot(struct reader *reader, struct slot *slot, int64_t offset) {
  reader->offsets_done += offset - slot->next_offset;
  slot->next_offset = offset;
}

static int finish_slot(struct reader *reader, struct slot *slot) {
  struct source_range *range = slot->range;
  advance_slot(reader, slot, range->to);
  free_slot(reader, slot);
  return end_range(reader, range);
}

/* librdkafka returns names as C strings, but its lookup compares their whole length. So it finds
 * fewer headers with a name than seem to have it if one of them continues after a NUL byte. */
static bool is_name_cut(const rd_kafka_headers_t *headers, size_t index, const char *name) {
  const char *other;
  const void *value;
  size_t earlier = 0, size;
  for (size_t i = 0; i < index; i++) {
    earlier +=
        rd_kafka_header_get_all(headers, i, &other, &value, &size) == 0 && strcmp(other, name) == 0;
  }
  return rd_kafka_header_get(headers, earlier, name, &value, &size) != 0;
}

/* Stores the message's headers in `block`, in the format of log/headers.h. False if they are
 * malformed. */
static bool convert_headers(const rd_kafka_message_t *message, struct buffer *block,
                            struct source_record *found) {
  struct log_record *record = &found->record;
  rd_kafka_headers_t *headers;
  rd_kafka_resp_err_t error = rd_kafka_message_headers(message, &headers);
  if (error) return error == RD_KAFKA_RESP_ERR__NOENT;
  size_t count = rd_kafka_header_cnt(headers), size;
  const char *name;
  const void *value;
  block->length = 0;
  buffer_append_u32(block, (uint32_t)count);
  for (size_t i = 0; rd_kafka_header_get_all(headers, i, &name, &value, &size) == 0; i++) {
    found->has_cut_name |= i < RECORD_MAX_HEADERS && is_name_cut(headers, i, name);
    buffer_append_string(block, slice_text(name));
    buffer_append_u32(block, value ? (uint32_t)size : UINT32_MAX);
    if (value) buffer_append(block, value, size);
    record_header_to_field(slice_text(name), slice_of(value, size), record);
  }
  if (count) record->headers = buffer_slice(block);
  record->deliver_at = 0; /* the record has its offset already */
  return true;
}

static int visit_record(struct reader *reader, struct slot *slot,
                        const rd_kafka_message_t *message) {
  rd_kafka_timestamp_type_t type;
  struct source_record found = {
      .record = {.offset = message->offset,
                 .payload = slice_of(message->payload, message->len),
                 .key = slice_of(message->key, message->key_len),
                 .has_timestamp = true,
                 .timestamp = rd_kafka_message_timestamp(message, &type)}};
  found.is_stamped = type == RD_KAFKA_TIMESTAMP_LOG_APPEND_TIME;
  if (!convert_headers(message, &reader->headers, &found)) {
    return cli_error("cannot read the headers at offset %" PRId64
                     " of partition %d of topic \"%s\"",
                     message->offset, message->partition, slot->range->topic);
  }
  advance_slot(reader, slot, message->offset + 1);
  reader->records++;
  reader->bytes += (int64_t)log_record_bytes(&found.record);
  int status = reader->visitor->on_record(reader->visitor->context, slot->range, &found);
  if (status != EXIT_DONE || slot->next_offset < slot->range->to) return status;
  return finish_slot(reader, slot);
}

/* Continues a range at the source's current log start offset. Planning again would repeat a read
 * that keeps no position, which never ends if it takes longer than retention's interval. */
static int skip_deleted(struct reader *reader, struct slot *slot) {
  struct source_range *range = slot->range;
  rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(1);
  rd_kafka_topic_partition_list_add(list, range->topic, range->partition);
  int status = source_list_offsets(reader->source, SOURCE_LOG_START, list);
  int64_t start = list->elems[0].offset;
  rd_kafka_topic_partition_list_destroy(list);
  if (status != EXIT_DONE) return status;
  if (start <= slot->next_offset) return IMPORT_STALE; /* truncated or re-created */
  range->from = start < range->to ? start : range->to;
  advance_slot(reader, slot, range->from);
  free_slot(reader, slot);
  return start_range(reader, range);
}

static int take_message(struct reader *reader, const rd_kafka_message_t *message) {
  struct slot *slot = reader->slots, *end = slot + READER_SLOTS;
  while (slot < end && !(slot->range && slot->topic == message->rkt &&
                         slot->range->partition == message->partition)) {
    slot++;
  }
  if (slot == end) return EXIT_DONE; /* fetched beyond a finished range */
  switch (message->err) {
    case RD_KAFKA_RESP_ERR_NO_ERROR:
      if (message->offset < slot->next_offset) return EXIT_DONE;
      if (message->offset >= slot->range->to) return finish_slot(reader, slot);
      return visit_record(reader, slot, message);
    case RD_KAFKA_RESP_ERR__PARTITION_EOF:
      return message->offset >= slot->range->to ? finish_slot(reader, slot) : IMPORT_STALE;
    case RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET:
    case RD_KAFKA_RESP_ERR_OFFSET_OUT_OF_RANGE:
      return reader->visitor->skips_deleted ? skip_deleted(reader, slot) : IMPORT_STALE;
    default:
      return cli_error("cannot read partition %d of topic \"%s\" at the source: %s",
                       message->partition, slot->range->topic, rd_kafka_message_errstr(message));
  }
}

static int tick(struct reader *reader, int64_t now) {
  const struct source_visitor *visitor = reader->visitor;
  if (cli_is_stopping()) return IMPORT_STALE;
  if (now - reader->received_us > (int64_t)reader->source->timeout_ms * 1000) {
    return source_report(reader->source, "read records", "nothing arrived within --timeout-ms");
  }
  if (visitor->activity) {
    cli_show_progress("%s: %.0f %%, %" PRId64 " records, %.1f MB, %.1f MB/s", visitor->activity,
                      100.0 * (double)reader->offsets_done / (double)reader->offsets_total,
                      reader->records, (double)reader->bytes / 1e6,
                      (double)reader->bytes / (double)(now - reader->begun_us));
  }
  int status = visitor->on_tick ? visitor->on_tick(visitor->context) : EXIT_DONE;
  /* The callback's time does not count, or a slow one would run again after every record. */
  reader->ticked_us = clock_monotonic_us();
  reader->received_us += reader->ticked_us - now;
  return status;
}

static int poll_once(struct reader *reader) {
  rd_kafka_message_t *message = rd_kafka_consume_queue(reader->queue, POLL_MS);
  int status = message ? take_message(reader, message) : EXIT_DONE;
  int64_t now = clock_monotonic_us();
  if (message) {
    reader->received_us = now;
    rd_kafka_message_destroy(message);
  }
  return status == EXIT_DONE && now - reader->ticked_us >= TICK_US ? tick(reader, now) : status;
}

int source_read(struct source *source, struct source_range *ranges, size_t count,
                const struct source_visitor *visitor) {
  struct reader reader = {
      .source = source, .visitor = visitor, .queue = rd_kafka_queue_new(source->consumer)};
  reader.begun_us = reader.ticked_us = reader.received_us = clock_monotonic_us();
  for (size_t i = 0; i < count; i++) {
    if (ranges[i].to > ranges[i].from) reader.offsets_total += ranges[i].to - ranges[i].from;
  }
  int status = EXIT_DONE;
  for (size_t next = 0; status == EXIT_DONE && (next < count || reader.active > 0);) {
    bool has_room = next < count && reader.active < READER_SLOTS;
    status = has_room ? start_range(&reader, &ranges[next++]) : poll_once(&reader);
  }
  for (unsigned i = 0; i < READER_SLOTS; i++) {
    if (reader.slots[i].range) free_slot(&reader, &reader.slots[i]);
  }
  rd_kafka_queue_destroy(reader.queue);
  buffer_release(&reader.headers);
  cli_clear_progress();
  return status;
}
