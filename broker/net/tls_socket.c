/* A BIO over a socket that it does not own. */
#include "net/tls_socket.h"

#include <errno.h>
#include <openssl/bio.h>
#include <openssl/err.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

/* Records a fatal error. Returns false if the socket merely would block. */
static bool note_failure(struct tls_socket *socket) {
  if (errno == EAGAIN || errno == EWOULDBLOCK) return false;
  socket->error = errno;
  return true;
}

static int socket_write(BIO *bio, const char *data, int length) {
  struct tls_socket *socket = BIO_get_data(bio);
  ssize_t count;
  BIO_clear_retry_flags(bio);
  do {
    count = send(socket->fd, data, (size_t)length, MSG_NOSIGNAL);
  } while (count < 0 && errno == EINTR);
  if (count < 0 && !note_failure(socket)) BIO_set_retry_write(bio);
  return (int)count;
}

static int socket_read(BIO *bio, char *data, int size) {
  struct tls_socket *socket = BIO_get_data(bio);
  ssize_t count;
  BIO_clear_retry_flags(bio);
  do {
    count = recv(socket->fd, data, (size_t)size, 0);
  } while (count < 0 && errno == EINTR);
  if (count < 0 && !note_failure(socket)) BIO_set_retry_read(bio);
  if (count == 0) socket->ended = true;
  return (int)count;
}

/* BIO_CTRL_EOF is deliberately unsupported: after EOF OpenSSL would also stop writing, and a
 * half-closed peer would miss its last responses. */
static long socket_control(BIO *bio, int command, long number, void *pointer) {
  (void)bio;
  (void)number;
  (void)pointer;
  return command == BIO_CTRL_FLUSH ? 1 : 0;
}

/* Created once and never freed. Thread-safe, because applications may use libpgcursus from several
 * threads. */
static const BIO_METHOD *socket_method(void) {
  static _Atomic(BIO_METHOD *) kept;
  BIO_METHOD *first = kept;
  if (first) return first;
  BIO_METHOD *created = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "socket");
  if (!created) return NULL;
  BIO_meth_set_write(created, socket_write);
  BIO_meth_set_read(created, socket_read);
  BIO_meth_set_ctrl(created, socket_control);
  if (atomic_compare_exchange_strong(&kept, &first, created)) return created;
  BIO_meth_free(created);
  return first;
}

bool tls_socket_attach(SSL *ssl, struct tls_socket *socket) {
  const BIO_METHOD *method = socket_method();
  BIO *bio = method ? BIO_new(method) : NULL;
  if (!bio) return false;
  BIO_set_data(bio, socket);
  BIO_set_init(bio, 1);
  SSL_set_bio(ssl, bio, bio);
  return true;
}

bool tls_ended_in_record(const SSL *ssl) {
  /* At a record boundary, OpenSSL is waiting for a header and has buffered none of it. */
  return SSL_has_pending(ssl) || strcmp(SSL_rstate_string(ssl), "RH") != 0;
}

void tls_describe_error(const char *otherwise, char *text, size_t size) {
  unsigned long error = ERR_peek_error();
  const char *reason = error ? ERR_reason_error_string(error) : NULL;
  if (error && ERR_SYSTEM_ERROR(error)) reason = strerror(ERR_GET_REASON(error));
  snprintf(text, size, "%s", reason ? reason : otherwise);
}
