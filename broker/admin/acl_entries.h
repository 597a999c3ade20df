/* Listing, creating and deleting ACL entries (auth/acls.h) for the admin APIs (KIP-140),
 * independent of each protocol's numeric codes. */
#ifndef PGCURSUS_ADMIN_ACL_ENTRIES_H
#define PGCURSUS_ADMIN_ACL_ENTRIES_H

#include <stdbool.h>
#include <stdint.h>

#include "auth/acls.h"
#include "base/slice.h"
#include "db/array.h"
#include "server/request.h"

struct acl_entries {
  struct acl_entry *items;
  size_t count;
};

/* Maps the enumerated parts to a protocol's numeric codes. `any` is the wildcard in a filter.
 * `first` is the code of each part's first value; its other values follow consecutively. */
struct acl_numbers {
  int8_t any;
  int8_t first[ACL_PARTS]; /* enumerated parts only; the others are strings */
  int8_t count[ACL_PARTS]; /* how many of the values the protocol has; 0: all */
};

/* An entry or filter as decoded from a request. A slice without data is null. */
struct acl_message {
  int8_t resource, pattern, operation, permission;
  struct slice name, principal, host;
};

struct acl_message acl_entry_show(const struct acl_numbers *numbers, const struct acl_entry *entry);

/* Returns NULL, or an error message if an enumerated part has data that is not one of its names. */
const char *acl_entry_check_words(struct arena *arena, const struct acl_entry *entry);

/* ---- filtering ---- */

/* A part without data matches any value. */
struct acl_filter {
  struct slice parts[ACL_PARTS];
  bool is_of_resource; /* pattern type MATCH (KIP-290): entries that apply to the named resource */
  bool ignores_case;
};

/* Returns false if the message contains an unknown code. */
bool acl_filter_read(struct acl_filter *filter, const struct acl_numbers *numbers,
                     const struct acl_message *message) __attribute__((warn_unused_result));
bool acl_filter_matches(const struct acl_filter *filter, const struct acl_entry *entry);

/* Reads all entries, ordered by resource. */
void acl_entries_list(struct request *request, request_callback on_done);
struct acl_entries acl_entries_listed(struct request *request, const struct control_result *result);

/* ---- creating and deleting ---- */

/* Entries to create or delete, in a request's arena. */
struct acl_change {
  struct table_wait wait;
  struct request *request;
  struct db_array parts[ACL_PARTS];
  bool removes;
  int64_t added_count; /* once stored: the entries that did not exist */
  void (*on_done)(struct request *request, const struct control_result *result);
};

struct acl_change *acl_change_begin(struct request *request) __attribute__((returns_nonnull));

/* Adds the entry that a message describes. Returns NULL, or an error message if it is invalid. */
const char *acl_change_add(struct acl_change *change, const struct acl_numbers *numbers,
                           const struct acl_message *message) __attribute__((warn_unused_result));
/* Likewise for an entry whose enumerated parts are names from a client. It also rejects a host name
 * and a topic such as "order*", which Kafka accepts although they match no request. */
const char *acl_change_add_named(struct acl_change *change, const struct acl_entry *entry)
    __attribute__((warn_unused_result));
/* Adds an entry from acl_entries_list(). */
void acl_change_add_entry(struct acl_change *change, const struct acl_entry *entry);

/* Ends a change that will not be stored. */
void acl_change_discard(struct acl_change *change);

/* Inserts or deletes the entries. `on_done` is called once this broker enforces the change, or
 * immediately if there are no entries. */
void acl_change_store(struct acl_change *change, bool removes,
                      void (*on_done)(struct request *request,
                                      const struct control_result *result));

#endif
