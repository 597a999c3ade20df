#include "group/streams_topology.h"

#include "db/error_code.h"
#include "server/access.h"
#include "server/save_topic.h"
#include "server/topic_set.h"
#include "topic/topic_configs.h"

/* These bound the work of resolve_streams_topology(). */
#define MAX_SUBTOPOLOGIES 500
#define MAX_COPARTITION_GROUPS 500
#define MAX_TOPICS 5000

/* ------------------------------------------------------------------ checks */

static size_t subtopology_topic_count(const struct streams_subtopology *subtopology) {
  return subtopology->sources.count + subtopology->sinks.count +
         (size_t)subtopology->repartitions.count + (size_t)subtopology->changelogs.count;
}

static void add_names(struct name_list *list, struct name_list names) {
  for (size_t i = 0; i < names.count; i++) name_list_add(list, names.items[i]);
}

static void add_topics(struct name_list *list, struct streams_internal_topics topics) {
  for (int32_t i = 0; i < topics.count; i++) name_list_add(list, topics.items[i].name);
}

struct name_list streams_topology_topics(struct arena *arena,
                                         const struct streams_topology *topology) {
  size_t count = 0;
  for (int32_t i = 0; i < topology->count; i++) {
    count += subtopology_topic_count(&topology->items[i]);
  }
  struct name_list names = name_list_create(arena, (int32_t)count);
  for (int32_t i = 0; i < topology->count; i++) {
    add_names(&names, topology->items[i].sources);
    add_names(&names, topology->items[i].sinks);
    add_topics(&names, topology->items[i].repartitions);
    add_topics(&names, topology->items[i].changelogs);
  }
  return names;
}

static const char *check_name(struct arena *arena, struct slice name) {
  if (!topic_name_is_valid(name)) {
    if (name.length > 255) name.length = 255;
    return arena_format(arena, "invalid topic name \"%.*s\" in the topology", SLICE_PRINT(name));
  }
  if (slice_equals_text(name, "__consumer_offsets") ||
      slice_equals_text(name, "__transaction_state") ||
      slice_equals_text(name, "__share_group_state")) {
    return arena_format(arena, "a topology cannot use the reserved topic \"%.*s\"",
                        SLICE_PRINT(name));
  }
  return NULL;
}

static const char *check_partitions(struct arena *arena, struct streams_internal_topics topics,
                                    int32_t max, const char *expected) {
  for (int32_t i = 0; i < topics.count; i++) {
    const struct streams_internal_topic *topic = &topics.items[i];
    if (topic->partitions >= 0 && topic->partitions <= max) continue;
    return arena_format(arena, "invalid number of partitions %d for topic \"%.*s\": expected %s",
                        topic->partitions, SLICE_PRINT(topic->name), expected);
  }
  return NULL;
}

const char *streams_topology_check(struct arena *arena, const struct streams_topology *topology) {
  const struct name_list topics = streams_topology_topics(arena, topology);
  const char *error = NULL;
  int32_t group_count = 0;
  for (size_t i = 0; i < topics.count && !error; i++) error = check_name(arena, topics.items[i]);
  for (int32_t i = 0; i < topology->count && !error; i++) {
    const struct streams_subtopology *subtopology = &topology->items[i];
    group_count += subtopology->copartitioned.count;
    error = check_partitions(arena, subtopology->changelogs, 0, "0 for a changelog topic");
    if (!error) error = check_partitions(arena, subtopology->repartitions, INT32_MAX, "at least 0");
  }
  if (error || (topology->count <= MAX_SUBTOPOLOGIES && topics.count <= MAX_TOPICS &&
                group_count <= MAX_COPARTITION_GROUPS)) {
    return error;
  }
  return arena_format(arena,
                      "the topology has %d subtopologies, %zu topics and %d co-partition groups, "
                      "but the limits are %d, %d and %d",
                      topology->count, topics.count, group_count, MAX_SUBTOPOLOGIES, MAX_TOPICS,
                      MAX_COPARTITION_GROUPS);
}

/* ------------------------------------------------------------------ creation */

struct creation {
  struct streams_internal_topics topics;
  int32_t next;
  const char *failure;
  void (*on_done)(struct request *request, const char *failure);
  void *state; /* the caller's */
};

static void creation_continue(struct request *request);

static void creation_fail(struct request *request, const char *reason) {
  struct creation *creation = request->state;
  if (creation->failure) return;
  creation->failure =
      arena_format(&request->arena, "could not create topic \"%.*s\": %s",
                   SLICE_PRINT(creation->topics.items[creation->next].name), reason);
}

static void creation_on_result(struct request *request, const struct control_result *result) {
  struct creation *creation = request->state;
  if (result->status == CONTROL_REJECTED) {
    const struct db_error error = db_error_parse(result->code, result->detail, &request->arena);
    const char *reason = (const char *)db_error_field(&error, "reason").data;
    /* The heartbeat of another member may have created it. */
    if (error.code != DB_ERROR_TOPIC_EXISTS) creation_fail(request, reason ? reason : result->code);
  } else if (result->status != CONTROL_OK) {
    creation_fail(request, result->code);
    creation->next = creation->topics.count;
  }
  creation->next++;
  creation_continue(request);
}

/* Returns NULL if the creation has begun, and otherwise the reason. */
static const char *creation_begin(struct request *request,
                                  const struct streams_internal_topic *topic) {
  struct arena *arena = &request->arena;
  if (!access_may_on(request, OPERATION_CREATE_TOPIC, ON_TOPIC, topic->name)) {
    return "permission denied: creating topics requires the admin permission or a Create ACL";
  }
  if (memchr(topic->name.data, '=', topic->name.length)) return "the name contains \"=\"";
  struct buffer configs = {0};
  const char *error = NULL;
  for (int32_t i = 0; i < topic->configs.count && !error; i++) {
    const struct streams_pair *pair = &topic->configs.items[i];
    error = topic_config_append(&configs, pair->key, pair->value, arena);
  }
  const struct topic_change wanted = {.name = topic->name,
                                      .partitions = topic->partitions,
                                      .replication_factor = topic->replication_factor,
                                      .configs = topic_config_end(&configs, arena),
                                      .needs_copies = true};
  if (!error) save_topic(request, &wanted, creation_on_result);
  return error;
}

static void creation_continue(struct request *request) {
  struct creation *creation = request->state;
  for (; creation->next < creation->topics.count; creation->next++) {
    const char *error = creation_begin(request, &creation->topics.items[creation->next]);
    if (error == NULL) return;
    creation_fail(request, error);
  }
  request->state = creation->state;
  creation->on_done(request, creation->failure);
}

void streams_topics_create(struct request *request, struct streams_internal_topics topics,
                           void (*on_done)(struct request *request, const char *failure)) {
  struct creation *creation = arena_allocate(&request->arena, sizeof *creation);
  *creation = (struct creation){.topics = topics, .on_done = on_done, .state = request->state};
  request->state = creation;
  creation_continue(request);
}
