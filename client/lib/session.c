/* Sessions and links: following redirects, retrying, and ending waits. dial.c connects. */
#include "session.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/text.h"
#include "connector.h"

#define DEFAULT_BROKER "127.0.0.1:9000"
#define DEFAULT_RETRY_MS 120000 /* as Kafka's delivery.timeout.ms */
#define FIRST_PAUSE_US 100000
#define LONGEST_PAUSE_US 2000000
#define DIAL_PAUSE_US 10000 /* between the calls of a link that is connecting */

/* A program that stops usually makes a last commit and closes its handles, and a healthy broker
 * should get to serve that. With a frozen one, all of it must take less than five seconds. */
#define STOP_GRACE_US 2000000
#define REPEATED_STOP_GRACE_US 500000
#define EXIT_US 2000000
#define EXIT_RETRY_MS 500
#define EXIT_RESPONSE_MS 1000 /* so that a second broker gets a chance */

/* ---- sessions -------------------------------------------------------------------------------- */

bool client_keep_text(struct arena *arena, const char **text) {
  if (*text == NULL) return true;
  *text = arena_copy_text(arena, slice_text(*text));
  return *text != NULL;
}

struct pgcursus_session *pgcursus_session_open(const struct pgcursus_config *config) {
  struct pgcursus_session *session = memory_allocate_zeroed(1, sizeof *session);
  if (session == NULL) return NULL;
  struct pgcursus_config *own = &session->config;
  *own = *config;
  if (own->brokers == NULL) own->brokers = DEFAULT_BROKER;
  if (own->timeout_ms <= 0) own->timeout_ms = DEFAULT_TIMEOUT_MS;
  pgcursus_session_set_retry(session, config->retry_ms);
  if (config->tls) {
    session->tls = *config->tls;
    own->tls = &session->tls;
  }
  session->control.session = session;
  failure_clear(&session->failure);
  session->broker_count = 1;
  for (const char *at = own->brokers; *at; at++) session->broker_count += *at == ',';
  const char **texts[] = {&own->brokers,
                          &own->user,
                          &own->password,
                          &session->tls.ca_file,
                          &session->tls.cert_file,
                          &session->tls.key_file,
                          &session->tls.server_name};
  for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
    if (client_keep_text(&session->arena, texts[i])) continue;
    pgcursus_session_close(session);
    return NULL;
  }
  return session;
}

void pgcursus_session_close(struct pgcursus_session *session) {
  if (session == NULL) return;
  link_release(&session->control);
  tls_context_release(&session->tls_context);
  failure_clear(&session->failure);
  arena_release(&session->arena);
  free(session);
}

void pgcursus_session_set_retry(struct pgcursus_session *session, int retry_ms) {
  session->config.retry_ms = retry_ms ? retry_ms : DEFAULT_RETRY_MS;
}

const struct pgcursus_error *pgcursus_session_error(const struct pgcursus_session *session) {
  return &session->failure.error;
}

enum pgcursus_result session_fail_without_memory(struct pgcursus_session *session) {
  return failure_set(&session->failure, PGCURSUS_NO_MEMORY, "%s", memory_is_exhausted);
}

enum pgcursus_result session_fail_malformed(struct pgcursus_session *session,
                                            const struct pgcursus_reply *reply, const char *what) {
  struct slice shown = text_truncate(client_slice(reply->payload), 200);
  return failure_set(&session->failure, PGCURSUS_BROKEN,
                     "the response to %s has no valid %s: \"%.*s\"",
                     pgcursus_command_name(reply->command), what, SLICE_PRINT(shown));
}

enum pgcursus_result session_check_process(struct pgcursus_session *session, unsigned process,
                                           const char *handle) {
  if (process == client_process()) return PGCURSUS_OK;
  return failure_set(&session->failure, PGCURSUS_INVALID,
                     "%s cannot be used after fork(): open it in the child process", handle);
}

/* ---- stopping -------------------------------------------------------------------------------- */

static bool should_stop(const struct pgcursus_session *session) {
  return session->config.should_stop && session->config.should_stop(session->config.context);
}

bool session_must_stop(struct pgcursus_session *session, int64_t *stop_at_us) {
  int64_t now = clock_monotonic_us(), exit_at_us = session->exit_at_us;
  if (!should_stop(session)) {
    *stop_at_us = 0;
    session->was_interrupted = false;
  } else if (*stop_at_us == 0) {
    *stop_at_us = now + (session->was_interrupted ? REPEATED_STOP_GRACE_US : STOP_GRACE_US);
  } else if (now >= *stop_at_us) {
    *stop_at_us = 0;
    session->was_interrupted = true;
    return true;
  }
  return exit_at_us && now >= exit_at_us;
}

void session_begin_exit(struct pgcursus_session *session) {
  session->exit_at_us = clock_monotonic_us() + EXIT_US;
}

