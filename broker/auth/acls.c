#include "auth/acls.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>
#include <utlist.h>

#include "base/memory.h"
#include "base/report.h"
#include "base/subnet.h"

/* Always returns a row; its resource type is NULL if there are no entries. */
static CONTROL_STATEMENT(acl_entries,
                         .base.sql =
                             "SELECT resource_type, resource_name, pattern_type, principal, host, "
                             "operation, permission, is_legacy, r.required "
                             "FROM pgcursus_internal.require_acls($1) r (required) "
                             "LEFT JOIN pgcursus_internal.show_acl_entries(false) ON true",
                         .base.types = {DB_BOOL}, .is_repeatable = true, .skips_standby = true);
enum entry_column { ENTRY_IS_LEGACY = ACL_PARTS, ENTRY_ARE_REQUIRED };

const char *const acl_part_names[ACL_PARTS] = {"resource_type", "resource_name", "pattern_type",
                                               "principal",     "host",          "operation",
                                               "permission"};
const char *const acl_resource_words[ACL_RESOURCES] = {
    [ACL_TOPIC] = "topic",
    [ACL_GROUP] = "group",
    [ACL_CLUSTER] = "cluster",
    [ACL_TRANSACTIONAL_ID] = "transactional_id",
    [ACL_DELEGATION_TOKEN] = "delegation_token",
    [ACL_USER] = "user",
};
const char *const acl_operation_words[ACL_OPERATIONS] = {
    [ACL_ALL] = "all",
    [ACL_READ] = "read",
    [ACL_WRITE] = "write",
    [ACL_CREATE] = "create",
    [ACL_DELETE] = "delete",
    [ACL_ALTER] = "alter",
    [ACL_DESCRIBE] = "describe",
    [ACL_CLUSTER_ACTION] = "cluster_action",
    [ACL_DESCRIBE_CONFIGS] = "describe_configs",
    [ACL_ALTER_CONFIGS] = "alter_configs",
    [ACL_IDEMPOTENT_WRITE] = "idempotent_write",
    [ACL_CREATE_TOKENS] = "create_tokens",
    [ACL_DESCRIBE_TOKENS] = "describe_tokens",
};

/* An entry, without its resource. */
struct acl_rule {
  char *principal, *host;
  bool is_range;       /* `host` is in CIDR notation */
  struct subnet range; /* valid if is_range */
  unsigned operation;
  bool allows, is_legacy;
  struct acl_rule *next;
};

/* The entries for one literal name or prefix. */
struct acl_subject {
  char *name;
  struct acl_rule *entries;
  UT_hash_handle hh;
};

struct acls {
  struct table_cache table;
  struct acls_options options;
  bool are_required;                        /* by the database */
  struct acl_subject *names[ACL_RESOURCES]; /* "*" matches every name */
  struct acl_subject *prefixes[ACL_RESOURCES];
  /* The distinct lengths of all prefixes. A name is looked up once for each. */
  size_t *prefix_lengths;
  size_t prefix_length_count;
};

/* ------------------------------------------------------------------ loading */

static void drop_subjects(struct acl_subject **subjects) {
  struct acl_subject *subject, *next;
  HASH_ITER(hh, *subjects, subject, next) {
    struct acl_rule *entry, *other;
    HASH_DEL(*subjects, subject);
    LL_FOREACH_SAFE(subject->entries, entry, other) {
      free(entry->principal);
      free(entry->host);
      free(entry);
    }
    free(subject->name);
    free(subject);
  }
}

static void drop_all(struct acls *acls) {
  for (unsigned i = 0; i < ACL_RESOURCES; i++) {
    drop_subjects(&acls->names[i]);
    drop_subjects(&acls->prefixes[i]);
  }
  free(acls->prefix_lengths);
  acls->prefix_lengths = NULL;
  acls->prefix_length_count = 0;
}

/* Returns the index of a name, or `count` if it is unknown (for example, added by a later
 * release). */
static unsigned index_of(struct slice word, const char *const *words, unsigned count) {
  unsigned index = 0;
  while (index < count && !slice_equals_text(word, words[index])) index++;
  return index;
}

static struct acl_subject *find_subject(struct acl_subject *subjects, struct slice name) {
  struct acl_subject *subject = NULL;
  if (name.length) HASH_FIND(hh, subjects, name.data, name.length, subject);
  return subject;
}

/* Normalizes an IPv6 address to the form that client addresses have. */
static char *copy_host(struct slice host) {
  char *given = memory_copy_slice(host), canonical[INET6_ADDRSTRLEN];
  struct in6_addr address;
  if (inet_pton(AF_INET6, given, &address) != 1) return given;
  free(given);
  return memory_copy_text(inet_ntop(AF_INET6, &address, canonical, sizeof canonical));
}

static void add_prefix_length(struct acls *acls, size_t length) {
  for (size_t i = 0; i < acls->prefix_length_count; i++) {
    if (acls->prefix_lengths[i] == length) return;
  }
  acls->prefix_lengths = memory_resize(acls->prefix_lengths,
                                       array_bytes(acls->prefix_length_count + 1, sizeof length));
  acls->prefix_lengths[acls->prefix_length_count++] = length;
}

