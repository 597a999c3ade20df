/* Recent time series for the console's charts, kept so that a newly opened page has data at once.
 * Points come from the cluster stats, which are refreshed more often while a page is open. Memory
 * is bounded by a ring of points and by the number of group partitions in the stats. */
#ifndef PGCURSUS_HTTP_MANAGEMENT_HISTORY_H
#define PGCURSUS_HTTP_MANAGEMENT_HISTORY_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"

struct management_options;
struct history;

#define HISTORY_POINTS 240u

struct history *history_open(const struct management_options *options)
    __attribute__((returns_nonnull, warn_unused_result));
void history_close(struct history *history);

/* Notes that a page is open, which raises the sampling rate. */
void history_watch(struct history *history);

/* Appends a JSON object with one array per series, for points after `after_ms` (Unix milliseconds).
 * Unknown values are null. */
void history_append(const struct history *history, struct buffer *out, int64_t after_ms);

/* Appends the lag history of each partition that a group consumes, for the topics that
 * `shows` accepts. */
void history_append_group(const struct history *history, struct buffer *out, struct slice group,
                          bool (*shows)(const void *context, const char *topic),
                          const void *context);

/* Appends the history of a topic; see topic_history.h. */
void history_append_topic(struct history *history, struct buffer *out, struct slice topic,
                          bool (*shows)(const void *context, const char *group),
                          const void *context);

#endif
