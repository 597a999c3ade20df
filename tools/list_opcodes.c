/* Prints the reference page of the opcodes of the Surgewave protocol from their table. Part of
 * `make docs`. */
#include <stdio.h>

#include "protocol/srwv/srwv.h"

static void print_permissions(const struct srwv_opcode *opcode) {
  const char *separator = "";
  if (opcode->any_permission && opcode->permissions == CONFIG_PERMISSION_ALL) {
    printf("any");
    return;
  }
  for (const struct config_permission_name *row = config_permission_names; row->name; row++) {
    if (!(opcode->permissions & row->permission)) continue;
    printf("%s%s", separator, row->name);
    separator = opcode->any_permission ? " or " : ", ";
  }
}

int main(void) {
  puts(
      "# Opcodes of the Surgewave protocol\n\nMade by `make docs` from the table in "
      "`broker/protocol/srwv/opcodes.c`. Every other opcode is answered with error 2.\n\n"
      "| | opcode | what it does | permission |\n|---|---|---|---|");
  for (unsigned i = 0; i < srwv_opcode_count; i++) {
    const struct srwv_opcode *opcode = &srwv_opcodes[i];
    printf("| `%04X` | %s | %s | ", opcode->number, opcode->name, opcode->line);
    print_permissions(opcode);
    puts(" |");
  }
  return 0;
}
