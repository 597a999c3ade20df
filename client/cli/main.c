/* The `pgcursus` command-line client: its command table.
 *
 * Data goes to stdout, everything else to stderr. Exit status: 0 success, 1 rejected by the broker,
 * 2 usage or connection error. */
#include "base/version.h"
#include "cli.h"

const struct cli_command cli_commands[] = {
    {NULL, "produce", "publish lines of stdin or of files", cmd_produce},
    {NULL, "consume", "print the records of a topic, or run a command for each", cmd_consume},
    {"topic", "create", "create a topic, or update an existing one", cmd_topic_create},
    {"topic", "alter", "change the configuration of a topic", cmd_topic_alter},
    {"topic", "describe", "show a topic's configuration and partitions", cmd_topic_describe},
    {"topic", "configs", "list a topic's effective configs", cmd_topic_configs},
    {"topic", "list", "list the topics", cmd_topic_list},
    {"topic", "delete", "delete topics and their records", cmd_topic_delete},
    {"topic", "truncate", "delete a topic's records and keep its configuration",
     cmd_topic_truncate},
    {"group", "list", "list the consumer groups", cmd_group_list},
    {"group", "describe", "show a group's state, members and assignments", cmd_group_describe},
    {"group", "offsets", "show a group's committed offsets and lag", cmd_group_offsets},
    {"group", "seek", "reset a group's committed offsets", cmd_group_seek},
    {"group", "delete", "delete groups and their offsets", cmd_group_delete},
    {"queue", "list", "list the work queues and their backlogs", cmd_queue_list},
    {"queue", "describe", "show a queue's retry policy, backlog and members", cmd_queue_describe},
    {"queue", "jobs", "list the jobs that are in flight or being retried", cmd_queue_jobs},
    {"queue", "dead-letters", "list a queue's failed jobs with their errors",
     cmd_queue_dead_letters},
    {"queue", "redrive", "return dead letters to their queue", cmd_queue_redrive},
    {"schema", "list", "list the subjects of the schema registry", cmd_schema_list},
    {"schema", "describe", "list the versions of a subject", cmd_schema_describe},
    {"schema", "get", "print a schema", cmd_schema_get},
    {"schema", "register", "register a schema as a subject's next version", cmd_schema_register},
    {"schema", "check", "check a schema for compatibility", cmd_schema_check},
    {"schema", "compatibility", "show or set a subject's compatibility level",
     cmd_schema_compatibility},
    {"schema", "delete", "delete a subject or a version", cmd_schema_delete},
    {NULL, "import", "copy a Kafka cluster, keeping its offsets", cmd_import},
    {NULL, "top", "monitor brokers, topics and groups", cmd_top},
    {NULL, "cluster", "list the brokers and report problems", cmd_cluster},
    {NULL, "doctor", "check the installation and say what to change", cmd_doctor},
    {"txn", "status", "show the state of a transaction", cmd_txn_status},
    {"txn", "list", "list unfinished transactions", cmd_txn_list},
    {"txn", "abort", "abort a transaction and fence its producer", cmd_txn_abort},
    {"stream", "append", "append an event to an aggregate's stream", cmd_stream_append},
    {"stream", "read", "print an aggregate's events", cmd_stream_read},
    {"stream", "version", "show an aggregate's version", cmd_stream_version},
    {"stream", "snapshot", "show or save an aggregate's snapshot", cmd_stream_snapshot},
    {"stream", "prove", "prove that an aggregate's events are complete", cmd_stream_prove},
    {"kv", "create", "create a key-value bucket", cmd_kv_create},
    {"kv", "drop", "delete a bucket and its keys", cmd_kv_drop},
    {"kv", "list", "list the buckets, or the keys of one", cmd_kv_list},
    {"kv", "get", "print the value of a key", cmd_kv_get},
    {"kv", "put", "set the value of a key", cmd_kv_put},
    {"kv", "delete", "delete keys", cmd_kv_delete},
    {"kv", "history", "list the revisions of a key", cmd_kv_history},
    {"kv", "watch", "print the changes to a bucket", cmd_kv_watch},
    {"object", "create", "create an object store", cmd_object_create},
    {"object", "list", "list the stores, or the objects of one", cmd_object_list},
    {"object", "put", "store a file as an object", cmd_object_put},
    {"object", "get", "print an object", cmd_object_get},
    {"object", "delete", "delete objects", cmd_object_delete},
    {"connector", "create", "create a table source or a function sink", cmd_connector_create},
    {"connector", "alter", "change the configs of a connector", cmd_connector_alter},
    {"connector", "describe", "show a connector's state and configs", cmd_connector_describe},
    {"connector", "list", "list the connectors", cmd_connector_list},
    {"connector", "pause", "pause connectors", cmd_connector_pause},
    {"connector", "resume", "resume connectors", cmd_connector_resume},
    {"connector", "restart", "restart failed connectors", cmd_connector_restart},
    {"connector", "delete", "delete connectors", cmd_connector_delete},
    {"user", "add", "create a user, or change its password or permissions", cmd_user_add},
    {"user", "remove", "delete a user", cmd_user_remove},
    {"user", "list", "list the users", cmd_user_list},
    {"acl", "list", "list ACL entries", cmd_acl_list},
    {"acl", "create", "allow or deny operations on a resource", cmd_acl_create},
    {"acl", "delete", "delete ACL entries", cmd_acl_delete},
    {"quota", "list", "list the client quotas", cmd_quota_list},
    {"quota", "set", "limit the rates or objects of a user or client ID", cmd_quota_set},
    {"quota", "delete", "remove a quota or some of its values", cmd_quota_delete},
    {NULL, "audit", "print the audit log", cmd_audit},
    {"context", "add", "save connection options under a name", cmd_context_add},
    {"context", "use", "set the current context", cmd_context_use},
    {"context", "list", "list the contexts", cmd_context_list},
    {"context", "remove", "delete contexts", cmd_context_remove},
    {NULL, "bench", "measure produce and consume throughput", cmd_bench},
    {NULL, "ping", "measure one round trip", cmd_ping},
    {NULL, "raw", "send any CRS2 command", cmd_raw},
    {NULL, "completion", "print a shell completion script", cmd_completion},
    {NULL, NULL, NULL, NULL},
};

static const struct cli_synonym synonyms[] = {
    {"publish", "produce"},   {"send", "produce"},  {"subscribe", "consume"}, {"tail", "consume"},
    {"status", "cluster"},    {"health", "doctor"}, {"ls", "topic list"},     {"watch", "top"},
    {"version", "--version"}, {NULL, NULL},
};

const struct cli_program cli_program = {
    .name = "pgcursus",
    .version = version_text,
    .description =
        "Command-line client for the pgcursus message broker. Run `pgcursus COMMAND --help` for "
        "help on a command.\n\n"
        "Data goes to stdout, everything else to stderr. Exit status: 0 success, 1 rejected by "
        "the broker, 2 usage or connection error.",
    .synonyms = synonyms,
};

int main(int argc, char **argv) {
  return cli_main(argc, argv);
}
