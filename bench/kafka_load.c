/* Kafka load generator for bench/run. Prints one JSON object.
 *
 *   build/kafka-load KIND HOST:PORT TOPIC CONNECTIONS BATCH SECONDS
 *
 * KIND is one of:
 * - publish: librdkafka producers send batches of 100-byte records
 * - consume: librdkafka consumers read a whole topic
 * - single: one record per request
 * - transactions: one batch per transaction, started implicitly (KIP-890)
 * - older-transactions: the same, started with AddPartitionsToTxn
 *
 * The last three use plain sockets with one request in flight each, because 64 librdkafka clients
 * would use more CPU than the broker. */
#include <inttypes.h>
#include <librdkafka/rdkafka.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "base/buffer.h"
#include "base/crc32c.h"
#include "base/memory.h"
#include "kafka_messages.h"
#include "protocol/kafka/wire/record_batch.h"

#include "load/filler.h"

#define RECORD_BYTES 100
#define BATCHES_AHEAD 20
#define PARTITIONS 16 /* at most */

struct worker {
  pthread_t thread;
  const char *const *arguments; /* address, topic, batch */
  int number;
};

static atomic_llong delivered, errors;
static atomic_bool is_over;

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return (double)time.tv_sec + (double)time.tv_nsec / 1e9;
}

static void set(rd_kafka_conf_t *conf, const char *name, const char *value) {
  char reason[500];
  if (rd_kafka_conf_set(conf, name, value, reason, sizeof reason) == RD_KAFKA_CONF_OK) return;
  fprintf(stderr, "kafka-load: %s\n", reason);
  exit(1);
}

static rd_kafka_t *open_client(rd_kafka_type_t type, rd_kafka_conf_t *conf, const char *address) {
  char reason[500];
  set(conf, "bootstrap.servers", address);
  rd_kafka_t *client = rd_kafka_new(type, conf, reason, sizeof reason);
  if (client) return client;
  fprintf(stderr, "kafka-load: %s\n", reason);
  exit(1);
}

/* Counts the delivery reports. */
static void take_reports(rd_kafka_queue_t *queue, int wait_ms) {
  for (rd_kafka_event_t *event; (event = rd_kafka_queue_poll(queue, wait_ms)); wait_ms = 0) {
    atomic_fetch_add(rd_kafka_event_error(event) ? &errors : &delivered,
                     (long long)rd_kafka_event_message_count(event));
    rd_kafka_event_destroy(event);
  }
}

/* Produces to one partition. The client shares the CPUs with the broker, so it uses the cheaper
 * batch API. */
static void *publish(void *argument) {
  const struct worker *worker = argument;
  rd_kafka_conf_t *conf = rd_kafka_conf_new();
  rd_kafka_conf_set_events(conf, RD_KAFKA_EVENT_DR);
  set(conf, "acks", "all");
  set(conf, "batch.num.messages", worker->arguments[2]);
  set(conf, "linger.ms", "5");
  rd_kafka_t *client = open_client(RD_KAFKA_PRODUCER, conf, worker->arguments[0]);
  rd_kafka_topic_t *topic = rd_kafka_topic_new(client, worker->arguments[1], NULL);
  rd_kafka_queue_t *reports = rd_kafka_queue_get_main(client);
  int count = atoi(worker->arguments[2]);
  rd_kafka_message_t *messages = memory_allocate_zeroed((size_t)count, sizeof *messages);
  uint8_t *payloads = memory_allocate((size_t)count * RECORD_BYTES);
  uint64_t state = 1;
  filler_write(payloads, (size_t)count * RECORD_BYTES, &state);
  for (int i = 0; i < count; i++) {
    messages[i] = (rd_kafka_message_t){.payload = payloads + i * RECORD_BYTES, .len = RECORD_BYTES};
  }
  while (!atomic_load(&is_over)) {
    atomic_fetch_add(&errors,
                     count - rd_kafka_produce_batch(topic, worker->number, 0, messages, count));
    while (rd_kafka_outq_len(client) >= BATCHES_AHEAD * count) take_reports(reports, 10);
  }
  while (rd_kafka_outq_len(client) > 0) take_reports(reports, 10);
  rd_kafka_queue_destroy(reports);
  rd_kafka_topic_destroy(topic);
  rd_kafka_destroy(client);
  free(messages);
  free(payloads);
  return NULL;
}

