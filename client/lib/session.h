/* What producers, consumers and aggregates share: the configuration, failures, and links. Not
 * installed. */
#ifndef PGCURSUS_CLIENT_SESSION_H
#define PGCURSUS_CLIENT_SESSION_H

#include <stdatomic.h>

#include "internal.h"
#include "pgcursus.h"
#include "protocol/crs2/wire/command_id.h"
#include "protocol/crs2/wire/error.h"

#define ADDRESS_SIZE 300

#define STOP_CHECK_US 100000 /* the interval at which a wait calls session_must_stop() */

/* A result with its error, which outlives the connection that it came from. Zeroed: no failure. */
struct failure {
  enum pgcursus_result result;
  struct pgcursus_error error;
  struct arena arena; /* of a broker's error */
  char text[400];     /* of any other, so that it needs no memory */
};

/* All three return the result that they have stored, which can also be PGCURSUS_NO_MEMORY. */
enum pgcursus_result failure_set(struct failure *failure, enum pgcursus_result result,
                                 const char *format, ...) __attribute__((format(printf, 3, 4)));
enum pgcursus_result failure_take(struct failure *failure, const struct pgcursus *client,
                                  enum pgcursus_result result);
enum pgcursus_result failure_copy(struct failure *failure, const struct failure *from);

/* Changes a failure when its context is known, and with that its action. Returns `result`. */
enum pgcursus_result failure_revise(struct failure *failure, enum pgcursus_result result,
                                    bool is_retryable);

void failure_clear(struct failure *failure);
bool failure_has_code(const struct failure *failure, const char *code);

/* An index among the session's brokers, and one among the addresses of that broker's name. */
struct place {
  size_t broker, address;
};

/* A connection that is opened again after a failure, with a backoff. It never sleeps, so one loop
 * can serve several. Zero it, and set `session`. */
struct link {
  struct pgcursus_session *session;
  struct pgcursus *client; /* NULL: not connected */
  struct dial *dial;       /* while it is connecting */
  struct place place;
  size_t address_count;        /* of that broker */
  struct failure failure;      /* the last one */
  char redirect[ADDRESS_SIZE]; /* where a broker has sent it; empty: to the session's brokers */
  /* Monotonic times, which are 0 while it works. */
  int64_t paused_until_us, give_up_at_us, pause_us;
};

/* Connects if necessary, and waits at most 0.1 s for that. Returns OK, AGAIN until
 * `paused_until_us`, or as link_retry(). */
enum pgcursus_result link_open(struct link *link) PGCURSUS_MUST_CHECK;

/* The same, but it sleeps instead of returning AGAIN. */
enum pgcursus_result link_await(struct link *link) PGCURSUS_MUST_CHECK;

/* Decides about `failure`, when no response is expected any more. Returns AGAIN if a retry is
 * scheduled. Otherwise it returns the failure, which becomes that of the session. */
enum pgcursus_result link_retry(struct link *link) PGCURSUS_MUST_CHECK;

/* Takes a result of the connection as the failure, and calls link_retry(). */
enum pgcursus_result link_fail(struct link *link, enum pgcursus_result result) PGCURSUS_MUST_CHECK;

void link_succeed(struct link *link);
void link_disconnect(struct link *link);
void link_release(struct link *link);

/* The backoff after one of `pause_us`, which is 0 at first. */
int64_t next_pause_us(int64_t pause_us);

/* An entry for poll(2), which is unused without a connection. */
struct pollfd link_poll_entry(const struct link *link);

struct pgcursus_session {
  struct pgcursus_config config; /* with the defaults filled in */
  struct pgcursus_tls tls;
  struct arena arena; /* for their strings */
  struct tls_context tls_context;
  size_t broker_count;
  struct place place; /* the next connection goes there */
  bool has_connected;
  struct link control;
  struct failure failure;
  bool is_failing; /* on_retry has been called, and no request has succeeded since */
  bool was_resent; /* an earlier attempt of the last session_call() may have taken effect */
  /* See session_must_stop(). The times are monotonic, or 0. */
  _Atomic int64_t exit_at_us; /* another thread may set it, to end a call */
  int64_t stop_at_us;         /* of the wait for the next response */
  bool was_interrupted;       /* and no request has succeeded since */
};

/* Whether a wait must end, because should_stop has been true for a grace period, or the time for
 * an exit has passed. `*stop_at_us` is the end of that period, and 0 at first. */
bool session_must_stop(struct pgcursus_session *session, int64_t *stop_at_us);

/* The requests between these calls get two seconds in total. They are those on the way out, which a
 * timeout at the broker can replace. The calls do not nest. */
void session_begin_exit(struct pgcursus_session *session);
void session_end_exit(struct pgcursus_session *session);

/* The time for one response, which is shorter on the way out. */
int session_timeout_ms(const struct pgcursus_session *session);

/* Fails with INVALID unless this is `process`, the client_process() in which a handle was opened.
 * `handle` describes it, such as "a consumer". */
enum pgcursus_result session_check_process(struct pgcursus_session *session, unsigned process,
                                           const char *handle) PGCURSUS_MUST_CHECK;

/* As pgcursus_session_call(). It does not retry the error `final_code`, which may be NULL. */
enum pgcursus_result session_call(struct pgcursus_session *session, uint16_t command,
                                  const struct field_list *fields, const char *final_code,
                                  struct pgcursus_reply *reply) PGCURSUS_MUST_CHECK;

enum pgcursus_result session_fail_without_memory(struct pgcursus_session *session);

/* For a response that lacks `what`. Returns PGCURSUS_BROKEN. */
enum pgcursus_result session_fail_malformed(struct pgcursus_session *session,
                                            const struct pgcursus_reply *reply, const char *what);

/* Replaces `*text` by a copy in the arena, unless it is NULL. Returns false if out of memory. */
bool client_keep_text(struct arena *arena, const char **text) PGCURSUS_MUST_CHECK;

/* Waits as poll(2) does for both arrays, of which `entries` has room for the caller's, until a
 * monotonic time. Returns whether a signal has ended the wait. */
bool client_poll(struct pollfd *entries, size_t count, struct pollfd *own, size_t own_count,
                 int64_t until_us);

static inline int64_t earlier_of(int64_t a, int64_t b) {
  return a < b ? a : b;
}

#endif
