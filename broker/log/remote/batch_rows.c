#include "log/remote/batch_rows.h"

#include <endian.h>

#include "db/array.h"
#include "log/record_headers.h"
#include "log/remote/block_layout.h"

/* The years 1 to 9999 in Unix milliseconds, as in the view record_rows. */
#define MIN_TIMESTAMP (-62135596800000)
#define MAX_TIMESTAMP 253402300799999
#define NO_TIMESTAMP (-1)

/* ------------------------------------------------------------------ arrays to rows */

static void add_required(struct page_writer *page, int64_t value) {
  page_writer_add_entry(page, false, 0);
  page_writer_add_number(page, value);
}

/* Returns false if the append time replaced a timestamp. */
static bool add_required_columns(struct page_writer *pages, const struct log_batch *batch) {
  struct batch_iterator iterator;
  struct log_record record;
  bool is_exact = true;
  batch_iterator_begin(&iterator, batch);
  while (batch_iterator_next(&iterator, &record)) {
    bool is_usable = record.has_timestamp && record.timestamp != NO_TIMESTAMP &&
                     record.timestamp >= MIN_TIMESTAMP && record.timestamp <= MAX_TIMESTAMP;
    add_required(&pages[PARQUET_PARTITION], batch->partition);
    add_required(&pages[PARQUET_OFFSET], record.offset);
    add_required(&pages[PARQUET_APPENDED_AT], batch->appended_at);
    add_required(&pages[PARQUET_TIMESTAMP],
                 is_usable ? record.timestamp : batch->appended_at / 1000);
    is_exact &= is_usable;
  }
  return is_exact;
}

/* Adds one list. A malformed block contributes the headers that precede the error. Returns whether
 * the list is exact. */
static bool add_headers(struct page_writer *keys, struct page_writer *values, struct slice block) {
  struct cursor cursor = cursor_over(block);
  struct slice key, value;
  uint32_t count = cursor_u32(&cursor), added = 0;
  bool is_exact = true;
  for (; added < count && record_header_next(&cursor, &key, &value); added++) {
    page_writer_add_entry(keys, added > 0, HEADER_HAS_KEY);
    is_exact &= page_writer_add_bytes(keys, key);
    page_writer_add_entry(values, added > 0, value.data ? HEADER_HAS_VALUE : HEADER_HAS_KEY);
    if (value.data) {
      page_writer_add_bytes(values, value);
    } else { /* any negative length is null, but only -1 is restored */
      is_exact &= memcmp(cursor.position - 4, "\xFF\xFF\xFF\xFF", 4) == 0;
    }
  }
  if (added == 0) {
    page_writer_add_entry(keys, false, HEADERS_EMPTY);
    page_writer_add_entry(values, false, HEADERS_EMPTY);
  }
  return is_exact && cursor_is_finished(&cursor);
}

static void add_nulls(struct page_writer *page, uint32_t rows) {
  page_writer_add_nulls(page, rows);
  if (page->leaf->is_repeated) page_writer_add_nulls(page + 1, rows);
}

/* Adds an array element that is not NULL. Returns whether the row has it exactly. */
static bool add_element(struct page_writer *page, struct slice element) {
  if (page->leaf->is_repeated) return add_headers(page, page + 1, element);
  page_writer_add_entry(page, false, 1);
  if (page->leaf->type == PARQUET_BYTE_ARRAY) return page_writer_add_bytes(page, element);
  struct cursor number = cursor_over(element);
  page_writer_add_number(page, (int64_t)cursor_u64(&number));
  return true;
}

static bool add_optional_column(struct page_writer *page, struct slice array, uint32_t count) {
  if (array.length == 0) {
    add_nulls(page, count);
    return false;
  }
  struct cursor cursor;
  struct slice element;
  bool is_exact = true;
  db_array_open(&cursor, array);
  for (uint32_t i = 0; i < count; i++) {
    if (db_array_read_bytes(&cursor, &element)) {
      is_exact &= add_element(page, element);
    } else {
      add_nulls(page, 1);
    }
  }
  return is_exact;
}

void batch_rows_add(struct page_writer pages[PARQUET_COLUMN_COUNT], const struct log_batch *batch,
                    bool is_exact[COLUMN_COUNT]) {
  for (enum column column = 0; column < COLUMN_COUNT; column++) {
    enum parquet_column page = block_page_of(column);
    if (page == PARQUET_TIMESTAMP) {
      is_exact[column] = add_required_columns(pages, batch) && batch->columns[column].length > 0;
    } else if (page != PARQUET_COLUMN_COUNT) {
      is_exact[column] =
          add_optional_column(&pages[page], batch->columns[column], batch->record_count);
    }
  }
}

/* ------------------------------------------------------------------ rows to arrays */

/* The part of an array that is not filled yet. The functions below return false if it is too
 * small. */
struct room {
  uint8_t *position, *end;
};

static inline void store_u32(uint8_t *target, uint32_t value) {
  value = htobe32(value);
  memcpy(target, &value, 4);
}

/* Writes a length and the bytes, or the length -1 if `data` is NULL. */
static inline bool put_bytes(struct room *room, struct slice value) {
  if (4 + value.length > (size_t)(room->end - room->position)) return false;
  store_u32(room->position, value.data ? (uint32_t)value.length : DB_ARRAY_NULL);
  if (value.data) memcpy(room->position + 4, value.data, value.length);
  room->position += 4 + value.length;
  return true;
}

static bool restore_scalar(struct page_reader *page, struct room *room) {
  struct slice value;
  page_reader_next(page, &value);
  if (page->leaf->type != PARQUET_INT64 || value.data == NULL) return put_bytes(room, value);
  uint64_t number;
  memcpy(&number, value.data, sizeof number);
  number = __builtin_bswap64(number);
  return put_bytes(room, slice_of(&number, sizeof number));
}

static bool restore_headers(struct page_reader *keys, struct page_reader *values,
                            struct room *room) {
  struct slice key, value;
  unsigned definition = page_reader_next(keys, &key);
  page_reader_next(values, &value);
  if (definition == HEADERS_NULL) return put_bytes(room, slice_of(NULL, 0));
  uint8_t *start = room->position; /* the element's length, and the number of headers */
  if (room->end - start < 8) return false;
  room->position += 8;
  uint32_t count = 0;
  while (definition != HEADERS_EMPTY) {
    if (key.data == NULL || !put_bytes(room, key) || !put_bytes(room, value)) return false;
    count++;
    if (!page_reader_continues_row(keys)) break;
    page_reader_next(keys, &key);
    page_reader_next(values, &value);
  }
  store_u32(start, (uint32_t)(room->position - start - 4));
  store_u32(start + 4, count);
  return true;
}

bool batch_rows_restore(struct page_reader *page, uint32_t count, uint8_t *elements,
                        size_t length) {
  struct room room = {elements, elements + length};
  bool is_list = page->leaf->is_repeated;
  for (uint32_t i = 0; i < count; i++) {
    bool fits = is_list ? restore_headers(page, page + 1, &room) : restore_scalar(page, &room);
    if (!fits) return false;
  }
  return room.position == room.end && !page->values.failed && !(is_list && page[1].values.failed);
}