struct consumed {
  long long records;
  bool has_ended;
};

static void on_record(rd_kafka_message_t *message, void *owner) {
  struct consumed *consumed = owner;
  if (message->err == RD_KAFKA_RESP_ERR_NO_ERROR) {
    consumed->records++;
    return;
  }
  consumed->has_ended = true;
  if (message->err != RD_KAFKA_RESP_ERR__PARTITION_EOF) atomic_fetch_add(&errors, 1);
}

/* Reads one partition to the end. */
static void *consume(void *argument) {
  const struct worker *worker = argument;
  rd_kafka_conf_t *conf = rd_kafka_conf_new();
  set(conf, "enable.partition.eof", "true");
  set(conf, "enable.auto.offset.store", "false");
  set(conf, "fetch.wait.max.ms", "10"); /* an empty response signals the end */
  /* When its queue exceeds these limits, the client pauses fetching for up to a second. */
  set(conf, "queued.min.messages", "10000000");
  set(conf, "queued.max.messages.kbytes", "2000000");
  rd_kafka_t *client = open_client(RD_KAFKA_CONSUMER, conf, worker->arguments[0]);
  const struct rd_kafka_metadata *metadata;
  rd_kafka_topic_t *topic = rd_kafka_topic_new(client, worker->arguments[1], NULL);
  if (rd_kafka_metadata(client, 0, topic, &metadata, 10000)) exit(1);
  if (rd_kafka_consume_start(topic, worker->number, 0)) exit(1);
  struct consumed consumed = {0};
  while (!consumed.has_ended) {
    if (rd_kafka_consume_callback(topic, worker->number, 1000, on_record, &consumed) < 0) exit(1);
  }
  atomic_fetch_add(&delivered, consumed.records);
  rd_kafka_consume_stop(topic, worker->number);
  rd_kafka_metadata_destroy(metadata);
  rd_kafka_topic_destroy(topic);
  rd_kafka_destroy(client);
  return NULL;
}

static int dial(const char *address) {
  char host[256];
  const char *colon = strrchr(address, ':');
  struct addrinfo *found;
  snprintf(host, sizeof host, "%.*s", (int)(colon - address), address);
  if (getaddrinfo(host, colon + 1, NULL, &found)) exit(1);
  int fd = socket(found->ai_family, SOCK_STREAM, 0), yes = 1;
  if (connect(fd, found->ai_addr, found->ai_addrlen)) exit(1);
  setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof yes);
  freeaddrinfo(found);
  return fd;
}

static struct buffer frame_of(const struct message_layout *layout, int key, int version,
                              const void *message) {
  struct buffer frame = {0};
  buffer_append_u32(&frame, 0);
  buffer_append_u16(&frame, (uint16_t)key);
  buffer_append_u16(&frame, (uint16_t)version);
  buffer_append_u32(&frame, 1);
  buffer_append_u16(&frame, UINT16_MAX); /* no client id */
  buffer_append_u8(&frame, 0);           /* all versions here are flexible */
  message_encode(layout, version, message, &frame);
  buffer_patch_u32(&frame, 0, (uint32_t)frame.length - 4);
  return frame;
}

static struct buffer batch_of(int count) {
  uint8_t payload[RECORD_BYTES] = {0};
  uint64_t state = 1;
  struct log_record record = {.payload = slice_of(payload, sizeof payload),
                              .has_timestamp = true,
                              .timestamp = (int64_t)time(NULL) * 1000};
  struct columns *columns = columns_create();
  for (int i = 0; i < count; i++) {
    filler_write(payload, sizeof payload, &state);
    columns_add(columns, &record);
  }
  columns_finish(columns);
  struct log_batch *batch = log_batch_from_columns(columns, 1, 0, 0, 0);
  struct buffer records = {0};
  record_batch_encode(batch, &records);
  log_batch_release(batch);
  columns_free(columns);
  return records;
}

/* Builds a Produce request with one batch. */
static struct buffer produce_frame(const char *topic, int partition, int version,
                                   const char *transactional_id, const struct buffer *records) {
  struct produce_request_topic_data_partition_data part = {.index = partition,
                                                           .records = buffer_slice(records)};
  struct produce_request_topic_data data = {.name = slice_text(topic)};
  data.partition_data.items = &part;
  data.partition_data.count = 1;
  struct produce_request request = {
      .transactional_id = slice_text(transactional_id), .acks = -1, .timeout_ms = 30000};
  request.topic_data.items = &data;
  request.topic_data.count = 1;
  return frame_of(&produce_request_layout, 0, version, &request);
}

