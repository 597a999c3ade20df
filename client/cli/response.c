/* Prints the response to any command. */
#include <string.h>

#include "base/text.h"
#include "base/text_json.h"
#include "cli.h"
#include "format.h"

static bool begins_with(struct pgcursus_bytes bytes, const char *text) {
  size_t length = strlen(text);
  return bytes.length >= length && memcmp(bytes.data, text, length) == 0;
}

/* READ_STREAM reports some failures as JSON in a frame with status OK
 * (docs/reference/crs2-wire.md#135-two-frames). A substring search is enough to recognize them. */
static bool is_failure_envelope(struct pgcursus_bytes payload) {
  static const char marker[] = "\"status\":\"ERROR\"";
  return begins_with(payload, "{") && payload.length < 4096 &&
         memmem(payload.data, payload.length, marker, sizeof marker - 1) != NULL;
}

static bool has_two_frames(const struct pgcursus_reply *reply) {
  uint16_t command = reply->command;
  return command == pgcursus_command_by_name("READ_STREAM") ||
         command == pgcursus_command_by_name("READ_STREAM_HISTORY") ||
         command == pgcursus_command_by_name("BROWSE_MESSAGES");
}

/* Converts "OK name=value ..." to a JSON object of strings. If a value is itself JSON, which is
 * possible only for the last field, just that value is written. */
static void write_fields(struct slice text, struct buffer *out) {
  struct slice word;
  const char *separator = "{";
  text_take_item(&text, ' ', &word); /* OK */
  while (text.length) {
    const uint8_t *equals = memchr(text.data, '=', text.length);
    size_t length = equals ? (size_t)(equals - text.data) : text.length;
    if (equals && length + 1 < text.length && (equals[1] == '{' || equals[1] == '[')) {
      buffer_cut(out, 0);
      buffer_append(out, equals + 1, text.length - length - 1);
      return;
    }
    text_take_item(&text, ' ', &word);
    buffer_append_text(out, separator);
    text_append_json_string(out, slice_of(word.data, length < word.length ? length : word.length));
    buffer_append_u8(out, ':');
    bool has_value = length < word.length;
    text_append_json_string(out, has_value
                                     ? slice_of(word.data + length + 1, word.length - length - 1)
                                     : slice_text(""));
    separator = ",";
  }
  buffer_append_text(out, *separator == '{' ? "{}" : "}");
}

static void write_batch(const struct pgcursus_batch *batch, bool as_json, struct buffer *out) {
  for (size_t i = 0; as_json && i < batch->record_count; i++) {
    format_record_json(out, batch->topic, batch->partition, &batch->records[i], NULL);
  }
  if (!as_json) format_batch_listing(out, batch);
}

static int print_frame(const struct cli *cli, struct pgcursus *client,
                       const struct pgcursus_reply *reply) {
  if (reply->payload.length == 0) return EXIT_DONE; /* a keepalive, or acks 0 */
  struct buffer out = {0};
  int status = EXIT_DONE;
  if (pgcursus_is_batch(reply->payload)) {
    struct pgcursus_batch batch;
    status = cli_report(client, pgcursus_read_batch(client, reply, &batch));
    if (status == EXIT_DONE) write_batch(&batch, cli->json, &out);
  } else {
    struct slice text = slice_of(reply->payload.data, reply->payload.length);
    if (cli->json && begins_with(reply->payload, "OK")) {
      write_fields(text, &out);
    } else {
      buffer_append_slice(&out, text);
    }
    if (out.data[out.length - 1] != '\n') buffer_append_u8(&out, '\n');
  }
  if (out.length) fwrite(out.data, 1, out.length, stdout);
  buffer_release(&out);
  return status;
}

/* Prints a STREAM until the broker closes it or the user interrupts. Keepalives arrive every 5
 * s. */
static int follow_stream(const struct cli *cli, struct pgcursus *client,
                         struct pgcursus_reply *reply) {
  while (!reply->is_stream_end && !begins_with(reply->payload, "STREAM_CONTROL type=CLOSE")) {
    if (cli_output_fails() || cli_is_stopping()) return EXIT_DONE;
    enum pgcursus_result result = pgcursus_receive(client, reply);
    if (result == PGCURSUS_INTERRUPTED) return EXIT_DONE;
    int status = cli_report(client, result);
    if (status == EXIT_DONE) status = print_frame(cli, client, reply);
    if (status != EXIT_DONE) return status;
  }
  return EXIT_DONE;
}

int cli_print_response(const struct cli *cli, struct pgcursus_reply *reply) {
  struct pgcursus *client = cli_connection(cli);
  if (has_two_frames(reply) && is_failure_envelope(reply->payload)) {
    fprintf(stderr, "%.*s\n", (int)reply->payload.length, (const char *)reply->payload.data);
    return EXIT_REJECTED;
  }
  int status = print_frame(cli, client, reply);
  if (status == EXIT_DONE && has_two_frames(reply)) {
    status = cli_report(client, pgcursus_receive(client, reply));
    if (status == EXIT_DONE) status = print_frame(cli, client, reply);
  } else if (status == EXIT_DONE && reply->is_stream &&
             reply->command == pgcursus_command_by_name("STREAM")) {
    status = follow_stream(cli, client, reply);
  }
  int output = cli_finish_output();
  return status == EXIT_DONE ? output : status;
}
