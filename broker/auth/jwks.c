#include "auth/jwks.h"

#include <openssl/err.h>
#include <stdlib.h>

#include "auth/jose_json.h"
#include "base/memory.h"

#define MIN_RSA_BITS 2048u /* RFC 7518, section 3.3 */
/* The size of the modulus and of the exponent determine the cost of a verification. */
#define MAX_RSA_BITS 8192u
#define MAX_EXPONENT_DIGITS 8u

/* Each algorithm is bound to one type of key (RFC 8725, section 3.1). */
static const struct algorithm {
  const char *name, *key_type, *curve;
} algorithms[] = {
    {"RS256", "RSA", NULL},   {"RS384", "RSA", NULL},   {"RS512", "RSA", NULL},
    {"PS256", "RSA", NULL},   {"PS384", "RSA", NULL},   {"PS512", "RSA", NULL},
    {"ES256", "EC", "P-256"}, {"ES384", "EC", "P-384"}, {"ES512", "EC", "P-521"},
};
#define ALGORITHM_COUNT (sizeof algorithms / sizeof *algorithms)

struct key {
  char *id;
  unsigned algorithms; /* bit i: algorithms[i] */
  cjose_jwk_t *jwk;
};

struct jwks {
  unsigned references, count;
  struct key keys[JWKS_MAX_KEYS];
};

/* The algorithms that the key's type and its "use", "key_ops" and "alg" parameters allow. */
static unsigned allowed_algorithms(struct json_object *key) {
  struct json_object *use = json_object_object_get(key, "use");
  struct json_object *operations = json_object_object_get(key, "key_ops");
  struct json_object *only = json_object_object_get(key, "alg");
  if (use && !slice_equals_text(jose_json_text(use), "sig")) return 0;
  if (operations && !jose_json_contains(operations, slice_text("verify"))) return 0;
  unsigned allowed = 0;
  for (unsigned i = 0; i < ALGORITHM_COUNT; i++) {
    const struct algorithm *row = &algorithms[i];
    if (slice_equals_text(jose_json_member(key, "kty"), row->key_type) &&
        (!row->curve || slice_equals_text(jose_json_member(key, "crv"), row->curve)) &&
        (!only || slice_equals_text(jose_json_text(only), row->name))) {
      allowed |= 1u << i;
    }
  }
  return allowed;
}

/* Passes only the public parameters to the library. Returns NULL for an unusable key. */
static cjose_jwk_t *import_public_key(struct json_object *key) {
  static const char *const rsa[] = {"kty", "n", "e", NULL}, *const ec[] = {"kty", "crv", "x", "y",
                                                                           NULL};
  bool is_rsa = slice_equals_text(jose_json_member(key, "kty"), "RSA");
  bool is_valid = !is_rsa || jose_json_member(key, "e").length <= MAX_EXPONENT_DIGITS;
  struct json_object *parameters = json_object_new_object();
  for (const char *const *name = is_rsa ? rsa : ec; *name; name++) {
    struct slice value = jose_json_member(key, *name);
    /* Some issuers pad their numbers. allowed_algorithms() has checked the curve. */
    while (value.length && value.data[value.length - 1] == '=') value.length--;
    is_valid = is_valid && (strcmp(*name, "crv") == 0 || jose_is_base64url(value));
    if (!is_valid) break;
    json_object_object_add(parameters, *name,
                           json_object_new_string_len((const char *)value.data, (int)value.length));
  }
  const char *text = json_object_to_json_string(parameters);
  cjose_err error;
  cjose_jwk_t *jwk = is_valid ? cjose_jwk_import(text, strlen(text), &error) : NULL;
  json_object_put(parameters);
  ERR_clear_error();
  if (jwk == NULL || !is_rsa) return jwk;
  size_t bits = cjose_jwk_get_keysize(jwk, &error);
  if (bits >= MIN_RSA_BITS && bits <= MAX_RSA_BITS) return jwk;
  cjose_jwk_release(jwk);
  return NULL;
}

static void add_key(struct jwks *set, struct json_object *key) {
  struct slice id = jose_json_member(key, "kid");
  unsigned allowed = allowed_algorithms(key);
  if (id.length == 0 || memchr(id.data, 0, id.length) || allowed == 0) return;
  cjose_jwk_t *jwk = import_public_key(key);
  if (jwk) set->keys[set->count++] = (struct key){memory_copy_slice(id), allowed, jwk};
}

struct jwks *jwks_parse(struct slice text, const char **error) {
  if (text.length > JWKS_MAX_BYTES) {
    *error = "the key set is larger than 256 KiB";
    return NULL;
  }
  struct json_object *document = jose_json_parse(text);
  struct json_object *keys = json_object_object_get(document, "keys");
  struct jwks *set = NULL;
  if (!json_object_is_type(keys, json_type_array)) {
    *error = "the key set is not a JSON object with an array \"keys\"";
  } else if (json_object_array_length(keys) > JWKS_MAX_KEYS) {
    *error = "the key set has more than 100 keys";
  } else {
    set = memory_allocate_zeroed(1, sizeof *set);
    set->references = 1;
    for (size_t i = 0; i < json_object_array_length(keys); i++) {
      add_key(set, json_object_array_get_idx(keys, i));
    }
  }
  json_object_put(document);
  return set;
}

struct jwks *jwks_retain(struct jwks *set) {
  if (set) set->references++;
  return set;
}

void jwks_release(struct jwks *set) {
  if (set == NULL || --set->references > 0) return;
  for (unsigned i = 0; i < set->count; i++) {
    free(set->keys[i].id);
    cjose_jwk_release(set->keys[i].jwk);
  }
  free(set);
}

unsigned jwks_count(const struct jwks *set) {
  return set ? set->count : 0;
}

static unsigned algorithm_bit(const char *name) {
  for (unsigned i = 0; i < ALGORITHM_COUNT; i++) {
    if (strcmp(algorithms[i].name, name) == 0) return 1u << i;
  }
  return 0;
}

bool jwks_supports(const char *algorithm) {
  return algorithm_bit(algorithm) != 0;
}

/* Keys of different types may share an ID (RFC 7517, section 4.5). */
const cjose_jwk_t *jwks_find(const struct jwks *set, const char *key_id, const char *algorithm,
                             bool *is_known) {
  *is_known = false;
  for (unsigned i = 0; i < jwks_count(set); i++) {
    if (strcmp(set->keys[i].id, key_id) != 0) continue;
    *is_known = true;
    if (set->keys[i].algorithms & algorithm_bit(algorithm)) return set->keys[i].jwk;
  }
  return NULL;
}
