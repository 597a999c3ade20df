/* `kv` commands: key-value buckets. */
#include <unistd.h>

#include "base/text_json.h"
#include "lines.h"
#include "stores.h"

#define MAX_VALUE_BYTES (8u << 20) /* fits in the body of a request */
#define WATCH_INTERVAL_US 200000

/* ---- buckets --------------------------------------------------------------------------------- */

int cmd_kv_create(struct cli *cli, int argc, char **argv) {
  const char *history = NULL, *max_value_bytes = NULL, *ttl_ms = NULL;
  const struct option_spec options[] = {
      {0, "max-history", "N", OPTION_TEXT, &history, 0, 0, "Entries kept per key. Default: 1."},
      {0, "max-value-bytes", "N", OPTION_TEXT, &max_value_bytes, 0, 0,
       "Maximum size of a value. Default: 1048576."},
      {0, "ttl-ms", "N", OPTION_TEXT, &ttl_ms, 0, 0,
       "Time after which entries expire. Default: never."},
  };
  struct option_usage usage = {
      .command = "kv create",
      .synopsis = "NAME [options]",
      .description = "Creates a key-value bucket.",
      .examples = "  pgcursus kv create sessions --ttl-ms 3600000\n",
      .options = options,
      .option_count = sizeof options / sizeof *options,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 1, &words, &status)) return status;
  status = api_request(cli, "POST /buckets",
                       API_FIELDS({"bucket", argv[0]}, {"max_history", history},
                                  {"max_value_bytes", max_value_bytes}, {"ttl_ms", ttl_ms}),
                       NULL);
  if (status != EXIT_DONE) return status;
  return api_print_outcome(cli, API_FIELDS({"bucket", argv[0]}), "Bucket %s created.", argv[0]);
}

int cmd_kv_drop(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "kv drop",
      .synopsis = "BUCKET",
      .description = "Permanently deletes a bucket with all its keys.",
      .examples = "  pgcursus kv drop sessions\n",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 1, &words, &status)) return status;
  status = api_request(cli, "DELETE /buckets/{bucket}", API_FIELDS({"bucket", argv[0]}), NULL);
  if (status != EXIT_DONE) return status;
  return api_print_outcome(cli, API_FIELDS({"bucket", argv[0]}), "Bucket %s deleted.", argv[0]);
}

int cmd_kv_list(struct cli *cli, int argc, char **argv) {
  static const struct api_column buckets[] = {
      {"BUCKET", "bucket", TABLE_TEXT},
      {"MAX HISTORY", "max_history", TABLE_NUMBER},
      {"MAX VALUE BYTES", "max_value_bytes", TABLE_NUMBER},
      {"TTL MS", "ttl_ms", TABLE_NUMBER},
      {"REVISION", "revision", TABLE_NUMBER},
  };
  static const struct api_column keys[] = {
      {"KEY", "key", TABLE_TEXT},
      {"REVISION", "revision", TABLE_NUMBER},
      {"BYTES", "bytes", TABLE_NUMBER},
      {"VALUE", "value", TABLE_TEXT},
  };
  struct option_usage usage = {
      .command = "kv list",
      .synopsis = "[BUCKET [PREFIX]]",
      .description =
          "Lists the buckets, or the keys of BUCKET that start with PREFIX and the "
          "first 200 bytes of their values.",
      .examples = "  pgcursus kv list\n  pgcursus kv list settings shop.\n",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 0, 2, &words, &status)) return status;
  if (words == 0) {
    return stores_print_pages(cli, "GET /buckets", json_object_new_object(), "buckets",
                              API_COLUMNS(buckets));
  }
  return stores_print_pages(cli, "GET /buckets/{bucket}/keys",
                            API_FIELDS({"bucket", argv[0]}, {"prefix", words > 1 ? argv[1] : NULL}),
                            "keys", API_COLUMNS(keys));
}

/* ---- keys ------------------------------------------------------------------------------------ */

