/* Requests travel in the CRS2 command API_REQUEST. See api_client.h. */
#include "api_client.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/json_scan.h"
#include "base/memory.h"
#include "base/percent.h"

enum {
  JSON_FORMAT = JSON_C_TO_STRING_PLAIN | JSON_C_TO_STRING_NOSLASHESCAPE,
  RETRY_PAUSE_US = 250000,
};

/* ---- members --------------------------------------------------------------------------------- */

struct json_object *api_member(struct json_object *object, const char *name) {
  char *names = memory_copy_text(name), *rest = names;
  for (char *each; object && (each = strsep(&rest, ".")) != NULL;) {
    object = json_object_object_get(object, each);
  }
  free(names);
  return object;
}

const char *api_string(struct json_object *object, const char *name) {
  struct json_object *member = api_member(object, name);
  if (member == NULL) return NULL;
  return json_object_is_type(member, json_type_string)
             ? json_object_get_string(member)
             : json_object_to_json_string_ext(member, JSON_FORMAT);
}

int64_t api_integer(struct json_object *object, const char *name) {
  return json_object_get_int64(api_member(object, name));
}

bool api_flag(struct json_object *object, const char *name) {
  return json_object_get_boolean(api_member(object, name));
}

size_t api_length(struct json_object *array) {
  return json_object_is_type(array, json_type_array) ? json_object_array_length(array) : 0;
}

void api_append_all(struct json_object *array, struct json_object *more) {
  for (size_t i = 0; i < api_length(more); i++) {
    json_object_array_add(array, json_object_get(json_object_array_get_idx(more, i)));
  }
}

/* ---- requests -------------------------------------------------------------------------------- */

struct json_object *api_fields(const struct cli_field *fields, size_t count) {
  struct json_object *object = json_object_new_object();
  for (size_t i = 0; i < count; i++) {
    if (!fields[i].value) continue;
    json_object_object_add(object, fields[i].name, json_object_new_string(fields[i].value));
  }
  return object;
}

/* Moves the parameters that the template names into `path`. Returns the exit status. */
static int fill_path(const char *template, struct json_object *parameters, struct buffer *path) {
  for (const char *at = template; *at;) {
    size_t length = strcspn(at, "{");
    buffer_append(path, at, length);
    at += length;
    if (*at == '\0') break;
    char name[64];
    length = strcspn(++at, "}");
    snprintf(name, sizeof name, "%.*s", (int)length, at);
    at += length + 1;
    const char *value = api_string(parameters, name);
    if (!value || !*value) return cli_error("the %s must not be empty", name);
    percent_append(path, value, "");
    json_object_object_del(parameters, name);
  }
  buffer_append_u8(path, '\0');
  return EXIT_DONE;
}

static int call_once(struct cli *cli, const struct cli_field fields[static 3],
                     struct json_object **response, int *http_status) {
  struct pgcursus_reply reply;
  int status = cli_request(cli, "API_REQUEST", fields, 3, &reply);
  if (status != EXIT_DONE) return status;
  struct json_object *envelope =
      json_scan_parse_own(slice_of(reply.payload.data, reply.payload.length));
  *http_status = (int)api_integer(envelope, "status");
  *response = json_object_get(api_member(envelope, "body"));
  json_object_put(envelope);
  return *http_status ? EXIT_DONE : cli_error("the broker's response is not valid JSON");
}

/* A request that ends with one of these statuses has had no effect. */
static bool is_retriable(int http_status) {
  return http_status == 429 || http_status == 503;
}

