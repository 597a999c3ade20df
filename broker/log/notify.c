/* Notifications that cannot be sent are dropped, never queued indefinitely.
 *
 * A notification costs PostgreSQL a transaction in the sender and in every listener, but is of no
 * use if all clients connect to the partition leaders. A broker that is notified about a partition
 * with waiters therefore broadcasts PROMPT_REQUEST. Without a recent request, end offsets are
 * coalesced for much longer. The exception is a partition's first end offset in each probe period,
 * which is always prompt, so that a consumer of a quiet partition never depends on a request. */
#include "log/notify.h"

#include <ev.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <uthash.h>

#include "base/clock.h"
#include "base/deferred.h"
#include "base/memory.h"
#include "base/metrics.h"
#include "base/report.h"
#include "db/array.h"
#include "db/connection.h"
#include "db/database.h"
#include "db/values.h"
#include "log/notification.h"
#include "log/wake.h"

#define PROMPT_INTERVAL_US 2000
#define LAZY_INTERVAL_US 250000
#define PROBE_PERIOD_US 5000000
#define PROMPT_REQUEST "prompt"
#define REQUEST_INTERVAL_US 2000000 /* between the requests of all brokers together */
#define REQUEST_VALID_US 10000000
_Static_assert(REQUEST_VALID_US > REQUEST_INTERVAL_US + PROBE_PERIOD_US,
               "a probe that finds a waiter must leave a request in force for its whole period");
#define RESPONSE_TIMEOUT_MS 5000
#define MAX_PAYLOADS 16u /* per transaction */

/* Notifications are only hints and need no durability. Skipping the WAL flush shortens the time
 * that NOTIFY holds its lock. */
static const char *const setup[] = {"SET synchronous_commit = off", "SET statement_timeout = '3s'",
                                    NULL};

static const struct db_statement statements[] = {
    {"notify_brokers", "SELECT pgcursus_internal.notify_brokers($1, $2)", {DB_TEXT, DB_TEXT}}};

struct end_key {
  int64_t log_id;
  int64_t partition;
};

struct pending_end {
  struct end_key key;
  int64_t end_offset;
  UT_hash_handle hh;
};

struct payload {
  char text[NOTIFICATION_SIZE];
  struct db_parameter parameters[2];
};

struct notifier {
  struct db_batch batch;
  struct notifier_options options;
  struct db_connection *connection;
  char sender[20]; /* random id of this process */
  struct pending_end *pending;
  struct pending_end *probed; /* the partitions reported in this probe period */
  int64_t probe_period_end_us;
  int64_t prompt_until_us;  /* the expiry of the latest request from any broker */
  bool has_probe;           /* among `pending` */
  bool has_request;         /* PROMPT_REQUEST is to be sent */
  struct payload *payloads; /* MAX_PAYLOADS, in flight */
  struct db_call calls[MAX_PAYLOADS];
  int64_t sent_at_us;
  ev_timer timer;
  struct deferred deferred;
  struct metric_series *sent_total;
};

static bool can_send(const struct notifier *notifier) {
  return db_connection_state(notifier->connection) != DB_DOWN &&
         notifier->options.has_listeners(notifier->options.owner);
}

/* ------------------------------------------------------------------ sending */

static void add_payload(struct notifier *notifier, unsigned index) {
  struct payload *payload = &notifier->payloads[index];
  payload->parameters[0] = db_bytes(slice_text(NOTIFY_APPEND));
  payload->parameters[1] = db_bytes(slice_text(payload->text));
  notifier->calls[index] = (struct db_call){.statement = 0, .parameters = payload->parameters};
}

static struct partition_end *list_pending(const struct notifier *notifier, size_t *count) {
  *count = HASH_COUNT(notifier->pending);
  if (*count == 0) return NULL;
  struct partition_end *ends = memory_allocate(array_bytes(*count, sizeof *ends));
  struct partition_end *end = ends;
  for (struct pending_end *p = notifier->pending; p; p = p->hh.next) {
    *end++ = (struct partition_end){.log_id = p->key.log_id,
                                    .partition = (int32_t)p->key.partition,
                                    .end_offset = p->end_offset};
  }
  qsort(ends, *count, sizeof *ends, partition_end_compare);
  return ends;
}

