/* See groups.h. */
#include "groups.h"

#include <inttypes.h>

#include "api_client.h"
#include "base/buffer.h"

enum { GROUPS_PER_PAGE = 1000 };

/* ---- the broker's JSON ----------------------------------------------------------------------- */

const char *group_text(struct json_object *object, const char *name) {
  struct json_object *value = json_object_object_get(object, name);
  return value ? json_object_get_string(value) : "";
}

/* ---- groups ---------------------------------------------------------------------------------- */

int groups_list(struct cli *cli, const char *list, const char *type, struct json_object **all) {
  char route[32];
  snprintf(route, sizeof route, "GET /%s", list);
  *all = json_object_new_array();
  for (int64_t skip = 0;; skip += GROUPS_PER_PAGE) {
    struct json_object *page, *parameters = API_FIELDS({"by_name", "true"}, {"type", type});
    json_object_object_add(parameters, "skip", json_object_new_int64(skip));
    json_object_object_add(parameters, "limit", json_object_new_int(GROUPS_PER_PAGE));
    int status = api_request(cli, route, parameters, &page);
    if (status != EXIT_DONE) {
      json_object_put(*all);
      return status;
    }
    struct json_object *rows = api_member(page, list);
    for (size_t i = 0; i < api_length(rows); i++) {
      struct json_object *row = json_object_array_get_idx(rows, i);
      json_object_object_del(row, "total");
      json_object_array_add(*all, json_object_get(row));
    }
    bool is_end = api_flag(page, "is_end");
    json_object_put(page);
    if (is_end) return EXIT_DONE;
  }
}

struct json_object *group_topics(struct cli *cli, const char *group, const char *only_topic,
                                 int *status) {
  struct json_object *topics, *response;
  *status = EXIT_DONE;
  if (only_topic) {
    topics = json_object_new_array();
    json_object_array_add(topics, json_object_new_string(only_topic));
    return topics;
  }
  *status = api_request(cli, "GET /groups/{group}", API_FIELDS({"group", group}), &response);
  if (*status != EXIT_DONE) return NULL;
  topics = json_object_get(api_member(response, "topics"));
  json_object_put(response);
  if (api_length(topics) > 0) return topics;
  json_object_put(topics);
  (void)cli_error("group \"%s\" has no topics", group);
  *status = EXIT_REJECTED;
  return NULL;
}

/* Adds the member `summary`, such as "orders:0,1 payments:0". */
static void summarize_assignment(struct json_object *member) {
  struct buffer text = {0};
  json_object_object_foreach(api_member(member, "assignment"), topic, partitions) {
    buffer_append_format(&text, "%s%s", text.length ? " " : "", topic);
    for (size_t i = 0; i < api_length(partitions); i++) {
      buffer_append_format(&text, "%c%d", i ? ',' : ':',
                           json_object_get_int(json_object_array_get_idx(partitions, i)));
    }
  }
  if (text.length) {
    json_object_object_add(member, "summary",
                           json_object_new_string_len((const char *)text.data, (int)text.length));
  }
  buffer_release(&text);
}

int group_print_members(const struct cli *cli, struct json_object *group) {
  static const struct api_column columns[] = {{"MEMBER", "member", TABLE_TEXT},
                                              {"INSTANCE", "instance_id", TABLE_TEXT},
                                              {"CLIENT", "client_id", TABLE_TEXT},
                                              {"HOST", "host", TABLE_TEXT},
                                              {"ASSIGNMENT", "summary", TABLE_TEXT}};
  struct json_object *members = api_member(group, "member_list");
  if (api_length(members) == 0) return EXIT_DONE;
  for (size_t i = 0; i < api_length(members); i++)
    summarize_assignment(json_object_array_get_idx(members, i));
  putchar('\n');
  return api_print_list(cli, members, API_COLUMNS(columns));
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
