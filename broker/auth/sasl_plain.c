#include "auth/sasl_plain.h"

#include "base/text.h"

bool sasl_plain_parse(struct slice message, struct slice *principal, struct slice *password) {
  struct slice authorization_id;
  if (!text_take_item(&message, '\0', &authorization_id) ||
      !text_take_item(&message, '\0', principal)) {
    return false;
  }
  *password = message;
  return principal->length > 0 && password->length > 0 &&
         (authorization_id.length == 0 || slice_equals(authorization_id, *principal));
}
