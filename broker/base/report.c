/* Each line is built in memory and written with one write(2), so lines from different threads (and
 * from processes sharing a pipe, up to PIPE_BUF) never interleave.
 *
 * Repeated events are rate-limited, so that a flood of bad requests or errors cannot fill the disk.
 *
 * No line has a password (base/secret.h) or a control character (base/printable.h).
 *
 * Logging never fails: a line that cannot be written is dropped. */
#include "base/report.h"

#include <errno.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/printable.h"
#include "base/secret.h"
#include "base/text.h"
#include "base/text_json.h"
#include "base/timestamp.h"

/* Values from outside (names, PostgreSQL error messages) are truncated to this length. */
#define REPORT_LONGEST_VALUE 2048u

/* Delay before the first summary. It doubles for each further one. */
#define REPORT_REPEATS_INTERVAL_US INT64_C(10000000)
#define REPORT_REPEATS_LONGEST_US INT64_C(600000000)
#define REPORT_REPEATS_ALLOWANCE 20u
/* Number of distinct events that are tracked separately. */
#define REPORT_REPEATS_KINDS 128u

struct report_repeats {
  const char *message; /* a literal, compared by address; NULL = unused */
  uint64_t hash;
  enum report_level level;
  int64_t since_us, interval_us;
  unsigned allowance, written; /* events beyond the allowance are only counted */
  unsigned long again;
  char reason[200]; /* of the first event; may be empty */
};

static pthread_mutex_t report_repeats_lock = PTHREAD_MUTEX_INITIALIZER;
/* The last entry is shared by all events that find no free one, since clients may be able to
 * generate distinct reasons. */
static struct report_repeats report_repeats_table[REPORT_REPEATS_KINDS + 1];
static struct report_repeats *const overflow_repeats = &report_repeats_table[REPORT_REPEATS_KINDS];

static atomic_int report_threshold = REPORT_INFO;
static atomic_int report_line_format = REPORT_TEXT;

static const char *const level_names[] = {[REPORT_DEBUG] = "debug",
                                          [REPORT_INFO] = "info",
                                          [REPORT_WARN] = "warn",
                                          [REPORT_ERROR] = "error"};
static const char *const level_labels[] = {[REPORT_DEBUG] = "DEBUG",
                                           [REPORT_INFO] = "INFO",
                                           [REPORT_WARN] = "WARN",
                                           [REPORT_ERROR] = "ERROR"};

void report_set_level(enum report_level level) {
  atomic_store_explicit(&report_threshold, (int)level, memory_order_relaxed);
}

void report_set_format(enum report_format format) {
  atomic_store_explicit(&report_line_format, (int)format, memory_order_relaxed);
}

bool report_is_enabled(enum report_level level) {
  return (int)level >= atomic_load_explicit(&report_threshold, memory_order_relaxed);
}

static void append_timestamp(struct buffer *line) {
  char text[TIMESTAMP_SIZE];
  buffer_append_text(line, timestamp_format(text, clock_wall_us() / 1000, TIMESTAMP_MS));
}

/* Truncates to REPORT_LONGEST_VALUE bytes at a character boundary. */
static struct slice shorten(const char *text) {
  struct slice value = slice_of(text, strnlen(text, REPORT_LONGEST_VALUE + 1));
  return text_truncate(value, REPORT_LONGEST_VALUE);
}

static void append_value(struct buffer *line, const char *key, const char *value,
                         void (*append_pair)(struct buffer *, const char *, struct slice)) {
  char *masked = secret_mask(value);
  append_pair(line, key, shorten(masked));
  free(masked);
}

static bool needs_quotes(struct slice value) {
  for (size_t i = 0; i < value.length; i++) {
    uint8_t byte = value.data[i];
    if (byte <= ' ' || byte == '"' || byte == '\\' || byte == '=' || byte == 0x7F) return true;
    if (i > 0 && value.data[i - 1] == 0xC2 && byte < 0xA0) return true; /* a C1 control */
  }
  return value.length == 0 || !text_is_utf8(value);
}

