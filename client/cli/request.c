/* Synchronous requests to the broker, with retries and error reporting. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/text.h"
#include "cli.h"
#include "explain.h"
#include "link.h"

/* ---- reporting ------------------------------------------------------------------------------- */

struct slice cli_list_names(struct pgcursus *client, const char *kind) {
  struct pgcursus_reply reply;
  bool is_topic = strcmp(kind, "topic") == 0;
  if (cli_call(client, is_topic ? "LIST" : "LIST_GROUPS", NULL, 0, &reply) != PGCURSUS_OK)
    return slice_of(NULL, 0);
  struct pgcursus_bytes names = pgcursus_ok_field(reply.payload, is_topic ? "topics" : "groups");
  /* Group names may contain spaces, so their list extends to the end of the response. */
  if (!is_topic && names.data) {
    names.length = reply.payload.length -
                   (size_t)((const char *)names.data - (const char *)reply.payload.data);
  }
  return slice_of(names.data, names.length);
}

/* Group names that contain commas are not matched. */
void cli_guess_name(struct pgcursus *client, const char *kind, const char *wanted,
                    char guess[static CLI_GUESS]) {
  if ((strcmp(kind, "topic") != 0 && strcmp(kind, "group") != 0) ||
      pgcursus_outstanding(client) > 0)
    return;
  struct text_nearest nearest = text_nearest_to(wanted);
  struct slice rest = cli_list_names(client, kind), name;
  while (rest.data && text_take_item(&rest, ',', &name)) text_offer(&nearest, name);
  (void)cli_guess(&nearest, guess);
}

/* Prints the broker's error, with a suggestion for a misspelled topic or group. The error is copied
 * first, because the request for the list of names invalidates it. */
static void report_rejection(struct pgcursus *client) {
  const struct pgcursus_error *error = pgcursus_last_error(client);
  struct slice code = slice_of(error->code.data, error->code.length);
  bool is_topic = slice_equals_text(code, "topic_not_found");
  bool is_group = slice_equals_text(code, "group_not_found");
  struct pgcursus_bytes field = pgcursus_error_field(error, is_topic ? "topic" : "group");
  char *wanted = memory_copy_slice(slice_of(field.data, field.length));
  char *message = explain_error(error);
  char *wire = cli_is_verbose ? memory_copy_text(error->readable) : NULL;
  char guess[CLI_GUESS] = "";
  if (is_topic || is_group) cli_guess_name(client, is_topic ? "topic" : "group", wanted, guess);
  (void)cli_error("%s%s", message, guess);
  if (wire) fprintf(stderr, "%s\n", wire);
  free(message);
  free(wanted);
  free(wire);
}

int cli_report(struct pgcursus *client, enum pgcursus_result result) {
  if (result == PGCURSUS_OK) return EXIT_DONE;
  if (result != PGCURSUS_REJECTED) return cli_error("%s", pgcursus_problem(client));
  report_rejection(client);
  return EXIT_REJECTED;
}

/* ---- requests -------------------------------------------------------------------------------- */

enum pgcursus_result cli_call(struct pgcursus *client, const char *command,
                              const struct cli_field *fields, size_t count,
                              struct pgcursus_reply *reply) {
  struct pgcursus_field sent[24];
  size_t sent_count = 0;
  for (size_t i = 0; i < count; i++) {
    if (!fields[i].value) continue;
    sent[sent_count].name = pgcursus_text(fields[i].name);
    sent[sent_count++].value = pgcursus_text(fields[i].value);
  }
  return pgcursus_call(client, pgcursus_command_by_name(command), sent, sent_count, reply);
}

static void sleep_until(int64_t due) {
  int64_t left = due - clock_monotonic_us();
  if (left <= 0 || cli_is_stopping()) return;
  const struct timespec time = {.tv_sec = left / 1000000, .tv_nsec = left % 1000000 * 1000};
  nanosleep(&time, NULL); /* interrupted by signals */
}

/* Retries for up to --retry-ms. `*error` is set to a non-retriable broker error. With a NULL
 * command, only connects. */
static int request_with_retries(struct cli *cli, const char *command,
                                const struct cli_field *fields, size_t count,
                                struct pgcursus_reply *reply, const struct pgcursus_error **error) {
  struct link link = {.cli = cli, .client = cli->client};
  int status;
  bool has_response = false;
  *error = NULL;
  do {
    sleep_until(link.paused_until);
    status = link_connect(&link, clock_monotonic_us());
    if (status != EXIT_DONE || !link.client) continue;
    enum pgcursus_result result =
        command ? cli_call(link.client, command, fields, count, reply) : PGCURSUS_OK;
    if (result == PGCURSUS_REJECTED && !retry_can_succeed(link.client, result)) {
      *error = pgcursus_last_error(link.client);
    }
    has_response = result == PGCURSUS_OK || *error;
    if (!has_response) status = link_handle_error(&link, result, clock_monotonic_us());
  } while (status == EXIT_DONE && !has_response && !cli_is_stopping());
  if (has_response) link_note_success(&link);
  cli->client = link.client;
  if (status != EXIT_DONE || has_response) return status;
  return cli_error("interrupted before the broker responded");
}

int cli_open(struct cli *cli) {
  const struct pgcursus_error *error;
  int status = EXIT_DONE;
  if (cli->client) return status;
  if (cli->retry_ms > 0) return request_with_retries(cli, NULL, NULL, 0, NULL, &error);
  cli->client = cli_connect(cli, &status);
  return status;
}

int cli_try(struct cli *cli, const char *command, const struct cli_field *fields, size_t count,
            struct pgcursus_reply *reply, const struct pgcursus_error **error) {
  if (cli->retry_ms > 0) return request_with_retries(cli, command, fields, count, reply, error);
  *error = NULL;
  int status = cli_open(cli);
  if (status != EXIT_DONE) return status;
  enum pgcursus_result result = cli_call(cli->client, command, fields, count, reply);
  if (result != PGCURSUS_REJECTED) return cli_report(cli->client, result);
  *error = pgcursus_last_error(cli->client);
  return EXIT_DONE;
}

int cli_request(struct cli *cli, const char *command, const struct cli_field *fields, size_t count,
                struct pgcursus_reply *reply) {
  const struct pgcursus_error *error;
  int status = cli_try(cli, command, fields, count, reply, &error);
  return status == EXIT_DONE && error ? cli_report(cli->client, PGCURSUS_REJECTED) : status;
}

struct pgcursus *cli_take_client(struct cli *cli, int *status) {
  *status = cli_open(cli);
  struct pgcursus *client = cli->client;
  cli->client = NULL;
  return client;
}

int cli_persist(struct cli *cli) {
  int status = cli_open(cli);
  if (cli->retry_ms < 0) cli->retry_ms = CLI_RETRY_MS;
  return status;
}

int cli_run_simple(struct cli *cli, const char *command, const struct cli_field *fields,
                   size_t count) {
  struct pgcursus_reply reply;
  int status = cli_request(cli, command, fields, count, &reply);
  return status == EXIT_DONE ? cli_print_response(cli, cli->client, &reply) : status;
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