void session_end_exit(struct pgcursus_session *session) {
  session->exit_at_us = 0;
}

int session_timeout_ms(const struct pgcursus_session *session) {
  int timeout_ms = session->config.timeout_ms;
  return session->exit_at_us && timeout_ms > EXIT_RESPONSE_MS ? EXIT_RESPONSE_MS : timeout_ms;
}

/* ---- links ----------------------------------------------------------------------------------- */

void link_disconnect(struct link *link) {
  dial_cancel(link);
  pgcursus_close(link->client);
  link->client = NULL;
}

void link_release(struct link *link) {
  link_disconnect(link);
  failure_clear(&link->failure);
}

void link_succeed(struct link *link) {
  link->give_up_at_us = 0;
  link->session->is_failing = link->session->was_interrupted = false;
}

struct pollfd link_poll_entry(const struct link *link) {
  if (link->client == NULL) return (struct pollfd){.fd = -1};
  return (struct pollfd){.fd = pgcursus_fd(link->client),
                         .events = pgcursus_poll_events(link->client)};
}

/* NOT_LEADER has `leader`, and NOT_COORDINATOR has `host` and `port`. */
static bool take_redirect(struct link *link) {
  const struct pgcursus_error *error = &link->failure.error;
  struct slice leader = client_slice(pgcursus_error_field(error, "leader"));
  struct slice host = client_slice(pgcursus_error_field(error, "host"));
  struct slice port = client_slice(pgcursus_error_field(error, "port"));
  link->redirect[0] = '\0';
  if (error->error_class != ERROR_ROUTING) return false;
  if (host.length && port.length) {
    snprintf(link->redirect, sizeof link->redirect,
             memchr(host.data, ':', host.length) ? "[%.*s]:%.*s" : "%.*s:%.*s", SLICE_PRINT(host),
             SLICE_PRINT(port));
  } else if (leader.length && memchr(leader.data, ':', leader.length)) {
    snprintf(link->redirect, sizeof link->redirect, "%.*s", SLICE_PRINT(leader));
  }
  return link->redirect[0] != '\0';
}

/* A broker that has lost its database rejects every request, so the retry goes to another one. */
static void leave_broker(struct link *link) {
  bool has_others = link->session->broker_count > 1 || link->address_count > 1;
  bool is_lost = link->failure.result != PGCURSUS_REJECTED;
  if (take_redirect(link)) {
    link_disconnect(link);
  } else if ((link->client || link->dial) &&
             (is_lost || (link->failure.error.retryable && has_others))) {
    dial_skip_address(link);
    link_disconnect(link);
  }
}

static enum pgcursus_result give_up(struct link *link) {
  link->give_up_at_us = link->paused_until_us = link->session->stop_at_us = 0;
  return failure_copy(&link->session->failure, &link->failure);
}

int64_t next_pause_us(int64_t pause_us) {
  return pause_us ? earlier_of(2 * pause_us, LONGEST_PAUSE_US) : FIRST_PAUSE_US;
}

enum pgcursus_result link_retry(struct link *link) {
  struct pgcursus_session *session = link->session;
  const struct pgcursus_config *config = &session->config;
  int64_t now = clock_monotonic_us();
  if (link->failure.result != PGCURSUS_INVALID) leave_broker(link);
  if (!link->failure.error.retryable) return give_up(link);
  bool is_first = link->give_up_at_us == 0;
  int64_t retry_ms = earlier_of(config->retry_ms, session->exit_at_us ? EXIT_RETRY_MS : INT_MAX);
  if (is_first) link->give_up_at_us = now + retry_ms * 1000;
  if (now >= link->give_up_at_us) return give_up(link);
  if (should_stop(session)) {
    session->was_interrupted = true;
    failure_set(&link->failure, PGCURSUS_INTERRUPTED, "interrupted before the broker responded: %s",
                link->failure.error.readable);
    return give_up(link);
  }
  link->pause_us = next_pause_us(is_first ? 0 : link->pause_us);
  if (is_first && link->redirect[0]) {
    link->paused_until_us = now;
    return PGCURSUS_AGAIN;
  }
  /* The clock's low bits provide jitter, so that clients do not reconnect in step. */
  link->paused_until_us = now + link->pause_us - link->pause_us * (now % 256) / 1024;
  link->paused_until_us = earlier_of(link->paused_until_us, link->give_up_at_us);
  if (!session->is_failing && config->on_retry)
    config->on_retry(config->context, &link->failure.error);
  session->is_failing = true;
  return PGCURSUS_AGAIN;
}

enum pgcursus_result link_fail(struct link *link, enum pgcursus_result result) {
  failure_take(&link->failure, link->client, result);
  return link_retry(link);
}

