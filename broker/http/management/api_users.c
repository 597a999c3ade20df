/* Routes for users and the audit log. */
#include <json-c/json.h>

#include "auth/users.h"
#include "http/management/rights_preview.h"
#include "http/management/routes.h"

static CONTROL_STATEMENT(
    show_users, .base.sql = "SELECT * FROM pgcursus_internal.show_users($1::jsonb,$2,$3,$4)",
    .base.types = {DB_TEXT, DB_TEXT, DB_INT8, DB_INT8}, .is_read_only = true);
/* They differ in how the audit log names an attempt that fails. */
static CONTROL_STATEMENT(save_user,
                         .base.sql = "SELECT pgcursus_internal.save_user($1,$2,$3,$4,$5,$6)",
                         .base.types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_TEXT, DB_BOOL, DB_TEXT},
                         .audit = {"alter_user", "user", 1});
static CONTROL_STATEMENT(create_user,
                         .base.sql = "SELECT pgcursus_internal.save_user($1,$2,$3,$4,$5,$6)",
                         .base.types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_TEXT, DB_BOOL, DB_TEXT},
                         .audit = {"create_user", "user", 1});
static CONTROL_STATEMENT(amend_user,
                         .base.sql = "SELECT pgcursus_internal.amend_user($1,$2,$3,$4,$5,$6,$7)",
                         .base.types = {DB_TEXT, DB_TEXT, DB_TEXT, DB_TEXT, DB_TEXT, DB_INT8,
                                        DB_TEXT},
                         .isolation = CONTROL_READ_COMMITTED, .audit = {"alter_user", "user", 1});
static CONTROL_STATEMENT(
    user_change_snapshot,
    .base.sql = "SELECT pgcursus_internal.user_change_snapshot($1,$2,$3,$4,$5,$6)",
    .base.types = {DB_TEXT, DB_BOOL, DB_TEXT, DB_TEXT, DB_TEXT, DB_TEXT},
    .isolation = CONTROL_SNAPSHOT, .is_read_only = true);
static CONTROL_STATEMENT(delete_user, .base.sql = "SELECT pgcursus_internal.delete_user($1)",
                         .base.types = {DB_TEXT}, .audit = {"delete_user", "user", 1});
static CONTROL_STATEMENT(
    show_audit_events,
    .base.sql = "SELECT * FROM pgcursus_internal.show_audit_events($1,$2,$3,$4,$5)",
    .base.types = {DB_INT8, DB_TEXT, DB_TEXT, DB_TEXT, DB_INT4}, .is_read_only = true);

/* ------------------------------------------------------------------ listing users */

struct slice api_configured_users(struct request *request) {
  const struct config_users *configured = &request->config->sasl_users;
  struct json_object *users = json_object_new_object();
  for (unsigned i = 0; i < configured->count; i++) {
    const struct config_user *user = &configured->items[i];
    if (user->problem) continue;
    struct json_object *names = json_object_new_array();
    for (const struct config_permission_name *row = config_permission_names; row->name; row++) {
      if (user->rights.permissions & row->permission) {
        json_object_array_add(names, json_object_new_string(row->name));
      }
    }
    struct json_object *rights = json_object_new_object();
    json_object_object_add(rights, "permissions", names);
    json_object_object_add(
        rights, "kind", json_object_new_string(user->rights.is_acl_user ? "acl" : "permissions"));
    json_object_object_add(users, user->principal, rights);
  }
  const char *text =
      arena_copy_text(&request->arena, slice_text(json_object_to_json_string(users)));
  json_object_put(users);
  return slice_text(text);
}

static void list_users(struct api_call *call) {
  request_query(
      &call->request, &show_users,
      DB_VALUES(db_text(api_configured_users(&call->request)), db_text(api_text(call, "search")),
                db_number(api_number(call, "limit")), db_number(api_number(call, "skip"))),
      api_respond_row);
}

/* ------------------------------------------------------------------ changing users */

struct user_change {
  struct table_wait wait;
  struct api_call *call;
};

static void on_known(struct table_wait *wait) {
  api_respond(container_of(wait, struct user_change, wait)->call);
}

/* The response waits until this broker applies the change, so that the user can log in at once. */
static void on_changed(struct request *request, const struct control_result *result) {
  struct api_call *call = api_call_of(request);
  if (api_query_failed(call, result)) return;
  if (call->route->statement == &save_user) {
    buffer_append_format(&call->reply.body, "{\"is_new\":%s}",
                         db_get_bool(result->rows, 0, 0) ? "true" : "false");
  }
  struct user_change *change = arena_allocate(&request->arena, sizeof *change);
  *change = (struct user_change){.wait.on_done = on_known, .call = call};
  users_wait_until_known(request->front_end->services.users, &change->wait);
}

/* Sends an error and returns false for a user of the configuration. */
static bool check_is_stored(struct api_call *call) {
  struct slice name = api_text(call, "principal");
  if (!users_is_configured(call->request.front_end->services.users, name)) return true;
  api_reject(call, MHD_HTTP_CONFLICT, "user_is_configured",
             "User \"%.*s\" is defined in the setting sasl_users. Change it there.",
             SLICE_PRINT(name));
  return false;
}

static void change_user(struct api_call *call) {
  const struct control_statement *statement = call->route->statement;
  if (statement == &save_user && !api_number(call, "replace")) statement = &create_user;
  if (check_is_stored(call)) request_query(&call->request, statement, call->values, on_changed);
}

