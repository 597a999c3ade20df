/* `raw`: any CRS2 command in its readable form (docs/reference/crs2-wire.md#91-text-form). */
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/arena.h"
#include "base/buffer.h"
#include "base/memory.h"
#include "base/slice.h"
#include "base/text_nearest.h"
#include "cli.h"
#include "command_fields.h"
#include "lines.h"
#include "request_line.h"

/* Warns about unknown fields, because the broker silently ignores them. */
static void check_fields(const char *command, const struct request_fields *request) {
  const struct command_fields *known = command_fields;
  while (known->command && strcasecmp(known->command, command) != 0) known++;
  for (size_t i = 0; known->command && i < request->field_count; i++) {
    struct slice name = request->fields[i].name, rest = slice_text(known->fields), each;
    char *wanted = memory_copy_slice(name);
    struct text_nearest nearest = text_nearest_to(wanted);
    bool is_known = false;
    while (text_take_item(&rest, ' ', &each)) {
      is_known = is_known || slice_equals(each, name);
      text_offer(&nearest, each);
    }
    if (!is_known) {
      char guess[CLI_GUESS];
      (void)cli_error("raw: %s has no field %s and ignores it%s", known->command, wanted,
                      cli_guess(&nearest, guess));
    }
    free(wanted);
  }
}

static int reject_command(const char *name) {
  struct text_nearest nearest = text_nearest_to(name);
  for (const struct command_fields *each = command_fields; each->command; each++) {
    text_offer(&nearest, slice_text(each->command));
  }
  char guess[CLI_GUESS];
  return cli_error("raw: unknown command %s%s", name, cli_guess(&nearest, guess));
}

static int send_request(struct cli *cli, struct slice name, struct arena *arena,
                        const struct request_fields *request) {
  char *command = arena_copy_text(arena, name);
  uint16_t number = pgcursus_command_by_name(command);
  if (number == 0) return reject_command(command);
  if (request->positional_count > 0) {
    return cli_error("raw: %.*s is not of the form field=value",
                     (int)request->positionals[0].length,
                     (const char *)request->positionals[0].data);
  }
  struct pgcursus_field *fields =
      arena_try_allocate(arena, array_bytes((size_t)request->field_count + 1, sizeof *fields));
  for (size_t i = 0; i < request->field_count; i++) {
    const struct request_field *field = &request->fields[i];
    fields[i].name = (struct pgcursus_bytes){field->name.data, field->name.length};
    fields[i].value = (struct pgcursus_bytes){field->value.data, field->value.length};
  }
  check_fields(command, request);
  int status = cli_open(cli);
  if (status != EXIT_DONE) return status;
  struct pgcursus_reply reply;
  /* It is not retried, because the command may be unsafe to repeat. */
  struct pgcursus *client = cli_connection(cli);
  status = cli_report(client, pgcursus_call(client, number, fields, request->field_count, &reply));
  return status == EXIT_DONE ? cli_print_response(cli, &reply) : status;
}

static int send_line(struct cli *cli, struct slice line) {
  struct arena arena = {0};
  struct slice name;
  struct request_fields request;
  const char *reason = request_parse_line(line, &arena, &name, &request);
  int status = reason ? cli_error("raw: %s", reason) : send_request(cli, name, &arena, &request);
  arena_release(&arena);
  return status;
}

/* Treats each argument as one field, even if its value contains whitespace. */
static int send_words(struct cli *cli, int count, char **words) {
  struct arena arena = {0};
  struct request_fields request = {0};
  request.fields = arena_try_allocate(&arena, array_bytes((size_t)count, sizeof *request.fields));
  int status = EXIT_DONE;
  for (int i = 1; i < count && status == EXIT_DONE; i++) {
    const char *equals = strchr(words[i], '=');
    if (!equals) {
      status = cli_error("raw: %s is not of the form field=value", words[i]);
    } else {
      struct request_field *field = &request.fields[request.field_count++];
      field->name = slice_of(words[i], (size_t)(equals - words[i]));
      field->value = slice_text(equals + 1);
    }
  }
  if (status == EXIT_DONE) status = send_request(cli, slice_text(words[0]), &arena, &request);
  arena_release(&arena);
  return status;
}

/* If an argument contains whitespace, the user has quoted it, and each argument is taken as one
 * field. Otherwise the arguments are joined and parsed as one line. */
static int send_arguments(struct cli *cli, int count, char **words) {
  bool quoted = false;
  for (int i = 1; i < count; i++) quoted = quoted || strpbrk(words[i], " \t\r\n") != NULL;
  if (quoted) return send_words(cli, count, words);
  struct buffer line = {0};
  for (int i = 0; i < count; i++) {
    if (i > 0) buffer_append_text(&line, " ");
    buffer_append_text(&line, words[i]);
  }
  int status = send_line(cli, buffer_slice(&line));
  buffer_release(&line);
  return status;
}

/* Sends one request per line on one connection. Continues after broker errors and returns the worst
 * status. */
static int send_standard_input(struct cli *cli) {
  struct line_reader input;
  lines_open(&input, NULL, 0, LINES_RECORD_LIMIT);
  struct slice line;
  const char *problem = NULL;
  int worst = EXIT_DONE;
  while (worst != EXIT_UNUSABLE && !cli_is_stopping() && lines_wait(&input, &line, &problem)) {
    if (line.length == 0 || line.data[0] == '#') continue;
    int status = send_line(cli, line);
    if (status > worst) worst = status;
  }
  if (problem && !cli_is_stopping()) worst = cli_error("cannot read standard input: %s", problem);
  lines_close(&input);
  return worst;
}

int cmd_raw(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "raw",
      .synopsis = "[COMMAND field=value ...]",
      .description =
          "Sends any CRS2 command and prints the response: text and JSON unchanged, batches as a "
          "listing, errors on stderr.\n\n"
          "The arguments are parsed as one line in the protocol's readable form. Everything after "
          "message= (or else payload=) is that field's value, and so is everything between "
          "metadata= and message=. If any argument contains whitespace, each argument is instead "
          "one field whose value is taken literally.\n\n"
          "Without COMMAND, each line of standard input is a request. Empty lines and lines that "
          "start with # are skipped.",
      .examples =
          "  pgcursus raw METADATA topic=orders\n"
          "  pgcursus raw PUBLISH topic=orders producerId=p1 message=hello world\n"
          "  pgcursus raw PUBLISH topic=orders producerId=p1 'key=a b' 'message=  exact  '\n"
          "  pgcursus raw CONSUME topic=orders partition=0 offset=0 member=m\n",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 0, -1, &words, &status)) return status;
  if (words == 0) return send_standard_input(cli);
  return words == 1 ? send_line(cli, slice_text(argv[0])) : send_arguments(cli, words, argv);
}
