/* See capture.h. */
#include "capture.h"

#include <unistd.h>

#include "unit.h"

static int saved_stderr, read_end;
static char captured[65536];

void capture_begin(void) {
  int ends[2];
  assert_int_equal(pipe(ends), 0);
  saved_stderr = dup(STDERR_FILENO);
  dup2(ends[1], STDERR_FILENO);
  close(ends[1]);
  read_end = ends[0];
}

char *capture_end(void) {
  dup2(saved_stderr, STDERR_FILENO);
  close(saved_stderr);
  size_t length = 0;
  ssize_t count;
  while ((count = read(read_end, captured + length, sizeof captured - 1 - length)) > 0)
    length += (size_t)count;
  captured[length] = '\0';
  close(read_end);
  return captured;
}
