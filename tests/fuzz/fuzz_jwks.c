/* JSON Web Key Sets. No key may ever be usable with a symmetric algorithm or with "none". */
#include "auth/jwks.h"
#include "fuzz.h"

struct fuzz_ceiling fuzz_ceiling = {.bytes = 4 << 20, .per_input_byte = 64};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  const char *error = NULL;
  bool is_known;
  struct jwks *set = jwks_parse(slice_of(data, size), &error);
  FUZZ_CHECK((set == NULL) == (error != NULL));
  FUZZ_CHECK(jwks_count(set) <= JWKS_MAX_KEYS);
  FUZZ_CHECK(!jwks_find(set, "rsa", "HS256", &is_known) &&
             !jwks_find(set, "rsa", "none", &is_known));
  jwks_release(set);
  return 0;
}
