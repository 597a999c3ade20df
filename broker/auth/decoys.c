#include "auth/decoys.h"

#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "base/memory.h"

/* A salt consists of any bytes, or of the first `radix` of these digits. */
static const char digits[] = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
enum { RADIX_BYTES = 256 };

/* Apache Kafka's salt is a random number of 130 bits in base 36, without leading zeros
 * (ScramFormatter.secureRandomString()). Its length varies, and is 0 in a form. */
enum { KAFKA_RADIX = 36, KAFKA_MIN_LENGTH = 21, KAFKA_MAX_LENGTH = 26, KAFKA_NUMBER_SIZE = 17 };

struct decoy_entry {
  struct decoy_form form;
  UT_hash_handle hh;
};

const struct decoy_form decoy_default_form = {
    .salts = {{PASSWORD_HASH_ITERATIONS, PASSWORD_SALT_SIZE, RADIX_BYTES},
              {PASSWORD_HASH_ITERATIONS, PASSWORD_SALT_SIZE, RADIX_BYTES}},
    .shares_salt = true};

static struct decoy_salt_form form_of(const struct credential_salt *salt) {
  struct decoy_salt_form form = {salt->iterations, salt->length, 16};
  for (unsigned i = 0; i < salt->length; i++) {
    const char *digit = memchr(digits, salt->bytes[i], sizeof digits - 1);
    uint32_t radix = !digit                ? RADIX_BYTES
                     : digit - digits < 16 ? 16
                     : digit - digits < 36 ? 36
                                           : 62;
    if (radix > form.radix) form.radix = radix;
  }
  bool is_from_kafka = form.radix == KAFKA_RADIX && form.length >= KAFKA_MIN_LENGTH &&
                       form.length <= KAFKA_MAX_LENGTH;
  if (is_from_kafka) form.length = 0;
  return form;
}

const struct decoy_form *decoys_add(struct decoys *decoys, const struct credential_salt *sha256,
                                    const struct credential_salt *sha512) {
  struct decoy_form form = {
      .salts = {form_of(sha256 ? sha256 : sha512), form_of(sha512 ? sha512 : sha256)},
      .shares_salt = sha256 && sha512 &&
                     slice_equals(slice_of(sha256->bytes, sha256->length),
                                  slice_of(sha512->bytes, sha512->length))};
  struct decoy_entry *entry;
  HASH_FIND(hh, decoys->forms, &form, sizeof form, entry);
  if (entry == NULL) {
    entry = memory_allocate_zeroed(1, sizeof *entry);
    entry->form = form;
    HASH_ADD(hh, decoys->forms, form, sizeof form, entry);
  }
  return &entry->form;
}

void decoys_clear(struct decoys *decoys) {
  struct decoy_entry *entry = decoys->forms;
  HASH_CLEAR(hh, decoys->forms);
  for (struct decoy_entry *next; entry; entry = next) {
    next = entry->hh.next;
    free(entry);
  }
}

static void hash_with_form(const struct decoys *decoys, struct slice name,
                           const struct decoy_form *form, uint8_t hash[PASSWORD_HASH_SIZE]) {
  uint8_t key[PASSWORD_HASH_SIZE];
  password_digest(slice_of(decoys->secret, sizeof decoys->secret), slice_of(form, sizeof *form),
                  key);
  password_digest(slice_of(key, sizeof key), name, hash);
}

/* Rendezvous hashing: when a form comes or goes, only the names that have it change. */
const struct decoy_form *decoys_choose(const struct decoys *decoys, struct slice name) {
  const struct decoy_form *chosen = &decoy_default_form;
  uint8_t highest[PASSWORD_HASH_SIZE], hash[PASSWORD_HASH_SIZE];
  hash_with_form(decoys, name, chosen, highest);
  for (const struct decoy_entry *entry = decoys->forms; entry; entry = entry->hh.next) {
    hash_with_form(decoys, name, &entry->form, hash);
    if (memcmp(hash, highest, sizeof hash) > 0) {
      chosen = &entry->form;
      memcpy(highest, hash, sizeof hash);
    }
  }
  return chosen;
}

/* Replaces the salt's random bytes with Kafka's text for their first 130 bits. */
static void convert_to_kafka_salt(struct credential_salt *salt) {
  uint8_t *number = salt->bytes, text[KAFKA_MAX_LENGTH];
  number[0] &= 3;
  for (unsigned place = 1; place <= KAFKA_MAX_LENGTH; place++) {
    unsigned rest = 0;
    for (unsigned i = 0; i < KAFKA_NUMBER_SIZE; i++) {
      rest = rest << 8 | number[i];
      number[i] = (uint8_t)(rest / KAFKA_RADIX);
      rest %= KAFKA_RADIX;
    }
    text[KAFKA_MAX_LENGTH - place] = (uint8_t)digits[rest];
    if (rest) salt->length = place;
  }
  memcpy(salt->bytes, text + KAFKA_MAX_LENGTH - salt->length, salt->length);
}

struct credential_salt decoys_make_salt(const struct decoys *decoys, struct slice name,
                                        const struct decoy_form *form,
                                        enum password_algorithm algorithm) {
  const struct decoy_salt_form *wanted = &form->salts[algorithm];
  struct credential_salt salt = {.length = wanted->length, .iterations = wanted->iterations};
  uint8_t key[PASSWORD_HASH_SIZE], block[PASSWORD_HASH_SIZE];
  hash_with_form(decoys, name, form, key);
  for (unsigned i = 0; i < sizeof salt.bytes; i++) {
    const uint8_t label[] = {form->shares_salt ? 0 : (uint8_t)algorithm, (uint8_t)i};
    if (i % sizeof block == 0) {
      password_digest(slice_of(key, sizeof key), slice_of(label, sizeof label), block);
    }
    salt.bytes[i] = block[i % sizeof block];
  }
  if (wanted->length == 0 && wanted->radix == KAFKA_RADIX) {
    convert_to_kafka_salt(&salt);
  } else if (wanted->radix != RADIX_BYTES) {
    for (unsigned i = 0; i < salt.length; i++) {
      salt.bytes[i] = (uint8_t)digits[salt.bytes[i] % wanted->radix];
    }
  }
  return salt;
}
