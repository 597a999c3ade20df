/* SCRAM authentication: the example exchange of RFC 7677, and malformed messages. */
#include "auth/scram.h"
#include "unit.h"

#define CLIENT_NONCE "rOprNGfwEbeRWgbNEkqO"
#define NONCE CLIENT_NONCE "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
#define SERVER_FIRST "r=" NONCE ",s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"
#define FINAL "c=biws,r=" NONCE ",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="

static const uint8_t salt[] = {0x5b, 0x6d, 0x99, 0x68, 0x9d, 0x12, 0x35, 0x8e,
                               0xec, 0xa0, 0x4b, 0x14, 0x12, 0x36, 0xfa, 0x81};

/* Returns the state after the server-first message. */
static struct scram challenged(const char *first) {
  struct scram scram = {0};
  struct buffer response = {0};
  assert_true(scram_begin(&scram, PASSWORD_SHA256, slice_text(first)));
  scram_challenge(&scram, slice_of(salt, sizeof salt), 4096,
                  slice_text("%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"), &response);
  assert_true(slice_equals_text(buffer_slice(&response), SERVER_FIRST));
  buffer_release(&response);
  return scram;
}

static void the_correct_password_authenticates(void **state) {
  (void)state;
  struct credential credential = {.salt = {.length = sizeof salt, .iterations = 4096}};
  memcpy(credential.salt.bytes, salt, sizeof salt);
  struct buffer response = {0};
  struct scram scram = challenged("n,,n=user,r=" CLIENT_NONCE);
  assert_true(slice_equals_text(buffer_slice(&scram.user), "user"));
  assert_true(scram_take_proof(&scram, slice_text(FINAL)));
  credential_derive(&credential, slice_text("pencil"));
  assert_true(scram_is_proved(&scram, &credential));
  scram_prove(&scram, &credential, &response);
  assert_true(
      slice_equals_text(buffer_slice(&response), "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="));
  credential_derive(&credential, slice_text("Pencil"));
  assert_false(scram_is_proved(&scram, &credential));
  buffer_release(&response);
  scram_release(&scram);
}

static void an_invalid_client_final_message_is_rejected(void **state) {
  (void)state;
  static const char *const proofs[] = {
      "",
      "c=biws,r=" NONCE,
      "c=eSws,r=" NONCE ",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=",
      "c=biws,r=" CLIENT_NONCE ",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=",
      "c=biws,r=" NONCE ",p=dHzbZapWIk4jUhN+Ute9",
      "c=biws,r=" NONCE ",p=!!!!ZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=",
      FINAL ",x=1",
  };
  for (size_t i = 0; i < sizeof proofs / sizeof *proofs; i++) {
    struct scram scram = challenged("n,,n=user,r=" CLIENT_NONCE);
    assert_false(scram_take_proof(&scram, slice_text(proofs[i])));
    scram_release(&scram);
  }
}

static void names_are_unescaped(void **state) {
  (void)state;
  struct scram scram = challenged("y,a=a=2Cb=3D,n=a=2Cb=3D,r=" CLIENT_NONCE ",x=1");
  assert_true(slice_equals_text(buffer_slice(&scram.user), "a,b="));
  scram_release(&scram);
}

static void a_malformed_client_first_message_is_rejected(void **state) {
  (void)state;
  static const char *const firsts[] = {
      "",
      "n,,",
      "n,,n=user",
      "n,,r=x,n=user",
      "n,,n=,r=x",
      "n,,n=a=,r=x",
      "n,,n=a=2c,r=x",
      "p=tls-unique,,n=a,r=x",
      "n,a=other,n=user,r=x",
      "n,,m=x,n=user,r=x",
  };
  for (size_t i = 0; i < sizeof firsts / sizeof *firsts; i++) {
    struct scram scram = {0};
    assert_false(scram_begin(&scram, PASSWORD_SHA256, slice_text(firsts[i])));
    scram_release(&scram);
  }
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(the_correct_password_authenticates),
      cmocka_unit_test(an_invalid_client_final_message_is_rejected),
      cmocka_unit_test(names_are_unescaped),
      cmocka_unit_test(a_malformed_client_first_message_is_rejected),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
