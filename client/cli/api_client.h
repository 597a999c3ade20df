/* Calls the management API (docs/reference/api.md) on the shared broker connection, and prints its
 * responses. For example:
 *
 *   struct json_object *response;
 *   status = api_request(cli, "GET /groups/{group}", API_FIELDS({"group", name}), &response);
 *   if (status != EXIT_DONE) return status;
 *   status = api_print_list(cli, api_member(response, "member_list"), API_COLUMNS(columns));
 *   json_object_put(response);
 */
#ifndef PGCURSUS_CLI_API_CLIENT_H
#define PGCURSUS_CLI_API_CLIENT_H

#include <json-c/json.h>

#include "cli.h"
#include "table.h"

/* ---- requests -------------------------------------------------------------------------------- */

/* Returns a new object with a string for each field whose value is not NULL. The broker accepts
 * strings for numeric and Boolean parameters. Other members can be added with json-c. */
struct json_object *api_fields(const struct cli_field *fields, size_t count)
    __attribute__((returns_nonnull, warn_unused_result));
#define API_FIELDS(...)                               \
  api_fields((const struct cli_field[]){__VA_ARGS__}, \
             sizeof((const struct cli_field[]){__VA_ARGS__}) / sizeof(struct cli_field))

/* Sends a request, connecting first if necessary, and retries for --retry-ms. `route` is written as
 * in the reference: "DELETE /topics/{topic}". The members of `parameters` that it names go into the
 * path, and the others into the body, for every method. Releases `parameters`, which may be NULL.
 *
 * Reports errors, with a hint where there is one, and returns the exit status. On success, the
 * caller releases `*response`, which is NULL for an empty response. `response` may be NULL. */
int api_request(struct cli *cli, const char *route, struct json_object *parameters,
                struct json_object **response) __attribute__((warn_unused_result));

/* Like api_request() for a route with the parameter `skip` and the result `total`. Returns the
 * first response, with the elements of all pages in its array `list`. */
int api_request_all(struct cli *cli, const char *route, struct json_object *parameters,
                    const char *list, struct json_object **response)
    __attribute__((warn_unused_result));

/* Like api_request(), but an error response of the API is not reported. The result is then
 * EXIT_DONE, `*http_status` is at least 400, and `*response` has `error` and `message`. */
int api_try(struct cli *cli, const char *route, struct json_object *parameters,
            struct json_object **response, int *http_status) __attribute__((warn_unused_result));

/* Reports such an error response, with a hint if there is one. Returns the exit status. */
int api_report(struct cli *cli, struct json_object *error, int http_status);

/* ---- responses ------------------------------------------------------------------------------- */

/* These borrow a member of an object. "a.b" is member b of member a. A missing or null member, also
 * of a NULL object, gives NULL, 0 or false. api_string() returns other types as JSON. */
struct json_object *api_member(struct json_object *object, const char *name);
const char *api_string(struct json_object *object, const char *name);
int64_t api_integer(struct json_object *object, const char *name);
bool api_flag(struct json_object *object, const char *name);

/* The number of elements; 0 for anything but an array. */
size_t api_length(struct json_object *array);

/* Appends the elements of `more`, which may be NULL, to an array. */
void api_append_all(struct json_object *array, struct json_object *more);

struct api_column {
  const char *title;  /* "LAST HEARTBEAT" */
  const char *member; /* as for api_member() */
  enum table_kind kind;
};
#define API_COLUMNS(columns) (columns), sizeof(columns) / sizeof *(columns)

/* Prints an array of objects as a table. With --json, prints each object on a line, with all its
 * members. Returns the exit status. */
int api_print_list(const struct cli *cli, struct json_object *array,
                   const struct api_column *columns, size_t count)
    __attribute__((warn_unused_result));

/* Likewise for one object, with a line for each column. */
int api_print_object(const struct cli *cli, struct json_object *object,
                     const struct api_column *columns, size_t count)
    __attribute__((warn_unused_result));

/* Prints a value as one line of JSON. Returns the exit status. */
int api_print_json(struct json_object *value) __attribute__((warn_unused_result));

/* Prints `fields` with --json, and otherwise the sentence. Releases `fields`. */
int api_print_outcome(const struct cli *cli, struct json_object *fields, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

#endif
