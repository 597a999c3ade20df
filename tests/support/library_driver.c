/* Calls libpgcursus for the commands on standard input, and can make its allocations fail.
 * library_driver.py is its other half.
 *
 * A command is a line of a name and NAME=VALUE words. Each response ends with the line
 * "done RESULT HAS_FAILED_ALLOCATION IS_RETRYABLE ACTION CODE TEXT", and may have lines of
 * callbacks and records before it. Keys and payloads are hexadecimal. */
#include <inttypes.h>
#include <netdb.h>
#include <openssl/types.h>
#include <pgcursus.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define MAX_WORDS 20

static char *words[MAX_WORDS];
static size_t word_count;
static struct pgcursus_session *session;
static struct pgcursus_producer *producer;
static struct pgcursus_consumer *consumer;

/* ---- allocation failures --------------------------------------------------------------------- */

static _Thread_local int64_t fails_in; /* allocations until the failure; 0: none */

static bool fails_now(void) {
  return fails_in > 0 && --fails_in == 0;
}

void *__real_malloc(size_t size);
void *__real_calloc(size_t count, size_t size);
void *__real_realloc(void *block, size_t size);
void *__wrap_malloc(size_t size);
void *__wrap_calloc(size_t count, size_t size);
void *__wrap_realloc(void *block, size_t size);

void *__wrap_malloc(size_t size) {
  return fails_now() ? NULL : __real_malloc(size);
}

void *__wrap_calloc(size_t count, size_t size) {
  return fails_now() ? NULL : __real_calloc(count, size);
}

void *__wrap_realloc(void *block, size_t size) {
  return fails_now() ? NULL : __real_realloc(block, size);
}

/* ---- the clock, names and TLS ---------------------------------------------------------------- */

static _Atomic int64_t skipped_seconds, tls_contexts;

int __real_clock_gettime(clockid_t clock, struct timespec *now);
int __wrap_clock_gettime(clockid_t clock, struct timespec *now);
int __real_getaddrinfo(const char *host, const char *port, const struct addrinfo *hints,
                       struct addrinfo **found);
int __wrap_getaddrinfo(const char *host, const char *port, const struct addrinfo *hints,
                       struct addrinfo **found);
SSL_CTX *__real_SSL_CTX_new(const void *method);
SSL_CTX *__wrap_SSL_CTX_new(const void *method);
size_t __sanitizer_get_current_allocated_bytes(void);

int __wrap_clock_gettime(clockid_t clock, struct timespec *now) {
  int result = __real_clock_gettime(clock, now);
  now->tv_sec += skipped_seconds;
  return result;
}

/* unknown.test has no address, silent.test gets no answer, and two.test has two addresses. */
int __wrap_getaddrinfo(const char *host, const char *port, const struct addrinfo *hints,
                       struct addrinfo **found) {
  if (strcmp(host, "unknown.test") == 0) return EAI_NONAME;
  while (strcmp(host, "silent.test") == 0) pause();
  if (strcmp(host, "two.test") != 0) return __real_getaddrinfo(host, port, hints, found);
  int result = __real_getaddrinfo("127.0.0.2", port, hints, found);
  return result ? result : __real_getaddrinfo("127.0.0.1", port, hints, &(*found)->ai_next);
}

SSL_CTX *__wrap_SSL_CTX_new(const void *method) {
  tls_contexts++;
  return __real_SSL_CTX_new(method);
}

/* ---- arguments and output -------------------------------------------------------------------- */

static char *text(const char *name) {
  size_t length = strlen(name);
  for (size_t i = 1; i < word_count; i++) {
    if (strncmp(words[i], name, length) == 0 && words[i][length] == '=')
      return words[i] + length + 1;
  }
  return NULL;
}

static int64_t number(const char *name) {
  const char *digits = text(name);
  return digits ? strtoll(digits, NULL, 10) : 0;
}

static int nibble(char digit) {
  return digit <= '9' ? digit - '0' : digit - 'a' + 10;
}

