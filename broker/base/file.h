/* Limits on the files that a program is configured with (docs/operations/sizing.md#other-limits).
 */
#ifndef PGCURSUS_BASE_FILE_H
#define PGCURSUS_BASE_FILE_H

#include <stddef.h>

#include "base/buffer.h"

/* Appends the contents of a file or a pipe to `out`. Returns 0 or an errno value, which is EFBIG if
 * there are more than `limit` bytes. */
int file_read(const char *path, size_t limit, struct buffer *out)
    __attribute__((warn_unused_result));

/* Call this before a library loads certificates, keys or CRLs, because OpenSSL reads without a
 * limit. Returns NULL or a static error message. A directory or a missing file is left to the
 * library. */
const char *file_check_pem(const char *path) __attribute__((warn_unused_result));

#endif
