#include "log/remote/parquet_page.h"

#include <endian.h>

#include "base/text.h"

const struct parquet_leaf parquet_leaves[PARQUET_COLUMN_COUNT] = {
    [PARQUET_PARTITION] = {"partition", PARQUET_INT32, PARQUET_UNANNOTATED, 0, false},
    [PARQUET_OFFSET] = {"offset", PARQUET_INT64, PARQUET_UNANNOTATED, 0, false},
    [PARQUET_APPENDED_AT] = {"appended_at", PARQUET_INT64, PARQUET_MICROSECONDS, 0, false},
    [PARQUET_TIMESTAMP] = {"timestamp", PARQUET_INT64, PARQUET_MILLISECONDS, 0, false},
    [PARQUET_KEY] = {"key", PARQUET_BYTE_ARRAY, PARQUET_UNANNOTATED, 1, false},
    [PARQUET_PAYLOAD] = {"payload", PARQUET_BYTE_ARRAY, PARQUET_UNANNOTATED, 1, false},
    [PARQUET_EVENT_TYPE] = {"event_type", PARQUET_BYTE_ARRAY, PARQUET_STRING, 1, false},
    [PARQUET_SCHEMA_VERSION] = {"schema_version", PARQUET_INT64, PARQUET_UNANNOTATED, 1, false},
    [PARQUET_AGGREGATE_VERSION] = {"aggregate_version", PARQUET_INT64, PARQUET_UNANNOTATED, 1,
                                   false},
    [PARQUET_METADATA] = {"metadata", PARQUET_BYTE_ARRAY, PARQUET_STRING, 1, false},
    [PARQUET_HEADER_KEY] = {"key", PARQUET_BYTE_ARRAY, PARQUET_STRING, HEADER_HAS_KEY, true},
    [PARQUET_HEADER_VALUE] = {"value", PARQUET_BYTE_ARRAY, PARQUET_UNANNOTATED, HEADER_HAS_VALUE,
                              true},
};

/* At most 2, so a level never spans two bytes. A repetition level has one bit. */
static unsigned definition_bits(const struct parquet_leaf *leaf) {
  return leaf->max_definition < 2 ? leaf->max_definition : 2;
}

/* ------------------------------------------------------------------ writing */

void page_writer_begin(struct page_writer *page, enum parquet_column column) {
  page->leaf = &parquet_leaves[column];
  page->count = page->repetitions.length = page->definitions.length = page->values.length = 0;
  page->min = INT64_MAX;
  page->max = INT64_MIN;
}

static void pad_with_zeros(struct buffer *levels, size_t length) {
  if (length <= levels->length) return;
  size_t missing = length - levels->length;
  memset(buffer_extend(levels, missing), 0, missing);
}

static void set_level(struct buffer *levels, size_t bit, unsigned level) {
  pad_with_zeros(levels, bit / 8 + 1);
  levels->data[bit / 8] |= (uint8_t)(level << bit % 8);
}

void page_writer_add_entry(struct page_writer *page, bool continues_row, unsigned definition) {
  if (continues_row) set_level(&page->repetitions, page->count, 1);
  if (definition) {
    set_level(&page->definitions, page->count * definition_bits(page->leaf), definition);
  }
  page->count++;
}

void page_writer_add_number(struct page_writer *page, int64_t value) {
  uint64_t encoded = htole64((uint64_t)value);
  buffer_append(&page->values, &encoded, page->leaf->type == PARQUET_INT32 ? 4 : 8);
  if (value < page->min) page->min = value;
  if (value > page->max) page->max = value;
}

/* Fills in the four bytes at `start` with the number of bytes that follow them. */
static void patch_length(struct buffer *out, size_t start) {
  uint32_t length = htole32((uint32_t)(out->length - start - 4));
  memcpy(out->data + start, &length, 4);
}

bool page_writer_add_bytes(struct page_writer *page, struct slice value) {
  bool is_exact = page->leaf->annotation != PARQUET_STRING || text_is_utf8(value);
  size_t start = page->values.length;
  buffer_extend(&page->values, 4);
  if (is_exact) {
    buffer_append_slice(&page->values, value);
  } else {
    text_append_utf8(&page->values, value);
  }
  patch_length(&page->values, start);
  return is_exact;
}

/* A length, the header of a bit-packed run, and the levels in groups of eight. */
static void append_levels(struct buffer *out, struct buffer *levels, size_t count, unsigned bits) {
  size_t start = out->length, groups = (count + 7) / 8;
  buffer_extend(out, 4);
  buffer_append_varint(out, groups << 1 | 1);
  pad_with_zeros(levels, groups * bits);
  buffer_append_slice(out, buffer_slice(levels));
  patch_length(out, start);
}

void page_writer_finish(struct page_writer *page, struct buffer *out) {
  unsigned bits = definition_bits(page->leaf);
  if (page->leaf->is_repeated) append_levels(out, &page->repetitions, page->count, 1);
  if (bits) append_levels(out, &page->definitions, page->count, bits);
  buffer_append_slice(out, buffer_slice(&page->values));
}

void page_writer_release(struct page_writer *page) {
  buffer_release(&page->repetitions);
  buffer_release(&page->definitions);
  buffer_release(&page->values);
}

/* ------------------------------------------------------------------ reading */

/* A little-endian length and that many bytes. */
static inline struct slice take_byte_array(struct cursor *cursor) {
  return cursor_take(cursor, __builtin_bswap32(cursor_u32(cursor)));
}

static struct slice take_levels(struct cursor *contents) {
  struct cursor run = cursor_over(take_byte_array(contents));
  while (cursor_u8(&run) & 0x80) continue; /* the run's header only repeats its length */
  return cursor_take(&run, cursor_remaining(&run));
}

void page_reader_begin(struct page_reader *page, enum parquet_column column,
                       struct slice contents) {
  *page = (struct page_reader){.leaf = &parquet_leaves[column], .values = cursor_over(contents)};
  if (page->leaf->is_repeated) page->repetitions = take_levels(&page->values);
  if (page->leaf->max_definition) page->definitions = take_levels(&page->values);
}

unsigned page_reader_next(struct page_reader *page, struct slice *value) {
  const struct parquet_leaf *leaf = page->leaf;
  unsigned bits = definition_bits(leaf), definition = 0;
  size_t bit = page->index++ * bits;
  if (bit / 8 < page->definitions.length) {
    definition = (unsigned)page->definitions.data[bit / 8] >> bit % 8 & ((1u << bits) - 1);
  } else if (bits) {
    page->values.failed = true;
  }
  if (definition != leaf->max_definition) {
    *value = slice_of(NULL, 0);
  } else if (leaf->type == PARQUET_INT64) {
    *value = cursor_take(&page->values, 8);
  } else {
    *value = take_byte_array(&page->values);
  }
  return definition;
}

bool page_reader_continues_row(const struct page_reader *page) {
  return !page->values.failed && page->index / 8 < page->repetitions.length &&
         (page->repetitions.data[page->index / 8] >> page->index % 8 & 1);
}

void page_reader_skip_rows(struct page_reader *page, uint64_t rows) {
  struct slice value;
  while (rows > 0 && !page->values.failed) {
    page_reader_next(page, &value);
    if (!page_reader_continues_row(page)) rows--;
  }
}