/* Decodes the argument in place, so it can be used once. */
static struct pgcursus_bytes bytes(const char *name) {
  char *digits = text(name);
  size_t length = digits ? strlen(digits) / 2 : 0;
  for (size_t i = 0; i < length; i++)
    digits[i] = (char)(nibble(digits[2 * i]) << 4 | nibble(digits[2 * i + 1]));
  return (struct pgcursus_bytes){digits, length};
}

static void end_line_with(struct pgcursus_bytes payload) {
  for (size_t i = 0; i < payload.length; i++) printf("%02x", ((const uint8_t *)payload.data)[i]);
  putchar('\n');
}

/* ---- sessions and producers ------------------------------------------------------------------ */

static enum pgcursus_result close_producer(void) {
  pgcursus_producer_close(producer);
  producer = NULL;
  return PGCURSUS_OK;
}

static enum pgcursus_result close_consumer(void) {
  pgcursus_consumer_close(consumer);
  consumer = NULL;
  return PGCURSUS_OK;
}

static enum pgcursus_result close_all(void) {
  close_producer();
  close_consumer();
  pgcursus_session_close(session);
  session = NULL;
  return PGCURSUS_OK;
}

static bool is_stopping;

static bool should_stop(void *context) {
  (void)context;
  return is_stopping;
}

static enum pgcursus_result open_session(void) {
  const struct pgcursus_tls tls = {
      .ca_file = text("ca_file"), .cert_file = text("cert_file"), .key_file = text("key_file")};
  const struct pgcursus_config config = {
      .brokers = text("brokers"),
      .user = text("user"),
      .password = text("password"),
      .tls = tls.ca_file ? &tls : NULL,
      .compressions = {(enum pgcursus_compression)number("compression")},
      .compression_count = 1,
      .timeout_ms = (int)number("timeout_ms"),
      .retry_ms = (int)number("retry_ms"),
      .should_stop = should_stop,
      .socket_buffer_bytes = (int)number("socket_buffer_bytes")};
  session = pgcursus_session_open(&config);
  return session ? PGCURSUS_OK : PGCURSUS_NO_MEMORY;
}

static void print_delivery(void *context, const struct pgcursus_delivery *delivery) {
  (void)context;
  printf("delivery %d %" PRId32 " %" PRId64 " ", (int)delivery->outcome, delivery->partition,
         delivery->offset);
  end_line_with(delivery->record->payload);
}

static enum pgcursus_result open_producer(void) {
  const struct pgcursus_producer_options options = {
      .acks = text("acks"),
      .linger_ms = (int)number("linger_ms"),
      .batch_records = (size_t)number("batch_records"),
      .buffer_bytes = (size_t)number("buffer_bytes"),
      .transactional_id = text("transactional_id"),
      .consumer = text("transactional_id") ? consumer : NULL,
      .producer_id = text("producer_id"),
      .on_delivery = number("is_silent") ? NULL : print_delivery};
  return pgcursus_producer_open(session, &options, &producer);
}

static enum pgcursus_result produce(void) {
  const char *topic = text("topic");
  int32_t partition = (int32_t)number("partition");
  const struct pgcursus_record record = {.key = bytes("key"),
                                         .payload = bytes("payload"),
                                         .timestamp_ms = number("timestamp_ms"),
                                         .event_type = bytes("event_type"),
                                         .schema_version = (uint32_t)number("schema_version"),
                                         .aggregate_version = (uint64_t)number("aggregate_version"),
                                         .metadata = bytes("metadata"),
                                         .headers = bytes("headers"),
                                         .is_tombstone = number("is_tombstone")};
  return pgcursus_produce(producer, topic, partition, &record, NULL);
}

/* Reports the most memory that was allocated after a call. */
static enum pgcursus_result produce_many(void) {
  static char zeros[10 << 20];
  const struct pgcursus_record record = {.payload = {zeros, (size_t)number("size")}};
  enum pgcursus_result result = PGCURSUS_OK;
  size_t peak = 0;
  for (int64_t i = 0; i < number("count") && result == PGCURSUS_OK; i++) {
    char topic[300];
    snprintf(topic, sizeof topic, "%s%.0" PRId64, text("topic"),
             number("numbers_topics") * (i + 1));
    result = pgcursus_produce(producer, topic, 0, &record, NULL);
    size_t allocated = __sanitizer_get_current_allocated_bytes();
    if (allocated > peak) peak = allocated;
  }
  printf("measured %zu\n", peak);
  return result;
}

