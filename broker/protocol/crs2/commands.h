/* The CRS2 command table. It drives dispatch, field validation, HELP, authorization and the
 * generated reference page. */
#ifndef PGCURSUS_PROTOCOL_CRS2_COMMANDS_H
#define PGCURSUS_PROTOCOL_CRS2_COMMANDS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buffer.h"
#include "protocol/crs2/arguments.h"

struct call;

#define COMMAND_MAX_FIELDS 22

struct command {
  uint16_t id; /* enum command_id */
  const char *name;
  /* The main operation, checked before the handler (auth.c), then any others that the command can
   * contain. */
  enum operation operations[1 + MAX_OTHER_OPERATIONS];
  void (*handle)(struct call *call); /* NULL for Cursus's inter-broker commands */
  const char *summary;
  const char *example; /* an example, with ' for " and optional parts in brackets */
  struct field fields[COMMAND_MAX_FIELDS]; /* terminated by NULL names */
  const char *append_failure;              /* fallback error code for a failed append */
  const char *standalone;                  /* error if distribution is required but disabled */
  bool is_unlisted;                        /* omitted from HELP */
  bool is_streamed;                        /* responses and errors are STREAM frames */
  bool overlaps;                           /* may be pipelined; effects stay in order */
  bool selects_topics;                     /* by `topics` or `pattern`, in addition to `topic` */
};

/* Looks up a command number. NEGOTIATE and unknown numbers get a row for COMMAND_UNKNOWN. */
const struct command *command_find(uint16_t id);

/* Returns the whole table. */
const struct command *command_table(size_t *count);

/* Runs a decoded call: common checks, field validation, then the handler. */
void command_dispatch(struct call *call);

/* Returns the operation that the call's fields select. */
enum operation command_operation(const struct call *call);

/* Applies the field rules that are deferred until the topic is known. On failure, responds and
 * returns false. */
bool command_check_deferred(struct call *call, unsigned phases) __attribute__((warn_unused_result));

/* Responds with the error of a field rule. */
void command_reject(struct call *call, const struct field_error *failure);

/* Responds with an error as JSON in an OK frame (docs/reference/crs2-wire.md#135-two-frames). */
void command_fail_in_envelope(struct call *call, const char *error);

/* Appends the field names, with optional ones in brackets. */
void command_describe_fields(const struct command *command, struct buffer *out);

#endif
