/* Where a CONSUME with a topic pattern starts in each topic
 * (docs/reference/crs2.md#positions-of-a-pattern).
 *
 * CONSUME of one topic is stateless: the request has the offset. One offset cannot describe several
 * topics, so for a pattern the connection remembers a position in each. The obvious rule, to
 * continue at those positions, skips records: after an abort the client wants its input again, and
 * the abort may have been sent to another broker.
 *
 * A member of the group therefore continues only if its offset acknowledges the last response, or
 * with `resume`. Any other offset returns it to the committed offsets. A reader that is not a
 * member cannot commit or abort, and always continues. */
#ifndef PGCURSUS_PROTOCOL_CRS2_PATTERN_H
#define PGCURSUS_PROTOCOL_CRS2_PATTERN_H

#include <stdbool.h>
#include <stdint.h>

struct positions;
struct reading;

/* Whether the connection has not read this pattern and partition for this member before. */
bool pattern_is_new(const struct reading *reading, const struct positions *positions);

/* Sets the offset and the leader epoch of each source. `is_member` matters only if the pattern is
 * new. */
void pattern_resume(struct reading *reading, struct positions *positions, bool is_member);

/* Notes the offset of the last record of a response. */
void pattern_note_response(const struct reading *reading, struct positions *positions,
                           int64_t last_offset);

/* Notes that a source is out of range. The error does not name its topic, so the client's next
 * offset is meant for that one. */
void pattern_await_reset(const struct reading *reading, struct positions *positions,
                         unsigned source);

#endif
