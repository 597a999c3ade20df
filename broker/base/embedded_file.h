/* A text file that is compiled into the daemon with #embed. The array that holds it is unsigned,
 * because UTF-8 has bytes above CHAR_MAX, and ends with an added NUL. */
#ifndef PGCURSUS_BASE_EMBEDDED_FILE_H
#define PGCURSUS_BASE_EMBEDDED_FILE_H

#include <stddef.h>

struct embedded_file {
  const char *name; /* relative to the embedded folder */
  const char *text;
};

#endif
