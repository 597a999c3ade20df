/* The TLS transport. client_tls_handshake() completes the handshake, so reads and writes only
 * transfer data.
 *
 * The broker's certificate and its host name or address are verified unless `insecure` is set. */
#include <errno.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/container_of.h"
#include "base/file.h"
#include "base/hash.h"
#include "base/memory.h"
#include "net/tls_identity.h"
#include "net/tls_socket.h"
#include "session.h"

enum { RECORD_SIZE = 16384 };

struct tls_transport {
  struct pgcursus_transport base;
  SSL *ssl;
  struct tls_socket socket;
  unsigned process; /* that has last written */
  char problem[200];
};

static struct tls_transport *tls_of(struct pgcursus_transport *transport) {
  return container_of(transport, struct tls_transport, base);
}

/* ---- reading and writing --------------------------------------------------------------------- */

/* Prefers the certificate verification error, which is more specific than the resulting TLS
 * error. */
static void describe(struct tls_transport *tls) {
  char reason[120];
  tls_describe_error("the broker closed the connection in the handshake", reason, sizeof reason);
  long verified = SSL_get_verify_result(tls->ssl);
  bool is_rejected = ERR_GET_REASON(ERR_peek_last_error()) == SSL_R_CERTIFICATE_VERIFY_FAILED;
  if (is_rejected && verified != X509_V_OK) {
    snprintf(tls->problem, sizeof tls->problem, "the broker's certificate is not accepted: %s",
             X509_verify_cert_error_string(verified));
  } else {
    snprintf(tls->problem, sizeof tls->problem, "TLS: %s", reason);
  }
}

/* Whether the last error is that either side has rejected the other's certificate. */
static bool is_certificate_rejected(void) {
  switch (ERR_GET_REASON(ERR_peek_last_error())) {
    case SSL_R_CERTIFICATE_VERIFY_FAILED:
    case SSL_R_SSLV3_ALERT_BAD_CERTIFICATE:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_REVOKED:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_UNKNOWN:
    case SSL_R_SSLV3_ALERT_UNSUPPORTED_CERTIFICATE:
    case SSL_R_TLSV1_ALERT_DECRYPT_ERROR: /* a wrong signature */
    case SSL_R_TLSV1_ALERT_UNKNOWN_CA:
    case SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED:
      return true;
    default:
      return false;
  }
}

/* Maps a failed SSL call to 0 at EOF, or to -1 with errno. */
static ssize_t outcome(struct tls_transport *tls, int result, short *wants, short default_events) {
  int error = SSL_get_error(tls->ssl, result);
  *wants = default_events;
  ssize_t moved = -1;
  errno = EAGAIN;
  switch (error) {
    case SSL_ERROR_WANT_READ:
      *wants = POLLIN;
      break;
    case SSL_ERROR_WANT_WRITE:
      *wants = POLLOUT;
      break;
    case SSL_ERROR_ZERO_RETURN:
      moved = 0;
      break;
    case SSL_ERROR_SYSCALL:
      if (!tls->socket.error && SSL_is_init_finished(tls->ssl) && !tls_ended_in_record(tls->ssl)) {
        moved = 0;
        break;
      }
      errno = tls->socket.error ? tls->socket.error : EPROTO;
      if (tls->socket.error) {
        snprintf(tls->problem, sizeof tls->problem, "%s", strerror(tls->socket.error));
      } else {
        describe(tls);
      }
      break;
    default:
      describe(tls);
      errno = is_certificate_rejected() ? EKEYREJECTED : EPROTO;
  }
  int saved = errno;
  ERR_clear_error();
  errno = saved;
  return moved;
}

static ssize_t tls_read(struct pgcursus_transport *transport, void *data, size_t size) {
  struct tls_transport *tls = tls_of(transport);
  size_t total = 0, count;
  do {
    ERR_clear_error();
    int result = SSL_read_ex(tls->ssl, (uint8_t *)data + total, size - total, &count);
    if (result != 1) {
      /* Return the bytes read so far. The error recurs on the next call. */
      ssize_t moved = outcome(tls, result, &transport->read_wants, POLLIN);
      return total ? (ssize_t)total : moved;
    }
    total += count;
  } while (total < size && (count == RECORD_SIZE || SSL_pending(tls->ssl) > 0));
  transport->read_wants = POLLIN;
  return (ssize_t)total;
}

static ssize_t tls_write(struct pgcursus_transport *transport, const void *data, size_t length) {
  struct tls_transport *tls = tls_of(transport);
  size_t written = 0;
  tls->process = client_process();
  ERR_clear_error();
  int result = SSL_write_ex(tls->ssl, data, length, &written);
  if (result != 1) return outcome(tls, result, &transport->write_wants, POLLOUT);
  transport->write_wants = POLLOUT;
  return (ssize_t)written;
}

static const char *tls_problem(const struct pgcursus_transport *transport) {
  return container_of(transport, struct tls_transport, base)->problem;
}

static void tls_close(struct pgcursus_transport *transport) {
  struct tls_transport *tls = tls_of(transport);
  int saved = errno;
  ERR_clear_error();
  /* A child's close_notify would end its parent's connection. */
  if (tls->process == client_process() && SSL_is_init_finished(tls->ssl) && !*tls->problem)
    (void)SSL_shutdown(tls->ssl);
  ERR_clear_error();
  SSL_free(tls->ssl);
  close(transport->fd);
  free(tls);
  errno = saved;
}

/* ---- setup ----------------------------------------------------------------------------------- */

/* Without a `reason`, the one in OpenSSL's error queue is used. */
static bool fail(char *problem, size_t size, const char *what, const char *path,
                 const char *reason) {
  char described[120];
  tls_describe_error("unknown OpenSSL error", described, sizeof described);
  snprintf(problem, size, "%s%s%s: %s", what, path ? " " : "", path ? path : "",
           reason ? reason : described);
  ERR_clear_error();
  return false;
}

