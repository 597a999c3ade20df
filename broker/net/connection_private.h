/* Connection internals, private to these files in net/:
 *
 *   context.c            state shared by a loop's connections; end-of-iteration work
 *   connection.c         states, deadlines, the socket watcher, closing
 *   connection_input.c   reading, the input block, delivery to the front end
 *   connection_output.c  the output queue
 *   proxy_reader.c       the PROXY protocol header
 *   admission.c          admission control during a memory shortage */
#ifndef PGCURSUS_NET_CONNECTION_PRIVATE_H
#define PGCURSUS_NET_CONNECTION_PRIVATE_H

#include <ev.h>
#include <sys/socket.h>

#include "net/budget.h"
#include "net/connection.h"
#include "net/transport.h"

enum {
  SCRATCH_SIZE = 64 << 10,            /* size of the shared read buffer */
  READ_AHEAD_LIMIT = 64 << 10,        /* maximum unread input of a held connection */
  READ_PER_ITERATION = 256 << 10,     /* bytes per connection */
  WRITE_PER_ITERATION = 1 << 20,      /* bytes per connection */
  HANDSHAKES_PER_ITERATION_US = 5000, /* total time for TLS handshakes */
  OUTPUT_HIGH_WATER = 256 << 10,      /* threshold of connection_output_is_full() */
  STALL_LIMIT_US = 1000000,           /* maximum stall during a memory shortage */
  HANGUP_CHECK_SECONDS = 1,           /* interval of liveness checks on unwatched sockets */
  FULL_CHECK_MS = 250,                /* interval of checks for stalled output */
};

enum connection_state {
  CONNECTION_NEW,     /* accepted, no front end yet */
  CONNECTION_OPEN,    /* both directions */
  CONNECTION_ENDED,   /* the peer has finished sending */
  CONNECTION_CLOSING, /* nothing more is read; closes when the output is sent */
  CONNECTION_CLOSED,  /* freed at the end of the loop iteration */
};

/* Work scheduled for a connection at the end of the loop iteration. */
enum {
  PENDING_READ = 1u << 0,    /* the transport has buffered input */
  PENDING_DELIVER = 1u << 1, /* call on_input */
  PENDING_FLUSH = 1u << 2,   /* write */
};

struct output_block {
  struct output_block *next;
  struct buffer bytes;
};

struct connection {
  enum connection_state state;
  int fd;
  const struct transport_ops *ops;
  void *transport_state;
  struct net_context *context;
  struct memory_account *account; /* NULL once closed */
  char *peer;

  const struct connection_handler *handler;
  void *owner;

  /* The unread input is input.data from input_start to input.length. While on_input runs, it may be
   * in the shared scratch buffer (input_is_borrowed). Any remainder is then copied to a block. */
  struct buffer input;
  size_t input_start;
  size_t wanted;
  bool input_is_borrowed;
  bool held;
  bool is_reading;      /* the socket is watched for reading */
  bool delivering;      /* on_input is on the stack */
  bool deliver_again;   /* on_input must be called again */
  bool output_was_full; /* on_output_drained is pending */
  unsigned pending_work;
  bool in_pending_list;

  /* Output: a queue of owned blocks, the first of them partly written. */
  struct output_block *output_first, *output_last;
  size_t output_offset; /* written bytes of the first block */
  size_t output_pending;

  ev_io watcher;
  ev_timer timer; /* earliest deadline; see connection_arm_timer() */
  int64_t timer_due_us;
  int64_t write_timeout_us;
  int64_t deadline_us;       /* the owner's, or the grace period of CONNECTION_CLOSING; 0 = none */
  int64_t write_deadline_us; /* set while the socket is full, else 0 */
  int64_t write_progress_us; /* time of the last successful write */
  const char *close_reason;
  int64_t linger_us; /* see connection_set_linger() */
  bool is_lingering; /* the output has ended, and `deadline_us` closes the socket */

  struct connection *pending_next;
  struct connection *queue_prev, *queue_next; /* admission: waits for memory */
  bool in_queue;
  bool waits_to_begin;                          /* a complete request exceeds the share */
  int64_t paused_since_us;                      /* 0 = not paused */
  struct connection *unread_prev, *unread_next; /* the socket is not watched for input */
  bool in_unread_list;
  struct connection *full_prev, *full_next; /* the socket's send buffer is full */
  bool in_full_list;

