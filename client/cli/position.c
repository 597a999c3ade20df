/* See position.h. */
#include "position.h"

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "when.h"

/* Any number with this many digits fits into an int64_t. */
#define MAX_DIGITS 18

int position_parse(const char *text, const char *option, struct position *position) {
  const char *digits = text + (*text == '-');
  size_t length = strlen(digits);
  int64_t time_ms;
  if (strcmp(text, "earliest") == 0 || strcmp(text, "beginning") == 0 ||
      strcmp(text, "start") == 0) {
    *position = (struct position){.kind = POSITION_EARLIEST};
  } else if (strcmp(text, "latest") == 0 || strcmp(text, "end") == 0) {
    *position = (struct position){.kind = POSITION_LATEST};
  } else if (length > 0 && length <= MAX_DIGITS && strspn(digits, "0123456789") == length) {
    *position = (struct position){*text == '-' ? POSITION_LAST : POSITION_OFFSET,
                                  strtoll(digits, NULL, 10)};
  } else if (when_parse(text + (*text == '@'), clock_wall_us() / 1000, &time_ms)) {
    *position = (struct position){POSITION_TIME, time_ms > 0 ? time_ms : 1};
  } else {
    return cli_error(
        "invalid value \"%s\" for %s: expected earliest, latest, an offset or a time such as %s",
        text, option, WHEN_FORMS);
  }
  return EXIT_DONE;
}

struct cli_offsets *position_list(struct cli *cli, struct position position, const char *topic,
                                  int32_t partition, size_t *count, int *status) {
  int64_t since_ms = position.kind == POSITION_TIME ? position.value : 0;
  return cli_list_offsets(cli, topic, partition, since_ms, count, status);
}

uint64_t position_offset(struct position position, const struct cli_offsets *offsets) {
  uint64_t value = (uint64_t)position.value;
  switch (position.kind) {
    case POSITION_EARLIEST:
      return offsets->earliest;
    case POSITION_LATEST:
      return offsets->latest;
    case POSITION_LAST:
      return offsets->latest - offsets->earliest > value ? offsets->latest - value
                                                         : offsets->earliest;
    case POSITION_TIME:
      return offsets->since;
    default:
      return value;
  }
}

int position_find(struct cli *cli, struct position position, const char *topic, int32_t partition,
                  uint64_t *offset) {
  *offset = (uint64_t)position.value;
  if (position.kind == POSITION_OFFSET) return EXIT_DONE;
  size_t count;
  int status;
  struct cli_offsets *offsets = position_list(cli, position, topic, partition, &count, &status);
  if (offsets) *offset = position_offset(position, offsets);
  free(offsets);
  return status;
}
