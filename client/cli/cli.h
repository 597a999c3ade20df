/* Shared by all commands of `pgcursus`: global options, broker requests, error reporting and exit
 * statuses. */
#ifndef PGCURSUS_CLI_CLI_H
#define PGCURSUS_CLI_CLI_H

#include <stdbool.h>
#include <stdio.h>

#include "base/text.h"
#include "base/text_nearest.h"
#include "options.h"
#include "pgcursus.h"

/* Exit statuses. Scripts depend on them. */
enum { EXIT_DONE = 0, EXIT_REJECTED = 1, EXIT_UNUSABLE = 2 };

#define CLI_COMMON_OPTIONS 18

struct completion;

/* Global options. Connection settings may also come from a context or the environment
 * (settings.h). */
struct cli {
  const char *context;
  const char *broker;
  const char *compression;
  const char *user;
  const char *password;
  const char *password_file;
  bool use_tls;
  struct pgcursus_tls tls;
  const char *database;
  int64_t timeout_ms; /* -1 until an option or settings_complete() sets it */
  int64_t retry_ms;   /* -1: not given */
  bool json, quiet;
  bool is_complete;            /* settings_complete() has run */
  bool is_target_from_context; /* a context has supplied `broker`, `database` or both */
  enum command_target target;  /* set by cli_parse(); never TARGET_BROKER_OR_DATABASE */
  struct option_spec common[CLI_COMMON_OPTIONS];
  struct options_given given;

  struct pgcursus_session *session;    /* NULL until cli_open() */
  const struct completion *completion; /* if set, commands only print completions */
};

struct cli_command {
  const char *family; /* first word, as in "topic create"; NULL for a one-word command */
  const char *name;
  const char *summary;
  /* argv[0] is the command; returns the exit status */
  int (*run)(struct cli *cli, int argc, char **argv);
};

/* Ends with a row whose name is NULL. */
extern const struct cli_command cli_commands[];

/* A command name from another tool, and the command to suggest instead. */
struct cli_synonym {
  const char *word, *command;
};

/* Each program defines this and `cli_commands` next to its main(). */
extern const struct cli_program {
  const char *name, *version, *description;
  const struct cli_synonym *synonyms; /* NULL-terminated; may be NULL */
} cli_program;

/* Runs the command line and returns the exit status. */
int cli_main(int argc, char **argv);

/* Finds the command that `words` start with, or NULL. `*used` is the number of words in its
 * name. */
const struct cli_command *cli_find_command(int count, char **words, int *used);

/* Like options_parse(), with the global options added, followed by target_choose(). Requires
 * `minimum` to `maximum` positional arguments (maximum < 0: unlimited). Returns false if the
 * command should exit with `*status`, which is otherwise EXIT_DONE. */
bool cli_parse(struct cli *cli, struct option_usage usage, int argc, char **argv, int minimum,
               int maximum, int *word_count, int *status) __attribute__((warn_unused_result));

/* ---- broker requests ------------------------------------------------------------------------- */

/* Returns a session for the global options, which the caller closes. It is not connected yet. On
 * failure, reports the error, sets `*status` and returns NULL. */
struct pgcursus_session *cli_new_session(struct cli *cli, int *status)
    __attribute__((warn_unused_result));

/* Returns the first line of the file, which the caller frees, or reports an error and returns NULL.
 * "-" is standard input. */
char *cli_read_password(const char *path) __attribute__((warn_unused_result));

/* Returns an allocated copy of the user's password, or reports an error and returns NULL. */
char *cli_load_password(const struct cli *cli) __attribute__((warn_unused_result));

/* A request field. Fields with a NULL value are omitted. */
struct cli_field {
  const char *name;
  const char *value;
};
enum pgcursus_result cli_call(struct pgcursus *client, const char *command,
                              const struct cli_field *fields, size_t count,
                              struct pgcursus_reply *reply) __attribute__((warn_unused_result));

/* Sends a request in the session, connecting first if necessary. Retries transient
 * failures for --retry-ms. Reports errors and returns the exit status. */
int cli_request(struct cli *cli, const char *command, const struct cli_field *fields, size_t count,
                struct pgcursus_reply *reply) __attribute__((warn_unused_result));

/* Like cli_request(), but returns a non-retriable broker error in `*error` (otherwise NULL) without
 * reporting it. */
int cli_try(struct cli *cli, const char *command, const struct cli_field *fields, size_t count,
            struct pgcursus_reply *reply, const struct pgcursus_error **error)
    __attribute__((warn_unused_result));

/* Opens and connects the session, unless that is done. Returns the exit status. */
int cli_open(struct cli *cli) __attribute__((warn_unused_result));

/* The session's connection, for requests that are not retried. Call it after cli_open() or a
 * request has succeeded. It is valid until the session's next call. */
struct pgcursus *cli_connection(const struct cli *cli);

/* Like cli_open(), for long-running commands. Once connected, failures are retried for --retry-ms,
 * by default one minute. By default the first connection attempt is not retried, because its
 * failure usually means a wrong address. */
#define CLI_RETRY_MS 60000
int cli_persist(struct cli *cli) __attribute__((warn_unused_result));

