#include "group/streams_json.h"

#include "base/text_json.h"
#include "group/classic_group.h"

#define MAX_HEARTBEAT_BYTES (1u << 20)

/* ------------------------------------------------------------------ writing */

struct writer {
  struct buffer out;
  struct slice invalid; /* a string that cannot be stored */
};

/* Appends the start of an element or member, after a comma unless it is the first one. */
static void write_next(struct writer *writer, const char *start) {
  if (!strchr("[{:", writer->out.data[writer->out.length - 1])) buffer_append_u8(&writer->out, ',');
  buffer_append_text(&writer->out, start);
}

static void write_end(struct writer *writer, const char *end) {
  buffer_append_text(&writer->out, end);
}

static void write_text(struct writer *writer, const char *start, struct slice text) {
  write_next(writer, start);
  if (!classic_name_is_valid(text)) {
    writer->invalid = text;
  } else if (!buffer_is_full(&writer->out)) {
    text_append_json_string(&writer->out, text);
  }
}

static void write_number(struct writer *writer, const char *start, int64_t number) {
  write_next(writer, start);
  buffer_append_format(&writer->out, "%lld", (long long)number);
}

static void write_names(struct writer *writer, const char *start, struct name_list names) {
  write_next(writer, start);
  write_next(writer, "[");
  for (size_t i = 0; i < names.count; i++) write_text(writer, "", names.items[i]);
  write_end(writer, "]");
}

static void write_pairs(struct writer *writer, const char *start, struct streams_pairs pairs) {
  write_next(writer, start);
  write_next(writer, "{");
  for (int32_t i = 0; i < pairs.count; i++) {
    write_text(writer, "", pairs.items[i].key);
    write_end(writer, ":");
    write_text(writer, "", pairs.items[i].value);
  }
  write_end(writer, "}");
}

static void write_topics(struct writer *writer, const char *start,
                         struct streams_internal_topics topics) {
  write_next(writer, start);
  write_next(writer, "[");
  for (int32_t i = 0; i < topics.count; i++) {
    write_text(writer, "{\"name\":", topics.items[i].name);
    write_number(writer, "\"partitions\":", topics.items[i].partitions);
    write_number(writer, "\"replication_factor\":", topics.items[i].replication_factor);
    write_pairs(writer, "\"configs\":", topics.items[i].configs);
    write_end(writer, "}");
  }
  write_end(writer, "]");
}

static void write_topology(struct writer *writer, const struct streams_topology *topology) {
  write_number(writer, "\"topology\":{\"epoch\":", topology->epoch);
  write_next(writer, "\"subtopologies\":[");
  for (int32_t i = 0; i < topology->count; i++) {
    const struct streams_subtopology *subtopology = &topology->items[i];
    write_text(writer, "{\"id\":", subtopology->id);
    write_names(writer, "\"sources\":", subtopology->sources);
    write_names(writer, "\"sinks\":", subtopology->sinks);
    write_topics(writer, "\"repartitions\":", subtopology->repartitions);
    write_topics(writer, "\"changelogs\":", subtopology->changelogs);
    write_next(writer, "\"copartitioned\":[");
    for (int32_t g = 0; g < subtopology->copartitioned.count; g++) {
      write_next(writer, "[");
      const struct name_list topics = subtopology->copartitioned.items[g];
      for (size_t t = 0; t < topics.count; t++) write_text(writer, "", topics.items[t]);
      write_end(writer, "]");
    }
    write_end(writer, "]}");
  }
  write_end(writer, "]}");
}

static void write_partitions(struct writer *writer, const char *start,
                             struct streams_partitions sets) {
  write_next(writer, start);
  write_next(writer, "[");
  for (int32_t i = 0; i < sets.count; i++) {
    const struct streams_partition_set *set = &sets.items[i];
    write_text(writer, "[", set->name);
    write_next(writer, "[");
    for (int32_t p = 0; p < set->count; p++) write_number(writer, "", set->partitions[p]);
    write_end(writer, "]]");
  }
  write_end(writer, "]");
}

