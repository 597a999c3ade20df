/* See groups.h. */
#include "groups.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/memory.h"

/* ---- the broker's JSON ----------------------------------------------------------------------- */

const char *group_text(struct json_object *object, const char *name) {
  struct json_object *value;
  return json_object_object_get_ex(object, name, &value) ? json_object_get_string(value) : "";
}

struct json_object *group_array(struct json_object *object, const char *name) {
  struct json_object *value;
  bool is_array = json_object_object_get_ex(object, name, &value) &&
                  json_object_is_type(value, json_type_array);
  return is_array ? value : NULL;
}

size_t group_length(struct json_object *array) {
  return array ? json_object_array_length(array) : 0;
}

const char *group_state(const struct group *group) {
  const char *state = group_text(group->status, "state");
  return strcmp(state, "Dead") == 0 ? "Empty" : state;
}

const char *group_last_rebalance(const struct group *group) {
  const char *time = group_text(group->status, "last_rebalance");
  return strncmp(time, "0001-", 5) == 0 ? "" : time;
}

char *group_topics(const struct group *group) {
  struct json_object *topics = group_array(group->status, "topics");
  if (!topics) return memory_copy_text(group_text(group->status, "topic_name"));
  struct buffer names = {0};
  for (size_t i = 0; i < group_length(topics); i++) {
    if (i > 0) buffer_append_u8(&names, ',');
    buffer_append_text(&names, json_object_get_string(json_object_array_get_idx(topics, i)));
  }
  buffer_append_u8(&names, '\0');
  return (char *)names.data;
}

/* ---- names ----------------------------------------------------------------------------------- */

static bool group_exists(struct pgcursus *client, const char *name, size_t length) {
  const struct pgcursus_field field = {pgcursus_text("group"), {name, length}};
  struct pgcursus_reply reply;
  return pgcursus_call(client, pgcursus_command_by_name("GROUP_STATUS"), &field, 1, &reply) ==
         PGCURSUS_OK;
}

/* The length of the longest prefix of `text` that contains at most `commas` commas. */
static size_t end_after_commas(const char *text, size_t length, size_t commas) {
  size_t end = 0;
  for (; end < length; end++) {
    if (text[end] == ',' && commas-- == 0) break;
  }
  return end;
}

/* Splits the comma-separated list of LIST_GROUPS, whose names may themselves contain commas.
 * `surplus` is the total number of commas inside names, known from the response's count. While any
 * remain, GROUP_STATUS is used to find the longest prefix that is an existing group. */
static size_t split_names(struct pgcursus *client, const char *text, size_t length, size_t surplus,
                          char **names) {
  size_t count = 0;
  while (length > 0) {
    size_t commas = surplus;
    size_t end = end_after_commas(text, length, commas);
    while (commas > 0 && !group_exists(client, text, end)) {
      end = end_after_commas(text, length, --commas);
    }
    surplus -= commas;
    names[count++] = memory_copy_slice(slice_of(text, end));
    if (end == length) break;
    text += end + 1;
    length -= end + 1;
  }
  return count;
}

int groups_list(struct cli *cli, char ***names, size_t *count) {
  struct pgcursus_reply reply;
  int status = cli_request(cli, "LIST_GROUPS", NULL, 0, &reply);
  if (status != EXIT_DONE) return status;
  size_t wanted = cli_read_number(pgcursus_ok_field(reply.payload, "count"));
  struct pgcursus_bytes field = pgcursus_ok_field(reply.payload, "groups");
  char *text = memory_copy_slice(slice_of(field.data, field.length)); /* outlives the reply */
  size_t pieces = 1;
  for (const char *each = text; *each; each++) pieces += *each == ',';
  *names = memory_allocate(pieces * sizeof **names);
  *count =
      split_names(cli->client, text, strlen(text), pieces > wanted ? pieces - wanted : 0, *names);
  free(text);
  return EXIT_DONE;
}

/* ---- a group --------------------------------------------------------------------------------- */

int group_load(struct cli *cli, const char *name, struct group *group) {
  *group = (struct group){0};
  const struct cli_field fields[] = {{"group", name}};
  struct pgcursus_reply reply;
  int status = cli_request(cli, "GROUP_STATUS", fields, 1, &reply);
  if (status != EXIT_DONE) return status;
  char *text = memory_copy_slice(slice_of(reply.payload.data, reply.payload.length));
  group->status = json_tokener_parse(text);
  free(text);
  return group->status ? EXIT_DONE : cli_error("GROUP_STATUS response is not valid JSON");
}

