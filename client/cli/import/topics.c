/* The import's topics: selecting and creating them, their offsets, and the cut-over. See
 * import.h. */
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "import/import.h"

/* ---- the list of topics ---------------------------------------------------------------------- */

static int compare_topics(const void *left, const void *right) {
  return strcmp(((const struct import_topic *)left)->name,
                ((const struct import_topic *)right)->name);
}

static int compare_name(const void *name, const void *topic) {
  return strcmp(name, ((const struct import_topic *)topic)->name);
}

struct import_topic *import_find_topic(const struct import *import, const char *name) {
  if (import->topic_count == 0) return NULL;
  return bsearch(name, import->topics, import->topic_count, sizeof *import->topics, compare_name);
}

void import_free_topics(struct import *import) {
  for (size_t i = 0; i < import->topic_count; i++) {
    free(import->topics[i].name);
    free(import->topics[i].partitions);
  }
  free(import->topics);
  import->topics = NULL;
  import->topic_count = import->partition_count = 0;
}

/* These hold the source's own state, which is imported through its APIs if at all. */
static bool is_internal(const char *name) {
  return strcmp(name, "__consumer_offsets") == 0 || strcmp(name, "__transaction_state") == 0 ||
         strcmp(name, "__share_group_state") == 0;
}

static void replace_topics(struct import *import, struct import_topic *topics, size_t count) {
  qsort(topics, count, sizeof *topics, compare_topics);
  for (size_t i = 0; i < count; i++) {
    const struct import_topic *known = import_find_topic(import, topics[i].name);
    topics[i].records = known ? known->records : 0;
    topics[i].bytes = known ? known->bytes : 0;
  }
  import_free_topics(import);
  import->topics = topics;
  import->topic_count = count;
  for (struct import_topic *topic = topics; topic < topics + count; topic++) {
    topic->partitions =
        memory_allocate_zeroed((size_t)topic->partition_count, sizeof *topic->partitions);
    for (int32_t p = 0; p < topic->partition_count; p++) {
      topic->partitions[p] =
          (struct import_partition){.topic = topic, .number = p, .last_offset = -1};
    }
    import->partition_count += (size_t)topic->partition_count;
  }
}

int import_list_topics(struct import *import) {
  struct source *source = &import->source;
  const struct rd_kafka_metadata *metadata;
  rd_kafka_resp_err_t error =
      rd_kafka_metadata(source->admin, 1, NULL, &metadata, source->timeout_ms);
  if (error) return source_report(source, "list topics", rd_kafka_err2str(error));
  struct import_topic *topics =
      memory_allocate_zeroed((size_t)metadata->topic_cnt + 1, sizeof *topics);
  size_t count = 0;
  int status = EXIT_DONE;
  for (int i = 0; i < metadata->topic_cnt && status == EXIT_DONE; i++) {
    const struct rd_kafka_metadata_topic *each = &metadata->topics[i];
    if (is_internal(each->topic) || !import_selects(&import->topic_selection, each->topic))
      continue;
    if (each->err || each->partition_cnt < 1) {
      status = cli_error("cannot describe topic \"%s\" at the source: %s", each->topic,
                         rd_kafka_err2str(each->err));
    } else {
      int replicas = each->partitions[0].replica_cnt;
      topics[count++] = (struct import_topic){.name = memory_copy_text(each->topic),
                                              .partition_count = each->partition_cnt,
                                              .replication_factor = replicas ? replicas : 1};
    }
  }
  rd_kafka_metadata_destroy(metadata);
  replace_topics(import, topics, count);
  return status;
}

/* ---- offsets --------------------------------------------------------------------------------- */

static int64_t number_at(const PGresult *rows, int row, const char *column) {
  return strtoll(PQgetvalue(rows, row, PQfnumber(rows, column)), NULL, 10);
}

static bool flag_at(const PGresult *rows, int row, const char *column) {
  return *PQgetvalue(rows, row, PQfnumber(rows, column)) == 't';
}