/* Both report a failed result on stderr, of a connection or of the session. They return the exit
 * status. */
int cli_report(struct pgcursus *client, enum pgcursus_result result);
int cli_report_session(struct cli *cli, enum pgcursus_result result);

/* Sends a request and prints the response. */
int cli_run_simple(struct cli *cli, const char *command, const struct cli_field *fields,
                   size_t count);

/* Prints all frames of a response: text and JSON unchanged, batches as a listing. Reads a STREAM to
 * its end, and both frames of a READ_STREAM. With --json, prints one line per frame or record.
 * Returns the exit status. */
int cli_print_response(const struct cli *cli, struct pgcursus_reply *reply);

/* Parses a leading decimal number. Returns 0 if there is none. */
uint64_t cli_read_number(struct pgcursus_bytes digits);

/* Returns a random `append_id`, by which the broker recognizes a retry of APPEND_STREAM. */
uint64_t cli_new_append_id(void);

/* Copies a field of an "OK name=value ..." response into `text`, truncating it to fit. */
void cli_copy_field(const struct pgcursus_reply *reply, const char *name, char *text, size_t size);

/* The partition count in a METADATA response, or 0. */
int32_t cli_read_partition_count(const struct pgcursus_reply *metadata);

/* The offsets of one partition. `earliest` is the log start offset, `latest` is the end offset
 * visible to consumers, and `leo` is the log end offset. */
struct cli_offsets {
  int32_t partition;
  uint64_t earliest, latest, leo;
  uint64_t since; /* first offset at or after `since_ms` */
};

/* Sends LIST_OFFSETS for one partition, or for all (-1). `since_ms` is in Unix milliseconds; 0
 * skips the timestamp lookup. Returns an array that the caller frees, or NULL with `*status`
 * set. */
struct cli_offsets *cli_list_offsets(struct cli *cli, const char *topic, int32_t partition,
                                     int64_t since_ms, size_t *count, int *status)
    __attribute__((warn_unused_result));

/* ---- messages and output --------------------------------------------------------------------- */

