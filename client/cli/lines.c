/* See lines.h. */
#include "lines.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "cli.h"

#define READ_SIZE 65536u

void lines_open(struct line_reader *reader, char **files, int file_count, size_t limit) {
  *reader =
      (struct line_reader){.files = files, .file_count = file_count, .fd = -1, .limit = limit};
  if (file_count == 0) reader->fd = STDIN_FILENO;
}

bool lines_next(struct line_reader *reader, struct slice *line) {
  size_t have = reader->bytes.length;
  if (reader->searched == have) return false;
  const uint8_t *start = reader->bytes.data + reader->used;
  const uint8_t *from = reader->bytes.data + reader->searched;
  const uint8_t *end = memchr(from, '\n', have - reader->searched);
  if (reader->is_whole) end = reader->fd < 0 ? reader->bytes.data + have - 1 : NULL;
  if (!end) {
    reader->searched = have;
    return false;
  }
  *line = slice_of(start, (size_t)(end - start));
  reader->used += line->length + 1;
  reader->searched = reader->used;
  reader->line++;
  return true;
}

static void drop_used(struct line_reader *reader) {
  buffer_drop_front(&reader->bytes, reader->used);
  reader->searched -= reader->used;
  reader->used = 0;
}

/* Terminates the last line of an input and advances to the next file. */
static void finish_file(struct line_reader *reader) {
  if (reader->is_whole || reader->bytes.length > reader->used)
    buffer_append_text(&reader->bytes, "\n");
  if (reader->fd > STDIN_FILENO) close(reader->fd);
  reader->fd = -1;
  reader->ended = reader->file_count == 0;
}

const char *lines_name(const struct line_reader *reader) {
  return reader->name && strcmp(reader->name, "-") != 0 ? reader->name : "standard input";
}

static const char *open_next(struct line_reader *reader) {
  const char *name = reader->name = *reader->files++;
  reader->file_count--;
  reader->fd = strcmp(name, "-") == 0 ? STDIN_FILENO : open(name, O_RDONLY | O_CLOEXEC);
  return reader->fd < 0 ? strerror(errno) : NULL;
}

/* buffer_reserve() could take twice the limit, and aborts if memory runs out. */
static bool make_room(struct line_reader *reader) {
  struct buffer *bytes = &reader->bytes;
  if (bytes->capacity - bytes->length >= READ_SIZE) return true;
  size_t capacity = MIN(2 * bytes->length, reader->limit) + READ_SIZE;
  uint8_t *data = realloc(bytes->data, capacity);
  if (data == NULL) return false;
  bytes->data = data;
  bytes->capacity = capacity;
  return true;
}

/* Checks the first line in the buffer. Later ones are shorter than one read. */
static const char *check_limit(struct line_reader *reader) {
  size_t limit = reader->limit;
  if (reader->bytes.length <= limit) return NULL;
  if (!reader->is_whole && memchr(reader->bytes.data, '\n', limit + 1)) return NULL;
  char subject[32] = "it";
  if (!reader->is_whole) snprintf(subject, sizeof subject, "line %" PRIu64, reader->line + 1);
  bool is_mib = limit % (1u << 20) == 0;
  snprintf(reader->problem, sizeof reader->problem, "%s is larger than %zu %s", subject,
           limit >> (is_mib ? 20 : 10), is_mib ? "MiB" : "KiB");
  return reader->problem;
}

const char *lines_fill(struct line_reader *reader) {
  if (reader->ended) return NULL;
  drop_used(reader);
  if (reader->fd < 0) {
    const char *problem = open_next(reader);
    if (problem) return problem;
  }
  if (!make_room(reader)) return strerror(ENOMEM);
  ssize_t count = read(reader->fd, reader->bytes.data + reader->bytes.length, READ_SIZE);
  if (count < 0 && (errno == EINTR || errno == EAGAIN)) return NULL;
  if (count < 0) return strerror(errno);
  if (count == 0) finish_file(reader);
  reader->bytes.length += (size_t)count;
  return count > 0 ? check_limit(reader) : NULL;
}

bool lines_wait(struct line_reader *reader, struct slice *line, const char **problem) {
  *problem = NULL;
  while (!lines_next(reader, line)) {
    if (reader->ended) return false;
    *problem = lines_fill(reader);
    /* An interrupt also ends the program that writes to the pipe, so the input may be incomplete.
     */
    if (cli_is_stopping()) *problem = "interrupted";
    if (*problem) return false;
  }
  return true;
}

int lines_read_file(const char *path, size_t limit, struct buffer *out) {
  struct line_reader reader;
  char *files[] = {(char *)(uintptr_t)path};
  lines_open(&reader, files, 1, limit);
  reader.is_whole = true;
  struct slice contents;
  const char *problem;
  if (lines_wait(&reader, &contents, &problem)) {
    *out = reader.bytes;
    out->data[out->length = contents.length] = '\0';
    reader.bytes = (struct buffer){0};
  }
  int status = problem ? cli_error("cannot read %s: %s", lines_name(&reader), problem) : EXIT_DONE;
  lines_close(&reader);
  return status;
}

void lines_stop(struct line_reader *reader) {
  reader->ended = true;
  reader->searched = reader->bytes.length;
}

void lines_close(struct line_reader *reader) {
  if (reader->fd > STDIN_FILENO) close(reader->fd);
  buffer_release(&reader->bytes);
}
