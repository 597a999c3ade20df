/* One round of attempts to connect a link. The addresses of all brokers form a ring, and a round
 * begins where the session has last succeeded. It fails only when every address has failed. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/text.h"
#include "base/text_address.h"
#include "connector.h"

#define STEP_TIMEOUT_MS 5000

/* A call that has made progress waits this long for more. A healthy broker is then connected in one
 * call, which matters to an application that makes few, while a frozen one delays few calls. */
#define BRIEF_WAIT_US 100000

struct dial {
  struct connector connector;
  unsigned process;
  size_t brokers_left; /* after the current one */
  char address[ADDRESS_SIZE];
};

static struct slice broker_address(const struct pgcursus_session *session, size_t broker) {
  struct slice rest = slice_text(session->config.brokers), address = {0};
  for (size_t i = 0; i <= broker; i++) {
    if (!text_take_item(&rest, ',', &address)) return slice_text("");
  }
  return text_trim(address);
}

static enum pgcursus_result start_broker(struct link *link, size_t first_address) {
  struct dial *dial = link->dial;
  struct pgcursus_options *options = &dial->connector.options;
  struct slice address = link->redirect[0] ? slice_text(link->redirect)
                                           : broker_address(link->session, link->place.broker);
  if (address.length == 0 || address.length >= sizeof dial->address) {
    failure_set(&dial->connector.rejection, PGCURSUS_INVALID,
                "a broker's address must have 1 to %zu bytes", sizeof dial->address - 1);
    return PGCURSUS_BROKEN;
  }
  snprintf(dial->address, sizeof dial->address, "%.*s", SLICE_PRINT(address));
  text_split_address(dial->address, &options->host, &options->port);
  if (options->port == NULL) options->port = DEFAULT_PORT;
  return connector_start(&dial->connector, first_address);
}

/* Continues after `result` of the connector, with the next brokers if necessary. */
static enum pgcursus_result try_next_brokers(struct link *link, enum pgcursus_result result) {
  struct dial *dial = link->dial;
  while (result == PGCURSUS_BROKEN && dial->brokers_left > 0) {
    dial->brokers_left--;
    link->place.broker = (link->place.broker + 1) % link->session->broker_count;
    result = start_broker(link, 0);
  }
  if (!link->redirect[0]) {
    link->place.address = dial->connector.address_index;
    link->address_count = dial->connector.address_count;
  }
  return result;
}

static enum pgcursus_result begin_round(struct link *link) {
  struct pgcursus_session *session = link->session;
  const struct pgcursus_config *config = &session->config;
  if (config->tls && !tls_context_load(&session->tls_context, config->tls, &link->failure))
    return link->failure.result;
  link->dial = memory_allocate(sizeof *link->dial);
  if (link->dial == NULL)
    return failure_set(&link->failure, PGCURSUS_NO_MEMORY, "%s", memory_is_exhausted);
  int timeout_ms = session_timeout_ms(session);
  *link->dial = (struct dial){
      .connector = {.options = {.compressions = config->compressions,
                                .compression_count = config->compression_count,
                                .timeout_ms = timeout_ms,
                                .tls = config->tls},
                    .tls = &session->tls_context,
                    .user = config->user,
                    .password = config->password,
                    .last_step = config->user ? CONNECTOR_LOGGING_IN : CONNECTOR_NEGOTIATING,
                    .step_timeout_ms = (int)earlier_of(timeout_ms, STEP_TIMEOUT_MS)},
      .process = client_process()};
  link->place = session->place;
  if (link->redirect[0]) return start_broker(link, 0);
  /* A round that begins among a broker's addresses returns to that broker for the earlier ones. */
  link->dial->brokers_left = session->broker_count - (link->place.address == 0);
  return start_broker(link, link->place.address);
}

/* Whether to retry if some addresses have rejected the client, and others were unavailable. A wrong
 * password, or a wrong CA for "localhost" with its unused IPv6 address, should fail at once. */
static bool may_find_good_address(const struct link *link) {
  const struct pgcursus_session *session = link->session;
  bool is_login = link->dial->connector.rejection.result == PGCURSUS_REJECTED;
  return session->has_connected || (session->broker_count > 1 && !is_login);
}

static enum pgcursus_result fail_round(struct link *link) {
  const struct failure *outage = &link->dial->connector.outage;
  const struct failure *rejection = &link->dial->connector.rejection;
  if (rejection->result == PGCURSUS_OK) return failure_copy(&link->failure, outage);
  if (rejection->result == PGCURSUS_NO_MEMORY) return failure_copy(&link->failure, rejection);
  /* The session's brokers may redirect it elsewhere next time. */
  if (link->redirect[0])
    return failure_set(&link->failure, PGCURSUS_BROKEN, "%s", rejection->error.readable);
  if (outage->result == PGCURSUS_OK || !may_find_good_address(link))
    return failure_copy(&link->failure, rejection);
  return failure_set(&link->failure, PGCURSUS_BROKEN, "%s; %s", rejection->error.readable,
                     outage->error.readable);
}

static void take_connection(struct link *link) {
  struct pgcursus_session *session = link->session;
  link->client = link->dial->connector.client;
  link->dial->connector.client = NULL;
  link->client->session = session;
  pgcursus_set_timeout(link->client, session->config.timeout_ms);
  session->place = link->place;
  session->has_connected = true;
  int size = session->config.socket_buffer_bytes;
  if (size > 0) {
    (void)setsockopt(pgcursus_fd(link->client), SOL_SOCKET, SO_RCVBUF, &size, sizeof size);
    (void)setsockopt(pgcursus_fd(link->client), SOL_SOCKET, SO_SNDBUF, &size, sizeof size);
  }
}

enum pgcursus_result dial_advance(struct link *link) {
  if (link->dial && link->dial->process != client_process()) dial_cancel(link);
  int64_t until_us = clock_monotonic_us() + BRIEF_WAIT_US;
  if (link->dial && poll(&link->dial->connector.entry, 1, 0) <= 0) until_us = 0;
  enum pgcursus_result result =
      link->dial ? connector_advance(&link->dial->connector) : begin_round(link);
  if (link->dial == NULL) return result;
  struct connector *connector = &link->dial->connector;
  while ((result = try_next_brokers(link, result)) == PGCURSUS_AGAIN) {
    if (clock_monotonic_us() >= until_us) return result;
    (void)client_poll(&connector->entry, 1, NULL, 0, earlier_of(until_us, connector->deadline_us));
    result = connector_advance(connector);
  }
  if (result == PGCURSUS_OK) {
    take_connection(link);
  } else {
    result = fail_round(link);
  }
  dial_cancel(link);
  return result;
}

struct pollfd dial_poll_entry(const struct link *link) {
  return link->dial->connector.entry;
}

void dial_cancel(struct link *link) {
  if (link->dial) connector_release(&link->dial->connector);
  free(link->dial);
  link->dial = NULL;
}

void dial_skip_address(const struct link *link) {
  struct pgcursus_session *session = link->session;
  struct place next = {link->place.broker, link->place.address + 1};
  if (next.address >= link->address_count)
    next = (struct place){(next.broker + 1) % session->broker_count, 0};
  bool has_moved_on =
      session->place.broker != link->place.broker || session->place.address != link->place.address;
  if (link->dial || !has_moved_on) session->place = next;
}