void acls_add(struct acls *acls, const struct acl_entry *entry, bool is_legacy) {
  const struct slice *parts = entry->parts, name = parts[ACL_PART_NAME];
  unsigned resource = index_of(parts[ACL_PART_RESOURCE], acl_resource_words, ACL_RESOURCES);
  if (resource == ACL_RESOURCES) return;
  bool is_prefix = slice_equals_text(parts[ACL_PART_PATTERN], "prefixed");
  struct acl_subject **subjects = is_prefix ? &acls->prefixes[resource] : &acls->names[resource];
  struct acl_subject *subject = find_subject(*subjects, name);
  if (subject == NULL) {
    subject = memory_allocate_zeroed(1, sizeof *subject);
    subject->name = memory_copy_slice(name);
    HASH_ADD_KEYPTR(hh, *subjects, subject->name, name.length, subject);
    if (is_prefix) add_prefix_length(acls, name.length);
  }
  struct acl_rule *rule = memory_allocate_zeroed(1, sizeof *rule);
  rule->principal = memory_copy_slice(parts[ACL_PART_PRINCIPAL]);
  rule->host = copy_host(parts[ACL_PART_HOST]);
  rule->is_range =
      strchr(rule->host, '/') && subnet_parse_leniently(slice_text(rule->host), &rule->range);
  rule->operation = index_of(parts[ACL_PART_OPERATION], acl_operation_words, ACL_OPERATIONS);
  rule->allows = slice_equals_text(parts[ACL_PART_PERMISSION], "allow");
  rule->is_legacy = is_legacy;
  LL_PREPEND(subject->entries, rule);
}

static void on_read(struct table_cache *table, const PGresult *rows) {
  struct acls *acls = container_of(table, struct acls, table);
  if (rows == NULL) return;
  drop_all(acls);
  for (int row = 0; row < PQntuples(rows) && !db_is_null(rows, row, ACL_PART_RESOURCE); row++) {
    struct acl_entry entry;
    for (int part = 0; part < ACL_PARTS; part++) entry.parts[part] = db_get_bytes(rows, row, part);
    acls_add(acls, &entry, db_get_bool(rows, row, ENTRY_IS_LEGACY));
  }
  bool were_required = acls_are_required(acls);
  acls->are_required = PQntuples(rows) > 0 && db_get_bool(rows, 0, ENTRY_ARE_REQUIRED);
  if (acls_are_required(acls) && !were_required) {
    report_event(REPORT_WARN,
                 "ACLs are required although allow_everyone_if_no_acl_found is true, because a "
                 "broker with the opposite setting has used this database",
                 NULL);
  }
  acls->options.on_change(acls->options.owner);
}

/* ------------------------------------------------------------------ evaluation */

/* DENY entries imply nothing. */
static bool entry_covers(const struct acl_rule *entry, enum acl_operation operation) {
  if (entry->operation == ACL_ALL || entry->operation == operation) return true;
  if (!entry->allows) return false;
  if (operation == ACL_DESCRIBE_CONFIGS) return entry->operation == ACL_ALTER_CONFIGS;
  return operation == ACL_DESCRIBE &&
         (entry->operation == ACL_READ || entry->operation == ACL_WRITE ||
          entry->operation == ACL_DELETE || entry->operation == ACL_ALTER);
}

/* A client whose address is unknown matches every DENY entry. */
static bool host_matches(const struct acl_rule *entry, struct slice address) {
  if (strcmp(entry->host, "*") == 0) return true;
  if (address.length == 0) return !entry->allows;
  return entry->is_range ? subnet_contains_text(&entry->range, address)
                         : slice_equals_text(address, entry->host);
}

static bool entry_names(const struct acl_rule *entry, const struct acl_client *client) {
  static const char user[] = "User:";
  if (client->principal == NULL || strncmp(entry->principal, user, sizeof user - 1) != 0) {
    return false;
  }
  const char *named = entry->principal + sizeof user - 1;
  if (strcmp(named, "*") == 0 || strcmp(named, client->principal) == 0) return true;
  return !entry->allows && ((client->subject && strcmp(named, client->subject) == 0) ||
                            (client->common_name && strcmp(named, client->common_name) == 0));
}

/* Accepts a NULL `subject`. */
static void evaluate_subject(const struct acl_subject *subject, enum acl_operation operation,
                             const struct acl_client *client, struct acl_findings *found) {
  for (const struct acl_rule *entry = subject ? subject->entries : NULL; entry;
       entry = entry->next) {
    bool is_named = entry_names(entry, client);
    bool is_own = client->is_user && is_named && strcmp(entry->principal, "User:*") != 0;
    found->closes |= !is_own || !entry->allows || entry->is_legacy;
    found->has_legacy |= entry->is_legacy;
    if (!is_named || !entry_covers(entry, operation) || !host_matches(entry, client->address)) {
      continue;
    }
    found->allows |= entry->allows && !(entry->is_legacy && client->is_admin);
    found->denies |= !entry->allows;
  }
}

