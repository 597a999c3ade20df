/* Counters, gauges and histograms, exposed in the Prometheus text format.
 *
 * Metrics are registered at startup and updated only on the event loop. A metric has up to two
 * labels; each combination of label values is a series, created by metric_with(). */
#ifndef PGCURSUS_BASE_METRICS_H
#define PGCURSUS_BASE_METRICS_H

#include "base/buffer.h"

struct metric;        /* a family: name, help, type, label names */
struct metric_series; /* one combination of label values */

/* Registers a family for the life of the process. Unused label names are NULL. `name` follows
 * Prometheus conventions (pgcursus_requests_total, ..._seconds). */
struct metric *metric_counter(const char *name, const char *help, const char *label1,
                              const char *label2);
struct metric *metric_gauge(const char *name, const char *help, const char *label1,
                            const char *label2);
/* `bounds` holds `count` ascending upper bounds and must stay valid. */
struct metric *metric_histogram(const char *name, const char *help, const char *label1,
                                const char *label2, const double *bounds, unsigned count);

/* The series for these label values (NULL for absent labels); created on first use. Keep the
 * pointer on hot paths. */
struct metric_series *metric_with(struct metric *metric, const char *value1, const char *value2);

/* These register a family without labels, and return its only series. */
struct metric_series *metric_plain_counter(const char *name, const char *help);
struct metric_series *metric_plain_gauge(const char *name, const char *help);

void metric_add(struct metric_series *series, double amount);    /* counter, gauge */
void metric_set(struct metric_series *series, double value);     /* gauge, or external counter */
void metric_observe(struct metric_series *series, double value); /* histogram */
double metric_value(const struct metric_series *series);         /* counter, gauge */
/* Sums all series of the named counter or gauge. Returns NAN if there are none. */
double metrics_sum(const char *name);

/* Appends every family in the Prometheus text exposition format. */
void metrics_render(struct buffer *out);

/* Writes gauges directly, without registering them, for series that come and go (such as those of
 * consumer groups). Write the family's header first, then its samples. The variable arguments are
 * pairs of `const char *` label and value, terminated by NULL. */
void metrics_append_gauge(struct buffer *out, const char *name, const char *help);
void metrics_append_sample(struct buffer *out, const char *name, double value, ...)
    __attribute__((sentinel));

#endif
