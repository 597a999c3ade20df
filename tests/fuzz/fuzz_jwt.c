/* Tokens. The fuzzer cannot forge a signature, so the input is also checked as a signed payload. */
#include "auth/jwks.h"
#include "auth/jwt.h"
#include "fuzz.h"

struct fuzz_ceiling fuzz_ceiling = {.bytes = 4 << 20};

/* The keys of tests/vectors/oauth.json. */
static const char key_set[] =
    "{\"keys\":[{\"kid\":\"rsa\",\"kty\":\"RSA\",\"n\":\"nzHkPHnn13i6weEx6DKDk6AXZk0-j_WchaNMP"
    "2hCvScPqqdl8GzkrTXI08aViHUlIMg7gxVi5_PgZqPMPbJw5CPbcYNMvci-sFbmcc6pAWHiTKAM6"
    "1ZIyrq3XreT0jmj6gqDzKsQlQONe6QD3rvmp8fOSwghje6ZrKyzZs3YCRq_CPQlsu-Os_xGOcDnV"
    "GIEYAlSVwi78OF_7cCjvx5scUglvYwM3AwwFasSv-C3q5eI9WGaH0qyT7RnIIHQBJD5KbxksprBu"
    "fBIq2XXniayGRXTrbTP6lEsrq9Gs-Nvmwh42yrM2qgMAfuIU8CtW_4OLlHqGGBu7dtEMCtXFbgnf"
    "w\",\"e\":\"AQAB\"},{\"kid\":\"ec\",\"kty\":\"EC\",\"crv\":\"P-256\",\"x\":\"aaBARQ5MnE5mg-"
    "GFIBc"
    "BgJZqVP-Y08-g23XdPveRuD4\",\"y\":\"GsiqdBSJ5Y8-oAY7NAME0kWbuPqwsNLc2n6eqmBRMEA\"}"
    "]}";

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  static const struct jwt_rules rules = {.issuer = "https://issuer.example",
                                         .audiences = "other, pgcursus",
                                         .subject_claim = "sub",
                                         .clock_skew_ms = 30000};
  static const int64_t now_ms = 1800000000000;
  static struct jwks *keys;
  const char *error;
  if (keys == NULL) keys = jwks_parse(slice_text(key_set), &error);
  FUZZ_CHECK(jwks_count(keys) == 2);
  struct jwt_claims claims;
  if (jwt_verify(slice_of(data, size), keys, &rules, now_ms, &claims) == JWT_VALID) {
    FUZZ_CHECK(strcmp(claims.subject, "root") == 0); /* the subject of all signed seeds */
  }
  if (jwt_check_claims(slice_of(data, size), &rules, now_ms, &claims) == JWT_VALID) {
    FUZZ_CHECK(claims.lifetime_ms > 0 && claims.subject[0] && !strpbrk(claims.subject, " ,\n"));
    FUZZ_CHECK(strcmp(claims.subject, "*") != 0 && strncmp(claims.subject, "role:", 5) != 0);
  }
  return 0;
}