static void write_offsets(struct writer *writer, const char *start,
                          struct streams_offsets offsets) {
  if (offsets.count < 0) return;
  write_next(writer, start);
  write_next(writer, "[");
  for (int32_t i = 0; i < offsets.count; i++) {
    write_text(writer, "[", offsets.items[i].subtopology);
    write_number(writer, "", offsets.items[i].partition);
    write_number(writer, "", offsets.items[i].offset);
    write_end(writer, "]");
  }
  write_end(writer, "]");
}

static void write_details(struct writer *writer, const struct streams_member_details *details) {
  if (details->rack_id.data) write_text(writer, "\"rack_id\":", details->rack_id);
  if (details->process_id.data) write_text(writer, "\"process_id\":", details->process_id);
  write_next(writer, "\"metadata\":{");
  if (details->endpoint.host.data) {
    write_text(writer, "\"endpoint\":[", details->endpoint.host);
    write_number(writer, "", details->endpoint.port);
    write_end(writer, "]");
  }
  if (details->client_tags.count >= 0) {
    write_pairs(writer, "\"client_tags\":", details->client_tags);
  }
  write_offsets(writer, "\"task_offsets\":", details->task_offsets);
  write_offsets(writer, "\"task_end_offsets\":", details->task_end_offsets);
  write_end(writer, "}");
}

static void write_heartbeat(struct writer *writer, struct request *request,
                            const struct streams_heartbeat *heartbeat) {
  buffer_append_format(&writer->out, "{\"may_delay\":%s,\"shuts_down\":%s",
                       heartbeat->may_delay ? "true" : "false",
                       heartbeat->shuts_down ? "true" : "false");
  write_text(writer, "\"client_id\":", request->client_id);
  write_text(writer, "\"client_host\":",
             slice_text(arena_format(&request->arena, "/%s", request->identity->address)));
  write_details(writer, &heartbeat->details);
  if (heartbeat->rebalance_timeout_ms >= 0) {
    write_number(writer, "\"rebalance_timeout_ms\":", heartbeat->rebalance_timeout_ms);
  }
  if (heartbeat->wants_hosts)
    write_number(writer, "\"endpoint_epoch\":", heartbeat->endpoint_epoch);
  if (heartbeat->epoch == 0) write_topology(writer, &heartbeat->topology);
  if (heartbeat->owned.active.count >= 0) {
    write_partitions(writer, "\"tasks\":{\"active\":", heartbeat->owned.active);
    write_partitions(writer, "\"standby\":", heartbeat->owned.standby);
    write_end(writer, "}");
  }
  write_end(writer, "}");
}

const char *streams_json_write_heartbeat(struct request *request,
                                         const struct streams_heartbeat *heartbeat,
                                         struct slice *json) {
  struct writer writer = {.out.limit = MAX_HEARTBEAT_BYTES};
  write_heartbeat(&writer, request, heartbeat);
  const char *error = NULL;
  if (writer.invalid.data) {
    error =
        arena_format(&request->arena,
                     "invalid string \"%.*s\": expected at most 1000 bytes of UTF-8 without NUL",
                     writer.invalid.length < 100 ? (int)writer.invalid.length : 100,
                     (const char *)writer.invalid.data);
  } else if (buffer_is_full(&writer.out)) {
    error = "the topology, tasks and offsets of a heartbeat exceed 1 MiB";
  } else {
    *json = slice_text(arena_copy_text(&request->arena, buffer_slice(&writer.out)));
  }
  buffer_release(&writer.out);
  return error;
}

/* ------------------------------------------------------------------ reading */

static struct json_object *member_of(struct json_object *object, const char *name) {
  return json_object_object_get(object, name);
}

static struct json_object *element_of(struct json_object *array, int32_t index) {
  return json_object_array_get_idx(array, (size_t)index);
}