/* The entries for the prefix of `name` that has the length at `index` of prefix_lengths, or NULL.
 */
static const struct acl_subject *find_prefix(const struct acls *acls, enum acl_resource resource,
                                             struct slice name, size_t index) {
  size_t length = acls->prefix_lengths[index];
  if (length > name.length) return NULL;
  return find_subject(acls->prefixes[resource], slice_of(name.data, length));
}

struct acl_findings acls_examine(const struct acls *acls, enum acl_resource resource,
                                 struct slice name, enum acl_operation operation,
                                 const struct acl_client *client, enum acl_scope scope) {
  struct acl_findings found = {};
  if (acls == NULL || (!acls->names[resource] && !acls->prefixes[resource])) return found;
  evaluate_subject(find_subject(acls->names[resource], name), operation, client, &found);
  if (scope == ACL_WITH_WILDCARD) {
    evaluate_subject(find_subject(acls->names[resource], slice_text("*")), operation, client,
                     &found);
  }
  for (size_t i = 0; i < acls->prefix_length_count; i++) {
    evaluate_subject(find_prefix(acls, resource, name, i), operation, client, &found);
  }
  return found;
}

/* A DENY entry overrides any ALLOW. */
enum acl_verdict acls_evaluate(const struct acls *acls, enum acl_resource resource,
                               struct slice name, enum acl_operation operation,
                               const struct acl_client *client) {
  struct acl_findings found =
      acls_examine(acls, resource, name, operation, client, ACL_WITH_WILDCARD);
  if (found.allows && !found.denies) return ACL_ALLOWS;
  return found.closes ? ACL_DENIES : ACL_NO_ENTRY;
}

/* Whether a name that begins with `start` can match the name or the prefix of an entry. */
static bool can_begin_with(const char *name, bool is_prefix, const char *start) {
  if (strncmp(name, start, strlen(start)) == 0) return true;
  return is_prefix ? strncmp(name, start, strlen(name)) == 0 : strcmp(name, "*") == 0;
}

static bool is_among(const char *name, const struct slice *names, size_t count) {
  for (size_t i = 0; i < count; i++) {
    if (slice_equals_text(names[i], name)) return true;
  }
  return false;
}

bool acls_allow_some(const struct acls *acls, enum acl_resource resource, const char *start,
                     enum acl_operation operation, const struct acl_client *client,
                     const struct slice *excluded, size_t excluded_count) {
  if (acls == NULL) return false;
  struct acl_subject *sets[] = {acls->names[resource], acls->prefixes[resource]}, *subject, *next;
  for (unsigned i = 0; i < 2; i++) {
    HASH_ITER(hh, sets[i], subject, next) {
      struct acl_findings found = {};
      evaluate_subject(subject, operation, client, &found);
      bool is_prefix = sets[i] == acls->prefixes[resource];
      if (!found.allows || found.denies || !can_begin_with(subject->name, is_prefix, start))
        continue;
      if (!is_prefix && is_among(subject->name, excluded, excluded_count)) continue;
      /* The NUL makes a longer name, to which a DENY of the same literal name does not apply. */
      struct slice name = slice_of(subject->name, strlen(subject->name) + is_prefix);
      if (acls_evaluate(acls, resource, name, operation, client) == ACL_ALLOWS) {
        return true;
      }
    }
  }
  return false;
}

bool acls_are_empty(const struct acls *acls) {
  for (unsigned i = 0; acls && i < ACL_RESOURCES; i++) {
    if (acls->names[i] || acls->prefixes[i]) return false;
  }
  return true;
}

bool acls_are_required(const struct acls *acls) {
  return acls && (acls->options.are_required || acls->are_required);
}

/* ------------------------------------------------------------------ lifecycle */

struct acls *acls_open(const struct acls_options *options) {
  struct acls *acls = memory_allocate_zeroed(1, sizeof *acls);
  acls->options = *options;
  acls->table = (struct table_cache){.loop = options->loop,
                                     .control = options->control,
                                     .statement = &acl_entries,
                                     .value = db_number(options->are_required),
                                     .on_read = on_read};
  return acls;
}

struct acls *acls_create(bool are_required) {
  return acls_open(&(struct acls_options){.are_required = are_required});
}

void acls_read(struct acls *acls) {
  table_cache_read(&acls->table);
}

bool acls_are_read(const struct acls *acls) {
  return acls == NULL || acls->table.is_read;
}

void acls_set_listening(struct acls *acls, bool listening) {
  table_cache_set_listening(&acls->table, listening);
}

void acls_wait_until_read(struct acls *acls, struct table_wait *wait) {
  table_cache_wait(&acls->table, wait);
}

void acls_stop(struct acls *acls) {
  table_cache_stop(&acls->table);
}

void acls_close(struct acls *acls) {
  if (acls == NULL) return;
  drop_all(acls);
  free(acls);
}
