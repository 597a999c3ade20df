/* SASL authentication of Kafka clients. */
#ifndef PGCURSUS_PROTOCOL_KAFKA_LOGIN_H
#define PGCURSUS_PROTOCOL_KAFKA_LOGIN_H

#include <stdbool.h>

struct kafka_client;

/* After SaslHandshake v0, SASL messages in both directions are only length-prefixed, without a
 * Kafka header. */
bool kafka_login_is_bare(const struct kafka_client *client);

/* Counts a connection that is closed because its session has expired (KIP-368), and returns the
 * reason as static text. */
const char *kafka_login_report_expiry(void);

/* Releases the connection's SASL state. */
void kafka_login_end(struct kafka_client *client);

#endif
