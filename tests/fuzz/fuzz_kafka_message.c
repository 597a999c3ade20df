/* Kafka messages. The first two bytes select the layout and the version. The input may be
 * non-canonical (unknown tagged fields, explicit defaults), so the first re-encoding may differ
 * from it. The second must equal the first. */
#include "fuzz.h"
#include "kafka_messages.h"

static const struct message_layout *choose(uint8_t number) {
  unsigned count = 0;
  while (kafka_layouts[count]) count++;
  return kafka_layouts[number % count];
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  if (size < 2) return 0;
  const struct message_layout *layout = choose(data[0]);
  int versions = layout->versions.last - layout->versions.first + 1;
  int version = layout->versions.first + data[1] % versions;
  struct arena arena = {0};
  struct buffer first = {0}, second = {0};
  void *message = arena_try_allocate(&arena, layout->size),
       *again = arena_try_allocate(&arena, layout->size);
  struct cursor cursor = cursor_over(slice_of(data + 2, size - 2));
  if (message_decode(layout, version, &cursor, &arena, message)) {
    message_encode(layout, version, message, &first);
    cursor = cursor_over(buffer_slice(&first));
    FUZZ_CHECK(message_decode(layout, version, &cursor, &arena, again));
    FUZZ_CHECK(cursor_is_finished(&cursor));
    message_encode(layout, version, again, &second);
    FUZZ_CHECK(slice_equals(buffer_slice(&first), buffer_slice(&second)));
  }
  /* An element takes at least two bytes on the wire and at most a few hundred in memory. */
  FUZZ_CHECK(arena.allocated <= 65536 + 512 * size);
  buffer_release(&first);
  buffer_release(&second);
  arena_release(&arena);
  return 0;
}
