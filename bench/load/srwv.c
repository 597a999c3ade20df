/* Benchmarks over Surgewave's protocol: `pgcursus-bench srwv` and `kv`. Single-threaded, with one
 * request in flight per connection. Topics are created over CRS2 on the same port. */
#include <errno.h>
#include <inttypes.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/arena.h"
#include "base/clock.h"
#include "base/memory.h"
#include "commands.h"
#include "filler.h"
#include "protocol/srwv/wire/frame.h"
#include "srwv_messages.h"

#define PRODUCE 0x0100
#define FETCH 0x0200
#define SUBSCRIBE 0x0202
#define STREAM_ACK 0x0206
#define KV_CREATE_BUCKET 0x1300
#define KV_GET 0x1303
#define KV_PUT 0x1304

#define KV_KEYS 1000 /* used in rotation */

/* Bytes per fetched record besides its payload: offset, timestamp and three lengths. */
#define RECORD_OVERHEAD 28

struct client {
  int fd;
  int32_t partition;
  int64_t sent_at;
  uint64_t offset, end; /* of a consumer */
  struct buffer request, input;
  uint32_t key; /* next key index */
};

struct response {
  uint16_t opcode, error;
  struct slice payload;
};

/* ---- connections ----------------------------------------------------------------------------- */

static int dial(const struct cli *cli, struct client *client) {
  char host[300];
  const char *colon = strrchr(cli->broker, ':');
  int length = colon ? (int)(colon - cli->broker) : (int)strlen(cli->broker), yes = 1;
  struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *found;
  snprintf(host, sizeof host, "%.*s", length, cli->broker);
  if (getaddrinfo(host, colon ? colon + 1 : "9000", &hints, &found)) {
    return cli_error("cannot resolve %s", cli->broker);
  }
  client->fd = socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
  int failed = connect(client->fd, found->ai_addr, found->ai_addrlen);
  freeaddrinfo(found);
  if (failed) return cli_error("cannot connect to %s: %s", cli->broker, strerror(errno));
  setsockopt(client->fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof yes);
  return EXIT_DONE;
}

static int send_bytes(struct client *client, struct slice bytes) {
  while (bytes.length > 0) {
    ssize_t written = write(client->fd, bytes.data, bytes.length);
    if (written < 0 && errno != EINTR) return cli_error("write: %s", strerror(errno));
    if (written > 0) bytes = slice_of(bytes.data + written, bytes.length - (size_t)written);
  }
  client->sent_at = clock_monotonic_us();
  return EXIT_DONE;
}

/* Encodes a request into the connection's request buffer. */
static void make_request(struct client *client, uint16_t opcode,
                         const struct message_layout *layout, const void *message) {
  buffer_cut(&client->request, 0);
  buffer_append_u16(&client->request, 0);
  buffer_append_u32(&client->request, 1);
  buffer_append_u16(&client->request, opcode);
  buffer_append_u32(&client->request, 0);
  message_encode(layout, 0, message, &client->request);
  buffer_patch_u32(&client->request, 8,
                   (uint32_t)client->request.length - SRWV_REQUEST_HEADER_SIZE);
}

/* Parses the next buffered frame. Its bytes stay valid until take_done(). */
static bool take_frame(const struct client *client, struct response *response) {
  struct cursor cursor = cursor_over(buffer_slice(&client->input));
  (void)cursor_take(&cursor, 6);
  response->opcode = cursor_u16(&cursor);
  response->error = cursor_u16(&cursor);
  response->payload = cursor_bytes(&cursor);
  return !cursor.failed;
}

static void take_done(struct client *client, const struct response *response) {
  buffer_drop_front(&client->input, SRWV_RESPONSE_HEADER_SIZE + response->payload.length);
}

static int read_more(struct client *client) {
  uint8_t *room = buffer_reserve(&client->input, 256 << 10);
  ssize_t count = read(client->fd, room, 256 << 10);
  if (count <= 0) return cli_error("the broker closed the connection");
  client->input.length += (size_t)count;
  return EXIT_DONE;
}

