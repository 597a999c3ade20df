/* Synchronous requests to the broker, and error reporting. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "base/password_hash.h"
#include "base/text.h"
#include "base/text_nearest.h"
#include "cli.h"
#include "explain.h"

/* ---- reporting ------------------------------------------------------------------------------- */

/* Reverses the encoding of LIST_GROUPS (docs/reference/crs2.md#groups-and-offsets). Topic names
 * have no "%". */
static void decode_names(struct slice list, struct buffer *names) {
  for (size_t i = 0; i < list.length; i++) {
    struct slice next = slice_of(list.data + i, list.length - i < 3 ? 1 : 3);
    bool is_comma = slice_equals_text(next, "%2C");
    buffer_append_u8(names, is_comma ? ',' : list.data[i] == ',' ? '\0' : list.data[i]);
    if (is_comma || slice_equals_text(next, "%25")) i += 2;
  }
}

void cli_list_names(const struct cli *cli, const char *kind, struct buffer *names) {
  struct pgcursus_reply reply;
  bool is_topic = strcmp(kind, "topic") == 0;
  if (pgcursus_session_call(cli->session, is_topic ? "LIST" : "LIST_GROUPS", NULL, 0, &reply) !=
      PGCURSUS_OK)
    return;
  struct pgcursus_bytes list = pgcursus_ok_field(reply.payload, is_topic ? "topics" : "groups");
  /* Group names may contain spaces, so their list extends to the end of the response. */
  if (list.data == NULL) return;
  if (!is_topic) {
    list.length =
        reply.payload.length - (size_t)((const char *)list.data - (const char *)reply.payload.data);
  }
  decode_names(slice_of(list.data, list.length), names);
}

void cli_guess_name(const struct cli *cli, const char *kind, const char *wanted,
                    char guess[static CLI_GUESS]) {
  if (strcmp(kind, "topic") != 0 && strcmp(kind, "group") != 0) return;
  struct text_nearest nearest = text_nearest_to(wanted);
  struct buffer names = {0};
  cli_list_names(cli, kind, &names);
  struct slice rest = buffer_slice(&names), name;
  while (text_take_item(&rest, '\0', &name)) text_offer(&nearest, name);
  (void)cli_guess(&nearest, guess);
  buffer_release(&names);
}

/* Prints the broker's error, and with `cli` a suggestion for a misspelled topic or group. The error
 * is copied first, because the request for the list of names invalidates it. */
static int report_rejection(const struct cli *cli, const struct pgcursus_error *error) {
  struct slice code = slice_of(error->code.data, error->code.length);
  bool is_topic = slice_equals_text(code, "topic_not_found");
  bool is_group = slice_equals_text(code, "group_not_found");
  struct pgcursus_bytes field = pgcursus_error_field(error, is_topic ? "topic" : "group");
  char *wanted = memory_copy_slice(slice_of(field.data, field.length));
  char *message = explain_error(error);
  char *wire = cli_is_verbose ? memory_copy_text(error->readable) : NULL;
  char guess[CLI_GUESS] = "";
  if (cli && (is_topic || is_group))
    cli_guess_name(cli, is_topic ? "topic" : "group", wanted, guess);
  (void)cli_error("%s%s", message, guess);
  if (wire) fprintf(stderr, "%s\n", wire);
  free(message);
  free(wanted);
  free(wire);
  return EXIT_REJECTED;
}

int cli_report(struct pgcursus *client, enum pgcursus_result result) {
  if (result == PGCURSUS_OK) return EXIT_DONE;
  if (result != PGCURSUS_REJECTED) return cli_error("%s", pgcursus_problem(client));
  return report_rejection(NULL, pgcursus_last_error(client));
}

int cli_report_session(struct cli *cli, enum pgcursus_result result) {
  if (result == PGCURSUS_OK) return EXIT_DONE;
  const struct pgcursus_error *error = pgcursus_session_error(cli->session);
  return error->error_class ? report_rejection(cli, error) : cli_error("%s", error->readable);
}

/* ---- requests -------------------------------------------------------------------------------- */

#define MAX_FIELDS 24

static size_t convert_fields(const struct cli_field *fields, size_t count,
                             struct pgcursus_field sent[static MAX_FIELDS]) {
  size_t sent_count = 0;
  for (size_t i = 0; i < count; i++) {
    if (!fields[i].value) continue;
    sent[sent_count].name = pgcursus_text(fields[i].name);
    sent[sent_count++].value = pgcursus_text(fields[i].value);
  }
  return sent_count;
}

