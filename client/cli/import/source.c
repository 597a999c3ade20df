/* Connections to the source, and its metadata. See source.h. */
#include "import/source.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "base/secret.h"

/* Topics per DescribeConfigs request. */
#define CONFIGS_BATCH 200u

struct property {
  const char *name, *value;
};

/* The user's properties may override these. The queue limits bound the memory of a read. */
static const struct property default_properties[] = {
    {"client.id", "pgcursus-import"},
    {"check.crcs", "true"},
    {"fetch.wait.max.ms", "50"},
    {"fetch.max.bytes", "8388608"},
    {"queued.min.messages", "300000"},
    {"queued.max.messages.kbytes", "65536"},
    {NULL, NULL},
};

/* Correctness depends on these. */
static const struct property fixed_properties[] = {
    {"enable.auto.commit", "false"},  {"enable.auto.offset.store", "false"},
    {"auto.offset.reset", "error"},   {"allow.auto.create.topics", "false"},
    {"enable.partition.eof", "true"}, {NULL, NULL},
};

/* ---- connections ----------------------------------------------------------------------------- */

static void on_log(const rd_kafka_t *client, int level, const char *facility, const char *text) {
  (void)client;
  (void)level;
  if (!cli_is_verbose) return;
  char *masked = secret_mask(text);
  fprintf(stderr, "librdkafka: %s: %s\n", facility, masked);
  free(masked);
}

/* Runs in rd_kafka_poll(). */
static void on_error(rd_kafka_t *client, int error, const char *reason, void *opaque) {
  struct source *source = opaque;
  (void)client;
  if (error == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN) return; /* follows the error with the cause */
  snprintf(source->last_error, sizeof source->last_error, "%s", reason);
}

int source_report(struct source *source, const char *action, const char *reason) {
  rd_kafka_poll(source->admin, 0);
  rd_kafka_poll(source->consumer, 0);
  int status =
      cli_error("cannot %s at the source: %s%s%s", action, reason,
                *source->last_error ? ". Last connection error: " : "", source->last_error);
  *source->last_error = '\0';
  return status;
}

static bool set_property(rd_kafka_conf_t *conf, const char *name, const char *value) {
  char problem[512];
  if (rd_kafka_conf_set(conf, name, value, problem, sizeof problem) == RD_KAFKA_CONF_OK)
    return true;
  (void)cli_error("invalid source property \"%s\": %s", name, problem);
  return false;
}

static bool set_properties(rd_kafka_conf_t *conf, const struct property *properties) {
  for (; properties->name; properties++) {
    if (!set_property(conf, properties->name, properties->value)) return false;
  }
  return true;
}

static rd_kafka_t *open_client(struct source *source, const char *brokers,
                               struct json_object *properties, const char *isolation) {
  rd_kafka_conf_t *conf = rd_kafka_conf_new();
  rd_kafka_conf_set_log_cb(conf, on_log);
  rd_kafka_conf_set_error_cb(conf, on_error);
  rd_kafka_conf_set_opaque(conf, source);
  bool is_valid = set_properties(conf, default_properties);
  json_object_object_foreach(properties, name, value) {
    if (strcmp(name, "group.id") == 0) continue;
    is_valid = is_valid && set_property(conf, name, json_object_get_string(value));
  }
  is_valid = is_valid && set_properties(conf, fixed_properties) &&
             set_property(conf, "bootstrap.servers", brokers) &&
             set_property(conf, "isolation.level", isolation);
  char problem[512];
  rd_kafka_t *client =
      is_valid ? rd_kafka_new(RD_KAFKA_CONSUMER, conf, problem, sizeof problem) : NULL;
  if (client) return client;
  if (is_valid) (void)cli_error("invalid source properties: %s", problem);
  rd_kafka_conf_destroy(conf);
  return NULL;
}

