/* Converts the fields of a request to typed arguments, following the field rules in
 * protocol/crs2/commands.c. All functions are pure. */
#ifndef PGCURSUS_PROTOCOL_CRS2_ARGUMENTS_H
#define PGCURSUS_PROTOCOL_CRS2_ARGUMENTS_H

#include <stdbool.h>
#include <stdint.h>

#include "auth/operations.h"
#include "base/arena.h"
#include "base/slice.h"
#include "protocol/crs2/wire/request.h"

/* Value of an omitted numeric field that has no default. */
#define ABSENT INT64_MIN

/* Maximum length of an aggregate key or an event ID. */
#define ARGUMENTS_MAX_KEY 65535

/* The arguments of all commands. Members that a command has no rule for are zero. An omitted string
 * is a null slice, which differs from an empty string. */
struct arguments {
  struct slice topic, topics, pattern, group, member, key, message;
  struct slice transactional_id, producer_id, event_id, event_type, metadata;
  struct slice acks, isolation, result, principal, token, broker, method, path, standalone;
  struct slice offset_reset, partitioner, auth_policy, cleanup_policy, read_acl, write_acl;
  struct slice header_block, message_is, positions, expected_instance, replay_identity;
  struct offset_list *offsets;
  int64_t broker_defaults, headers, resume;
  int64_t partition, offset, generation, epoch, sequence, version, schema_version;
  int64_t partitions, replication_factor, min_in_sync_replicas, retention_hours, retention_bytes;
  int64_t expected_revision, registration_epoch, log_epoch;
  int64_t exact_history, include_history, include_added, resubscribe;
  int64_t from, to, since, max_records, max_bytes, wait_ms;
  int64_t idempotent, event_sourcing, aggregate_replay, if_exists; /* booleans, or ABSENT */
  int64_t include_found, include_epoch, validate_only, ownership_only, list, internal_txn_publish;
  int64_t timestamp_ms, append_id, follows;
  /* Limits from the broker's settings, set before the fields are read. */
  int64_t browse_max_records, browse_max_bytes;
};

/* How a field is validated and stored. */
enum field_rule {
  IS_THERE,        /* presence check only */
  IS_NOT_ALLOWED,  /* must not be sent */
  IS_ONLY_ONE,     /* at most one of the names has a value */
  IS_NOT_INTERNAL, /* not the internal topic */
  /* The rules above store nothing. */
  IS_BYTES,
  IS_TEXT,        /* UTF-8 without NUL */
  IS_PATTERN,     /* text of at most 256 characters */
  IS_IDENTIFIER,  /* group, member, producer or transactional ID */
  IS_INSTANCE_ID, /* of a topic */
  IS_TOPIC,       /* a valid topic name */
  IS_LIST,        /* comma-separated; trimmed, empty items dropped */
  IS_WORD,        /* one of `words`, case-insensitive; stored as listed */
  IS_WORDS,       /* comma-separated `words`; stored in their order */
  IS_OFFSETS,     /* protocol/crs2/offset_list.h; may be the only positional argument */
  /* The rules below store an int64_t. */
  IS_BOOLEAN,
  IS_INTEGER,  /* optionally signed */
  IS_UNSIGNED, /* digits only */
};

/* When a rule is checked. */
enum field_phase {
  AT_ONCE,                /* before the handler runs */
  AFTER_TOPIC = 1,        /* after the handler has found the topic */
  AFTER_REPLAY_TOPIC = 2, /* like AFTER_TOPIC, but only with aggregate_replay */
  AFTER_GROUP = 4,        /* before the handler; group errors take precedence */
  AFTER_GROUP_ALONE = 8,  /* AFTER_GROUP without a topic, else AT_ONCE */
};

/* One check of one field; a field may have several. Rules are checked in order and the first
 * failure is reported, so their order is part of the protocol
 * (docs/reference/crs2.md#order-of-checks).
 *
 * Errors are written as `code {field, field}`. The name of an error field determines its value; see
 * command_reject(). */
struct field {
  const char *names; /* space-separated aliases; the first with a value wins */
  uint16_t offset;   /* offset in struct arguments */
  enum field_rule rule;
  const char *invalid; /* error for an invalid value; NULL: store -1, false or absent */
  const char *missing; /* error for a missing value; NULL if optional */
  const char *above;   /* error for a value above the maximum; NULL: `invalid` */
  int64_t minimum;
  int64_t maximum;   /* value or length; 0: INT64_MAX, -1: UINT64_MAX */
  uint16_t floor;    /* offset of the argument that is the minimum, or 0 */
  uint16_t ceiling;  /* offset of the argument that is the maximum, or 0 */
  int64_t otherwise; /* default for a number */
  const char *words; /* space-separated; for a number, selects the default */
  bool is_trimmed;   /* surrounding white space is ignored */
  bool may_be_empty; /* empty is treated as omitted */
  enum field_phase phase;
  enum operation operation; /* replaces the command's if this is the first field sent */
};

/* Returns the value of the first alias that has one, or a null slice if none was sent. `*given` is
 * the number of aliases with a value. */
struct slice field_find(const struct field *field, const struct request_fields *request,
                        unsigned *given);

/* Returns the maximum that a rule allows. */
uint64_t field_maximum(const struct field *field, const struct arguments *arguments);

struct field_error {
  const struct field *field;
  const char *error;
  const char *reason;
  struct slice sent;
  bool is_missing; /* the reason then names the field */
};

/* Applies the rules of the given phases, or with AT_ONCE all rules that precede the handler.
 * `fields` ends with an entry whose names are NULL. On failure, returns false and describes the
 * error in the last argument. */
bool arguments_read(const struct field *fields, unsigned phases,
                    const struct request_fields *request, struct arena *arena,
                    struct arguments *arguments, struct field_error *failure)
    __attribute__((warn_unused_result));

#endif
