/* Regular expressions, as patternProperties have them. Whatever they are, a match ends soon. */
#ifndef PGCURSUS_REGISTRY_FORMAT_JSON_SCHEMA_JSON_PATTERN_H
#define PGCURSUS_REGISTRY_FORMAT_JSON_SCHEMA_JSON_PATTERN_H

#include <stdbool.h>

#include "base/arena.h"
#include "base/slice.h"

struct json_pattern;

/* In the arena. NULL: it is none. */
struct json_pattern *json_pattern_parse(struct arena *arena, struct slice text);

/* Anywhere in the text. False also when finding out would take too long. */
bool json_pattern_matches(const struct json_pattern *pattern, struct slice text);

#endif
