/* `schema` commands, which manage the schema registry through the management API. */
#include <string.h>
#include <strings.h>

#include "api_client.h"
#include "lines.h"
#include "registry/format/schema.h"

#define PAGE_SIZE "1000"

/* ---- schema list, describe, get -------------------------------------------------------------- */

int cmd_schema_list(struct cli *cli, int argc, char **argv) {
  static const struct api_column columns[] = {{"SUBJECT", "subject", TABLE_TEXT},
                                              {"TYPE", "type", TABLE_TEXT},
                                              {"VERSION", "version", TABLE_NUMBER},
                                              {"ID", "id", TABLE_NUMBER},
                                              {"COMPATIBILITY", "compatibility", TABLE_TEXT}};
  struct option_usage usage = {
      .command = "schema list",
      .synopsis = "[TEXT]",
      .description =
          "Lists the subjects, or those whose names contain TEXT, with their latest versions.",
      .examples = "  pgcursus schema list orders\n"};
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 0, 1, &words, &status)) return status;
  struct json_object *all = json_object_new_array(), *response;
  for (bool has_more = true; has_more;) {
    struct json_object *fields =
        API_FIELDS({"search", words ? argv[0] : NULL}, {"limit", PAGE_SIZE});
    json_object_object_add(fields, "skip", json_object_new_uint64(api_length(all)));
    status = api_request(cli, "GET /subjects", fields, &response);
    if (status != EXIT_DONE) break;
    struct json_object *page = api_member(response, "subjects");
    for (size_t i = 0; i < api_length(page); i++) {
      json_object_array_add(all, json_object_get(json_object_array_get_idx(page, i)));
    }
    has_more = api_length(page) > 0 && (int64_t)api_length(all) < api_integer(response, "total");
    json_object_put(response);
  }
  if (status == EXIT_DONE) status = api_print_list(cli, all, API_COLUMNS(columns));
  json_object_put(all);
  return status;
}

int cmd_schema_describe(struct cli *cli, int argc, char **argv) {
  static const struct api_column columns[] = {{"VERSION", "version", TABLE_NUMBER},
                                              {"ID", "id", TABLE_NUMBER},
                                              {"TYPE", "type", TABLE_TEXT},
                                              {"REGISTERED", "registered_at", TABLE_TEXT},
                                              {"DELETED", "is_deleted", TABLE_FLAG}};
  struct option_usage usage = {
      .command = "schema describe",
      .synopsis = "SUBJECT",
      .description = "Lists the versions of a subject, newest first, including soft-deleted ones.",
      .examples = "  pgcursus schema describe orders-value\n"};
  int words, status;
  struct json_object *response;
  if (!cli_parse(cli, usage, argc, argv, 1, 1, &words, &status)) return status;
  status = api_request(cli, "GET /subjects/{subject}", API_FIELDS({"subject", argv[0]}), &response);
  if (status != EXIT_DONE) return status;
  status = api_print_list(cli, api_member(response, "versions"), API_COLUMNS(columns));
  json_object_put(response);
  return status;
}

int cmd_schema_get(struct cli *cli, int argc, char **argv) {
  const char *id = NULL;
  const struct option_spec options[] = {
      {0, "id", "ID", OPTION_TEXT, &id, 0, 0, "Select the schema by its ID or GUID instead."}};
  struct option_usage usage = {
      .command = "schema get",
      .synopsis = "[SUBJECT] [VERSION] [options]",
      .description =
          "Prints the text of a version, by default the latest. With --json, also "
          "prints its ID and references.",
      .examples = "  pgcursus schema get orders-value > order.avsc\n  pgcursus schema get --id 7\n",
      .options = options,
      .option_count = sizeof options / sizeof *options};
  int words, status;
  struct json_object *response;
  if (!cli_parse(cli, usage, argc, argv, 0, 2, &words, &status)) return status;
  if ((id != NULL) == (words > 0)) return cli_error("schema get: give either a subject or --id");
  status =
      id ? api_request(cli, "GET /schemas/{id}", API_FIELDS({"id", id}), &response)
         : api_request(cli, "GET /subjects/{subject}/versions/{version}",
                       API_FIELDS({"subject", argv[0]}, {"version", words > 1 ? argv[1] : "latest"},
                                  {"deleted", words > 1 ? "true" : NULL}),
                       &response);
  if (status != EXIT_DONE) return status;
  struct slice text = text_trim(slice_text(api_string(response, "schema")));
  if (!cli->json) printf("%.*s\n", SLICE_PRINT(text));
  status = cli->json ? api_print_json(response) : cli_finish_output();
  json_object_put(response);
  return status;
}

/* ---- schema register, check ------------------------------------------------------------------ */

static int add_text(struct json_object *fields, const char *path) {
  struct buffer text = {0};
  int status = lines_read_text(path, SCHEMA_MAX_BYTES, &text);
  if (status != EXIT_DONE) return status;
  json_object_object_add(fields, "schema",
                         json_object_new_string_len((char *)text.data, (int)text.length));
  buffer_release(&text);
  return status;
}

