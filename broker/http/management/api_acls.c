/* Routes for ACL entries. They need the same rights as DescribeAcls, CreateAcls and DeleteAcls. */
#include "admin/acl_entries.h"
#include "base/text.h"
#include "base/text_json.h"
#include "http/json.h"
#include "http/management/routes.h"

/* The parameters and the JSON members for the parts of an entry. */
static const char *const part_names[ACL_PARTS] = {"resource_type", "resource_name", "pattern_type",
                                                  "principal",     "host",          "operation",
                                                  "permission"};

/* Reads the parts that the client has sent. The prefix of the principal is optional. */
static struct acl_entry read_entry(struct api_call *call) {
  struct acl_entry entry;
  for (int part = 0; part < ACL_PARTS; part++) entry.parts[part] = api_text(call, part_names[part]);
  struct slice *principal = &entry.parts[ACL_PART_PRINCIPAL];
  const char *text = arena_copy_text(&call->request.arena, *principal);
  if (*text && (!strchr(text, ':') || strncmp(text, "role:", 5) == 0)) {
    *principal = slice_text(arena_format(&call->request.arena, "User:%s", text));
  }
  return entry;
}

static void append_entry(struct buffer *out, const struct acl_entry *entry, bool is_first) {
  if (!is_first) buffer_append_u8(out, ',');
  for (int part = 0; part < ACL_PARTS; part++) {
    buffer_append_format(out, "%c\"%s\":", part ? ',' : '{', part_names[part]);
    text_append_json_string(out, entry->parts[part]);
  }
  buffer_append_u8(out, '}');
}

static void reject_entry(struct api_call *call, const char *problem) {
  api_reject(call, MHD_HTTP_BAD_REQUEST, "invalid_parameter", "%s.", problem);
}

/* ------------------------------------------------------------------ creating */

static void set_default(struct acl_entry *entry, enum acl_part part, const char *value) {
  if (entry->parts[part].data == NULL) entry->parts[part] = slice_text(value);
}

static CONTROL_STATEMENT(
    acl_entry_losses,
    .base.sql = "SELECT * FROM pgcursus_internal.acl_entry_losses($1,$2,$3,$4,$5,$6,$7::jsonb,$8)",
    .base.types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_TEXT, DB_TEXT, DB_TEXT, DB_TEXT, DB_BOOL},
    .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
enum loss_column { LOSS_PRINCIPAL, LOSS_OPERATION, LOSS_RESOURCE };

/* Its operation is a comma-separated list. */
static struct acl_entry read_new_entry(struct api_call *call) {
  struct acl_entry entry = read_entry(call);
  set_default(&entry, ACL_PART_PATTERN, "literal");
  set_default(&entry, ACL_PART_HOST, "*");
  set_default(&entry, ACL_PART_PERMISSION, "allow");
  return entry;
}

/* Adds an entry for each operation to the change and the response. Returns NULL, or the problem. */
static const char *add_new_entries(struct api_call *call, struct acl_change *change) {
  struct acl_entry entry = read_new_entry(call);
  struct slice listed = entry.parts[ACL_PART_OPERATION], operation;
  const char *problem = NULL;
  for (int count = 0; !problem && text_take_item(&listed, ',', &operation); count++) {
    entry.parts[ACL_PART_OPERATION] = text_trim(operation);
    problem = count < ACL_OPERATIONS ? acl_change_add_named(change, &entry) : "too many operations";
    append_entry(&call->reply.body, &entry, count == 0);
  }
  return problem;
}

/* Likewise the entries that preserve the access in the rows of `acl_entry_losses`. */
static void add_keeping_entries(struct api_call *call, struct acl_change *change,
                                const PGresult *losses) {
  for (int row = 0; row < PQntuples(losses); row++) {
    const struct acl_entry entry = {
        {[ACL_PART_RESOURCE] = api_text(call, "resource_type"),
         [ACL_PART_NAME] = db_get_bytes(losses, row, LOSS_RESOURCE),
         [ACL_PART_PATTERN] = slice_text("literal"),
         [ACL_PART_PRINCIPAL] = db_get_bytes(losses, row, LOSS_PRINCIPAL),
         [ACL_PART_HOST] = slice_text("*"),
         [ACL_PART_OPERATION] = db_get_bytes(losses, row, LOSS_OPERATION),
         [ACL_PART_PERMISSION] = slice_text("allow")}};
    acl_change_add_entry(change, &entry);
    append_entry(&call->reply.body, &entry, false);
  }
}

