#include "admin/acl_entries.h"

#include "auth/operations.h"
#include "base/subnet.h"

#include "db/control.h"
#include "group/classic_group.h"
#include "server/rows.h"

static CONTROL_STATEMENT(listed_acls,
                         .base.sql =
                             "SELECT resource_type, resource_name, pattern_type, principal, host, "
                             "operation, permission FROM pgcursus.list_acl_entries()",
                         .is_read_only = true);
static CONTROL_STATEMENT(
    add_acls, .base.sql = "SELECT pgcursus_internal.add_acl_entries($1, $2, $3, $4, $5, $6, $7)",
    .base.types = {DB_TEXT_ARRAY, DB_TEXT_ARRAY, DB_TEXT_ARRAY, DB_TEXT_ARRAY, DB_TEXT_ARRAY,
                   DB_TEXT_ARRAY, DB_TEXT_ARRAY},
    .is_repeatable = true, .audit = {"create_acl", "acl", 0});
static CONTROL_STATEMENT(remove_acls,
                         .base.sql =
                             "SELECT count(*) FROM pgcursus_internal.remove_acl_entries("
                             "$1, $2, $3, $4, $5, $6, $7)",
                         .base.types = {DB_TEXT_ARRAY, DB_TEXT_ARRAY, DB_TEXT_ARRAY, DB_TEXT_ARRAY,
                                        DB_TEXT_ARRAY, DB_TEXT_ARRAY, DB_TEXT_ARRAY},
                         .is_repeatable = true, .audit = {"delete_acl", "acl", 0});

/* ------------------------------------------------------------------ codes and names */

static const char *const pattern_words[] = {"literal", "prefixed"};
static const char *const permission_words[] = {"deny", "allow"};

static const struct acl_words {
  const char *const *words;
  int count;
} word_lists[ACL_PARTS] = {
    [ACL_PART_RESOURCE] = {acl_resource_words, ACL_RESOURCES},
    [ACL_PART_PATTERN] = {pattern_words, 2},
    [ACL_PART_OPERATION] = {acl_operation_words, ACL_OPERATIONS},
    [ACL_PART_PERMISSION] = {permission_words, 2},
};

static const char *const part_names[ACL_PARTS] = {[ACL_PART_RESOURCE] = "resource type",
                                                  [ACL_PART_NAME] = "resource name",
                                                  [ACL_PART_PATTERN] = "pattern type",
                                                  [ACL_PART_PRINCIPAL] = "principal",
                                                  [ACL_PART_HOST] = "host",
                                                  [ACL_PART_OPERATION] = "operation",
                                                  [ACL_PART_PERMISSION] = "permission type"};

/* Codes for entries that arrive as names. 0 remains the unknown value. */
static const struct acl_numbers own_numbers = {.any = -1, .first = {1, 1, 1, 1, 1, 1, 1}};

static int count_words(const struct acl_numbers *numbers, enum acl_part part) {
  return numbers->count[part] ? numbers->count[part] : word_lists[part].count;
}

static int8_t number_of(const struct acl_numbers *numbers, const struct acl_entry *entry,
                        enum acl_part part) {
  const struct acl_words *list = &word_lists[part];
  int index = 0;
  struct slice word = entry->parts[part];
  while (index < list->count && !slice_equals_text(word, list->words[index])) index++;
  return index < count_words(numbers, part) ? (int8_t)(numbers->first[part] + index) : 0;
}

struct acl_message acl_entry_show(const struct acl_numbers *numbers,
                                  const struct acl_entry *entry) {
  return (struct acl_message){
      .resource = number_of(numbers, entry, ACL_PART_RESOURCE),
      .name = entry->parts[ACL_PART_NAME],
      .pattern = number_of(numbers, entry, ACL_PART_PATTERN),
      .principal = entry->parts[ACL_PART_PRINCIPAL],
      .host = entry->parts[ACL_PART_HOST],
      .operation = number_of(numbers, entry, ACL_PART_OPERATION),
      .permission = number_of(numbers, entry, ACL_PART_PERMISSION),
  };
}

const char *acl_entry_check_words(struct arena *arena, const struct acl_entry *entry) {
  for (enum acl_part part = 0; part < ACL_PARTS; part++) {
    const struct acl_words *list = &word_lists[part];
    if (!list->words || !entry->parts[part].data || number_of(&own_numbers, entry, part)) continue;
    const char *expected = list->words[0];
    for (int i = 1; i < list->count; i++) {
      expected = arena_format(arena, "%s%s%s", expected, i + 1 < list->count ? ", " : " or ",
                              list->words[i]);
    }
    return arena_format(arena, "invalid ACL %s \"%.*s\": expected %s", part_names[part],
                        SLICE_PRINT(entry->parts[part]), expected);
  }
  return NULL;
}

