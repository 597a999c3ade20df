/* Structured logging to standard error, one event per line, as text or JSON.
 *
 * An event is a fixed message plus key/value pairs for its context (peer, broker, topic, request).
 * Never pass secrets such as passwords or an unmasked DSN. */
#ifndef PGCURSUS_BASE_REPORT_H
#define PGCURSUS_BASE_REPORT_H

#include <stdbool.h>

enum report_level { REPORT_DEBUG, REPORT_INFO, REPORT_WARN, REPORT_ERROR };
enum report_format { REPORT_TEXT, REPORT_JSON };

void report_set_level(enum report_level level);
void report_set_format(enum report_format format);
bool report_is_enabled(enum report_level level);

/* Logs one event. `message` must be a string literal. It is followed by pairs of `const char *` key
 * and value, terminated by NULL; pairs with a NULL value are omitted. Thread-safe.
 *
 * Repeats are suppressed: of warnings, errors and events with a `reason`, only the first with a
 * given message and reason is written. The rest are counted and summarized in later lines with
 * `suppressed`. Nothing is suppressed at level REPORT_DEBUG.
 *
 * report_event(REPORT_WARN, "handshake failed", "peer", peer, "reason", reason, NULL); */
void report_event(enum report_level level, const char *message, ...) __attribute__((sentinel));

/* Writes the summaries of suppressed events that are due, or all of them. Call from a timer and at
 * exit; otherwise they appear only with a later event. */
void report_write_repeats(bool all);

#endif