static enum pgcursus_result poll_producer(void) {
  return pgcursus_producer_poll(producer, NULL, 0, (int)number("timeout_ms"));
}

static enum pgcursus_result flush(void) {
  return pgcursus_producer_flush(producer);
}

/* ---- consumers and transactions -------------------------------------------------------------- */

static enum pgcursus_result print_assignment(void *context,
                                             struct pgcursus_assignment *assignment) {
  (void)context;
  printf("assignment");
  for (size_t i = 0; i < assignment->count; i++)
    printf(" %s:%" PRId32, assignment->partitions[i].topic, assignment->partitions[i].partition);
  putchar('\n');
  return PGCURSUS_OK;
}

static enum pgcursus_result open_consumer(void) {
  const struct pgcursus_consumer_options options = {
      .group = text("group"),
      .topics = text("topics"),
      .client_id = text("client_id"),
      .auto_offset_reset = (enum pgcursus_offset_reset)number("auto_offset_reset"),
      .reads_uncommitted = number("reads_uncommitted"),
      .streams = number("streams"),
      .heartbeat_interval_ms = (int)number("heartbeat_interval_ms"),
      .max_poll_interval_ms = (int)number("max_poll_interval_ms"),
      .on_assignment = print_assignment};
  return pgcursus_consumer_open(session, &options, &consumer);
}

static enum pgcursus_result assign(void) {
  const struct pgcursus_partition partition = {text("topic"), (int32_t)number("partition"),
                                               number("offset"), PGCURSUS_NO_OFFSET};
  return pgcursus_consumer_assign(consumer, &partition);
}

static enum pgcursus_result poll_consumer(void) {
  struct pgcursus_batch batch;
  enum pgcursus_result result = pgcursus_consumer_poll(consumer, (size_t)number("max_records"),
                                                       (int)number("timeout_ms"), &batch);
  for (size_t i = 0; i < batch.record_count; i++) {
    printf("record %s %" PRId32 " %" PRIu64 " ", (const char *)batch.topic.data, batch.partition,
           batch.records[i].offset);
    end_line_with(batch.records[i].payload);
  }
  return result;
}

static enum pgcursus_result commit(void) {
  return pgcursus_consumer_commit(consumer);
}

static enum pgcursus_result commit_async(void) {
  pgcursus_consumer_commit_async(consumer);
  return PGCURSUS_OK;
}

static enum pgcursus_result begin_transaction(void) {
  return pgcursus_transaction_begin(producer);
}

static enum pgcursus_result commit_transaction(void) {
  return pgcursus_transaction_commit(producer);
}

static enum pgcursus_result abort_transaction(void) {
  pgcursus_transaction_abort(producer);
  return PGCURSUS_OK;
}

/* ---- an aggregate whose snapshot is "snapshot" and its version ------------------------------- */

static char aggregate_topic[256], snapshot[64];
static struct pgcursus_aggregate aggregate;

static void print_event(void *context, const struct pgcursus_record *event) {
  (void)context;
  printf("applied ");
  end_line_with(event->payload);
}

static void print_snapshot(void *context, struct pgcursus_bytes restored) {
  (void)context;
  printf("restored ");
  end_line_with(restored);
}

static void print_reset(void *context) {
  (void)context;
  puts("reset");
}

static struct pgcursus_bytes make_snapshot(void *context) {
  (void)context;
  snprintf(snapshot, sizeof snapshot, "\"snapshot\"\n%" PRIu64,
           aggregate.version); /* JSON must escape it */
  return pgcursus_text(snapshot);
}

static enum pgcursus_result open_aggregate(void) {
  snprintf(aggregate_topic, sizeof aggregate_topic, "%s", text("topic"));
  aggregate =
      (struct pgcursus_aggregate){.topic = aggregate_topic,
                                  .key = "key",
                                  .apply = print_event,
                                  .snapshot_interval = (unsigned)number("snapshot_interval")};
  if (number("resets")) aggregate.reset = print_reset;
  if (aggregate.snapshot_interval) {
    aggregate.restore = print_snapshot;
    aggregate.save = make_snapshot;
  }
  return PGCURSUS_OK;
}