static int add_references(struct json_object *fields, const struct option_list *options) {
  struct json_object *list = json_object_new_array();
  json_object_object_add(fields, "references", list);
  for (size_t i = 0; i < options->count; i++) {
    const char *text = options->items[i], *sign = strchr(text, '='), *colon = strrchr(text, ':');
    if (!sign || !colon || colon < sign || !colon[1] ||
        colon[1 + strspn(colon + 1, "0123456789")]) {
      return cli_error("invalid value \"%s\" for --reference: expected NAME=SUBJECT:VERSION", text);
    }
    struct json_object *reference = API_FIELDS({"version", colon + 1});
    json_object_object_add(reference, "name", json_object_new_string_len(text, (int)(sign - text)));
    json_object_object_add(reference, "subject",
                           json_object_new_string_len(sign + 1, (int)(colon - sign - 1)));
    json_object_array_add(list, reference);
  }
  return EXIT_DONE;
}

static const char *type_of_file(const char *path) {
  const char *ending = strrchr(path, '.');
  if (ending && strcasecmp(ending, ".proto") == 0) return "PROTOBUF";
  return ending && strcasecmp(ending, ".json") == 0 ? "JSON" : "AVRO";
}

/* Parses the arguments SUBJECT FILE and sends the schema. `*response` is NULL unless that worked.
 */
#define MAY_BE_NEW_OPTION(flag) \
  { 0, "may-be-new", NULL, OPTION_FLAG, flag, 0, 0, "Accept a SUBJECT that has no versions yet." }

/* The registry accepts any name, so a misspelled subject would pass every check. A client that may
 * not describe the subject continues. */
static int require_subject(struct cli *cli, const char *subject) {
  struct json_object *response;
  int http_status;
  int status = api_try(cli, "GET /subjects/{subject}", API_FIELDS({"subject", subject}), &response,
                       &http_status);
  json_object_put(response);
  if (status != EXIT_DONE || http_status != 404) return status;
  (void)cli_error("subject \"%s\" does not exist. If that is expected, add --may-be-new", subject);
  return EXIT_REJECTED;
}

static int send_schema(struct cli *cli, struct option_usage usage, int argc, char **argv,
                       bool only_checks, struct json_object **response) {
  const char *type = NULL;
  bool may_be_new = !only_checks;
  struct option_list references = {0};
  const struct option_spec options[] = {
      {0, "type", "TYPE", OPTION_TEXT, &type, 0, 0,
       "avro, protobuf or json (JSON Schema). Default: protobuf for a .proto file, json for a "
       ".json "
       "file, otherwise avro."},
      {0, "reference", "NAME=SUBJECT:VERSION", OPTION_LIST, &references, 0, 0,
       "A schema that this one refers to as NAME. May be repeated."},
      MAY_BE_NEW_OPTION(&may_be_new)};
  usage.synopsis = "SUBJECT FILE [options]";
  usage.options = options;
  usage.option_count = sizeof options / sizeof *options - (only_checks ? 0 : 1);
  int words, status;
  *response = NULL;
  if (!cli_parse(cli, usage, argc, argv, 2, 2, &words, &status)) return status;
  struct json_object *fields =
      API_FIELDS({"subject", argv[0]}, {"schemaType", type ? type : type_of_file(argv[1])});
  status = add_references(fields, &references);
  if (status == EXIT_DONE) status = add_text(fields, argv[1]);
  if (status == EXIT_DONE && !may_be_new) status = require_subject(cli, argv[0]);
  const char *route =
      only_checks ? "POST /subjects/{subject}/check" : "POST /subjects/{subject}/versions";
  if (status == EXIT_DONE) return api_request(cli, route, fields, response);
  json_object_put(fields);
  return status;
}

int cmd_schema_register(struct cli *cli, int argc, char **argv) {
  static const struct api_column columns[] = {{"VERSION", "version", TABLE_NUMBER},
                                              {"ID", "id", TABLE_NUMBER}};
  struct option_usage usage = {
      .command = "schema register",
      .description =
          "Registers the schema in FILE (- for standard input) as the next version of "
          "SUBJECT, if it is compatible. If the subject already has it, prints that version.",
      .examples =
          "  pgcursus schema register orders-value order.avsc\n"
          "  pgcursus schema register orders-value order.proto --reference money.proto=money:1\n"};
  struct json_object *response;
  int status = send_schema(cli, usage, argc, argv, false, &response);
  if (response) status = api_print_object(cli, response, API_COLUMNS(columns));
  json_object_put(response);
  return status;
}

int cmd_schema_check(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "schema check",
      .description =
          "Checks whether the schema in FILE (- for standard input) could be registered "
          "as the next version of SUBJECT. If not, prints the reasons and exits with status 1.",
      .examples = "  pgcursus schema check orders-value order.avsc\n"};
  struct json_object *response;
  int status = send_schema(cli, usage, argc, argv, true, &response);
  if (response == NULL) return status;
  struct json_object *messages = api_member(response, "messages");
  bool is_compatible = api_flag(response, "is_compatible");
  if (!cli->json) puts(is_compatible ? "compatible" : "not compatible");
  for (size_t i = 0; !cli->json && i < api_length(messages); i++) {
    table_print_line("  %s", json_object_get_string(json_object_array_get_idx(messages, i)));
  }
  status = cli->json ? api_print_json(response) : cli_finish_output();
  json_object_put(response);
  return status == EXIT_DONE && !is_compatible ? EXIT_REJECTED : status;
}

