/* Reads the embedded script and its checksums. Does not access the database. */
#include "db/schema_files.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int schema_file_version(const char *name) {
  static const char folder[] = "migrations/";
  if (strncmp(name, folder, strlen(folder)) != 0) return 0;
  return (int)strtol(name + strlen(folder), NULL, 10);
}

size_t schema_migration_count(void) {
  size_t count = 0;
  while (schema_file_version(embedded_checksums[count].name) != 0) count++;
  return count;
}

int schema_newest_version(void) {
  return schema_file_version(embedded_checksums[schema_migration_count() - 1].name);
}

bool schema_next_step(struct schema_step *step) {
  static const char marker[] = "\n--> ";
  const char *from =
      step->statements.data ? (const char *)step->statements.data : embedded_script.text;
  const char *line = strstr(from, marker);
  assert(line);
  const char *name = line + strlen(marker);
  const char *statements = name + strcspn(name, "\n");
  const char *end = strstr(statements, marker);
  if (end == NULL) return false; /* the last marker only ends a step */
  snprintf(step->name, sizeof step->name, "%.*s", (int)(statements - name), name);
  step->statements = (struct slice){(const uint8_t *)statements, (size_t)(end - statements)};
  return true;
}
