/* Reads the PROXY protocol header of a new connection. It precedes the TLS handshake, so it is read
 * from the socket itself, and no byte after it is consumed. */
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/memory.h"
#include "net/connection_private.h"
#include "net/proxy_header.h"

struct proxy_reader {
  struct connection *connection;
  proxy_reader_done *on_done;
  ev_io watcher;
  ev_timer timer;
  size_t received;
  uint8_t bytes[PROXY_HEADER_MAX];
};

void proxy_reader_stop(struct connection *connection) {
  struct proxy_reader *reader = connection->proxy_reader;
  if (!reader) return;
  ev_io_stop(connection->context->loop, &reader->watcher);
  ev_timer_stop(connection->context->loop, &reader->timer);
  connection->proxy_reader = NULL;
  free(reader);
}

static void finish(struct proxy_reader *reader, const struct sockaddr_storage *source,
                   const char *problem) {
  struct connection *connection = reader->connection;
  proxy_reader_done *on_done = reader->on_done;
  proxy_reader_stop(connection);
  on_done(connection, source, problem);
}

static void on_readable(struct ev_loop *loop, ev_io *watcher, int revents) {
  (void)loop;
  (void)revents;
  struct proxy_reader *reader = watcher->data;
  struct proxy_header header;
  const char *problem;
  while (!(problem = proxy_header_decode(slice_of(reader->bytes, reader->received), &header)) &&
         reader->received < header.length) {
    ssize_t count =
        read(watcher->fd, reader->bytes + reader->received, header.length - reader->received);
    if (count > 0) {
      reader->received += (size_t)count;
    } else if (count < 0 && (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR)) {
      return;
    } else if (reader->received == 0) { /* a TCP health check, not an error */
      connection_close(reader->connection, "end of input before the PROXY protocol header");
      return;
    } else {
      problem = "end of input in the PROXY protocol header";
      break;
    }
  }
  finish(reader, &header.source, problem);
}

static void on_timeout(struct ev_loop *loop, ev_timer *timer, int revents) {
  (void)loop;
  (void)revents;
  finish(timer->data, NULL, "timed out waiting for the PROXY protocol header");
}

void proxy_reader_start(struct connection *connection, int64_t timeout_ms,
                        proxy_reader_done *on_done) {
  struct proxy_reader *reader = memory_allocate_zeroed(1, sizeof *reader);
  reader->connection = connection;
  reader->on_done = on_done;
  ev_io_init(&reader->watcher, on_readable, connection->fd, EV_READ);
  ev_timer_init(&reader->timer, on_timeout, (double)timeout_ms / 1e3, 0.);
  reader->watcher.data = reader->timer.data = reader;
  ev_io_start(connection->context->loop, &reader->watcher);
  ev_timer_start(connection->context->loop, &reader->timer);
  connection->proxy_reader = reader;
}
