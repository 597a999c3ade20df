/* `acl` commands: list, create and delete ACL entries. */
#include <stdlib.h>
#include <string.h>

#include "api_client.h"
#include "base/memory.h"
#include "rights.h"

static const struct api_column columns[] = {{"PRINCIPAL", "principal", TABLE_TEXT},
                                            {"PERMISSION", "permission", TABLE_TEXT},
                                            {"OPERATION", "operation", TABLE_TEXT},
                                            {"RESOURCE TYPE", "resource_type", TABLE_TEXT},
                                            {"RESOURCE NAME", "resource_name", TABLE_TEXT},
                                            {"PATTERN", "pattern_type", TABLE_TEXT},
                                            {"HOST", "host", TABLE_TEXT},
                                            {"NO EFFECT, BECAUSE", "problem", TABLE_TEXT}};

/* The last column appears only if an entry needs it. */
static int print_entries(const struct cli *cli, struct json_object *response) {
  struct json_object *entries = api_member(response, "acls");
  bool has_problem = false;
  for (size_t i = 0; i < api_length(entries); i++) {
    has_problem |= api_member(json_object_array_get_idx(entries, i), "problem") != NULL;
  }
  return api_print_list(cli, entries, columns, sizeof columns / sizeof *columns - !has_problem);
}

/* The options that name a resource. Entries name the last three as topics with a prefix. */
static const struct {
  const char *option, *placeholder, *type, *prefix, *help;
} resources[] = {
    {"topic", "TOPIC", "topic", "", "A topic; * is any."},
    {"group", "GROUP", "group", "", "A group; * is any."},
    {"transactional-id", "ID", "transactional_id", "", "A transactional ID; * is any."},
    {"bucket", "BUCKET", "topic", "_kv_", "A key-value bucket."},
    {"store", "STORE", "topic", "_obj_", "An object store."},
    {"subject", "SUBJECT", "topic", "_schema_", "A subject of the schema registry."},
};
enum { RESOURCES = sizeof resources / sizeof *resources, SHARED_OPTIONS = RESOURCES + 7 };

/* An entry to create, or a filter. */
struct selection {
  const char *names[RESOURCES], *principal, *operation, *host;
  bool is_cluster, is_prefixed, allows, denies;
  struct option_spec options[SHARED_OPTIONS + 2];
};

/* Parses the options that all three commands share, and the two at most in `usage`. */
static bool parse(struct cli *cli, struct option_usage usage, int argc, char **argv,
                  struct selection *chosen, int *status) {
  const struct option_spec others[SHARED_OPTIONS - RESOURCES] = {
      {0, "cluster", NULL, OPTION_FLAG, &chosen->is_cluster, 0, 0, "The cluster."},
      {0, "prefixed", NULL, OPTION_FLAG, &chosen->is_prefixed, 0, 0,
       "The resource name is a prefix."},
      {0, "principal", "PRINCIPAL", OPTION_TEXT, &chosen->principal, 0, 0,
       "A user, role:NAME for a database role, or * for any."},
      {0, "operation", "NAME", OPTION_TEXT, &chosen->operation, 0, 0,
       "all, read, write, create, delete, alter, describe, describe_configs, alter_configs or "
       "idempotent_write."},
      {0, "host", "ADDRESS", OPTION_TEXT, &chosen->host, 0, 0,
       "The client's address, a range such as 10.0.0.0/8, or * for any."},
      {0, "allow", NULL, OPTION_FLAG, &chosen->allows, 0, 0, "An entry that allows access."},
      {0, "deny", NULL, OPTION_FLAG, &chosen->denies, 0, 0,
       "An entry that denies access, and overrides those that allow it."},
  };
  for (size_t i = 0; i < RESOURCES; i++) {
    chosen->options[i] = (struct option_spec){.name = resources[i].option,
                                              .argument = resources[i].placeholder,
                                              .kind = OPTION_TEXT,
                                              .target = &chosen->names[i],
                                              .help = resources[i].help};
  }
  memcpy(chosen->options + RESOURCES, others, sizeof others);
  for (size_t i = 0; i < usage.option_count; i++)
    chosen->options[SHARED_OPTIONS + i] = usage.options[i];
  usage.options = chosen->options;
  usage.option_count += SHARED_OPTIONS;
  int words, named = 0;
  if (!cli_parse(cli, usage, argc, argv, 0, 0, &words, status)) return false;
  for (size_t i = 0; i < RESOURCES; i++) named += chosen->names[i] != NULL;
  if (named + chosen->is_cluster > 1) {
    *status = cli_error("%s: name only one resource, and run the command for each", usage.command);
  } else if (chosen->allows && chosen->denies) {
    *status = cli_error("%s: --allow and --deny exclude each other", usage.command);
  }
  return *status == EXIT_DONE;
}

