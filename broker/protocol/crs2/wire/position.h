/* The extension with which one CONSUME or STREAM reads many partitions, each at a position that
 * belongs to one history of its log (docs/reference/crs2.md#reading-many-partitions). */
#ifndef PGCURSUS_PROTOCOL_CRS2_WIRE_POSITION_H
#define PGCURSUS_PROTOCOL_CRS2_WIRE_POSITION_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/cursor.h"
#include "base/slice.h"

/* Two positions with the same history and offset name the same record. Zeroed: unknown. */
struct history {
  uint64_t log; /* differs after the topic has been truncated or created again; never 0 */
  int32_t leader_epoch;
};

static inline bool history_equals(struct history a, struct history b) {
  return a.log == b.log && a.leader_epoch == b.leader_epoch;
}

/* As text, such as "4294967297.12". */
void history_format(struct history history, struct buffer *out);
bool history_parse(struct slice text, struct history *history) __attribute__((warn_unused_result));

/* An item of the field `positions`, as text: "TOPIC:PARTITION:OFFSET[:HISTORY]". */
struct listed_position {
  uint32_t topic; /* an index into the field `topics` */
  int32_t partition;
  int64_t offset;
  struct history history;
};

void listed_position_format(const struct listed_position *position, struct buffer *out);
bool listed_position_parse(struct slice text, struct listed_position *position)
    __attribute__((warn_unused_result));

/* The response is a sequence of entries. */
enum position_entry_kind {
  POSITION_BEHIND, /* the body is a batch, or empty, and more records are ready */
  POSITION_AT_END, /* likewise, but none are */
  POSITION_FAILED, /* the body is an error */
};

struct position_entry {
  uint32_t index; /* into the field `positions` */
  enum position_entry_kind kind;
  int64_t next_offset;
  struct history history; /* of `next_offset` */
  struct slice body;
};

#define POSITION_ENTRY_HEADER_SIZE 29u

/* Writes the header of an entry whose body follows it. Only the body's length is used. */
void position_entry_encode(const struct position_entry *entry,
                           uint8_t header[POSITION_ENTRY_HEADER_SIZE]);

/* Returns false if the entry is malformed. Its body points into the input. */
bool position_entry_decode(struct cursor *input, struct position_entry *entry)
    __attribute__((warn_unused_result));

#endif