static int32_t length_of(struct json_object *array) {
  return array ? (int32_t)json_object_array_length(array) : -1;
}

static struct slice read_text(struct arena *arena, struct json_object *value) {
  if (value == NULL) return slice_of(NULL, 0);
  return slice_text(arena_copy_text(arena, slice_text(json_object_get_string(value))));
}

struct slice streams_json_text(struct arena *arena, struct json_object *object, const char *name) {
  return read_text(arena, member_of(object, name));
}

int32_t streams_json_int(struct json_object *object, const char *name) {
  return json_object_get_int(member_of(object, name));
}

static struct name_list read_names(struct arena *arena, struct json_object *array) {
  struct name_list names = name_list_create(arena, length_of(array));
  for (int32_t i = 0; i < length_of(array); i++) {
    name_list_add(&names, read_text(arena, element_of(array, i)));
  }
  return names;
}

static struct streams_pairs read_pairs(struct arena *arena, struct json_object *object) {
  struct streams_pairs pairs = {.count = -1};
  if (object == NULL) return pairs;
  STREAMS_LIST(arena, pairs, json_object_object_length(object));
  struct json_object_iterator member = json_object_iter_begin(object);
  for (int32_t i = 0; i < pairs.count; i++, json_object_iter_next(&member)) {
    const char *key = arena_copy_text(arena, slice_text(json_object_iter_peek_name(&member)));
    pairs.items[i].key = slice_text(key);
    pairs.items[i].value = read_text(arena, json_object_iter_peek_value(&member));
  }
  return pairs;
}

struct streams_partitions streams_json_partitions(struct arena *arena, struct json_object *object,
                                                  const char *name) {
  struct json_object *array = member_of(object, name);
  struct streams_partitions sets;
  STREAMS_LIST(arena, sets, length_of(array));
  for (int32_t i = 0; i < sets.count; i++) {
    struct streams_partition_set *set = &sets.items[i];
    struct json_object *partitions = element_of(element_of(array, i), 1);
    set->name = read_text(arena, element_of(element_of(array, i), 0));
    set->count = length_of(partitions);
    set->partitions =
        arena_try_allocate(arena, array_bytes((size_t)set->count, sizeof *set->partitions));
    if (set->partitions == NULL) set->count = 0;
    for (int32_t p = 0; p < set->count; p++) {
      set->partitions[p] = json_object_get_int(element_of(partitions, p));
    }
  }
  return sets;
}

static struct streams_offsets read_offsets(struct arena *arena, struct json_object *array) {
  struct streams_offsets offsets;
  STREAMS_LIST(arena, offsets, length_of(array));
  for (int32_t i = 0; i < offsets.count; i++) {
    struct json_object *task = element_of(array, i);
    offsets.items[i] = (struct streams_offset){read_text(arena, element_of(task, 0)),
                                               json_object_get_int(element_of(task, 1)),
                                               json_object_get_int64(element_of(task, 2))};
  }
  return offsets;
}

struct streams_internal_topics streams_json_topics(struct arena *arena, struct json_object *object,
                                                   const char *name) {
  struct json_object *array = member_of(object, name);
  struct streams_internal_topics topics;
  STREAMS_LIST(arena, topics, length_of(array));
  for (int32_t i = 0; i < topics.count; i++) {
    struct json_object *topic = element_of(array, i);
    topics.items[i] = (struct streams_internal_topic){
        .name = streams_json_text(arena, topic, "name"),
        .partitions = streams_json_int(topic, "partitions"),
        .replication_factor = (int16_t)streams_json_int(topic, "replication_factor"),
        .configs = read_pairs(arena, member_of(topic, "configs"))};
  }
  return topics;
}

static struct streams_endpoint read_endpoint(struct arena *arena, struct json_object *array) {
  if (array == NULL) return (struct streams_endpoint){0};
  return (struct streams_endpoint){read_text(arena, element_of(array, 0)),
                                   (uint16_t)json_object_get_int(element_of(array, 1))};
}