static void notifier_forget_end(struct notifier *notifier, const struct partition_end *end) {
  struct end_key key = {.log_id = end->log_id, .partition = end->partition};
  struct pending_end *found;
  HASH_FIND(hh, notifier->pending, &key, sizeof key, found);
  if (found == NULL) return;
  HASH_DEL(notifier->pending, found);
  free(found);
}

/* Fills the payloads after the first `used`, and returns their new number. */
static unsigned take_ends(struct notifier *notifier, unsigned used) {
  size_t count, done = 0;
  struct partition_end *ends = list_pending(notifier, &count);
  while (done < count && used < MAX_PAYLOADS) {
    size_t taken = notification_encode(notifier->sender, ends + done, count - done,
                                       notifier->payloads[used].text);
    for (size_t i = 0; i < taken; i++) notifier_forget_end(notifier, &ends[done + i]);
    done += taken;
    add_payload(notifier, used++);
  }
  free(ends);
  return used;
}

static void notifier_send_payloads(struct notifier *notifier) {
  unsigned count = 0;
  if (notifier->has_request) {
    strcpy(notifier->payloads[count].text, PROMPT_REQUEST);
    add_payload(notifier, count++);
    notifier->has_request = false;
  }
  count = take_ends(notifier, count);
  if (notifier->pending == NULL) notifier->has_probe = false;
  notifier->sent_at_us = clock_monotonic_us();
  metric_add(notifier->sent_total, count);
  db_connection_send(notifier->connection, &notifier->batch, notifier->calls, count);
}

static void clear_ends(struct pending_end **table) {
  struct pending_end *end, *next;
  HASH_ITER(hh, *table, end, next) {
    HASH_DEL(*table, end);
    free(end);
  }
}

/* Sends if nothing is in flight and the interval has passed since the last send. */
static void notifier_proceed(struct notifier *notifier) {
  if (notifier->pending == NULL && !notifier->has_request) return;
  if (db_connection_in_flight(notifier->connection) > 0) return;
  if (!can_send(notifier)) {
    clear_ends(&notifier->pending);
    notifier->has_request = false;
    return;
  }
  int64_t now = clock_monotonic_us();
  bool is_prompt = notifier->has_probe || now < notifier->prompt_until_us;
  int64_t wait_us =
      notifier->sent_at_us + (is_prompt ? PROMPT_INTERVAL_US : LAZY_INTERVAL_US) - now;
  ev_timer_stop(notifier->options.database->loop, &notifier->timer);
  if (wait_us <= 0) {
    if (db_connection_acquire(notifier->connection)) notifier_send_payloads(notifier);
  } else {
    ev_timer_set(&notifier->timer, (double)wait_us / 1e6, 0.);
    ev_timer_start(notifier->options.database->loop, &notifier->timer);
  }
}

static void notifier_on_iteration_end(void *owner) {
  notifier_proceed(owner);
}

static void notifier_on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
  (void)loop;
  (void)events;
  notifier_proceed(timer->data);
}

static void notifier_on_state(struct db_connection *connection, void *owner, bool ready,
                              const char *reason) {
  (void)connection;
  (void)ready;
  (void)reason;
  notifier_proceed(owner);
}

static void notifier_on_done(struct db_batch *batch, enum db_outcome outcome,
                             const struct db_failure *failure) {
  struct notifier *notifier = container_of(batch, struct notifier, batch);
  (void)outcome;
  (void)failure;
  notifier_proceed(notifier);
}

/* ------------------------------------------------------------------ notifications */

/* Adds the partition to the table or raises its end offset. Returns true if it was added. */
static bool raise_end(struct pending_end **table, struct end_key key, int64_t end_offset) {
  struct pending_end *end;
  HASH_FIND(hh, *table, &key, sizeof key, end);
  bool is_new = end == NULL;
  if (is_new) {
    end = memory_allocate_zeroed(1, sizeof *end);
    end->key = key;
    HASH_ADD(hh, *table, key, sizeof end->key, end);
  }
  if (end->end_offset < end_offset) end->end_offset = end_offset;
  return is_new;
}

