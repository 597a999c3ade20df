#include "admin/acl_keeping.h"

#include <json-c/json.h>
#include <string.h>

static const struct acl_entry *entry_at(const struct acl_keeping *keeping, size_t index) {
  return (const struct acl_entry *)keeping->entries.data + index;
}

static size_t count_entries(const struct acl_keeping *keeping) {
  return keeping->entries.length / sizeof(struct acl_entry);
}

/* The sets are objects whose keys are texts from memory_format(), which these functions free. */
static bool set_has(struct json_object *set, char *key) {
  bool is_member = json_object_object_get_ex(set, key, nullptr);
  free(key);
  return is_member;
}

/* Returns whether the key is new. */
static bool set_add(struct json_object *set, char *key) {
  int before = json_object_object_length(set);
  json_object_object_add(set, key, nullptr);
  free(key);
  return json_object_object_length(set) > before;
}

static const char *name_at(const struct rights_probe *probe, size_t index) {
  return json_object_get_string(json_object_array_get_idx(probe->names, index));
}

/* The caller frees it. */
static char *acl_name_at(const struct rights_probe *probe, size_t index) {
  return memory_format("%s%s", resource_namings[probe->resource].prefix, name_at(probe, index));
}

/* Adds an entry for any host and the requested type of resource, unless it was added before. */
static void add(struct acl_keeping *keeping, const char *permission, const char *principal,
                const char *operation, struct slice pattern, struct slice name) {
  char *key = memory_format("%s %s %.*s %zu %s %.*s", permission, operation, SLICE_PRINT(pattern),
                            strlen(principal), principal, SLICE_PRINT(name));
  if (!set_add(keeping->seen, key)) return;
  keeping->has_changed = true;
  const struct acl_entry entry = {
      {[ACL_PART_RESOURCE] = entry_at(keeping, 0)->parts[ACL_PART_RESOURCE],
       [ACL_PART_NAME] = arena_copy(keeping->arena, name),
       [ACL_PART_PATTERN] = pattern,
       [ACL_PART_PRINCIPAL] = slice_text(arena_format(keeping->arena, "User:%s", principal)),
       [ACL_PART_HOST] = slice_text("*"),
       [ACL_PART_OPERATION] = slice_text(operation),
       [ACL_PART_PERMISSION] = slice_text(permission)}};
  buffer_append(&keeping->entries, &entry, sizeof entry);
}

/* ------------------------------------------------------------------ losses */

static bool is_denied_on_purpose(const struct acl_keeping *keeping, const char *principal,
                                 const char *operation) {
  for (size_t i = 0; i < keeping->requested_count; i++) {
    const struct slice *parts = entry_at(keeping, i)->parts;
    struct slice named = parts[ACL_PART_PRINCIPAL];
    named = slice_of(named.data + strlen("User:"), named.length - strlen("User:"));
    if (slice_equals_text(parts[ACL_PART_PERMISSION], "deny") &&
        slice_equals_text(parts[ACL_PART_HOST], "*") &&
        (slice_equals_text(named, principal) || slice_equals_text(named, "*")) &&
        (slice_equals_text(parts[ACL_PART_OPERATION], operation) ||
         slice_equals_text(parts[ACL_PART_OPERATION], "all"))) {
      return true;
    }
  }
  return false;
}

static bool covers_some(const struct acl_entry *entry, const struct rights_difference *loss) {
  bool is_prefix = slice_equals_text(entry->parts[ACL_PART_PATTERN], "prefixed");
  bool is_covered = false;
  for (size_t i = 0; i < loss->probe_count && !is_covered; i++) {
    char *name = acl_name_at(loss->probes[i], 0);
    is_covered = is_prefix ? slice_starts_with(slice_text(name), entry->parts[ACL_PART_NAME])
                           : slice_compare(slice_text(name), entry->parts[ACL_PART_NAME]) == 0;
    free(name);
  }
  return is_covered;
}

/* Returns the principal of a further deny entry that may have caused a loss, or NULL. The entry of
 * a database role also applies to its members. */
