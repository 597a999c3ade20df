/* See registry_client.h. */
#include "import/registry_client.h"

#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/json_scan.h"
#include "base/memory.h"

#define MAX_RESPONSE_BYTES (64u << 20)

static size_t on_data(char *data, size_t size, size_t count, void *context) {
  struct buffer *body = context;
  if (body->length + size * count > MAX_RESPONSE_BYTES) return 0;
  buffer_append(body, data, size * count);
  return size * count;
}

void registry_client_open(struct registry_client *client, const char *name, const char *url,
                          long timeout_ms) {
  *client = (struct registry_client){
      .name = name,
      .url = url,
      .curl = curl_easy_init(),
      .headers = curl_slist_append(NULL, "Content-Type: application/vnd.schemaregistry.v1+json")};
  curl_easy_setopt(client->curl, CURLOPT_HTTPHEADER, client->headers);
  curl_easy_setopt(client->curl, CURLOPT_WRITEFUNCTION, on_data);
  curl_easy_setopt(client->curl, CURLOPT_TIMEOUT_MS, timeout_ms);
  curl_easy_setopt(client->curl, CURLOPT_NOSIGNAL, 1L);
}

void registry_client_close(struct registry_client *client) {
  curl_easy_cleanup(client->curl);
  curl_slist_free_all(client->headers);
}

static char *format_path(CURL *curl, const struct registry_request *request) {
  char *subject = request->subject ? curl_easy_escape(curl, request->subject, 0) : NULL;
  char *path = memory_format("%s%s%s%s", request->prefix, subject ? "/" : "",
                             subject ? subject : "", request->suffix ? request->suffix : "");
  curl_free(subject);
  return path;
}

/* Appends the response and a NUL to `body`. */
static CURLcode perform(struct registry_client *client, const struct registry_request *request,
                        const char *path, struct buffer *body) {
  size_t length = strlen(client->url);
  while (length > 0 && client->url[length - 1] == '/') length--;
  char *url = memory_format("%.*s%s", (int)length, client->url, path);
  curl_easy_setopt(client->curl, CURLOPT_URL, url);
  curl_easy_setopt(client->curl, CURLOPT_WRITEDATA, body);
  if (request->body) {
    curl_easy_setopt(client->curl, CURLOPT_POSTFIELDS, json_object_to_json_string(request->body));
  } else {
    curl_easy_setopt(client->curl, CURLOPT_HTTPGET, 1L);
  }
  curl_easy_setopt(client->curl, CURLOPT_CUSTOMREQUEST, request->method);
  CURLcode code = curl_easy_perform(client->curl);
  buffer_append(body, "", 1);
  free(url);
  return code;
}

int registry_client_call(struct registry_client *client, struct registry_request request,
                         struct json_object **response) {
  const char *method = request.method ? request.method : "GET";
  char *path = format_path(client->curl, &request);
  struct buffer body = {0};
  CURLcode code = perform(client, &request, path, &body);
  long http_status = 0;
  curl_easy_getinfo(client->curl, CURLINFO_RESPONSE_CODE, &http_status);
  struct json_object *parsed = NULL;
  struct slice text = slice_of(body.data, body.length - 1);
  if (http_status == 200) json_scan_parse(text, JSON_SCAN_MAX_DEPTH, &parsed, NULL);
  int status = EXIT_DONE;
  if (code != CURLE_OK) {
    status = cli_error("cannot reach the %s registry: %s", client->name, curl_easy_strerror(code));
  } else if (!parsed && !(http_status == 404 && request.may_be_missing)) {
    (void)cli_error("%s %s failed at the %s registry with status %ld: %.1000s", method, path,
                    client->name, http_status, (char *)body.data);
    status = http_status / 100 == 4 ? EXIT_REJECTED : EXIT_UNUSABLE;
  }
  if (response) *response = status == EXIT_DONE ? json_object_get(parsed) : NULL;
  json_object_put(parsed);
  buffer_release(&body);
  free(path);
  return status;
}