int import_load_positions(struct import *import, struct import_topic *topic) {
  PGresult *rows;
  int status =
      import_query(import, &rows,
                   "SELECT *, greatest((pgcursus_internal.record_rules(log_id)).codec, 0) AS codec"
                   "  FROM pgcursus_internal.import_positions($1, $2)",
                   IMPORT_VALUES(topic->name, import->source.cluster_id));
  if (status != EXIT_DONE) return status;
  bool exists = PQntuples(rows) > 0;
  topic->log_id = exists ? number_at(rows, 0, "log_id") : 0;
  topic->is_importing = exists && flag_at(rows, 0, "is_importing");
  topic->is_compacted = exists && flag_at(rows, 0, "is_compacted");
  topic->is_packed = exists && flag_at(rows, 0, "is_packed");
  topic->codec = exists ? (enum compression)number_at(rows, 0, "codec") : COMPRESSION_NONE;
  for (int p = 0; p < PQntuples(rows) && p < topic->partition_count; p++) {
    struct import_partition *partition = &topic->partitions[p];
    partition->earliest_offset = number_at(rows, p, "earliest_offset");
    partition->end_offset = number_at(rows, p, "end_offset");
    partition->known_start = number_at(rows, p, "source_start");
    partition->last_offset = number_at(rows, p, "last_offset");
    partition->last_digest = number_at(rows, p, "last_digest");
    partition->cleaned_offset = number_at(rows, p, "cleaned_offset");
    partition->expired_before = number_at(rows, p, "expired_before");
  }
  PQclear(rows);
  return EXIT_DONE;
}

int import_load_all_positions(struct import *import) {
  int status = EXIT_DONE;
  for (size_t i = 0; i < import->topic_count && status == EXIT_DONE; i++) {
    status = import_load_positions(import, &import->topics[i]);
  }
  return status;
}

bool import_is_cut_over(const struct import *import) {
  for (size_t i = 0; i < import->topic_count; i++) {
    if (import->topics[i].is_importing || import->topics[i].log_id == 0) return false;
  }
  return import->topic_count > 0;
}

/* Stores the source's log start offsets in `source_start`, or another bound in `source_end`. */
static int load_bound(struct import *import, enum source_bound bound) {
  rd_kafka_topic_partition_list_t *list =
      rd_kafka_topic_partition_list_new((int)import->partition_count);
  for (size_t i = 0; i < import->topic_count; i++) {
    for (int32_t p = 0; p < import->topics[i].partition_count; p++) {
      rd_kafka_topic_partition_list_add(list, import->topics[i].name, p);
    }
  }
  int status = source_list_offsets(&import->source, bound, list);
  for (int i = 0; i < list->cnt && status == EXIT_DONE; i++) {
    const rd_kafka_topic_partition_t *found = &list->elems[i];
    struct import_partition *partition =
        &import_find_topic(import, found->topic)->partitions[found->partition];
    *(bound == SOURCE_LOG_START ? &partition->source_start : &partition->source_end) =
        found->offset;
  }
  rd_kafka_topic_partition_list_destroy(list);
  return status;
}

int import_load_source_offsets(struct import *import) {
  int status = load_bound(import, SOURCE_LOG_START);
  return status == EXIT_DONE ? load_bound(import, SOURCE_LAST_STABLE) : status;
}

/* ---- creating topics ------------------------------------------------------------------------- */

static int copy_topic(struct import *import, struct import_topic *topic,
                      struct json_object *configs) {
  PGresult *dropped;
  int status = import_query(
      import, &dropped,
      "SELECT key, value FROM jsonb_each_text(pgcursus_internal.import_topic($1,$2,$3,$4,$5,$6))",
      IMPORT_VALUES(topic->name, import->source.cluster_id, IMPORT_NUMBER(topic->partition_count),
                    IMPORT_NUMBER(topic->replication_factor), json_object_to_json_string(configs),
                    import->options.packed ? "true" : "false"));
  if (status != EXIT_DONE) return status;
  for (int row = 0; row < PQntuples(dropped); row++) {
    import_report_once(import, true, "config %s of topic \"%s\" is dropped: %s",
                       PQgetvalue(dropped, row, 0), topic->name, PQgetvalue(dropped, row, 1));
  }
  PQclear(dropped);
  return import_load_positions(import, topic);
}

/* Applies --min-in-sync-replicas to the configs of all topics, and checks that the database meets
 * the result. */
