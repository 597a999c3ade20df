/* libpgcursus with a hostile broker. The first byte chooses what the application does, and each
 * further line is the payload of a response, which gets a valid frame. A line that begins with "!"
 * is an error, as "CODE NAME=VALUE ...", and one that begins with "#" a batch with a record for
 * each byte. After "@" and a digit, either is the body of an entry for the position with that
 * index. */
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "base/text.h"
#include "fuzz.h"
#include "lib/connector.h"
#include "protocol/crs2/wire/batch.h"
#include "protocol/crs2/wire/command_id.h"
#include "protocol/crs2/wire/error.h"
#include "protocol/crs2/wire/frame.h"
#include "protocol/crs2/wire/negotiate.h"
#include "protocol/crs2/wire/position.h"

/* The thread for heartbeats gets no responses. */
static _Thread_local struct slice responses;

struct fake_broker {
  struct pgcursus_transport transport;
  struct buffer input, output;
};

static void encode_payload(struct slice line, struct buffer *payload) {
  struct slice rest = slice_skip(line, line.length > 0);
  if (slice_starts_with(line, slice_text("!"))) {
    struct error_field fields[3] = {0};
    struct wire_error error = {.fields = fields};
    (void)text_take_item(&rest, ' ', &error.code);
    while (error.field_count < 3 && text_take_item(&rest, '=', &fields[error.field_count].name))
      (void)text_take_item(&rest, ' ', &fields[error.field_count++].value);
    error.error_class = error_class_of(error.code);
    (void)!error_encode(&error, payload);
  } else if (slice_starts_with(line, slice_text("#"))) {
    struct record records[8] = {0};
    struct batch batch = {.topic = slice_text("t"), .records = records};
    for (; batch.record_count < 8 && batch.record_count < rest.length; batch.record_count++) {
      records[batch.record_count].offset = records[batch.record_count].aggregate_version =
          rest.data[batch.record_count] % 16;
    }
    (void)!batch_encode(&batch, payload);
  } else if (slice_starts_with(line, slice_text("@")) && rest.length > 1 && rest.data[1] != '@') {
    struct buffer body = {0};
    encode_payload(slice_skip(rest, 1), &body);
    const struct position_entry entry = {
        .index = rest.data[0] % 4u,
        .kind = rest.data[1] == '!' ? POSITION_FAILED : POSITION_AT_END,
        .next_offset = rest.data[rest.length - 1] % 16 + 1,
        .history = {.log = 1},
        .body = buffer_slice(&body)};
    uint8_t header[POSITION_ENTRY_HEADER_SIZE];
    position_entry_encode(&entry, header);
    buffer_append(payload, header, sizeof header);
    buffer_append_slice(payload, entry.body);
    buffer_release(&body);
  } else {
    buffer_append_slice(payload, line);
  }
}

static void respond(struct fake_broker *broker, const struct frame_header *request,
                    enum frame_kind kind) {
  struct slice line = {0};
  struct buffer payload = {0};
  (void)text_take_item(&responses, '\n', &line);
  encode_payload(line, &payload);
  const struct frame_header header = {
      .kind = kind,
      .command = request->command,
      .request_id = request->request_id,
      .status = slice_starts_with(line, slice_text("!")) ? FRAME_ERROR : FRAME_OK};
  FUZZ_CHECK(!frame_encode(&broker->output, &header, buffer_slice(&payload)));
  buffer_release(&payload);
}

static void handle_request(struct fake_broker *broker, const struct frame_header *request) {
  if (request->kind == FRAME_NEGOTIATION_REQUEST) {
    static const uint8_t chosen[] = {0, FRAME_VERSION, COMPRESSION_NONE};
    const struct frame_header header = {
        .kind = FRAME_NEGOTIATION_RESPONSE, .command = request->command, .status = FRAME_OK};
    FUZZ_CHECK(!frame_encode(&broker->output, &header, slice_of(chosen, sizeof chosen)));
  } else if (request->command == COMMAND_READ_STREAM ||
             request->command == COMMAND_READ_STREAM_HISTORY ||
             request->command == COMMAND_STREAM) {
    respond(broker, request, FRAME_STREAM);
    respond(broker, request, FRAME_STREAM);
  } else if (responses.length) {
    respond(broker, request, FRAME_RESPONSE);
  }
}

static ssize_t take_requests(struct pgcursus_transport *transport, const void *data,
                             size_t length) {
  struct fake_broker *broker = (struct fake_broker *)transport;
  buffer_append(&broker->input, data, length);
  while (broker->input.length) {
    struct frame_header request;
    FUZZ_CHECK(!frame_decode_header(broker->input.data, COMPRESSION_NONE, &request));
    buffer_drop_front(&broker->input, FRAME_HEADER_SIZE + request.encoded_length);
    handle_request(broker, &request);
  }
  return (ssize_t)length;
}

