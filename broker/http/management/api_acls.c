/* Routes for ACL entries. They need the same rights as DescribeAcls, CreateAcls and DeleteAcls. */
#include "admin/acl_entries.h"
#include "admin/acl_keeping.h"
#include "admin/acl_problems.h"
#include "base/text.h"
#include "base/text_json.h"
#include "http/management/rights_preview.h"
#include "http/management/routes.h"

static CONTROL_STATEMENT(explained_acls,
                         .base.sql = "SELECT * FROM pgcursus_internal.show_acl_entries(true)",
                         .is_read_only = true);
enum explained_column { EXPLAINED_IS_LEGACY = ACL_PARTS, EXPLAINED_PROBLEM };

static CONTROL_STATEMENT(
    new_acl_problems, .base.sql = "SELECT * FROM pgcursus_internal.acl_entry_problems($1::jsonb)",
    .base.types = {DB_TEXT}, .is_read_only = true);

/* It writes the entries and rolls that back. */
static CONTROL_STATEMENT(
    acl_change_snapshot,
    .base.sql = "SELECT pgcursus_internal.rights_snapshot($1::jsonb, $2, $3::jsonb)",
    .base.types = {DB_TEXT, DB_BOOL, DB_TEXT}, .isolation = CONTROL_READ_COMMITTED,
    .is_repeatable = true, .skips_standby = true);

/* Reads the parts that the client has sent. The prefix of the principal is optional. */
static struct acl_entry read_entry(struct api_call *call) {
  struct acl_entry entry;
  for (int part = 0; part < ACL_PARTS; part++)
    entry.parts[part] = api_text(call, acl_part_names[part]);
  struct slice *principal = &entry.parts[ACL_PART_PRINCIPAL];
  const char *text = arena_copy_text(&call->request.arena, *principal);
  if (*text && (!strchr(text, ':') || strncmp(text, "role:", 5) == 0)) {
    *principal = slice_text(arena_format(&call->request.arena, "User:%s", text));
  }
  return entry;
}

/* Appends an element of an array, without its closing brace. */
static void begin_entry(struct buffer *out, const struct acl_entry *entry, bool is_first) {
  if (!is_first) buffer_append_u8(out, ',');
  for (int part = 0; part < ACL_PARTS; part++) {
    buffer_append_format(out, "%c\"%s\":", part ? ',' : '{', acl_part_names[part]);
    text_append_json_string(out, entry->parts[part]);
  }
}

/* The problem is the one that SQL has found, in a column of `rows`, or else the broker's. */
static void append_problem(struct request *request, const struct acl_entry *entry,
                           const PGresult *rows, int row, int column) {
  struct buffer *out = &api_call_of(request)->reply.body;
  const char *problem = row < PQntuples(rows) && !db_is_null(rows, row, column)
                            ? PQgetvalue(rows, row, column)
                            : acl_find_problem(request, entry);
  buffer_append_text(out, ",\"problem\":");
  if (problem) {
    text_append_json_string(out, slice_text(problem));
  } else {
    buffer_append_text(out, "null");
  }
}

static void reject_entry(struct api_call *call, const char *problem) {
  api_reject(call, MHD_HTTP_BAD_REQUEST, "invalid_parameter", "%s.", problem);
}

/* ------------------------------------------------------------------ changes */

/* Keeping access usually settles in two or three comparisons; see admin/acl_keeping.h. */
constexpr unsigned MAX_COMPARISONS = 12;

/* The state of a call that creates or deletes entries. It is released with the call. */
struct entry_change {
  struct acl_keeping keeping; /* its `entries` are those of the change */
  bool removes;
  const PGresult *problems; /* of `new_acl_problems`, for the requested entries */
  unsigned comparisons;
};

static struct acl_entries entries_of(const struct entry_change *change) {
  const struct buffer *entries = &change->keeping.entries;
  return (struct acl_entries){.items = (struct acl_entry *)entries->data,
                              .count = entries->length / sizeof(struct acl_entry)};
}

static void release_change(struct api_call *call) {
  struct entry_change *change = call->request.state;
  acl_keeping_release(&change->keeping);
}

static struct entry_change *begin_change(struct api_call *call, bool removes) {
  struct entry_change *change = arena_allocate(&call->request.arena, sizeof *change);
  *change = (struct entry_change){.keeping.arena = &call->request.arena, .removes = removes};
  call->request.state = change;
  call->on_free = release_change;
  return change;
}

static void on_stored(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  const struct acl_change *stored = request->state;
  if (api_query_failed(call, result)) return;
  if (!stored->removes) {
    buffer_append_format(&call->reply.body, ",\"created\":%lld", (long long)stored->added_count);
  }
  buffer_append_u8(&call->reply.body, '}');
  api_respond(call);
}

static void compare_rights(struct api_call *call, struct entry_change *change);

