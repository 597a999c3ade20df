/* SASL PLAIN and SCRAM messages, and stored credentials. For SCRAM, the input is client-first, a
 * newline and client-final. No input may prove a password that it does not know. */
#include "auth/sasl_plain.h"
#include "auth/scram.h"
#include "base/text.h"
#include "fuzz.h"

static void check_plain(struct slice message) {
  struct slice principal, password;
  if (!sasl_plain_parse(message, &principal, &password)) return;
  FUZZ_CHECK(principal.length > 0 && memchr(principal.data, 0, principal.length) == NULL);
  FUZZ_CHECK(password.data == principal.data + principal.length + 1);
  FUZZ_CHECK(password.data + password.length == message.data + message.length);
}

static void check_scram(enum password_algorithm algorithm, struct slice input) {
  struct scram scram = {0};
  struct buffer response = {0};
  struct slice first;
  if (text_take_item(&input, '\n', &first) && scram_begin(&scram, algorithm, first)) {
    FUZZ_CHECK(scram.user.length > 0);
    scram_challenge(&scram, slice_text("salt"), 4096, slice_text("server"), &response);
    if (scram_take_proof(&scram, input)) {
      struct credential credential = {.algorithm = algorithm};
      credential_derive_from_salted(&credential, slice_text("unknown to the fuzzer"));
      FUZZ_CHECK(!scram_is_proved(&scram, &credential));
      scram_prove(&scram, &credential, &response);
    }
  }
  buffer_release(&response);
  scram_release(&scram);
}

static void check_credential(struct slice text) {
  struct credential credential, again;
  struct buffer formatted = {0};
  if (!credential_parse(text, &credential)) return;
  credential_format(&credential, &formatted);
  FUZZ_CHECK(credential_parse(buffer_slice(&formatted), &again));
  FUZZ_CHECK(credential_equals(&credential, &again));
  FUZZ_CHECK(credential.salt.length == again.salt.length);
  buffer_release(&formatted);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  check_plain(slice_of(data, size));
  check_scram(PASSWORD_SHA256, slice_of(data, size));
  check_scram(PASSWORD_SHA512, slice_of(data, size));
  check_credential(slice_of(data, size));
  return 0;
}