/* Drives all connections from one thread. Responses are short enough to arrive in one read. */
static void send_singles(const char *address, const char *topic, int count, double seconds) {
  struct pollfd *sockets = calloc((size_t)count, sizeof *sockets);
  struct buffer *requests = calloc((size_t)count, sizeof *requests);
  char response[1000];
  struct buffer record = batch_of(1);
  for (int i = 0; i < count; i++) {
    sockets[i] = (struct pollfd){.fd = dial(address), .events = POLLIN};
    requests[i] = produce_frame(topic, i % 4, 9, NULL, &record);
    if (write(sockets[i].fd, requests[i].data, requests[i].length) < 0) exit(1);
  }
  for (double end = now() + seconds; now() < end;) {
    poll(sockets, (nfds_t)count, 1000);
    for (int i = 0; i < count; i++) {
      if (!sockets[i].revents) continue;
      if (read(sockets[i].fd, response, sizeof response) <= 0) exit(1);
      atomic_fetch_add(&delivered, 1);
      if (write(sockets[i].fd, requests[i].data, requests[i].length) < 0) exit(1);
    }
  }
}

/* ------------------------------------------------------------------ transactions */

enum step { INITIALISES, ADDS_PARTITION, PRODUCES, ENDS };

struct producer {
  const char *topic;
  int fd, partition, batch;
  bool is_older;
  char id[100];
  int64_t number;
  int16_t epoch;
  int32_t sequence;
  struct buffer records;
  enum step step; /* the request in flight */
};

/* Writes the producer ID, epoch and sequence into the batch, and updates its CRC. */
static void producer_stamp_batch(struct producer *producer) {
  uint8_t *data = producer->records.data;
  data[22] = RECORD_BATCH_TRANSACTIONAL;
  buffer_patch_u32(&producer->records, 43, (uint32_t)((uint64_t)producer->number >> 32));
  buffer_patch_u32(&producer->records, 47, (uint32_t)producer->number);
  data[51] = (uint8_t)(producer->epoch >> 8);
  data[52] = (uint8_t)producer->epoch;
  buffer_patch_u32(&producer->records, 53, (uint32_t)producer->sequence);
  buffer_patch_u32(&producer->records, 17,
                   crc32c(slice_of(data + 21, producer->records.length - 21)));
}

static struct buffer producer_request(struct producer *producer) {
  struct slice id = slice_text(producer->id);
  switch (producer->step) {
    case INITIALISES: {
      struct init_producer_id_request request = {.transactional_id = id,
                                                 .transaction_timeout_ms = 60000,
                                                 .producer_id = -1,
                                                 .producer_epoch = -1};
      return frame_of(&init_producer_id_request_layout, 22, 4, &request);
    }
    case ADDS_PARTITION: {
      struct add_partitions_to_txn_request_v3_and_below_topics topic = {
          .name = slice_text(producer->topic),
          .partitions = {.items = &producer->partition, .count = 1}};
      struct add_partitions_to_txn_request request = {
          .v3_and_below_transactional_id = id,
          .v3_and_below_producer_id = producer->number,
          .v3_and_below_producer_epoch = producer->epoch,
          .v3_and_below_topics = {.items = &topic, .count = 1}};
      return frame_of(&add_partitions_to_txn_request_layout, 24, 3, &request);
    }
    case PRODUCES:
      producer_stamp_batch(producer);
      return produce_frame(producer->topic, producer->partition, producer->is_older ? 11 : 12,
                           producer->id, &producer->records);
    default: {
      struct end_txn_request request = {.transactional_id = id,
                                        .producer_id = producer->number,
                                        .producer_epoch = producer->epoch,
                                        .committed = true};
      return frame_of(&end_txn_request_layout, 26, producer->is_older ? 4 : 5, &request);
    }
  }
}

static void producer_send(struct producer *producer, enum step step) {
  producer->step = step;
  struct buffer frame = producer_request(producer);
  if (write(producer->fd, frame.data, frame.length) < 0) exit(1);
  buffer_release(&frame);
}