/* The message's numeric code for an enumerated part. */
static int code_of(const struct acl_message *message, enum acl_part part) {
  const int8_t codes[ACL_PARTS] = {[ACL_PART_RESOURCE] = message->resource,
                                   [ACL_PART_PATTERN] = message->pattern,
                                   [ACL_PART_OPERATION] = message->operation,
                                   [ACL_PART_PERMISSION] = message->permission};
  return codes[part];
}

/* Returns false if a code is neither a known value nor "any". An unknown code and "any" both leave
 * the part with NULL data. */
static bool read_parts(const struct acl_numbers *numbers, const struct acl_message *message,
                       struct slice parts[ACL_PARTS]) {
  parts[ACL_PART_NAME] = message->name;
  parts[ACL_PART_PRINCIPAL] = message->principal;
  parts[ACL_PART_HOST] = message->host;
  bool is_known = true;
  for (enum acl_part part = 0; part < ACL_PARTS; part++) {
    const struct acl_words *list = &word_lists[part];
    if (list->words == NULL) continue;
    int index = code_of(message, part) - numbers->first[part];
    bool is_word = index >= 0 && index < count_words(numbers, part);
    parts[part] = is_word ? slice_text(list->words[index]) : slice_of(NULL, 0);
    is_known = is_known && (is_word || code_of(message, part) == numbers->any);
  }
  return is_known;
}

/* ------------------------------------------------------------------ filtering */

bool acl_filter_read(struct acl_filter *filter, const struct acl_numbers *numbers,
                     const struct acl_message *message) {
  return read_parts(numbers, message, filter->parts);
}

static bool matches_part(const struct acl_filter *filter, enum acl_part part, struct slice text) {
  struct slice wanted = filter->parts[part];
  if (wanted.data == NULL || slice_equals(wanted, text)) return true;
  return filter->ignores_case && slice_equals_ignoring_case(wanted, text);
}

static bool matches_name(const struct acl_filter *filter, const struct acl_entry *entry) {
  struct slice name = entry->parts[ACL_PART_NAME];
  if (matches_part(filter, ACL_PART_NAME, name)) return true;
  if (!filter->is_of_resource) return false;
  return slice_equals_text(entry->parts[ACL_PART_PATTERN], "literal")
             ? slice_equals_text(name, "*")
             : slice_starts_with(filter->parts[ACL_PART_NAME], name);
}

bool acl_filter_matches(const struct acl_filter *filter, const struct acl_entry *entry) {
  for (enum acl_part part = 0; part < ACL_PARTS; part++) {
    if (part != ACL_PART_NAME && !matches_part(filter, part, entry->parts[part])) {
      return false;
    }
  }
  return matches_name(filter, entry);
}

void acl_entries_list(struct request *request, request_callback on_done) {
  request_query(request, &listed_acls, NULL, on_done);
}

struct acl_entries acl_entries_listed(struct request *request,
                                      const struct control_result *result) {
  struct acl_entries list;
  if (!ROWS_ALLOCATE(request, list, result->rows)) return list;
  for (size_t i = 0; i < list.count; i++) {
    for (int part = 0; part < ACL_PARTS; part++) {
      list.items[i].parts[part] = db_get_bytes(result->rows, (int)i, part);
    }
  }
  return list;
}

/* ------------------------------------------------------------------ creating and deleting */

struct acl_change *acl_change_begin(struct request *request) {
  struct acl_change *change = arena_allocate_zeroed(&request->arena, sizeof *change);
  change->request = request;
  for (int part = 0; part < ACL_PARTS; part++) db_array_begin(&change->parts[part], DB_TEXT);
  return change;
}

/* Returns NULL, or the error message for a field of a new entry. */
static const char *check_part(struct arena *arena, const struct acl_message *message,
                              enum acl_part part, struct slice value) {
  if (value.length == 0 && word_lists[part].words) {
    return arena_format(arena, "invalid ACL %s %d: expected a specific, supported value",
                        part_names[part], code_of(message, part));
  }
  if (value.length == 0) return arena_format(arena, "ACL %s must not be empty", part_names[part]);
  size_t max_length = ACL_MAX_NAME_LENGTH; /* the limits of the table acl_entries */
  if (part == ACL_PART_PRINCIPAL) max_length = 500;
  if (part == ACL_PART_HOST) max_length = 100;
  if (!classic_name_is_valid(value) || value.length > max_length) {
    return arena_format(arena,
                        "invalid ACL %s of %zu bytes: expected UTF-8 text of at most %zu bytes",
                        part_names[part], value.length, max_length);
  }
  return NULL;
}

