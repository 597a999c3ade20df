/* What is wrong with the cluster, as this node sees it, in sentences for people: what it means, and
 * what to do. The same as the alerts in deploy/prometheus/, for those who have no Prometheus. */
#ifndef PGCURSUS_HTTP_CONSOLE_WARNINGS_H
#define PGCURSUS_HTTP_CONSOLE_WARNINGS_H

struct buffer;
struct console;

/* Appends a JSON array, the worst first; empty when all is well. */
void warnings_append(const struct console *console, struct buffer *out);

#endif
