/* Recognizes the group members of Cursus's Java SDK, whose base name is a random UUID
 * (docs/reference/crs2.md#members-with-a-uuid).
 *
 * That SDK rejoins with its base name. If each such join added a member, two consumers would fence
 * each other for ever, so it resumes the member instead.
 *
 * After every join, the SDK opens new streams. If an old one is still open then, its thread takes
 * over the new connection, and the partition stalls for good. So the broker closes the streams when
 * their generation ends, and sends no error that makes the SDK rejoin within a generation. */
#ifndef PGCURSUS_PROTOCOL_CRS2_UUID_MEMBER_H
#define PGCURSUS_PROTOCOL_CRS2_UUID_MEMBER_H

#include "base/slice.h"

/* Whether a base name is a UUID in lower case. */
bool uuid_member_is_name(struct slice name);

/* Whether a member ID has such a base name. */
bool uuid_member_is_id(struct slice id);

#endif
