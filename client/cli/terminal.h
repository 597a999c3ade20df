/* Keeps stored text from controlling the terminal. If stdout or stderr is one, everything that is
 * printed on it passes through printable_append(). Pipes and files receive every byte. */
#ifndef PGCURSUS_CLI_TERMINAL_H
#define PGCURSUS_CLI_TERMINAL_H

#include <stdio.h>

#include "base/slice.h"

/* Replaces stdout and stderr where they are terminals. Call it once, before any output. */
void terminal_protect(void);

/* Prints the program's own control sequences on stdout or stderr. Any stored text in `bytes` must
 * already be printable. */
void terminal_write_raw(FILE *stream, struct slice bytes);

static inline void terminal_control(FILE *stream, const char *sequence) {
  terminal_write_raw(stream, slice_text(sequence));
}

#endif
