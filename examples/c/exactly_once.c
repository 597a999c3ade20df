/* Writes each record of INPUT to the same partition of OUTPUT in upper case, exactly once. Several
 * instances share the work, and any of them may be killed at any time.
 *
 * usage: exactly_once GROUP INSTANCE INPUT OUTPUT */
#include <ctype.h>
#include <pgcursus.h>
#include <stdio.h>
#include <stdlib.h>

static enum pgcursus_result transform(struct pgcursus_producer *producer, const char *topic,
                                      int32_t partition, const struct pgcursus_record *input) {
  const unsigned char *text = (const unsigned char *)input->payload.data;
  char *upper = (char *)malloc(input->payload.length + 1);
  if (upper == NULL) exit(1);
  for (size_t i = 0; i < input->payload.length; i++) upper[i] = (char)toupper(text[i]);
  struct pgcursus_record output = {.payload = {upper, input->payload.length}, .key = input->key};
  enum pgcursus_result result = pgcursus_produce(producer, topic, partition, &output, NULL);
  free(upper);
  return result;
}

static enum pgcursus_result process_batch(struct pgcursus_consumer *consumer,
                                          struct pgcursus_producer *producer, const char *output) {
  struct pgcursus_batch batch;
  enum pgcursus_result result = pgcursus_consumer_poll(consumer, 500, 1000, &batch);
  if (result != PGCURSUS_OK || batch.record_count == 0) return result;
  result = pgcursus_transaction_begin(producer);
  if (result != PGCURSUS_OK) return result;
  for (size_t i = 0; i < batch.record_count && result == PGCURSUS_OK; i++) {
    result = transform(producer, output, batch.partition, &batch.records[i]);
  }
  /* The commit also fails if a record has failed. The next poll then returns what is left to do. */
  return pgcursus_transaction_commit(producer);
}

int main(int argc, char **argv) {
  if (argc != 5) {
    fputs("usage: exactly_once GROUP INSTANCE INPUT OUTPUT\n", stderr);
    return 2;
  }
  struct pgcursus_tls tls = {.ca_file = getenv("PGCURSUS_TLS_CA")};
  struct pgcursus_config config = {.brokers = getenv("PGCURSUS_BROKER"),
                                   .tls = tls.ca_file ? &tls : NULL};
  struct pgcursus_session *session = pgcursus_session_open(&config);
  if (session == NULL) return 1;

  struct pgcursus_consumer_options reading = {.group = argv[1], .topics = argv[3]};
  struct pgcursus_consumer *consumer;
  enum pgcursus_result result = pgcursus_consumer_open(session, &reading, &consumer);
  struct pgcursus_producer_options writing = {.transactional_id = argv[2], .consumer = consumer};
  struct pgcursus_producer *producer = NULL;
  if (result == PGCURSUS_OK) result = pgcursus_producer_open(session, &writing, &producer);
  while (result == PGCURSUS_OK || pgcursus_session_error(session)->action == PGCURSUS_START_OVER)
    result = process_batch(consumer, producer, argv[4]);

  fprintf(stderr, "%s\n", pgcursus_session_error(session)->readable);
  pgcursus_producer_close(producer);
  pgcursus_consumer_close(consumer);
  pgcursus_session_close(session);
  return 1;
}
