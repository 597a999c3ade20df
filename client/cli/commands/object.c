/* `object` commands: object stores. */
#include <errno.h>
#include <string.h>

#include "stores.h"

/* A producer's commit may wait for the WAL flush of a part, so larger parts increase produce
 * latency. */
#define PART_BYTES (256u << 10)

int cmd_object_create(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "object create",
      .synopsis = "NAME",
      .description = "Creates an object store, unless it exists.",
      .examples = "  pgcursus object create backups\n",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 1, &words, &status)) return status;
  status = api_request(cli, "POST /stores", API_FIELDS({"store", argv[0]}), NULL);
  if (status != EXIT_DONE) return status;
  return api_print_outcome(cli, API_FIELDS({"store", argv[0]}), "Object store %s is ready.",
                           argv[0]);
}

int cmd_object_list(struct cli *cli, int argc, char **argv) {
  static const struct api_column stores[] = {
      {"STORE", "store", TABLE_TEXT},
      {"OBJECTS", "objects", TABLE_NUMBER},
      {"BYTES", "bytes", TABLE_NUMBER},
  };
  static const struct api_column objects[] = {
      {"NAME", "name", TABLE_TEXT},
      {"BYTES", "bytes", TABLE_NUMBER},
      {"CONTENT TYPE", "content_type", TABLE_TEXT},
      {"STORED", "created_at", TABLE_TEXT},
  };
  struct option_usage usage = {
      .command = "object list",
      .synopsis = "[STORE [PREFIX]]",
      .description =
          "Lists the object stores, or the objects of STORE whose names start with "
          "PREFIX. A store with more than 1,000 objects is listed without totals.",
      .examples = "  pgcursus object list\n  pgcursus object list backups 2026/\n",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 0, 2, &words, &status)) return status;
  if (words == 0) {
    return stores_print_pages(cli, "GET /stores", json_object_new_object(), "stores",
                              API_COLUMNS(stores));
  }
  return stores_print_pages(cli, "GET /stores/{store}/objects",
                            API_FIELDS({"store", argv[0]}, {"prefix", words > 1 ? argv[1] : NULL}),
                            "objects", API_COLUMNS(objects));
}

static struct json_object *describe_object(const char *name, int64_t bytes) {
  struct json_object *object = API_FIELDS({"name", name});
  json_object_object_add(object, "bytes", json_object_new_int64(bytes));
  return object;
}

static int upload(struct cli *cli, const char *store, const char *name, const char *content_type,
                  FILE *file, const char *path) {
  struct buffer part = {0};
  struct json_object *response = NULL;
  int64_t position = 0;
  int status;
  do {
    status = stores_read(file, path, PART_BYTES, &part);
    if (status != EXIT_DONE) break;
    struct json_object *parameters = API_FIELDS(
        {"store", store}, {"name", name}, {"content_type", content_type},
        {"upload", api_string(response, "upload")}, {"is_last", feof(file) ? "true" : "false"});
    json_object_object_add(parameters, "position", json_object_new_int64(position));
    stores_encode(parameters, buffer_slice(&part));
    json_object_put(response);
    status = api_request(cli, "PUT /stores/{store}/content", parameters, &response);
    position += (int64_t)part.length;
  } while (status == EXIT_DONE && !feof(file));
  json_object_put(response);
  buffer_release(&part);
  if (status != EXIT_DONE) return status;
  return api_print_outcome(cli, describe_object(name, position), "Object %s stored (%lld bytes).",
                           name, (long long)position);
}

int cmd_object_put(struct cli *cli, int argc, char **argv) {
  const char *name = NULL, *content_type = NULL;
  const struct option_spec options[] = {
      {0, "name", "NAME", OPTION_TEXT, &name, 0, 0,
       "The object's name. Default: the file's name without its directory."},
      {0, "content-type", "TYPE", OPTION_TEXT, &content_type, 0, 0, "The object's media type."},
  };
  struct option_usage usage = {
      .command = "object put",
      .synopsis = "STORE FILE [options]",
      .description =
          "Stores FILE, or stdin for -, and atomically replaces an object of the same name. "
          "The data is sent in parts, so it can have any size.",
      .examples =
          "  pgcursus object put backups notes.txt --content-type text/plain\n"
          "  tar cz config | pgcursus object put backups - --name config.tar.gz\n",
      .options = options,
      .option_count = sizeof options / sizeof *options,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 2, 2, &words, &status)) return status;
  bool is_stdin = strcmp(argv[1], "-") == 0;
  if (!name && is_stdin) return cli_error("object put: stdin needs --name");
  const char *slash = strrchr(argv[1], '/');
  if (!name) name = slash ? slash + 1 : argv[1];
  FILE *file = is_stdin ? stdin : fopen(argv[1], "rb");
  if (!file) return cli_error("cannot read %s: %s", argv[1], strerror(errno));
  status = upload(cli, argv[0], name, content_type, file, argv[1]);
  if (!is_stdin) fclose(file);
  return status;
}

/* The content type comes from the listing, in which a name precedes all that start with it. */
static int print_json(struct cli *cli, const char *store, const char *name, struct slice data) {
  struct json_object *page;
  int status = api_request(cli, "GET /stores/{store}/objects",
                           API_FIELDS({"store", store}, {"prefix", name}, {"limit", "1"}), &page);
  if (status != EXIT_DONE) return status;
  struct json_object *listed = json_object_array_get_idx(api_member(page, "objects"), 0);
  struct json_object *fields = describe_object(name, (int64_t)data.length);
  json_object_object_add(fields, "content_type",
                         json_object_get(api_member(listed, "content_type")));
  stores_add_bytes(fields, "data", data);
  status = api_print_json(fields);
  json_object_put(fields);
  json_object_put(page);
  return status;
}

int cmd_object_get(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "object get",
      .synopsis = "STORE NAME",
      .description =
          "Writes an object of any size to stdout, in parts. It fails if the object is replaced "
          "meanwhile. "
          "With --json, the whole object is held in memory.",
      .examples = "  pgcursus object get backups notes.txt > notes.txt\n",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 2, 2, &words, &status)) return status;
  struct buffer data = {0};
  int64_t version;
  status = stores_download(cli, "GET /stores/{store}/content",
                           API_FIELDS({"store", argv[0]}, {"name", argv[1]}), &data, &version);
  if (status == EXIT_DONE) {
    status =
        cli->json ? print_json(cli, argv[0], argv[1], buffer_slice(&data)) : cli_finish_output();
  }
  buffer_release(&data);
  return status;
}

int cmd_object_delete(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "object delete",
      .synopsis = "STORE NAME ...",
      .description = "Permanently deletes objects.",
      .examples = "  pgcursus object delete backups notes.txt\n",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 2, -1, &words, &status)) return status;
  for (int i = 1; i < words && status == EXIT_DONE; i++) {
    status = api_request(cli, "DELETE /stores/{store}/objects",
                         API_FIELDS({"store", argv[0]}, {"name", argv[i]}), NULL);
    if (status != EXIT_DONE) break;
    status = api_print_outcome(cli, API_FIELDS({"name", argv[i]}), "Object %s deleted.", argv[i]);
  }
  return status;
}
