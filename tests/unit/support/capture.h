/* Captures log output by redirecting standard error to a pipe. */
#ifndef PGCURSUS_TESTS_CAPTURE_H
#define PGCURSUS_TESTS_CAPTURE_H

void capture_begin(void);

/* Restores standard error and returns the captured text, which is valid until the next capture. */
char *capture_end(void);

#endif