static void on_compared(struct api_call *call, const struct rights_diff *diff) {
  struct entry_change *change = call->request.state;
  struct buffer *body = &call->reply.body;
  if (!change->removes && api_number(call, "keep_access") &&
      change->comparisons < MAX_COMPARISONS && acl_keeping_extend(&change->keeping, diff)) {
    compare_rights(call, change);
    return;
  }
  const struct acl_entries entries = entries_of(change);
  buffer_append_text(body, "{\"acls\":[");
  for (size_t i = 0; i < entries.count; i++) {
    begin_entry(body, &entries.items[i], i == 0);
    if (!change->removes)
      append_problem(&call->request, &entries.items[i], change->problems, (int)i, 0);
    buffer_append_u8(body, '}');
  }
  buffer_append_text(body, "],");
  rights_preview_append(body, diff);
  if (api_number(call, "preview")) {
    buffer_append_u8(body, '}');
    api_respond(call);
    return;
  }
  struct acl_change *stored = acl_change_begin(&call->request);
  for (size_t i = 0; i < entries.count; i++) acl_change_add_entry(stored, &entries.items[i]);
  release_change(call);
  call->on_free = nullptr;
  acl_change_store(stored, change->removes, on_stored);
}

static struct db_value encode_entries(struct request *request, const struct entry_change *change) {
  const struct acl_entries entries = entries_of(change);
  struct buffer json = {};
  buffer_append_u8(&json, '[');
  for (size_t i = 0; i < entries.count; i++) {
    begin_entry(&json, &entries.items[i], i == 0);
    buffer_append_u8(&json, '}');
  }
  buffer_append_u8(&json, ']');
  struct slice text = arena_copy(&request->arena, buffer_slice(&json));
  buffer_release(&json);
  return db_text(text);
}

static void compare_rights(struct api_call *call, struct entry_change *change) {
  struct request *request = &call->request;
  change->comparisons++;
  rights_preview(call, &acl_change_snapshot,
                 DB_VALUES(db_text(api_configured_users(request)), db_number(change->removes),
                           encode_entries(request, change)),
                 on_compared);
}

/* ------------------------------------------------------------------ creating */

static void set_default(struct acl_entry *entry, enum acl_part part, const char *value) {
  if (entry->parts[part].data == NULL) entry->parts[part] = slice_text(value);
}

/* Adds an entry for each operation. Returns NULL, or the problem. */
static const char *read_new_entries(struct api_call *call, struct buffer *entries) {
  struct acl_entry entry = read_entry(call);
  set_default(&entry, ACL_PART_PATTERN, "literal");
  set_default(&entry, ACL_PART_HOST, "*");
  set_default(&entry, ACL_PART_PERMISSION, "allow");
  struct slice listed = entry.parts[ACL_PART_OPERATION], operation;
  struct acl_change *checked = acl_change_begin(&call->request);
  const char *problem = NULL;
  for (int count = 0; !problem && text_take_item(&listed, ',', &operation); count++) {
    entry.parts[ACL_PART_OPERATION] = text_trim(operation);
    problem =
        count < ACL_OPERATIONS ? acl_change_add_named(checked, &entry) : "too many operations";
    buffer_append(entries, &entry, sizeof entry);
  }
  acl_change_discard(checked);
  return entries->length ? problem : "An operation is required";
}

static void create_on_problems(struct request *request, const struct control_result *result) {
  struct entry_change *change = request->state;
  if (api_query_failed(api_call_of(request), result)) return;
  change->problems = result->rows;
  compare_rights(api_call_of(request), change);
}

static void create_acls(struct api_call *call) {
  struct entry_change *change = begin_change(call, false);
  const char *problem = read_new_entries(call, &change->keeping.entries);
  if (problem) {
    reject_entry(call, problem);
  } else {
    request_query(&call->request, &new_acl_problems,
                  DB_VALUES(encode_entries(&call->request, change)), create_on_problems);
  }
}

/* ------------------------------------------------------------------ listing and deleting */

/* Reads all entries for `on_rows`, with the filter in the request's state. */
static void find_acls(struct api_call *call, request_callback on_rows) {
  const struct acl_entry wanted = read_entry(call);
  const char *problem = acl_entry_check_words(&call->request.arena, &wanted);
  if (problem) {
    reject_entry(call, problem);
    return;
  }
  struct acl_filter *filter = arena_allocate_zeroed(&call->request.arena, sizeof *filter);
  memcpy(filter->parts, wanted.parts, sizeof filter->parts);
  filter->is_of_resource = api_number(call, "match");
  call->request.state = filter;
  request_query(&call->request, &explained_acls, NULL, on_rows);
}

