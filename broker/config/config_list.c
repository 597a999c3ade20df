/* Parses the list settings sasl_users and static_consumer_groups from JSON in which all scalars are
 * strings (see config_file.c). The read_*() functions return NULL or an allocated error message. */
#include <json-c/json.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/json_scan.h"
#include "base/memory.h"
#include "base/text.h"
#include "config/config_private.h"

/* Replaces `*text` by a copy without white space at both ends. */
static char *read_text(struct json_object *value, const char *name, char **text) {
  if (!json_object_is_type(value, json_type_string)) {
    return memory_format("text expected for %s", name);
  }
  struct slice trimmed = text_trim(slice_text(json_object_get_string(value)));
  free(*text);
  *text = memory_format("%.*s", (int)trimmed.length, (const char *)trimmed.data);
  return NULL;
}

/* ------------------------------------------------------------------ sasl_users */

const struct config_permission_name config_permission_names[] = {
    {"admin", CONFIG_PERMISSION_ADMIN},           {"transaction", CONFIG_PERMISSION_TRANSACTION},
    {"topic.read", CONFIG_PERMISSION_TOPIC_READ}, {"topic.write", CONFIG_PERMISSION_TOPIC_WRITE},
    {"group", CONFIG_PERMISSION_GROUP},           {NULL, 0},
};

unsigned config_permission_of(const char *name) {
  const struct config_permission_name *row = config_permission_names;
  while (row->name && strcasecmp(name, row->name) != 0) row++;
  return strcmp(name, "*") == 0 ? CONFIG_PERMISSION_ALL : row->permission;
}

static const char *name_at(struct json_object *names, size_t index) {
  return json_object_get_string(json_object_array_get_idx(names, index));
}

/* Unknown or duplicate names are fatal only with enable_sasl, so they go into `user->problem`. */
static char *read_permissions(struct json_object *names, struct config_user *user) {
  if (!json_object_is_type(names, json_type_array)) {
    return memory_copy_text("a list is expected for permissions");
  }
  for (size_t i = 0; i < json_object_array_length(names); i++) {
    const char *name = name_at(names, i);
    unsigned permission = config_permission_of(name), repeated = 0;
    for (size_t j = 0; j < i; j++) repeated += strcasecmp(name, name_at(names, j)) == 0;
    user->rights.permissions |= permission;
    if (user->problem || (permission && !repeated)) continue;
    user->problem = permission ? memory_format("has the permission %s twice", name)
                               : memory_format(
                                     "has the unknown permission \"%s\"; expected admin, "
                                     "topic.read, topic.write, group, transaction and *",
                                     name);
  }
  return NULL;
}

/* Returns a problem that takes precedence over invalid permission names, or NULL. */
static const char *find_problem(const struct config_user *user) {
  if (!*user->principal) return "has a blank principal";
  /* In topic ACLs this prefix denotes a database role. */
  if (strncmp(user->principal, "role:", 5) == 0) return "has a principal that begins with role:";
  if (!*user->password) return "has a blank password";
  if (strlen(user->password) > CONFIG_PASSWORD_MAX_LENGTH) return "has a password that is too long";
  return NULL;
}

/* "token" is Cursus's name for the password. */
static bool is_password_key(const char *name) {
  return strcmp(name, "password") == 0 || strcmp(name, "token") == 0;
}

static char *read_kind(struct json_object *value, struct config_user *user) {
  const char *kind = value ? json_object_get_string(value) : "";
  user->rights.is_acl_user = strcmp(kind, "acl") == 0;
  if (user->rights.is_acl_user || strcmp(kind, "permissions") == 0) return NULL;
  return memory_format("invalid user kind \"%s\"; expected acl or permissions", kind);
}

static char *read_user(struct json_object *item, struct config_user *user) {
  char *error = NULL;
  user->principal = memory_copy_text("");
  user->password = memory_copy_text("");
  json_object_object_foreach(item, name, value) {
    if (strcmp(name, "principal") == 0) {
      error = read_text(value, name, &user->principal);
    } else if (strcmp(name, "permissions") == 0) {
      error = read_permissions(value, user);
    } else if (strcmp(name, "kind") == 0) {
      error = read_kind(value, user);
    } else if (!is_password_key(name)) {
      error = memory_format(
          "unknown user key \"%s\"; expected principal, password, permissions or kind", name);
    } else if (*user->password) {
      error = memory_copy_text("a user has both password and token; specify only one");
    } else if (!(error = read_text(value, name, &user->password)) && *user->password) {
      free(user->password); /* restore white space: passwords are compared exactly */
      user->password = memory_copy_text(json_object_get_string(value));
    }
    if (error) return error;
  }
  if (!json_object_object_get_ex(item, "kind", NULL)) {
    user->rights.is_acl_user = user->rights.permissions == 0;
  }
  const char *problem = find_problem(user);
  if (!problem) return NULL;
  free(user->problem);
  user->problem = memory_copy_text(problem);
  return NULL;
}

