/* SRWV. The first byte selects a message layout, records or a compressed payload. Re-encoding must
 * reach a fixed point after one round. */
#include "fuzz.h"
#include "protocol/srwv/wire/frame.h"
#include "protocol/srwv/wire/records.h"
#include "srwv_messages.h"

static void check_message(const struct message_layout *layout, struct slice bytes) {
  struct arena arena = {0};
  struct buffer first = {0}, second = {0};
  void *message = arena_try_allocate(&arena, layout->size + 1),
       *again = arena_try_allocate(&arena, layout->size + 1);
  struct cursor cursor = cursor_over(bytes);
  if (message_decode(layout, 0, &cursor, &arena, message)) {
    message_encode(layout, 0, message, &first);
    cursor = cursor_over(buffer_slice(&first));
    FUZZ_CHECK(message_decode(layout, 0, &cursor, &arena, again));
    FUZZ_CHECK(cursor_is_finished(&cursor));
    message_encode(layout, 0, again, &second);
    FUZZ_CHECK(slice_equals(buffer_slice(&first), buffer_slice(&second)));
  }
  FUZZ_CHECK(arena.allocated <= 65536 + 512 * bytes.length);
  buffer_release(&first);
  buffer_release(&second);
  arena_release(&arena);
}

static void check_records(struct slice bytes) {
  struct log_record record, again;
  struct cursor cursor = cursor_over(bytes);
  while (srwv_record_read(&cursor, &record)) {
    struct buffer out = {0};
    srwv_record_append(&record, 0, &out);
    struct cursor written = cursor_over(slice_of(out.data + 16, out.length - 16));
    FUZZ_CHECK(srwv_record_read(&written, &again));
    FUZZ_CHECK(cursor_is_finished(&written));
    FUZZ_CHECK(slice_equals(again.payload, record.payload));
    FUZZ_CHECK(slice_equals(again.headers, record.headers));
    buffer_release(&out);
  }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  unsigned count = 0;
  while (srwv_layouts[count]) count++;
  if (size < 1) return 0;
  struct slice bytes = slice_of(data + 1, size - 1);
  unsigned choice = data[0] % (count + 2);
  if (choice < count) {
    check_message(srwv_layouts[choice], bytes);
  } else if (choice == count) {
    check_records(bytes);
  } else {
    struct buffer plain = {0};
    bool is_plain = srwv_decompress(bytes, &plain);
    FUZZ_CHECK(is_plain == (plain.length > 0));
    buffer_release(&plain);
  }
  return 0;
}
