/* Builds an OpenSSL context from certificate files. Errors name the file and the cause, and are
 * returned rather than logged. */
#include "net/tls.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdlib.h>
#include <time.h>

#include "base/buffer.h"
#include "base/file.h"
#include "base/memory.h"
#include "net/tls_identity.h"
#include "net/tls_private.h"
#include "net/tls_socket.h"

static bool fail(char **reason, const char *what, const char *path, const char *problem) {
  char described[160];
  if (!problem) {
    tls_describe_error("unknown OpenSSL error", described, sizeof described);
    problem = described;
  }
  struct buffer text = {0};
  buffer_append_format(&text, "%s%s%s: %s", what, path ? " " : "", path ? path : "", problem);
  buffer_append_u8(&text, 0);
  *reason = (char *)text.data;
  ERR_clear_error();
  return false;
}

static bool use_identity(SSL_CTX *context, const struct tls_files *files, char **reason) {
  const char *problem;
  if (!tls_identity_load_certificate(context, files->certificate, &problem)) {
    return fail(reason, "certificate", files->certificate, problem);
  }
  return tls_identity_load_key(context, files->key, &problem) ||
         fail(reason, "private key", files->key, problem);
}

/* Every certificate in a client's chain then needs a current list from its issuer. OpenSSL's own
 * loader is not used, because it would trust any certificate in the file. */
static bool use_revocation_lists(SSL_CTX *context, const char *path, char **reason) {
  if (!path || !*path) return true;
  X509_STORE *store = SSL_CTX_get_cert_store(context);
  const char *problem = file_check_pem(path);
  BIO *file = problem ? NULL : BIO_new_file(path, "r");
  if (!file) return fail(reason, "CRL", path, problem);
  unsigned count = 0;
  for (X509_CRL *list; (list = PEM_read_bio_X509_CRL(file, NULL, NULL, NULL)) != NULL; count++) {
    int added = X509_STORE_add_crl(store, list);
    X509_CRL_free(list);
    if (added != 1) break;
  }
  BIO_free(file);
  bool is_at_end = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
  if (!is_at_end) return fail(reason, "CRL", path, NULL);
  if (count == 0) return fail(reason, "CRL", path, "no PEM revocation list in it");
  ERR_clear_error();
  X509_STORE_set_flags(store, X509_V_FLAG_CRL_CHECK | X509_V_FLAG_CRL_CHECK_ALL);
  return true;
}

/* Also advertises the CA names, so that a client with several certificates can choose the right
 * one. */
static bool use_client_ca(SSL_CTX *context, const struct tls_files *files, char **reason) {
  if (!files->client_ca || !*files->client_ca) {
    if (!files->requires_client_certificate) return true;
    return fail(reason, "client certificates are required", NULL,
                "no CA certificate is configured");
  }
  const char *problem = file_check_pem(files->client_ca);
  if (problem || SSL_CTX_load_verify_file(context, files->client_ca) != 1) {
    return fail(reason, "client CA", files->client_ca, problem);
  }
  STACK_OF(X509_NAME) *names = SSL_load_client_CA_file(files->client_ca);
  if (!names) return fail(reason, "client CA", files->client_ca, NULL);
  SSL_CTX_set_client_CA_list(context, names);
  int mode = SSL_VERIFY_PEER;
  if (files->requires_client_certificate) mode |= SSL_VERIFY_FAIL_IF_NO_PEER_CERT;
  SSL_CTX_set_verify(context, mode, transport_tls_on_verify);
  return use_revocation_lists(context, files->client_crl, reason);
}

static int64_t expiry_of(SSL_CTX *context) {
  struct tm fields;
  const X509 *certificate = SSL_CTX_get0_certificate(context);
  if (!certificate || ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &fields) != 1) return 0;
  return (int64_t)timegm(&fields);
}

static bool set_rules(SSL_CTX *context) {
  SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_TICKET | SSL_OP_NO_COMPRESSION |
                                   SSL_OP_CIPHER_SERVER_PREFERENCE);
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  transport_tls_configure(context);
  return SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION) == 1 &&
         SSL_CTX_set_num_tickets(context, 0) == 1;
}

static bool use_ciphers(SSL_CTX *context, const struct tls_files *files, char **reason) {
  const char *ciphers = files->ciphers && *files->ciphers ? files->ciphers : TLS_DEFAULT_CIPHERS;
  if (SSL_CTX_set_cipher_list(context, ciphers) != 1) {
    return fail(reason, "tls_ciphers", ciphers, "no TLS 1.2 cipher matches");
  }
  if (files->tls13_ciphers && *files->tls13_ciphers &&
      SSL_CTX_set_ciphersuites(context, files->tls13_ciphers) != 1) {
    return fail(reason, "tls13_ciphers", files->tls13_ciphers, "no TLS 1.3 cipher suite matches");
  }
  return !files->requires_tls13 || SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) == 1 ||
         fail(reason, "tls_min_version", "1.3", NULL);
}

static SSL_CTX *make_context(const struct tls_files *files, char **reason) {
  ERR_clear_error();
  SSL_CTX *context = SSL_CTX_new(TLS_server_method());
  if (!context || !set_rules(context)) {
    (void)fail(reason, "TLS", NULL, NULL);
  } else if (use_ciphers(context, files, reason) && use_identity(context, files, reason) &&
             use_client_ca(context, files, reason)) {
    return context;
  }
  SSL_CTX_free(context);
  return NULL;
}

struct tls_server *tls_server_open(const struct tls_files *files, char **reason) {
  SSL_CTX *context = make_context(files, reason);
  if (!context) return NULL;
  struct tls_server *server = memory_allocate_zeroed(1, sizeof *server);
  server->context = context;
  server->expiry = expiry_of(context);
  return server;
}

bool tls_server_reload(struct tls_server *server, const struct tls_files *files, char **reason) {
  SSL_CTX *context = make_context(files, reason);
  if (!context) return false;
  SSL_CTX_free(server->context);
  server->context = context;
  server->expiry = expiry_of(context);
  return true;
}

int64_t tls_server_expiry(const struct tls_server *server) {
  return server->expiry;
}

void tls_server_close(struct tls_server *server) {
  if (!server) return;
  SSL_CTX_free(server->context);
  free(server);
}
