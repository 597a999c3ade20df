#include "protocol/crs2/offset_list.h"

#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "protocol/crs2/fields.h"

static const char *parse_entry(struct slice entry, struct offset_list *list) {
  struct slice name;
  uint64_t partition, offset;
  if (entry.length == 0) return "an entry is empty";
  if (entry.data[0] != 'P' || memchr(entry.data, ':', entry.length) == NULL) {
    return "an entry is P<partition>:<offset>";
  }
  text_take_item(&entry, ':', &name);
  if (!field_parse_u64(slice_of(name.data + 1, name.length - 1), &partition) ||
      partition > INT32_MAX) {
    return "a partition is not a number";
  }
  if (!field_parse_u64(entry, &offset) || offset > INT64_MAX) return "an offset is not a number";
  if (list->count == OFFSET_LIST_MAX) return "more than 1024 entries";
  list->partitions[list->count] = (int32_t)partition;
  list->offsets[list->count++] = (int64_t)offset;
  return NULL;
}

static int compare_partitions(const void *a, const void *b) {
  const int32_t *left = a, *right = b;
  return (*left > *right) - (*left < *right);
}

static const char *check_repeats(const struct offset_list *list) {
  int32_t sorted[OFFSET_LIST_MAX];
  memcpy(sorted, list->partitions, list->count * sizeof *sorted);
  qsort(sorted, list->count, sizeof *sorted, compare_partitions);
  for (unsigned i = 1; i < list->count; i++) {
    if (sorted[i] == sorted[i - 1]) return "duplicate partition";
  }
  return NULL;
}

const char *offset_list_parse(struct slice text, struct offset_list *list) {
  list->count = 0;
  if (text.length == 0) return "offsets are missing";
  bool ends_with_comma = text.data[text.length - 1] == ',';
  for (struct slice entry; text_take_item(&text, ',', &entry);) {
    const char *problem = parse_entry(entry, list);
    if (problem) return problem;
  }
  if (ends_with_comma) return "an entry is empty";
  return check_repeats(list);
}
