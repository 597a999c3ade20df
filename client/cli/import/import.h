/* The steps of `pgcursus import` (docs/guides/migrating-from-kafka.md), and the state that they
 * share.
 *
 * An import keeps nothing outside PostgreSQL. Its position in a partition is the log end offset,
 * and every write checks that position first, so an import can be killed or run twice.
 *
 * Functions that return an int return an exit status or IMPORT_STALE, and have reported any
 * error. */
#ifndef PGCURSUS_CLI_IMPORT_IMPORT_H
#define PGCURSUS_CLI_IMPORT_IMPORT_H

#include <libpq-fe.h>
#include <regex.h>

#include "base/compress.h"
#include "import/source.h"

struct import_options {
  const char *from, *source_config;
  const char *topics, *exclude_topics, *groups, *exclude_groups;
  const char *registry, *target_registry;
  int64_t min_in_sync_replicas; /* 0: as at the source */
  bool no_acls, follow, cut_over, force, dry_run, verify, packed;
};

/* Names that match `include` and not `exclude`. */
struct import_selection {
  regex_t include, exclude;
};

struct import_partition {
  struct import_topic *topic;
  int32_t number;
  /* The source's log start offset and last stable offset. */
  int64_t source_start, source_end;
  /* The columns of import_positions(); `known_start` is its source_start. */
  int64_t earliest_offset, end_offset, known_start, last_offset, last_digest, cleaned_offset,
      expired_before;
};

struct import_topic {
  char *name;
  int32_t partition_count, replication_factor; /* of the source */
  struct import_partition *partitions;
  int64_t log_id; /* 0: it is not an import from this source */
  bool is_importing, is_compacted, is_packed;
  enum compression codec; /* from compression.type; librdkafka does not report the producer's */
  int64_t records, bytes; /* copied by this process */
};

struct import {
  struct cli *cli;
  struct import_options options;
  struct import_selection topic_selection, group_selection;
  struct json_object *registry_properties; /* the schema.registry.* lines of --source-config */
  char *registry_password;                 /* of --user, for the target registry; may be NULL */
  struct json_object *reported;            /* the set of messages of import_report_once() */
  struct source source;
  PGconn *database;
  struct import_topic *topics; /* sorted by name */
  size_t topic_count, partition_count;
};

/* ---- support.c ------------------------------------------------------------------------------- */

bool import_selects(const struct import_selection *selection, const char *name);

/* Prints a message on stderr, unless this process has done so before. --quiet suppresses it unless
 * `is_warning`. */
void import_report_once(struct import *import, bool is_warning, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* The parameters of a statement, as text. */
#define IMPORT_VALUES(...)                                       \
  (int)(sizeof((const char *[]){__VA_ARGS__}) / sizeof(char *)), \
      ((const char *const[]){__VA_ARGS__})
#define IMPORT_NUMBER(number) import_format_number((char[24]){0}, (number))
const char *import_format_number(char text[static 24], int64_t number);

/* Runs a statement. On success, `*result` is its rows, which the caller clears; `result` may be
 * NULL. */
int import_query(struct import *import, PGresult **result, const char *sql, int count,
                 const char *const values[]) __attribute__((warn_unused_result));

/* Converts a result to a status, and clears it unless it is handed to `*rows`. */
int import_take_result(struct import *import, PGresult *result, PGresult **rows)
    __attribute__((warn_unused_result));

int import_begin(struct import *import) __attribute__((warn_unused_result));

/* Commits if `status` is EXIT_DONE and this is no dry run, and otherwise rolls back. */
int import_end(struct import *import, int status) __attribute__((warn_unused_result));

/* A string member of a JSON object, or "". */
const char *import_text_of(struct json_object *object, const char *name);

/* A hash of a record's offset, timestamp, key, value and headers. It is stored in
 * partition_imports, so it must never change. */
int64_t import_digest(const struct log_record *record);

/* ---- topics.c -------------------------------------------------------------------------------- */

/* Replaces the import's topics with the selected ones that the source has now. */
int import_list_topics(struct import *import) __attribute__((warn_unused_result));
void import_free_topics(struct import *import);
struct import_topic *import_find_topic(const struct import *import, const char *name);

/* Creates or alters all topics in one transaction, and loads their positions. */
int import_copy_topics(struct import *import) __attribute__((warn_unused_result));

/* Load the target's and the source's offsets of the partitions. */
int import_load_positions(struct import *import, struct import_topic *topic)
    __attribute__((warn_unused_result));
int import_load_all_positions(struct import *import) __attribute__((warn_unused_result));
int import_load_source_offsets(struct import *import) __attribute__((warn_unused_result));

/* Whether topics are selected, and the loaded positions show all of them as writable. */
bool import_is_cut_over(const struct import *import);

/* Makes the topics writable, all or none. The source must not have more records. */
int import_cut_over(struct import *import) __attribute__((warn_unused_result));

/* Makes the selected topics writable as they are, without using the source. */
int import_force_cut_over(struct import *import) __attribute__((warn_unused_result));

/* ---- the other steps, one file each ---------------------------------------------------------- */

/* Copies the records up to the loaded source offsets; a dry run only counts them. */
int import_copy_records(struct import *import) __attribute__((warn_unused_result));

/* Rejects a source that was re-created or truncated since records were copied. Unless
 * `is_thorough`, it reads only the topics that have new records. */
int import_check_source(struct import *import, bool is_thorough)
    __attribute__((warn_unused_result));

/* Compares the records and prints a table. Returns EXIT_REJECTED if they differ. */
int import_verify_records(struct import *import) __attribute__((warn_unused_result));

int import_copy_groups(struct import *import) __attribute__((warn_unused_result));
int import_copy_acls(struct import *import) __attribute__((warn_unused_result));

/* Closes a topic to all principals that no ACL entry admits, as Kafka does by default. Call it in
 * the transaction that creates the topic. */
int import_close_topic(struct import *import, const struct import_topic *topic)
    __attribute__((warn_unused_result));

/* Copies the registry, which stays in IMPORT mode until import_finish_schemas(). Once that and the
 * cut-over of the topics are done, it is import_verify_schemas(). */
int import_copy_schemas(struct import *import) __attribute__((warn_unused_result));
int import_finish_schemas(struct import *import) __attribute__((warn_unused_result));

/* Returns EXIT_REJECTED if the target lacks a version or a setting of the source. */
int import_verify_schemas(struct import *import) __attribute__((warn_unused_result));

#endif
