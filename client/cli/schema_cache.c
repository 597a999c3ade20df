/* See schema_cache.h. */
#include "schema_cache.h"

#include <stdlib.h>
#include <string.h>

#include "api_client.h"
#include "base/memory.h"
#include "log/record_headers.h"

static void parse_response(struct json_object *response, struct cached_schema *schema) {
  struct json_object *list = api_member(response, "imports");
  size_t count = api_length(list);
  struct schema_import *imports = memory_allocate(array_bytes(count + 1, sizeof *imports));
  for (size_t i = 0; i < count; i++) {
    struct json_object *import = json_object_array_get_idx(list, i);
    imports[i] = (struct schema_import){slice_text(api_string(import, "name")),
                                        slice_text(api_string(import, "schema"))};
  }
  char problem[PAYLOAD_PROBLEM_SIZE - 40] = "its type is unknown";
  enum schema_type type;
  schema->id = (int32_t)api_integer(response, "id");
  if (schema_type_find(slice_text(api_string(response, "type")), &type)) {
    schema->parsed = schema_parse(type, slice_text(api_string(response, "schema")), imports, count,
                                  problem, sizeof problem);
  }
  if (schema->parsed == NULL) {
    snprintf(schema->problem, sizeof schema->problem, "schema %d cannot be parsed: %s", schema->id,
             problem);
  }
  free(imports);
}

/* A schema that is missing, forbidden or invalid only sets `problem`. */
static int fetch(struct cli *cli, const char *name, struct cached_schema *schema) {
  struct json_object *response;
  int http_status;
  *schema = (struct cached_schema){0};
  snprintf(schema->name, sizeof schema->name, "%s", name);
  int status = api_try(cli, "GET /schemas/{id}", API_FIELDS({"id", name}), &response, &http_status);
  if (status != EXIT_DONE) return status;
  if (http_status == 403) {
    snprintf(schema->problem, sizeof schema->problem, "not authorized to read schema %s", name);
  } else if (http_status == 404) {
    snprintf(schema->problem, sizeof schema->problem, "schema %s does not exist", name);
  } else if (http_status >= 400) {
    status = api_report(cli, response, http_status);
  } else {
    parse_response(response, schema);
  }
  json_object_put(response);
  return status;
}

int schema_fetch_for_writing(struct cli *cli, const char *id_or_subject,
                             struct cached_schema *schema) {
  struct json_object *latest = NULL;
  const char *id = id_or_subject;
  int status = EXIT_DONE;
  if (id[strspn(id, "0123456789")] != '\0') {
    status = api_request(cli, "GET /subjects/{subject}/versions/latest",
                         API_FIELDS({"subject", id_or_subject}), &latest);
    if (status != EXIT_DONE) return status;
    id = api_string(latest, "id");
  }
  status = fetch(cli, id, schema);
  json_object_put(latest);
  if (status != EXIT_DONE || schema->parsed) return status;
  (void)cli_error("%s. List the schemas with: pgcursus schema list", schema->problem);
  return EXIT_REJECTED;
}

/* ---- decoding -------------------------------------------------------------------------------- */

void schema_cache_release(struct schema_cache *cache) {
  for (size_t i = 0; i < cache->count; i++) schema_free(cache->items[i].parsed);
  free(cache->items);
  *cache = (struct schema_cache){.cli = cache->cli};
}

static int find(struct schema_cache *cache, const struct payload *payload,
                struct cached_schema **schema) {
  char number[16];
  snprintf(number, sizeof number, "%d", payload->schema_id);
  const char *name = payload->schema_id ? number : payload->guid;
  for (size_t i = 0; i < cache->count; i++) {
    *schema = &cache->items[i];
    if (strcmp((*schema)->name, name) == 0) return EXIT_DONE;
  }
  if (cache->count == SCHEMA_CACHE_SIZE || cache->bytes > 4 * SCHEMA_MAX_MEMORY) {
    schema_cache_release(cache);
  }
  if (!cache->items) cache->items = memory_allocate(SCHEMA_CACHE_SIZE * sizeof *cache->items);
  *schema = &cache->items[cache->count];
  int status = fetch(cache->cli, name, *schema);
  if (status == EXIT_DONE) cache->count++;
  if ((*schema)->parsed) cache->bytes += schema_memory((*schema)->parsed);
  return status;
}

static int decode(struct schema_cache *cache, struct slice bytes, struct slice header,
                  struct decoded_value *value) {
  struct payload payload;
  struct cached_schema *schema;
  buffer_cut(&value->json, 0);
  *value->problem = '\0';
  if (!payload_open(bytes, header, &payload)) return EXIT_DONE;
  int status = find(cache, &payload, &schema);
  if (status != EXIT_DONE) return status;
  value->schema_id = schema->id;
  if (schema->parsed) {
    (void)!payload_decode(schema->parsed, &payload, &value->json, value->problem);
  } else {
    memcpy(value->problem, schema->problem, sizeof value->problem);
  }
  return EXIT_DONE;
}

int schema_cache_decode(struct schema_cache *cache, const struct pgcursus_record *record,
                        struct decoded_record *decoded) {
  struct slice headers = slice_of(record->headers.data, record->headers.length);
  /* A Protobuf message without fields is empty if its schema is in a header. */
  struct slice payload = record->payload.length
                             ? slice_of(record->payload.data, record->payload.length)
                             : slice_text(record->is_tombstone ? NULL : "");
  int status =
      decode(cache, slice_of(record->key.length ? record->key.data : NULL, record->key.length),
             record_header_find(headers, PAYLOAD_KEY_HEADER), &decoded->key);
  if (status != EXIT_DONE) return status;
  return decode(cache, payload, record_header_find(headers, PAYLOAD_VALUE_HEADER),
                &decoded->payload);
}
