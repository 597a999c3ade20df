#include "auth/scram.h"

#include <openssl/crypto.h>
#include <string.h>

#include "base/base64.h"
#include "base/text.h"

/* The value of the next attribute, which must have this letter. */
static bool take_attribute(struct slice *message, char letter, struct slice *value) {
  struct slice item;
  if (!text_take_item(message, ',', &item)) return false;
  if (item.length < 2 || item.data[0] != (uint8_t)letter || item.data[1] != '=') return false;
  *value = slice_of(item.data + 2, item.length - 2);
  return true;
}

/* Decodes a saslname, in which "=2C" is a comma and "=3D" an equals sign. */
static bool read_name(struct slice text, struct buffer *name) {
  for (size_t i = 0; i < text.length; i++) {
    if (text.data[i] != '=') {
      buffer_append_u8(name, text.data[i]);
    } else if (i + 2 < text.length && memcmp(text.data + i, "=2C", 3) == 0) {
      buffer_append_u8(name, ',');
      i += 2;
    } else if (i + 2 < text.length && memcmp(text.data + i, "=3D", 3) == 0) {
      buffer_append_u8(name, '=');
      i += 2;
    } else {
      return false;
    }
  }
  return name->length > 0;
}

/* Parses the gs2-header: "n,," or "y,,", with an optional authzid that the caller compares with the
 * user name. */
static bool read_header(struct scram *scram, struct slice *message, struct slice *authzid) {
  const uint8_t *start = message->data;
  struct slice flag;
  if (!text_take_item(message, ',', &flag) || !text_take_item(message, ',', authzid)) return false;
  if (!slice_equals_text(flag, "n") && !slice_equals_text(flag, "y")) return false;
  buffer_append(&scram->header, start, (size_t)(message->data - start));
  return true;
}

bool scram_begin(struct scram *scram, enum password_algorithm algorithm, struct slice message) {
  struct slice authzid, name, nonce;
  struct buffer other = {0};
  scram->algorithm = algorithm;
  if (message.length > SCRAM_MAX_LENGTH || !read_header(scram, &message, &authzid)) return false;
  buffer_append_slice(&scram->auth_message, message);
  message = buffer_slice(&scram->auth_message);
  bool is_valid = take_attribute(&message, 'n', &name) && read_name(name, &scram->user) &&
                  take_attribute(&message, 'r', &nonce) && nonce.length > 0;
  if (is_valid && authzid.length > 0) {
    is_valid = authzid.length > 2 && memcmp(authzid.data, "a=", 2) == 0 &&
               read_name(slice_of(authzid.data + 2, authzid.length - 2), &other) &&
               slice_equals(buffer_slice(&other), buffer_slice(&scram->user));
  }
  buffer_release(&other);
  if (is_valid) scram->nonce = nonce;
  return is_valid;
}

void scram_challenge(struct scram *scram, struct slice salt, unsigned iterations,
                     struct slice random, struct buffer *response) {
  struct buffer auth_message = {0};
  buffer_append_slice(&auth_message, buffer_slice(&scram->auth_message));
  buffer_append_u8(&auth_message, ',');
  size_t start = auth_message.length, nonce_at = start + 2;
  buffer_append_text(&auth_message, "r=");
  buffer_append_slice(&auth_message, scram->nonce);
  buffer_append_slice(&auth_message, random);
  size_t nonce_length = auth_message.length - nonce_at;
  buffer_append_text(&auth_message, ",s=");
  base64_append(&auth_message, salt);
  buffer_append_format(&auth_message, ",i=%u", iterations);
  buffer_append(response, auth_message.data + start, auth_message.length - start);
  buffer_append_u8(&auth_message, ',');
  buffer_release(&scram->auth_message);
  scram->auth_message = auth_message;
  scram->nonce = slice_of(auth_message.data + nonce_at, nonce_length);
}

/* Some clients (librdkafka before 2.2) repeat their own nonce before the combined one, and sign it
 * in that form. */
bool scram_take_proof(struct scram *scram, struct slice message) {
  const uint8_t *start = message.data, *proof_at = NULL;
  struct slice binding, nonce, proof = {0};
  struct buffer expected = {0};
  if (message.length > SCRAM_MAX_LENGTH || !take_attribute(&message, 'c', &binding) ||
      !take_attribute(&message, 'r', &nonce)) {
    return false;
  }
  for (struct slice item; text_take_item(&message, ',', &item);) { /* there may be extensions */
    bool is_proof = item.length > 2 && memcmp(item.data, "p=", 2) == 0;
    proof_at = is_proof ? item.data : NULL;
    proof = is_proof ? slice_of(item.data + 2, item.length - 2) : proof;
  }
  base64_append(&expected, buffer_slice(&scram->header));
  bool is_valid =
      proof_at != NULL && slice_equals(binding, buffer_slice(&expected)) &&
      nonce.length >= scram->nonce.length &&
      slice_equals(slice_of(nonce.data + nonce.length - scram->nonce.length, scram->nonce.length),
                   scram->nonce);
  buffer_release(&expected);
  uint8_t bytes[PASSWORD_SHA512_SIZE + 3];
  size_t size = credential_key_size(scram->algorithm);
  if (!is_valid || proof.length != (size + 2) / 3 * 4) return false;
  /* Every group of four characters must decode. Up to two bytes of the last one are padding. */
  if (base64_decode_lenient(proof, bytes) < (int)(proof.length / 4 * 3 - 2)) return false;
  memcpy(scram->proof, bytes, size);
  buffer_append(&scram->auth_message, start, (size_t)(proof_at - 1 - start));
  return true;
}

/* Recovers ClientKey from the proof, and compares its hash with StoredKey. */
bool scram_is_proved(const struct scram *scram, const struct credential *credential) {
  uint8_t client_key[PASSWORD_SHA512_SIZE], stored_key[PASSWORD_SHA512_SIZE];
  size_t size = credential_key_size(scram->algorithm);
  password_hmac(scram->algorithm, slice_of(credential->stored_key, size),
                buffer_slice(&scram->auth_message), client_key);
  for (size_t i = 0; i < size; i++) client_key[i] ^= scram->proof[i];
  password_sum(scram->algorithm, slice_of(client_key, size), stored_key);
  explicit_bzero(client_key, sizeof client_key);
  return CRYPTO_memcmp(stored_key, credential->stored_key, size) == 0;
}

void scram_prove(const struct scram *scram, const struct credential *credential,
                 struct buffer *response) {
  uint8_t signature[PASSWORD_SHA512_SIZE];
  size_t size = credential_key_size(scram->algorithm);
  password_hmac(scram->algorithm, slice_of(credential->server_key, size),
                buffer_slice(&scram->auth_message), signature);
  buffer_append_text(response, "v=");
  base64_append(response, slice_of(signature, size));
}

void scram_release(struct scram *scram) {
  buffer_release(&scram->user);
  buffer_release(&scram->header);
  buffer_release(&scram->auth_message);
  explicit_bzero(scram, sizeof *scram);
}
