/* A minimal reader of CBV2 batches (docs/reference/crs2-wire.md#10-batches). It checks only record
 * boundaries and offsets. The frame's CRC has already been verified. */
#include "scan.h"

#include "base/cursor.h"
#include "protocol/crs2/wire/batch.h"

/* The payload follows version, presence, topic, partition and offset. */
static bool scan_record(struct cursor *cursor, struct scan *scan) {
  struct cursor record = cursor_over(cursor_bytes(cursor));
  (void)cursor_u16(&record);
  (void)cursor_u64(&record);
  (void)cursor_bytes(&record);
  (void)cursor_u32(&record);
  uint64_t offset = cursor_u64(&record);
  struct slice payload = cursor_bytes(&record);
  if (record.failed || offset < scan->expected) return false;
  scan->gaps += offset - scan->expected;
  scan->expected = offset + 1;
  scan->records++;
  scan->bytes += payload.length;
  if (scan->see) scan->see(scan->own, payload);
  return true;
}

bool scan_batch(struct slice payload, struct scan *scan) {
  if (!batch_is_batch(payload)) return false;
  struct cursor cursor = cursor_over(payload);
  (void)cursor_take(&cursor, 8); /* magic, version, flags */
  (void)cursor_bytes(&cursor);   /* topic */
  (void)cursor_u32(&cursor);     /* partition */
  (void)cursor_bytes(&cursor);   /* acks */
  (void)cursor_take(&cursor, 16);
  uint32_t count = cursor_u32(&cursor);
  for (uint32_t i = 0; i < count && !cursor.failed; i++) {
    if (!scan_record(&cursor, scan)) return false;
  }
  return cursor_is_finished(&cursor);
}