static const char *find_wide_denial(const struct acl_keeping *keeping,
                                    const struct rights_difference *loss, const char *operation) {
  for (size_t i = keeping->requested_count; i < count_entries(keeping); i++) {
    const struct acl_entry *entry = entry_at(keeping, i);
    const char *principal = (const char *)entry->parts[ACL_PART_PRINCIPAL].data + strlen("User:");
    bool are_roles =
        strncmp(principal, "role:", 5) == 0 && strncmp(loss->principal, "role:", 5) == 0;
    if ((are_roles || strcmp(principal, loss->principal) == 0) &&
        slice_equals_text(entry->parts[ACL_PART_PERMISSION], "deny") &&
        slice_equals_text(entry->parts[ACL_PART_OPERATION], operation) &&
        covers_some(entry, loss)) {
      return principal;
    }
  }
  return nullptr;
}

/* Withdraws the entries that a principal has got. The next comparison finds its losses again. */
static void narrow(struct acl_keeping *keeping, const char *principal) {
  struct acl_entry *entries = (struct acl_entry *)keeping->entries.data;
  size_t kept = keeping->requested_count;
  struct slice named = slice_text(arena_format(keeping->arena, "User:%s", principal));
  for (size_t i = kept; i < count_entries(keeping); i++) {
    if (slice_compare(entries[i].parts[ACL_PART_PRINCIPAL], named) != 0)
      entries[kept++] = entries[i];
  }
  buffer_cut(&keeping->entries, kept * sizeof *entries);
  set_add(keeping->seen, memory_format("narrowed %s", principal));
  keeping->has_changed = true;
}

/* Returns whether the principal gets an entry. */
static bool keep(struct acl_keeping *keeping, const struct rights_difference *loss,
                 const char *operation) {
  const char *principal = loss->principal;
  if (is_denied_on_purpose(keeping, principal, operation)) return false;
  if (!set_has(keeping->seen, memory_format("narrowed %s", principal))) {
    const struct acl_entry first = *entry_at(keeping, 0);
    add(keeping, "allow", principal, operation, first.parts[ACL_PART_PATTERN],
        first.parts[ACL_PART_NAME]);
    set_add(keeping->seen, memory_format("kept %s", principal));
    return true;
  }
  for (size_t i = 0; i < loss->probe_count; i++) {
    const struct rights_probe *probe = loss->probes[i];
    if (probe->stands_for == PROBE_FUTURE_PREFIX) continue;
    for (size_t n = 0; n < json_object_array_length(probe->names); n++) {
      char *name = acl_name_at(probe, n);
      add(keeping, "allow", principal, operation, slice_text("literal"), slice_text(name));
      free(name);
    }
  }
  return true;
}

/* Describe comes last, and only if no other operation implies it. */
static void undo_loss(struct acl_keeping *keeping, const struct rights_difference *loss) {
  if (strcmp(loss->principal, "ANONYMOUS") == 0) {
    keep(keeping, loss, "all");
    return;
  }
  bool names_subjects = slice_starts_with(entry_at(keeping, 0)->parts[ACL_PART_NAME],
                                          slice_text(resource_namings[ON_SUBJECT].prefix));
  for (size_t i = 0; i < loss->check_count; i++) {
    const struct rights_check *check = loss->checks[i];
    if (!check->is_main || check->acl == ACL_DESCRIBE) continue;
    /* Delete on the pattern of a subject's topic would also allow deleting that topic. */
    if (check->acl == ACL_DELETE && loss->resource == ON_SUBJECT && !names_subjects) continue;
    if (keep(keeping, loss, check->label)) {
      set_add(keeping->seen, memory_format("describes %s", loss->principal));
    }
  }
  for (size_t i = 0; i < loss->check_count; i++) {
    if (loss->checks[i]->is_main && loss->checks[i]->acl == ACL_DESCRIBE &&
        !set_has(keeping->seen, memory_format("describes %s", loss->principal))) {
      keep(keeping, loss, "describe");
    }
  }
}

