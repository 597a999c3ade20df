/* CONSUME and STREAM with the field `positions`: finds the topics of a list of partitions, and
 * builds the entries of the response (wire/position.h). */
#ifndef PGCURSUS_PROTOCOL_CRS2_LISTED_READ_H
#define PGCURSUS_PROTOCOL_CRS2_LISTED_READ_H

#include "base/buffer.h"
#include "log/read/fetcher.h"
#include "protocol/crs2/wire/position.h"

struct call;
struct reading;

/* What the client knows of one source. */
struct told_position {
  uint32_t index; /* into the field `positions` */
  int64_t offset;
  struct history history;
};

void listed_read_consume(struct call *call);

/* Makes a reading of the positions, and calls `on_found` with it or fails the call. For STREAM,
 * every position then has a source. */
void listed_read_begin(struct call *call, void (*on_found)(struct reading *reading));

/* One for each source of a reading that listed_read_begin() has made. */
const struct told_position *listed_read_told(const struct reading *reading);

/* Appends an entry for each source that has changed, and updates `told`. Returns the first record
 * that is not included, for fetcher_advance(). It may run on a worker thread. */
struct fetcher_position listed_read_build(const struct fetcher *fetcher, struct told_position *told,
                                          bool is_extended, struct buffer *out);

#endif
