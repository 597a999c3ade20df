/* What happens to members of groups, as Kafka's errors. */
#ifndef PGCURSUS_PROTOCOL_KAFKA_GROUP_ERROR_H
#define PGCURSUS_PROTOCOL_KAFKA_GROUP_ERROR_H

#include "coordinator/classic_group.h"
#include "db/control.h"
#include "protocol/kafka/wire/error.h"

struct kafka_call;

enum kafka_error kafka_group_error(enum classic_status status);

/* Whether the client may use a share group, and there can be such a group and member. */
enum kafka_error kafka_check_share_member(const struct kafka_call *call, struct slice group,
                                          struct slice member);

/* PostgreSQL could not be asked, or refused. */
enum kafka_error kafka_group_failure(const struct control_result *result);

#endif
