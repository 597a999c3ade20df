/* Cluster warnings with advice, as seen by this broker. They mirror the alerts in
 * deploy/prometheus/ for installations without Prometheus. */
#ifndef PGCURSUS_HTTP_MANAGEMENT_WARNINGS_H
#define PGCURSUS_HTTP_MANAGEMENT_WARNINGS_H

struct buffer;
struct management;

enum severity {
  SEVERITY_NOTICE,  /* a recommendation */
  SEVERITY_WARNING, /* needs attention */
  SEVERITY_ERROR,   /* something is failing now */
};

/* Appends the warnings of at least this severity, most severe first, as the elements of a JSON
 * array. They have the members `check`, `severity`, `message` and `advice`. */
void warnings_append(const struct management *management, enum severity minimum,
                     struct buffer *out);

#endif
