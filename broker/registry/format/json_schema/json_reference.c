#include "registry/format/json_schema/json_reference.h"

#include <ctype.h>
#include <stdlib.h>
#include <uthash.h>

#include "base/text.h"
#include "registry/format/json_text.h"

/* Far above the number of IDs and anchors in a real schema. */
#define MAX_ADDRESSES 10000

struct json_address {
  struct json_location location;
  UT_hash_handle hh;
};

static struct slice text_before(struct slice text, char border) {
  const uint8_t *end = text.length ? memchr(text.data, border, text.length) : NULL;
  return end ? slice_of(text.data, (size_t)(end - text.data)) : text;
}

static bool starts_with(struct slice text, const char *start) {
  size_t length = strlen(start);
  return text.length >= length && memcmp(text.data, start, length) == 0;
}

/* Resolves a relative URI (the subset of RFC 3986, section 5.2, that schemas use). */
static struct slice join_uri(struct arena *arena, struct slice base, struct slice reference) {
  bool has_scheme = text_before(reference, ':').length < text_before(reference, '/').length;
  if (has_scheme) return reference;
  size_t start = base.length;
  if (starts_with(reference, "/")) {
    const uint8_t *host = base.length ? memmem(base.data, base.length, "://", 3) : NULL;
    start = host ? (size_t)(host + 3 - base.data) : 0;
    start += text_before(slice_skip(base, start), '/').length;
  } else {
    while (start && base.data[start - 1] != '/') start--;
  }
  while (starts_with(reference, "./") || starts_with(reference, "../")) {
    bool is_up = reference.data[1] == '.';
    reference = slice_skip(reference, is_up ? 3 : 2);
    for (start -= is_up && start; is_up && start && base.data[start - 1] != '/';) start--;
  }
  return slice_text(arena_format(arena, "%.*s%.*s", SLICE_PRINT(slice_of(base.data, start)),
                                 SLICE_PRINT(reference)));
}

static struct json_address *find_address(const struct json_library *library, struct slice uri) {
  struct json_address *address = NULL;
  if (uri.length) HASH_FIND(hh, library->addresses, uri.data, uri.length, address);
  return address;
}

/* The first definition of a URI wins. */
static void add_address(struct json_library *library, struct slice uri,
                        struct json_location location) {
  if (uri.length == 0 || find_address(library, uri) ||
      HASH_COUNT(library->addresses) >= MAX_ADDRESSES)
    return;
  struct json_address *address = arena_allocate_zeroed(&library->schema->arena, sizeof *address);
  address->location = location;
  HASH_ADD_KEYPTR(hh, library->addresses, uri.data, uri.length, address);
}

static struct slice id_of(struct json_object *value, enum json_draft draft) {
  struct slice id = json_string_of(json_member(value, draft == JSON_DRAFT_4 ? "id" : "$id"));
  return starts_with(id, "#") ? id : text_before(id, '#');
}

/* Indexes every ID and anchor in a subtree. */
static void add_addresses(struct json_library *library, struct json_location location) {
  static const char *const anchors[] = {"$anchor", "$dynamicAnchor"};
  struct arena *arena = &library->schema->arena;
  if (arena_is_full(arena)) return;
  struct slice uri = location.resource->uri, id = id_of(location.value, location.resource->draft);
  if (json_object_is_type(location.value, json_type_array)) {
    for (size_t i = 0; i < json_object_array_length(location.value); i++)
      add_addresses(library, (struct json_location){json_object_array_get_idx(location.value, i),
                                                    location.resource});
    return;
  }
  if (!json_object_is_type(location.value, json_type_object)) return;
  if (starts_with(id, "#")) {
    add_address(library,
                slice_text(arena_format(arena, "%.*s%.*s", SLICE_PRINT(uri), SLICE_PRINT(id))),
                location);
  } else if (id.length && location.value != location.resource->root) {
    struct json_resource *resource = arena_allocate(arena, sizeof *resource);
    *resource =
        (struct json_resource){join_uri(arena, uri, id), location.value, location.resource->draft};
    location.resource = resource;
    add_address(library, resource->uri, location);
  }
  if (json_member(location.value, "$dynamicAnchor") ||
      json_member(location.value, "$recursiveAnchor"))
    library->dynamic_anchors++;
  for (size_t i = 0; i < 2; i++) {
    struct slice anchor = json_string_of(json_member(location.value, anchors[i]));
    if (anchor.length)
      add_address(library,
                  slice_text(arena_format(arena, "%.*s#%.*s", SLICE_PRINT(location.resource->uri),
                                          SLICE_PRINT(anchor))),
                  location);
  }
  json_object_object_foreach(location.value, name, value) {
    (void)name;
    add_addresses(library, (struct json_location){value, location.resource});
  }
}

static enum json_draft draft_of(struct json_object *value, enum json_draft default_draft) {
  static const struct {
    const char *part;
    enum json_draft draft;
  } drafts[] = {{"draft-04", JSON_DRAFT_4},
                {"draft-06", JSON_DRAFT_6},
                {"draft-07", JSON_DRAFT_7},
                {"2019-09", JSON_DRAFT_2019},
                {"2020-12", JSON_DRAFT_2020}};
  struct slice uri = json_string_of(json_member(value, "$schema"));
  for (size_t i = 0; uri.length && i < sizeof drafts / sizeof *drafts; i++)
    if (memmem(uri.data, uri.length, drafts[i].part, strlen(drafts[i].part)))
      return drafts[i].draft;
  return default_draft;
}

