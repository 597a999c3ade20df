/* Cluster warnings with advice, as seen by this broker. They mirror the alerts in
 * deploy/prometheus/ for installations without Prometheus. */
#ifndef PGCURSUS_HTTP_CONSOLE_WARNINGS_H
#define PGCURSUS_HTTP_CONSOLE_WARNINGS_H

struct buffer;
struct console;

/* Appends the warnings as a JSON array, most severe first. */
void warnings_append(const struct console *console, struct buffer *out);

#endif
