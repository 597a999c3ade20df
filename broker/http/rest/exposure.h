/* Keeps the REST API from being more open than the client listeners. An operator who restricts
 * those, and opens the HTTP port for health checks, must not open the records with it. */
#ifndef PGCURSUS_HTTP_REST_EXPOSURE_H
#define PGCURSUS_HTTP_REST_EXPOSURE_H

#include <stdbool.h>

struct services;

/* Returns NULL if some listener would accept such a client, or if rest_allow_any_client is set.
 * Otherwise returns an error message, which is static. Authentication is checked separately.
 * `is_local`: the client is on this machine, and not behind a proxy. */
const char *rest_check_exposure(const struct services *services, bool is_local, bool is_encrypted)
    __attribute__((warn_unused_result));

#endif