static void append_text_pair(struct buffer *line, const char *key, struct slice value) {
  buffer_append_u8(line, ' ');
  buffer_append_text(line, key);
  buffer_append_u8(line, '=');
  if (needs_quotes(value))
    text_append_json_string(line, value);
  else
    buffer_append_slice(line, value);
}

/* The message is trusted text; only control characters are replaced. */
static void append_text_message(struct buffer *line, struct slice message) {
  for (size_t i = 0; i < message.length; i++) {
    uint8_t byte = message.data[i];
    buffer_append_u8(line, byte < ' ' || byte == 0x7F ? (uint8_t)' ' : byte);
  }
}

static void append_text_line(struct buffer *line, enum report_level level, const char *message,
                             va_list pairs) {
  append_timestamp(line);
  buffer_append_format(line, " %s ", level_labels[level]);
  append_text_message(line, shorten(message));
  for (const char *key; (key = va_arg(pairs, const char *));) {
    const char *value = va_arg(pairs, const char *);
    if (value) append_value(line, key, value, append_text_pair);
  }
}

static void append_json_pair(struct buffer *line, const char *key, struct slice value) {
  buffer_append_u8(line, ',');
  text_append_json_string(line, slice_text(key));
  buffer_append_u8(line, ':');
  text_append_json_string(line, value);
}

static void append_json_line(struct buffer *line, enum report_level level, const char *message,
                             va_list pairs) {
  buffer_append_text(line, "{\"time\":\"");
  append_timestamp(line);
  buffer_append_u8(line, '"');
  append_json_pair(line, "level", slice_text(level_names[level]));
  append_json_pair(line, "message", shorten(message));
  for (const char *key; (key = va_arg(pairs, const char *));) {
    const char *value = va_arg(pairs, const char *);
    if (value) append_value(line, key, value, append_json_pair);
  }
  buffer_append_u8(line, '}');
}

static void write_line(enum report_level level, const char *message, va_list pairs) {
  struct buffer line = {0};
  if (atomic_load_explicit(&report_line_format, memory_order_relaxed) == REPORT_JSON)
    append_json_line(&line, level, message, pairs);
  else
    append_text_line(&line, level, message, pairs);
  printable_rewrite(&line, 0);
  buffer_append_u8(&line, '\n');
  ssize_t written;
  do {
    written = write(STDERR_FILENO, line.data, line.length);
  } while (written < 0 && errno == EINTR);
  buffer_release(&line);
}

static void write_event(enum report_level level, const char *message, ...) {
  va_list pairs;
  va_start(pairs, message);
  write_line(level, message, pairs);
  va_end(pairs);
}

/* ------------------------------------------------------------------ repetitions */

static bool report_repeats_is_over(const struct report_repeats *repeats, int64_t now) {
  return now - repeats->since_us >= repeats->interval_us;
}

/* Ends an interval and logs the number of suppressed events. An event that keeps recurring is
 * summarized at growing intervals. Otherwise its entry is freed, and the next occurrence is
 * logged. */
static void report_repeats_end(struct report_repeats *repeats, int64_t now) {
  bool continues = repeats->again && repeats->allowance == 1;
  if (repeats->again) {
    char count[24], seconds[24];
    snprintf(count, sizeof count, "%lu", repeats->again);
    snprintf(seconds, sizeof seconds, "%lld", (long long)((now - repeats->since_us) / 1000000));
    write_event(repeats->level, repeats->message, "suppressed", count, "within_seconds", seconds,
                "reason", *repeats->reason ? repeats->reason : NULL, NULL);
  }
  if (!continues) {
    *repeats = (struct report_repeats){0};
    return;
  }
  repeats->again = 0;
  repeats->since_us = now;
  repeats->interval_us *= 2;
  if (repeats->interval_us > REPORT_REPEATS_LONGEST_US) {
    repeats->interval_us = REPORT_REPEATS_LONGEST_US;
  }
}

/* Digits in reasons are ignored, because they vary between repeats of the same failure (block
 * numbers, ports, durations). */
