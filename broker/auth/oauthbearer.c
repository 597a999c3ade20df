#include "auth/oauthbearer.h"

#include <strings.h>

#include "base/text.h"

#define SEPARATOR '\x01'

static bool take_prefix(struct slice *text, const char *prefix) {
  size_t length = strlen(prefix);
  if (text->length < length || strncasecmp((const char *)text->data, prefix, length) != 0) {
    return false;
  }
  *text = slice_of(text->data + length, text->length - length);
  return true;
}

/* Like text_take_item(), but the terminator is required. */
static bool take_until(struct slice *text, char terminator, struct slice *item) {
  size_t length = text->length;
  return text_take_item(text, terminator, item) && item->length < length;
}

bool oauthbearer_read_credentials(struct slice credentials, struct slice *token) {
  if (!take_prefix(&credentials, "Bearer ")) return false;
  *token = text_trim(credentials);
  return token->length > 0;
}

/* The message is a GS2 header without channel binding, a separator, KEY=VALUE pairs that each end
 * with a separator, and a final separator. */
bool oauthbearer_decode(struct slice bytes, struct oauthbearer_message *message) {
  struct slice *id = &message->authorization_id, pair, key;
  *message = (struct oauthbearer_message){0};
  if (!take_prefix(&bytes, "n,") && !take_prefix(&bytes, "y,")) return false;
  if (!take_until(&bytes, ',', id)) return false;
  if (id->length && (!take_prefix(id, "a=") || id->length == 0)) return false;
  if (!take_until(&bytes, SEPARATOR, &pair) || pair.length) return false;
  while (take_until(&bytes, SEPARATOR, &pair)) {
    if (pair.length == 0) return bytes.length == 0 && message->token.length > 0;
    if (!take_until(&pair, '=', &key) || key.length == 0) return false;
    if (!slice_equals_text(key, "auth")) continue;
    if (message->token.length || !oauthbearer_read_credentials(pair, &message->token)) return false;
  }
  return false;
}

/* A saslname also escapes commas, but a principal has none. */
bool oauthbearer_authorizes(struct slice authorization_id, const char *principal) {
  struct slice rest = authorization_id;
  if (rest.length == 0) return true;
  for (const char *next = principal; *next; next++) {
    if (*next == '=') {
      if (!take_prefix(&rest, "=3D")) return false;
    } else if (rest.length && rest.data[0] == (uint8_t)*next) {
      rest = slice_of(rest.data + 1, rest.length - 1);
    } else {
      return false;
    }
  }
  return rest.length == 0;
}
