/* Helpers for JSON responses. Per-partition entries are written directly as text, since building a
 * tree of them would block the event loop. */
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

/* Converts a comma-separated list to an array of strings, which can only be serialized. It is kept
 * as text, because an object for each short name would take fifty times the size of the list. */
struct json_object *json_list_of_csv(struct slice csv);

/* Responds with the value, and frees it. */
void json_reply(struct call *call, struct json_object *value);

/* Serializes the value, and frees it. */
void json_append(struct buffer *out, struct json_object *value);

/* Like json_append() for an object, but omits the closing brace so that the caller can append
 * members. */
void json_append_open(struct buffer *out, struct json_object *object);

#endif
