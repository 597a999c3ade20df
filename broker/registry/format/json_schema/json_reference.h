/* Where a $ref leads: to a place in the same text, to an import, or to a schema with an id. */
#ifndef PGCURSUS_REGISTRY_FORMAT_JSON_SCHEMA_JSON_REFERENCE_H
#define PGCURSUS_REGISTRY_FORMAT_JSON_SCHEMA_JSON_REFERENCE_H

#include <json-c/json.h>

#include "registry/format/schema_private.h"

enum json_draft { JSON_DRAFT_4, JSON_DRAFT_6, JSON_DRAFT_7, JSON_DRAFT_2019, JSON_DRAFT_2020 };

/* A schema with a URI of its own, to which the references in it are relative. */
struct json_resource {
  struct slice uri;
  struct json_object *root;
  enum json_draft draft;
};

struct json_place {
  struct json_object *value;
  const struct json_resource *resource; /* around it, or begun by it */
};

struct json_library {
  struct schema *schema;
  const struct schema_source *source;
  struct json_address *addresses; /* by URI, or by URI, # and anchor */
};

/* Parses the text itself. False, after schema_refuse(): it is no JSON. */
bool json_library_open(struct json_library *library, struct schema *schema,
                       const struct schema_source *source, struct json_place *top);
void json_library_close(struct json_library *library);

/* A member or element of a place. */
struct json_place json_step(const struct json_library *library, struct json_place place,
                            struct json_object *value);

/* False, after schema_refuse(): nowhere. */
bool json_resolve(struct json_library *library, struct json_place from, struct slice reference,
                  struct json_place *found);

#endif
