/* Helpers for answers that are JSON. Those with an entry a partition write these entries as text,
 * since a tree of all of them would hold the loop. */
#ifndef PGCURSUS_PROTOCOL_CRS2_JSON_H
#define PGCURSUS_PROTOCOL_CRS2_JSON_H

#include <json-c/json.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/slice.h"

struct call;

void json_add_text(struct json_object *object, const char *name, const char *text);
void json_add_slice(struct json_object *object, const char *name, struct slice text);
void json_add_number(struct json_object *object, const char *name, int64_t number);

/* An array of the texts between commas. */
struct json_object *json_list_of_csv(struct slice csv);

/* Answers a call with a value, and frees the value. */
void json_reply(struct call *call, struct json_object *value);

/* Appends a value's text, and frees the value. */
void json_append(struct buffer *out, struct json_object *value);

/* The same with an object to which members are then added as text; the caller closes it. */
void json_append_open(struct buffer *out, struct json_object *object);

#endif
