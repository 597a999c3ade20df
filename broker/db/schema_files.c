/* Names, order and checksums of the embedded files. Does not access the database. */
#include "db/schema_files.h"

#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/hex.h"

void schema_file_checksum(const struct embedded_file *file, char checksum[SCHEMA_CHECKSUM_SIZE]) {
  unsigned char digest[EVP_MAX_MD_SIZE];
  unsigned length = 0;
  if (EVP_Digest(file->text, strlen(file->text), digest, &length, EVP_sha256(), NULL) != 1) abort();
  hex_format(checksum, slice_of(digest, length));
}

int schema_file_version(const struct embedded_file *file) {
  const char *slash = strrchr(file->name, '/');
  return (int)strtol(slash ? slash + 1 : file->name, NULL, 10);
}

int schema_newest_version(void) {
  return schema_file_version(&embedded_migrations[embedded_migration_count - 1]);
}

size_t schema_current_count(void) {
  return 2 + embedded_function_count + embedded_view_count;
}

const struct embedded_file *schema_current_file(size_t index) {
  if (index == 0) return &embedded_roles;
  index--;
  if (index < embedded_function_count) return &embedded_functions[index];
  index -= embedded_function_count;
  return index < embedded_view_count ? &embedded_views[index] : &embedded_grants;
}

char *schema_current_checksums(void) {
  struct buffer json = {0};
  for (size_t i = 0; i < schema_current_count(); i++) {
    const struct embedded_file *file = schema_current_file(i);
    char checksum[SCHEMA_CHECKSUM_SIZE];
    schema_file_checksum(file, checksum);
    buffer_append_format(&json, "%s\"%s\": \"%s\"", i ? ", " : "{", file->name, checksum);
  }
  buffer_append(&json, "}", sizeof "}");
  return (char *)json.data;
}