static const char *check_host(struct arena *arena, struct slice host) {
  struct subnet range;
  if (slice_equals_text(host, "*") || subnet_parse_leniently(host, &range)) return NULL;
  return arena_format(
      arena, "invalid ACL host \"%.*s\": expected *, an address or a range such as 10.0.0.0/8",
      SLICE_PRINT(host));
}

/* Rejects a pattern or a list in place of a topic's name. A subject may have any name. */
static const char *check_topic_name(struct arena *arena, struct slice name) {
  if (name.length == 0 || slice_equals_text(name, "*") ||
      slice_starts_with(name, slice_text(resource_namings[ON_SUBJECT].prefix)) ||
      !(memchr(name.data, '*', name.length) || memchr(name.data, ',', name.length))) {
    return NULL;
  }
  return arena_format(arena,
                      "invalid ACL resource name \"%.*s\": expected *, or one topic or prefix. "
                      "For a prefix, omit the * and make the entry prefixed",
                      SLICE_PRINT(name));
}

const char *acl_change_add(struct acl_change *change, const struct acl_numbers *numbers,
                           const struct acl_message *message) {
  struct arena *arena = &change->request->arena;
  struct slice parts[ACL_PARTS];
  read_parts(numbers, message, parts); /* an unknown code leaves its part empty */
  for (enum acl_part part = 0; part < ACL_PARTS; part++) {
    const char *error = check_part(arena, message, part, parts[part]);
    if (error) return error;
  }
  if (message->principal.length <= 5 ||
      !slice_starts_with(message->principal, slice_text("User:"))) {
    return arena_format(arena, "invalid ACL principal \"%.*s\": expected the form User:NAME",
                        SLICE_PRINT(message->principal));
  }
  if (memchr(message->host.data, '/', message->host.length)) {
    const char *error = check_host(arena, message->host);
    if (error) return error;
  }
  if (slice_equals_text(parts[ACL_PART_RESOURCE], "cluster") &&
      !slice_equals_text(message->name, "kafka-cluster")) {
    return arena_format(
        arena, "invalid ACL resource name \"%.*s\": the cluster must be named kafka-cluster",
        SLICE_PRINT(message->name));
  }
  for (int part = 0; part < ACL_PARTS; part++) {
    db_array_add_bytes(&change->parts[part], parts[part]);
  }
  return NULL;
}

const char *acl_change_add_named(struct acl_change *change, const struct acl_entry *entry) {
  const struct acl_message message = acl_entry_show(&own_numbers, entry);
  struct arena *arena = &change->request->arena;
  const char *problem = acl_entry_check_words(arena, entry);
  if (!problem) problem = check_host(arena, entry->parts[ACL_PART_HOST]);
  if (!problem && slice_equals_text(entry->parts[ACL_PART_RESOURCE], "topic")) {
    problem = check_topic_name(arena, entry->parts[ACL_PART_NAME]);
  }
  if (!problem && slice_equals_text(entry->parts[ACL_PART_NAME], "*") &&
      slice_equals_text(entry->parts[ACL_PART_PATTERN], "prefixed")) {
    problem = "invalid ACL prefix \"*\": for any name, make the entry literal";
  }
  return problem ? problem : acl_change_add(change, &own_numbers, &message);
}

void acl_change_add_entry(struct acl_change *change, const struct acl_entry *entry) {
  for (int part = 0; part < ACL_PARTS; part++) {
    db_array_add_bytes(&change->parts[part], entry->parts[part]);
  }
}

void acl_change_discard(struct acl_change *change) {
  for (int part = 0; part < ACL_PARTS; part++) db_array_release(&change->parts[part]);
}

static void change_end(struct acl_change *change) {
  change->on_done(change->request, &(struct control_result){.status = CONTROL_OK});
}

static void change_on_known(struct table_wait *wait) {
  change_end(container_of(wait, struct acl_change, wait));
}

static void change_on_stored(struct request *request, const struct control_result *result) {
  struct acl_change *change = request->state;
  if (result->status != CONTROL_OK) {
    change->on_done(request, result);
    return;
  }
  if (!change->removes) change->added_count = db_get_int8(result->rows, 0, 0);
  change->wait.on_done = change_on_known;
  acls_wait_until_read(request->front_end->services.acls, &change->wait);
}

void acl_change_store(struct acl_change *change, bool removes,
                      void (*on_done)(struct request *, const struct control_result *)) {
  struct request *request = change->request;
  bool is_empty = change->parts[0].count == 0;
  struct db_value values[ACL_PARTS];
  for (int part = 0; part < ACL_PARTS; part++) {
    values[part] = db_text(db_array_keep(&change->parts[part], &request->arena));
  }
  change->removes = removes;
  change->on_done = on_done;
  request->state = change;
  if (is_empty) {
    change_end(change);
  } else {
    request_query(request, removes ? &remove_acls : &add_acls, values, change_on_stored);
  }
}
