#include "admin/cluster_status.h"

#include "db/control.h"
#include "net/endpoint.h"
#include "server/rows.h"

static CONTROL_STATEMENT(
    cluster_state,
    .base.sql = "SELECT wal_position, leader, " STORAGE_STATUS_COLUMNS
                " FROM pgcursus_internal.cluster_state(), pgcursus_internal.storage_status()",
    .is_read_only = true);
enum cluster_state_column { CLUSTER_WAL_POSITION, CLUSTER_LEADER, CLUSTER_STORAGE };

static CONTROL_STATEMENT(cluster_partitions,
                         .base.sql =
                             "SELECT topic, partition, leader_epoch, preferred_broker, end_offset"
                             " FROM pgcursus_internal.cluster_partitions()",
                         .is_read_only = true);
enum cluster_partition_column {
  CLUSTER_PARTITION_TOPIC,
  CLUSTER_PARTITION_NUMBER,
  CLUSTER_PARTITION_LEADER_EPOCH,
  CLUSTER_PARTITION_PREFERRED_BROKER,
  CLUSTER_PARTITION_END_OFFSET,
};

static CONTROL_STATEMENT(elect_leader,
                         .base.sql =
                             "SELECT previous_leader, leader, leader_epoch, changed"
                             " FROM pgcursus_internal.elect_leader($1,$2,$3,$4,$5)",
                         .base.types = {DB_TEXT, DB_INT4, DB_TEXT, DB_TEXT, DB_INT8},
                         .audit = {"elect_leader", "topic", 1});
enum election_column {
  ELECTION_PREVIOUS_LEADER,
  ELECTION_LEADER,
  ELECTION_LEADER_EPOCH,
  ELECTION_CHANGED,
};

void cluster_status_read_progress(struct request *request, request_callback on_done) {
  request_query(request, &cluster_state, NULL, on_done);
}

struct cluster_progress cluster_status_progress(const struct control_result *result) {
  return (struct cluster_progress){db_get_int8(result->rows, 0, CLUSTER_WAL_POSITION),
                                   db_get_bytes(result->rows, 0, CLUSTER_LEADER),
                                   storage_status_read(result->rows, CLUSTER_STORAGE)};
}

void cluster_status_read_brokers(struct request *request, request_callback on_done) {
  request_query(request, &broker_registry_query,
                DB_VALUES(db_text(slice_text(request->endpoint->name))), on_done);
}

struct registration_list cluster_status_brokers(struct request *request,
                                                const struct control_result *result) {
  return registration_list_read(result->rows, &request->arena);
}

void cluster_status_read_partitions(struct request *request, request_callback on_done) {
  request_query(request, &cluster_partitions, NULL, on_done);
}

struct cluster_partition_list cluster_status_partitions(struct request *request,
                                                        const struct control_result *result) {
  const PGresult *rows = result->rows;
  struct cluster_partition_list list;
  if (!ROWS_ALLOCATE(request, list, rows)) return list;
  for (int row = 0; row < PQntuples(rows); row++) {
    list.items[row] = (struct cluster_partition){
        .topic = db_get_bytes(rows, row, CLUSTER_PARTITION_TOPIC),
        .partition = db_get_int4(rows, row, CLUSTER_PARTITION_NUMBER),
        .leader_epoch = db_get_int8(rows, row, CLUSTER_PARTITION_LEADER_EPOCH),
        .end_offset = db_get_int8(rows, row, CLUSTER_PARTITION_END_OFFSET),
        .preferred_broker = db_get_bytes(rows, row, CLUSTER_PARTITION_PREFERRED_BROKER)};
  }
  return list;
}

void cluster_status_elect_leader(struct request *request, struct slice topic, int64_t partition,
                                 struct slice broker, const char *current_leader,
                                 int64_t leader_epoch, request_callback on_done) {
  request_query(request, &elect_leader,
                DB_VALUES(db_text(topic), db_number(partition), db_text(broker),
                          db_text(slice_text(current_leader)), db_number(leader_epoch)),
                on_done);
}

struct partition_election cluster_status_election(const struct control_result *result) {
  const PGresult *rows = result->rows;
  return (struct partition_election){
      .previous_leader = db_get_bytes(rows, 0, ELECTION_PREVIOUS_LEADER),
      .leader = db_get_bytes(rows, 0, ELECTION_LEADER),
      .leader_epoch = db_get_int8(rows, 0, ELECTION_LEADER_EPOCH),
      .changed = db_get_bool(rows, 0, ELECTION_CHANGED)};
}

static CONTROL_STATEMENT(
    metadata_position,
    .base.sql = "SELECT epoch, wal_bytes FROM pgcursus_internal.metadata_position()",
    .is_read_only = true);
enum metadata_position_column { POSITION_EPOCH, POSITION_WAL_BYTES };

void cluster_status_read_position(struct request *request, request_callback on_done) {
  request_query(request, &metadata_position, NULL, on_done);
}

struct cluster_position cluster_status_position(const struct control_result *result) {
  return (struct cluster_position){.epoch = db_get_int4(result->rows, 0, POSITION_EPOCH),
                                   .wal_bytes = db_get_int8(result->rows, 0, POSITION_WAL_BYTES)};
}
