/* SCRAM salts and iteration counts for names that have no stored credential.
 *
 * A SCRAM challenge is sent before authentication (RFC 5802, section 5.1), and each tool that
 * creates users chooses its own iteration counts and kind of salt: the user's "form". An unknown
 * name gets one of the forms that are in use, so no form shows that a user exists. The results
 * depend only on the secret, the name and the set of forms, so all brokers give the same ones. */
#ifndef PGCURSUS_AUTH_DECOYS_H
#define PGCURSUS_AUTH_DECOYS_H

#include "base/credential.h"
#include "base/slice.h"

/* Holds no pointers and no padding, because it is hashed. */
struct decoy_form {
  struct decoy_salt_form {
    uint32_t iterations, length, radix;
  } salts[PASSWORD_ALGORITHMS];
  uint32_t shares_salt; /* between the mechanisms */
};

/* The form that `pgcursus user add` creates. It always counts as in use. */
extern const struct decoy_form decoy_default_form;

struct decoys {
  uint8_t secret[PASSWORD_HASH_SIZE];
  struct decoy_entry *forms; /* private; initially NULL */
};

/* Records a user's form, and returns it. It is valid until decoys_clear(). The salt of a mechanism
 * that the user lacks is NULL; one of them must be given. */
const struct decoy_form *decoys_add(struct decoys *decoys, const struct credential_salt *sha256,
                                    const struct credential_salt *sha512);

/* Frees the recorded forms. */
void decoys_clear(struct decoys *decoys);

/* The form of an unknown name. Takes microseconds per form. */
const struct decoy_form *decoys_choose(const struct decoys *decoys, struct slice name);

/* The salt of a name in this form. */
struct credential_salt decoys_make_salt(const struct decoys *decoys, struct slice name,
                                        const struct decoy_form *form,
                                        enum password_algorithm algorithm);

#endif
