/* Failures that outlive a connection; see session.h. */
#include <stdarg.h>
#include <stdio.h>

#include "base/memory.h"
#include "session.h"

static const char *code_of(enum pgcursus_result result) {
  switch (result) {
    case PGCURSUS_INVALID:
      return "invalid";
    case PGCURSUS_TIMEOUT:
      return "timeout";
    case PGCURSUS_NO_MEMORY:
      return "no_memory";
    case PGCURSUS_ABORTED:
      return "aborted";
    case PGCURSUS_INTERRUPTED:
      return "interrupted";
    case PGCURSUS_END:
      return "end";
    case PGCURSUS_REJECTED:
      return "rejected";
    default:
      return "broken";
  }
}

void failure_clear(struct failure *failure) {
  arena_release(&failure->arena);
  failure->result = PGCURSUS_OK;
  failure->error = (struct pgcursus_error){.class_name = "client", .readable = ""};
}

enum pgcursus_result failure_revise(struct failure *failure, enum pgcursus_result result,
                                    bool is_retryable) {
  failure->result = result;
  failure->error.retryable = is_retryable;
  failure->error.action = client_action_of(result, is_retryable);
  return result;
}

/* The arguments may point into the failure. */
enum pgcursus_result failure_set(struct failure *failure, enum pgcursus_result result,
                                 const char *format, ...) {
  char text[sizeof failure->text];
  va_list arguments;
  va_start(arguments, format);
  vsnprintf(text, sizeof text, format, arguments);
  va_end(arguments);
  failure_clear(failure);
  memcpy(failure->text, text, sizeof text);
  failure->error.code = pgcursus_text(code_of(result));
  failure->error.readable = failure->text;
  failure->error.message = pgcursus_text(failure->text);
  return failure_revise(failure, result, result == PGCURSUS_BROKEN || result == PGCURSUS_TIMEOUT);
}

static enum pgcursus_result keep_error(struct failure *failure, enum pgcursus_result result,
                                       const struct pgcursus_error *from) {
  failure_clear(failure);
  struct arena *arena = &failure->arena;
  struct pgcursus_error error = *from;
  struct pgcursus_field *fields =
      arena_try_allocate(arena, array_bytes(from->field_count + 1, sizeof *fields));
  bool is_kept = fields && client_keep_bytes(arena, &error.code) &&
                 client_keep_bytes(arena, &error.message) &&
                 client_keep_text(arena, &error.readable);
  for (size_t i = 0; is_kept && i < from->field_count; i++) {
    fields[i] = from->fields[i];
    is_kept =
        client_keep_bytes(arena, &fields[i].name) && client_keep_bytes(arena, &fields[i].value);
  }
  if (!is_kept) return failure_set(failure, PGCURSUS_NO_MEMORY, "%s", memory_is_exhausted);
  error.fields = fields;
  failure->error = error;
  failure->result = result;
  return result;
}

enum pgcursus_result failure_take(struct failure *failure, const struct pgcursus *client,
                                  enum pgcursus_result result) {
  if (result == PGCURSUS_REJECTED) return keep_error(failure, result, pgcursus_last_error(client));
  return failure_set(failure, result, "%s", pgcursus_problem(client));
}

enum pgcursus_result failure_copy(struct failure *failure, const struct failure *from) {
  if (failure == from) return from->result;
  if (from->error.error_class != 0) return keep_error(failure, from->result, &from->error);
  failure_set(failure, from->result, "%s", from->error.readable);
  failure->error.retryable = from->error.retryable;
  failure->error.action = from->error.action;
  return from->result;
}

bool failure_has_code(const struct failure *failure, const char *code) {
  return slice_equals_text(client_slice(failure->error.code), code);
}
