#include "base/file.h"

#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/stat.h>

/* The revocation lists of public CAs reach tens of megabytes. */
#define MAX_PEM_BYTES (64 << 20)

int file_read(const char *path, size_t limit, struct buffer *out) {
  FILE *file = fopen(path, "re");
  if (!file) return errno;
  uint8_t *room = buffer_reserve(out, limit + 1);
  size_t length = room ? fread(room, 1, limit + 1, file) : 0;
  int error = !room ? ENOMEM : ferror(file) ? errno : length > limit ? EFBIG : 0;
  out->length += length;
  fclose(file);
  return error;
}

static bool has_utf16_mark(const char *path) {
  FILE *file = fopen(path, "rbe");
  if (file == NULL) return false;
  int first = fgetc(file), second = fgetc(file);
  fclose(file);
  return (first == 0xff && second == 0xfe) || (first == 0xfe && second == 0xff);
}

const char *file_check_pem(const char *path) {
  struct stat file;
  if (stat(path, &file) != 0 || S_ISDIR(file.st_mode)) return NULL;
  if (!S_ISREG(file.st_mode)) return "not a regular file";
  if (has_utf16_mark(path)) return "the file is in UTF-16. Save it as UTF-8";
  return file.st_size > MAX_PEM_BYTES ? "the file is larger than 64 MiB" : NULL;
}