  /* Used by the listener. */
  struct connection *list_prev, *list_next;
  struct connection *untrusted_prev, *untrusted_next;
  struct connection *sibling_prev, *sibling_next; /* untrusted connections of the same origin */
  bool is_untrusted;
  const char *rejection; /* why it was not admitted, or NULL; it then has no origin */
  int64_t accepted_us;
  struct origin *origin; /* source address */
  struct endpoint *endpoint;
  struct proxy_reader *proxy_reader; /* set while the PROXY protocol header is awaited */
  void (*on_released)(struct connection *connection, void *listener);
  void *listener;
};

/* State shared by the connections of one event loop and memory budget. */
struct net_context {
  struct ev_loop *loop;
  struct memory_budget *budget;
  uint8_t *scratch;

  struct connection *pending_first, *pending_last;
  int64_t handshakes_us; /* spent in this iteration */
  ev_prepare prepare;    /* runs the pending work */
  ev_idle wake;          /* keeps the loop from blocking while work is pending */

  struct connection *queue; /* admission queue (FIFO); see admission.c */
  ev_timer stall;
  int64_t head_progress_us;

  struct connection *unread;
  ev_timer hangup_check;

  struct connection *full; /* longest waiting first */
  ev_timer full_check;
};

/* context.c */

/* One context per budget: it sets budget->on_relief and budget->owner. */
struct net_context *net_context_create(struct ev_loop *loop, struct memory_budget *budget);
/* All connections must be closed first. Do not call it from a connection's callback. */
void net_context_free(struct net_context *context);
/* Schedules `work` (PENDING_*) for the end of this loop iteration. */
void net_context_schedule(struct connection *connection, unsigned work);

/* connection.c */

struct connection_options {
  int fd; /* non-blocking; owned by the connection from here */
  const struct transport_ops *ops;
  void *transport_state; /* owned by the connection from here */
  char *peer;            /* likewise */
  int64_t write_timeout_ms;
  void (*on_released)(struct connection *connection,
                      void *listener); /* called after the socket is closed; may be NULL */
  void *listener;
};

struct connection *connection_create(struct net_context *context,
                                     const struct connection_options *options);
void connection_move(struct connection *connection, enum connection_state state);
void connection_free(struct connection *connection);
/* Starts the timer, or brings it forward, for the earliest deadline. */
void connection_arm_timer(struct connection *connection);
/* Updates the socket's watched events and the connection's membership in the admission queue. */
void connection_update_watcher(struct connection *connection);
static inline bool connection_is_closed(const struct connection *connection) {
  return connection->state == CONNECTION_CLOSED;
}

/* connection_input.c */

static inline size_t connection_unread(const struct connection *connection) {
  return connection->input.length - connection->input_start;
}
/* Maximum unread input when memory is not short. */
size_t connection_input_limit(const struct connection *connection);
void connection_read(struct connection *connection);
void connection_deliver(struct connection *connection);
/* Schedules on_input if enough input is available. Never calls it synchronously. */
void connection_deliver_soon(struct connection *connection);
void connection_drop_input(struct connection *connection);

/* connection_output.c */

void connection_flush(struct connection *connection);
void connection_close_gently(struct connection *connection);
void connection_drop_output(struct connection *connection);

/* proxy_reader.c */

/* Receives the client's address (see struct proxy_header), unless `problem`, static text, is set.
 */
typedef void proxy_reader_done(struct connection *connection, const struct sockaddr_storage *source,
                               const char *problem);
/* Reads the header of a connection in state CONNECTION_NEW. Calls `on_done` later, unless the
 * connection closes first. */
void proxy_reader_start(struct connection *connection, int64_t timeout_ms,
                        proxy_reader_done *on_done);
/* Does nothing if no header is awaited. */
void proxy_reader_stop(struct connection *connection);

/* admission.c */

/* Joins or leaves the admission queue as required. */
void admission_update(struct connection *connection);
void admission_leave(struct connection *connection);
bool admission_is_paused(const struct connection *connection);
/* Maximum unread input under the current memory conditions. */
size_t admission_input_limit(const struct connection *connection);
/* The connection has received bytes. */
void admission_note_progress(struct connection *connection);
void admission_on_relief(struct memory_budget *budget);
void admission_on_stall(struct ev_loop *loop, ev_timer *timer, int revents);
/* Records that the socket's send buffer has filled up or drained. */
void admission_note_full(struct connection *connection, bool is_full);
void admission_on_full_check(struct ev_loop *loop, ev_timer *timer, int revents);

#endif