static struct json_object *describe_entry(const char *key, int64_t revision) {
  struct json_object *entry = API_FIELDS({"key", key});
  json_object_object_add(entry, "revision", json_object_new_int64(revision));
  return entry;
}

int cmd_kv_get(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "kv get",
      .synopsis = "BUCKET KEY",
      .description = "Prints the value of KEY. A newline is added only on a terminal.",
      .examples = "  pgcursus kv get settings colour\n",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 2, 2, &words, &status)) return status;
  struct buffer value = {0};
  int64_t revision;
  status = stores_download(cli, "GET /buckets/{bucket}/value",
                           API_FIELDS({"bucket", argv[0]}, {"key", argv[1]}), &value, &revision);
  if (status == EXIT_DONE && cli->json) {
    struct json_object *entry = describe_entry(argv[1], revision);
    stores_add_bytes(entry, "value", buffer_slice(&value));
    status = api_print_json(entry);
    json_object_put(entry);
  } else if (status == EXIT_DONE) {
    if (isatty(STDOUT_FILENO)) putchar('\n');
    status = cli_finish_output();
  }
  buffer_release(&value);
  return status;
}

static int put(struct cli *cli, const char *bucket, const char *key, struct slice value) {
  struct json_object *parameters = API_FIELDS({"bucket", bucket}, {"key", key}), *response;
  stores_encode(parameters, value);
  int status = api_request(cli, "PUT /buckets/{bucket}/keys", parameters, &response);
  if (status != EXIT_DONE) return status;
  int64_t revision = api_integer(response, "revision");
  json_object_put(response);
  return api_print_outcome(cli, describe_entry(key, revision), "Key %s stored as revision %lld.",
                           key, (long long)revision);
}

int cmd_kv_put(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "kv put",
      .synopsis = "BUCKET KEY [VALUE]",
      .description =
          "Sets KEY to VALUE, or to all of stdin, which may have 8 MiB. Store a larger value with "
          "the SQL function kv_put().",
      .examples =
          "  pgcursus kv put settings colour red\n"
          "  pgcursus kv put settings limits < limits.json\n",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 2, 3, &words, &status)) return status;
  if (words == 3) return put(cli, argv[0], argv[1], slice_text(argv[2]));
  struct buffer input = {0};
  status = lines_read_file("-", MAX_VALUE_BYTES, &input);
  if (status == EXIT_DONE) status = put(cli, argv[0], argv[1], buffer_slice(&input));
  buffer_release(&input);
  return status;
}

int cmd_kv_delete(struct cli *cli, int argc, char **argv) {
  bool purges = false;
  const struct option_spec options[] = {
      {0, "purge", NULL, OPTION_FLAG, &purges, 0, 0, "Also remove the history of the keys."},
  };
  struct option_usage usage = {
      .command = "kv delete",
      .synopsis = "BUCKET KEY ... [options]",
      .description = "Deletes keys. A key need not exist.",
      .examples = "  pgcursus kv delete settings colour --purge\n",
      .options = options,
      .option_count = 1,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 2, -1, &words, &status)) return status;
  for (int i = 1; i < words && status == EXIT_DONE; i++) {
    struct json_object *response;
    status = api_request(
        cli, "DELETE /buckets/{bucket}/keys",
        API_FIELDS({"bucket", argv[0]}, {"key", argv[i]}, {"purge", purges ? "true" : NULL}),
        &response);
    if (status != EXIT_DONE) break;
    status = api_print_outcome(cli, describe_entry(argv[i], api_integer(response, "revision")),
                               "Key %s deleted.", argv[i]);
    json_object_put(response);
  }
  return status;
}

