#include "admin/acl_problems.h"

#include <string.h>

#include "auth/authorizer.h"
#include "auth/rights_diff.h"
#include "auth/users.h"
#include "topic/topics.h"

/* The kind of resource with the longest prefix that the entry's name has; RESOURCE_KINDS: none. */
static enum resource resource_of(const struct acl_entry *entry) {
  enum resource found = RESOURCE_KINDS;
  for (enum resource each = 0; each < RESOURCE_KINDS; each++) {
    const struct resource_naming *naming = &resource_namings[each];
    if (slice_equals_text(entry->parts[ACL_PART_RESOURCE],
                          acl_resource_words[naming->acl_resource]) &&
        (found == RESOURCE_KINDS ||
         slice_starts_with(entry->parts[ACL_PART_NAME], slice_text(naming->prefix)))) {
      found = each;
    }
  }
  return found;
}

static const char *first_permission(unsigned permissions) {
  const struct config_permission_name *row = config_permission_names;
  if (permissions != CONFIG_PERMISSION_ADMIN) permissions &= ~(unsigned)CONFIG_PERMISSION_ADMIN;
  while (!(permissions & row->permission)) row++;
  return row->name;
}

/* An administrator's permissions cover a resource, unless it is a topic whose policy may not. */
static bool may_have_policy(const struct request *request, const struct acl_entry *entry,
                            enum resource resource) {
  const struct topic *topic =
      topics_find(request->front_end->services.topics, entry->parts[ACL_PART_NAME]);
  return resource == ON_TOPIC && topic && strcmp(topic->auth_policy, "open") != 0;
}

/* An entry for several rights has a problem only if each of them has one. */
static const char *problem_of_allow(struct request *request, const struct actor *actor,
                                    const struct acl_entry *entry, enum resource resource) {
  struct slice operation = entry->parts[ACL_PART_OPERATION], name = entry->parts[ACL_PART_NAME];
  if (slice_equals_text(entry->parts[ACL_PART_PATTERN], "prefixed")) {
    name = slice_text(arena_format(&request->arena, "%.*s\1", SLICE_PRINT(name)));
  }
  struct rights_check checks[RIGHTS_MAX_CHECKS];
  size_t count = rights_list_checks(resource, checks);
  const char *problem = nullptr;
  for (const struct rights_check *check = checks; check < checks + count; check++) {
    if (check->acl == ACL_NONE || !(check->is_main || resource == ON_CLUSTER) ||
        !(slice_equals_text(operation, "all") ||
          slice_equals_text(operation, acl_operation_words[check->acl]))) {
      continue;
    }
    const struct right *right = &operations[check->operation].on[resource];
    enum acl_resource type = resource_namings[resource].acl_resource;
    const char *found;
    if (!authorizer_heeds_entries(actor, right)) {
      found = actor->permissions ? arena_format(&request->arena, "the user lacks the permission %s",
                                                first_permission(right->permissions))
                                 : "the user has no permissions";
    } else if ((actor->permissions & CONFIG_PERMISSION_ADMIN) &&
               (actor->permissions & right->permissions) &&
               !may_have_policy(request, entry, resource)) {
      found = "the user is an administrator";
    } else if (authorizer_find_entries(actor, type, name, check->acl).denies) {
      found = "a deny entry overrides it";
    } else {
      return nullptr;
    }
    if (problem == nullptr) problem = found;
  }
  return problem;
}

const char *acl_find_problem(struct request *request, const struct acl_entry *entry) {
  const struct services *services = &request->front_end->services;
  enum resource resource = resource_of(entry);
  char *principal = arena_copy_text(&request->arena, entry->parts[ACL_PART_PRINCIPAL]);
  if (strncmp(principal, "User:", 5) != 0 || resource == RESOURCE_KINDS) return nullptr;
  struct identity identity = {.principal = principal + 5};
  if (strcmp(identity.principal, "*") == 0 || strncmp(identity.principal, "role:", 5) == 0 ||
      !users_must_log_in(services->users)) {
    return nullptr;
  }
  bool allows = slice_equals_text(entry->parts[ACL_PART_PERMISSION], "allow");
  struct user_rights rights = {.is_acl_user = true};
  if (!users_find(services->users, slice_text(identity.principal), &rights) &&
      !rights_need_no_user(request->config, identity.principal)) {
    /* A deny entry also matches the subject of a certificate. */
    return !allows && strchr(identity.principal, '=') ? nullptr : "there is no such user";
  }
  if (!allows) {
    return rights.permissions & CONFIG_PERMISSION_ADMIN ? "the user is an administrator" : nullptr;
  }
  rights_sample_address(arena_copy_text(&request->arena, entry->parts[ACL_PART_HOST]),
                        identity.address, sizeof identity.address);
  const struct actor actor =
      authorizer_make_actor(services->acls, &identity, identity.principal, &rights);
  return problem_of_allow(request, &actor, entry, resource);
}
