/* Parses the assignment in a response to JOIN_GROUP or SYNC_GROUP
 * (docs/reference/crs2.md#groups-and-offsets). */
#include <string.h>

#include "base/text.h"
#include "internal.h"

static bool parse_partition(struct slice text, int32_t *partition) {
  int64_t number = 0;
  for (size_t i = 0; i < text.length; i++) {
    if (text.data[i] < '0' || text.data[i] > '9') return false;
    number = number * 10 + (text.data[i] - '0');
    if (number > INT32_MAX) return false;
  }
  *partition = (int32_t)number;
  return text.length > 0;
}

/* Parses "7" or, with a topic, "orders:P7". */
static bool parse_item(struct slice text, bool has_topic, struct pgcursus_assigned *item) {
  if (has_topic) {
    struct slice topic;
    if (!text_take_item(&text, ':', &topic) || topic.length == 0) return false;
    if (text.length == 0 || text.data[0] != 'P') return false;
    item->topic = client_bytes(topic);
    text = slice_of(text.data + 1, text.length - 1);
  }
  return parse_partition(text, &item->partition);
}

bool pgcursus_parse_assignment(struct pgcursus_bytes text, struct pgcursus_assigned *items,
                               size_t capacity, size_t *count) {
  *count = 0;
  struct pgcursus_bytes field = pgcursus_ok_field(text, "topic_assignments");
  bool has_topics = field.data != NULL;
  if (!has_topics) field = pgcursus_ok_field(text, "assignments");
  struct slice list = slice_of(field.data, field.length);
  if (!has_topics) {
    if (list.length < 2 || list.data[0] != '[' || list.data[list.length - 1] != ']') return false;
    list = slice_of(list.data + 1, list.length - 2);
  }
  if (list.length == 0) return true;

  char separator = memchr(list.data, ',', list.length) ? ',' : ' ';
  if (list.data[list.length - 1] == (uint8_t)separator) return false;
  struct slice word;
  while (text_take_item(&list, separator, &word)) {
    struct pgcursus_assigned item = {0};
    if (!parse_item(word, has_topics, &item)) return false;
    if (*count < capacity) items[*count] = item;
    (*count)++;
  }
  return true;
}
