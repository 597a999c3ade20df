/* Command names. */
#include "protocol/crs2/wire/command_id.h"

static const char *const command_names[COMMAND_COUNT] = {
#define COMMAND_NAME_ROW(number, name) [number] = #name,
    COMMAND_LIST(COMMAND_NAME_ROW)
#undef COMMAND_NAME_ROW
};

const char *command_name(uint16_t command) {
  return command < COMMAND_COUNT && command_names[command] ? command_names[command] : "UNKNOWN";
}

uint16_t command_by_name(struct slice name) {
  for (unsigned command = 1; command < COMMAND_COUNT; command++) {
    const char *candidate = command_names[command];
    if (candidate && slice_equals_ignoring_case(slice_text(candidate), name))
      return (uint16_t)command;
  }
  return 0;
}
