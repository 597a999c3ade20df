/* Password hashes against published test vectors, and hash comparison. */
#include "base/password_hash.h"
#include "unit.h"

static void assert_hash(const uint8_t hash[PASSWORD_HASH_SIZE], const char *hexadecimal) {
  char text[2 * PASSWORD_HASH_SIZE + 1];
  for (int i = 0; i < PASSWORD_HASH_SIZE; i++) snprintf(text + 2 * i, 3, "%02x", hash[i]);
  assert_string_equal(text, hexadecimal);
}

/* RFC 7914, section 11. */
static void hashes_are_pbkdf2_hmac_sha256(void **state) {
  (void)state;
  uint8_t hash[PASSWORD_HASH_SIZE];
  password_hash_sha256(slice_text("passwd"), slice_text("salt"), 1, hash);
  assert_hash(hash, "55ac046e56e3089fec1691c22544b605f94185216dde0465e68b9d57c20dacbc");
  password_hash_sha256(slice_text("Password"), slice_text("NaCl"), 80000, hash);
  assert_hash(hash, "4ddcd8f60b98be21830cee5ef22701f9641a4418d04c0414aeff08876b34ab56");
}

/* Expected values computed with Python's hashlib. */
static void sha512_hashes_are_pbkdf2_hmac_sha512(void **state) {
  (void)state;
  uint8_t hash[PASSWORD_SHA512_SIZE];
  password_hash_sha512(slice_text("passwd"), slice_text("salt"), 1, hash);
  assert_hash(hash, "c74319d99499fc3e9013acff597c23c5baf0a0bec5634c46b8352b793e324723");
  assert_hash(hash + 32, "d55caa76b2b25c43402dcfdc06cdcf66f95b7d0429420b39520006749c51a04e");
}

/* RFC 4231, test case 2. */
static void digests_are_hmac_sha256(void **state) {
  (void)state;
  uint8_t digest[PASSWORD_HASH_SIZE];
  password_digest(slice_text("Jefe"), slice_text("what do ya want for nothing?"), digest);
  assert_hash(digest, "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843");
}

static void an_empty_password_can_be_hashed(void **state) {
  (void)state;
  uint8_t hash[PASSWORD_HASH_SIZE], digest[PASSWORD_HASH_SIZE];
  password_hash_sha256(slice_of(NULL, 0), slice_text("salt"), 1, hash);
  password_digest(slice_text("key"), slice_of(NULL, 0), digest);
  assert_false(password_hash_equals(hash, digest));
  assert_true(password_hash_equals(hash, hash));
}

static void comparison_checks_every_byte(void **state) {
  (void)state;
  uint8_t a[PASSWORD_HASH_SIZE] = {0}, b[PASSWORD_HASH_SIZE] = {0};
  for (int i = 0; i < PASSWORD_HASH_SIZE; i++) {
    b[i] = 1;
    assert_false(password_hash_equals(a, b));
    b[i] = 0;
  }
  assert_true(password_hash_equals(a, b));
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(hashes_are_pbkdf2_hmac_sha256),
      cmocka_unit_test(sha512_hashes_are_pbkdf2_hmac_sha512),
      cmocka_unit_test(digests_are_hmac_sha256),
      cmocka_unit_test(an_empty_password_can_be_hashed),
      cmocka_unit_test(comparison_checks_every_byte),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
