/* Connection input: reading, buffering and delivery to the front end.
 *
 * Most requests arrive whole and are handled in a scratch buffer that all connections share. Only
 * leftover bytes are copied to a per-connection block, so an idle connection holds no buffer. Large
 * frames are read directly into the block, which grows with the bytes actually received. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "net/connection_private.h"

enum {
  /* Up to this much unread input, reading continues in the scratch buffer instead of the block. */
  SCRATCH_CARRY_LIMIT = SCRATCH_SIZE / 2,
};

size_t connection_input_limit(const struct connection *connection) {
  if (connection->held || connection->wanted < READ_AHEAD_LIMIT) return READ_AHEAD_LIMIT;
  return connection->wanted;
}

static struct memory_budget *budget_of(const struct connection *connection) {
  return connection->context->budget;
}

static void forget_input(struct connection *connection) {
  connection->input = (struct buffer){0};
  connection->input_start = 0;
  connection->input_is_borrowed = false;
}

void connection_drop_input(struct connection *connection) {
  struct buffer block = connection->input;
  bool owned = !connection->input_is_borrowed && block.data;
  /* Reset before releasing: the on_relief callback inspects the connections. */
  forget_input(connection);
  if (!owned) return;
  free(block.data);
  memory_budget_release(budget_of(connection), block.capacity);
}

/* Copies `bytes` into a new block owned by the connection. */
static void store_input(struct connection *connection, const uint8_t *bytes, size_t length) {
  assert(!connection->input.data);
  if (!length) return;
  connection->input =
      (struct buffer){.data = memory_allocate(length), .length = length, .capacity = length};
  connection->input_start = 0;
  memcpy(connection->input.data, bytes, length);
  memory_budget_charge(budget_of(connection), length);
}

/* Moves leftover input out of the shared scratch buffer before another connection uses it. */
static void keep_borrowed_input(struct connection *connection) {
  if (!connection->input_is_borrowed) return;
  const uint8_t *bytes = connection->input.data + connection->input_start;
  size_t length = connection_unread(connection);
  forget_input(connection);
  store_input(connection, bytes, length);
}

struct slice connection_input(const struct connection *connection) {
  size_t unread = connection_unread(connection);
  return slice_of(unread ? connection->input.data + connection->input_start : NULL, unread);
}

/* Closing discards the input, but a front end may still call connection_consume() right after it
 * has closed the connection. */
static bool input_is_gone(const struct connection *connection) {
  return connection->state == CONNECTION_CLOSING || connection_is_closed(connection);
}

void connection_consume(struct connection *connection, size_t count) {
  if (input_is_gone(connection)) return;
  assert(count <= connection_unread(connection));
  connection->input_start += count;
  if (connection_unread(connection) == 0) connection_drop_input(connection);
  connection_update_watcher(connection);
}

/* Transfers the block to `out` without copying, and moves the smaller remainder to a new block. */
static void take_block(struct connection *connection, size_t count, struct buffer *out) {
  struct buffer block = connection->input;
  size_t start = connection->input_start, rest = connection_unread(connection) - count;
  forget_input(connection);
  store_input(connection, block.data + start + count, rest);
  if (start) memmove(block.data, block.data + start, count);
  block.length = count;
  *out = block;
  /* Charge before releasing, so that the temporary dip does not trigger on_relief. */
  memory_account_charge(connection->account, count);
  memory_budget_release(budget_of(connection), block.capacity);
}

void connection_take_input(struct connection *connection, size_t count, struct buffer *out) {
  if (input_is_gone(connection)) return;
  size_t unread = connection_unread(connection);
  assert(count <= unread && out->length == 0);
  buffer_release(out);
  bool wastes_little = connection->input.capacity <= 2 * count;
  if (!connection->input_is_borrowed && count && unread - count < count && wastes_little) {
    take_block(connection, count, out);
    connection_update_watcher(connection);
    return;
  }
  buffer_append_slice(out, slice_of(connection->input.data + connection->input_start, count));
  memory_account_charge(connection->account, count);
  connection_consume(connection, count);
}

/* Delivery */

static bool has_wanted_input(const struct connection *connection) {
  return !connection->held && connection_unread(connection) >= connection->wanted &&
         (connection->state == CONNECTION_OPEN || connection->state == CONNECTION_ENDED);
}

/* Calls on_input, repeating it if the callback requests another delivery. This avoids recursion
 * when a front end responds immediately and lifts its hold. */
