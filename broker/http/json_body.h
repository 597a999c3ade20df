/* Parses the JSON body of an HTTP request within a bound on memory. json-c needs several hundred
 * bytes for an empty object, so the text is measured before a tree is built. Both functions are
 * thread-safe, and return NULL or a static sentence that explains the rejection. */
#ifndef PGCURSUS_HTTP_JSON_BODY_H
#define PGCURSUS_HTTP_JSON_BODY_H

#include <stddef.h>

#include "base/slice.h"

struct json_object;

/* Checks the limits in one pass, without allocating. Sets `*bytes` to an upper bound on the memory
 * that json_body_parse() needs. */
const char *json_body_measure(struct slice text, size_t *bytes) __attribute__((warn_unused_result));

/* Parses an object that passes json_body_measure(), is UTF-8 and contains no NUL, which PostgreSQL
 * cannot store. The caller releases `*object`, which is NULL on failure. */
const char *json_body_parse(struct slice text, struct json_object **object)
    __attribute__((warn_unused_result));

#endif