/* Indexes a document under both `uri` and its own ID. */
static struct json_location add_text(struct json_library *library, struct json_object *value,
                                     struct slice uri, enum json_draft default_draft) {
  struct arena *arena = &library->schema->arena;
  struct json_resource *resource = arena_allocate(arena, sizeof *resource);
  *resource = (struct json_resource){uri, value, draft_of(value, default_draft)};
  struct slice id = id_of(value, resource->draft);
  struct json_location location = {value, resource};
  add_address(library, uri, location);
  if (id.length && !starts_with(id, "#")) resource->uri = join_uri(arena, uri, id);
  add_address(library, resource->uri, location);
  add_addresses(library, location);
  return location;
}

bool json_library_open(struct json_library *library, struct schema *schema,
                       const struct schema_source *source, struct json_location *top) {
  *library = (struct json_library){.schema = schema, .source = source};
  struct json_object *value = json_parse_exact(schema, source, source->text);
  if (value) *top = add_text(library, value, slice_of(NULL, 0), JSON_DRAFT_7);
  return value != NULL;
}

void json_library_close(struct json_library *library) {
  HASH_CLEAR(hh, library->addresses);
}

struct json_location json_step(const struct json_library *library, struct json_location location,
                               struct json_object *value) {
  struct slice id = id_of(value, location.resource->draft);
  location.value = value;
  if (id.length == 0 || starts_with(id, "#") || arena_is_full(&library->schema->arena))
    return location;
  struct slice uri = join_uri(&library->schema->arena, location.resource->uri, id);
  const struct json_address *address = find_address(library, uri);
  return address && address->location.value == value ? address->location : location;
}

/* An import's name matches either the reference as written or its resolved URI. */
static bool load_import(struct json_library *library, struct slice reference, struct slice uri,
                        enum json_draft default_draft, struct json_location *location) {
  const struct schema_source *source = library->source;
  for (size_t i = 0; i < source->import_count; i++) {
    const struct schema_import *import = &source->imports[i];
    struct slice name =
        starts_with(import->name, "./") ? slice_skip(import->name, 2) : import->name;
    struct slice wanted = starts_with(reference, "./") ? slice_skip(reference, 2) : reference;
    if (!slice_equals(name, wanted) && !slice_equals(import->name, uri)) continue;
    struct json_object *value = json_parse_exact(library->schema, source, import->text);
    if (!value) return schema_import_error(source, import->name);
    *location = add_text(library, value, uri, default_draft);
    return true;
  }
  return schema_error(source, "the $ref \"%.*s\" matches no schema or reference",
                      SLICE_PRINT(reference));
}

/* Unescapes a JSON Pointer token (RFC 6901, and RFC 3986 for percent-encoding). */
static char *decode_part(struct arena *arena, struct slice part) {
  char *name = arena_copy_text(arena, part), *end = name;
  for (const char *at = name; *at; at++) {
    unsigned byte = (unsigned char)*at;
    if (*at == '%' && isxdigit((unsigned char)at[1]) && isxdigit((unsigned char)at[2])) {
      char digits[] = {at[1], at[2], 0};
      byte = (unsigned)strtoul(digits, NULL, 16);
      at += 2;
    }
    *end++ = (char)byte;
  }
  *end = 0;
  end = name;
  for (const char *at = name; *at; at++) {
    bool is_escaped = *at == '~' && (at[1] == '0' || at[1] == '1');
    *end++ = is_escaped ? (at[1] == '0' ? '~' : '/') : *at;
    at += is_escaped;
  }
  *end = 0;
  return name;
}

/* Treats `definitions` and `$defs` as synonyms, because schemas are ported between drafts. */
static struct json_object *find_part(struct json_object *value, const char *name) {
  if (json_object_is_type(value, json_type_array)) {
    char *end;
    unsigned long location = strtoul(name, &end, 10);
    return *name && !*end && location < json_object_array_length(value)
               ? json_object_array_get_idx(value, location)
               : NULL;
  }
  struct json_object *found = json_member(value, name);
  if (!found && strcmp(name, "$defs") == 0) found = json_member(value, "definitions");
  if (!found && strcmp(name, "definitions") == 0) found = json_member(value, "$defs");
  return found;
}

static bool follow_pointer(const struct json_library *library, struct slice pointer,
                           struct json_location *location) {
  struct slice part;
  pointer = slice_skip(pointer, 1);
  while (location->value && text_take_item(&pointer, '/', &part))
    *location = json_step(library, *location,
                          find_part(location->value, decode_part(&library->schema->arena, part)));
  return location->value != NULL;
}

bool json_resolve(struct json_library *library, struct json_location from, struct slice reference,
                  struct json_location *found) {
  struct arena *arena = &library->schema->arena;
  struct slice path = text_before(reference, '#');
  struct slice fragment = slice_skip(reference, path.length + (path.length < reference.length));
  struct slice uri = path.length ? join_uri(arena, from.resource->uri, path) : from.resource->uri;
  const struct json_address *address = path.length ? find_address(library, uri) : NULL;
  *found = address ? address->location : (struct json_location){from.resource->root, from.resource};
  if (path.length && !address && !load_import(library, path, uri, from.resource->draft, found))
    return false;
  if (fragment.length == 0) return true;
  if (starts_with(fragment, "/")) {
    if (follow_pointer(library, fragment, found)) return true;
  } else {
    struct slice anchor = slice_text(
        arena_format(arena, "%.*s#%.*s", SLICE_PRINT(found->resource->uri), SLICE_PRINT(fragment)));
    address = find_address(library, anchor);
    if (address) *found = address->location;
    if (address) return true;
  }
  return schema_error(library->source, "the $ref \"%.*s\" cannot be resolved",
                      SLICE_PRINT(reference));
}
