/* Parsers and validators for request fields. All functions are pure. */
#ifndef PGCURSUS_PROTOCOL_CRS2_FIELDS_H
#define PGCURSUS_PROTOCOL_CRS2_FIELDS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/slice.h"

/* Reserved: Cursus stores committed offsets in this topic. */
#define INTERNAL_TOPIC "__consumer_offsets"

/* Optional sign and decimal digits, within 64 bits. False for anything else. */
bool field_parse_int(struct slice text, int64_t *value) __attribute__((warn_unused_result));

/* Decimal digits only, 0 to 2^64-1. */
bool field_parse_u64(struct slice text, uint64_t *value) __attribute__((warn_unused_result));

/* "true" or "false", case-insensitive, ignoring surrounding white space. */
bool field_parse_bool(struct slice text, bool *value) __attribute__((warn_unused_result));

/* Returns NULL for a valid topic name, else the reason. A name is 1 to 249 bytes of A-Z a-z 0-9 . _
 * - =, and not "." or "..". */
const char *field_check_topic_name(struct slice text) __attribute__((warn_unused_result));

/* Group, member, producer and transactional IDs: 1 to 249 bytes of UTF-8 without white space or
 * control characters. UTF-8 is required because they are stored as text. */
bool field_is_identifier(struct slice text);

/* A topic's instance ID, from any CRS2 broker: 16 to 64 letters, digits, `_` and `-`. */
bool field_is_instance_id(struct slice text);

/* Normalizes a comma-separated list: trims the items and drops empty ones. */
struct slice field_canonical_csv(struct arena *arena, struct slice text);

/* Matches the whole text against a glob: `*` is any sequence and `?` is one byte. */
bool field_matches_pattern(struct slice pattern, struct slice text);

#endif
