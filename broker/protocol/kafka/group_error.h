/* Mapping of group coordinator results to Kafka error codes. */
#ifndef PGCURSUS_PROTOCOL_KAFKA_GROUP_ERROR_H
#define PGCURSUS_PROTOCOL_KAFKA_GROUP_ERROR_H

#include "db/control.h"
#include "group/classic_group.h"
#include "group/consumer_group.h"
#include "protocol/kafka/wire/error.h"

struct kafka_call;

enum kafka_error kafka_group_error(enum classic_status status);

/* Maps the outcome of a heartbeat in a consumer group or a streams group. */
enum kafka_error kafka_membership_error(enum consumer_status status);

/* Authorizes the use of a share group, and validates the group ID and member ID. */
enum kafka_error kafka_check_share_member(const struct kafka_call *call, struct slice group,
                                          struct slice member);

/* Maps a query that failed or was rejected. */
enum kafka_error kafka_group_failure(const struct control_result *result);

/* Maps any result of an administrative query, which may find the group missing or not empty. */
enum kafka_error kafka_group_admin_error(const struct control_result *result);

#endif
