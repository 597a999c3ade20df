/* Out-of-memory handling in libpgcursus. Each allocation fails once in turn. The failure must leave
 * the handle unchanged, so that repeating the call succeeds. The allocator is replaced with the
 * linker's --wrap. */
#include "client_fixture.h"
#include "protocol/crs2/wire/batch.h"
#include "protocol/crs2/wire/error.h"
#include "unit.h"

static unsigned fails_in; /* allocations until the next failure; 0 disables */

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

static unsigned failures;

/* Makes the call with allocation number `nth` failing, and repeats it if it ran out of memory. */
#define SURVIVES(expected, call)                 \
  do {                                           \
    fails_in = nth;                              \
    enum pgcursus_result outcome = (call);       \
    if (fails_in == 0) failures++;               \
    fails_in = 0;                                \
    if (outcome == PGCURSUS_NO_MEMORY) {         \
      assert_non_null(pgcursus_problem(client)); \
      outcome = (call);                          \
    }                                            \
    assert_int_equal(outcome, expected);         \
  } while (0)

static void queue_responses(struct client_fixture *fixture, enum compression compression,
                            const struct batch *batch) {
  struct buffer payload = {0};
  client_fixture_send_frame(fixture, compression, FRAME_RESPONSE, COMMAND_PUBLISH, FRAME_OK, 1,
                            slice_text("{\"last_offset\":2}"));
  struct error_field field = {slice_text("topic"), slice_text("t")};
  const struct wire_error error = {.code = slice_text("topic_not_found"),
                                   .error_class = ERROR_NOT_FOUND,
                                   .field_count = 1,
                                   .fields = &field};
  assert_null(error_encode(&error, &payload));
  client_fixture_send_frame(fixture, compression, FRAME_RESPONSE, COMMAND_DESCRIBE, FRAME_ERROR, 2,
                            buffer_slice(&payload));
  payload.length = 0;
  assert_null(batch_encode(batch, &payload));
  client_fixture_send_frame(fixture, compression, FRAME_RESPONSE, COMMAND_CONSUME, FRAME_OK, 3,
                            buffer_slice(&payload));
  buffer_release(&payload);
}

static void exchange(enum compression compression, unsigned nth) {
  static const char text[100000];
  struct record stored[3] = {{.payload = slice_of(text, sizeof text)}};
  struct pgcursus_record records[3] = {{.payload = {text, sizeof text}}};
  const struct batch batch = {.topic = slice_text("t"), .record_count = 3, .records = stored};
  struct client_fixture fixture;
  client_fixture_open(&fixture);
  struct pgcursus *client =
      client_fixture_connect(&fixture, (enum pgcursus_compression)compression);
  queue_responses(&fixture, compression, &batch);
  /* Preallocate, so that the fixture's own allocations cannot fail. */
  assert_non_null(buffer_reserve(&fixture.to_broker, 4 * sizeof text));

  const struct pgcursus_batch published = {
      .topic = pgcursus_text("t"), .record_count = 3, .records = records};
  const struct pgcursus_field topic = {pgcursus_text("topic"), pgcursus_text("t")};
  const struct pgcursus_fetch fetch = {.topic = "t"};
  struct pgcursus_reply reply;
  struct pgcursus_batch received;
  SURVIVES(PGCURSUS_OK, pgcursus_send_batch(client, &published, NULL));
  SURVIVES(PGCURSUS_OK, pgcursus_receive(client, &reply));
  SURVIVES(PGCURSUS_OK, pgcursus_send(client, COMMAND_DESCRIBE, &topic, 1, NULL));
  SURVIVES(PGCURSUS_REJECTED, pgcursus_receive(client, &reply));
  assert_string_equal(pgcursus_last_error(client)->readable,
                      "ERROR: topic_not_found class=not_found retryable=false topic=t");
  SURVIVES(PGCURSUS_OK, pgcursus_send_consume(client, &fetch, NULL));
  SURVIVES(PGCURSUS_OK, pgcursus_receive(client, &reply));
  SURVIVES(PGCURSUS_OK, pgcursus_read_batch(client, &reply, &received));
  assert_int_equal(received.record_count, 3);
  pgcursus_close(client);
  client_fixture_close(&fixture);
}

static void any_allocation_may_fail(void **state) {
  (void)state;
  for (int compression = COMPRESSION_NONE; compression < COMPRESSION_COUNT; compression++) {
    unsigned nth = 0;
    do {
      failures = 0;
      exchange((enum compression)compression, ++nth);
    } while (failures > 0);
    assert_true(nth > 2);
  }
}

static void connecting_without_memory_fails_with_a_reason(void **state) {
  (void)state;
  bool connected = false;
  for (unsigned nth = 1; !connected; nth++) {
    struct client_fixture fixture;
    client_fixture_open(&fixture);
    assert_non_null(buffer_reserve(&fixture.to_broker, 1000));
    const uint8_t chosen[] = {0, 2, COMPRESSION_NONE};
    client_fixture_send_frame(&fixture, COMPRESSION_NONE, FRAME_NEGOTIATION_RESPONSE,
                              COMMAND_NEGOTIATE, FRAME_OK, 0, slice_of(chosen, sizeof chosen));
    const struct pgcursus_options options = {.transport = client_fixture_transport(&fixture)};
    char problem[100] = "";
    fails_in = nth;
    struct pgcursus *client = pgcursus_connect(&options, problem, sizeof problem);
    connected = fails_in > 0;
    fails_in = 0;
    if (connected) {
      assert_non_null(client);
    } else {
      assert_null(client);
      assert_non_null(strstr(problem, "out of memory"));
      assert_true(fixture.is_closed);
    }
    pgcursus_close(client);
    client_fixture_close(&fixture);
  }
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(any_allocation_may_fail),
      cmocka_unit_test(connecting_without_memory_fails_with_a_reason),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
