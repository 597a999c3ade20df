#include "protocol/crs2/uuid_member.h"

#include <string.h>

#define NAME_FORM "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx"
#define ID_FORM NAME_FORM "-xxxx" /* see new_member_id() */

/* In `form`, x stands for a hexadecimal digit. */
static bool has_form(struct slice text, const char *form) {
  if (text.length != strlen(form)) return false;
  for (size_t i = 0; i < text.length; i++) {
    uint8_t byte = text.data[i];
    bool is_digit = (byte >= '0' && byte <= '9') || (byte >= 'a' && byte <= 'f');
    if (form[i] == 'x' ? !is_digit : byte != '-') return false;
  }
  return true;
}

bool uuid_member_is_name(struct slice name) {
  return has_form(name, NAME_FORM);
}

bool uuid_member_is_id(struct slice id) {
  return has_form(id, ID_FORM);
}
