/* See produce_record.h. */
#include "produce_record.h"

#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "log/record_headers.h"
#include "produce_json.h"

int record_maker_check(struct record_maker *maker) {
  maker->reads_json = strcmp(maker->format, "json") == 0;
  if (strcmp(maker->format, "binary") == 0) maker->mode = LINES_BINARY;
  if (strcmp(maker->format, "file") == 0) maker->mode = LINES_WHOLE;
  maker->unit = maker->mode == LINES_WHOLE ? "file" : "line";
  if (!maker->reads_json && maker->mode == LINES_TEXT && strcmp(maker->format, "lines") != 0) {
    return cli_error("produce: invalid value \"%s\" for -f: expected lines, binary, json or file",
                     maker->format);
  }
  if (maker->reads_json && (maker->key || maker->separator || maker->makes_tombstones)) {
    return cli_error(
        "produce: -k, -K and -Z cannot be used with JSON input. "
        "For plain lines, add -f lines");
  }
  if (maker->key && maker->separator)
    return cli_error("produce: -k and -K cannot be used together");
  if (maker->separator && !*maker->separator) {
    return cli_error("produce: -K requires a non-empty separator");
  }
  if (maker->separator && strcmp(maker->separator, "\\t") == 0) maker->separator = "\t";
  if (maker->payload_serializer.message && !maker->payload_serializer.name) {
    return cli_error("produce: --message requires --schema");
  }
  if (maker->key_serializer.message && !maker->key_serializer.name) {
    return cli_error("produce: --key-message requires --key-schema");
  }
  if (maker->key_serializer.name && !maker->key && !maker->separator && !maker->reads_json) {
    return cli_error("produce: --key-schema requires -k or -K");
  }
  return EXIT_DONE;
}

static int open_serializer(struct serializer *serializer, struct cli *cli) {
  if (serializer->name == NULL) return EXIT_DONE;
  return schema_fetch_for_writing(cli, serializer->name, &serializer->schema);
}

int record_maker_open(struct record_maker *maker, struct cli *cli) {
  int status = open_serializer(&maker->key_serializer, cli);
  return status == EXIT_DONE ? open_serializer(&maker->payload_serializer, cli) : status;
}

static bool serialize(struct serializer *serializer, const char *unit, uint64_t number,
                      const char *what, struct slice *value) {
  struct cached_schema *schema = &serializer->schema;
  if (serializer->name == NULL || value->data == NULL) return true;
  buffer_cut(&serializer->bytes, 0);
  if (!payload_encode(schema->parsed, schema->id, slice_text(serializer->message), *value,
                      &serializer->bytes, schema->problem)) {
    (void)cli_error("%s %" PRIu64 ": the %s does not match schema %d: %s", unit, number, what,
                    schema->id, schema->problem);
    return false;
  }
  *value = buffer_slice(&serializer->bytes);
  return true;
}

static void split_line(const struct record_maker *maker, struct slice line, struct slice *key,
                       struct slice *payload) {
  struct slice separator = slice_text(maker->separator);
  const uint8_t *cut = separator.length && line.length
                           ? memmem(line.data, line.length, separator.data, separator.length)
                           : NULL;
  *key = slice_text(maker->key);
  *payload = line;
  if (cut) {
    *key = slice_of(line.data, (size_t)(cut - line.data));
    *payload = slice_of(cut + separator.length, line.length - key->length - separator.length);
  }
  if (payload->length == 0) *payload = slice_text(maker->makes_tombstones ? NULL : "");
}

bool record_maker_skips(const struct record_maker *maker, struct slice line) {
  bool is_json =
      maker->reads_json || (maker->payload_serializer.name && maker->mode != LINES_WHOLE);
  bool is_tombstone = maker->makes_tombstones && !maker->separator && line.length == 0;
  return is_json && !is_tombstone && text_trim(line).length == 0;
}

bool record_maker_make(struct record_maker *maker, uint64_t number, struct slice line,
                       struct input_record *record) {
  *record = (struct input_record){.timestamp_ms = clock_wall_us() / 1000};
  buffer_cut(&maker->headers, 0);
  if (maker->reads_json) {
    arena_release(&maker->arena);
    const char *problem = produce_json_parse(line, &maker->arena, &maker->headers, record);
    if (problem) {
      (void)cli_error("line %" PRIu64 ": %s", number, problem);
      return false;
    }
  } else {
    split_line(maker, line, &record->key, &record->payload);
  }
  for (size_t i = 0; i < maker->header_options.count; i++) {
    const char *text = maker->header_options.items[i];
    size_t length = strcspn(text, "=");
    record_header_add(&maker->headers, slice_of(text, length),
                      slice_text(text[length] ? text + length + 1 : NULL));
  }
  record->headers = buffer_slice(&maker->headers);
  if (record->key.length == 0) record->key.data = NULL;
  return serialize(&maker->key_serializer, maker->unit, number, "key", &record->key) &&
         serialize(&maker->payload_serializer, maker->unit, number, "payload", &record->payload);
}

static void close_serializer(struct serializer *serializer) {
  schema_free(serializer->schema.parsed);
  buffer_release(&serializer->bytes);
}

void record_maker_close(struct record_maker *maker) {
  close_serializer(&maker->key_serializer);
  close_serializer(&maker->payload_serializer);
  buffer_release(&maker->headers);
  arena_release(&maker->arena);
}
