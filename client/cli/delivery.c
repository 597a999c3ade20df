/* See delivery.h. */
#include "delivery.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/memory.h"
#include "base/printable.h"

/* Limits on buffered output. */
#define TEXT_MAX (1u << 20)
#define ENTRIES_MAX 10000u

/* No poll event signals that the other process has read from the pipe, so this is checked
 * periodically. */
#define POLL_INTERVAL_US 20000

/* How long to wait for room to finish a partly written record. */
#define STOP_TIMEOUT_MS 1000

void delivery_begin(struct delivery *delivery, const char *format, bool is_member,
                    bool acknowledges, const struct runner *runner) {
  struct stat output;
  bool is_pipe = fstat(STDOUT_FILENO, &output) == 0 && S_ISFIFO(output.st_mode);
  *delivery = (struct delivery){.format = format, .is_nonblocking = is_member, .runner = *runner};
  delivery->is_to_terminal = !runner->command && isatty(STDOUT_FILENO);
  delivery->end = runner->command        ? DELIVERY_EXECUTED
                  : acknowledges         ? DELIVERY_ACKNOWLEDGED
                  : is_pipe && is_member ? DELIVERY_READ
                                         : DELIVERY_WRITTEN;
}

static size_t unsent(const struct delivery *delivery) {
  return delivery->text.length - delivery->sent;
}

size_t delivery_room(const struct delivery *delivery) {
  if (delivery->end == DELIVERY_EXECUTED)
    return !runner_is_busy(&delivery->runner) && delivery->count == 0;
  if (unsent(delivery) >= TEXT_MAX || delivery->count >= ENTRIES_MAX) return 0;
  return ENTRIES_MAX - delivery->count;
}

bool delivery_is_idle(const struct delivery *delivery) {
  return unsent(delivery) == 0 && delivery->count == 0 && !runner_is_busy(&delivery->runner);
}

/* ---- queueing -------------------------------------------------------------------------------- */

static void delivery_track(struct delivery *delivery, const char *topic, int32_t partition,
                           uint64_t next_offset, bool is_skipped) {
  if (delivery->count == delivery->room) {
    size_t room = delivery->room ? delivery->room * 2 : 256;
    struct delivery_entry *entries = memory_allocate(array_bytes(room, sizeof *entries));
    for (size_t i = 0; i < delivery->count; i++) {
      entries[i] = delivery->entries[(delivery->first + i) % delivery->room];
    }
    free(delivery->entries);
    delivery->entries = entries;
    delivery->room = room;
    delivery->first = 0;
  }
  delivery->entries[(delivery->first + delivery->count++) % delivery->room] =
      (struct delivery_entry){topic, partition, next_offset, delivery->written + unsent(delivery),
                              is_skipped};
}

int delivery_add(struct delivery *delivery, const char *topic, int32_t partition,
                 const struct pgcursus_record *record, const struct decoded_record *decoded) {
  struct pgcursus_bytes name = pgcursus_text(topic);
  if (strcmp(delivery->format, "json") == 0) {
    size_t start = delivery->text.length;
    format_record_json(&delivery->text, name, partition, record, decoded);
    if (delivery->is_to_terminal) printable_rewrite(&delivery->text, start);
  } else {
    format_record(&delivery->text, delivery->format, delivery->is_to_terminal, name, partition,
                  record, decoded);
  }
  /* Track the record only after its command has started, so that a failed start is never
   * committed. */
  if (delivery->end == DELIVERY_EXECUTED) {
    int status =
        runner_begin(&delivery->runner, buffer_slice(&delivery->text), name, partition, record);
    buffer_cut(&delivery->text, 0);
    if (status != EXIT_DONE) return status;
  }
  delivery_track(delivery, topic, partition, record->offset + 1, false);
  return EXIT_DONE;
}

void delivery_skip(struct delivery *delivery, const char *topic, int32_t partition,
                   const struct pgcursus_record *record) {
  if (delivery->count > 0) {
    struct delivery_entry *last =
        &delivery->entries[(delivery->first + delivery->count - 1) % delivery->room];
    if (last->topic == topic && last->partition == partition) {
      last->next_offset = record->offset + 1;
      return;
    }
  }
  delivery_track(delivery, topic, partition, record->offset + 1, true);
}

/* ---- output ---------------------------------------------------------------------------------- */

/* Whether stdout is writable within `wait_ms`. Also detects a closed pipe. */
static bool can_write(struct delivery *delivery, short events, int wait_ms) {
  struct pollfd entry = {.fd = STDOUT_FILENO, .events = events};
  if (poll(&entry, 1, wait_ms) != 1) return false;
  if (entry.revents & (POLLERR | POLLNVAL)) delivery->is_closed = true;
  return (entry.revents & POLLOUT) && !delivery->is_closed;
}

/* In non-blocking mode, writes at most PIPE_BUF bytes at a time, which a writable pipe accepts
 * without blocking. */
static int write_text(struct delivery *delivery) {
  if (unsent(delivery) == 0) (void)can_write(delivery, 0, 0);
  while (unsent(delivery) > 0) {
    size_t length = unsent(delivery);
    if (delivery->is_nonblocking && length > PIPE_BUF) length = PIPE_BUF;
    if (delivery->is_nonblocking && !can_write(delivery, POLLOUT, 0)) return EXIT_DONE;
    ssize_t count = write(STDOUT_FILENO, delivery->text.data + delivery->sent, length);
    if (count < 0 && (errno == EINTR || errno == EAGAIN)) return EXIT_DONE;
    if (count < 0) {
      delivery->is_closed = true;
      if (errno == EPIPE) return EXIT_DONE; /* the reader has exited */
      return cli_error("cannot write to standard output: %s", strerror(errno));
    }
    delivery->sent += (size_t)count;
    delivery->written += (uint64_t)count;
  }
  /* Discard written bytes periodically. */
  if (delivery->sent == delivery->text.length || delivery->sent > TEXT_MAX) {
    buffer_drop_front(&delivery->text, delivery->sent);
    delivery->sent = 0;
  }
  return EXIT_DONE;
}

