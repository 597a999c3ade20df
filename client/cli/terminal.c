/* See terminal.h. */
#include "terminal.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/printable.h"
#include "base/text.h"

struct terminal {
  FILE *original;        /* NULL unless the stream is a terminal */
  struct buffer pending; /* the start of a character whose other bytes are still to come */
};

static struct terminal output, errors;

/* The number of bytes at the end that may be the start of a UTF-8 character. */
static size_t incomplete_length(struct slice bytes) {
  for (size_t length = 1; length <= 3 && length <= bytes.length; length++) {
    struct slice end = slice_skip(bytes, bytes.length - length);
    if (end.data[0] < 0x80) return 0;
    if (end.data[0] >= 0xC0) return text_utf8_length(end) == 0 ? length : 0;
  }
  return 0;
}

static ssize_t write_printable(void *cookie, const char *data, size_t size) {
  struct terminal *terminal = cookie;
  struct buffer *pending = &terminal->pending, text = {0};
  buffer_append(pending, data, size);
  size_t complete = pending->length - incomplete_length(buffer_slice(pending));
  printable_append(&text, slice_of(pending->data, complete));
  buffer_drop_front(pending, complete);
  if (text.length) fwrite(text.data, 1, text.length, terminal->original);
  buffer_release(&text);
  return fflush(terminal->original) == 0 && !ferror(terminal->original) ? (ssize_t)size : 0;
}

static FILE *protect(struct terminal *terminal, FILE *stream, int buffering) {
  if (!isatty(fileno(stream))) return stream;
  terminal->original = stream;
  FILE *filter = fopencookie(terminal, "w", (cookie_io_functions_t){.write = write_printable});
  if (filter == NULL) abort();
  setvbuf(filter, NULL, buffering, BUFSIZ);
  return filter;
}

/* glibc allows assignments to the standard streams (its manual, "Standard Streams"). */
void terminal_protect(void) {
  stdout = protect(&output, stdout, _IOLBF);
  stderr = protect(&errors, stderr, _IONBF);
}

void terminal_write_raw(FILE *stream, struct slice bytes) {
  FILE *original = stream == stdout ? output.original : errors.original;
  if (bytes.length == 0) return;
  if (original) fflush(stream);
  fwrite(bytes.data, 1, bytes.length, original ? original : stream);
  if (original) fflush(original);
}
