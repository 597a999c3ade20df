/* The command table: completeness, HELP order and required permissions. */
#include "protocol/crs2/commands.h"

#include "base/buffer.h"
#include "config/config.h"
#include "protocol/crs2/wire/command_id.h"
#include "unit.h"

static void every_command_but_the_negotiation_has_one_row(void **state) {
  (void)state;
  for (uint16_t id = 0; id < COMMAND_COUNT; id++) {
    const struct command *command = command_find(id);
    if (strcmp(command_name(id), "UNKNOWN") == 0 || id == COMMAND_NEGOTIATE) {
      assert_int_equal(command->id, COMMAND_UNKNOWN);
      continue;
    }
    CHECK(command_name(id), command->id == id);
    assert_string_equal(command->name, command_name(id));
  }
  assert_int_equal(command_find(COMMAND_COUNT)->id, COMMAND_UNKNOWN);
  assert_int_equal(command_find(UINT16_MAX)->id, COMMAND_UNKNOWN);
}

static void ids_and_names_are_unique(void **state) {
  (void)state;
  size_t count;
  const struct command *rows = command_table(&count);
  for (size_t i = 0; i < count; i++) {
    for (size_t j = 0; j < i; j++) {
      CHECK(rows[i].name, rows[i].id != rows[j].id);
      CHECK(rows[i].name, strcmp(rows[i].name, rows[j].name) != 0);
    }
  }
}

static void a_row_is_complete(void **state) {
  (void)state;
  size_t count;
  const struct command *rows = command_table(&count);
  for (size_t i = 0; i < count; i++) {
    CHECK(rows[i].name, *rows[i].summary != '\0');
    CHECK(rows[i].name, !rows[i].handle || rows[i].example);
    CHECK(rows[i].name, rows[i].fields[COMMAND_MAX_FIELDS - 1].names == NULL);
    for (const struct field *field = rows[i].fields; field->names; field++) {
      bool has_words = field->rule == IS_WORD || field->rule == IS_WORDS;
      CHECK(rows[i].name, !has_words || field->words != NULL);
      /* The other text rules have no fallback value, so they need an error code. */
      CHECK(rows[i].name, field->invalid || field->rule == IS_THERE || field->rule == IS_BYTES ||
                              field->rule == IS_WORD || field->rule >= IS_BOOLEAN);
    }
  }
}

/* Commands added later may appear between these. */
static void help_lists_the_original_commands_in_order(void **state) {
  (void)state;
  static const char want[] =
      "CREATE,DELETE,TRUNCATE,LIST,PUBLISH,CONSUME,STREAM,JOIN_GROUP,SYNC_GROUP,LEAVE_GROUP,"
      "HEARTBEAT,COMMIT_OFFSET,BATCH_COMMIT,FETCH_OFFSET,LIST_OFFSETS,INIT_PRODUCER_ID,BEGIN_TXN,"
      "TXN_PUBLISH,SEND_OFFSETS_TO_TXN,END_TXN,TXN_STATUS,REGISTER_GROUP,GROUP_STATUS,LIST_GROUPS,"
      "DESCRIBE,APPEND_STREAM,READ_STREAM,SAVE_SNAPSHOT,READ_SNAPSHOT,STREAM_VERSION,METADATA,"
      "FIND_COORDINATOR,LIST_CLUSTER,CLUSTER_STATUS,ELECT_LEADER,HELP,EXIT,ALTER_TOPIC_CONFIG,"
      "AGGREGATE_REPLAY_PROOF,AGGREGATE_EVENT_RANGE_READ,";
  size_t count;
  const struct command *rows = command_table(&count);
  struct buffer names = {0};
  for (size_t i = 0; i < count; i++) {
    if (rows[i].handle == NULL || rows[i].is_unlisted) continue;
    if (rows[i].id == COMMAND_TXN_APPEND_STREAM) { /* added later, at a fixed position */
      assert_int_equal(rows[i - 1].id, COMMAND_TXN_PUBLISH);
      continue;
    }
    if (rows[i].id == COMMAND_BROWSE_MESSAGES || rows[i].id == COMMAND_READ_STREAM_HISTORY ||
        rows[i].id == COMMAND_TRUNCATE_INSTANCE) {
      continue;
    }
    buffer_append_text(&names, rows[i].name);
    buffer_append_u8(&names, ',');
  }
  assert_slice_text(buffer_slice(&names), want);
  buffer_release(&names);
}

#define ADMIN CONFIG_PERMISSION_ADMIN
#define READ CONFIG_PERMISSION_TOPIC_READ
#define WRITE CONFIG_PERMISSION_TOPIC_WRITE
#define GROUP CONFIG_PERMISSION_GROUP
#define TRANSACTION CONFIG_PERMISSION_TRANSACTION

