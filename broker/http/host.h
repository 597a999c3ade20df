/* The defense against DNS rebinding, by which a web page makes its own name resolve to a broker's
 * address. The page's GET requests then have no Origin, so only the Host header reveals them. */
#ifndef PGCURSUS_HTTP_HOST_H
#define PGCURSUS_HTTP_HOST_H

#include <stdbool.h>

#include "base/slice.h"

struct config;

/* Whether a Host header is safe from DNS rebinding: NULL, an address, a name that cannot be
 * registered in the public DNS, or a configured name. */
bool host_header_is_known(const struct config *config, const char *host);

/* The host, and the port if there is one, of a URL or an origin. */
struct slice host_authority_of(const char *url);

#endif
