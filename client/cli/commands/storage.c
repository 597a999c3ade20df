/* The commands of tiered storage: `topic files` and `storage verify`. */
#include "api_client.h"

enum { FILES_PER_PAGE = 1000 };

/* ---- topic files ----------------------------------------------------------------------------- */

/* Appends all files of the topic to `files`. Returns the exit status. */
static int load_files(struct cli *cli, const char *topic, struct json_object *files) {
  for (struct json_object *last = NULL;;) {
    struct json_object *page,
        *parameters = API_FIELDS({"topic", topic}, {"partition", api_string(last, "partition")},
                                 {"offset", api_string(last, "end_offset")});
    json_object_object_add(parameters, "limit", json_object_new_int(FILES_PER_PAGE));
    int status = api_request(cli, "GET /topics/{topic}/files", parameters, &page);
    size_t count = api_length(api_member(page, "files"));
    api_append_all(files, api_member(page, "files"));
    json_object_put(page);
    if (count < FILES_PER_PAGE) return status;
    last = json_object_array_get_idx(files, api_length(files) - 1);
  }
}

static void print_quoted(struct slice text, uint8_t quote) {
  putchar(quote);
  for (size_t i = 0; i < text.length; i++) {
    if (text.data[i] == quote) putchar(quote);
    putchar(text.data[i]);
  }
  putchar(quote);
}

/* Prints a branch of a CASE for each partition. A gap between two files means that the log start
 * offset advanced between two pages. */
static void print_start_offsets(struct json_object *files) {
  int64_t start = 0, end = -1;
  for (size_t i = 0; i < api_length(files); i++) {
    struct json_object *file = json_object_array_get_idx(files, i);
    struct json_object *next = json_object_array_get_idx(files, i + 1);
    int64_t partition = api_integer(file, "partition");
    if (api_integer(file, "start_offset") != end) start = api_integer(file, "start_offset");
    end = api_integer(file, "end_offset");
    if (next && api_integer(next, "partition") == partition) continue;
    printf("  WHEN %lld THEN %lld\n", (long long)partition, (long long)start);
    end = -1;
  }
}

/* DuckDB would take a topic name with "=" in the URLs for a Hive partition. */
static int print_duckdb_view(const char *topic, struct json_object *files) {
  if (api_length(files) == 0) {
    (void)cli_error("topic \"%s\" has no files in remote storage", topic);
    return EXIT_REJECTED;
  }
  fputs("CREATE OR REPLACE VIEW ", stdout);
  print_quoted(slice_text(topic), '"');
  fputs(" AS\nSELECT * FROM read_parquet([", stdout);
  for (size_t i = 0; i < api_length(files); i++) {
    fputs(i ? ",\n  " : "\n  ", stdout);
    print_quoted(slice_text(api_string(json_object_array_get_idx(files, i), "url")), '\'');
  }
  puts("\n], hive_partitioning = false)\nWHERE \"offset\" >= CASE \"partition\"");
  print_start_offsets(files);
  puts("END;");
  return cli_finish_output();
}

int cmd_topic_files(struct cli *cli, int argc, char **argv) {
  static const struct api_column columns[] = {
      {"PARTITION", "partition", TABLE_NUMBER},
      {"START", "start_offset", TABLE_NUMBER},
      {"END", "end_offset", TABLE_NUMBER},
      {"BYTES", "bytes", TABLE_NUMBER},
      {"URL", "url", TABLE_TEXT},
  };
  bool is_for_duckdb = false;
  const struct option_spec options[] = {
      {0, "duckdb", NULL, OPTION_FLAG, &is_for_duckdb, 0, 0,
       "Print a DuckDB statement that creates a view of the valid records in these files. The view "
       "has the topic's name."},
  };
  const struct option_usage usage = {
      .command = "topic files",
      .synopsis = "TOPIC [options]",
      .description =
          "Lists the Parquet files of a tiered topic, for a query engine. The valid offsets of a "
          "file are from START up to, but not including, END; it may also have earlier records, "
          "which have been deleted. Requires read access to TOPIC.",
      .examples =
          "  pgcursus topic files orders --json\n"
          "  pgcursus topic files orders --duckdb > orders.sql\n",
      .options = options,
      .option_count = 1,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 1, &words, &status)) return status;
  if (is_for_duckdb && cli->json) return cli_error("--duckdb and --json cannot be combined");
  struct json_object *files = json_object_new_array();
  status = load_files(cli, argv[0], files);
  if (status == EXIT_DONE) {
    status = is_for_duckdb ? print_duckdb_view(argv[0], files)
                           : api_print_list(cli, files, API_COLUMNS(columns));
  }
  json_object_put(files);
  return status;
}

/* ---- storage verify -------------------------------------------------------------------------- */

struct verification {
  struct json_object *findings;
  long long objects, bytes;
  bool is_owner; /* on every page */
};

/* Returns the exit status. */
static int compare_pages(struct cli *cli, struct verification *total) {
  struct json_object *page = NULL;
  int status;
  do {
    struct json_object *parameters = API_FIELDS({"after", api_string(page, "next")});
    json_object_put(page);
    status = api_request(cli, "GET /storage/verification", parameters, &page);
    api_append_all(total->findings, api_member(page, "findings"));
    total->objects += api_integer(page, "objects");
    total->bytes += api_integer(page, "bytes");
    total->is_owner &= api_flag(page, "is_owner");
  } while (api_member(page, "next"));
  json_object_put(page);
  return status;
}

static int report(const struct cli *cli, const struct verification *total) {
  static const struct api_column columns[] = {
      {"PROBLEM", "problem", TABLE_TEXT},           {"TOPIC", "topic", TABLE_TEXT},
      {"PARTITION", "partition", TABLE_NUMBER},     {"START", "start_offset", TABLE_NUMBER},
      {"END", "end_offset", TABLE_NUMBER},          {"BYTES", "bytes", TABLE_NUMBER},
      {"EXPECTED", "expected_bytes", TABLE_NUMBER}, {"URL", "url", TABLE_TEXT},
  };
  size_t count = api_length(total->findings), damaged = 0;
  for (size_t i = 0; i < count; i++) {
    damaged += api_member(json_object_array_get_idx(total->findings, i), "expected_bytes") != NULL;
  }
  int status = count ? api_print_list(cli, total->findings, API_COLUMNS(columns)) : EXIT_DONE;
  cli_notice(cli, "compared %lld stored objects of %lld bytes; damaged: %zu, unknown: %zu",
             total->objects, total->bytes, damaged, count - damaged);
  if (!total->is_owner) {
    cli_notice(cli, "this database does not own the store, so unknown objects are not reported");
  }
  return status == EXIT_DONE && damaged > 0 ? EXIT_REJECTED : status;
}

int cmd_storage_verify(struct cli *cli, int argc, char **argv) {
  const struct option_usage usage = {
      .command = "storage verify",
      .synopsis = "[options]",
      .description =
          "Compares the bucket of tiered storage with the database's list of objects. It prints "
          "the objects that are missing or have the wrong size, which cause exit status 1, and "
          "those that the database does not know. Damaged objects whose records are still in "
          "PostgreSQL are uploaded again. It reads no object. Requires "
          "the admin permission.",
      .examples = "  pgcursus storage verify\n  pgcursus storage verify --json\n",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 0, 0, &words, &status)) return status;
  struct verification total = {.findings = json_object_new_array(), .is_owner = true};
  status = compare_pages(cli, &total);
  if (status == EXIT_DONE) status = report(cli, &total);
  json_object_put(total.findings);
  return status;
}