/* Sends the request and waits for a successful response. */
static int call(struct client *client) {
  struct response response;
  int status = send_bytes(client, buffer_slice(&client->request));
  while (status == EXIT_DONE && !take_frame(client, &response)) status = read_more(client);
  if (status != EXIT_DONE) return status;
  take_done(client, &response);
  return response.error ? cli_error("the broker returned error %u", response.error) : EXIT_DONE;
}

static int handshake(const struct cli *cli, struct client *client) {
  int status = dial(cli, client);
  buffer_cut(&client->request, 0);
  buffer_append_text(&client->request, "SRWV");
  buffer_append_u8(&client->request, SRWV_VERSION);
  return status == EXIT_DONE ? call(client) : status;
}

/* ---- requests -------------------------------------------------------------------------------- */

static void make_produce(const struct bench *bench, struct client *client) {
  const struct bench_options *options = &bench->options;
  struct buffer records = {0};
  uint8_t *payload = memory_allocate((size_t)options->size);
  uint64_t state = 1;
  for (int64_t i = 0; i < options->batch; i++) {
    if (options->keyed) {
      char key[32];
      snprintf(key, sizeof key, "k%08" PRId64, i);
      buffer_append_string(&records, slice_text(key));
    } else {
      buffer_append_u32(&records, UINT32_MAX);
    }
    filler_write(payload, (size_t)options->size, &state);
    buffer_append_string(&records, slice_of(payload, (size_t)options->size));
    buffer_append_u32(&records, 0); /* headers */
  }
  const struct srwv_produce_request request = {.topic = slice_text(options->topic),
                                               .partition = client->partition,
                                               .record_count = (int32_t)options->batch,
                                               .records = buffer_slice(&records)};
  make_request(client, PRODUCE, &srwv_produce_request_layout, &request);
  buffer_release(&records);
  free(payload);
}

static void make_fetch(const struct bench *bench, struct client *client) {
  const struct bench_options *options = &bench->options;
  const struct srwv_fetch_request request = {
      .topic = slice_text(options->topic),
      .partition = client->partition,
      .offset = (int64_t)client->offset,
      .max_bytes = (int32_t)(options->batch * (options->size + RECORD_OVERHEAD)),
      .max_wait_ms = 1000};
  make_request(client, FETCH, &srwv_fetch_request_layout, &request);
}

static bool uses_bucket(const struct bench *bench) {
  return strcmp(bench->kind, "put") == 0 || strcmp(bench->kind, "get") == 0;
}

static void make_kv_request(const struct bench *bench, struct client *client, bool is_put) {
  static const char value[65536];
  char key[16];
  snprintf(key, sizeof key, "key-%u", client->key);
  client->key = (client->key + 1) % KV_KEYS;
  if (is_put) {
    const struct srwv_kv_put_request request = {
        .bucket = slice_text(bench->options.topic),
        .key = slice_text(key),
        .value = slice_of(value, (size_t)bench->options.size)};
    make_request(client, KV_PUT, &srwv_kv_put_request_layout, &request);
  } else {
    const struct srwv_kv_get_request request = {.bucket = slice_text(bench->options.topic),
                                                .key = slice_text(key)};
    make_request(client, KV_GET, &srwv_kv_get_request_layout, &request);
  }
}

/* ---- responses ------------------------------------------------------------------------------- */

/* Counts the records of a Fetch response and advances the offset. */
static int take_records(struct bench *bench, struct client *client, struct slice payload) {
  struct cursor cursor = cursor_over(payload);
  (void)cursor_u64(&cursor); /* end offset */
  for (uint32_t left = cursor_u32(&cursor); left > 0 && !cursor.failed; left--) {
    uint64_t offset = cursor_u64(&cursor);
    (void)cursor_u64(&cursor);
    uint32_t key_length = cursor_u32(&cursor);
    if (key_length != UINT32_MAX) (void)cursor_take(&cursor, key_length);
    bench->bytes += cursor_bytes(&cursor).length;
    if (cursor_u32(&cursor) != 0) return cli_error("the topic has records with headers");
    bench->gaps += offset - client->offset;
    client->offset = offset + 1;
    bench->records++;
  }
  return cursor.failed ? cli_error("malformed response") : EXIT_DONE;
}