/* With `is_exact`, a resource name without --prefixed is literal. */
static struct json_object *encode(const struct selection *chosen, bool is_exact) {
  const char *type = chosen->is_cluster ? "cluster" : NULL;
  char *name = chosen->is_cluster ? memory_copy_text("kafka-cluster") : NULL;
  bool is_prefixed = chosen->is_prefixed;
  for (size_t i = 0; i < RESOURCES; i++) {
    if (!chosen->names[i]) continue;
    bool is_any_of_kind = *resources[i].prefix && strcmp(chosen->names[i], "*") == 0;
    type = resources[i].type;
    name = memory_format("%s%s", resources[i].prefix, is_any_of_kind ? "" : chosen->names[i]);
    is_prefixed |= is_any_of_kind;
    break;
  }
  const char *literal = is_exact && name ? "literal" : NULL;
  const char *allow = chosen->allows ? "allow" : NULL;
  struct json_object *parameters =
      API_FIELDS({"resource_type", type}, {"resource_name", name},
                 {"pattern_type", is_prefixed ? "prefixed" : literal},
                 {"principal", chosen->principal}, {"operation", chosen->operation},
                 {"host", chosen->host}, {"permission", chosen->denies ? "deny" : allow});
  free(name);
  return parameters;
}

int cmd_acl_list(struct cli *cli, int argc, char **argv) {
  const struct option_usage usage = {
      .command = "acl list",
      .synopsis = "[options]",
      .description =
          "Lists the ACL entries that match all given options. For a resource, that includes the "
          "prefixes and wildcards that apply to it.",
      .examples = "  pgcursus acl list --principal billing\n  pgcursus acl list --topic orders\n",
  };
  struct selection chosen = {0};
  int status;
  if (!parse(cli, usage, argc, argv, &chosen, &status)) return status;
  struct json_object *parameters = encode(&chosen, false), *response;
  json_object_object_add(parameters, "match", json_object_new_boolean(true));
  status = api_request_all(cli, "GET /acls", parameters, "acls", &response);
  if (status == EXIT_DONE) {
    status = print_entries(cli, response);
  }
  json_object_put(response);
  return status;
}

int cmd_acl_create(struct cli *cli, int argc, char **argv) {
  bool is_dry_run = false, keeps_access = false;
  const struct option_spec own[] = {
      {0, "keep-access", NULL, OPTION_FLAG, &keeps_access, 0, 0,
       "Also create the entries that let all users and roles keep the access that these entries do "
       "not name."},
      {0, "dry-run", NULL, OPTION_FLAG, &is_dry_run, 0, 0,
       "Only print the entries, and who would gain and lose access."},
  };
  const struct option_usage usage = {
      .command = "acl create",
      .synopsis = "--principal PRINCIPAL --operation NAME[,NAME...] [options]",
      .description =
          "Creates an ACL entry on one resource for each operation. By default, it allows access "
          "from any host. Once a resource has an entry, all other roles, users without the admin "
          "permission, "
          "and clients without a login (ANONYMOUS) need one that allows their access. The command "
          "names those that gain and lose access.",
      .examples =
          "  pgcursus acl create --principal billing --operation read --topic orders\n"
          "  pgcursus acl create --principal billing --operation read --group billing- "
          "--prefixed\n",
      .options = own,
      .option_count = sizeof own / sizeof *own,
  };
  struct selection chosen = {0};
  int status;
  if (!parse(cli, usage, argc, argv, &chosen, &status)) return status;
  struct json_object *parameters = encode(&chosen, true), *response;
  if (!chosen.principal || !chosen.operation || !api_member(parameters, "resource_type")) {
    json_object_put(parameters);
    return cli_error(
        "acl create: --principal, --operation and a resource such as --topic are required");
  }
  json_object_object_add(parameters, "keep_access", json_object_new_boolean(keeps_access));
  json_object_object_add(parameters, "preview", json_object_new_boolean(is_dry_run));
  status = api_request(cli, "POST /acls", parameters, &response);
  if (status == EXIT_DONE) {
    status = print_entries(cli, response);
    rights_report(cli, response, is_dry_run);
    if (!keeps_access && api_length(api_member(response, "losses"))) {
      (void)cli_error(is_dry_run
                          ? "to keep the access that these entries do not deny, use --keep-access"
                          : "to give access back, create an entry for each principal");
    }
  }
  json_object_put(response);
  return status;
}

int cmd_acl_delete(struct cli *cli, int argc, char **argv) {
  bool is_dry_run = false;
  const struct option_spec dry_run = {
      0,           "dry-run", NULL, OPTION_FLAG,
      &is_dry_run, 0,         0,    "Only print the entries, and who would gain and lose access."};
  const struct option_usage usage = {
      .command = "acl delete",
      .synopsis = "[options]",
      .description =
          "Deletes and prints the ACL entries that match all given options. A principal or a "
          "resource is required. A resource matches only entries with exactly that name.",
      .examples =
          "  pgcursus acl delete --principal billing --dry-run\n"
          "  pgcursus acl delete --principal billing --topic orders --operation read\n",
      .options = &dry_run,
      .option_count = 1,
  };
  struct selection chosen = {0};
  int status;
  if (!parse(cli, usage, argc, argv, &chosen, &status)) return status;
  struct json_object *parameters = encode(&chosen, true), *response;
  json_object_object_add(parameters, "preview", json_object_new_boolean(is_dry_run));
  status = api_request(cli, "DELETE /acls", parameters, &response);
  if (status != EXIT_DONE) return status;
  if (api_length(api_member(response, "acls")) == 0) {
    (void)cli_error("no ACL entry matches. To see the entries, run: pgcursus acl list");
    status = EXIT_REJECTED;
  } else {
    status = print_entries(cli, response);
    rights_report(cli, response, is_dry_run);
  }
  json_object_put(response);
  return status;
}
