/* Kafka messages: golden bytes from the Java client (tests/vectors/kafka.json), and malformed
 * input. */
#include "base/arena.h"
#include "kafka_messages.h"
#include "unit.h"
#include "vectors.h"

static const struct message_layout *find_layout(struct json_object *vector) {
  char name[100];
  const char *api = json_object_get_string(vectors_member(vector, "api"));
  const char *kind = json_object_get_string(vectors_member(vector, "kind"));
  bool is_data = strcmp(kind, "data") == 0;
  snprintf(name, sizeof name, "%s%s%s", api, is_data ? "" : "_", is_data ? "" : kind);
  for (const struct message_layout *const *layout = kafka_layouts; *layout; layout++) {
    if (strcmp((*layout)->name, name) == 0) return *layout;
  }
  return NULL; /* unsupported API */
}

static struct json_object *open_vectors(void) {
  struct json_object *file = json_object_from_file("tests/vectors/kafka.json");
  assert_non_null(file);
  return file;
}

static void every_message_round_trips(void **state) {
  (void)state;
  struct json_object *file = open_vectors(), *messages = vectors_member(file, "messages");
  unsigned checked = 0;
  for (size_t i = 0; i < json_object_array_length(messages); i++) {
    struct json_object *vector = json_object_array_get_idx(messages, i);
    const struct message_layout *layout = find_layout(vector);
    if (layout == NULL) continue;
    struct arena arena = {0};
    struct buffer out = {0};
    int version = (int)vectors_number(vector, "version");
    struct slice bytes = vectors_hex(vector, "hex", &arena);
    struct cursor cursor = cursor_over(bytes);
    void *message = arena_try_allocate(&arena, layout->size);
    CHECK(layout->name, message_decode(layout, version, &cursor, &arena, message));
    CHECK(layout->name, cursor_is_finished(&cursor));
    message_encode(layout, version, message, &out);
    CHECK(layout->name, slice_equals(buffer_slice(&out), bytes));
    for (size_t length = 0; length < bytes.length; length++) {
      cursor = cursor_over(slice_of(bytes.data, length));
      CHECK(layout->name, !message_decode(layout, version, &cursor, &arena, message));
    }
    buffer_release(&out);
    arena_release(&arena);
    checked++;
  }
  assert_true(checked > 150);
  json_object_put(file);
}

static void fields_decode_to_their_values_or_defaults(void **state) {
  (void)state;
  struct arena arena = {0};
  struct buffer out = {0};
  struct list_offsets_request request, again;
  struct list_offsets_request_topics topic = {.name = slice_text("orders")};
  struct list_offsets_request_topics_partitions partitions[2] = {
      {.partition_index = 3, .current_leader_epoch = -1, .timestamp = -2},
      {.partition_index = 4, .current_leader_epoch = 7, .timestamp = 1700000000000}};
  topic.partitions.items = partitions;
  topic.partitions.count = 2;
  request = (struct list_offsets_request){.replica_id = -1, .isolation_level = 1};
  request.topics.items = &topic;
  request.topics.count = 1;
  message_encode(&list_offsets_request_layout, 6, &request, &out);
  struct cursor cursor = cursor_over(buffer_slice(&out));
  assert_true(message_decode(&list_offsets_request_layout, 6, &cursor, &arena, &again));
  assert_int_equal(again.topics.count, 1);
  assert_slice_text(again.topics.items[0].name, "orders");
  assert_int_equal(again.topics.items[0].partitions.count, 2);
  assert_int_equal(again.topics.items[0].partitions.items[1].timestamp, 1700000000000);
  /* Version 1 has no leader epoch, so the field takes its default. */
  buffer_cut(&out, 0);
  message_encode(&list_offsets_request_layout, 1, &request, &out);
  cursor = cursor_over(buffer_slice(&out));
  assert_true(message_decode(&list_offsets_request_layout, 1, &cursor, &arena, &again));
  assert_int_equal(again.topics.items[0].partitions.items[1].current_leader_epoch, -1);
  buffer_release(&out);
  arena_release(&arena);
}

/* An array count is checked against the remaining bytes before anything is allocated. */
static void a_claimed_count_reserves_no_memory(void **state) {
  (void)state;
  static const uint8_t many[] = {0x7F, 0xFF, 0xFF, 0xFF, 0, 0, 0, 0};
  static const uint8_t many_flexible[] = {0xFF, 0xFF, 0xFF, 0xFF, 0x07, 0, 0};
  struct arena arena = {0};
  struct metadata_request request;
  struct cursor cursor = cursor_over(slice_of(many, sizeof many));
  assert_false(message_decode(&metadata_request_layout, 1, &cursor, &arena, &request));
  cursor = cursor_over(slice_of(many_flexible, sizeof many_flexible));
  assert_false(message_decode(&metadata_request_layout, 9, &cursor, &arena, &request));
  assert_int_equal(arena.allocated, 0);
}

/* A request of a few hundred KiB must not allocate hundreds of MiB. */
static void the_number_of_elements_is_limited(void **state) {
  (void)state;
  struct arena arena = {0};
  struct buffer out = {0};
  struct metadata_request request;
  for (uint32_t extra = 0; extra < 2; extra++) {
    uint32_t count = MESSAGE_MAX_ELEMENTS + extra;
    buffer_cut(&out, 0);
    buffer_append_u32(&out, count);
    for (uint32_t i = 0; i < count; i++) buffer_append_u16(&out, 0);
    struct cursor cursor = cursor_over(buffer_slice(&out));
    assert_int_equal(message_decode(&metadata_request_layout, 1, &cursor, &arena, &request),
                     extra == 0);
  }
  buffer_release(&out);
  arena_release(&arena);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(every_message_round_trips),
      cmocka_unit_test(fields_decode_to_their_values_or_defaults),
      cmocka_unit_test(a_claimed_count_reserves_no_memory),
      cmocka_unit_test(the_number_of_elements_is_limited),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