enum pgcursus_result cli_call(struct pgcursus *client, const char *command,
                              const struct cli_field *fields, size_t count,
                              struct pgcursus_reply *reply) {
  struct pgcursus_field sent[MAX_FIELDS];
  size_t sent_count = convert_fields(fields, count, sent);
  return pgcursus_call(client, pgcursus_command_by_name(command), sent, sent_count, reply);
}

int cli_try(struct cli *cli, const char *command, const struct cli_field *fields, size_t count,
            struct pgcursus_reply *reply, const struct pgcursus_error **error) {
  *error = NULL;
  int status = cli_open(cli);
  if (status != EXIT_DONE) return status;
  struct pgcursus_field sent[MAX_FIELDS];
  size_t sent_count = convert_fields(fields, count, sent);
  enum pgcursus_result result =
      pgcursus_session_call(cli->session, command, sent, sent_count, reply);
  const struct pgcursus_error *last = pgcursus_session_error(cli->session);
  if (result != PGCURSUS_REJECTED || last->retryable) return cli_report_session(cli, result);
  *error = last;
  return EXIT_DONE;
}

int cli_request(struct cli *cli, const char *command, const struct cli_field *fields, size_t count,
                struct pgcursus_reply *reply) {
  const struct pgcursus_error *error;
  int status = cli_try(cli, command, fields, count, reply, &error);
  return status == EXIT_DONE && error ? cli_report_session(cli, PGCURSUS_REJECTED) : status;
}

int cli_run_simple(struct cli *cli, const char *command, const struct cli_field *fields,
                   size_t count) {
  struct pgcursus_reply reply;
  int status = cli_request(cli, command, fields, count, &reply);
  return status == EXIT_DONE ? cli_print_response(cli, &reply) : status;
}

/* ---- shared response parsers ----------------------------------------------------------------- */

int32_t cli_read_partition_count(const struct pgcursus_reply *metadata) {
  return (int32_t)cli_read_number(pgcursus_ok_field(metadata->payload, "partitions"));
}

void cli_copy_field(const struct pgcursus_reply *reply, const char *name, char *text, size_t size) {
  struct pgcursus_bytes value = pgcursus_ok_field(reply->payload, name);
  snprintf(text, size, "%.*s", (int)value.length, value.length ? (const char *)value.data : "");
}

uint64_t cli_read_number(struct pgcursus_bytes digits) {
  char text[24];
  snprintf(text, sizeof text, "%.*s", (int)digits.length,
           digits.length ? (const char *)digits.data : "");
  return strtoull(text, NULL, 10);
}

uint64_t cli_new_append_id(void) {
  uint64_t random;
  random_bytes((uint8_t *)&random, sizeof random);
  return random % INT64_MAX + 1;
}

/* Parses `P0:earliest=1:latest=5:leo=5:hwm=5`, with an optional `:since=3`. */
static bool read_offsets(const char *entry, struct cli_offsets *offsets) {
  *offsets = (struct cli_offsets){0};
  const char *since = strstr(entry, ":since=");
  if (since) offsets->since = strtoull(since + 7, NULL, 10);
  return sscanf(entry, "P%" SCNd32 ":earliest=%" SCNu64 ":latest=%" SCNu64 ":leo=%" SCNu64,
                &offsets->partition, &offsets->earliest, &offsets->latest, &offsets->leo) == 4;
}

struct cli_offsets *cli_list_offsets(struct cli *cli, const char *topic, int32_t partition,
                                     int64_t since_ms, size_t *count, int *status) {
  char number[16], since[24];
  snprintf(number, sizeof number, "%" PRId32, partition);
  snprintf(since, sizeof since, "%" PRId64, since_ms);
  const struct cli_field fields[] = {{"topic", topic},
                                     {"partition", partition < 0 ? NULL : number},
                                     {"since", since_ms ? since : NULL}};
  struct pgcursus_reply reply = {0};
  *count = 0;
  *status = cli_request(cli, "LIST_OFFSETS", fields, 3, &reply);
  if (*status != EXIT_DONE) return NULL;
  struct pgcursus_bytes list = pgcursus_ok_field(reply.payload, "offsets");
  struct slice rest = slice_of(list.data, list.length), item;
  size_t room = 1;
  for (size_t i = 0; i < rest.length; i++) room += rest.data[i] == ',';
  struct cli_offsets *offsets = memory_allocate_zeroed(room, sizeof *offsets);
  while (text_take_item(&rest, ',', &item)) {
    char entry[160];
    snprintf(entry, sizeof entry, "%.*s", SLICE_PRINT(item));
    if (!read_offsets(entry, &offsets[*count])) break;
    (*count)++;
  }
  if (*count == room) return offsets;
  free(offsets);
  *status = cli_error("LIST_OFFSETS response has no offsets");
  return NULL;
}
