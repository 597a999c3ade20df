/* Shared by the `kv` and `object` commands. */
#ifndef PGCURSUS_CLI_STORES_H
#define PGCURSUS_CLI_STORES_H

#include "api_client.h"

/* Requests all pages of a route that takes `after` and returns `next`, and prints the array `list`.
 * Releases `parameters`. Returns the exit status. */
int stores_print_pages(struct cli *cli, const char *route, struct json_object *parameters,
                       const char *list, const struct api_column *columns, size_t count);

/* Requests all parts of a value or an object from a route that takes `position`, and writes them to
 * stdout. With --json, appends them to `data` instead. Releases `parameters`. Returns the exit
 * status. */
int stores_download(struct cli *cli, const char *route, struct json_object *parameters,
                    struct buffer *data, int64_t *version) __attribute__((warn_unused_result));

/* Replaces `data` by the next `size` bytes of a file, or fewer at its end. Reports errors and
 * returns the exit status. */
int stores_read(FILE *file, const char *name, size_t size, struct buffer *data)
    __attribute__((warn_unused_result));

/* These convert between bytes and the member `base64` of a request or a response. */
void stores_encode(struct json_object *object, struct slice bytes);
void stores_decode(struct json_object *object, struct buffer *out);

/* Adds the member `name` if the bytes are UTF-8, and otherwise `name_base64`. */
void stores_add_bytes(struct json_object *object, const char *name, struct slice bytes);

#endif