static bool load_files(SSL_CTX *context, const struct pgcursus_tls *tls, char *problem,
                       size_t size) {
  const char *reason = tls->ca_file ? file_check_pem(tls->ca_file) : NULL;
  if (reason) return fail(problem, size, "CA file", tls->ca_file, reason);
  if (tls->ca_file ? SSL_CTX_load_verify_file(context, tls->ca_file) != 1
                   : SSL_CTX_set_default_verify_paths(context) != 1) {
    return fail(problem, size, tls->ca_file ? "CA file" : "system trust store", tls->ca_file, NULL);
  }
  if (!tls->cert_file != !tls->key_file) {
    snprintf(problem, size, "a client certificate and its key must be given together");
    return false;
  }
  if (!tls->cert_file) return true;
  if (!tls_identity_load_certificate(context, tls->cert_file, &reason)) {
    return fail(problem, size, "client certificate", tls->cert_file, reason);
  }
  if (!tls_identity_load_key(context, tls->key_file, &reason)) {
    return fail(problem, size, "key of the client certificate", tls->key_file, reason);
  }
  return true;
}

static SSL_CTX *make_context(const struct pgcursus_tls *tls, char *problem, size_t size) {
  ERR_clear_error();
  SSL_CTX *context = SSL_CTX_new(TLS_client_method());
  if (!context || SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION) != 1) {
    (void)fail(problem, size, "TLS", NULL, NULL);
  } else if (load_files(context, tls, problem, size)) {
    SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER |
                                  SSL_MODE_RELEASE_BUFFERS);
    SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION);
    SSL_CTX_set_verify(context, tls->insecure ? SSL_VERIFY_NONE : SSL_VERIFY_PEER, NULL);
    return context;
  }
  SSL_CTX_free(context);
  return NULL;
}

/* Changes when one of the files is written or replaced. A pipe can be read only once. */
static uint64_t version_of_files(const struct pgcursus_tls *tls) {
  const char *store = getenv(X509_get_default_cert_file_env());
  if (store == NULL) store = X509_get_default_cert_file();
  const char *paths[] = {tls->ca_file ? tls->ca_file : store, tls->cert_file, tls->key_file};
  int64_t marks[3][4] = {0};
  for (size_t i = 0; i < 3; i++) {
    struct stat file;
    if (paths[i] == NULL || stat(paths[i], &file) != 0 || !S_ISREG(file.st_mode)) continue;
    marks[i][0] = (int64_t)file.st_ino;
    marks[i][1] = file.st_size;
    marks[i][2] = file.st_ctim.tv_sec;
    marks[i][3] = file.st_ctim.tv_nsec;
  }
  return hash_fnv1a64(slice_of(marks, sizeof marks));
}

bool tls_context_load(struct tls_context *context, const struct pgcursus_tls *options,
                      struct failure *failure) {
  uint64_t version = version_of_files(options);
  if (context->ssl && context->version == version) return true;
  char problem[sizeof failure->text];
  SSL_CTX *loaded = make_context(options, problem, sizeof problem);
  if (loaded) {
    SSL_CTX_free(context->ssl);
    *context = (struct tls_context){loaded, version};
  } else if (context->ssl == NULL) {
    failure_set(failure, PGCURSUS_BROKEN, "cannot use TLS: %s", problem);
    failure_revise(failure, failure->result, false);
  }
  return context->ssl != NULL;
}

struct tls_context tls_context_share(const struct tls_context *context) {
  return context->ssl && SSL_CTX_up_ref(context->ssl) == 1 ? *context : (struct tls_context){0};
}

void tls_context_release(struct tls_context *context) {
  SSL_CTX_free(context->ssl);
  context->ssl = NULL;
}

/* Sets the identity to verify. A host name is also sent as SNI. */
static bool expect_name(SSL *ssl, const char *name) {
  if (client_is_ip_address(name))
    return X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), name) == 1;
  SSL_set_hostflags(ssl, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
  return SSL_set1_host(ssl, name) == 1 && SSL_set_tlsext_host_name(ssl, name) == 1;
}

struct pgcursus_transport *client_tls_open(int fd, const struct tls_context *context,
                                           const char *name) {
  struct tls_transport *tls = memory_allocate_zeroed(1, sizeof *tls);
  SSL *ssl = tls ? SSL_new(context->ssl) : NULL;
  if (ssl == NULL) {
    free(tls);
    close(fd);
    errno = ENOMEM;
    return NULL;
  }
  tls->socket.fd = fd;
  tls->ssl = ssl;
  tls->process = client_process();
  tls->base = (struct pgcursus_transport){
      .fd = fd,
      .read_wants = POLLIN,
      .write_wants = POLLOUT,
      .read = tls_read,
      .write = tls_write,
      .close = tls_close,
      .problem = tls_problem,
  };
  bool is_attached = tls_socket_attach(ssl, &tls->socket);
  if (is_attached && expect_name(ssl, name)) {
    SSL_set_connect_state(ssl);
    return &tls->base;
  }
  tls_close(&tls->base);
  errno = is_attached ? EKEYREJECTED : ENOMEM;
  return NULL;
}

bool client_tls_handshake(struct pgcursus_transport *transport) {
  struct tls_transport *tls = tls_of(transport);
  ERR_clear_error();
  int result = SSL_do_handshake(tls->ssl);
  transport->read_wants = POLLIN;
  if (result == 1) return true;
  if (outcome(tls, result, &transport->read_wants, POLLIN) == 0) {
    snprintf(tls->problem, sizeof tls->problem, "TLS handshake failed");
    errno = EPROTO;
  }
  return false;
}
