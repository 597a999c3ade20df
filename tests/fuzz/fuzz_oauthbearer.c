/* The client's message in SASL OAUTHBEARER, and the HTTP Authorization header. */
#include "auth/oauthbearer.h"
#include "fuzz.h"

struct fuzz_ceiling fuzz_ceiling = {.bytes = 4096};

static bool is_within(struct slice part, struct slice whole) {
  return part.data >= whole.data && part.data + part.length <= whole.data + whole.length;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  struct slice input = slice_of(data, size), token;
  struct oauthbearer_message message;
  if (oauthbearer_read_credentials(input, &token))
    FUZZ_CHECK(token.length && is_within(token, input));
  if (!oauthbearer_decode(input, &message)) return 0;
  struct slice id = message.authorization_id;
  FUZZ_CHECK(message.token.length && is_within(message.token, input) && is_within(id, input));
  FUZZ_CHECK(memchr(message.token.data, 1, message.token.length) == NULL);
  FUZZ_CHECK(oauthbearer_authorizes(id, "a=b") ==
             (id.length == 0 || slice_equals_text(id, "a=3Db") || slice_equals_text(id, "a=3db")));
  return 0;
}
