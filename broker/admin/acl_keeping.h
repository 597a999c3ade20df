/* Finds the further ACL entries with which new ones change only what they name.
 *
 * The first entry of a pattern closes its resources to all other principals. Each of them gets an
 * allow entry with the same pattern, so that it keeps future resources too. That entry may also
 * cover a resource that was closed to the principal, which then gets a deny entry for it. If that
 * would override one of its allow entries, the principal gets entries for existing names instead.
 * Each step has effects of its own, so the caller compares the rights again until none follows. */
#ifndef PGCURSUS_ADMIN_ACL_KEEPING_H
#define PGCURSUS_ADMIN_ACL_KEEPING_H

#include "auth/rights_diff.h"
#include "base/buffer.h"

struct acl_keeping {
  struct arena *arena; /* for the texts of the added entries */
  /* Of struct acl_entry. At first it has the requested ones, which differ only in their operation.
   */
  struct buffer entries;
  /* private */
  size_t requested_count;
  bool has_changed; /* in this step */
  struct json_object *seen, *intended;
};

/* Changes the further entries to undo unintended differences. Returns false if they stay. */
bool acl_keeping_extend(struct acl_keeping *keeping, const struct rights_diff *diff);

void acl_keeping_release(struct acl_keeping *keeping);

#endif
