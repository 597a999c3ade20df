/* Helpers shared by the group handlers. */
#ifndef PGCURSUS_PROTOCOL_SRWV_GROUPS_H
#define PGCURSUS_PROTOCOL_SRWV_GROUPS_H

#include <stdbool.h>

#include "group/classic_group.h"
#include "group/consumer_group.h"
#include "protocol/srwv/srwv.h"
#include "server/access.h"

/* Identifies the encoding of member metadata and assignments. */
#define SRWV_MEMBER_FORMAT "srwv"

/* Validates the names and authorizes use of the group. On failure, responds and returns false. */
bool srwv_check_group(struct srwv_call *call, struct slice group, struct slice member)
    __attribute__((warn_unused_result));

/* Authorizes describing or deleting a group, which requires read access to its topics. */
void srwv_check_view(struct srwv_call *call, struct slice group, access_done *on_checked);

/* Responds with an error and returns true if access was not granted. */
bool srwv_view_is_denied(struct srwv_call *call, const struct access_result *result)
    __attribute__((warn_unused_result));

enum srwv_error srwv_group_error(enum classic_status status);

/* Maps the outcome of a heartbeat in a consumer group or a streams group. */
enum srwv_error srwv_membership_error(enum consumer_status status);

/* access_check_group() as an error code. */
enum srwv_error srwv_group_access_error(const struct srwv_call *call, struct slice group);

/* Responds with success, or with the error for `status`. */
void srwv_respond_group_status(struct request *request, enum classic_status status);

#endif
