#include "auth/scram.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <string.h>

#include "base/text.h"

static size_t hash_size(const struct scram *scram) {
  return scram->algorithm == PASSWORD_SHA512 ? PASSWORD_SHA512_SIZE : PASSWORD_HASH_SIZE;
}

static void append_base64(struct buffer *out, struct slice bytes) {
  size_t length = (bytes.length + 2) / 3 * 4;
  uint8_t *text = buffer_reserve(out, length + 1); /* and a NUL */
  EVP_EncodeBlock(text, bytes.data, (int)bytes.length);
  (void)buffer_extend(out, length);
}

/* The value of the next attribute, which must have this letter. */
static bool take_attribute(struct slice *message, char letter, struct slice *value) {
  struct slice item;
  if (!text_take_item(message, ',', &item)) return false;
  if (item.length < 2 || item.data[0] != (uint8_t)letter || item.data[1] != '=') return false;
  *value = slice_of(item.data + 2, item.length - 2);
  return true;
}

/* A comma is written =2C in names, and an equals sign =3D. */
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

/* "n,," or "y,,", perhaps with the name of somebody for whom to act: that is the user, or nobody.
 */
static bool read_header(struct scram *scram, struct slice *message, struct slice *acts_for) {
  const uint8_t *start = message->data;
  struct slice flag;
  if (!text_take_item(message, ',', &flag) || !text_take_item(message, ',', acts_for)) return false;
  if (!slice_equals_text(flag, "n") && !slice_equals_text(flag, "y")) return false;
  buffer_append(&scram->header, start, (size_t)(message->data - start));
  return true;
}

bool scram_begin(struct scram *scram, enum password_algorithm algorithm, struct slice message) {
  struct slice acts_for, name, nonce;
  struct buffer other = {0};
  scram->algorithm = algorithm;
  if (message.length > SCRAM_MAX_LENGTH || !read_header(scram, &message, &acts_for)) return false;
  buffer_append_slice(&scram->said, message);
  message = buffer_slice(&scram->said);
  bool is_good = take_attribute(&message, 'n', &name) && read_name(name, &scram->user) &&
                 take_attribute(&message, 'r', &nonce) && nonce.length > 0;
  if (is_good && acts_for.length > 0) {
    is_good = acts_for.length > 2 && memcmp(acts_for.data, "a=", 2) == 0 &&
              read_name(slice_of(acts_for.data + 2, acts_for.length - 2), &other) &&
              slice_equals(buffer_slice(&other), buffer_slice(&scram->user));
  }
  buffer_release(&other);
  if (is_good) scram->nonce = nonce;
  return is_good;
}

void scram_challenge(struct scram *scram, struct slice salt, unsigned iterations,
                     struct slice random, struct buffer *answer) {
  struct buffer said = {0};
  buffer_append_slice(&said, buffer_slice(&scram->said));
  buffer_append_u8(&said, ',');
  size_t start = said.length, nonce_at = start + 2;
  buffer_append_text(&said, "r=");
  buffer_append_slice(&said, scram->nonce);
  buffer_append_slice(&said, random);
  size_t nonce_length = said.length - nonce_at;
  buffer_append_text(&said, ",s=");
  append_base64(&said, salt);
  buffer_append_format(&said, ",i=%u", iterations);
  buffer_append(answer, said.data + start, said.length - start);
  buffer_append_u8(&said, ',');
  buffer_release(&scram->said);
  scram->said = said;
  scram->nonce = slice_of(said.data + nonce_at, nonce_length);
}

/* Some clients (librdkafka before 2.2) put their own nonce once more before the whole one. What
 * they sign has it so, too. */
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
  append_base64(&expected, buffer_slice(&scram->header));
  bool is_good =
      proof_at != NULL && slice_equals(binding, buffer_slice(&expected)) &&
      nonce.length >= scram->nonce.length &&
      slice_equals(slice_of(nonce.data + nonce.length - scram->nonce.length, scram->nonce.length),
                   scram->nonce);
  buffer_release(&expected);
  uint8_t bytes[PASSWORD_SHA512_SIZE + 3];
  size_t size = hash_size(scram);
  if (!is_good || proof.length != (size + 2) / 3 * 4 ||
      EVP_DecodeBlock(bytes, proof.data, (int)proof.length) < (int)size) {
    return false;
  }
  memcpy(scram->proof, bytes, size);
  buffer_append(&scram->said, start, (size_t)(proof_at - 1 - start));
  return true;
}

bool scram_is_proved(const struct scram *scram, const uint8_t *hash) {
  uint8_t key[PASSWORD_SHA512_SIZE], stored[PASSWORD_SHA512_SIZE], proof[PASSWORD_SHA512_SIZE];
  size_t size = hash_size(scram);
  password_hmac(scram->algorithm, slice_of(hash, size), slice_text("Client Key"), key);
  password_sum(scram->algorithm, slice_of(key, size), stored);
  password_hmac(scram->algorithm, slice_of(stored, size), buffer_slice(&scram->said), proof);
  for (size_t i = 0; i < size; i++) proof[i] ^= key[i];
  return CRYPTO_memcmp(proof, scram->proof, size) == 0;
}

void scram_prove(const struct scram *scram, const uint8_t *hash, struct buffer *answer) {
  uint8_t key[PASSWORD_SHA512_SIZE], proof[PASSWORD_SHA512_SIZE];
  size_t size = hash_size(scram);
  password_hmac(scram->algorithm, slice_of(hash, size), slice_text("Server Key"), key);
  password_hmac(scram->algorithm, slice_of(key, size), buffer_slice(&scram->said), proof);
  buffer_append_text(answer, "v=");
  append_base64(answer, slice_of(proof, size));
}

void scram_release(struct scram *scram) {
  buffer_release(&scram->user);
  buffer_release(&scram->header);
  buffer_release(&scram->said);
  explicit_bzero(scram, sizeof *scram);
}