static void create_on_stored(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  const struct acl_change *change = request->state;
  if (api_query_failed(call, result)) return;
  buffer_append_format(&call->reply.body, ",\"created\":%lld}", (long long)change->added_count);
  api_respond(call);
}

static void create_on_losses(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  struct buffer *body = &call->reply.body;
  if (api_query_failed(call, result)) return;
  bool keeps_access = api_number(call, "keep_access");
  struct acl_change *change = acl_change_begin(request);
  buffer_append_text(body, "{\"acls\":[");
  const char *problem = add_new_entries(call, change);
  if (keeps_access) add_keeping_entries(call, change, result->rows);
  buffer_append_u8(body, ']');
  if (!keeps_access) {
    buffer_append_u8(body, ',');
    json_append_rows(body, "losses", result->rows);
  }
  if (problem) {
    acl_change_discard(change);
    reject_entry(call, problem);
  } else if (api_number(call, "preview")) {
    acl_change_discard(change);
    buffer_append_u8(body, '}');
    api_respond(call);
  } else {
    acl_change_store(change, false, create_on_stored);
  }
}

static void create_acls(struct api_call *call) {
  const struct acl_entry entry = read_new_entry(call);
  struct db_value values[ACL_PARTS + 1]; /* all parts but the last, which is the permission */
  for (int part = 0; part < ACL_PARTS - 1; part++) values[part] = db_text(entry.parts[part]);
  values[ACL_PARTS - 1] = db_text(api_configured_users(&call->request));
  values[ACL_PARTS] = db_number(api_number(call, "keep_access"));
  request_query(&call->request, &acl_entry_losses, values, create_on_losses);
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
  acl_entries_list(&call->request, on_rows);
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
    if (position >= 0 && position < limit) {
      append_entry(&call->reply.body, &entries.items[i], position == 0);
    }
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
  struct acl_change *change = acl_change_begin(request);
  size_t count = 0;
  buffer_append_text(&call->reply.body, "{\"acls\":[");
  for (size_t i = 0; i < entries.count; i++) {
    if (!acl_filter_matches(request->state, &entries.items[i])) continue;
    append_entry(&call->reply.body, &entries.items[i], count++ == 0);
    if (!api_number(call, "preview")) acl_change_add_entry(change, &entries.items[i]);
  }
  buffer_append_text(&call->reply.body, "]}");
  acl_change_store(change, true, api_respond_empty);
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
     .response = "`acls`, each with the first seven parameters; and `total`, their number before "
                 "paging."},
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
      OPTIONAL("keep_access", "Also create the entries that prevent the `losses`", .type = DB_BOOL,
               .has_default = true),
      OPTIONAL("preview", "Respond without creating anything", .type = DB_BOOL,
               .has_default = true)},
     .is_sensitive = true,
     .handle = create_acls,
     .response =
         "`acls`, the entries, and `created`, the number that did not exist. Without "
         "`keep_access`, also `losses`: the `principal` and "
         "`operation` that lose access because a resource gets its first entry, with the first "
         "`resource_name` and the `resource_count`."},
    {"DELETE",
     "/acls",
     {OPERATION_ALTER_CLUSTER},
     "Deletes the ACL entries that have all the given values. `principal` or `resource_name` is "
     "required.",
     {FILTER, OPTIONAL("preview", "Return the entries without deleting them", .type = DB_BOOL,
                       .has_default = true)},
     .is_sensitive = true,
     .handle = delete_acls,
     .response = "`acls`, the deleted entries."},
    {0},
};
