/* `consume --last`: finds the offset at which a partition's last N selected records begin.
 *
 * Subtracting N from the end is not enough: offsets also belong to other keys, transaction markers
 * and removed records. A log can only be read forwards, so the search reads windows of growing
 * size, each before the previous one, until it has counted N records. */
#ifndef PGCURSUS_CLI_LAST_RECORDS_H
#define PGCURSUS_CLI_LAST_RECORDS_H

#include "cli.h"

struct record_selection {
  const char *key; /* NULL: any */
  bool reads_uncommitted;
};

bool record_is_selected(const struct record_selection *selection,
                        const struct pgcursus_record *record);

/* Raises `partition->offset` so that at most `count` selected records lie between it and
 * `partition->end_offset`. Both must be set. The failure is the session's, and is not reported. */
enum pgcursus_result last_records_find(struct cli *cli, const struct record_selection *selection,
                                       uint64_t count, struct pgcursus_partition *partition)
    __attribute__((warn_unused_result));

#endif