void notify_end_offset(struct notifier *notifier, int64_t log_id, int32_t partition,
                       int64_t end_offset) {
  wake_signal(notifier->options.wake, log_id, partition, end_offset);
  if (!can_send(notifier)) return;
  struct end_key key = {.log_id = log_id, .partition = partition};
  int64_t now = clock_monotonic_us();
  if (now >= notifier->probe_period_end_us) {
    clear_ends(&notifier->probed);
    notifier->probe_period_end_us = now + PROBE_PERIOD_US;
  }
  if (raise_end(&notifier->probed, key, end_offset)) notifier->has_probe = true;
  raise_end(&notifier->pending, key, end_offset);
  deferred_schedule(&notifier->deferred);
}

void notify_end_offsets(struct notifier *notifier, struct slice log_ids, struct slice partitions,
                        struct slice end_offsets, int64_t at_least) {
  struct cursor logs, numbers, ends;
  uint32_t count = db_array_open(&logs, log_ids);
  if (db_array_open(&numbers, partitions) != count || db_array_open(&ends, end_offsets) != count) {
    return;
  }
  for (uint32_t i = 0; i < count; i++) {
    int64_t log_id = db_array_next_int8(&logs);
    int32_t partition = db_array_next_int4(&numbers);
    int64_t end = db_array_next_int8(&ends);
    notify_end_offset(notifier, log_id, partition, end > at_least ? end : at_least);
  }
}

static void notifier_note_request(struct notifier *notifier) {
  notifier->prompt_until_us = clock_monotonic_us() + REQUEST_VALID_US;
  deferred_schedule(&notifier->deferred);
}

static void wake_end(void *context, const struct partition_end *end) {
  struct notifier *notifier = context;
  if (!notifier->options.on_end(notifier->options.owner, end)) return;
  int64_t requested_at_us = notifier->prompt_until_us - REQUEST_VALID_US;
  if (clock_monotonic_us() < requested_at_us + REQUEST_INTERVAL_US) return;
  notifier->has_request = true;
  notifier_note_request(notifier);
}

void notifier_receive(struct notifier *notifier, const char *payload) {
  if (strcmp(payload, PROMPT_REQUEST) == 0) {
    notifier_note_request(notifier);
  } else if (!notification_decode(payload, notifier->sender, wake_end, notifier)) {
    report_event(REPORT_DEBUG, "a notification is malformed", "kind", NOTIFY_APPEND, NULL);
  }
}

/* ------------------------------------------------------------------ lifecycle */

static void choose_sender(struct notifier *notifier) {
  uint64_t number;
  if (getrandom(&number, sizeof number, 0) != sizeof number) {
    number = (uint64_t)clock_monotonic_us();
  }
  snprintf(notifier->sender, sizeof notifier->sender, "%llx", (unsigned long long)number);
}

struct notifier *notifier_open(const struct notifier_options *options) {
  struct notifier *notifier = memory_allocate_zeroed(1, sizeof *notifier);
  notifier->options = *options;
  notifier->batch.on_done = notifier_on_done;
  notifier->payloads = memory_allocate_zeroed(MAX_PAYLOADS, sizeof *notifier->payloads);
  notifier->sent_total = metric_plain_counter("pgcursus_notifications_sent_total",
                                              "Notifications sent to other brokers.");
  choose_sender(notifier);
  deferred_init(&notifier->deferred, options->database->loop, notifier_on_iteration_end, notifier);
  ev_timer_init(&notifier->timer, notifier_on_timer, 0., 0.);
  notifier->timer.data = notifier;
  const struct db_connection_options connection_options = {
      .database = options->database,
      .workload = DB_WORKLOAD_DURABLE, /* a waiting commit can hold the lock of NOTIFY */
      .setup = setup,
      .statements = statements,
      .statement_count = 1,
      .response_timeout_ms = RESPONSE_TIMEOUT_MS,
      .on_state = notifier_on_state,
      .owner = notifier,
  };
  notifier->connection = db_connection_open(&connection_options);
  return notifier;
}

void notifier_close(struct notifier *notifier) {
  deferred_stop(&notifier->deferred);
  ev_timer_stop(notifier->options.database->loop, &notifier->timer);
  clear_ends(&notifier->pending);
  clear_ends(&notifier->probed);

  db_connection_close(notifier->connection);
  free(notifier->payloads);
  free(notifier);
}