struct streams_hosts streams_json_hosts(struct arena *arena, struct json_object *object,
                                        const char *name) {
  struct json_object *array = member_of(object, name);
  struct streams_hosts hosts;
  STREAMS_LIST(arena, hosts, length_of(array));
  for (int32_t i = 0; i < hosts.count; i++) {
    struct json_object *host = element_of(array, i);
    hosts.items[i] = (struct streams_host){read_endpoint(arena, member_of(host, "endpoint")),
                                           streams_json_partitions(arena, host, "active"),
                                           streams_json_partitions(arena, host, "standby")};
  }
  return hosts;
}

/* Reads internal topics with the partition counts of `counts`, if that is not NULL. */
static struct streams_internal_topics read_resolved_topics(struct arena *arena,
                                                           struct json_object *subtopology,
                                                           const char *name,
                                                           struct json_object *counts) {
  struct streams_internal_topics topics = streams_json_topics(arena, subtopology, name);
  for (int32_t i = 0; counts && i < topics.count; i++) {
    topics.items[i].partitions = streams_json_int(counts, (const char *)topics.items[i].name.data);
  }
  return topics;
}

static void read_member(struct arena *arena, struct json_object *object,
                        struct streams_member_view *member) {
  *member = (struct streams_member_view){
      .id = streams_json_text(arena, object, "id"),
      .instance_id = streams_json_text(arena, object, "instance_id"),
      .client_id = streams_json_text(arena, object, "client_id"),
      .client_host = streams_json_text(arena, object, "client_host"),
      .epoch = streams_json_int(object, "epoch"),
      .topology_epoch = streams_json_int(object, "topology_epoch"),
      .details = {.rack_id = streams_json_text(arena, object, "rack_id"),
                  .process_id = streams_json_text(arena, object, "process_id"),
                  .endpoint = read_endpoint(arena, member_of(object, "endpoint")),
                  .client_tags = read_pairs(arena, member_of(object, "client_tags")),
                  .task_offsets = read_offsets(arena, member_of(object, "task_offsets")),
                  .task_end_offsets = read_offsets(arena, member_of(object, "task_end_offsets"))},
      .assigned = {streams_json_partitions(arena, object, "active"),
                   streams_json_partitions(arena, object, "standby")},
      .target = {streams_json_partitions(arena, object, "target_active"),
                 streams_json_partitions(arena, object, "target_standby")}};
}

void streams_json_read_group(struct arena *arena, struct json_object *description,
                             struct streams_group_view *group) {
  struct json_object *subtopologies = member_of(description, "subtopologies");
  struct json_object *counts = member_of(description, "partition_counts");
  struct json_object *members = member_of(description, "members");
  group->epoch = streams_json_int(description, "epoch");
  group->assignment_epoch = streams_json_int(description, "assignment_epoch");
  group->assignor = streams_json_text(arena, description, "assignor");
  group->topology.epoch = streams_json_int(description, "topology_epoch");
  STREAMS_LIST(arena, group->topology, length_of(subtopologies));
  for (int32_t i = 0; i < group->topology.count; i++) {
    struct json_object *subtopology = element_of(subtopologies, i);
    group->topology.items[i] = (struct streams_subtopology){
        .id = streams_json_text(arena, subtopology, "id"),
        .sources = read_names(arena, member_of(subtopology, "sources")),
        .sinks = read_names(arena, member_of(subtopology, "sinks")),
        .repartitions = read_resolved_topics(arena, subtopology, "repartitions", counts),
        .changelogs = read_resolved_topics(arena, subtopology, "changelogs", counts)};
  }
  STREAMS_LIST(arena, group->members, length_of(members));
  for (int32_t i = 0; i < group->members.count; i++) {
    read_member(arena, element_of(members, i), &group->members.items[i]);
  }
}
