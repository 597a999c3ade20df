/* A record can have millions of headers, so duplicates are found without building a JSON tree. */
#include "log/headers.h"

#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/base64.h"
#include "base/cursor.h"
#include "base/memory.h"
#include "base/text.h"
#include "base/text_json.h"
#include "log/record_headers.h"

/* The positions in the block of a key's first header, and of its last, which has the value. */
struct member {
  uint32_t first, last;
};

struct header {
  struct slice key, value;
};

static struct header header_at(const struct slice *block, uint32_t position) {
  struct cursor cursor = cursor_over(slice_of(block->data + position, block->length - position));
  struct header header;
  record_header_next(&cursor, &header.key, &header.value);
  return header;
}

static int compare_places(const void *left, const void *right) {
  const struct member *one = left, *other = right;
  return (one->first > other->first) - (one->first < other->first);
}

static int compare_keys(const void *left, const void *right, void *block) {
  struct slice one = header_at(block, ((const struct member *)left)->first).key;
  struct slice other = header_at(block, ((const struct member *)right)->first).key;
  if (one.length != other.length) return one.length < other.length ? -1 : 1;
  int order = memcmp(one.data, other.data, one.length);
  return order ? order : compare_places(left, right);
}

/* Reduces `count` headers to one member for each key. Returns the number of members. */
static size_t merge_duplicates(const struct log_record *record, struct member *members,
                               size_t count) {
  struct slice block = record->headers;
  size_t kept = 0;
  qsort_r(members, count, sizeof *members, compare_keys, &block);
  for (size_t i = 0; i < count; i++) {
    struct header header = header_at(&block, members[i].first);
    bool is_repeated =
        kept > 0 && slice_equals(header.key, header_at(&block, members[kept - 1].first).key);
    if (record_header_is_field(header.key, header.value, record)) {
      if (is_repeated) kept--;
    } else if (is_repeated) {
      members[kept - 1].last = members[i].first;
    } else {
      members[kept++] = members[i];
    }
  }
  qsort(members, kept, sizeof *members, compare_places);
  return kept;
}

/* Appends text as a string, and other bytes in base64 between `before` and `after`. */
static void append_bytes(struct buffer *out, struct slice bytes, const char *before,
                         const char *after) {
  if (bytes.data == NULL) {
    buffer_append_text(out, "null");
  } else if (text_is_storable(bytes)) {
    text_append_json_string(out, bytes);
  } else {
    buffer_append_text(out, before);
    base64_append(out, bytes);
    buffer_append_text(out, after);
  }
}

void headers_to_json(const struct log_record *record, struct buffer *out) {
  /* A header takes at least eight bytes. */
  struct member *members =
      memory_allocate(array_bytes(record->headers.length / 8, sizeof *members));
  struct cursor cursor = cursor_over(record->headers);
  struct header header;
  size_t count = 0;
  cursor_u32(&cursor);
  while (!cursor_is_finished(&cursor)) {
    uint32_t position = (uint32_t)(record->headers.length - cursor_remaining(&cursor));
    if (!record_header_next(&cursor, &header.key, &header.value)) break;
    members[count++] = (struct member){position, position};
  }
  count = merge_duplicates(record, members, count);
  for (size_t i = 0; i < count; i++) {
    header = header_at(&record->headers, members[i].last);
    buffer_append_u8(out, i ? ',' : '{');
    append_bytes(out, header.key, "\"", "\"");
    buffer_append_u8(out, ':');
    append_bytes(out, header.value, "{\"base64\":\"", "\"}");
  }
  if (count > 0) buffer_append_u8(out, '}');
  free(members);
}

void headers_to_json_list(const struct log_record *record, struct buffer *out) {
  struct cursor cursor = cursor_over(record->headers);
  struct header header;
  uint32_t count = cursor_u32(&cursor), written = 0;
  for (; written < count && record_header_next(&cursor, &header.key, &header.value); written++) {
    buffer_append_text(out, written ? ",[" : "[[");
    append_bytes(out, header.key, "{\"base64\":\"", "\"}");
    buffer_append_u8(out, ',');
    append_bytes(out, header.value, "{\"base64\":\"", "\"}");
    buffer_append_u8(out, ']');
  }
  if (written > 0) buffer_append_u8(out, ']');
}
