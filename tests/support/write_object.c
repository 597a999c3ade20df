/* Writes an object of tiered storage to standard output, for tests/e2e/storage/test_parquet.py.
 *
 * Standard input has a partition, and then blocks. A block is a count and that many batches, whose
 * fields read_batch() lists. Integers are big-endian, and each array is preceded by its length. */
#include <stdio.h>
#include <stdlib.h>

#include "base/memory.h"
#include "log/remote/object_format.h"

static void fail(const char *message) {
  fprintf(stderr, "write-object: %s\n", message);
  exit(1);
}

static struct log_batch *read_batch(struct cursor *input, int32_t partition) {
  struct log_batch source = {.partition = partition};
  source.base_offset = (int64_t)cursor_u64(input);
  source.last_offset = (int64_t)cursor_u64(input);
  source.appended_at = (int64_t)cursor_u64(input);
  source.transaction_id = (int64_t)cursor_u64(input);
  source.record_count = cursor_u32(input);
  source.kind = (enum batch_kind)cursor_u8(input);
  source.decision = (enum transaction_decision)cursor_u8(input);
  source.offset_deltas = cursor_bytes(input);
  for (int i = 0; i < COLUMN_COUNT; i++) source.columns[i] = cursor_bytes(input);
  struct log_batch *batch = log_batch_copy(&source);
  if (batch == NULL || input->failed) fail("invalid batch");
  return batch;
}

static void add_block(struct object_writer *writer, struct cursor *input, int32_t partition) {
  struct block_batches batches = {.count = cursor_u32(input)};
  batches.items = memory_allocate_zeroed(batches.count + 1, sizeof(struct log_batch *));
  for (unsigned i = 0; i < batches.count; i++) batches.items[i] = read_batch(input, partition);
  struct block_extent extent;
  const char *error = object_writer_add_block(writer, batches.items, batches.count, &extent);
  if (error) fail(error);
  block_batches_release(&batches);
}

int main(void) {
  struct buffer bytes = {0};
  for (size_t length; (length = fread(buffer_reserve(&bytes, BUFSIZ), 1, BUFSIZ, stdin)) > 0;) {
    bytes.length += length;
  }
  struct cursor input = cursor_over(buffer_slice(&bytes));
  int32_t partition = (int32_t)cursor_u32(&input);
  struct object_writer *writer = object_writer_create(partition);
  while (cursor_remaining(&input) > 0) add_block(writer, &input, partition);
  struct slice object = object_writer_finish(writer);
  if (fwrite(object.data, 1, object.length, stdout) != object.length) fail("could not write");
  object_writer_free(writer);
  buffer_release(&bytes);
  return 0;
}