static int handle_response(struct bench *bench, struct client *client,
                           const struct response *response) {
  bench->finished_at = bench->last_response_at = clock_monotonic_us();
  if (response->error) {
    bench->errors++;
    return EXIT_DONE;
  }
  bench->requests++;
  histogram_add(&bench->latency, bench->finished_at - client->sent_at);
  if (response->opcode == SRWV_OPCODE_FETCH_RESPONSE) {
    return take_records(bench, client, response->payload);
  }
  bench->records += (uint64_t)bench->options.batch;
  bench->bytes += (uint64_t)(bench->options.batch * bench->options.size);
  return EXIT_DONE;
}

/* ---- publish and consume --------------------------------------------------------------------- */

static bool is_over(const struct bench *bench) {
  return cli_is_stopping() || (bench->stop_at && clock_monotonic_us() >= bench->stop_at) ||
         (bench->options.records && bench->records >= (uint64_t)bench->options.records);
}

/* Builds the next request. Returns false if the connection is finished. */
static bool prepare_next(const struct bench *bench, struct client *client) {
  if (is_over(bench)) return false;
  if (strcmp(bench->kind, "publish") == 0) return true;
  if (uses_bucket(bench)) {
    make_kv_request(bench, client, strcmp(bench->kind, "put") == 0);
    return true;
  }
  if (client->offset >= client->end) return false;
  make_fetch(bench, client);
  return true;
}

static int exchange(struct bench *bench, struct client *clients, struct pollfd *sockets,
                    size_t count) {
  size_t busy = 0;
  int status = EXIT_DONE;
  for (size_t i = 0; i < count && status == EXIT_DONE; i++) {
    sockets[i] = (struct pollfd){.fd = clients[i].fd, .events = POLLIN};
    if (!prepare_next(bench, &clients[i])) continue;
    status = send_bytes(&clients[i], buffer_slice(&clients[i].request));
    busy++;
  }
  while (busy > 0 && status == EXIT_DONE) {
    if (poll(sockets, (nfds_t)count, (int)bench->cli->timeout_ms) == 0) {
      return cli_error("timed out waiting for a response");
    }
    for (size_t i = 0; i < count && status == EXIT_DONE; i++) {
      struct response response;
      if (!sockets[i].revents) continue;
      status = read_more(&clients[i]);
      if (status != EXIT_DONE || !take_frame(&clients[i], &response)) continue;
      status = handle_response(bench, &clients[i], &response);
      take_done(&clients[i], &response);
      if (status != EXIT_DONE) continue;
      if (prepare_next(bench, &clients[i])) {
        status = send_bytes(&clients[i], buffer_slice(&clients[i].request));
      } else {
        busy--;
      }
    }
  }
  return status;
}

/* ---- latency from publish to push ------------------------------------------------------------ */

static int subscribe(const struct bench *bench, struct client *client) {
  struct srwv_subscribe_request_partitions from = {.partition = 0, .start_offset = -1};
  struct srwv_subscribe_request request = {.subscription_id = slice_text("bench"),
                                           .topic = slice_text(bench->options.topic)};
  request.partitions.items = &from;
  request.partitions.count = 1;
  make_request(client, SUBSCRIBE, &srwv_subscribe_request_layout, &request);
  int status = call(client);
  if (status != EXIT_DONE) return status;
  const struct srwv_stream_ack_request credit = {.subscription_id = slice_text("bench"),
                                                 .credit_bytes = INT64_MAX / 2};
  make_request(client, STREAM_ACK, &srwv_stream_ack_request_layout, &credit);
  return call(client);
}

