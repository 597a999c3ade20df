/* One-dimensional PostgreSQL arrays in binary format: building parameters and reading results
 * element by element. */
#ifndef PGCURSUS_DB_ARRAY_H
#define PGCURSUS_DB_ARRAY_H

#include "base/arena.h"
#include "base/buffer.h"
#include "base/cursor.h"
#include "db/values.h"

/* Zero the struct, then call db_array_begin(). The buffer owns the bytes. */
struct db_array {
  struct buffer bytes;
  uint32_t count;
};

/* PostgreSQL's array_recv(): dimensions, flags, element type; when there are elements, their count
 * and the lower bound; then each as a length and its bytes. */
#define DB_ARRAY_HEADER_SIZE 20u
#define DB_ARRAY_NULL 0xFFFFFFFFu /* the length of a NULL */

/* Starts an empty array, reusing the buffer. `element_type` is an OID from pg_type. */
static inline void db_array_begin(struct db_array *array, Oid element_type) {
  array->bytes.length = 0;
  array->count = 0;
  buffer_append_u32(&array->bytes, 0); /* dimensions: set with the first element */
  buffer_append_u32(&array->bytes, 0); /* no NULLs */
  buffer_append_u32(&array->bytes, element_type);
}

static inline void db_array_begin_element(struct db_array *array, uint32_t length) {
  if (array->count++ == 0) {
    buffer_patch_u32(&array->bytes, 0, 1);
    buffer_append_u32(&array->bytes, 0);
    buffer_append_u32(&array->bytes, 1); /* lower bound */
  }
  buffer_patch_u32(&array->bytes, 12, array->count);
  buffer_append_u32(&array->bytes, length);
}

static inline void db_array_add_int4(struct db_array *array, int32_t value) {
  db_array_begin_element(array, 4);
  buffer_append_u32(&array->bytes, (uint32_t)value);
}

static inline void db_array_add_int8(struct db_array *array, int64_t value) {
  db_array_begin_element(array, 8);
  buffer_append_u64(&array->bytes, (uint64_t)value);
}

/* Text or bytes. */
static inline void db_array_add_bytes(struct db_array *array, struct slice value) {
  db_array_begin_element(array, (uint32_t)value.length);
  buffer_append_slice(&array->bytes, value);
}

static inline void db_array_add_null(struct db_array *array) {
  db_array_begin_element(array, DB_ARRAY_NULL);
}

/* A value of a composite type, as record_recv() reads it: the number of attributes, then each with
 * its type, its length and its bytes. */
static inline void db_array_add_row(struct db_array *array, const Oid *types,
                                    const struct db_parameter *values, uint32_t count) {
  uint32_t length = 4;
  for (uint32_t i = 0; i < count; i++) length += 8 + (uint32_t)values[i].length;
  db_array_begin_element(array, length);
  buffer_append_u32(&array->bytes, count);
  for (uint32_t i = 0; i < count; i++) {
    buffer_append_u32(&array->bytes, types[i]);
    buffer_append_u32(&array->bytes, values[i].data ? (uint32_t)values[i].length : DB_ARRAY_NULL);
    if (values[i].data) buffer_append(&array->bytes, values[i].data, (size_t)values[i].length);
  }
}

static inline struct db_parameter db_array_parameter(const struct db_array *array) {
  return db_bytes(buffer_slice(&array->bytes));
}

static inline void db_array_release(struct db_array *array) {
  buffer_release(&array->bytes);
  array->count = 0;
}

/* Copies the encoded array into the arena and releases `array`. */
static inline struct slice db_array_keep(struct db_array *array, struct arena *arena) {
  struct slice kept = arena_copy(arena, buffer_slice(&array->bytes));
  db_array_release(array);
  return kept;
}

/* Starts reading a result array and positions the cursor at its first element. Returns the number
 * of elements, or 0 if the array is empty or malformed. */
static inline uint32_t db_array_open(struct cursor *cursor, struct slice array) {
  *cursor = cursor_over(array);
  uint32_t dimensions = cursor_u32(cursor);
  cursor_take(cursor, 8); /* flags, type */
  uint32_t length = cursor_u32(cursor);
  cursor_take(cursor, 4); /* lower bound */
  return cursor->failed || dimensions != 1 ? 0 : length;
}

/* Returns the element type from an array's header. */
static inline Oid db_array_type(struct slice array) {
  struct cursor cursor = cursor_over(array);
  cursor_take(&cursor, 8);
  return cursor_u32(&cursor);
}

/* These read the next element. For NULL and at the end they return false and leave `*value`
 * unchanged. */
static inline bool db_array_read_bytes(struct cursor *cursor, struct slice *value) {
  if (cursor->position == cursor->end) return false;
  uint32_t length = cursor_u32(cursor);
  if (length == DB_ARRAY_NULL) return false;
  *value = cursor_take(cursor, length);
  return true;
}

static inline bool db_array_read_int8(struct cursor *cursor, int64_t *value) {
  if (cursor->position == cursor->end || cursor_u32(cursor) != 8) return false;
  *value = (int64_t)cursor_u64(cursor);
  return true;
}

/* These return the next element, or an empty or zero value for NULL. */
static inline struct slice db_array_next(struct cursor *cursor) {
  struct slice value = slice_of(NULL, 0);
  db_array_read_bytes(cursor, &value);
  return value;
}

static inline int64_t db_array_next_int8(struct cursor *cursor) {
  int64_t value = 0;
  db_array_read_int8(cursor, &value);
  return value;
}

static inline int32_t db_array_next_int4(struct cursor *cursor) {
  return cursor_u32(cursor) == 4 ? (int32_t)cursor_u32(cursor) : 0;
}

#endif