int api_try(struct cli *cli, const char *route, struct json_object *parameters,
            struct json_object **response, int *http_status) {
  size_t method_length = strcspn(route, " ");
  char *method = memory_copy_slice(slice_of(route, method_length));
  struct buffer path = {0};
  int status = fill_path(route + method_length + 1, parameters, &path);
  const struct cli_field fields[] = {
      {"method", method},
      {"path", (const char *)path.data},
      {"body", parameters ? json_object_to_json_string_ext(parameters, JSON_FORMAT) : NULL}};
  int64_t deadline_us = clock_monotonic_us() + cli->retry_ms * 1000;
  *response = NULL;
  *http_status = 0;
  while (status == EXIT_DONE) {
    status = call_once(cli, fields, response, http_status);
    if (!is_retriable(*http_status) || clock_monotonic_us() >= deadline_us) break;
    if (status != EXIT_DONE || cli_is_stopping()) break;
    json_object_put(*response);
    *response = NULL;
    usleep(RETRY_PAUSE_US);
  }
  json_object_put(parameters);
  buffer_release(&path);
  free(method);
  return status;
}

/* ---- errors ---------------------------------------------------------------------------------- */

static const char *find_hint(const char *code) {
  static const struct {
    const char *code, *hint;
  } hints[] = {
      {"not_permitted",
       "An administrator can grant access with pgcursus acl create, or a permission with pgcursus "
       "user add --keep-password"},
      {"bucket_not_found", "List the buckets with: pgcursus kv list"},
      {"store_not_found", "List the stores with: pgcursus object list"},
      {"topic_access_denied", "An administrator can list the ACLs with: pgcursus acl list"},
      {"subject_not_found", "List the subjects with: pgcursus schema list"},
      {"version_not_found", "List the versions with: pgcursus schema describe"},
      {"invalid_compatibility",
       "Use backward, forward, full, one of these with _transitive, or none"},
      {"topic_exists", "To change its settings, use: pgcursus topic alter"},
      {"group_in_use", "Stop its consumers first"},
      {"effects_changed", "Repeat it, or omit --interactive to include what arrives meanwhile"},
      {"needs_force", "To do it anyway, use --force"},
      {"user_exists", "Use --replace to give it a new password, or --keep-password"},
      {"user_not_found", "To see the users, run: pgcursus user list"},
      {"local_only", "Run the command there, or set enable_sasl"},
      {"no_such_request", "The broker may be older than this program"},
      {"postgresql_unavailable", "Use --retry-ms to wait for it"},
  };
  for (size_t i = 0; code && i < sizeof hints / sizeof *hints; i++) {
    if (strcmp(hints[i].code, code) == 0) return hints[i].hint;
  }
  return NULL;
}

/* Turns a sentence into a message of the CLI, which has no capital and no final period. The first
 * word keeps its case if it is a name such as "PostgreSQL". The caller frees the result. */
static char *reword(const char *sentence) {
  char *message = memory_copy_text(sentence);
  size_t length = strlen(message);
  if (length && message[length - 1] == '.') message[--length] = '\0';
  if (length && message[1 + strspn(message + 1, "abcdefghijklmnopqrstuvwxyz")] == ' ') {
    message[0] = (char)tolower((unsigned char)message[0]);
  }
  return message;
}

/* Suggests a name if the message says that a topic or a group does not exist. */
static void guess_name(struct cli *cli, const char *message, char guess[static CLI_GUESS]) {
  char kind[8], name[256];
  int end = 0;
  if (strncmp(message, "the ", 4) == 0) message += 4;
  if (sscanf(message, "%7s \"%255[^\"]\" does not exist%n", kind, name, &end) == 2 && end) {
    cli_guess_name(cli, kind, name, guess);
  }
}

int api_report(struct cli *cli, struct json_object *error, int http_status) {
  const char *sentence = api_string(error, "message");
  char *message = reword(sentence ? sentence : "The request failed.");
  char guess[CLI_GUESS] = "";
  const char *hint = find_hint(api_string(error, "error"));
  if (hint == NULL) guess_name(cli, message, guess);
  (void)cli_error("%s%s%s", message, hint ? ". " : "", hint ? hint : guess);
  if (cli_is_verbose) fprintf(stderr, "%d %s\n", http_status, json_object_to_json_string(error));
  free(message);
  return EXIT_REJECTED;
}