/* ---- schema compatibility, delete ------------------------------------------------------------ */

/* Succeeds if the subject has either a level of its own or versions. */
static int inherit_compatibility(struct cli *cli, const char *subject,
                                 struct json_object **response) {
  int http_status;
  int status = api_try(cli, "DELETE /subjects/{subject}/compatibility",
                       API_FIELDS({"subject", subject}), response, &http_status);
  if (status != EXIT_DONE) return status;
  if (http_status >= 400 && http_status != 404) return api_report(cli, *response, http_status);
  bool had_level = http_status != 404;
  json_object_put(*response);
  status = api_try(cli, "GET /subjects/{subject}", API_FIELDS({"subject", subject}), response,
                   &http_status);
  if (status != EXIT_DONE || http_status < 400) return status;
  if (http_status != 404 || !had_level) return api_report(cli, *response, http_status);
  json_object_put(*response);
  *response = API_FIELDS({"subject", subject});
  return EXIT_DONE;
}

int cmd_schema_compatibility(struct cli *cli, int argc, char **argv) {
  static const struct api_column columns[] = {
      {"COMPATIBILITY", "compatibility", TABLE_TEXT},
      {"INHERITED", "is_compatibility_inherited", TABLE_FLAG}};
  bool may_be_new = false;
  const struct option_spec options[] = {MAY_BE_NEW_OPTION(&may_be_new)};
  struct option_usage usage = {
      .command = "schema compatibility",
      .options = options,
      .option_count = sizeof options / sizeof *options,
      .synopsis = "SUBJECT [LEVEL] [options]",
      .description =
          "Shows or sets the compatibility level of a subject. LEVEL is backward, forward "
          "or full, each also with _transitive; none; or default, to follow the global level.",
      .examples = "  pgcursus schema compatibility orders-value full_transitive\n"};
  int words, status;
  struct json_object *response = NULL;
  if (!cli_parse(cli, usage, argc, argv, 1, 2, &words, &status)) return status;
  if (words == 1) {
    status =
        api_request(cli, "GET /subjects/{subject}", API_FIELDS({"subject", argv[0]}), &response);
  } else if (strcmp(argv[1], "default") == 0) {
    status = inherit_compatibility(cli, argv[0], &response);
  } else if (may_be_new || (status = require_subject(cli, argv[0])) == EXIT_DONE) {
    status = api_request(cli, "PUT /subjects/{subject}/compatibility",
                         API_FIELDS({"subject", argv[0]}, {"compatibility", argv[1]}), &response);
  }
  if (status == EXIT_DONE) json_object_object_del(response, "versions");
  if (status == EXIT_DONE && words == 2) {
    json_object_object_add(response, columns[1].member,
                           json_object_new_boolean(strcmp(argv[1], "default") == 0));
  }
  if (status == EXIT_DONE) status = api_print_object(cli, response, API_COLUMNS(columns));
  json_object_put(response);
  return status;
}

int cmd_schema_delete(struct cli *cli, int argc, char **argv) {
  static const struct table_column columns[] = {{"DELETED VERSION", TABLE_NUMBER}};
  bool is_permanent = false;
  const struct option_spec options[] = {{0, "permanent", NULL, OPTION_FLAG, &is_permanent, 0, 0,
                                         "Permanently delete what is already soft-deleted. Records "
                                         "that use it can no longer be decoded."}};
  struct option_usage usage = {
      .command = "schema delete",
      .synopsis = "SUBJECT [VERSION] [options]",
      .description =
          "Soft-deletes a version, or all versions of a subject. Records that use them "
          "can still be decoded.",
      .examples = "  pgcursus schema delete orders-value 3\n",
      .options = options,
      .option_count = sizeof options / sizeof *options};
  int words, status;
  struct json_object *response;
  if (!cli_parse(cli, usage, argc, argv, 1, 2, &words, &status)) return status;
  status = api_request(
      cli,
      words == 2 ? "DELETE /subjects/{subject}/versions/{version}" : "DELETE /subjects/{subject}",
      API_FIELDS({"subject", argv[0]}, {"version", words == 2 ? argv[1] : NULL},
                 {"permanent", is_permanent ? "true" : NULL}),
      &response);
  if (status != EXIT_DONE) return status;
  struct table table = TABLE(columns);
  if (words == 2) table_add_number(&table, json_object_get_int64(response));
  for (size_t i = 0; i < api_length(response); i++) {
    table_add_number(&table, json_object_get_int64(json_object_array_get_idx(response, i)));
  }
  json_object_put(response);
  return table_print(&table, cli);
}
