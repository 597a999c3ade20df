/* Logins of Kafka's clients by SASL. */
#ifndef PGCURSUS_PROTOCOL_KAFKA_LOGIN_H
#define PGCURSUS_PROTOCOL_KAFKA_LOGIN_H

#include <stdbool.h>

struct kafka_client;

/* After the oldest handshake a login's messages come bare: each behind its length, without a
 * header, and so do the answers. */
bool kafka_login_is_bare(const struct kafka_client *client);

/* The connection is gone. */
void kafka_login_end(struct kafka_client *client);

#endif