/* ------------------------------------------------------------------ previews */

static void on_compared(struct api_call *call, const struct rights_diff *diff) {
  buffer_append_u8(&call->reply.body, '{');
  rights_preview_append(&call->reply.body, diff);
  buffer_append_u8(&call->reply.body, '}');
  api_respond(call);
}

static void preview_change(struct api_call *call) {
  const struct db_value *given = call->values;
  if (!check_is_stored(call)) return;
  rights_preview(call, &user_change_snapshot,
                 DB_VALUES(given[0], db_number(false), given[1], given[2], given[3], given[4]),
                 on_compared);
}

static void preview_deletion(struct api_call *call) {
  if (!check_is_stored(call)) return;
  rights_preview(call, &user_change_snapshot,
                 DB_VALUES(call->values[0], db_number(true), DB_NULL, DB_NULL, DB_NULL, DB_NULL),
                 on_compared);
}

/* ------------------------------------------------------------------ routes */

#define CREDENTIALS                                                               \
  OPTIONAL("scram_sha256", "SCRAM-SHA-256 credential in the format of RFC 5803"), \
      OPTIONAL("scram_sha512", "SCRAM-SHA-512 credential in the same format")

#define KIND                                                                                 \
  OPTIONAL("kind",                                                                           \
           "The [kind of user](../operations/security.md#acls), `acl` or `permissions`; if " \
           "omitted, the user keeps its kind")
#define PERMISSIONS \
  OPTIONAL("permissions", "Comma-separated; if omitted, the user keeps its permissions")
#define AMENDMENTS                                         \
  OPTIONAL("grant", "Comma-separated permissions to add"), \
      OPTIONAL("revoke", "Comma-separated permissions to remove")

const struct api_route user_routes[] = {
    {"GET",
     "/users",
     {OPERATION_ADMINISTER},
     "Lists the users in the database and in this broker's `sasl_users`.",
     {OPTIONAL("search", "Case-insensitive substring of the name"), PAGE_PARAMETERS},
     .is_sensitive = true,
     .handle = list_users,
     .response =
         "`users`, each with `principal`, `kind`, `permissions`, `source` (`database` or "
         "`configuration`), `changed_at` and `revision`; and `total`, their number before paging."},
    {"PUT",
     "/users/{principal}",
     {OPERATION_ADMINISTER},
     "Creates or changes a user, like the SQL function `set_user()`. The client computes the "
     "[credentials](../operations/security.md#stored-credentials-and-failed-logins); without any, "
     "the user "
     "keeps its password.",
     {REQUIRED("principal", "User name"), PERMISSIONS, CREDENTIALS,
      OPTIONAL("replace", "Whether an existing user may be changed", .has_default = true), KIND},
     .is_sensitive = true,
     .statement = &save_user,
     .handle = change_user,
     .response = "`is_new`."},
    {"PATCH",
     "/users/{principal}",
     {OPERATION_ADMINISTER},
     "Changes some permissions or the password of an existing user.",
     {REQUIRED("principal", "User name"), AMENDMENTS, CREDENTIALS,
      OPTIONAL("expected_revision", "Fail unless the user still has this `revision`",
               .maximum = INT64_MAX),
      KIND},
     .is_sensitive = true,
     .statement = &amend_user,
     .handle = change_user},
    {"DELETE",
     "/users/{principal}",
     {OPERATION_ADMINISTER},
     "Deletes a user, with its delegation tokens and console sessions. Its ACLs and quotas remain.",
     {REQUIRED("principal", "User name")},
     .is_sensitive = true,
     .statement = &delete_user,
     .handle = change_user},
    {"GET",
     "/users/{principal}/effects/change",
     {OPERATION_ADMINISTER},
     "Tells which rights a user would gain and lose by being created or changed.",
     {REQUIRED("principal", "User name"), KIND, PERMISSIONS, AMENDMENTS},
     .is_sensitive = true,
     .handle = preview_change,
     .response = RIGHTS_PREVIEW},
    {"GET",
     "/users/{principal}/effects/delete",
     {OPERATION_ADMINISTER},
     "Tells which rights a user would lose by being deleted, and which a token or certificate with "
     "its name would gain.",
     {REQUIRED("principal", "User name")},
     .is_sensitive = true,
     .handle = preview_deletion,
     .response = RIGHTS_PREVIEW},

    {"GET",
     "/audit-events",
     {OPERATION_ADMINISTER},
     "Returns a page of the [audit log](../operations/security.md#audit-log), newest first.",
     {OPTIONAL("before", "`older` from a previous response"),
      OPTIONAL("principal", "Only events of this principal"),
      OPTIONAL("outcome", "Only `ok`, `unauthenticated`, `denied`, `rejected` or `failed`"),
      OPTIONAL(
          "search",
          "Case-insensitive substring of the operation, the object, the address or the details"),
      OPTIONAL("limit", "Maximum number of results", .minimum = 1, .maximum = 1000,
               .otherwise = 100, .has_default = true)},
     .is_sensitive = true,
     .statement = &show_audit_events,
     .response = "`events`, with the columns of the view `audit_log`; and `older`, which is null "
                 "at the end. With a filter, a page may be empty before the end."},
    {0},
};