static int measure(struct bench *bench, struct client *publisher, struct client *reader) {
  int64_t interval_us = 1000000 / bench->options.rate;
  int status = subscribe(bench, reader);
  publisher->partition = 0;
  make_produce(bench, publisher);
  usleep(100000); /* the broker delays the first push this long */
  for (int64_t due = clock_monotonic_us(); !is_over(bench) && status == EXIT_DONE;
       due += interval_us) {
    struct response push;
    int64_t early_us = due - clock_monotonic_us();
    if (early_us > 0) usleep((useconds_t)early_us);
    int64_t sent_at = clock_monotonic_us();
    status = send_bytes(publisher, buffer_slice(&publisher->request));
    while (status == EXIT_DONE && !take_frame(reader, &push)) status = read_more(reader);
    if (status != EXIT_DONE) break;
    histogram_add(&bench->end_to_end, clock_monotonic_us() - sent_at);
    take_done(reader, &push);
    struct response response;
    while (status == EXIT_DONE && !take_frame(publisher, &response)) status = read_more(publisher);
    if (status == EXIT_DONE) status = handle_response(bench, publisher, &response);
    take_done(publisher, &response);
  }
  return status;
}

/* ---- setup ----------------------------------------------------------------------------------- */

static int find_ends(struct bench *bench, struct client *clients, size_t count) {
  int status;
  size_t partitions = 0;
  struct cli_offsets *offsets =
      cli_list_offsets(bench->cli, bench->options.topic, -1, 0, &partitions, &status);
  for (size_t i = 0; offsets && i < count; i++) {
    clients[i].offset = offsets[i % partitions].earliest;
    clients[i].end = offsets[i % partitions].latest;
  }
  free(offsets);
  return status;
}

/* Creates the bucket, which may already exist, and writes every key. */
static int fill_bucket(const struct bench *bench, struct client *client) {
  const struct srwv_kv_create_bucket_request request = {
      .name = slice_text(bench->options.topic), .max_history = 1, .max_value_bytes = 1 << 20};
  struct response response;
  make_request(client, KV_CREATE_BUCKET, &srwv_kv_create_bucket_request_layout, &request);
  int status = send_bytes(client, buffer_slice(&client->request));
  while (status == EXIT_DONE && !take_frame(client, &response)) status = read_more(client);
  if (status == EXIT_DONE) take_done(client, &response);
  for (unsigned i = 0; i < KV_KEYS && status == EXIT_DONE; i++) {
    make_kv_request(bench, client, true);
    status = call(client);
  }
  return status;
}

static int bench_srwv(struct cli *cli, const char *kind, const struct bench_options *options) {
  struct bench bench = {.cli = cli, .options = *options, .kind = kind};
  bool consumes = strcmp(kind, "consume") == 0, measures = strcmp(kind, "latency") == 0;
  int status = uses_bucket(&bench) ? EXIT_DONE : bench_prepare_topic(&bench, !consumes);
  if (status != EXIT_DONE) return status;
  bench.options.acks = consumes ? NULL : "all";
  if (bench.options.connections == 0) bench.options.connections = bench.options.partitions;
  if (measures) bench.options.connections = 2;
  size_t count = (size_t)bench.options.connections;
  struct client *clients = memory_allocate_zeroed(count, sizeof *clients);
  struct pollfd *sockets = memory_allocate_zeroed(count, sizeof *sockets);
  for (size_t i = 0; i < count && status == EXIT_DONE; i++) {
    status = handshake(cli, &clients[i]);
    clients[i].key = (uint32_t)(i * KV_KEYS / count);
    if (uses_bucket(&bench)) continue;
    clients[i].partition = (int32_t)((int64_t)i % bench.options.partitions);
    if (!consumes) make_produce(&bench, &clients[i]);
  }
  if (status == EXIT_DONE && uses_bucket(&bench)) status = fill_bucket(&bench, &clients[0]);
  if (status == EXIT_DONE && consumes) status = find_ends(&bench, clients, count);
  bench.started_at = clock_monotonic_us();
  if (options->seconds) bench.stop_at = bench.started_at + options->seconds * 1000000;
  if (status == EXIT_DONE) {
    status = measures ? measure(&bench, &clients[0], &clients[1])
                      : exchange(&bench, clients, sockets, count);
    status = bench_report(&bench, status);
  }
  for (size_t i = 0; i < count; i++) {
    if (clients[i].fd > 0) close(clients[i].fd);
    buffer_release(&clients[i].request);
    buffer_release(&clients[i].input);
  }
  free(clients);
  free(sockets);
  return status;
}

