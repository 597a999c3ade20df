#include "base/text_nearest.h"

/* Counts the characters outside the common prefix and suffix. A single typo gives a small distance,
 * wherever it is. */
static size_t text_distance(struct slice a, struct slice b) {
  size_t front = 0, back = 0;
  size_t longer = a.length > b.length ? a.length : b.length, shorter = a.length + b.length - longer;
  while (front < shorter && a.data[front] == b.data[front]) front++;
  while (front + back < shorter && a.data[a.length - 1 - back] == b.data[b.length - 1 - back]) {
    back++;
  }
  return longer - front - back;
}

/* Candidates that differ in more than half of the characters are not suggested. */
struct text_nearest text_nearest_to(const char *wanted) {
  return (struct text_nearest){.wanted = slice_text(wanted), .distance = strlen(wanted) / 2 + 1};
}

void text_offer(struct text_nearest *nearest, struct slice name) {
  size_t distance = text_distance(nearest->wanted, name);
  if (distance >= nearest->distance) return;
  nearest->distance = distance;
  nearest->found = name;
}
