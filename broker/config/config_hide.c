/* Removes secrets from the command line, which every local user can read in the process list. */
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "config/config_private.h"

/* The whole value is hidden, because a password has many spellings in a connection string. */
static bool may_hold_password(const char *name, const char *value) {
  int row = config_setting_find(name);
  if (row < 0) return false;
  bool is_inline_list = value[0] == '[';
  return config_settings[row].kind == CONFIG_DATABASE ||
         (config_settings[row].kind == CONFIG_USERS && is_inline_list);
}

void config_hide_passwords(int argc, char **argv) {
  for (int i = 1; i < argc; i++) {
    if (strncmp(argv[i], "--", 2) != 0) continue;
    size_t length = strcspn(argv[i], "=");
    char *value = argv[i][length] ? argv[i] + length + 1 : argv[i + 1];
    char *name = memory_copy_slice(slice_of(argv[i] + 2, length - 2));
    if (value && may_hold_password(name, value)) memset(value, 'x', strlen(value));
    free(name);
  }
}
