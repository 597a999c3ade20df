/* The table of CRS2 commands: everything that is known of a command stands in its row. Dispatch,
 * the checks and types of its fields, HELP, permission checks and the reference page are made from
 * it. */
#ifndef PGCURSUS_PROTOCOL_CRS2_COMMANDS_H
#define PGCURSUS_PROTOCOL_CRS2_COMMANDS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buffer.h"
#include "protocol/crs2/arguments.h"

struct call;

/* The topics whose policies a command keeps to, when its permissions are about topics or groups at
 * all (crs2/policy.c). The one in its field `topic` is always among them. */
enum command_concerns {
  COMMAND_CONCERNS_TOPIC,     /* no other */
  COMMAND_CONCERNS_GROUP,     /* and all that the group named consumes */
  COMMAND_CONCERNS_SELECTION, /* and all that `topics` or `pattern` selects */
};

#define COMMAND_MAX_FIELDS 20

struct command {
  uint16_t id; /* enum command_id */
  const char *name;
  unsigned permissions; /* set of enum config_permission; all are needed */
  void (*handle)(
      struct call *call); /* NULL: between brokers of the reference, never for a client */
  const char *summary;
  const char *answer; /* an example, with ' for "; what is in brackets is not always there */
  struct field fields[COMMAND_MAX_FIELDS]; /* what its arguments are read by; behind them one
                                              without names */
  const char *append_failure; /* the error when a record cannot be appended and no other fits */
  const char *standalone;     /* the error of a node without distribution, when it is needed */
  bool is_unlisted;           /* not in HELP, where the others stand in the order of their rows */
  bool is_streamed;           /* every answer, a refusal too, is a stream frame (crs2-wire 13.4) */
  bool overlaps; /* several on one connection may be in progress: what they do keeps their order */
  enum command_concerns concerns;
};

/* By internal number; NULL for NEGOTIATE and unknown numbers. */
const struct command *command_find(uint16_t id);

/* All rows, in order. */
const struct command *command_table(size_t *count);

/* Runs a call whose payload has been read: the checks that all have in common, those of its fields,
 * then the handler with call->arguments. */
void command_dispatch(struct call *call);

/* The set of enum config_permission that a call needs: all of them. */
unsigned command_permissions(const struct call *call);

/* For a handler that has found its topic: reads the rows whose turn it is only now (enum
 * field_turn). False: the call has been answered. */
bool command_check_rest(struct call *call, unsigned turns) __attribute__((warn_unused_result));

/* Answers with the error of a row. */
void command_refuse(struct call *call, const struct field_refusal *refusal);

/* Answers with an error that is the JSON of a successful frame (crs2-wire 13.5). */
void command_fail_in_envelope(struct call *call, const char *error);

/* Appends the names of the fields; those that may be left out in brackets. */
void command_describe_fields(const struct command *command, struct buffer *out);

#endif
