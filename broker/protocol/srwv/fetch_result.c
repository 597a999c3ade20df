#include "protocol/srwv/fetch_result.h"

struct srwv_fetched srwv_append_fetched(const struct fetcher_source *source, size_t max_bytes,
                                        void (*append)(const struct log_record *record,
                                                       int64_t appended_ms, struct buffer *out),
                                        struct buffer *out) {
  struct srwv_fetched fetched = {.rest_offset = -1};
  struct visible_iterator iterator;
  struct log_record record;
  size_t count_at = out->length, start = count_at + 4;
  buffer_append_u32(out, 0);
  visible_iterator_begin(&iterator, &source->visible);
  while (visible_iterator_next(&iterator, &record)) {
    size_t before = out->length;
    append(&record, iterator.records.batch->appended_at / 1000, out);
    if (fetched.count > 0 && out->length - start > max_bytes) {
      buffer_cut(out, before);
      fetched.rest_offset = record.offset;
      break;
    }
    fetched.last_offset = record.offset;
    fetched.count++;
  }
  buffer_patch_u32(out, count_at, fetched.count);
  return fetched;
}