static enum pgcursus_result load(void) {
  return pgcursus_aggregate_load(session, &aggregate);
}

static enum pgcursus_result append(void) {
  const struct pgcursus_record event = {.payload = bytes("payload"),
                                        .event_id = bytes("event_id"),
                                        .producer_id = bytes("producer_id"),
                                        .sequence = (uint64_t)number("sequence")};
  return pgcursus_aggregate_append(session, &aggregate, &event);
}

static enum pgcursus_result save_snapshot(void) {
  return pgcursus_aggregate_snapshot(session, &aggregate);
}

/* A child process appends with the aggregate as it is, and with a session of its own. */
static enum pgcursus_result append_in_child(void) {
  pid_t child = fork();
  if (child == 0) _exit(open_session() == PGCURSUS_OK ? (int)append() : PGCURSUS_NO_MEMORY);
  int status = 0;
  if (child < 0 || waitpid(child, &status, 0) != child || !WIFEXITED(status)) abort();
  return (enum pgcursus_result)WEXITSTATUS(status);
}

/* ---- the process ----------------------------------------------------------------------------- */

/* The child answers this command, and the parent answers end_child. */
static enum pgcursus_result start_child(void) {
  pid_t child = fork();
  int status = 0;
  if (child < 0 || (child > 0 && waitpid(child, &status, 0) != child) || status != 0) abort();
  return PGCURSUS_OK;
}

static enum pgcursus_result end_child(void) {
  close_all();
  fflush(stdout);
  _exit(0);
}

static enum pgcursus_result request_stop(void) {
  is_stopping = true;
  return PGCURSUS_OK;
}

static enum pgcursus_result advance_clock(void) {
  skipped_seconds += number("seconds");
  return PGCURSUS_OK;
}

static enum pgcursus_result count_tls_contexts(void) {
  printf("measured %" PRId64 "\n", (int64_t)tls_contexts);
  return PGCURSUS_OK;
}

/* ---- commands -------------------------------------------------------------------------------- */

#define COMMAND(function) \
  { #function, function }

static const struct {
  const char *name;
  enum pgcursus_result (*run)(void);
} commands[] = {
    COMMAND(open_session),
    COMMAND(close_all),
    COMMAND(close_producer),
    COMMAND(close_consumer),
    COMMAND(open_producer),
    COMMAND(produce),
    COMMAND(produce_many),
    COMMAND(poll_producer),
    COMMAND(flush),
    COMMAND(open_consumer),
    COMMAND(assign),
    COMMAND(poll_consumer),
    COMMAND(commit),
    COMMAND(commit_async),
    COMMAND(begin_transaction),
    COMMAND(commit_transaction),
    COMMAND(abort_transaction),
    COMMAND(open_aggregate),
    COMMAND(load),
    COMMAND(append),
    COMMAND(save_snapshot),
    COMMAND(append_in_child),
    COMMAND(start_child),
    COMMAND(end_child),
    COMMAND(request_stop),
    COMMAND(advance_clock),
    COMMAND(count_tls_contexts),
};

static void run_command(char *line) {
  word_count = 0;
  for (char *word; word_count < MAX_WORDS && (word = strsep(&line, " \n")) != NULL;)
    words[word_count++] = word;
  size_t index = 0;
  while (strcmp(commands[index].name, words[0]) != 0) index++;
  int64_t failing = number("failing_allocation");
  fails_in = failing;
  enum pgcursus_result result = commands[index].run();
  printf("done %d %d ", (int)result, failing > 0 && fails_in == 0);
  fails_in = 0;
  if (result != PGCURSUS_OK && session) {
    const struct pgcursus_error *error = pgcursus_session_error(session);
    printf("%d %d %.*s %s\n", error->retryable, (int)error->action, (int)error->code.length,
           (const char *)error->code.data, error->readable);
  } else {
    puts("0 0 - -");
  }
  fflush(stdout);
}

int main(void) {
  char *line = NULL;
  size_t size = 0;
  while (getline(&line, &size, stdin) > 0) run_command(line);
  free(line);
  return close_all();
}
