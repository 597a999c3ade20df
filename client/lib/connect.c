/* The lifecycle of a single connection. A failed connect is never retried here; that is left to the
 * caller. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "connector.h"

#define DEFAULT_HOST "127.0.0.1"

const char *pgcursus_compression_name(enum pgcursus_compression compression) {
  return compression_name((enum compression)compression);
}

bool pgcursus_compression_by_name(const char *name, enum pgcursus_compression *compression) {
  for (int i = 0; i < COMPRESSION_COUNT; i++) {
    if (strcasecmp(name, compression_name((enum compression)i)) != 0) continue;
    *compression = (enum pgcursus_compression)i;
    return true;
  }
  return false;
}

/* Runs a connector to its `last_step`. After a failure, it sets `problem` and errno. */
static bool run_connector(struct connector *connector, char *problem, size_t size) {
  struct pgcursus_options *options = &connector->options;
  if (options->host == NULL) options->host = DEFAULT_HOST;
  if (options->port == NULL) options->port = DEFAULT_PORT;
  if (options->timeout_ms == 0) options->timeout_ms = DEFAULT_TIMEOUT_MS;
  struct tls_context tls = {0};
  connector->tls = &tls;
  enum pgcursus_result result = PGCURSUS_BROKEN;
  if (options->transport || !options->tls ||
      tls_context_load(&tls, options->tls, &connector->rejection)) {
    result = connector_start(connector, 0);
  }
  while (result == PGCURSUS_AGAIN) {
    (void)client_poll(&connector->entry, 1, NULL, 0, connector->deadline_us);
    result = connector_advance(connector);
  }
  tls_context_release(&tls);
  connector->tls = NULL;
  if (result == PGCURSUS_OK) return true;
  const struct failure *rejection = &connector->rejection;
  snprintf(problem, size, "%s",
           (rejection->result ? rejection : &connector->outage)->error.readable);
  int error = rejection->result == PGCURSUS_BROKEN ? EKEYREJECTED : ENOTCONN;
  connector_release(connector);
  errno = error;
  return false;
}

struct pgcursus_transport *pgcursus_transport_connect(const struct pgcursus_options *options,
                                                      char *problem, size_t size) {
  struct connector connector = {.options = *options, .last_step = CONNECTOR_SECURING};
  connector.options.transport = NULL;
  if (!run_connector(&connector, problem, size)) return NULL;
  struct pgcursus_transport *transport = connector.transport;
  connector.transport = NULL;
  connector_release(&connector);
  return transport;
}

struct pgcursus *pgcursus_connect(const struct pgcursus_options *options, char *problem,
                                  size_t size) {
  struct connector connector = {.options = *options, .last_step = CONNECTOR_NEGOTIATING};
  if (!run_connector(&connector, problem, size)) return NULL;
  struct pgcursus *client = connector.client;
  connector.client = NULL;
  connector_release(&connector);
  return client;
}

void pgcursus_close(struct pgcursus *client) {
  if (!client) return;
  client->transport->close(client->transport);
  buffer_release(&client->output);
  buffer_release(&client->input);
  buffer_release(&client->plain);
  arena_release(&client->scratch);
  free(client->pending);
  free(client);
}

enum pgcursus_compression pgcursus_negotiated(const struct pgcursus *client) {
  return (enum pgcursus_compression)client->compression;
}

void pgcursus_set_timeout(struct pgcursus *client, int timeout_ms) {
  client->timeout_ms = timeout_ms == 0 ? DEFAULT_TIMEOUT_MS : timeout_ms;
}

const char *pgcursus_problem(const struct pgcursus *client) {
  return client->problem;
}