int source_open(struct source *source, const char *brokers, struct json_object *properties,
                int timeout_ms) {
  *source = (struct source){.timeout_ms = timeout_ms};
  source->admin = open_client(source, brokers, properties, "read_uncommitted");
  if (source->admin) source->consumer = open_client(source, brokers, properties, "read_committed");
  if (!source->consumer) return EXIT_UNUSABLE;
  const struct rd_kafka_metadata *metadata;
  rd_kafka_resp_err_t error = rd_kafka_metadata(source->admin, 0, NULL, &metadata, timeout_ms);
  if (error) return source_report(source, "reach a broker", rd_kafka_err2str(error));
  rd_kafka_metadata_destroy(metadata);
  char *cluster_id = rd_kafka_clusterid(source->admin, timeout_ms);
  snprintf(source->cluster_id, sizeof source->cluster_id, "%s", cluster_id ? cluster_id : "");
  rd_kafka_mem_free(source->admin, cluster_id);
  return EXIT_DONE;
}

void source_close(struct source *source) {
  if (source->consumer) rd_kafka_destroy(source->consumer);
  if (source->admin) rd_kafka_destroy(source->admin);
}

int source_list_offsets(struct source *source, enum source_bound bound,
                        rd_kafka_topic_partition_list_t *partitions) {
  if (partitions->cnt == 0) return EXIT_DONE;
  /* These constants are also the special timestamps of ListOffsets. */
  for (int i = 0; i < partitions->cnt; i++) {
    partitions->elems[i].offset =
        bound == SOURCE_LOG_START ? RD_KAFKA_OFFSET_BEGINNING : RD_KAFKA_OFFSET_END;
  }
  rd_kafka_t *client = bound == SOURCE_LAST_STABLE ? source->consumer : source->admin;
  rd_kafka_poll(client, 0);
  rd_kafka_resp_err_t error = rd_kafka_offsets_for_times(client, partitions, source->timeout_ms);
  if (error) return source_report(source, "list offsets", rd_kafka_err2str(error));
  for (int i = 0; i < partitions->cnt; i++) {
    const rd_kafka_topic_partition_t *each = &partitions->elems[i];
    if (each->err || each->offset < 0) {
      return cli_error("cannot list the offsets of partition %d of topic \"%s\" at the source: %s",
                       each->partition, each->topic,
                       each->err ? rd_kafka_err2str(each->err) : "it has no leader");
    }
  }
  return EXIT_DONE;
}

/* ---- admin requests -------------------------------------------------------------------------- */

struct admin_call {
  rd_kafka_AdminOptions_t *options;
  rd_kafka_queue_t *queue;
};

static struct admin_call admin_begin(struct source *source) {
  struct admin_call call = {rd_kafka_AdminOptions_new(source->admin, RD_KAFKA_ADMIN_OP_ANY),
                            rd_kafka_queue_new(source->admin)};
  rd_kafka_AdminOptions_set_request_timeout(call.options, source->timeout_ms, NULL, 0);
  return call;
}

/* Waits for the result, which the caller destroys. librdkafka delivers one on a timeout too. */
static rd_kafka_event_t *admin_finish(struct admin_call call) {
  rd_kafka_event_t *event = NULL;
  while (!event) event = rd_kafka_queue_poll(call.queue, -1);
  rd_kafka_AdminOptions_destroy(call.options);
  rd_kafka_queue_destroy(call.queue);
  return event;
}

static int admin_status(struct source *source, rd_kafka_event_t *event, const char *action) {
  if (!rd_kafka_event_error(event)) return EXIT_DONE;
  return source_report(source, action, rd_kafka_event_error_string(event));
}

static void add_text(struct json_object *object, const char *name, const char *text) {
  json_object_object_add(object, name, json_object_new_string(text));
}

