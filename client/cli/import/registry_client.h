/* A client of the schema registry's REST API, as Confluent defines it. */
#ifndef PGCURSUS_CLI_IMPORT_REGISTRY_CLIENT_H
#define PGCURSUS_CLI_IMPORT_REGISTRY_CLIENT_H

#include <curl/curl.h>
#include <json-c/json.h>

#include "cli.h"

struct registry_client {
  const char *name; /* "source" or "target", for messages; the URL may contain a password */
  const char *url;
  CURL *curl; /* the caller may set credentials and TLS options */
  struct curl_slist *headers;
};

void registry_client_open(struct registry_client *client, const char *name, const char *url,
                          long timeout_ms);
void registry_client_close(struct registry_client *client);

/* A request for PREFIX/SUBJECT/SUFFIX. */
struct registry_request {
  const char *method;           /* NULL: GET */
  const char *prefix;           /* "/subjects" */
  const char *subject, *suffix; /* may be NULL; the subject is escaped, and the suffix is not */
  struct json_object *body;     /* may be NULL */
  bool may_be_missing;          /* 404 is not an error, and yields NULL */
};

/* Returns an exit status, and has reported any error. The caller releases `*response`; `response`
 * may be NULL. */
int registry_client_call(struct registry_client *client, struct registry_request request,
                         struct json_object **response) __attribute__((warn_unused_result));

#endif
