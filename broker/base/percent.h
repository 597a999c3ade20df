/* Percent-encoding for URLs (RFC 3986, section 2.1). */
#ifndef PGCURSUS_BASE_PERCENT_H
#define PGCURSUS_BASE_PERCENT_H

#include "base/buffer.h"

/* Encodes every byte that is neither unreserved (section 2.3) nor in `kept`. curl_easy_escape()
 * cannot keep the slashes of a path. */
void percent_append(struct buffer *out, const char *text, const char *kept);

#endif
