/* `produce`: turns an input line into a record, serialized with schemas if requested. */
#ifndef PGCURSUS_CLI_PRODUCE_RECORD_H
#define PGCURSUS_CLI_PRODUCE_RECORD_H

#include "base/arena.h"
#include "lines.h"
#include "schema_cache.h"

struct serializer {
  const char *name, *message; /* options; without a name, the text is sent unchanged */
  struct cached_schema schema;
  struct buffer bytes;
};

struct input_record {
  struct slice key, payload; /* a tombstone's payload has NULL data */
  struct slice headers;      /* as in struct pgcursus_record */
  int64_t timestamp_ms;
  /* The rest is set only by JSON input. */
  struct slice event_type, metadata;
  int64_t schema_version, aggregate_version;
  bool is_event; /* consume has found it in a stream */
  /* Of an event with aggregate replay: */
  struct slice event_id, payload_digest, producer_id;
  int64_t sequence, epoch;
};

/* The caller sets the options in a zeroed struct. */
struct record_maker {
  const char *format; /* lines, binary, json or file */
  const char *key, *separator;
  bool makes_tombstones;
  struct option_list header_options; /* NAME=VALUE */
  struct serializer key_serializer, payload_serializer;

  bool reads_json;       /* set by record_maker_check() */
  enum lines_mode mode;  /* likewise */
  const char *unit;      /* likewise; of the input, in messages */
  struct buffer headers; /* this and `arena` hold the current record */
  struct arena arena;
};

/* Rejects conflicting options, without a connection. Returns the exit status. */
int record_maker_check(struct record_maker *maker) __attribute__((warn_unused_result));

/* Fetches the schemas. Returns the exit status. */
int record_maker_open(struct record_maker *maker, struct cli *cli)
    __attribute__((warn_unused_result));

/* Whether the line is blank where JSON is expected, and so is no record. */
bool record_maker_skips(const struct record_maker *maker, struct slice line);

/* The record is valid until the next call, and as long as `line`. Reports invalid input, and
 * returns false. */
bool record_maker_make(struct record_maker *maker, uint64_t number, struct slice line,
                       struct input_record *record) __attribute__((warn_unused_result));

void record_maker_close(struct record_maker *maker);

#endif
