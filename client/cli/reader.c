/* See reader.h. */
#include "reader.h"

#include <inttypes.h>

#include "base/text.h"

#define LONG_POLL_MS 5000u

void reader_begin(struct reader *reader, struct cli *cli, const struct read_options *options,
                  const char *topic, int32_t partition, uint64_t offset) {
  *reader = (struct reader){.link = {.cli = cli},
                            .options = options,
                            .topic = topic,
                            .partition = partition,
                            .offset = offset,
                            .until = UINT64_MAX,
                            .wanted = offset,
                            .done = offset,
                            .committed = offset};
}

void reader_end(struct reader *reader) {
  link_close(&reader->link);
}

static bool has_records(const struct reader *reader) {
  return reader->taken < reader->batch.record_count;
}

const struct pgcursus_record *reader_take(struct reader *reader) {
  if (!has_records(reader)) return NULL;
  const struct pgcursus_record *record = &reader->batch.records[reader->taken++];
  reader->offset = record->offset + 1;
  return record;
}

int64_t reader_due(const struct reader *reader) {
  if (reader->is_at_end || has_records(reader)) return INT64_MAX;
  if (!reader->link.client || reader->link.paused_until) return reader->link.paused_until;
  return reader->waits_since + (reader->link.cli->timeout_ms + LONG_POLL_MS) * 1000;
}

/* ---- errors ---------------------------------------------------------------------------------- */

/* Rewinds, so that the records not yet taken are fetched again. */
static int reader_fail(struct reader *reader, enum pgcursus_result result, int64_t now) {
  reader->is_requested = false;
  reader->wanted = reader->offset;
  return link_handle_error(&reader->link, result, now);
}

/* Skips records that retention deleted before they were read. */
static bool skip_removed(struct reader *reader, const struct pgcursus_error *error) {
  struct slice code = slice_of(error->code.data, error->code.length);
  uint64_t earliest = cli_read_number(pgcursus_error_field(error, "earliest"));
  if (!reader->skips_removed || !slice_equals_text(code, "OFFSET_OUT_OF_RANGE") ||
      earliest <= reader->offset) {
    return false;
  }
  cli_notice(reader->link.cli,
             "topic %s, partition %" PRId32 ": records %" PRIu64 " to %" PRIu64
             " were deleted before they could be read",
             reader->topic, reader->partition, reader->offset, earliest - 1);
  reader->offset = reader->wanted = earliest;
  reader->is_requested = false;
  return true;
}

/* Reconnects if the stream ended for a transient reason, such as a broker shutdown. */
static int end_stream(struct reader *reader, struct pgcursus_bytes message, int64_t now) {
  struct pgcursus_bytes reason = pgcursus_ok_field(message, "reason");
  struct slice word = slice_of(reason.data, reason.length);
  bool is_transient = slice_equals_text(word, "stopped") || slice_equals_text(word, "timeout") ||
                      slice_equals_text(word, "error");
  char text[120];
  snprintf(text, sizeof text, "partition %" PRId32 ": the broker closed the stream (%.*s)",
           reader->partition, SLICE_PRINT(word));
  if (!is_transient) {
    (void)cli_error("%s", text);
    return EXIT_REJECTED;
  }
  reader->is_requested = false;
  reader->wanted = reader->offset;
  return link_lose(&reader->link, text, now);
}

/* ---- fetching -------------------------------------------------------------------------------- */

/* Queues a fetch without receiving, so the buffered records stay valid. A broken connection is
 * detected by the next receive. */
static int send_fetch(struct reader *reader, int64_t now) {
  const struct read_options *options = reader->options;
  const struct pgcursus_fetch fetch = {
      .topic = reader->topic,
      .partition = reader->partition,
      .offset = reader->wanted,
      /* With a real group, the broker would start at the committed offset instead of the requested
       * one, and would allow only one STREAM per partition. */
      .group = "-",
      .is_standalone = true,
      .isolation = options->isolation,
      .max_records = options->max_records,
      .wait_ms = options->stop_at_end ? 0 : LONG_POLL_MS,
      .with_headers = true,
  };
  struct pgcursus *client = reader->link.client;
  enum pgcursus_result result = options->stream ? pgcursus_send_stream(client, &fetch, NULL)
                                                : pgcursus_send_consume(client, &fetch, NULL);
  if (result == PGCURSUS_INVALID) return cli_report(client, result);
  reader->is_requested = true;
  reader->waits_since = now;
  return EXIT_DONE;
}

static int handle_response(struct reader *reader, const struct pgcursus_reply *reply, int64_t now) {
  const struct read_options *options = reader->options;
  link_note_success(&reader->link);
  reader->waits_since = now;
  if (reply->is_stream_end) return end_stream(reader, reply->payload, now);
  if (!options->stream) reader->is_requested = false;
  if (reply->payload.length == 0) return EXIT_DONE; /* keepalive */
  struct pgcursus *client = reader->link.client;
  int status = cli_report(client, pgcursus_read_batch(client, reply, &reader->batch));
  if (status != EXIT_DONE) return status;
  reader->taken = 0;
  reader->skips_removed = true;
  size_t count = reader->batch.record_count;
  while (count > 0 && reader->batch.records[count - 1].offset >= reader->until) count--;
  reader->batch.record_count = count;
  if (count > 0) reader->wanted = reader->batch.records[count - 1].offset + 1;
  reader->is_at_end = count == 0 && options->stop_at_end;
  if (reader->is_requested || reader->is_at_end) return EXIT_DONE;
  status = send_fetch(reader, now);
  /* A write error is detected by the next receive. */
  if (status == EXIT_DONE) (void)!pgcursus_try_flush(client);
  return status;
}

int reader_work(struct reader *reader, int64_t now) {
  struct link *link = &reader->link;
  if (has_records(reader)) {
    reader->waits_since = now;
    return EXIT_DONE;
  }
  if (reader->is_at_end) return EXIT_DONE;
  int status = link_connect(link, now);
  if (status != EXIT_DONE || !link_is_open(link, now)) return status;
  if (!reader->is_requested) status = send_fetch(reader, now);
  if (status != EXIT_DONE) return status;
  struct pgcursus_reply reply;
  enum pgcursus_result result = pgcursus_try_flush(link->client);
  if (result == PGCURSUS_OK) result = pgcursus_try_receive(link->client, &reply);
  reader->batch = (struct pgcursus_batch){0};
  reader->taken = 0;
  if (result == PGCURSUS_OK) return handle_response(reader, &reply, now);
  if (result == PGCURSUS_AGAIN) {
    bool is_late = now >= reader_due(reader);
    if (!is_late) return EXIT_DONE;
    reader->is_requested = false;
    return link_lose(link, "timed out waiting for a response", now);
  }
  if (result == PGCURSUS_REJECTED && skip_removed(reader, pgcursus_last_error(link->client))) {
    return EXIT_DONE;
  }
  return reader_fail(reader, result, now);
}