static uint64_t report_hash(uint64_t hash, const char *text, bool with_digits) {
  for (; *text; text++) {
    if (with_digits || *text < '0' || *text > '9') {
      hash = (hash ^ (uint8_t)*text) * UINT64_C(0x100000001B3);
    }
  }
  return hash;
}

/* Hashes the event's identity: its reason, or all of its values if it has none. */
static uint64_t report_identify(va_list pairs, const char **reason) {
  uint64_t hash = 1;
  for (const char *key; (key = va_arg(pairs, const char *));) {
    const char *value = va_arg(pairs, const char *);
    if (!value) continue;
    if (strcmp(key, "reason") == 0) {
      *reason = value;
      return report_hash(1, value, false);
    }
    hash = report_hash(hash, value, true);
  }
  return hash;
}

/* Returns the event's entry, else a free entry, else the shared overflow entry. */
static struct report_repeats *report_repeats_find(const char *message, uint64_t hash, int64_t now) {
  struct report_repeats *unused = NULL;
  for (size_t i = 0; i < REPORT_REPEATS_KINDS; i++) {
    struct report_repeats *repeats = &report_repeats_table[i];
    if (repeats->message && report_repeats_is_over(repeats, now)) report_repeats_end(repeats, now);
    if (!repeats->message) {
      if (!unused) unused = repeats;
    } else if (repeats->message == message && repeats->hash == hash) {
      return repeats;
    }
  }
  if (unused) return unused;
  struct report_repeats *overflow = overflow_repeats;
  if (overflow->message && report_repeats_is_over(overflow, now)) report_repeats_end(overflow, now);
  return overflow;
}

/* Returns true if the event should be written; otherwise counts it. */
static bool report_repeats_allow(enum report_level level, const char *message, va_list pairs) {
  const char *reason = NULL;
  uint64_t hash = report_identify(pairs, &reason);
  int64_t now = clock_monotonic_us();
  pthread_mutex_lock(&report_repeats_lock);
  struct report_repeats *repeats = report_repeats_find(message, hash, now);
  if (!repeats->message) {
    *repeats = (struct report_repeats){.message = message,
                                       .hash = hash,
                                       .level = level,
                                       .since_us = now,
                                       .interval_us = REPORT_REPEATS_INTERVAL_US,
                                       .allowance = 1};
    /* The overflow entry covers many events, and INFO events without a reason report the broker's
     * own activity. Both get a larger allowance. */
    bool is_activity = level == REPORT_INFO && !reason;
    if (repeats == overflow_repeats || is_activity) repeats->allowance = REPORT_REPEATS_ALLOWANCE;
    char *masked = secret_mask(reason ? reason : ""); /* before it is truncated */
    snprintf(repeats->reason, sizeof repeats->reason, "%s", masked);
    free(masked);
  }
  bool allowed = repeats->written < repeats->allowance;
  if (allowed) {
    repeats->written++;
  } else {
    repeats->again++;
  }
  pthread_mutex_unlock(&report_repeats_lock);
  return allowed;
}

void report_write_repeats(bool all) {
  int64_t now = clock_monotonic_us();
  pthread_mutex_lock(&report_repeats_lock);
  for (size_t i = 0; i <= REPORT_REPEATS_KINDS; i++) {
    struct report_repeats *repeats = &report_repeats_table[i];
    if (repeats->message && (all || report_repeats_is_over(repeats, now))) {
      report_repeats_end(repeats, now);
    }
    if (all) *repeats = (struct report_repeats){0};
  }
  pthread_mutex_unlock(&report_repeats_lock);
}

void report_event(enum report_level level, const char *message, ...) {
  if (!report_is_enabled(level)) return;
  int saved_errno = errno; /* callers may log before they inspect errno */
  va_list pairs, again;
  va_start(pairs, message);
  va_copy(again, pairs);
  /* Nothing is suppressed at debug level. */
  if (report_is_enabled(REPORT_DEBUG) || report_repeats_allow(level, message, again)) {
    write_line(level, message, pairs);
  }
  va_end(again);
  va_end(pairs);
  errno = saved_errno;
}
