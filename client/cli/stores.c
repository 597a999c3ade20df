#include "stores.h"

#include <errno.h>
#include <string.h>

#include "base/base64.h"

int stores_print_pages(struct cli *cli, const char *route, struct json_object *parameters,
                       const char *list, const struct api_column *columns, size_t count) {
  struct json_object *rows = json_object_new_array();
  int status;
  json_object_object_add(parameters, "limit", json_object_new_int(500));
  do {
    struct json_object *copy = NULL, *page;
    (void)json_object_deep_copy(parameters, &copy, NULL);
    status = api_request(cli, route, copy, &page);
    struct json_object *found = api_member(page, list);
    for (size_t i = 0; i < api_length(found); i++) {
      json_object_array_add(rows, json_object_get(json_object_array_get_idx(found, i)));
    }
    json_object_object_add(parameters, "after", json_object_get(api_member(page, "next")));
    json_object_put(page);
  } while (api_member(parameters, "after"));
  if (status == EXIT_DONE) status = api_print_list(cli, rows, columns, count);
  json_object_put(rows);
  json_object_put(parameters);
  return status;
}

int stores_download(struct cli *cli, const char *route, struct json_object *parameters,
                    struct buffer *data, int64_t *version) {
  int64_t position = 0, size;
  int status;
  do {
    struct json_object *copy = NULL, *part;
    (void)json_object_deep_copy(parameters, &copy, NULL);
    json_object_object_add(copy, "position", json_object_new_int64(position));
    status = api_request(cli, route, copy, &part);
    if (status != EXIT_DONE) break;
    if (position == 0) *version = api_integer(part, "version");
    size = api_integer(part, "bytes");
    size_t start = data->length;
    if (api_integer(part, "version") != *version) {
      status = cli_error("the data was replaced while it was being read. Run the command again");
    } else if (cli_is_stopping()) {
      status = cli_error("interrupted");
    } else {
      stores_decode(part, data);
    }
    json_object_put(part);
    position += (int64_t)(data->length - start);
    if (!cli->json && data->length) {
      fwrite(data->data, 1, data->length, stdout);
      data->length = 0;
    }
  } while (status == EXIT_DONE && position < size && !cli_output_fails());
  json_object_put(parameters);
  return status;
}

int stores_read(FILE *file, const char *name, size_t size, struct buffer *data) {
  data->length = 0;
  data->length = fread(buffer_reserve(data, size), 1, size, file);
  /* An interrupt also ends the program that writes to the pipe, so the input may be incomplete. */
  if (cli_is_stopping()) return cli_error("interrupted");
  return ferror(file) ? cli_error("cannot read %s: %s", name, strerror(errno)) : EXIT_DONE;
}

static void add_string(struct json_object *object, const char *name, struct slice text) {
  const char *start = text.length ? (const char *)text.data : "";
  json_object_object_add(object, name, json_object_new_string_len(start, (int)text.length));
}

static void add_base64(struct json_object *object, const char *name, struct slice bytes) {
  struct buffer encoded = {0};
  base64_append(&encoded, bytes);
  add_string(object, name, buffer_slice(&encoded));
  buffer_release(&encoded);
}

void stores_encode(struct json_object *object, struct slice bytes) {
  add_base64(object, "base64", bytes);
}

void stores_decode(struct json_object *object, struct buffer *out) {
  struct arena arena = {0};
  size_t length;
  const char *bytes = base64_decode(slice_text(api_string(object, "base64")), &arena, &length);
  if (bytes) buffer_append(out, bytes, length);
  arena_release(&arena);
}

void stores_add_bytes(struct json_object *object, const char *name, struct slice bytes) {
  char member[32];
  snprintf(member, sizeof member, "%s_base64", name);
  if (text_is_utf8(bytes)) {
    add_string(object, name, bytes);
  } else {
    add_base64(object, member, bytes);
  }
}
