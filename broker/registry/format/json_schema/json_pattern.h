/* Regular expressions for patternProperties, with bounded matching time. */
#ifndef PGCURSUS_REGISTRY_FORMAT_JSON_SCHEMA_JSON_PATTERN_H
#define PGCURSUS_REGISTRY_FORMAT_JSON_SCHEMA_JSON_PATTERN_H

#include <stdbool.h>

#include "base/arena.h"
#include "base/slice.h"

struct json_pattern;

/* Compiles into the arena. Returns NULL for an invalid pattern. */
struct json_pattern *json_pattern_parse(struct arena *arena, struct slice text);

/* Unanchored match. Also returns false if the match limit is reached. */
bool json_pattern_matches(const struct json_pattern *pattern, struct slice text);

#endif