void group_release(struct group *group) {
  for (size_t i = 0; i < group->partition_count; i++) {
    free(group->partitions[i].topic);
    free(group->partitions[i].member);
  }
  free(group->partitions);
  json_object_put(group->status);
  *group = (struct group){0};
}

static bool has_number(struct json_object *numbers, int32_t number) {
  for (size_t i = 0; i < group_length(numbers); i++) {
    if (json_object_get_int(json_object_array_get_idx(numbers, i)) == number) return true;
  }
  return false;
}

static bool has_pair(struct json_object *pairs, const char *topic, int32_t partition) {
  for (size_t i = 0; i < group_length(pairs); i++) {
    struct json_object *pair = json_object_array_get_idx(pairs, i);
    if (strcmp(group_text(pair, "topic"), topic) == 0 &&
        strtol(group_text(pair, "partition"), NULL, 10) == partition) {
      return true;
    }
  }
  return false;
}

static char *find_member(const struct group *group, const char *topic, int32_t partition) {
  struct json_object *members = group_array(group->status, "members");
  bool is_single = group_array(group->status, "topics") == NULL;
  for (size_t i = 0; i < group_length(members); i++) {
    struct json_object *member = json_object_array_get_idx(members, i);
    bool owns = is_single ? has_number(group_array(member, "assignments"), partition)
                          : has_pair(group_array(member, "topic_assignments"), topic, partition);
    if (owns) return memory_copy_text(group_text(member, "member_id"));
  }
  return NULL;
}

int group_committed(struct cli *cli, const char *group, const char *topic, int32_t partition,
                    int64_t *committed) {
  char number[16];
  snprintf(number, sizeof number, "%" PRId32, partition);
  const struct cli_field fields[] = {
      {"topic", topic}, {"partition", number}, {"group", group}, {"include_found", "true"}};
  struct pgcursus_reply reply;
  int status = cli_request(cli, "FETCH_OFFSET", fields, 4, &reply);
  if (status != EXIT_DONE) return status;
  bool is_found = pgcursus_ok_field(reply.payload, "found").length == 4; /* "true" */
  uint64_t offset = cli_read_number(pgcursus_ok_field(reply.payload, "offset"));
  *committed = is_found ? (int64_t)offset : -1;
  return EXIT_DONE;
}

/* Without a committed offset, the lag is all retained records. */
static int load_topic(struct cli *cli, struct group *group, const char *topic) {
  size_t count;
  int status;
  struct cli_offsets *ends = cli_list_offsets(cli, topic, -1, 0, &count, &status);
  if (count > 0) {
    group->partitions = memory_resize(group->partitions,
                                      (group->partition_count + count) * sizeof *group->partitions);
  }
  for (size_t i = 0; i < count && status == EXIT_DONE; i++) {
    int64_t committed = -1;
    status = group_committed(cli, group_text(group->status, "group_name"), topic, ends[i].partition,
                             &committed);
    if (status != EXIT_DONE) break;
    uint64_t from = ends[i].earliest;
    if (committed > (int64_t)from) from = (uint64_t)committed;
    uint64_t lag = ends[i].latest > from ? ends[i].latest - from : 0;
    group->partitions[group->partition_count++] =
        (struct group_partition){.topic = memory_copy_text(topic),
                                 .partition = ends[i].partition,
                                 .committed = committed,
                                 .end = ends[i].latest,
                                 .lag = lag,
                                 .member = find_member(group, topic, ends[i].partition)};
    group->lag += lag;
  }
  free(ends);
  return status;
}

int group_load_partitions(struct cli *cli, struct group *group, const char *only_topic) {
  if (only_topic) return load_topic(cli, group, only_topic);
  struct json_object *topics = group_array(group->status, "topics");
  if (!topics) return load_topic(cli, group, group_text(group->status, "topic_name"));
  int status = EXIT_DONE;
  for (size_t i = 0; i < group_length(topics) && status == EXIT_DONE; i++) {
    status = load_topic(cli, group, json_object_get_string(json_object_array_get_idx(topics, i)));
  }
  return status;
}
