/* The message of the SASL mechanism PLAIN (RFC 4616): authorization ID, NUL, user name, NUL,
 * password. */
#ifndef PGCURSUS_AUTH_SASL_PLAIN_H
#define PGCURSUS_AUTH_SASL_PLAIN_H

#include <stdbool.h>

#include "base/slice.h"

/* The results point into `message`. False if it is malformed, or if the authorization ID is neither
 * empty nor the user name. */
bool sasl_plain_parse(struct slice message, struct slice *principal, struct slice *password)
    __attribute__((warn_unused_result));

#endif