int cmd_kv_history(struct cli *cli, int argc, char **argv) {
  static const struct api_column columns[] = {
      {"REVISION", "revision", TABLE_NUMBER}, {"TIME", "created_at", TABLE_TEXT},
      {"OPERATION", "operation", TABLE_TEXT}, {"BYTES", "bytes", TABLE_NUMBER},
      {"VALUE", "value", TABLE_TEXT},
  };
  struct option_usage usage = {
      .command = "kv history",
      .synopsis = "BUCKET KEY",
      .description =
          "Lists up to 100 retained revisions of KEY, newest first, with the first "
          "128 KiB of each value.",
      .examples = "  pgcursus kv history settings colour\n",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 2, 2, &words, &status)) return status;
  struct json_object *response;
  status = api_request(cli, "GET /buckets/{bucket}/history",
                       API_FIELDS({"bucket", argv[0]}, {"key", argv[1]}), &response);
  if (status != EXIT_DONE) return status;
  status = api_print_list(cli, api_member(response, "entries"), API_COLUMNS(columns));
  json_object_put(response);
  return status;
}

/* ---- kv watch -------------------------------------------------------------------------------- */

/* The text form quotes the key and the value as in JSON, so that each change is one line. */
static int print_change(const struct cli *cli, struct json_object *change) {
  const char *key = api_string(change, "key"), *operation = api_string(change, "operation");
  int64_t revision = api_integer(change, "revision");
  struct json_object *fields = describe_entry(key, revision);
  json_object_object_add(fields, "operation", json_object_new_string(operation));
  struct buffer text = {0}, value = {0};
  text_append_json_string(&text, slice_text(key));
  if (api_member(change, "base64")) {
    stores_decode(change, &value);
    stores_add_bytes(fields, "value", buffer_slice(&value));
    buffer_append_u8(&text, ' ');
    text_append_json_string(&text, buffer_slice(&value));
  }
  table_make_printable(text.data, text.length); /* JSON does not escape all controls */
  int status = api_print_outcome(cli, fields, "%lld %s %.*s", (long long)revision, operation,
                                 SLICE_PRINT(buffer_slice(&text)));
  buffer_release(&text);
  buffer_release(&value);
  return status;
}

/* Polls until `count` changes have been printed. */
static int watch(struct cli *cli, const char *bucket, const char *key, int64_t count) {
  struct json_object *previous = NULL, *response;
  int status = EXIT_DONE;
  while (status == EXIT_DONE && count > 0 && !cli_is_stopping() && !cli_output_fails()) {
    status = api_request(
        cli, "GET /buckets/{bucket}/changes",
        API_FIELDS({"bucket", bucket}, {"key", key}, {"after", api_string(previous, "next")}),
        &response);
    if (status != EXIT_DONE) break;
    if (previous == NULL) {
      cli_notice(cli, "watching bucket %s", bucket);
    } else if (api_integer(response, "version") != api_integer(previous, "version")) {
      status = cli_error("bucket \"%s\" was deleted and created again", bucket);
    }
    struct json_object *changes = api_member(response, "changes");
    for (size_t i = 0; i < api_length(changes) && status == EXIT_DONE && count > 0; i++, count--) {
      status = print_change(cli, json_object_array_get_idx(changes, i));
    }
    if (api_length(changes) == 0) usleep(WATCH_INTERVAL_US);
    json_object_put(previous);
    previous = response;
  }
  json_object_put(previous);
  return status;
}

int cmd_kv_watch(struct cli *cli, int argc, char **argv) {
  int64_t count = INT64_MAX;
  const struct option_spec options[] = {
      {'n', "count", "N", OPTION_INTEGER, &count, 1, INT64_MAX, "Exit after N changes."},
  };
  struct option_usage usage = {
      .command = "kv watch",
      .synopsis = "BUCKET [KEY] [options]",
      .description =
          "Prints each later change to BUCKET, or to one key, as a line with its "
          "revision, operation, key and value. It polls five times a second, and fails if the "
          "bucket is deleted.",
      .examples = "  pgcursus kv watch settings --json\n",
      .options = options,
      .option_count = 1,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 2, &words, &status)) return status;
  return watch(cli, argv[0], words > 1 ? argv[1] : NULL, count);
}