/* The connection closes when the input is used up. */
static ssize_t give_responses(struct pgcursus_transport *transport, void *data, size_t size) {
  struct buffer *output = &((struct fake_broker *)transport)->output;
  if (output->length == 0) {
    errno = EAGAIN;
    return responses.length ? -1 : 0;
  }
  if (size > output->length) size = output->length;
  memcpy(data, output->data, size);
  buffer_drop_front(output, size);
  return (ssize_t)size;
}

static void close_broker(struct pgcursus_transport *transport) {
  struct fake_broker *broker = (struct fake_broker *)transport;
  close(transport->fd);
  buffer_release(&broker->input);
  buffer_release(&broker->output);
  free(broker);
}

enum pgcursus_result __real_connector_start(struct connector *connector, size_t first_address);
enum pgcursus_result __wrap_connector_start(struct connector *connector, size_t first_address);

enum pgcursus_result __wrap_connector_start(struct connector *connector, size_t first_address) {
  struct fake_broker *broker = calloc(1, sizeof *broker);
  broker->transport = (struct pgcursus_transport){.fd = open("/dev/null", O_RDWR),
                                                  .read_wants = POLLIN,
                                                  .write_wants = POLLOUT,
                                                  .read = give_responses,
                                                  .write = take_requests,
                                                  .close = close_broker};
  connector->options.transport = &broker->transport;
  return __real_connector_start(connector, first_address);
}

/* ---- the application ------------------------------------------------------------------------- */

enum { HAS_TRANSACTIONS = 1, HAS_PATTERN = 2, STREAMS = 4, HAS_AGGREGATE = 8, HAS_SNAPSHOTS = 16 };

static void count_delivery(void *pending, const struct pgcursus_delivery *delivery) {
  (void)delivery;
  --*(int *)pending;
}

static void process(struct pgcursus_session *session, uint8_t choices) {
  int pending = 0;
  const struct pgcursus_consumer_options reading = {
      .group = "g", .topics = choices & HAS_PATTERN ? "*" : "t", .streams = choices & STREAMS};
  struct pgcursus_producer_options writing = {
      .transactional_id = choices & HAS_TRANSACTIONS ? "x" : NULL,
      .batch_records = 2,
      .context = &pending,
      .on_delivery = count_delivery};
  struct pgcursus_consumer *consumer;
  struct pgcursus_producer *producer;
  FUZZ_CHECK(pgcursus_consumer_open(session, &reading, &consumer) == PGCURSUS_OK);
  if (writing.transactional_id) writing.consumer = consumer;
  FUZZ_CHECK(pgcursus_producer_open(session, &writing, &producer) == PGCURSUS_OK);
  /* A third transaction could pause. */
  for (int round = 0; round < (writing.transactional_id ? 2 : 5) && responses.length; round++) {
    struct pgcursus_batch batch;
    (void)!pgcursus_consumer_poll(consumer, 5, 0, &batch);
    if (writing.transactional_id) (void)!pgcursus_transaction_begin(producer);
    for (size_t i = 0; i < batch.record_count; i++) {
      pending += pgcursus_produce(producer, "out", PGCURSUS_ANY_PARTITION, &batch.records[i],
                                  NULL) == PGCURSUS_OK;
    }
    if (writing.transactional_id) {
      (void)!pgcursus_transaction_commit(producer);
    } else if (pgcursus_producer_flush(producer) == PGCURSUS_OK) {
      (void)!pgcursus_consumer_commit(consumer);
    } else {
      pgcursus_consumer_commit_async(consumer);
    }
  }
  pgcursus_producer_close(producer);
  pgcursus_consumer_close(consumer);
  FUZZ_CHECK(pending == 0);
}

static void restore(void *context, struct pgcursus_bytes snapshot) {
  (void)context;
  (void)!text_is_utf8(slice_of(snapshot.data, snapshot.length)); /* reads every byte */
}

static void apply(void *context, const struct pgcursus_record *event) {
  restore(context, event->payload);
}

static struct pgcursus_bytes save(void *context) {
  (void)context;
  return pgcursus_text("state");
}

static void use_aggregate(struct pgcursus_session *session, uint8_t choices) {
  struct pgcursus_aggregate aggregate = {
      .topic = "t", .key = "k", .apply = apply, .snapshot_interval = 1};
  if (choices & HAS_SNAPSHOTS) {
    aggregate.restore = restore;
    aggregate.save = save;
  }
  (void)!pgcursus_aggregate_load(session, &aggregate);
  (void)!pgcursus_aggregate_append(session, &aggregate,
                                   &(struct pgcursus_record){.payload = pgcursus_text("event")});
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  if (size == 0) return 0;
  struct pgcursus_field header;
  for (size_t position = 0;
       pgcursus_next_header((struct pgcursus_bytes){data, size}, &position, &header);)
    restore(NULL, header.value);
  responses = slice_of(data + 1, size - 1);
  struct pgcursus_session *session =
      pgcursus_session_open(&(struct pgcursus_config){.retry_ms = -1, .timeout_ms = 50});
  (data[0] & HAS_AGGREGATE ? use_aggregate : process)(session, data[0]);
  pgcursus_session_close(session);
  return 0;
}
