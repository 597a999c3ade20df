/* The recent size, write rate and consumer lag of each topic, sampled by history.c. The number of
 * topics is limited; beyond it, a requested topic replaces the least recently requested one. */
#ifndef PGCURSUS_HTTP_MANAGEMENT_TOPIC_HISTORY_H
#define PGCURSUS_HTTP_MANAGEMENT_TOPIC_HISTORY_H

#include <stdbool.h>

#include "base/buffer.h"

struct stats_results;
struct topic_history;

struct topic_history *topic_history_open(void) __attribute__((returns_nonnull, warn_unused_result));
void topic_history_close(struct topic_history *history);

/* Adds a point for each topic, and forgets the topics that no longer exist. */
void topic_history_add(struct topic_history *history, const struct stats_results *results);

/* Adds a point without values. */
void topic_history_add_gap(struct topic_history *history);

/* Appends a JSON object with `times` (Unix milliseconds) and one array per series. They are empty
 * until the next point if the topic has not been sampled yet. The lag is the highest among the
 * groups that `shows` accepts. */
void topic_history_append(struct topic_history *history, struct buffer *out, struct slice topic,
                          bool (*shows)(const void *context, const char *group),
                          const void *context);

#endif
