/* The comments give the names of the fields in parquet.thrift, from which the enums also come. */
#include "log/remote/parquet_metadata.h"

#include <endian.h>

#include "log/remote/thrift.h"

enum repetition { REQUIRED = 0, OPTIONAL = 1, REPEATED = 2 };
enum { ENCODING_PLAIN = 0, ENCODING_RLE = 3 };
enum { DATA_PAGE = 0 };
enum { CODEC_ZSTD = 6 };
enum { CONVERTED_UTF8 = 0, CONVERTED_LIST = 3, CONVERTED_MILLIS = 9, CONVERTED_MICROS = 10 };
enum { LOGICAL_STRING = 1, LOGICAL_LIST = 3, LOGICAL_TIMESTAMP = 8 };
enum { UNIT_MILLIS = 1, UNIT_MICROS = 2 };

/* Older readers know only the converted type. */
static const struct {
  int32_t converted_type;
  unsigned logical_type, time_unit;
} annotations[] = {
    [PARQUET_STRING] = {CONVERTED_UTF8, LOGICAL_STRING, 0},
    [PARQUET_LIST] = {CONVERTED_LIST, LOGICAL_LIST, 0},
    [PARQUET_MILLISECONDS] = {CONVERTED_MILLIS, LOGICAL_TIMESTAMP, UNIT_MILLIS},
    [PARQUET_MICROSECONDS] = {CONVERTED_MICROS, LOGICAL_TIMESTAMP, UNIT_MICROS},
};

/* The groups around the two header columns: a three-level list (LogicalTypes.md, "Lists"). */
#define HEADER_GROUP_COUNT 3u
static const struct group {
  const char *name;
  enum repetition repetition;
  int32_t child_count;
  enum parquet_annotation annotation;
} header_groups[HEADER_GROUP_COUNT] = {
    {"headers", OPTIONAL, 1, PARQUET_LIST},
    {"list", REPEATED, 1, PARQUET_UNANNOTATED},
    {"element", REQUIRED, 2, PARQUET_UNANNOTATED},
};

void parquet_append_page_header(struct buffer *file, struct parquet_chunk *chunk) {
  struct thrift thrift = {.out = file};
  chunk->position = (int64_t)file->length;
  thrift_begin_struct(&thrift, THRIFT_ELEMENT);
  thrift_i32(&thrift, 1, DATA_PAGE);                /* type */
  thrift_i32(&thrift, 2, chunk->plain_length);      /* uncompressed_page_size */
  thrift_i32(&thrift, 3, chunk->compressed_length); /* compressed_page_size */
  thrift_begin_struct(&thrift, 5);                  /* data_page_header */
  thrift_i32(&thrift, 1, chunk->entry_count);       /* num_values */
  thrift_i32(&thrift, 2, ENCODING_PLAIN);           /* encoding */
  thrift_i32(&thrift, 3, ENCODING_RLE);             /* definition_level_encoding */
  thrift_i32(&thrift, 4, ENCODING_RLE);             /* repetition_level_encoding */
  thrift_end_struct(&thrift);
  thrift_end_struct(&thrift);
  chunk->header_length = (int32_t)((int64_t)file->length - chunk->position);
}

/* ------------------------------------------------------------------ row groups */

static void write_statistics(struct thrift *thrift, const struct parquet_leaf *leaf,
                             const struct parquet_chunk *chunk) {
  size_t width = leaf->type == PARQUET_INT32 ? 4 : 8;
  uint64_t min = htole64((uint64_t)chunk->min), max = htole64((uint64_t)chunk->max);
  thrift_begin_struct(thrift, 12);                 /* statistics */
  thrift_i64(thrift, 3, 0);                        /* null_count */
  thrift_binary(thrift, 5, slice_of(&max, width)); /* max_value */
  thrift_binary(thrift, 6, slice_of(&min, width)); /* min_value */
  thrift_end_struct(thrift);
}

static void write_chunk(struct thrift *thrift, const struct parquet_leaf *leaf,
                        const struct parquet_chunk *chunk) {
  unsigned group_count = leaf->is_repeated ? HEADER_GROUP_COUNT : 0;
  int64_t header_length = chunk->header_length;
  thrift_begin_struct(thrift, THRIFT_ELEMENT);
  thrift_i64(thrift, 2, 0);                   /* file_offset, which is deprecated */
  thrift_begin_struct(thrift, 3);             /* meta_data */
  thrift_i32(thrift, 1, (int32_t)leaf->type); /* type */
  thrift_list(thrift, 2, THRIFT_I32, 2);      /* encodings */
  thrift_i32(thrift, THRIFT_ELEMENT, ENCODING_PLAIN);
  thrift_i32(thrift, THRIFT_ELEMENT, ENCODING_RLE);
  thrift_list(thrift, 3, THRIFT_BINARY, group_count + 1); /* path_in_schema */
  for (unsigned i = 0; i < group_count; i++) {
    thrift_binary(thrift, THRIFT_ELEMENT, slice_text(header_groups[i].name));
  }
  thrift_binary(thrift, THRIFT_ELEMENT, slice_text(leaf->name));
  thrift_i32(thrift, 4, CODEC_ZSTD);                               /* codec */
  thrift_i64(thrift, 5, chunk->entry_count);                       /* num_values */
  thrift_i64(thrift, 6, header_length + chunk->plain_length);      /* total_uncompressed_size */
  thrift_i64(thrift, 7, header_length + chunk->compressed_length); /* total_compressed_size */
  thrift_i64(thrift, 9, chunk->position);                          /* data_page_offset */
  if (leaf->max_definition == 0) write_statistics(thrift, leaf, chunk);
  thrift_end_struct(thrift);
  thrift_end_struct(thrift);
}

