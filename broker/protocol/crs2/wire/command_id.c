/* Command names, and conversion between the two numberings. */
#include "protocol/crs2/wire/command_id.h"

/* The shifted numbering gives this number to TXN_APPEND_STREAM. Commands from here up to its
 * standard number (54) move up by one. */
#define SHIFTED_INSERTION COMMAND_SEND_OFFSETS_TO_TXN

static const char *const command_names[COMMAND_COUNT] = {
#define COMMAND_NAME_ROW(number, name) [number] = #name,
    COMMAND_LIST(COMMAND_NAME_ROW)
#undef COMMAND_NAME_ROW
};

static bool is_command(uint16_t number) {
  return number < COMMAND_COUNT && command_names[number] != NULL;
}

uint16_t command_from_wire(enum command_numbering numbering, uint16_t wire_number) {
  if (!is_command(wire_number)) return 0;
  if (numbering == NUMBERING_STANDARD || wire_number < SHIFTED_INSERTION) return wire_number;
  if (wire_number == SHIFTED_INSERTION) return COMMAND_TXN_APPEND_STREAM;
  return wire_number <= COMMAND_TXN_APPEND_STREAM ? (uint16_t)(wire_number - 1) : wire_number;
}

uint16_t command_to_wire(enum command_numbering numbering, uint16_t command) {
  if (!is_command(command)) return 0;
  if (numbering == NUMBERING_STANDARD || command < SHIFTED_INSERTION) return command;
  if (command == COMMAND_TXN_APPEND_STREAM) return SHIFTED_INSERTION;
  return command < COMMAND_TXN_APPEND_STREAM ? (uint16_t)(command + 1) : command;
}

const char *command_name(uint16_t command) {
  return is_command(command) ? command_names[command] : "UNKNOWN";
}

uint16_t command_by_name(struct slice name) {
  for (unsigned command = 1; command < COMMAND_COUNT; command++) {
    const char *candidate = command_names[command];
    if (candidate && slice_equals_ignoring_case(slice_text(candidate), name))
      return (uint16_t)command;
  }
  return 0;
}
