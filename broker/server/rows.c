#include "server/rows.h"

#include <stdlib.h>

#include "db/array.h"

void *rows_find(const void *items, size_t count, size_t item_size, struct slice name) {
  return count ? bsearch(&name, items, count, item_size, slice_compare_items) : NULL;
}

struct name_list rows_to_names(struct request *request, const struct control_result *result) {
  struct name_list list;
  if (!ROWS_ALLOCATE(request, list, result->rows)) return list;
  for (size_t i = 0; i < list.count; i++)
    list.items[i] = db_get_bytes(result->rows, (int)i, ONLY_COLUMN);
  return list;
}

struct name_list rows_array_to_names(struct arena *arena, struct slice array) {
  struct cursor cursor;
  uint32_t count = db_array_open(&cursor, array);
  struct name_list names = name_list_create(arena, (int32_t)count + 1);
  for (uint32_t i = 0; i < count; i++) name_list_add(&names, db_array_next(&cursor));
  return names;
}

struct db_value rows_text_array(struct request *request, const struct name_list *names,
                                bool (*is_valid)(struct slice name)) {
  if (names == NULL) return DB_NULL;
  struct db_array array = {0};
  db_array_begin(&array, DB_TEXT);
  for (size_t i = 0; i < names->count; i++) {
    if (is_valid == NULL || is_valid(names->items[i])) db_array_add_bytes(&array, names->items[i]);
  }
  return db_text(db_array_keep(&array, &request->arena));
}
