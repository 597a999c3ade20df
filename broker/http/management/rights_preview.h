/* The preview of a change of users or ACL entries, as the management API returns it. */
#ifndef PGCURSUS_HTTP_MANAGEMENT_RIGHTS_PREVIEW_H
#define PGCURSUS_HTTP_MANAGEMENT_RIGHTS_PREVIEW_H

#include "auth/rights_diff.h"
#include "http/api/api.h"

/* For the reference page. */
#define RIGHTS_PREVIEW                                                                          \
  "`effects`, each with a `message`. `gains` and `losses` have the same for each `principal`, " \
  "`operation` and `resource`: the first `resource_name`, the `resource_count`, up to 100 "     \
  "`names`, the `future_names` and `future_prefixes`, and a `host` if only that one is affected."

/* Runs a statement that returns the result of rights_snapshot(), and computes the differences on a
 * worker thread. Calls `on_done`, during which they are valid, or else responds with an error. */
void rights_preview(struct api_call *call, const struct control_statement *statement,
                    const struct db_value *values,
                    void (*on_done)(struct api_call *call, const struct rights_diff *diff));

/* Appends the members that RIGHTS_PREVIEW describes, without the braces of their object. */
void rights_preview_append(struct buffer *out, const struct rights_diff *diff);

#endif