static void list_on_rows(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  if (api_query_failed(call, result)) return;
  const struct acl_entries entries = acl_entries_listed(request, result);
  int64_t total = 0, skip = api_number(call, "skip"), limit = api_number(call, "limit");
  buffer_append_text(&call->reply.body, "{\"acls\":[");
  for (size_t i = 0; i < entries.count; i++) {
    if (!acl_filter_matches(request->state, &entries.items[i])) continue;
    int64_t position = total++ - skip;
    if (position < 0 || position >= limit) continue;
    struct buffer *body = &call->reply.body;
    begin_entry(body, &entries.items[i], position == 0);
    append_problem(request, &entries.items[i], result->rows, (int)i, EXPLAINED_PROBLEM);
    bool is_legacy = db_get_bool(result->rows, (int)i, EXPLAINED_IS_LEGACY);
    buffer_append_format(body, ",\"is_legacy\":%s}", is_legacy ? "true" : "false");
  }
  buffer_append_format(&call->reply.body, "],\"total\":%lld}", (long long)total);
  api_respond(call);
}

static void list_acls(struct api_call *call) {
  find_acls(call, list_on_rows);
}

static void delete_on_rows(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  if (api_query_failed(call, result)) return;
  const struct acl_entries entries = acl_entries_listed(request, result);
  const struct acl_filter *filter = request->state;
  struct entry_change *change = begin_change(call, true);
  for (size_t i = 0; i < entries.count; i++) {
    if (!acl_filter_matches(filter, &entries.items[i])) continue;
    buffer_append(&change->keeping.entries, &entries.items[i], sizeof *entries.items);
  }
  compare_rights(call, change);
}

static void delete_acls(struct api_call *call) {
  if (!api_text(call, "principal").length && !api_text(call, "resource_name").length) {
    reject_entry(call, "A principal or a resource name is required");
  } else {
    find_acls(call, delete_on_rows);
  }
}

/* ------------------------------------------------------------------ routes */

#define RESOURCE_TYPES \
  "`topic`, `group`, `cluster`, `transactional_id`, `delegation_token` or `user`"
#define PRINCIPAL "`User:NAME`, or only the name"
#define FILTER                                                                               \
  OPTIONAL("resource_type", RESOURCE_TYPES), OPTIONAL("resource_name", "Name or prefix"),    \
      OPTIONAL("pattern_type", "`literal` or `prefixed`"), OPTIONAL("principal", PRINCIPAL), \
      OPTIONAL("host", "`*`, an address or a range"),                                        \
      OPTIONAL("operation", "One operation, such as `read`"),                                \
      OPTIONAL("permission", "`allow` or `deny`")

const struct api_route acl_routes[] = {
    {"GET",
     "/acls",
     {OPERATION_DESCRIBE_CLUSTER},
     "Lists the [ACL entries](../operations/security.md#acls) that have all the given values.",
     {FILTER,
      OPTIONAL("match", "Also list the prefixes and wildcards that apply to `resource_name`",
               .type = DB_BOOL, .has_default = true),
      PAGE_PARAMETERS},
     .is_sensitive = true,
     .handle = list_acls,
     .response = "`acls`, each with the first seven parameters, `is_legacy`, and the `problem` if "
                 "it has no effect on its principal; and `total`, their number before paging."},
    {"POST",
     "/acls",
     {OPERATION_ALTER_CLUSTER},
     "Creates an ACL entry for each operation, unless it exists.",
     {REQUIRED("resource_type", RESOURCE_TYPES),
      REQUIRED("resource_name", "Name, prefix or `*`; `kafka-cluster` for the cluster",
               .is_new_name = true),
      OPTIONAL("pattern_type", "`literal` (default) or `prefixed`"),
      REQUIRED("principal", PRINCIPAL, .is_new_name = true),
      OPTIONAL("host", "`*` (default), an address or a range"),
      REQUIRED("operation", "Comma-separated operations, such as `read,describe_configs`"),
      OPTIONAL("permission", "`allow` (default) or `deny`"),
      OPTIONAL("keep_access", "Also create the entries that preserve all other access",
               .type = DB_BOOL, .has_default = true),
      OPTIONAL("preview", "Respond without creating anything", .type = DB_BOOL,
               .has_default = true)},
     .is_sensitive = true,
     .handle = create_acls,
     .response = "`acls`, the entries, each with its `problem`; `created`, the number that did not "
                 "exist; and " RIGHTS_PREVIEW},
    {"DELETE",
     "/acls",
     {OPERATION_ALTER_CLUSTER},
     "Deletes the ACL entries that have all the given values. `principal` or `resource_name` is "
     "required.",
     {FILTER, OPTIONAL("preview", "Return the entries without deleting them", .type = DB_BOOL,
                       .has_default = true)},
     .is_sensitive = true,
     .handle = delete_acls,
     .response = "`acls`, the deleted entries; and " RIGHTS_PREVIEW},
    {0},
};
