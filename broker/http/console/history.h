/* What the console's plots show: some figures of the last minutes, so that a page that is opened
 * has them at once. The points come from the survey of the cluster, which is taken more often while
 * somebody looks. Bounded: a ring of points, and as many groups' partitions as a survey has. */
#ifndef PGCURSUS_HTTP_CONSOLE_HISTORY_H
#define PGCURSUS_HTTP_CONSOLE_HISTORY_H

#include <stdint.h>

#include "base/buffer.h"

struct console_options;
struct history;

struct history *history_open(const struct console_options *options)
    __attribute__((returns_nonnull, warn_unused_result));
void history_close(struct history *history);

/* Somebody looks at a page now. */
void history_watch(struct history *history);

/* Appends an object of arrays, a member a figure, with the points later than `after_ms` (Unix
 * milliseconds); null: not known. */
void history_append(const struct history *history, struct buffer *out, int64_t after_ms);

/* Likewise the lag of each partition that a group consumes. */
void history_append_group(const struct history *history, struct buffer *out, struct slice group);

#endif
