/* Prints the records of a topic as a member of a group, at least once, until Ctrl-C.
 *
 * usage: consume GROUP TOPIC */
#include <pgcursus.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

static volatile sig_atomic_t is_stopping;

static void stop(int number) {
  is_stopping = number;
}

static bool should_stop(void *context) {
  (void)context;
  return is_stopping;
}

static enum pgcursus_result print_batch(struct pgcursus_consumer *consumer) {
  struct pgcursus_batch batch;
  enum pgcursus_result result = pgcursus_consumer_poll(consumer, 500, 1000, &batch);
  if (result != PGCURSUS_OK) return result;
  for (size_t i = 0; i < batch.record_count; i++) {
    struct pgcursus_bytes payload = batch.records[i].payload;
    printf("%.*s\n", (int)payload.length, payload.length ? (const char *)payload.data : "");
  }
  fflush(stdout);
  result = pgcursus_consumer_commit(consumer);
  /* After a rebalance, another member receives the records that could not be committed. */
  return result == PGCURSUS_ABORTED ? PGCURSUS_OK : result;
}

int main(int argc, char **argv) {
  if (argc != 3) {
    fputs("usage: consume GROUP TOPIC\n", stderr);
    return 2;
  }
  signal(SIGINT, stop);
  signal(SIGTERM, stop);
  struct pgcursus_config config = {.brokers = getenv("PGCURSUS_BROKER"),
                                   .should_stop = should_stop};
  struct pgcursus_session *session = pgcursus_session_open(&config);
  if (session == NULL) return 1;

  struct pgcursus_consumer_options options = {.group = argv[1], .topics = argv[2]};
  struct pgcursus_consumer *consumer;
  enum pgcursus_result result = pgcursus_consumer_open(session, &options, &consumer);
  while (result == PGCURSUS_OK && !is_stopping) result = print_batch(consumer);

  if (result != PGCURSUS_OK) fprintf(stderr, "%s\n", pgcursus_session_error(session)->readable);
  pgcursus_consumer_close(consumer);
  pgcursus_session_close(session);
  return result != PGCURSUS_OK;
}
