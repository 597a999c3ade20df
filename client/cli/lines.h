/* Reads lines from standard input or a list of files. The caller polls `fd` to avoid blocking. */
#ifndef PGCURSUS_CLI_LINES_H
#define PGCURSUS_CLI_LINES_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/slice.h"

struct line_reader {
  char **files; /* not yet opened */
  int file_count;
  const char *name; /* current file; NULL: standard input */
  int fd;           /* -1 between files and at the end */
  bool ended;
  bool is_whole; /* set after lines_open(): each file is one line, including its newlines */
  struct buffer bytes;
  size_t used, searched; /* bytes returned; bytes scanned for a newline */
  uint64_t line;         /* number of the last line returned, across files */
};

/* Reads standard input when there are no files. */
void lines_open(struct line_reader *reader, char **files, int file_count);

/* Returns the next complete buffered line without its newline, valid until lines_fill(). A file's
 * last line needs no newline. Returns false if more input is needed or, with `ended`, at the
 * end. */
bool lines_next(struct line_reader *reader, struct slice *line);

/* Reads once. May block unless `fd` is readable. Returns NULL or an error message. */
const char *lines_fill(struct line_reader *reader);

/* The name of the current input, for messages. */
const char *lines_name(const struct line_reader *reader);

/* Discards the remaining input. */
void lines_stop(struct line_reader *reader);

void lines_close(struct line_reader *reader);

#endif