/* ------------------------------------------------------------------ gains */

/* Whether the deny entry for another probe's prefix covers this name too. */
static bool has_shorter_prefix(const struct rights_difference *gain, const struct rights_probe *own,
                               const char *name) {
  for (size_t i = 0; i < gain->probe_count; i++) {
    const struct rights_probe *probe = gain->probes[i];
    if (probe != own && probe->stands_for == PROBE_FUTURE_PREFIX &&
        slice_starts_with(slice_text(name), slice_text(name_at(probe, 0)))) {
      return true;
    }
  }
  return false;
}

static void undo_gain(struct acl_keeping *keeping, const struct rights_difference *gain,
                      const char *operation) {
  for (size_t i = 0; i < gain->probe_count; i++) {
    const struct rights_probe *probe = gain->probes[i];
    const char *pattern = probe->stands_for == PROBE_FUTURE_PREFIX ? "prefixed" : "literal";
    for (size_t n = 0; n < json_object_array_length(probe->names); n++) {
      if (has_shorter_prefix(gain, probe, name_at(probe, n))) continue;
      char *name = acl_name_at(probe, n);
      if (*name)
        add(keeping, "deny", gain->principal, operation, slice_text(pattern), slice_text(name));
      free(name);
    }
  }
}

/* In the first comparison, every gain comes from the requested entries. */
static void handle_gain(struct acl_keeping *keeping, const struct rights_difference *gain,
                        bool is_first) {
  for (size_t i = 0; i < gain->check_count; i++) {
    const struct rights_check *check = gain->checks[i];
    if (!check->is_main || gain->host) continue;
    char *key = memory_format("%s %s", check->label, gain->principal);
    if (is_first) {
      set_add(keeping->intended, key);
    } else if (!set_has(keeping->intended, key) &&
               set_has(keeping->seen, memory_format("kept %s", gain->principal)) &&
               !set_has(keeping->seen, memory_format("narrowed %s", gain->principal))) {
      undo_gain(keeping, gain, check->label);
    }
  }
}

/* ------------------------------------------------------------------ a round */

/* Returns whether there was such a principal. */
static bool narrow_where_needed(struct acl_keeping *keeping, const struct rights_diff *diff) {
  for (const struct rights_difference *each = diff->differences; each; each = each->next) {
    for (size_t i = 0; i < each->check_count && !each->is_gain; i++) {
      const char *operation = each->checks[i]->label;
      if (is_denied_on_purpose(keeping, each->principal, operation)) continue;
      const char *principal = find_wide_denial(keeping, each, operation);
      if (principal) narrow(keeping, principal);
    }
  }
  return keeping->has_changed;
}

bool acl_keeping_extend(struct acl_keeping *keeping, const struct rights_diff *diff) {
  bool is_first = keeping->seen == nullptr;
  if (is_first) {
    keeping->requested_count = count_entries(keeping);
    keeping->seen = json_object_new_object();
    keeping->intended = json_object_new_object();
  }
  keeping->has_changed = false;
  if (!is_first && narrow_where_needed(keeping, diff)) return true;
  struct slice type = entry_at(keeping, 0)->parts[ACL_PART_RESOURCE];
  for (const struct rights_difference *each = diff->differences; each; each = each->next) {
    /* A group or a subject also depends on topics, and follows once those are put right. */
    if (!slice_equals_text(type,
                           acl_resource_words[resource_namings[each->resource].acl_resource]) ||
        (!is_first && each->resource == ON_SUBJECT && keeping->has_changed)) {
      continue;
    }
    if (each->is_gain) {
      handle_gain(keeping, each, is_first);
    } else if (!each->host) {
      undo_loss(keeping, each);
    }
  }
  return keeping->has_changed;
}

void acl_keeping_release(struct acl_keeping *keeping) {
  buffer_release(&keeping->entries);
  json_object_put(keeping->seen);
  json_object_put(keeping->intended);
}