/* Cursus's inter-broker commands are not available to clients and are not listed. */
static const struct {
  unsigned permissions;
  const char *commands; /* each followed by a space */
} matrix[] = {
    {0, "AUTH HELP EXIT API_REQUEST "}, /* the route of an API_REQUEST has its own */
    {ADMIN,
     "CREATE ALTER_TOPIC_CONFIG DELETE TRUNCATE TRUNCATE_INSTANCE LIST_CLUSTER CLUSTER_STATUS "
     "ELECT_LEADER "},
    {READ,
     "LIST DESCRIBE METADATA LIST_OFFSETS READ_STREAM STREAM_VERSION READ_SNAPSHOT "
     "AGGREGATE_REPLAY_PROOF AGGREGATE_EVENT_RANGE_READ BROWSE_MESSAGES "
     "READ_STREAM_HISTORY "},
    {WRITE, "PUBLISH APPEND_STREAM SAVE_SNAPSHOT "},
    {READ | GROUP, "CONSUME STREAM "},
    {GROUP,
     "REGISTER_GROUP JOIN_GROUP SYNC_GROUP LEAVE_GROUP HEARTBEAT COMMIT_OFFSET BATCH_COMMIT "
     "FETCH_OFFSET GROUP_STATUS LIST_GROUPS FIND_COORDINATOR "},
    {TRANSACTION, "INIT_PRODUCER_ID BEGIN_TXN END_TXN TXN_STATUS "},
    {TRANSACTION | WRITE, "TXN_PUBLISH TXN_APPEND_STREAM "},
    {TRANSACTION | GROUP, "SEND_OFFSETS_TO_TXN "},
};

static bool is_named(const char *commands, const char *name) {
  size_t length = strlen(name);
  for (const char *at = commands; (at = strstr(at, name)) != NULL; at += length) {
    if ((at == commands || at[-1] == ' ') && at[length] == ' ') return true;
  }
  return false;
}

static void every_command_requires_the_permissions_in_the_matrix(void **state) {
  (void)state;
  size_t count;
  const struct command *rows = command_table(&count);
  for (size_t i = 0; i < count; i++) {
    if (rows[i].handle == NULL) continue; /* inter-broker only */
    unsigned found = 0;
    for (size_t j = 0; j < sizeof matrix / sizeof *matrix; j++) {
      if (!is_named(matrix[j].commands, rows[i].name)) continue;
      found++;
      CHECK(rows[i].name, operation_permissions(rows[i].operations[0]) == matrix[j].permissions);
    }
    CHECK(rows[i].name, found == 1); /* a command without a row would be open to every user */
  }
}

/* Returns whether the command has the field, and sets `is_required`. */
static bool takes_field(const struct command *command, const char *name, bool *is_required) {
  bool takes = false;
  *is_required = false;
  for (const struct field *field = command->fields; field->names; field++) {
    if (strcmp(field->names, name) != 0) continue;
    takes = true;
    *is_required = *is_required || field->missing;
  }
  return takes;
}

/* By default a command is checked against the policy of its `topic`. A command that reaches topics
 * through a group or a selector must declare that. */
static void commands_that_access_a_topic_authorize_it(void **state) {
  (void)state;
  size_t count;
  const struct command *rows = command_table(&count);
  for (size_t i = 0; i < count; i++) {
    const struct command *row = &rows[i];
    bool needs_topic = false, needs_other;
    bool names_topic = takes_field(row, "topic", &needs_topic);
    bool names_group = takes_field(row, "group", &needs_other);
    bool selects = takes_field(row, "pattern", &needs_other);
    if (takes_field(row, "positions", &needs_other)) needs_topic = true; /* or a list of topics */
    enum operation operation = row->operations[0];
    if (operation_concerns(operation, ON_CLUSTER)) continue;
    CHECK(row->name, !names_topic || operation_concerns(operation, ON_TOPIC));
    /* FIND_COORDINATOR returns an address whether or not the group exists. */
    bool through_group = names_group && !needs_topic && row->id != COMMAND_FIND_COORDINATOR;
    CHECK(row->name, row->selects_topics == selects);
    CHECK(row->name,
          (operations[operation].on[ON_GROUP].policy == POLICY_GROUP_TOPICS) == through_group);
  }
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(every_command_but_the_negotiation_has_one_row),
      cmocka_unit_test(ids_and_names_are_unique),
      cmocka_unit_test(a_row_is_complete),
      cmocka_unit_test(help_lists_the_original_commands_in_order),
      cmocka_unit_test(every_command_requires_the_permissions_in_the_matrix),
      cmocka_unit_test(commands_that_access_a_topic_authorize_it),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
