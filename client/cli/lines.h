/* The reader for all input of the CLI that is held in memory: lines or whole files, from standard
 * input or a list of files, each with a limit (docs/operations/sizing.md#other-limits). The caller
 * may poll `fd` to avoid blocking.
 *
 * Text is UTF-8 without NUL, and its lines end with LF or CRLF. The reader removes the CR, and a
 * byte order mark at the start of any line, because `cat` moves those of later files there. It
 * rejects all other text, and never converts an encoding. */
#ifndef PGCURSUS_CLI_LINES_H
#define PGCURSUS_CLI_LINES_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/slice.h"

/* A larger record would not fit into a frame. */
#define LINES_RECORD_LIMIT (64u << 20)

enum lines_mode {
  LINES_TEXT,
  LINES_BINARY, /* a line has every byte before its LF */
  LINES_WHOLE,  /* each file is one line, with every byte */
};

struct line_reader {
  char **files; /* not yet opened */
  int file_count;
  const char *name; /* current file; NULL: standard input */
  int fd;           /* -1 between files and at the end */
  bool ended;
  enum lines_mode mode; /* may be changed after lines_open() */
  size_t limit;         /* bytes of a line; a multiple of 64 KiB */
  bool is_not_text;     /* the reason for `problem` */
  char problem[200];
  struct buffer bytes;
  size_t used, searched;  /* bytes returned; bytes scanned for a newline */
  uint64_t line;          /* number of the last line returned, across files */
  uint64_t earlier_lines; /* of the files before the current one */
};

/* Reads standard input when there are no files. */
void lines_open(struct line_reader *reader, char **files, int file_count, size_t limit);

/* Returns the next complete buffered line without its newline, valid until lines_fill(). A file's
 * last line needs no newline. Returns false if more input is needed, with `ended` at the end,
 * or with `*problem` set at a line that is not text. */
bool lines_next(struct line_reader *reader, struct slice *line, const char **problem);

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

/* The same for a text file. Its lines end with LF in `out`. */
int lines_read_text(const char *path, size_t limit, struct buffer *out)
    __attribute__((warn_unused_result));

/* The name of the current input, for messages. */
const char *lines_name(const struct line_reader *reader);

void lines_close(struct line_reader *reader);

#endif