enum pgcursus_result link_open(struct link *link) {
  if (link->client && link->client->process != client_process()) link_disconnect(link);
  if (!link->dial && link->paused_until_us && clock_monotonic_us() < link->paused_until_us)
    return PGCURSUS_AGAIN;
  link->paused_until_us = 0;
  enum pgcursus_result result = link->client ? PGCURSUS_OK : dial_advance(link);
  if (result == PGCURSUS_AGAIN) link->paused_until_us = clock_monotonic_us() + DIAL_PAUSE_US;
  return result == PGCURSUS_OK || result == PGCURSUS_AGAIN ? result : link_retry(link);
}

/* Sleeps for a part of a pause or of a dial. Returns AGAIN, or INTERRUPTED. */
static enum pgcursus_result link_sleep(struct link *link) {
  struct pgcursus_session *session = link->session;
  if (session_must_stop(session, &session->stop_at_us)) {
    failure_set(&link->failure, PGCURSUS_INTERRUPTED, "interrupted before the broker responded");
    return link_retry(link);
  }
  int64_t until_us = clock_monotonic_us() + STOP_CHECK_US;
  if (link->dial) {
    struct pollfd entry = dial_poll_entry(link);
    (void)client_poll(&entry, 1, NULL, 0, until_us);
  } else if (session->stop_at_us) {
    link->paused_until_us = 0; /* the next attempt is the last */
  } else {
    (void)client_poll(NULL, 0, NULL, 0, earlier_of(until_us, link->paused_until_us));
  }
  return PGCURSUS_AGAIN;
}

enum pgcursus_result link_await(struct link *link) {
  for (;;) {
    enum pgcursus_result result = link_open(link);
    if (result == PGCURSUS_AGAIN) result = link_sleep(link);
    if (result != PGCURSUS_AGAIN) return result;
  }
}

enum pgcursus_result pgcursus_session_connect(struct pgcursus_session *session,
                                              struct pgcursus **connection) {
  struct link link = {.session = session};
  enum pgcursus_result result = dial_advance(&link);
  while (result == PGCURSUS_AGAIN && link_sleep(&link) == PGCURSUS_AGAIN)
    result = dial_advance(&link);
  *connection = link.client;
  if (link.client) link.client->session = NULL; /* it may outlive the session */
  if (result != PGCURSUS_OK) result = give_up(&link);
  failure_clear(&link.failure);
  return result;
}

bool client_poll(struct pollfd *entries, size_t count, struct pollfd *own, size_t own_count,
                 int64_t until_us) {
  int64_t now = clock_monotonic_us();
  int wait_ms = until_us <= now ? 0 : (int)earlier_of((until_us - now) / 1000 + 1, INT_MAX);
  for (size_t i = 0; i < own_count; i++) entries[count + i] = own[i];
  int ready = poll(entries, count + own_count, wait_ms);
  for (size_t i = 0; i < own_count; i++)
    own[i].revents = (short)(ready > 0 ? entries[count + i].revents : 0);
  return ready < 0;
}

/* ---- requests -------------------------------------------------------------------------------- */

static enum pgcursus_result call_with_retries(struct pgcursus_session *session, uint16_t command,
                                              const struct pgcursus_field *fields,
                                              size_t field_count, const char *final_code,
                                              struct pgcursus_reply *reply) {
  struct link *link = &session->control;
  session->was_resent = false;
  /* An idle connection has input only if it is closed. A request on it would count as resent. */
  struct pollfd entry = link_poll_entry(link);
  if (link->client && (link->client->broken || poll(&entry, 1, 0) > 0)) link_disconnect(link);
  for (;;) {
    enum pgcursus_result result = link_await(link);
    if (result != PGCURSUS_OK) return result;
    result = pgcursus_call(link->client, command, fields, field_count, reply);
    if (result == PGCURSUS_OK) {
      link_succeed(link);
      return result;
    }
    failure_take(&link->failure, link->client, result);
    if (final_code && failure_has_code(&link->failure, final_code)) return give_up(link);
    result = link_retry(link);
    if (result != PGCURSUS_AGAIN) return result;
    session->was_resent = true;
  }
}

enum pgcursus_result session_call(struct pgcursus_session *session, uint16_t command,
                                  const struct field_list *fields, const char *final_code,
                                  struct pgcursus_reply *reply) {
  return call_with_retries(session, command, fields->fields, fields->count, final_code, reply);
}

enum pgcursus_result pgcursus_session_call(struct pgcursus_session *session, const char *command,
                                           const struct pgcursus_field *fields, size_t field_count,
                                           struct pgcursus_reply *reply) {
  uint16_t number = pgcursus_command_by_name(command);
  if (number == 0)
    return failure_set(&session->failure, PGCURSUS_INVALID, "unknown command \"%s\"", command);
  return call_with_retries(session, number, fields, field_count, NULL, reply);
}

enum pgcursus_result pgcursus_session_connection(struct pgcursus_session *session,
                                                 struct pgcursus **connection) {
  enum pgcursus_result result = link_await(&session->control);
  *connection = session->control.client;
  return result;
}
