/* Incremental fetch sessions (KIP-227): the broker remembers a consumer's partitions, so that
 * requests and responses list only changes.
 *
 * A session belongs to a connection, which has at most one. It is only a cache: after
 * FETCH_SESSION_ID_NOT_FOUND the client sends a full request. If the sessions of a broker have
 * used up their memory, further clients get none. */
#ifndef PGCURSUS_PROTOCOL_KAFKA_FETCH_SESSION_H
#define PGCURSUS_PROTOCOL_KAFKA_FETCH_SESSION_H

#include <stdbool.h>

#include "base/arena.h"
#include "kafka_messages.h"
#include "protocol/kafka/wire/error.h"

struct fetch_session;

/* Opens, changes or closes `*session` as the request says. If the request has a session afterwards,
 * replaces its topics with all of the session's, in `arena` and without duplicate partitions, and
 * sets its session_id; otherwise that becomes 0. `has_topic_ids` depends on the request version. */
enum kafka_error fetch_session_apply(struct fetch_session **session, struct fetch_request *request,
                                     bool has_topic_ids, struct arena *arena)
    __attribute__((warn_unused_result));

/* Takes the response to the last request, with one row for each of its partitions. Removes the rows
 * that the client already knows. Partitions with records move to the end of the session, so that
 * the size limit starves none. */
void fetch_session_filter(struct fetch_session *session, struct fetch_response *response);

/* Frees the session, if any, and sets it to NULL. */
void fetch_session_close(struct fetch_session **session);

#endif
