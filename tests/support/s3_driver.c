/* Runs the S3 client for tests/e2e/storage/test_s3_client.py.
 *
 *   [DRIVER_ENCRYPTION=...] [DRIVER_STORAGE_CLASS=...] s3-driver URL ENDPOINT auto|path|virtual
 * TIMEOUT_MS
 *
 * Each line of input is a request in JSON, and all run concurrently. Its members are `method`,
 * `key`, `position`, `length`, `after`, `has_storage_class`, `sha256` (the text to hash instead of
 * the body), `repeat` (submit it once more from its callback) and `file`, which has the body of a
 * PUT or receives that of a GET. Each result is a line of JSON: the request with further members.
 * The end of the input closes the client, and prints the metrics. */
#include <ev.h>
#include <json-c/json.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/container_of.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "s3/s3.h"

struct call {
  struct s3_request request;
  json_object *json;
  struct buffer body;
  struct s3_digests digests;
};

static struct s3 *s3;

static const char *text_of(const struct call *call, const char *name) {
  return json_object_get_string(json_object_object_get(call->json, name));
}

static bool read_more(int fd, struct buffer *buffer) {
  ssize_t count = read(fd, buffer_reserve(buffer, 65536), 65536);
  if (count > 0) buffer->length += (size_t)count;
  return count > 0;
}

static FILE *open_file(const struct call *call, const char *mode) {
  FILE *file = fopen(text_of(call, "file"), mode);
  if (!file) abort();
  return file;
}

static void on_object(void *owner, const char *key, int64_t size) {
  json_object_object_add(owner, key, json_object_new_int64(size));
}

static void add_listing(json_object *json, struct slice body) {
  json_object *objects = json_object_new_object();
  bool is_truncated, is_valid = s3_read_listing(s3, body, &is_truncated, on_object, objects);
  json_object_object_add(json, "objects", objects);
  json_object_object_add(json, "is_valid", json_object_new_boolean(is_valid));
  json_object_object_add(json, "is_truncated", json_object_new_boolean(is_truncated));
}

static void on_done(struct s3_request *request, struct s3_result *result) {
  static const char *const statuses[] = {"ok", "not_found", "failed"};
  struct call *call = container_of(request, struct call, request);
  json_object_object_add(call->json, "status", json_object_new_string(statuses[result->status]));
  json_object_object_add(call->json, "reason", json_object_new_string(result->reason));
  if (result->status == S3_OK && request->method == S3_LIST) {
    add_listing(call->json, buffer_slice(&result->body));
  } else if (result->status == S3_OK && request->method == S3_GET) {
    FILE *file = open_file(call, "w");
    if (result->body.length) fwrite(result->body.data, 1, result->body.length, file);
    fclose(file);
  }
  puts(json_object_to_json_string(call->json));
  if (text_of(call, "repeat")) {
    json_object_object_del(call->json, "repeat");
    s3_submit(s3, request);
    return;
  }
  json_object_put(call->json);
  buffer_release(&call->body);
  free(call);
}

static unsigned index_of(const char *name, const char *const *names) {
  unsigned index = 0;
  while (strcmp(names[index], name) != 0) index++;
  return index;
}

static void submit(const char *line) {
  static const char *const methods[] = {"GET", "PUT", "DELETE", "LIST"};
  struct call *call = memory_allocate_zeroed(1, sizeof *call);
  call->json = json_tokener_parse(line);
  struct s3_request *request = &call->request;
  request->method = index_of(text_of(call, "method"), methods);
  request->key = text_of(call, "key");
  request->after = text_of(call, "after");
  request->position = json_object_get_uint64(json_object_object_get(call->json, "position"));
  request->length = json_object_get_uint64(json_object_object_get(call->json, "length"));
  request->has_storage_class = text_of(call, "has_storage_class");
  request->on_done = on_done;
  if (request->method == S3_PUT) {
    FILE *file = open_file(call, "r");
    while (read_more(fileno(file), &call->body)) continue;
    fclose(file);
    request->body = buffer_slice(&call->body);
  }
  struct slice hashed = slice_text(text_of(call, "sha256"));
  if (hashed.data) {
    s3_compute_digests(hashed, &call->digests);
    request->digests = &call->digests;
  }
  s3_submit(s3, request);
}

static void on_input(struct ev_loop *loop, ev_io *watcher, int events) {
  (void)events;
  struct buffer *input = watcher->data;
  if (!read_more(watcher->fd, input)) {
    /* The event loop ends only if the client has stopped all its watchers. */
    ev_io_stop(loop, watcher);
    s3_close(s3);
    return;
  }
  for (uint8_t *end; (end = memchr(input->data, '\n', input->length));) {
    *end = '\0';
    submit((char *)input->data);
    buffer_drop_front(input, (size_t)(end - input->data) + 1);
  }
}

int main(int count, char **arguments) {
  static const char *const styles[] = {"auto", "path", "virtual"};
  if (count != 5) return 2;
  signal(SIGPIPE, SIG_IGN);
  setvbuf(stdout, NULL, _IOLBF, 0);
  const char *encryption = getenv("DRIVER_ENCRYPTION"), *class = getenv("DRIVER_STORAGE_CLASS");
  struct s3_options options = {.url = arguments[1],
                               .endpoint = arguments[2],
                               .addressing = index_of(arguments[3], styles),
                               .encryption = encryption ? encryption : "",
                               .storage_class = class ? class : "",
                               .timeout_ms = strtoll(arguments[4], NULL, 10)};
  char *error = s3_check_options(&options);
  if (!error) s3 = s3_open(EV_DEFAULT, &options, &error);
  puts(s3 ? s3_url(s3) : error);
  free(error);
  if (!s3) return 0;

  struct buffer input = {0}, metrics = {0};
  ev_io watcher = {.data = &input};
  ev_io_init(&watcher, on_input, STDIN_FILENO, EV_READ);
  ev_io_start(EV_DEFAULT, &watcher);
  ev_run(EV_DEFAULT, 0);
  metrics_render(&metrics);
  printf("%.*s", SLICE_PRINT(buffer_slice(&metrics)));
  buffer_release(&metrics);
  buffer_release(&input);
  return 0;
}
