/* The supported wire protocols. A connection's first bytes select one. */
#include "broker.h"
#include "protocol/crs2/crs2.h"
#include "protocol/kafka/kafka.h"
#include "protocol/srwv/srwv.h"

const struct protocol *const broker_protocols[] = {
    &crs2_protocol,
    &kafka_protocol,
    &srwv_protocol,
    NULL,
};