static int add_configs(const rd_kafka_ConfigResource_t *resource, struct json_object *configs) {
  const char *topic = rd_kafka_ConfigResource_name(resource);
  if (rd_kafka_ConfigResource_error(resource)) {
    return cli_error("cannot describe the configs of topic \"%s\" at the source: %s", topic,
                     rd_kafka_err2str(rd_kafka_ConfigResource_error(resource)));
  }
  struct json_object *own = json_object_new_object();
  json_object_object_add(configs, topic, own);
  size_t count;
  const rd_kafka_ConfigEntry_t **entries = rd_kafka_ConfigResource_configs(resource, &count);
  for (size_t i = 0; i < count; i++) {
    if (!rd_kafka_ConfigEntry_value(entries[i])) continue;
    rd_kafka_ConfigSource_t origin = rd_kafka_ConfigEntry_source(entries[i]);
    struct json_object *config = json_object_new_object();
    add_text(config, "value", rd_kafka_ConfigEntry_value(entries[i]));
    add_text(config, "origin",
             origin == RD_KAFKA_CONFIG_SOURCE_DYNAMIC_TOPIC_CONFIG ? "topic"
             : origin == RD_KAFKA_CONFIG_SOURCE_DEFAULT_CONFIG     ? "default"
                                                                   : "broker");
    json_object_object_add(own, rd_kafka_ConfigEntry_name(entries[i]), config);
  }
  return EXIT_DONE;
}

int source_describe_configs(struct source *source, struct json_object *topics,
                            struct json_object *configs) {
  int status = EXIT_DONE;
  for (size_t next = 0; next < json_object_array_length(topics) && status == EXIT_DONE;) {
    rd_kafka_ConfigResource_t *wanted[CONFIGS_BATCH];
    size_t count = 0;
    while (count < CONFIGS_BATCH && next < json_object_array_length(topics)) {
      const char *name = json_object_get_string(json_object_array_get_idx(topics, next++));
      wanted[count++] = rd_kafka_ConfigResource_new(RD_KAFKA_RESOURCE_TOPIC, name);
    }
    struct admin_call call = admin_begin(source);
    rd_kafka_DescribeConfigs(source->admin, wanted, count, call.options, call.queue);
    rd_kafka_event_t *event = admin_finish(call);
    rd_kafka_ConfigResource_destroy_array(wanted, count);
    status = admin_status(source, event, "describe topic configs");
    const rd_kafka_ConfigResource_t **found =
        status == EXIT_DONE ? rd_kafka_DescribeConfigs_result_resources(event, &count) : NULL;
    for (size_t i = 0; i < count && status == EXIT_DONE; i++)
      status = add_configs(found[i], configs);
    rd_kafka_event_destroy(event);
  }
  return status;
}

/* rd_kafka_ListConsumerGroups() omits groups of other protocol types, such as streams groups
 * (KIP-1071). This older function lists them, but can miss a broker's error, and has no state for
 * them. */
static int add_other_groups(struct source *source, struct json_object *groups) {
  const struct rd_kafka_group_list *list = NULL;
  rd_kafka_resp_err_t error = rd_kafka_list_groups(source->admin, NULL, &list, source->timeout_ms);
  for (int i = 0; !error && i < list->group_cnt; i++) {
    const char *name = list->groups[i].group;
    if (json_object_object_get_ex(groups, name, NULL)) continue;
    json_object_object_add(groups, name, json_object_new_boolean(false));
  }
  if (list) rd_kafka_group_list_destroy(list);
  return error ? source_report(source, "list groups", rd_kafka_err2str(error)) : EXIT_DONE;
}

int source_list_groups(struct source *source, struct json_object *groups) {
  struct admin_call call = admin_begin(source);
  rd_kafka_ListConsumerGroups(source->admin, call.options, call.queue);
  rd_kafka_event_t *event = admin_finish(call);
  int status = admin_status(source, event, "list groups");
  if (status == EXIT_DONE) {
    size_t count;
    const rd_kafka_error_t **errors = rd_kafka_ListConsumerGroups_result_errors(event, &count);
    if (count) status = source_report(source, "list groups", rd_kafka_error_string(errors[0]));
    const rd_kafka_ConsumerGroupListing_t **found =
        rd_kafka_ListConsumerGroups_result_valid(event, &count);
    for (size_t i = 0; i < count; i++) {
      bool is_active =
          rd_kafka_ConsumerGroupListing_state(found[i]) == RD_KAFKA_CONSUMER_GROUP_STATE_STABLE;
      json_object_object_add(groups, rd_kafka_ConsumerGroupListing_group_id(found[i]),
                             json_object_new_boolean(is_active));
    }
  }
  rd_kafka_event_destroy(event);
  return status == EXIT_DONE ? add_other_groups(source, groups) : status;
}

