/* Mapping of transaction coordinator results to Kafka error codes. */
#ifndef PGCURSUS_PROTOCOL_KAFKA_TRANSACTION_ERROR_H
#define PGCURSUS_PROTOCOL_KAFKA_TRANSACTION_ERROR_H

#include "db/control.h"
#include "protocol/kafka/wire/error.h"

struct kafka_call;

/* Maps the result of a statement from log/transactions.h. */
enum kafka_error kafka_transaction_error(const struct kafka_call *call,
                                         const struct control_result *result);

#endif