void connection_deliver(struct connection *connection) {
  if (connection->delivering) return;
  connection->delivering = true;
  do {
    connection->deliver_again = false;
    if (!has_wanted_input(connection)) break;
    connection->handler->on_input(connection, connection->owner);
  } while (connection->deliver_again);
  connection->delivering = false;
  keep_borrowed_input(connection);
  connection_update_watcher(connection);
}

void connection_deliver_soon(struct connection *connection) {
  if (!has_wanted_input(connection)) return;
  if (connection->delivering) {
    connection->deliver_again = true;
  } else {
    net_context_schedule(connection, PENDING_DELIVER);
  }
}

void connection_want_input(struct connection *connection, size_t length) {
  size_t before = connection->wanted;
  connection->wanted = length ? length : 1;
  if (connection->wanted < before) connection_deliver_soon(connection);
  connection_update_watcher(connection);
}

void connection_hold(struct connection *connection, bool held) {
  bool lifted = connection->held && !held;
  connection->held = held;
  if (lifted) connection_deliver_soon(connection);
  connection_update_watcher(connection);
}

/* Reading */

/* Chooses the destination of the next read and returns its size. A small partial frame moves back
 * to the scratch buffer, and its block is freed instead of grown. */
static size_t prepare_target(struct connection *connection, size_t max, uint8_t **target) {
  struct buffer *input = &connection->input;
  size_t unread = connection_unread(connection);
  if (unread <= SCRATCH_CARRY_LIMIT) {
    uint8_t *scratch = connection->context->scratch;
    if (unread) memcpy(scratch, input->data + connection->input_start, unread);
    connection_drop_input(connection);
    *input = (struct buffer){.data = scratch, .length = unread, .capacity = SCRATCH_SIZE};
    connection->input_is_borrowed = true;
  } else {
    if (connection->input_start) {
      memmove(input->data, input->data + connection->input_start, unread);
      input->length = unread;
      connection->input_start = 0;
    }
    if (input->length == input->capacity) {
      /* Double the block, but not beyond the wanted length, so that the frame fits exactly. */
      size_t capacity = 2 * unread, limit = connection_input_limit(connection);
      if (capacity > limit) capacity = limit > unread ? limit : unread + 1;
      input->data = memory_resize(input->data, capacity);
      memory_budget_charge(budget_of(connection), capacity - input->capacity);
      input->capacity = capacity;
    }
  }
  size_t room = input->capacity - input->length;
  *target = input->data + input->length;
  return room < max ? room : max;
}

static void end_input(struct connection *connection) {
  keep_borrowed_input(connection);
  connection_move(connection, CONNECTION_ENDED);
  connection_update_watcher(connection);
  connection->handler->on_end_of_input(connection, connection->owner);
}

static const char *read_failure(int error) {
  return error == ECONNRESET ? "connection reset by the peer" : "reading failed";
}

/* Reads once and delivers the input. Returns false if there is nothing more to read now. */
static bool read_once(struct connection *connection, size_t max, size_t *received) {
  uint8_t *target;
  size_t room = prepare_target(connection, max, &target);
  ssize_t count = connection->ops->read(connection->fd, connection->transport_state, target, room);
  if (count < 0) {
    int error = errno;
    keep_borrowed_input(connection);
    if (error == EINTR) return true;
    if (error != EAGAIN && error != EWOULDBLOCK) connection_close(connection, read_failure(error));
    return false;
  }
  if (count == 0) {
    end_input(connection);
    return false;
  }
  connection->input.length += (size_t)count;
  *received += (size_t)count;
  admission_note_progress(connection);
  connection_deliver(connection);
  /* A short read means that the socket is empty. Later input will wake the loop again. */
  return (size_t)count == room;
}

static size_t readable_now(const struct connection *connection) {
  if (connection->state != CONNECTION_OPEN || admission_is_paused(connection)) return 0;
  size_t limit = admission_input_limit(connection), unread = connection_unread(connection);
  return unread < limit ? limit - unread : 0;
}

void connection_read(struct connection *connection) {
  size_t received = 0;
  connection_update_watcher(connection);
  while (received < READ_PER_ITERATION) {
    size_t max = readable_now(connection);
    if (max > READ_PER_ITERATION - received) max = READ_PER_ITERATION - received;
    if (!max || !read_once(connection, max, &received)) break;
  }
  if (connection_is_closed(connection)) return;
  connection_update_watcher(connection);
  if (connection->is_reading && connection->ops->has_pending_input(connection->transport_state)) {
    net_context_schedule(connection, PENDING_READ);
  }
}
