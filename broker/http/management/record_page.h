/* Filters, decodes and writes a page of records. It does no I/O, and runs on a worker thread. */
#ifndef PGCURSUS_HTTP_MANAGEMENT_RECORD_PAGE_H
#define PGCURSUS_HTTP_MANAGEMENT_RECORD_PAGE_H

#include "http/management/field_filter.h"
#include "log/record.h"
#include "registry/payload_schemas.h"

/* A record that may appear on the page. */
struct candidate {
  struct log_record record;
  int32_t partition;
  int64_t appended_at;             /* Unix microseconds */
  size_t key_bytes, payload_bytes; /* more than in `record` if that has only the start */
  bool is_in_transaction;
};

/* The parameters of the same names. NULL data, no conditions and INT64_MIN: no filter. */
struct record_filter {
  struct slice key, contains, header;
  struct field_filter field;
  int64_t since;
};

struct record_page {
  struct record_filter filter;
  bool is_back, is_packed;
  int64_t limit;
  size_t max_characters, max_field_bytes;

  struct candidate *candidates; /* in search order */
  size_t count, capacity;
  /* Per partition: the offset at which this page starts, and the one after all candidates. */
  int64_t *starts, *ends;
  struct slice history; /* to which the offsets belong, as page_starts() names it */
  uint32_t partition_count;
  bool is_complete; /* no record follows the candidates */
  int64_t hidden;   /* the offsets that wait for an open transaction */
  struct payload_schemas schemas;
};

/* Copies a candidate, but not its data, and adds its schemas to those that must be loaded. */
void record_page_add(struct record_page *page, const struct candidate *candidate);

/* Writes the response, once the schemas are loaded. It may stop before the last candidate. */
void record_page_write(struct record_page *page, struct buffer *out);

void record_page_release(struct record_page *page);

#endif