static rd_kafka_resp_err_t add_offsets(const rd_kafka_group_result_t *result,
                                       struct json_object *offsets) {
  const rd_kafka_error_t *error = rd_kafka_group_result_error(result);
  if (error) return rd_kafka_error_code(error);
  const rd_kafka_topic_partition_list_t *partitions = rd_kafka_group_result_partitions(result);
  for (int i = 0; partitions && i < partitions->cnt; i++) {
    const rd_kafka_topic_partition_t *each = &partitions->elems[i];
    if (each->err) return each->err;
    if (each->offset < 0) continue;
    const char *metadata = each->metadata ? each->metadata : "";
    struct json_object *offset = json_object_new_object();
    add_text(offset, "topic", each->topic);
    json_object_object_add(offset, "partition", json_object_new_int(each->partition));
    json_object_object_add(offset, "next_offset", json_object_new_int64(each->offset));
    json_object_object_add(
        offset, "metadata",
        json_object_new_string_len(metadata, (int)strnlen(metadata, each->metadata_size)));
    json_object_array_add(offsets, offset);
  }
  return RD_KAFKA_RESP_ERR_NO_ERROR;
}

int source_list_group_offsets(struct source *source, const char *group,
                              struct json_object *offsets) {
  rd_kafka_ListConsumerGroupOffsets_t *wanted = rd_kafka_ListConsumerGroupOffsets_new(group, NULL);
  struct admin_call call = admin_begin(source);
  rd_kafka_ListConsumerGroupOffsets(source->admin, &wanted, 1, call.options, call.queue);
  rd_kafka_event_t *event = admin_finish(call);
  rd_kafka_ListConsumerGroupOffsets_destroy(wanted);
  rd_kafka_resp_err_t error = rd_kafka_event_error(event);
  size_t count = 0;
  const rd_kafka_group_result_t **found =
      error ? NULL : rd_kafka_ListConsumerGroupOffsets_result_groups(event, &count);
  if (count) error = add_offsets(found[0], offsets);
  rd_kafka_event_destroy(event);
  if (!error || error == RD_KAFKA_RESP_ERR_GROUP_ID_NOT_FOUND) return EXIT_DONE; /* a share group */
  return cli_error("cannot fetch the offsets of group \"%s\" at the source: %s", group,
                   rd_kafka_err2str(error));
}

static void add_lower(struct json_object *object, const char *name, const char *text) {
  char *lower = memory_copy_text(text);
  for (char *at = lower; *at; at++) *at = (char)tolower((unsigned char)*at);
  add_text(object, name, lower);
  free(lower);
}

static struct json_object *acl_entry(const rd_kafka_AclBinding_t *acl) {
  struct json_object *entry = json_object_new_object();
  rd_kafka_ResourceType_t type = rd_kafka_AclBinding_restype(acl);
  /* In an ACL, the code of a broker means the cluster. */
  add_lower(entry, "resource_type",
            type == RD_KAFKA_RESOURCE_BROKER ? "cluster" : rd_kafka_ResourceType_name(type));
  add_text(entry, "resource_name", rd_kafka_AclBinding_name(acl));
  add_lower(entry, "pattern_type",
            rd_kafka_ResourcePatternType_name(rd_kafka_AclBinding_resource_pattern_type(acl)));
  add_text(entry, "principal", rd_kafka_AclBinding_principal(acl));
  add_text(entry, "host", rd_kafka_AclBinding_host(acl));
  add_lower(entry, "operation", rd_kafka_AclOperation_name(rd_kafka_AclBinding_operation(acl)));
  add_lower(entry, "permission",
            rd_kafka_AclPermissionType_name(rd_kafka_AclBinding_permission_type(acl)));
  return entry;
}

