/* Visibility is decided per batch, since its records belong to one transaction. */
#include "log/read/visible.h"

#include <stdlib.h>

#include "base/memory.h"

static int64_t visible_count_from(const struct log_batch *batch, int64_t from_offset) {
  if (from_offset <= batch->base_offset) return batch->record_count;
  if (batch->offset_deltas.length == 0) return batch->last_offset - from_offset + 1;
  struct batch_iterator iterator;
  struct log_record record;
  int64_t count = 0;
  batch_iterator_begin(&iterator, batch);
  while (batch_iterator_next(&iterator, &record)) count += record.offset >= from_offset;
  return count;
}

void visible_add(struct visible *visible, struct log_batch *batch, int64_t from_offset,
                 bool only_committed) {
  bool is_committed = batch->kind == BATCH_DATA &&
                      (batch->transaction_id == 0 || batch->decision == TRANSACTION_DECIDED_COMMIT);
  if (only_committed && !is_committed) return;
  int64_t count = visible_count_from(batch, from_offset);
  if (count <= 0) return;
  if (visible->part_count == visible->part_capacity) {
    visible->part_capacity = visible->part_capacity ? visible->part_capacity * 2 : 8;
    visible->parts =
        memory_resize(visible->parts, array_bytes(visible->part_capacity, sizeof *visible->parts));
  }
  visible->parts[visible->part_count++] =
      (struct visible_part){.batch = log_batch_retain(batch), .from_offset = from_offset};
  visible->records += count;
  visible->bytes += batch->memory;
  visible->wire_bytes += log_batch_wire_bytes(batch);
}

void visible_truncate(struct visible *visible, unsigned count) {
  while (visible->part_count > count) {
    const struct visible_part *part = &visible->parts[--visible->part_count];
    visible->records -= visible_count_from(part->batch, part->from_offset);
    visible->bytes -= part->batch->memory;
    visible->wire_bytes -= log_batch_wire_bytes(part->batch);
    log_batch_release(part->batch);
  }
}

void visible_release(struct visible *visible) {
  for (unsigned i = 0; i < visible->part_count; i++) log_batch_release(visible->parts[i].batch);
  free(visible->parts);
  *visible = (struct visible){0};
}

void visible_iterator_begin(struct visible_iterator *iterator, const struct visible *visible) {
  *iterator = (struct visible_iterator){.visible = visible};
}

bool visible_iterator_next(struct visible_iterator *iterator, struct log_record *record) {
  const struct visible *visible = iterator->visible;
  for (;;) {
    while (iterator->next_part > 0 && batch_iterator_next(&iterator->records, record)) {
      if (record->offset >= iterator->from_offset) return true;
    }
    if (iterator->next_part == visible->part_count) return false;
    const struct visible_part *part = &visible->parts[iterator->next_part++];
    iterator->from_offset = part->from_offset;
    batch_iterator_begin(&iterator->records, part->batch);
  }
}