/* Prints "pgcursus: ..." on stderr, without passwords, and returns EXIT_UNUSABLE. */
int cli_error(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Prints a notice on stderr, unless --quiet is set. */
void cli_notice(const struct cli *cli, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Formats ". Did you mean X?", or an empty string, into `text` and returns it. */
#define CLI_GUESS 300
const char *cli_guess(const struct text_nearest *nearest, char text[static CLI_GUESS]);

/* Appends the names of all "topic"s or "group"s, separated by NUL bytes, or nothing if the request
 * fails. */
void cli_list_names(const struct cli *cli, const char *kind, struct buffer *names);

/* Like cli_guess(), with the name of an existing "topic" or "group". Leaves `guess` as it is for
 * another `kind`, or if the names cannot be listed. */
void cli_guess_name(const struct cli *cli, const char *kind, const char *wanted,
                    char guess[static CLI_GUESS]);

/* Set by --verbose: broker errors are also printed in raw form. */
extern bool cli_is_verbose;

/* True if `fd` is a terminal and NO_COLOR is not set. */
bool cli_has_colours(int fd);

/* True after SIGINT or SIGTERM. A second signal terminates the process. */
bool cli_is_stopping(void);
void cli_catch_signals(void);

/* Flushes stdout and returns true if any write has failed. Call it right after printing: stdio
 * keeps only an error flag, so the cause is taken from errno. */
bool cli_output_fails(void);

/* Flushes stdout, reports a write error, and returns the exit status. A closed pipe is not an
 * error. */
int cli_finish_output(void);

/* True if stderr is a terminal and --quiet is not set. */
bool cli_shows_progress(const struct cli *cli);

/* Prints a progress line, overwriting the previous one. */
void cli_show_progress(const char *format, ...) __attribute__((format(printf, 1, 2)));
void cli_clear_progress(void);

/* ---- the commands ---------------------------------------------------------------------------- */

int cmd_topic_create(struct cli *cli, int argc, char **argv);
int cmd_topic_alter(struct cli *cli, int argc, char **argv);
int cmd_topic_describe(struct cli *cli, int argc, char **argv);
int cmd_topic_configs(struct cli *cli, int argc, char **argv);
int cmd_topic_files(struct cli *cli, int argc, char **argv);
int cmd_topic_list(struct cli *cli, int argc, char **argv);
int cmd_topic_delete(struct cli *cli, int argc, char **argv);
int cmd_topic_truncate(struct cli *cli, int argc, char **argv);
int cmd_topic_trim(struct cli *cli, int argc, char **argv);
int cmd_topic_erase(struct cli *cli, int argc, char **argv);
int cmd_produce(struct cli *cli, int argc, char **argv);
int cmd_consume(struct cli *cli, int argc, char **argv);
int cmd_group_list(struct cli *cli, int argc, char **argv);
int cmd_group_describe(struct cli *cli, int argc, char **argv);
int cmd_group_offsets(struct cli *cli, int argc, char **argv);
int cmd_group_seek(struct cli *cli, int argc, char **argv);
int cmd_group_delete(struct cli *cli, int argc, char **argv);
int cmd_queue_list(struct cli *cli, int argc, char **argv);
int cmd_queue_describe(struct cli *cli, int argc, char **argv);
int cmd_queue_jobs(struct cli *cli, int argc, char **argv);
int cmd_queue_job(struct cli *cli, int argc, char **argv);
int cmd_queue_history(struct cli *cli, int argc, char **argv);
int cmd_queue_retry(struct cli *cli, int argc, char **argv);
int cmd_queue_cancel(struct cli *cli, int argc, char **argv);
int cmd_queue_dead_letters(struct cli *cli, int argc, char **argv);
int cmd_queue_discard(struct cli *cli, int argc, char **argv);
int cmd_queue_pause(struct cli *cli, int argc, char **argv);
int cmd_queue_resume(struct cli *cli, int argc, char **argv);
int cmd_queue_limit(struct cli *cli, int argc, char **argv);
int cmd_queue_schedules(struct cli *cli, int argc, char **argv);
int cmd_schema_list(struct cli *cli, int argc, char **argv);
int cmd_schema_describe(struct cli *cli, int argc, char **argv);
int cmd_schema_get(struct cli *cli, int argc, char **argv);
int cmd_schema_register(struct cli *cli, int argc, char **argv);
int cmd_schema_check(struct cli *cli, int argc, char **argv);
int cmd_schema_compatibility(struct cli *cli, int argc, char **argv);
int cmd_schema_delete(struct cli *cli, int argc, char **argv);
int cmd_txn_status(struct cli *cli, int argc, char **argv);
int cmd_txn_list(struct cli *cli, int argc, char **argv);
int cmd_txn_abort(struct cli *cli, int argc, char **argv);
int cmd_kv_create(struct cli *cli, int argc, char **argv);
int cmd_kv_drop(struct cli *cli, int argc, char **argv);
int cmd_kv_list(struct cli *cli, int argc, char **argv);
int cmd_kv_get(struct cli *cli, int argc, char **argv);
int cmd_kv_put(struct cli *cli, int argc, char **argv);
int cmd_kv_delete(struct cli *cli, int argc, char **argv);
int cmd_kv_history(struct cli *cli, int argc, char **argv);
int cmd_kv_watch(struct cli *cli, int argc, char **argv);
int cmd_object_create(struct cli *cli, int argc, char **argv);
int cmd_object_list(struct cli *cli, int argc, char **argv);
int cmd_object_put(struct cli *cli, int argc, char **argv);
int cmd_object_get(struct cli *cli, int argc, char **argv);
int cmd_object_delete(struct cli *cli, int argc, char **argv);
int cmd_connector_create(struct cli *cli, int argc, char **argv);
int cmd_connector_alter(struct cli *cli, int argc, char **argv);
int cmd_connector_describe(struct cli *cli, int argc, char **argv);
int cmd_connector_list(struct cli *cli, int argc, char **argv);
int cmd_connector_pause(struct cli *cli, int argc, char **argv);
int cmd_connector_resume(struct cli *cli, int argc, char **argv);
int cmd_connector_restart(struct cli *cli, int argc, char **argv);
int cmd_connector_delete(struct cli *cli, int argc, char **argv);
int cmd_user_add(struct cli *cli, int argc, char **argv);
int cmd_user_remove(struct cli *cli, int argc, char **argv);
int cmd_user_list(struct cli *cli, int argc, char **argv);
int cmd_acl_list(struct cli *cli, int argc, char **argv);
int cmd_acl_create(struct cli *cli, int argc, char **argv);
int cmd_acl_delete(struct cli *cli, int argc, char **argv);
int cmd_quota_list(struct cli *cli, int argc, char **argv);
int cmd_quota_set(struct cli *cli, int argc, char **argv);
int cmd_quota_delete(struct cli *cli, int argc, char **argv);
int cmd_audit(struct cli *cli, int argc, char **argv);
int cmd_stream_append(struct cli *cli, int argc, char **argv);
int cmd_stream_read(struct cli *cli, int argc, char **argv);
int cmd_stream_version(struct cli *cli, int argc, char **argv);
int cmd_stream_snapshot(struct cli *cli, int argc, char **argv);
int cmd_stream_prove(struct cli *cli, int argc, char **argv);
int cmd_cluster(struct cli *cli, int argc, char **argv);
int cmd_doctor(struct cli *cli, int argc, char **argv);
int cmd_storage_verify(struct cli *cli, int argc, char **argv);
int cmd_import(struct cli *cli, int argc, char **argv);
int cmd_top(struct cli *cli, int argc, char **argv);
int cmd_raw(struct cli *cli, int argc, char **argv);
int cmd_ping(struct cli *cli, int argc, char **argv);
int cmd_bench(struct cli *cli, int argc, char **argv);
int cmd_context_add(struct cli *cli, int argc, char **argv);
int cmd_context_use(struct cli *cli, int argc, char **argv);
int cmd_context_list(struct cli *cli, int argc, char **argv);
int cmd_context_remove(struct cli *cli, int argc, char **argv);
int cmd_completion(struct cli *cli, int argc, char **argv);

#endif