int source_describe_broker(struct source *source, struct json_object *configs) {
  const struct rd_kafka_metadata *metadata;
  rd_kafka_resp_err_t error =
      rd_kafka_metadata(source->admin, 0, NULL, &metadata, source->timeout_ms);
  if (error) return source_report(source, "reach a broker", rd_kafka_err2str(error));
  char id[16];
  snprintf(id, sizeof id, "%d", metadata->broker_cnt > 0 ? metadata->brokers[0].id : 0);
  rd_kafka_metadata_destroy(metadata);

  rd_kafka_ConfigResource_t *broker = rd_kafka_ConfigResource_new(RD_KAFKA_RESOURCE_BROKER, id);
  struct admin_call call = admin_begin(source);
  rd_kafka_DescribeConfigs(source->admin, &broker, 1, call.options, call.queue);
  rd_kafka_event_t *event = admin_finish(call);
  rd_kafka_ConfigResource_destroy(broker);
  int status = admin_status(source, event, "describe broker configs");
  size_t count = 0;
  const rd_kafka_ConfigResource_t **found =
      status == EXIT_DONE ? rd_kafka_DescribeConfigs_result_resources(event, &count) : NULL;
  if (count == 1 && !rd_kafka_ConfigResource_error(found[0])) {
    const rd_kafka_ConfigEntry_t **entries = rd_kafka_ConfigResource_configs(found[0], &count);
    for (size_t i = 0; i < count; i++) {
      const char *value = rd_kafka_ConfigEntry_value(entries[i]);
      json_object_object_add(configs, rd_kafka_ConfigEntry_name(entries[i]),
                             value ? json_object_new_string(value) : NULL);
    }
  }
  rd_kafka_event_destroy(event);
  return status;
}

/* librdkafka 2.0 drops the error of DescribeAcls, so this reads a broker's config instead. A server
 * without that config is judged by whether the import connects anonymously. */
int source_may_have_authorizer(struct source *source, bool *may_have) {
  struct json_object *configs = json_object_new_object(), *name;
  int status = source_describe_broker(source, configs);
  if (json_object_object_get_ex(configs, "authorizer.class.name", &name)) {
    *may_have = name == NULL || *json_object_get_string(name) != '\0';
  } else {
    char protocol[32] = "";
    size_t size = sizeof protocol;
    rd_kafka_conf_get(rd_kafka_conf(source->admin), "security.protocol", protocol, &size);
    *may_have = json_object_object_length(configs) == 0 || strcmp(protocol, "plaintext") != 0;
  }
  json_object_put(configs);
  return status;
}

int source_list_acls(struct source *source, struct json_object *entries, const char **denial) {
  rd_kafka_AclBindingFilter_t *all = rd_kafka_AclBindingFilter_new(
      RD_KAFKA_RESOURCE_ANY, NULL, RD_KAFKA_RESOURCE_PATTERN_ANY, NULL, NULL,
      RD_KAFKA_ACL_OPERATION_ANY, RD_KAFKA_ACL_PERMISSION_TYPE_ANY, NULL, 0);
  struct admin_call call = admin_begin(source);
  rd_kafka_DescribeAcls(source->admin, all, call.options, call.queue);
  rd_kafka_event_t *event = admin_finish(call);
  rd_kafka_AclBinding_destroy(all);
  rd_kafka_resp_err_t error = rd_kafka_event_error(event);
  bool is_denied = error == RD_KAFKA_RESP_ERR_SECURITY_DISABLED ||
                   error == RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED ||
                   error == RD_KAFKA_RESP_ERR__UNSUPPORTED_FEATURE;
  *denial = is_denied ? rd_kafka_err2str(error) : NULL;
  int status = is_denied ? EXIT_DONE : admin_status(source, event, "list ACLs");
  size_t count = 0;
  const rd_kafka_AclBinding_t **found =
      error ? NULL : rd_kafka_DescribeAcls_result_acls(event, &count);
  for (size_t i = 0; i < count; i++) json_object_array_add(entries, acl_entry(found[i]));
  rd_kafka_event_destroy(event);
  return status;
}
