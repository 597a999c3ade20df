/* Helpers for the core modules that run a statement for a request and decode its rows. */
#ifndef PGCURSUS_SERVER_ROWS_H
#define PGCURSUS_SERVER_ROWS_H

#include "db/control.h"
#include "server/name_list.h"
#include "server/request.h"

/* The column of a statement that returns only one. */
enum { ONLY_COLUMN };

/* Allocates `list.items` with one uninitialized item per row, and sets `list.count`. At the
 * ceiling, it leaves the list empty and yields false. */
#define ROWS_ALLOCATE(request, list, rows)                                                        \
  ((list).items = arena_try_allocate(&(request)->arena,                                           \
                                     array_bytes((size_t)PQntuples(rows), sizeof *(list).items)), \
   (list).count = (list).items ? (size_t)PQntuples(rows) : 0, arena_succeeded((list).items))

/* Finds an item by name, or yields NULL. Items must start with their name, a struct slice, and be
 * sorted bytewise by it. */
#define ROWS_FIND(list, name) rows_find((list).items, (list).count, sizeof *(list).items, name)
void *rows_find(const void *items, size_t count, size_t item_size, struct slice name);

/* Decodes a result with a single text or bytea column. */
struct name_list rows_to_names(struct request *request, const struct control_result *result);

/* Decodes a text[] value. SQL NULL yields an empty list, whose `items` is not NULL. */
struct name_list rows_array_to_names(struct arena *arena, struct slice array);

/* Encodes a text[] parameter, or SQL NULL if `names` is NULL. If `is_valid` is given, names that
 * fail it are omitted, since no object can have them. */
struct db_value rows_text_array(struct request *request, const struct name_list *names,
                                bool (*is_valid)(struct slice name));

#endif
