/* Prints the reference page of the operations, their rights and the requests that perform them.
 * Part of `make docs`. Fails if a request names no operation.
 *
 * With --json, prints the same as an array of
 *
 *   {operation, summary,
 *    rights:   [{resource, permissions, acl_resource, acl_name_prefix, acl_operation, policy,
 *                or_cluster, or_any_topic, alters_existing}],
 *    requests: [{protocol, name, is_main}]}
 *
 * An operation needs all of its rights, and any one of a right's permissions. acl_operation is null
 * if no entry can grant the right. is_main is false if it depends on the content of the request
 * whether the operation is performed. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "auth/operations.h"
#include "http/management/management.h"
#include "http/registry_api/schemas.h"
#include "http/rest/rest.h"
#include "protocol/crs2/commands.h"
#include "protocol/kafka/kafka.h"
#include "protocol/srwv/srwv.h"

static const char *const policy_names[] = {[POLICY_NONE] = "none",
                                           [POLICY_READ] = "read",
                                           [POLICY_WRITE] = "write",
                                           [POLICY_EITHER] = "either",
                                           [POLICY_GROUP_TOPICS] = "group_topics"};

struct listing {
  enum operation operation;
  bool is_json;
  unsigned count; /* of the requests printed so far */
};

static const char *json_bool(bool value) {
  return value ? "true" : "false";
}

static void print_permissions(unsigned permissions, const char *quote, const char *separator) {
  const char *before = "";
  for (const struct config_permission_name *row = config_permission_names; row->name; row++) {
    if (!(permissions & row->permission)) continue;
    printf("%s%s%s%s", before, quote, row->name, quote);
    before = separator;
  }
}

static void print_request(struct listing *listing, const char *protocol, const char *name,
                          const enum operation *listed) {
  if (listed[0] == OPERATION_UNSET) {
    fprintf(stderr, "%s request %s names no operation\n", protocol, name);
    exit(EXIT_FAILURE);
  }
  for (unsigned i = 0; i <= MAX_OTHER_OPERATIONS; i++) {
    if (listed[i] != listing->operation) continue;
    if (listing->count++) printf(", ");
    if (listing->is_json) {
      printf("{\"protocol\": \"%s\", \"name\": \"%s\", \"is_main\": %s}", protocol, name,
             json_bool(i == 0));
    } else {
      printf("%s `%s`%s", protocol, name, i ? " (depending on its content)" : "");
    }
  }
}

static void print_routes(struct listing *listing, const char *protocol, const struct api *api) {
  struct api_cursor cursor = {.api = api};
  for (const struct api_route *route; (route = api_next_route(&cursor)) != NULL;) {
    char name[256];
    snprintf(name, sizeof name, "%s %s%s", route->method, api->path, route->path);
    print_request(listing, protocol, name, route->operations);
  }
}

static void print_requests(enum operation operation, bool is_json) {
  struct listing listing = {.operation = operation, .is_json = is_json};
  for (unsigned i = 0; i < kafka_api_count; i++) {
    print_request(&listing, "kafka", kafka_apis[i].name, kafka_apis[i].operations);
  }
  size_t count;
  const struct command *commands = command_table(&count);
  for (size_t i = 0; i < count; i++) {
    if (commands[i].handle)
      print_request(&listing, "crs2", commands[i].name, commands[i].operations);
  }
  for (unsigned i = 0; i < srwv_opcode_count; i++) {
    print_request(&listing, "srwv", srwv_opcodes[i].name, srwv_opcodes[i].operations);
  }
  print_routes(&listing, "console", &management_api);
  print_routes(&listing, "rest", &rest_api);
  print_routes(&listing, "registry", &registry_api);
  print_routes(&listing, "status", &status_api);
}

static void print_right_as_json(const struct right *right, const struct resource_naming *naming) {
  printf("{\"resource\": \"%s\", \"permissions\": [", naming->name);
  print_permissions(right->permissions, "\"", ", ");
  printf("], \"acl_resource\": \"%s\", \"acl_name_prefix\": \"%s\", \"acl_operation\": ",
         acl_resource_words[naming->acl_resource], naming->prefix);
  if (right->acl == ACL_NONE) {
    printf("null");
  } else {
    printf("\"%s\"", acl_operation_words[right->acl]);
  }
  printf(", \"policy\": \"%s\", \"or_cluster\": %s, \"or_any_topic\": %s, \"alters_existing\": %s}",
         policy_names[right->policy], json_bool(right->or_cluster), json_bool(right->or_any_topic),
         json_bool(right->alters_existing));
}

static void print_as_json(enum operation operation) {
  const struct operation_rights *row = &operations[operation];
  printf("{\"operation\": \"%s\", \"summary\": \"%s\", \"rights\": [", row->name, row->summary);
  for (unsigned i = 0, printed = 0; i < RESOURCE_KINDS; i++) {
    if (row->on[i].permissions == 0) continue;
    if (printed++) printf(", ");
    print_right_as_json(&row->on[i], &resource_namings[i]);
  }
  printf("], \"requests\": [");
  print_requests(operation, true);
  printf("]}");
}

static void print_as_section(enum operation operation) {
  const struct operation_rights *row = &operations[operation];
  const char *head =
      "\n| resource | permission | ACL operation | topic policy |\n|---|---|---|---|\n";
  printf("\n## %s\n\n%s\n", row->name, row->summary);
  for (unsigned i = 0; i < RESOURCE_KINDS; i++) {
    const struct right *right = &row->on[i];
    if (right->permissions == 0) continue;
    printf("%s| %s | ", head, resource_namings[i].name);
    print_permissions(right->permissions, "`", " or ");
    printf(" | %s%s%s%s | %s |\n",
           right->acl == ACL_NONE ? "none suffices" : acl_operation_words[right->acl],
           right->or_cluster ? ", here or on the cluster" : "",
           right->or_any_topic ? ", or write on any topic" : "",
           right->alters_existing ? "; also alter and alter_configs if it exists" : "",
           policy_names[right->policy]);
    head = "";
  }
  printf("\nRequests: ");
  print_requests(operation, false);
  puts(".");
}

int main(int argc, char **argv) {
  bool is_json = argc > 1 && strcmp(argv[1], "--json") == 0;
  puts(is_json ? "["
               : "# Authorization: operations and rights\n\nGenerated by `make docs` from "
                 "`broker/auth/operations.c` "
                 "and the dispatch tables. [Authorization](../operations/security.md#acls) "
                 "explains how the columns combine. The policy `either` means read or write, and "
                 "`group_topics` means read on every topic of the group.");
  for (enum operation operation = OPERATION_PUBLIC; operation < OPERATIONS; operation++) {
    if (is_json) {
      print_as_json(operation);
      puts(operation + 1 < OPERATIONS ? "," : "\n]");
    } else {
      print_as_section(operation);
    }
  }
  return 0;
}
