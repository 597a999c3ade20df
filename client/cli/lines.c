/* See lines.h. */
#include "lines.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/text.h"
#include "cli.h"

#define READ_SIZE 65536u
#define BYTE_ORDER_MARK "\xef\xbb\xbf"

/* ---- text ------------------------------------------------------------------------------------ */

static bool starts_with(struct slice line, const char *mark) {
  return line.length >= strlen(mark) && memcmp(line.data, mark, strlen(mark)) == 0;
}

static struct slice skip_byte_order_marks(struct slice line) {
  size_t length = strlen(BYTE_ORDER_MARK);
  while (starts_with(line, BYTE_ORDER_MARK))
    line = slice_of(line.data + length, line.length - length);
  return line;
}

/* Takes a line without its LF. Returns NULL, or why it is not text. The reason quotes nothing,
 * because the line may be a password. */
static const char *clean_line(struct slice *line) {
  *line = skip_byte_order_marks(*line);
  if (line->length > 0 && line->data[line->length - 1] == '\r') line->length--;
  if (line->length == 0) return NULL;
  if (starts_with(*line, "\xff\xfe") || starts_with(*line, "\xfe\xff"))
    return "has the byte order mark of UTF-16 or UTF-32. Save the text as UTF-8";
  if (memchr(line->data, '\0', line->length))
    return "has a NUL byte, as in UTF-16 or binary data. Save the text as UTF-8";
  if (!text_is_utf8(*line))
    return "is not valid UTF-8, and may have an encoding such as Latin-1. Save the text as UTF-8";
  if (memchr(line->data, '\r', line->length))
    return "has a carriage return (CR) without a line feed. Save the text with LF or CRLF line "
           "ends";
  return NULL;
}

/* ---- reading --------------------------------------------------------------------------------- */

void lines_open(struct line_reader *reader, char **files, int file_count, size_t limit) {
  *reader =
      (struct line_reader){.files = files, .file_count = file_count, .fd = -1, .limit = limit};
  if (file_count == 0) reader->fd = STDIN_FILENO;
}

static uint64_t next_line_in_file(const struct line_reader *reader) {
  return reader->line - reader->earlier_lines + 1;
}

bool lines_next(struct line_reader *reader, struct slice *line, const char **problem) {
  *problem = NULL;
  size_t have = reader->bytes.length;
  if (reader->searched == have) return false;
  const uint8_t *start = reader->bytes.data + reader->used;
  const uint8_t *from = reader->bytes.data + reader->searched;
  const uint8_t *end = memchr(from, '\n', have - reader->searched);
  if (reader->mode == LINES_WHOLE) end = reader->fd < 0 ? reader->bytes.data + have - 1 : NULL;
  if (!end) {
    reader->searched = have;
    return false;
  }
  *line = slice_of(start, (size_t)(end - start));
  const char *reason = reader->mode == LINES_TEXT ? clean_line(line) : NULL;
  if (reason) {
    snprintf(reader->problem, sizeof reader->problem, "line %" PRIu64 " %s",
             next_line_in_file(reader), reason);
    reader->is_not_text = true;
    *problem = reader->problem;
    return false;
  }
  reader->used += (size_t)(end - start) + 1;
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
  struct slice rest = buffer_slice(&reader->bytes);
  if (reader->mode == LINES_TEXT) rest = skip_byte_order_marks(rest);
  if (reader->mode == LINES_WHOLE || rest.length > 0) {
    buffer_append_text(&reader->bytes, "\n");
  } else {
    reader->bytes.length = reader->searched = 0;
  }
  if (reader->fd > STDIN_FILENO) close(reader->fd);
  reader->fd = -1;
  reader->ended = reader->file_count == 0;
}

static const char *name_of(const char *path) {
  return path && strcmp(path, "-") != 0 ? path : "standard input";
}

const char *lines_name(const struct line_reader *reader) {
  return name_of(reader->name);
}

static const char *open_next(struct line_reader *reader) {
  const char *name = reader->name = *reader->files++;
  reader->file_count--;
  reader->earlier_lines = reader->line;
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
  bool has_lines = reader->mode != LINES_WHOLE;
  if (has_lines && memchr(reader->bytes.data, '\n', limit + 1)) return NULL;
  char subject[32] = "it";
  if (has_lines) snprintf(subject, sizeof subject, "line %" PRIu64, next_line_in_file(reader));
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
  while (!lines_next(reader, line, problem)) {
    if (*problem || reader->ended) return false;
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
  reader.mode = LINES_WHOLE;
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

int lines_read_text(const char *path, size_t limit, struct buffer *out) {
  struct buffer bytes = {0};
  int status = lines_read_file(path, limit, &bytes);
  struct slice rest = buffer_slice(&bytes);
  for (size_t number = 1; status == EXIT_DONE && rest.length > 0; number++) {
    const uint8_t *end = memchr(rest.data, '\n', rest.length);
    struct slice line = slice_of(rest.data, end ? (size_t)(end - rest.data) : rest.length);
    rest = end ? slice_of(end + 1, rest.length - line.length - 1) : slice_of(NULL, 0);
    const char *reason = clean_line(&line);
    if (reason) status = cli_error("cannot read %s: line %zu %s", name_of(path), number, reason);
    buffer_append_slice(out, line);
    if (end) buffer_append_u8(out, '\n');
  }
  *buffer_reserve(out, 1) = '\0';
  if (status != EXIT_DONE) buffer_release(out);
  buffer_release(&bytes);
  return status;
}

void lines_close(struct line_reader *reader) {
  if (reader->fd > STDIN_FILENO) close(reader->fd);
  buffer_release(&reader->bytes);
}
