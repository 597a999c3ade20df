/* Allocation that aborts instead of returning NULL. The final log line uses write(2), because the
 * failure path must not allocate. */
#include "base/memory.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

const char memory_is_exhausted[] = "out of memory";

static _Noreturn void memory_exhausted(void) {
  static const char line[] = "FATAL out of memory; aborting (all state is safe in PostgreSQL)\n";
  ssize_t written = write(STDERR_FILENO, line, sizeof line - 1);
  (void)written;
  abort();
}

/* malloc(0) may return NULL, which would look like exhaustion. */
static size_t at_least_one(size_t size) {
  return size ? size : 1;
}

void *memory_allocate(size_t size) {
  void *block = malloc(at_least_one(size));
  if (!block) memory_exhausted();
  return block;
}

void *memory_allocate_zeroed(size_t count, size_t size) {
  void *block = calloc(at_least_one(count), at_least_one(size));
  if (!block) memory_exhausted();
  return block;
}

void *memory_resize(void *block, size_t size) {
  void *resized = realloc(block, at_least_one(size));
  if (!resized) memory_exhausted();
  return resized;
}

char *memory_copy_text(const char *text) {
  return memory_copy_slice(slice_text(text));
}

char *memory_copy_slice(struct slice bytes) {
  char *copy = memory_allocate(bytes.length + 1);
  if (bytes.length) memcpy(copy, bytes.data, bytes.length);
  copy[bytes.length] = '\0';
  return copy;
}

char *memory_format(const char *format, ...) {
  va_list arguments;
  char *text;
  va_start(arguments, format);
  if (vasprintf(&text, format, arguments) < 0) memory_exhausted();
  va_end(arguments);
  return text;
}
