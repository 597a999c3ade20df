/* See last_records.h. */
#include "last_records.h"

#include <stdlib.h>

#include "base/memory.h"

/* In offsets. The first window is about one fetch. The largest bounds the memory to 8 MiB. */
static constexpr int64_t FIRST_WINDOW = 1 << 8;
static constexpr int64_t MAX_WINDOW = 1 << 20;
static constexpr int64_t WINDOW_GROWTH = 16;
static constexpr int POLL_TIMEOUT_MS = 1000;

bool record_is_selected(const struct record_selection *selection,
                        const struct pgcursus_record *record) {
  return !selection->key ||
         slice_equals_text(slice_of(record->key.data, record->key.length), selection->key);
}

/* Lists the offsets of the selected records in ascending order. `offsets` has room for each offset
 * of the window. */
static enum pgcursus_result read_window(struct cli *cli, const struct record_selection *selection,
                                        const struct pgcursus_partition *window, int64_t *offsets,
                                        size_t *count) {
  const struct pgcursus_consumer_options options = {
      .client_id = "pgcursus-cli",
      .auto_offset_reset = PGCURSUS_RESET_EARLIEST,
      .reads_uncommitted = selection->reads_uncommitted,
      .stops_at_end = true};
  struct pgcursus_consumer *consumer = nullptr;
  enum pgcursus_result result = pgcursus_consumer_open(cli->session, &options, &consumer);
  if (result == PGCURSUS_OK) result = pgcursus_consumer_assign(consumer, window);
  *count = 0;
  while (result == PGCURSUS_OK) {
    struct pgcursus_batch batch;
    result = cli_is_stopping()
                 ? PGCURSUS_INTERRUPTED
                 : pgcursus_consumer_poll(consumer, MAX_WINDOW, POLL_TIMEOUT_MS, &batch);
    for (size_t i = 0; result == PGCURSUS_OK && i < batch.record_count; i++) {
      int64_t offset = (int64_t)batch.records[i].offset;
      while (*count > 0 && offsets[*count - 1] >= offset) --*count; /* lost in a failover */
      if (offset >= window->offset && offset < window->end_offset &&
          record_is_selected(selection, &batch.records[i]))
        offsets[(*count)++] = offset;
    }
  }
  pgcursus_consumer_close(consumer);
  return result == PGCURSUS_END ? PGCURSUS_OK : result;
}

enum pgcursus_result last_records_find(struct cli *cli, const struct record_selection *selection,
                                       uint64_t count, struct pgcursus_partition *partition) {
  struct pgcursus_partition window = *partition;
  int64_t start = partition->end_offset, size = FIRST_WINDOW;
  enum pgcursus_result result = PGCURSUS_OK;
  while (result == PGCURSUS_OK && count > 0 && window.end_offset > partition->offset) {
    window.offset = window.end_offset - size;
    if (window.offset < partition->offset) window.offset = partition->offset;
    int64_t *offsets = memory_allocate(array_bytes((size_t)size, sizeof *offsets));
    size_t found;
    result = read_window(cli, selection, &window, offsets, &found);
    size_t taken = found < count ? found : (size_t)count;
    if (taken > 0) start = offsets[found - taken];
    free(offsets);
    count -= taken;
    window.end_offset = window.offset;
    if (size < MAX_WINDOW) size *= WINDOW_GROWTH;
  }
  if (start > partition->offset) partition->offset = start;
  return result;
}