char *config_mask_users(const char *text) {
  struct json_object *list = json_scan_parse_own(slice_text(text));
  for (size_t i = 0; i < json_object_array_length(list); i++) {
    struct json_object *user = json_object_array_get_idx(list, i);
    json_object_object_foreach(user, name, value) {
      (void)value;
      if (is_password_key(name)) json_object_object_add(user, name, json_object_new_string("***"));
    }
  }
  char *masked =
      memory_copy_text(json_object_to_json_string_ext(list, JSON_C_TO_STRING_NOSLASHESCAPE));
  json_object_put(list);
  return masked;
}

/* ------------------------------------------------------------------ static_consumer_groups */

static char *read_number(struct json_object *value, const char *name, int64_t *number) {
  const char *text = json_object_get_string(value);
  char *end;
  *number = strtoll(text, &end, 10);
  if (end != text && !*end && *number >= 1 && *number <= INT32_MAX) return NULL;
  return memory_format("%s must be a positive integer, not \"%s\"", name, text);
}

/* Returns the group's entry for a topic, adding it if necessary. */
static struct config_group_topic *group_topic(struct config_group *group, const char *name) {
  for (unsigned i = 0; i < group->topic_count; i++) {
    if (strcmp(group->topics[i].topic, name) == 0) return &group->topics[i];
  }
  group->topics =
      memory_resize(group->topics, array_bytes(group->topic_count + 1, sizeof *group->topics));
  struct config_group_topic *topic = &group->topics[group->topic_count++];
  *topic = (struct config_group_topic){.topic = memory_copy_text(name)};
  return topic;
}

static char *read_topics(struct json_object *names, struct config_group *group) {
  if (!json_object_is_type(names, json_type_array)) {
    return memory_copy_text("a list is expected for topics");
  }
  for (size_t i = 0; i < json_object_array_length(names); i++)
    group_topic(group, name_at(names, i));
  return NULL;
}

static char *read_partitions(struct json_object *partitions, struct config_group *group) {
  char *error = NULL;
  if (!json_object_is_type(partitions, json_type_object)) {
    return memory_copy_text("a mapping is expected for topic_partitions");
  }
  json_object_object_foreach(partitions, topic, count) {
    if (!error)
      error = read_number(count, "topic_partitions", &group_topic(group, topic)->partitions);
  }
  return error;
}

static char *read_group(struct json_object *item, struct config_group *group) {
  char *error = NULL;
  group->name = memory_copy_text("");
  group->consumer_count = 1;
  json_object_object_foreach(item, name, value) {
    if (strcmp(name, "name") == 0) {
      error = read_text(value, name, &group->name);
    } else if (strcmp(name, "consumer_count") == 0) {
      error = read_number(value, name, &group->consumer_count);
    } else if (strcmp(name, "topics") == 0) {
      error = read_topics(value, group);
    } else if (strcmp(name, "topic_partitions") == 0) {
      error = read_partitions(value, group);
    } else {
      error = memory_format(
          "unknown group key \"%s\"; expected name, consumer_count, topics or topic_partitions",
          name);
    }
    if (error) return error;
  }
  size_t length = 0;
  while ((unsigned char)group->name[length] > ' ' && group->name[length] != 0x7F) length++;
  if (length == 0 || length > 249 || group->name[length]) {
    return memory_copy_text("a group needs a name of at most 249 bytes without white space");
  }
  return group->topic_count ? NULL : memory_format("no topics for group %s", group->name);
}

/* ------------------------------------------------------------------ both */

char *config_list_parse(struct config *config, const struct config_setting *setting,
                        const char *text) {
  void *field = (char *)config + setting->offset;
  struct config_users *users = setting->kind == CONFIG_USERS ? field : NULL;
  struct config_groups *groups = field;
  config_list_free(config, setting);
  struct json_object *list = json_scan_parse_own(slice_text(text));
  size_t count = json_object_array_length(list);
  char *error = NULL;
  if (users) {
    users->items = memory_allocate_zeroed(count, sizeof *users->items);
  } else {
    groups->items = memory_allocate_zeroed(count, sizeof *groups->items);
  }
  for (size_t i = 0; i < count && !error; i++) {
    struct json_object *item = json_object_array_get_idx(list, i);
    char *reason = !json_object_is_type(item, json_type_object)
                       ? memory_copy_text("a mapping is expected")
                   : users ? read_user(item, &users->items[users->count++])
                           : read_group(item, &groups->items[groups->count++]);
    if (reason) error = memory_format("item %zu: %s", i + 1, reason);
    free(reason);
  }
  json_object_put(list);
  return error;
}

void config_list_free(struct config *config, const struct config_setting *setting) {
  void *field = (char *)config + setting->offset;
  if (setting->kind == CONFIG_USERS) {
    struct config_users *users = field;
    for (unsigned i = 0; i < users->count; i++) {
      free(users->items[i].principal);
      free(users->items[i].password);
      free(users->items[i].problem);
    }
    free(users->items);
    *users = (struct config_users){0};
    return;
  }
  struct config_groups *groups = field;
  for (unsigned i = 0; i < groups->count; i++) {
    for (unsigned j = 0; j < groups->items[i].topic_count; j++)
      free(groups->items[i].topics[j].topic);
    free(groups->items[i].topics);
    free(groups->items[i].name);
  }
  free(groups->items);
  *groups = (struct config_groups){0};
}
