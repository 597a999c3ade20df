/* Per-connection state of Fetch and ShareFetch. */
#ifndef PGCURSUS_PROTOCOL_KAFKA_FETCH_H
#define PGCURSUS_PROTOCOL_KAFKA_FETCH_H

struct kafka_client;

/* These free the state when the client disconnects or the state no longer applies. */
void kafka_end_fetcher(struct kafka_client *client);
void kafka_end_share_session(struct kafka_client *client);

#endif