static int read_acknowledgements(struct delivery *delivery) {
  struct pollfd entry = {.fd = STDIN_FILENO, .events = POLLIN};
  char text[4096];
  if (poll(&entry, 1, 0) != 1) return EXIT_DONE;
  ssize_t count = read(STDIN_FILENO, text, sizeof text);
  if (count < 0 && errno == EINTR) return EXIT_DONE;
  if (count < 0) return cli_error("cannot read acknowledgements: %s", strerror(errno));
  if (count == 0) delivery->is_closed = true;
  for (ssize_t i = 0; i < count; i++) delivery->acknowledged += text[i] == '\n';
  return EXIT_DONE;
}

int delivery_work(struct delivery *delivery, int64_t now) {
  if (delivery->end == DELIVERY_EXECUTED) return runner_work(&delivery->runner, now);
  int status = write_text(delivery);
  if (status == EXIT_DONE && delivery->end == DELIVERY_ACKNOWLEDGED) {
    status = read_acknowledgements(delivery);
  }
  return status;
}

void delivery_watch(const struct delivery *delivery, struct pollfd *entries) {
  entries[0] = (struct pollfd){.fd = STDOUT_FILENO, .events = unsent(delivery) ? POLLOUT : 0};
  entries[1] = (struct pollfd){.fd = -1, .events = POLLIN};
  if (delivery->end == DELIVERY_ACKNOWLEDGED) entries[1].fd = STDIN_FILENO;
  if (delivery->end == DELIVERY_EXECUTED) {
    entries[0].fd = -1;
    entries[1].fd = delivery->runner.pid ? delivery->runner.pidfd : -1;
  }
}

int64_t delivery_due(const struct delivery *delivery, int64_t now) {
  const struct runner *runner = &delivery->runner;
  if (runner->retry_at) return runner->retry_at;
  bool polls_pipe = delivery->end == DELIVERY_READ && delivery->count > 0;
  bool polls_child = runner->pid && runner->pidfd < 0;
  return polls_pipe || polls_child ? now + POLL_INTERVAL_US : INT64_MAX;
}

/* ---- processed records ----------------------------------------------------------------------- */

/* The number of bytes that the other process has read from the pipe. If a third process also writes
 * to the pipe, the result is too low, which only delays commits. */
static uint64_t bytes_read(const struct delivery *delivery) {
  int waiting = 0;
  if (ioctl(STDOUT_FILENO, FIONREAD, &waiting) != 0) return delivery->written;
  return delivery->written > (uint64_t)waiting ? delivery->written - (uint64_t)waiting : 0;
}

static bool is_done(const struct delivery *delivery, const struct delivery_entry *entry) {
  if (entry->is_skipped) return true;
  switch (delivery->end) {
    case DELIVERY_WRITTEN:
      return entry->end <= delivery->written;
    case DELIVERY_READ:
      return entry->end <= bytes_read(delivery);
    case DELIVERY_ACKNOWLEDGED:
      return delivery->acknowledged > 0;
    default:
      return !runner_is_busy(&delivery->runner);
  }
}

bool delivery_take_done(struct delivery *delivery, struct delivery_entry *entry) {
  if (delivery->count == 0) return false;
  *entry = delivery->entries[delivery->first];
  if (!is_done(delivery, entry)) return false;
  if (delivery->end == DELIVERY_ACKNOWLEDGED && !entry->is_skipped) delivery->acknowledged--;
  delivery->first = (delivery->first + 1) % delivery->room;
  delivery->count--;
  return true;
}

void delivery_forget(struct delivery *delivery) {
  for (size_t i = 0; i < delivery->count; i++) {
    delivery->entries[(delivery->first + i) % delivery->room].partition = -1;
  }
}

/* Finishes the partly written record and drops the later ones. */
static void finish_line(struct delivery *delivery) {
  size_t kept = 0;
  while (kept < delivery->count) {
    const struct delivery_entry *entry =
        &delivery->entries[(delivery->first + kept++) % delivery->room];
    if (entry->end < delivery->written) continue;
    delivery->text.length = delivery->sent + (size_t)(entry->end - delivery->written);
    break;
  }
  delivery->count = kept;
  delivery->is_nonblocking = true;
  while (unsent(delivery) > 0 && can_write(delivery, POLLOUT, STOP_TIMEOUT_MS)) {
    if (write_text(delivery) != EXIT_DONE) return;
  }
}

void delivery_stop(struct delivery *delivery) {
  struct runner *runner = &delivery->runner;
  if (delivery->end != DELIVERY_EXECUTED) {
    if (!delivery->is_closed) finish_line(delivery);
    return;
  }
  while (runner->pid) {
    struct pollfd entry = {.fd = runner->pidfd, .events = POLLIN};
    (void)poll(&entry, 1, runner->pidfd < 0 ? POLL_INTERVAL_US / 1000 : -1);
    if (runner_work(runner, 0) != EXIT_DONE) return;
  }
}

void delivery_end(struct delivery *delivery) {
  runner_end(&delivery->runner);
  buffer_release(&delivery->text);
  free(delivery->entries);
}