static int check_minimums(struct import *import, struct json_object *configs) {
  int64_t limit = import->options.min_in_sync_replicas;
  for (size_t i = 0; i < import->topic_count && limit > 0; i++) {
    struct json_object *minimum = json_object_object_get(
        json_object_object_get(configs, import->topics[i].name), "min.insync.replicas");
    if (json_object_get_int64(json_object_object_get(minimum, "value")) > limit) {
      json_object_object_add(minimum, "value", json_object_new_string(IMPORT_NUMBER(limit)));
    }
  }
  return import_query(import, NULL, "SELECT pgcursus_internal.check_import_minimums($1)",
                      IMPORT_VALUES(json_object_to_json_string(configs)));
}

int import_copy_topics(struct import *import) {
  struct json_object *names = json_object_new_array(), *configs = json_object_new_object();
  for (size_t i = 0; i < import->topic_count; i++) {
    json_object_array_add(names, json_object_new_string(import->topics[i].name));
  }
  int status = source_describe_configs(&import->source, names, configs);
  bool is_closed = true;
  if (status == EXIT_DONE) status = source_may_have_authorizer(&import->source, &is_closed);
  if (status == EXIT_DONE) status = check_minimums(import, configs);
  if (status == EXIT_DONE) status = import_begin(import);
  for (size_t i = 0; i < import->topic_count && status == EXIT_DONE; i++) {
    struct import_topic *topic = &import->topics[i];
    bool is_new = topic->log_id == 0;
    status = copy_topic(import, topic, json_object_object_get(configs, topic->name));
    if (status == EXIT_DONE && is_new && is_closed) status = import_close_topic(import, topic);
  }
  json_object_put(names);
  json_object_put(configs);
  return import_end(import, status);
}

/* ---- cut-over -------------------------------------------------------------------------------- */

static const char cut_over_sql[] = "SELECT pgcursus_internal.cut_over_topic($1, $2)";
static const char importing_sql[] =
    "SELECT name FROM pgcursus_internal.topic_definitions WHERE is_importing ORDER BY name";

static int cut_over_topic(struct import *import, const struct import_topic *topic) {
  struct buffer ends = {0};
  for (int32_t p = 0; p < topic->partition_count; p++) {
    buffer_append_format(&ends, "%c%s", p ? ',' : '{',
                         IMPORT_NUMBER(topic->partitions[p].source_end));
  }
  buffer_append(&ends, "}", 2);
  int status =
      import_query(import, NULL, cut_over_sql, IMPORT_VALUES(topic->name, (char *)ends.data));
  buffer_release(&ends);
  return status;
}

int import_cut_over(struct import *import) {
  /* The high watermark includes the records of open transactions. */
  int status = load_bound(import, SOURCE_HIGH_WATERMARK);
  if (status == EXIT_DONE) status = import_begin(import);
  for (size_t i = 0; i < import->topic_count && status == EXIT_DONE; i++) {
    status = cut_over_topic(import, &import->topics[i]);
  }
  PGresult *left = NULL;
  if (status == EXIT_DONE) status = import_query(import, &left, importing_sql, 0, NULL);
  for (int row = 0; row < PQntuples(left); row++) {
    if (!import_selects(&import->topic_selection, PQgetvalue(left, row, 0))) continue;
    import_report_once(import, true,
                       "topic \"%s\" does not exist at the source and stays read-only. Delete it, "
                       "or use --force",
                       PQgetvalue(left, row, 0));
  }
  PQclear(left);
  status = import_end(import, status);
  for (size_t i = 0; i < import->topic_count && status == EXIT_DONE; i++) {
    import->topics[i].is_importing = false;
  }
  return status;
}

int import_force_cut_over(struct import *import) {
  PGresult *names = NULL;
  int status = import_begin(import), count = 0;
  if (status == EXIT_DONE) status = import_query(import, &names, importing_sql, 0, NULL);
  for (int row = 0; row < PQntuples(names) && status == EXIT_DONE; row++) {
    const char *name = PQgetvalue(names, row, 0);
    if (!import_selects(&import->topic_selection, name)) continue;
    status = import_query(import, NULL, cut_over_sql, IMPORT_VALUES(name, NULL));
    count++;
  }
  PQclear(names);
  status = import_end(import, status);
  if (status == EXIT_DONE) cli_notice(import->cli, "topics made writable: %d", count);
  return status;
}
