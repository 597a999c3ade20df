/* The reader for all input of the CLI that is held in memory: lines or whole files, from standard
 * input or a list of files, each with a limit (docs/operations/limits.md#input). The caller may
 * poll `fd` to avoid blocking. */
#ifndef PGCURSUS_CLI_LINES_H
#define PGCURSUS_CLI_LINES_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/slice.h"

/* A larger record would not fit into a frame. */
#define LINES_RECORD_LIMIT (64u << 20)

struct line_reader {
  char **files; /* not yet opened */
  int file_count;
  const char *name; /* current file; NULL: standard input */
  int fd;           /* -1 between files and at the end */
  bool ended;
  bool is_whole; /* set after lines_open(): each file is one line, including its newlines */
  size_t limit;  /* bytes of a line; a multiple of 64 KiB */
  char problem[80];
  struct buffer bytes;
  size_t used, searched; /* bytes returned; bytes scanned for a newline */
  uint64_t line;         /* number of the last line returned, across files */
};

/* Reads standard input when there are no files. */
void lines_open(struct line_reader *reader, char **files, int file_count, size_t limit);

/* Returns the next complete buffered line without its newline, valid until lines_fill(). A file's
 * last line needs no newline. Returns false if more input is needed or, with `ended`, at the
 * end. */
bool lines_next(struct line_reader *reader, struct slice *line);

/* Reads once, after lines_next() has returned false. May block unless `fd` is readable. Returns
 * NULL or an error message. */
const char *lines_fill(struct line_reader *reader);

/* Blocks until there is a line. Returns false at the end, or with `*problem` set after an error or
 * an interrupt. */
bool lines_wait(struct line_reader *reader, struct slice *line, const char **problem);

/* Reads a whole file into the empty buffer `out`, where a NUL follows it. "-" is standard input.
 * Reports errors and returns the exit status. */
int lines_read_file(const char *path, size_t limit, struct buffer *out)
    __attribute__((warn_unused_result));

/* The name of the current input, for messages. */
const char *lines_name(const struct line_reader *reader);

/* Discards the remaining input. */
void lines_stop(struct line_reader *reader);

void lines_close(struct line_reader *reader);

#endif
