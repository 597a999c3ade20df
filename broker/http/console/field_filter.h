/* The record filter `field`. console/assets/sql.js translates the same rules to SQL/JSON paths. */
#ifndef PGCURSUS_HTTP_CONSOLE_FIELD_FILTER_H
#define PGCURSUS_HTTP_CONSOLE_FIELD_FILTER_H

#include "base/slice.h"

/* `condition` is PATH, or PATH OPERATOR VALUE; see docs/operations/console.md. `json` is a valid
 * value without surrounding white space. */
bool field_filter_matches(struct slice condition, struct slice json);

#endif