int api_request(struct cli *cli, const char *route, struct json_object *parameters,
                struct json_object **response) {
  struct json_object *body;
  int http_status;
  int status = api_try(cli, route, parameters, &body, &http_status);
  if (status == EXIT_DONE && http_status >= 400) status = api_report(cli, body, http_status);
  if (response) *response = status == EXIT_DONE ? json_object_get(body) : NULL;
  json_object_put(body);
  return status;
}

static int request_page(struct cli *cli, const char *route, struct json_object *parameters,
                        size_t skip, struct json_object **page) {
  struct json_object *copy = NULL;
  if (!parameters || json_object_deep_copy(parameters, &copy, NULL) != 0) {
    copy = json_object_new_object();
  }
  json_object_object_add(copy, "skip", json_object_new_uint64(skip));
  return api_request(cli, route, copy, page);
}

int api_request_all(struct cli *cli, const char *route, struct json_object *parameters,
                    const char *list, struct json_object **response) {
  int status = request_page(cli, route, parameters, 0, response);
  struct json_object *all = api_member(*response, list), *page;
  size_t added = api_length(all);
  while (added > 0 && (int64_t)api_length(all) < api_integer(*response, "total")) {
    status = request_page(cli, route, parameters, api_length(all), &page);
    added = api_length(api_member(page, list));
    api_append_all(all, api_member(page, list));
    json_object_put(page);
  }
  json_object_put(parameters);
  if (status != EXIT_DONE) {
    json_object_put(*response);
    *response = NULL;
  }
  return status;
}

/* ---- output ---------------------------------------------------------------------------------- */

int api_print_json(struct json_object *value) {
  puts(json_object_to_json_string_ext(value, JSON_FORMAT));
  return cli_finish_output();
}

int api_print_outcome(const struct cli *cli, struct json_object *fields, const char *format, ...) {
  if (!cli->json) {
    va_list arguments;
    va_start(arguments, format);
    vprintf(format, arguments);
    va_end(arguments);
    putchar('\n');
  }
  int status = cli->json ? api_print_json(fields) : cli_finish_output();
  json_object_put(fields);
  return status;
}

static void add_cell(struct table *table, struct json_object *row, const char *name) {
  struct json_object *member = api_member(row, name);
  struct buffer text = {0};
  if (json_object_is_type(member, json_type_array)) {
    for (size_t i = 0; i < api_length(member); i++) {
      const char *item = json_object_get_string(json_object_array_get_idx(member, i));
      buffer_append_format(&text, "%s%s", i ? "," : "", item ? item : "-");
    }
  } else if (member) {
    buffer_append_text(&text, api_string(row, name));
  }
  table_add_bytes(table, (struct pgcursus_bytes){text.data, text.length});
  buffer_release(&text);
}

/* `value` is an array of rows, or a single row that is printed as properties. */
static int print_table(const struct cli *cli, struct json_object *value, bool is_list,
                       const struct api_column *columns, size_t count) {
  struct table_column *titles = memory_allocate_zeroed(count, sizeof *titles);
  struct table table = {.columns = titles, .column_count = count};
  for (size_t i = 0; i < count; i++) {
    titles[i] = (struct table_column){columns[i].title, columns[i].kind};
  }
  for (size_t row = 0; row < (is_list ? api_length(value) : 1); row++) {
    struct json_object *object = is_list ? json_object_array_get_idx(value, row) : value;
    for (size_t i = 0; i < count; i++) add_cell(&table, object, columns[i].member);
  }
  int status = is_list ? table_print(&table, cli) : table_print_properties(&table, cli);
  free(titles);
  return status;
}

int api_print_list(const struct cli *cli, struct json_object *array,
                   const struct api_column *columns, size_t count) {
  if (!cli->json) return print_table(cli, array, true, columns, count);
  for (size_t i = 0; i < api_length(array); i++) {
    puts(json_object_to_json_string_ext(json_object_array_get_idx(array, i), JSON_FORMAT));
  }
  return cli_finish_output();
}

int api_print_object(const struct cli *cli, struct json_object *object,
                     const struct api_column *columns, size_t count) {
  return cli->json ? api_print_json(object) : print_table(cli, object, false, columns, count);
}
