#include "protocol/crs2/wire/position.h"

#include <endian.h>
#include <inttypes.h>
#include <string.h>

#include "base/json_scan.h"
#include "base/text.h"

/* Takes a decimal number up to the separator or the end. */
static bool take_number(struct slice *text, char separator, int64_t maximum, int64_t *number) {
  struct slice digits;
  return text_take_item(text, separator, &digits) && digits.length > 0 &&
         json_scan_natural(digits, number) && *number <= maximum;
}

void history_format(struct history history, struct buffer *out) {
  buffer_append_format(out, "%" PRIu64 ".%" PRId32, history.log, history.leader_epoch);
}

bool history_parse(struct slice text, struct history *history) {
  int64_t log, epoch;
  if (!take_number(&text, '.', INT64_MAX, &log) || !take_number(&text, '.', INT32_MAX, &epoch))
    return false;
  *history = (struct history){.log = (uint64_t)log, .leader_epoch = (int32_t)epoch};
  return log > 0 && text.length == 0;
}

void listed_position_format(const struct listed_position *position, struct buffer *out) {
  buffer_append_format(out, "%" PRIu32 ":%" PRId32 ":%" PRId64, position->topic,
                       position->partition, position->offset);
  if (position->history.log == 0) return;
  buffer_append_u8(out, ':');
  history_format(position->history, out);
}

bool listed_position_parse(struct slice text, struct listed_position *position) {
  int64_t topic, partition, offset;
  if (!take_number(&text, ':', INT32_MAX, &topic) ||
      !take_number(&text, ':', INT32_MAX, &partition) ||
      !take_number(&text, ':', INT64_MAX, &offset)) {
    return false;
  }
  *position = (struct listed_position){
      .topic = (uint32_t)topic, .partition = (int32_t)partition, .offset = offset};
  return text.length == 0 || history_parse(text, &position->history);
}

void position_entry_encode(const struct position_entry *entry,
                           uint8_t header[POSITION_ENTRY_HEADER_SIZE]) {
  const struct __attribute__((packed)) {
    uint32_t index;
    uint8_t kind;
    uint64_t next_offset, log;
    uint32_t leader_epoch, length;
  } fields = {htobe32(entry->index),
              (uint8_t)entry->kind,
              htobe64((uint64_t)entry->next_offset),
              htobe64(entry->history.log),
              htobe32((uint32_t)entry->history.leader_epoch),
              htobe32((uint32_t)entry->body.length)};
  _Static_assert(sizeof fields == POSITION_ENTRY_HEADER_SIZE, "the header has no padding");
  memcpy(header, &fields, sizeof fields);
}

bool position_entry_decode(struct cursor *input, struct position_entry *entry) {
  entry->index = cursor_u32(input);
  uint8_t kind = cursor_u8(input);
  entry->next_offset = (int64_t)cursor_u64(input);
  entry->history.log = cursor_u64(input);
  entry->history.leader_epoch = (int32_t)cursor_u32(input);
  entry->body = cursor_bytes(input);
  if (input->failed || kind > POSITION_FAILED || entry->next_offset < 0) return false;
  entry->kind = kind;
  return true;
}
