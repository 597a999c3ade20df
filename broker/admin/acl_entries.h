/* The entries of auth/acls.h as administrators list, add and remove them, whatever numbers their
 * protocol has for the words in them. */
#ifndef PGCURSUS_ADMIN_ACL_ENTRIES_H
#define PGCURSUS_ADMIN_ACL_ENTRIES_H

#include <libpq-fe.h>
#include <stdbool.h>
#include <stdint.h>

#include "auth/acls.h"
#include "base/slice.h"
#include "db/array.h"

struct control_result;
struct request;

/* The columns of acl_entries. */
enum acl_part {
  ACL_PART_RESOURCE,
  ACL_PART_NAME,
  ACL_PART_PATTERN,
  ACL_PART_PRINCIPAL,
  ACL_PART_HOST,
  ACL_PART_OPERATION,
  ACL_PART_PERMISSION,
  ACL_PARTS
};

/* A protocol's numbers for words: in a filter one means any, and each list begins at its own. */
struct acl_numbers {
  int8_t any;
  int8_t first[ACL_PARTS]; /* of the parts that are words: the others are texts */
};

/* An entry, or a filter, as a message has it. A text without data is missing. */
struct acl_message {
  int8_t resource, pattern, operation, permission;
  struct slice name, principal, host;
};

struct acl_message acl_entry_show(const struct acl_numbers *numbers, const PGresult *rows, int row);

/* ------------------------------------------------------------------ finding */

/* What there is no text for fits anything. */
struct acl_filter {
  struct slice parts[ACL_PARTS];
  bool is_of_resource; /* the name is that of a resource, and fits entries that apply to it */
  bool ignores_case;
};

/* False: a number in it is unknown. */
bool acl_filter_read(struct acl_filter *filter, const struct acl_numbers *numbers,
                     const struct acl_message *message) __attribute__((warn_unused_result));
bool acl_filter_fits(const struct acl_filter *filter, const PGresult *rows, int row);

/* Reads all entries, those of one resource behind one another. */
void acl_entries_list(struct request *request,
                      void (*on_done)(struct request *request,
                                      const struct control_result *result));

/* ------------------------------------------------------------------ changing */

/* Entries to add or to remove, in the arena of a request. */
struct acl_change {
  struct table_wait wait; /* first */
  struct request *request;
  struct db_array parts[ACL_PARTS];
  void (*on_done)(struct request *request, const struct control_result *result);
};

struct acl_change *acl_change_begin(struct request *request) __attribute__((returns_nonnull));

/* Adds the entry that a message describes, or says why there can be none such. */
const char *acl_change_add(struct acl_change *change, const struct acl_numbers *numbers,
                           const struct acl_message *message) __attribute__((warn_unused_result));
/* Adds a row of acl_entries_list(). */
void acl_change_add_row(struct acl_change *change, const PGresult *rows, int row);

/* Adds the entries to the table, or removes them. `on_done` is called once this node goes by the
 * change, at once when there is none. */
void acl_change_store(struct acl_change *change, bool removes,
                      void (*on_done)(struct request *request,
                                      const struct control_result *result));

#endif