void parquet_add_row_group(struct parquet_footer *footer,
                           const struct parquet_chunk chunks[PARQUET_COLUMN_COUNT]) {
  struct thrift thrift = {.out = &footer->row_groups};
  int64_t row_count = chunks[PARQUET_OFFSET].entry_count, plain = 0, compressed = 0;
  thrift_begin_struct(&thrift, THRIFT_ELEMENT);
  thrift_list(&thrift, 1, THRIFT_STRUCT, PARQUET_COLUMN_COUNT); /* columns */
  for (int i = 0; i < PARQUET_COLUMN_COUNT; i++) {
    write_chunk(&thrift, &parquet_leaves[i], &chunks[i]);
    plain += (int64_t)chunks[i].header_length + chunks[i].plain_length;
    compressed += (int64_t)chunks[i].header_length + chunks[i].compressed_length;
  }
  thrift_i64(&thrift, 2, plain);              /* total_byte_size */
  thrift_i64(&thrift, 3, row_count);          /* num_rows */
  thrift_i64(&thrift, 5, chunks[0].position); /* file_offset */
  thrift_i64(&thrift, 6, compressed);         /* total_compressed_size */
  thrift_end_struct(&thrift);
  footer->row_group_count++;
  footer->row_count += row_count;
}

/* ------------------------------------------------------------------ the schema and the footer */

static void write_annotation(struct thrift *thrift, enum parquet_annotation annotation) {
  if (annotation == PARQUET_UNANNOTATED) return;
  thrift_i32(thrift, 6, annotations[annotation].converted_type); /* converted_type */
  thrift_begin_struct(thrift, 10);                               /* logicalType */
  thrift_begin_struct(thrift, annotations[annotation].logical_type);
  if (annotations[annotation].time_unit) {
    thrift_true(thrift, 1);         /* isAdjustedToUTC */
    thrift_begin_struct(thrift, 2); /* unit */
    thrift_empty_struct(thrift, annotations[annotation].time_unit);
    thrift_end_struct(thrift);
  }
  thrift_end_struct(thrift);
  thrift_end_struct(thrift);
}

static void write_group(struct thrift *thrift, const struct group *group) {
  thrift_begin_struct(thrift, THRIFT_ELEMENT);
  thrift_i32(thrift, 3, (int32_t)group->repetition); /* repetition_type */
  thrift_binary(thrift, 4, slice_text(group->name)); /* name */
  thrift_i32(thrift, 5, group->child_count);         /* num_children */
  write_annotation(thrift, group->annotation);
  thrift_end_struct(thrift);
}

static void write_leaf(struct thrift *thrift, const struct parquet_leaf *leaf) {
  bool is_optional = leaf->max_definition > (leaf->is_repeated ? HEADER_HAS_KEY : 0);
  thrift_begin_struct(thrift, THRIFT_ELEMENT);
  thrift_i32(thrift, 1, (int32_t)leaf->type);               /* type */
  thrift_i32(thrift, 3, is_optional ? OPTIONAL : REQUIRED); /* repetition_type */
  thrift_binary(thrift, 4, slice_text(leaf->name));         /* name */
  write_annotation(thrift, leaf->annotation);
  thrift_end_struct(thrift);
}

/* The tree in depth-first order. The root's children are the flat columns and the headers. */
static void write_schema(struct thrift *thrift) {
  static const struct group root = {"record", REQUIRED, PARQUET_HEADER_KEY + 1,
                                    PARQUET_UNANNOTATED};
  thrift_list(thrift, 2, THRIFT_STRUCT, 1 + HEADER_GROUP_COUNT + PARQUET_COLUMN_COUNT);
  write_group(thrift, &root);
  for (int i = 0; i < PARQUET_HEADER_KEY; i++) write_leaf(thrift, &parquet_leaves[i]);
  for (unsigned i = 0; i < HEADER_GROUP_COUNT; i++) write_group(thrift, &header_groups[i]);
  write_leaf(thrift, &parquet_leaves[PARQUET_HEADER_KEY]);
  write_leaf(thrift, &parquet_leaves[PARQUET_HEADER_VALUE]);
}

void parquet_append_footer(struct buffer *file, const struct parquet_footer *footer) {
  struct thrift thrift = {.out = file};
  size_t start = file->length;
  thrift_begin_struct(&thrift, THRIFT_ELEMENT);
  thrift_i32(&thrift, 1, 1); /* version */
  write_schema(&thrift);
  thrift_i64(&thrift, 3, footer->row_count);                       /* num_rows */
  thrift_list(&thrift, 4, THRIFT_STRUCT, footer->row_group_count); /* row_groups */
  buffer_append_slice(file, buffer_slice(&footer->row_groups));
  thrift_binary(&thrift, 6, slice_text("pgcursus")); /* created_by */
  /* column_orders. Without them, readers ignore min_value and max_value. */
  thrift_list(&thrift, 7, THRIFT_STRUCT, PARQUET_COLUMN_COUNT);
  for (int i = 0; i < PARQUET_COLUMN_COUNT; i++) {
    thrift_begin_struct(&thrift, THRIFT_ELEMENT);
    thrift_empty_struct(&thrift, 1); /* TYPE_ORDER */
    thrift_end_struct(&thrift);
  }
  thrift_end_struct(&thrift);
  uint32_t length = htole32((uint32_t)(file->length - start));
  buffer_append(file, &length, sizeof length);
  buffer_append_text(file, PARQUET_MAGIC);
}
