/* `txn` commands: inspecting transactions and aborting a hanging one. */
#include <json-c/json.h>
#include <stdlib.h>

#include "api_client.h"
#include "base/buffer.h"
#include "base/json_scan.h"
#include "cli.h"
#include "groups.h"
#include "table.h"

int cmd_txn_status(struct cli *cli, int argc, char **argv) {
  static const struct table_column columns[] = {
      {"TRANSACTIONAL ID", TABLE_TEXT}, {"STATE", TABLE_TEXT},     {"MESSAGES", TABLE_NUMBER},
      {"PARTICIPANTS", TABLE_NUMBER},   {"OFFSETS", TABLE_NUMBER},
  };
  struct option_usage usage = {
      .command = "txn status",
      .synopsis = "TRANSACTIONAL_ID",
      .description =
          "Shows the state of a transactional ID (open, prepare_commit, prepare_abort, committed, "
          "or aborted, which also means that none was started) and the number of its records and "
          "pending offsets. The records of a Kafka transaction are not counted.",
      .examples = "  pgcursus txn status billing-1\n",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 1, &words, &status)) return status;
  const struct cli_field fields[] = {{"transactional_id", argv[0]}};
  struct pgcursus_reply reply;
  status = cli_request(cli, "TXN_STATUS", fields, 1, &reply);
  if (status != EXIT_DONE) return status;
  struct pgcursus_bytes messages = pgcursus_ok_field(reply.payload, "messages");
  struct pgcursus_bytes participants = pgcursus_ok_field(reply.payload, "participants");
  /* CRS2 requires a number, so the broker reports 0 for the records of a Kafka transaction. */
  bool is_counted = cli_read_number(messages) > 0 || cli_read_number(participants) == 0;
  struct table table = TABLE(columns);
  table_add(&table, argv[0]);
  table_add_bytes(&table, pgcursus_ok_field(reply.payload, "state"));
  table_add_bytes(&table, is_counted ? messages : (struct pgcursus_bytes){0});
  table_add_bytes(&table, participants);
  table_add_bytes(&table, pgcursus_ok_field(reply.payload, "offsets"));
  return table_print(&table, cli);
}

/* ---- txn list -------------------------------------------------------------------------------- */

static void add_transaction(struct table *table, struct json_object *row) {
  struct json_object *touched = api_member(row, "partitions");
  struct buffer partitions = {0};
  for (size_t i = 0; i < api_length(touched); i++) {
    buffer_append_format(&partitions, "%s%s", i ? "," : "",
                         json_object_get_string(json_object_array_get_idx(touched, i)));
  }
  table_add(table, group_text(row, "transactional_id"));
  table_add(table, group_text(row, "state"));
  table_add(table, group_text(row, "epoch"));
  table_add_format(table, "%.1f", strtod(group_text(row, "age_ms"), NULL) / 1000);
  table_add(table, group_text(row, "messages"));
  table_add(table, group_text(row, "offsets"));
  table_add(table, group_text(row, "blocked_records"));
  table_add_bytes(table, (struct pgcursus_bytes){partitions.data, partitions.length});
  buffer_release(&partitions);
}

int cmd_txn_list(struct cli *cli, int argc, char **argv) {
  static const struct table_column columns[] = {
      {"TRANSACTIONAL ID", TABLE_TEXT}, {"STATE", TABLE_TEXT},      {"EPOCH", TABLE_NUMBER},
      {"AGE S", TABLE_NUMBER},          {"RECORDS", TABLE_NUMBER},  {"OFFSETS", TABLE_NUMBER},
      {"HOLDS BACK", TABLE_NUMBER},     {"PARTITIONS", TABLE_LIST},
  };
  struct option_usage usage = {
      .command = "txn list",
      .synopsis = "",
      .description =
          "Lists unfinished transactions, oldest first, with their age, their contents, and the "
          "number of records that they hold back from read_committed consumers. The records of a "
          "Kafka transaction are not counted.",
      .examples = "  pgcursus txn list\n",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 0, 0, &words, &status)) return status;
  const struct cli_field fields[] = {{"list", "true"}};
  struct pgcursus_reply reply;
  status = cli_request(cli, "TXN_STATUS", fields, 1, &reply);
  if (status != EXIT_DONE) return status;
  struct json_object *list =
      json_scan_parse_own(slice_of(reply.payload.data, reply.payload.length));
  if (!json_object_is_type(list, json_type_array)) {
    json_object_put(list);
    return cli_error("TXN_STATUS response is not a list");
  }
  struct table table = TABLE(columns);
  for (size_t i = 0; i < api_length(list); i++) {
    add_transaction(&table, json_object_array_get_idx(list, i));
  }
  json_object_put(list);
  return table_print(&table, cli);
}

/* ---- txn abort ------------------------------------------------------------------------------- */

/* INIT_PRODUCER_ID bumps the producer epoch, which aborts the open transaction. TXN_STATUS comes
 * first so that an unknown ID is not created. */
int cmd_txn_abort(struct cli *cli, int argc, char **argv) {
  struct option_usage usage = {
      .command = "txn abort",
      .synopsis = "TRANSACTIONAL_ID",
      .description =
          "Aborts the open transaction of a transactional ID and fences its producer, which must "
          "send INIT_PRODUCER_ID to continue. A transaction that is already committing is not "
          "aborted.",
      .examples = "  pgcursus txn abort billing-1\n",
  };
  int words, status;
  if (!cli_parse(cli, usage, argc, argv, 1, 1, &words, &status)) return status;
  const struct cli_field fields[] = {{"transactional_id", argv[0]}};
  struct pgcursus_reply reply;
  status = cli_request(cli, "TXN_STATUS", fields, 1, &reply);
  return status == EXIT_DONE ? cli_request(cli, "INIT_PRODUCER_ID", fields, 1, &reply) : status;
}
