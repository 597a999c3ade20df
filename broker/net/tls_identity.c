#include "net/tls_identity.h"

#include <openssl/err.h>
#include <openssl/pem.h>

#include "base/file.h"

/* OpenSSL's default callback prompts, and reads standard input if there is no terminal. */
static int no_passphrase(char *text, int size, int is_writing, void *was_asked) {
  (void)text;
  (void)size;
  (void)is_writing;
  *(bool *)was_asked = true;
  return -1;
}

bool tls_identity_load_certificate(SSL_CTX *context, const char *path, const char **problem) {
  *problem = file_check_pem(path);
  if (*problem) return false;
  if (SSL_CTX_use_certificate_chain_file(context, path) == 1) return true;
  if (ERR_GET_REASON(ERR_peek_error()) == PEM_R_NO_START_LINE) {
    *problem = "no PEM certificate in it";
  }
  return false;
}

/* A context has a certificate and a key for each algorithm. Loading compares a key only with the
 * certificate of its own algorithm, so SSL_CTX_check_private_key() has to find that there is
 * none. */
bool tls_identity_load_key(SSL_CTX *context, const char *path, const char **problem) {
  *problem = file_check_pem(path);
  if (*problem) return false;
  bool wants_passphrase = false;
  SSL_CTX_set_default_passwd_cb(context, no_passphrase);
  SSL_CTX_set_default_passwd_cb_userdata(context, &wants_passphrase);
  bool is_loaded = SSL_CTX_use_PrivateKey_file(context, path, SSL_FILETYPE_PEM) == 1;
  SSL_CTX_set_default_passwd_cb_userdata(context, NULL);
  SSL_CTX_set_default_passwd_cb(context, NULL);
  if (is_loaded && SSL_CTX_check_private_key(context) == 1) return true;
  int reason = ERR_GET_REASON(ERR_peek_error());
  if (wants_passphrase) {
    *problem = "passphrase-protected keys are not supported";
  } else if (is_loaded || reason == X509_R_KEY_VALUES_MISMATCH ||
             reason == X509_R_KEY_TYPE_MISMATCH) {
    *problem = "key does not match the certificate";
  }
  return false;
}
