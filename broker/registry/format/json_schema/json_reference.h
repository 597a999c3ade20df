/* Resolves a $ref to a location in the same document, to an import, or to a schema with an $id. */
#ifndef PGCURSUS_REGISTRY_FORMAT_JSON_SCHEMA_JSON_REFERENCE_H
#define PGCURSUS_REGISTRY_FORMAT_JSON_SCHEMA_JSON_REFERENCE_H

#include <json-c/json.h>

#include "registry/format/schema_private.h"

enum json_draft { JSON_DRAFT_4, JSON_DRAFT_6, JSON_DRAFT_7, JSON_DRAFT_2019, JSON_DRAFT_2020 };

/* A schema with its own base URI. */
struct json_resource {
  struct slice uri;
  struct json_object *root;
  enum json_draft draft;
};

struct json_location {
  struct json_object *value;
  const struct json_resource *resource; /* the enclosing resource, or its own */
};

struct json_library {
  struct schema *schema;
  const struct schema_source *source;
  struct json_address *addresses; /* keyed by URI or URI#anchor */
  unsigned dynamic_anchors;       /* the number of $dynamicAnchor and $recursiveAnchor keywords */
};

/* Parses the main document. Records an error and returns false if it is not JSON. */
bool json_library_open(struct json_library *library, struct schema *schema,
                       const struct schema_source *source, struct json_location *top);
void json_library_close(struct json_library *library);

/* Descends to a member or element, entering its resource if it has an $id. */
struct json_location json_step(const struct json_library *library, struct json_location location,
                               struct json_object *value);

/* Records an error and returns false if the reference cannot be resolved. */
bool json_resolve(struct json_library *library, struct json_location from, struct slice reference,
                  struct json_location *found);

#endif
