/* What a client reads from one Fetch, or ShareFetch, to the next. */
#ifndef PGCURSUS_PROTOCOL_KAFKA_FETCH_H
#define PGCURSUS_PROTOCOL_KAFKA_FETCH_H

struct kafka_client;

/* The client has gone, or asks for something else. */
void kafka_end_following(struct kafka_client *client);
void kafka_end_share_session(struct kafka_client *client);

#endif
