/* The exact values of JSON numbers. JSON Schema compares numbers by their mathematical value, so 1,
 * 1.0 and 1e0 are equal, and it limits neither their size nor their precision (JSON Schema Core
 * 2020-12, sections 4.2.1 and 4.2.2). The numbers come from json_parse_exact(). */
#ifndef PGCURSUS_REGISTRY_FORMAT_JSON_NUMBER_H
#define PGCURSUS_REGISTRY_FORMAT_JSON_NUMBER_H

#include <json-c/json.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"

/* The characters of a number. It bounds the work of each function below. */
#define JSON_NUMBER_MAX_LENGTH 1000

bool json_is_number(struct json_object *value);

/* Whether the value is a number without a fractional part. */
bool json_is_integer(struct json_object *value);

/* Returns -1, 0 or 1. */
int json_number_compare(struct json_object *a, struct json_object *b);

/* The same for the valid texts of two numbers. */
int json_number_compare_texts(struct slice a, struct slice b);

/* `factor` must not be 0. */
bool json_number_is_multiple(struct json_object *number, uint64_t factor);

/* Appends a JSON number whose text is the same for all equal numbers. */
void json_number_write(struct buffer *out, struct json_object *number);

#endif
