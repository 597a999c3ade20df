/* The broker's protocol table, with the toy protocol added. */
#include "broker.h"
#include "protocol/crs2/crs2.h"

extern const struct protocol toy_protocol;

const struct protocol *const broker_protocols[] = {
    &crs2_protocol,
    &toy_protocol,
    NULL,
};
