/* What the program under test logs: a pipe in the place of standard error. */
#ifndef PGCURSUS_TESTS_CAPTURE_H
#define PGCURSUS_TESTS_CAPTURE_H

void capture_begin(void);

/* What was written since capture_begin(), valid until the next one; restores standard error. */
char *capture_end(void);

#endif
