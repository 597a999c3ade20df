/* What requests about groups have in common. */
#ifndef PGCURSUS_PROTOCOL_SRWV_GROUPS_H
#define PGCURSUS_PROTOCOL_SRWV_GROUPS_H

#include <stdbool.h>

#include "coordinator/classic_group.h"
#include "protocol/srwv/srwv.h"
#include "server/access.h"

/* Whose layout the members' bytes have. */
#define SRWV_MEMBER_FORMAT "srwv"

/* False, and answered: nothing can have such a name, or the client may not use the group. */
bool srwv_check_group(struct srwv_call *call, struct slice group, struct slice member)
    __attribute__((warn_unused_result));

/* Who may not read what a group consumes may neither look into it nor remove it. */
void srwv_check_view(struct srwv_call *call, struct slice group, access_done *on_checked);

/* True, and answered, when it is refused. */
bool srwv_view_is_refused(struct srwv_call *call, const struct access_result *result)
    __attribute__((warn_unused_result));

enum srwv_error srwv_error_of_peer(enum classic_status status);

/* Answers with what became of a member's request, and nothing else. */
void srwv_answer_peer(struct srwv_call *call, enum classic_status status);

#endif
