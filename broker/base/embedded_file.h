/* A text file that is compiled into the daemon: see tools/embed-files. */
#ifndef PGCURSUS_BASE_EMBEDDED_FILE_H
#define PGCURSUS_BASE_EMBEDDED_FILE_H

#include <stddef.h>

struct embedded_file {
  const char *name; /* relative to the embedded folder */
  const char *text;
};

#endif