/* Reads a response and sends the next request. Exits on an error response. */
static void producer_advance(struct producer *producer) {
  static const struct message_layout *const layouts[] = {
      &init_producer_id_response_layout, &add_partitions_to_txn_response_layout,
      &produce_response_layout, &end_txn_response_layout};
  const int versions[] = {4, 3, producer->is_older ? 11 : 12, producer->is_older ? 4 : 5};
  uint8_t bytes[1000];
  ssize_t length = read(producer->fd, bytes, sizeof bytes);
  if (length <= 9) exit(1);
  struct arena arena = {0};
  struct cursor body = cursor_over(slice_of(bytes + 9, (size_t)length - 9));
  const struct message_layout *layout = layouts[producer->step];
  int version = versions[producer->step];
  void *response = message_allocate(&arena, layout);
  struct buffer again = {0};
  if (!message_decode(layout, version, &body, &arena, response) ||
      message_encode(layout, version, response, &again) != 0) {
    atomic_fetch_add(&errors, 1);
    exit(1);
  }
  enum step first = producer->is_older ? ADDS_PARTITION : PRODUCES;
  if (producer->step == INITIALISES) {
    const struct init_producer_id_response *result = response;
    producer->number = result->producer_id;
    producer->epoch = result->producer_epoch;
    producer_send(producer, first);
  } else if (producer->step != ENDS) {
    producer_send(producer, producer->step + 1);
  } else {
    atomic_fetch_add(&delivered, producer->batch);
    if (producer->is_older) {
      producer->sequence += producer->batch;
    } else {
      producer->epoch = ((const struct end_txn_response *)response)->producer_epoch;
    }
    producer_send(producer, first);
  }
  buffer_release(&again);
  arena_release(&arena);
}

static void send_transactions(const char *const arguments[], int count, double seconds,
                              bool is_older) {
  struct pollfd *sockets = calloc((size_t)count, sizeof *sockets);
  struct producer *producers = calloc((size_t)count, sizeof *producers);
  for (int i = 0; i < count; i++) {
    struct producer *producer = &producers[i];
    *producer = (struct producer){.topic = arguments[1],
                                  .fd = dial(arguments[0]),
                                  .partition = i % 4,
                                  .batch = atoi(arguments[2]),
                                  .is_older = is_older,
                                  .records = batch_of(atoi(arguments[2]))};
    snprintf(producer->id, sizeof producer->id, "%.80s %d", arguments[1], i);
    sockets[i] = (struct pollfd){.fd = producer->fd, .events = POLLIN};
    producer_send(producer, INITIALISES);
  }
  for (double end = now() + seconds; now() < end;) {
    poll(sockets, (nfds_t)count, 1000);
    for (int i = 0; i < count; i++) {
      if (sockets[i].revents) producer_advance(&producers[i]);
    }
  }
}

int main(int argc, char **argv) {
  if (argc != 7) {
    fprintf(stderr,
            "usage: kafka-load publish|single|consume|transactions|older-transactions HOST:PORT "
            "TOPIC CONNECTIONS BATCH SECONDS\n");
    return 2;
  }
  bool publishes = strcmp(argv[1], "publish") == 0;
  const char *const arguments[] = {argv[2], argv[3], argv[5]};
  int count = atoi(argv[4]);
  struct worker workers[256];
  double begun = now();
  if (strcmp(argv[1], "single") == 0) {
    send_singles(argv[2], argv[3], count, atof(argv[6]));
    count = 0;
  } else if (strstr(argv[1], "transactions")) {
    send_transactions(arguments, count, atof(argv[6]), strcmp(argv[1], "transactions") != 0);
    count = 0;
  }
  for (int i = 0; i < count && i < 256; i++) {
    workers[i] = (struct worker){.arguments = arguments, .number = i % PARTITIONS};
    pthread_create(&workers[i].thread, NULL, publishes ? publish : consume, &workers[i]);
  }
  if (publishes) {
    struct timespec wait = {.tv_sec = atoi(argv[6])};
    nanosleep(&wait, NULL);
    atomic_store(&is_over, true);
  }
  for (int i = 0; i < count && i < 256; i++) pthread_join(workers[i].thread, NULL);
  double seconds = now() - begun;
  long long records = atomic_load(&delivered);
  printf(
      "{\"kind\":\"kafka %s\",\"records\":%lld,\"errors\":%lld,\"seconds\":%.3f,"
      "\"records_per_second\":%.1f}\n",
      argv[1], records, (long long)atomic_load(&errors), seconds, (double)records / seconds);
  return atomic_load(&errors) ? 1 : 0;
}