int cmd_bench_srwv(struct cli *cli, int argc, char **argv) {
  struct bench_options values = {.topic = "bench", .batch = 1000, .size = 100, .rate = 1000};
  const struct option_spec options[] = {
      BENCH_TOPIC_OPTION(values),
      BENCH_PARTITIONS_OPTION(values),
      BENCH_CONNECTIONS_OPTION(values, "Default: 1 for publish, one per partition for consume."),
      {0, "batch", "N", OPTION_INTEGER, &values.batch, 1, 100000,
       "Records per request, for publish and consume. Default: 1000."},
      {'r', "rate", "N", OPTION_INTEGER, &values.rate, 1, 10000000,
       "Records per second, for latency. Default: 1000."},
      {'k', "keyed", NULL, OPTION_FLAG, &values.keyed, 0, 0, "Give every record a key."},
      BENCH_SIZE_OPTION(values, 1, 67108864),
      BENCH_RECORDS_OPTION(values),
      BENCH_SECONDS_OPTION(values),
  };
  struct option_usage usage = {
      .command = "srwv",
      .synopsis = "publish|consume|latency [options]",
      .description =
          "Runs the benchmarks publish, consume and latency over SRWV. consume stops at the end of "
          "the "
          "topic. latency measures the time from a publish to its push to a subscriber.",
      .examples = "  pgcursus-bench srwv publish -c 4 -s 10\n",
      .options = options,
      .option_count = sizeof options / sizeof *options,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 1, &words, &status)) return status;
  const char *kind = argv[0];
  if (strcmp(kind, "consume") == 0) return bench_srwv(cli, kind, &values);
  if (strcmp(kind, "latency") == 0) {
    values.batch = 1;
    values.end_to_end = true;
  } else if (strcmp(kind, "publish") != 0) {
    return cli_error("srwv: unknown benchmark \"%s\": expected publish, consume or latency", kind);
  }
  if (values.connections == 0) values.connections = 1;
  if (values.records == 0 && values.seconds == 0) values.seconds = 5;
  return bench_srwv(cli, kind, &values);
}

int cmd_bench_kv(struct cli *cli, int argc, char **argv) {
  struct bench_options values = {.topic = "bench", .connections = 16, .batch = 1, .size = 100};
  const struct option_spec options[] = {
      {0, "bucket", "BUCKET", OPTION_TEXT, &values.topic, 0, 0,
       "Created when it does not exist. Default: bench."},
      BENCH_CONNECTIONS_OPTION(values, "Default: 16."),
      {0, "size", "BYTES", OPTION_INTEGER, &values.size, 1, 65536, "Value size. Default: 100."},
      {'s', "seconds", "N", OPTION_INTEGER, &values.seconds, 1, 86400, "Default: 5."},
  };
  struct option_usage usage = {
      .command = "kv",
      .synopsis = "put|get [options]",
      .description =
          "Puts or gets 1,000 keys of a key-value bucket in rotation, with one request in flight "
          "per connection.",
      .examples =
          "  pgcursus-bench kv put -c 16\n"
          "  pgcursus-bench kv get -c 16 -s 10 --json\n",
      .options = options,
      .option_count = sizeof options / sizeof *options,
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 1, &words, &status)) return status;
  const char *kind = argv[0];
  if (strcmp(kind, "put") != 0 && strcmp(kind, "get") != 0) {
    return cli_error("kv: unknown operation \"%s\": expected put or get", kind);
  }
  if (values.seconds == 0) values.seconds = 5;
  return bench_srwv(cli, kind, &values);
}
