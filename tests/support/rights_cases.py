"""A valid request for each operation of each Kafka API, CRS2 command, SRWV opcode and HTTP route.

The cases state no rights: test_rights_matrix.py takes those from the broker's table. "{name}" stands for a property of
rights_world.World.
"""

import dataclasses

from credentials import credential
from rights_clients import PASSWORD
from rights_world import SECRET


@dataclasses.dataclass
class Case:
    protocol: str
    name: str
    fields: dict
    operation: str = None  # None: the request's main operation
    also: tuple = ()  # other operations that this content performs
    shows: str = None  # the request succeeds only if its response has this text; lists omit what is denied
    uses: tuple = ()  # objects that the request concerns without naming them
    ends_with: object = None  # the error with which the request ends after it is authorized
    denied_with: object = None  # the error that reports a denied object as missing


CASES = []


def _adder(protocol):
    def add(name, fields=None, **options):
        CASES.append(Case(protocol, name, fields or {}, **options))

    return add


def _http_adder(protocol, prefix=""):
    def add(route, body=None, path=None, **options):
        method, pattern = route.split()
        fields = (body or {}) | {"path": prefix + (path or pattern).replace("{version}", "1")}
        CASES.append(Case(protocol, f"{method} {prefix}{pattern}", fields, **options))

    return add


kafka, crs2, srwv = map(_adder, ("kafka", "crs2", "srwv"))
console, registry, status = _http_adder("console", "/api/v1"), _http_adder("registry"), _http_adder("status")
rest = _http_adder("rest", "/api/v1")

TOPIC, NEW_TOPIC, TOPIC_ID, GROUP = "{topic}", "{new_topic}", "{topic_id}", "{group}"
SHARE_GROUP, TRANSACTIONAL_ID, SUBJECT = "{share_group}", "{transactional_id}", "{subject}"
MEMBER = dict(group_id=GROUP, member_id="{member}")
GENERATION = MEMBER | dict(generation_id="{generation}")
JOIN = dict(group_id=GROUP, session_timeout_ms=600000, rebalance_timeout_ms=600000, protocol_type="test")
JOIN |= dict(protocols=[{"name": "test"}])
PRODUCER = dict(transactional_id=TRANSACTIONAL_ID, producer_id="{producer}", producer_epoch="{epoch}")
OPEN_PRODUCER = PRODUCER | dict(producer_id="{open_producer}")

# ---- Kafka ---------------------------------------------------------------------------------------


def produce(version, topic, transactional_id=None, **header):
    data = topic | {"partition_data": [{"records": dict(records=[("k", "v")], **header)}]}
    return dict(version=version, transactional_id=transactional_id, acks=-1, timeout_ms=600000, topic_data=[data])


kafka("ApiVersions", dict(version=0))
kafka("SaslHandshake", dict(mechanism="PLAIN"))
kafka("SaslAuthenticate", ends_with=34)  # ILLEGAL_SASL_STATE
kafka("DescribeCluster")
kafka("GetTelemetrySubscriptions")
kafka("PushTelemetry", ends_with=42)  # INVALID_REQUEST

# Recent versions name a topic by its ID.
for version, topic in ((9, {"name": TOPIC}), (13, {"topic_id": TOPIC_ID})):
    kafka("Produce", produce(version, topic))
in_transaction = dict(attributes=16, producer_id="{producer}", producer_epoch="{epoch}", base_sequence=0)
kafka("Produce", produce(12, {"name": TOPIC}, TRANSACTIONAL_ID, **in_transaction), operation="produce_in_transaction")
for version, topic in ((12, {"topic": TOPIC}), (18, {"topic_id": TOPIC_ID})):
    topics = [topic | {"partitions": [{"partition_max_bytes": 9999}]}]
    kafka("Fetch", dict(version=version, topics=topics), shows=SECRET)
kafka("ListOffsets", dict(replica_id=-1, topics=[{"name": TOPIC, "partitions": [{"timestamp": -1}]}]))
kafka("OffsetForLeaderEpoch", dict(topics=[{"topic": TOPIC, "partitions": [{}]}]))
kafka("DescribeProducers", dict(topics=[{"name": TOPIC, "partition_indexes": [0]}]))
kafka("Metadata", dict(topics=[{"name": TOPIC}]))
kafka("Metadata", dict(topics=[{"topic_id": TOPIC_ID, "name": None}]))
kafka("Metadata", dict(topics=None), shows=TOPIC)
kafka("Metadata", dict(topics=[{"name": NEW_TOPIC}]), operation="create_topic", also=["describe_topic"])
kafka("CreateTopics", dict(topics=[{"name": NEW_TOPIC, "num_partitions": 1, "replication_factor": -1}]))
kafka("DeleteTopics", dict(topics=[{"name": TOPIC}]))
kafka("DeleteTopics", dict(topics=[{"topic_id": TOPIC_ID}]))
kafka("DeleteRecords", dict(topics=[{"name": TOPIC, "partitions": [{"offset": 1}]}]))
kafka("CreatePartitions", dict(topics=[{"name": TOPIC, "count": 2, "assignments": None}]))
kafka("DescribeTopicPartitions", dict(topics=[{"name": TOPIC}]))
kafka("DescribeTopicPartitions", dict(topics=[]), shows=TOPIC)
kafka("AlterPartitionReassignments", dict(topics=[{"name": TOPIC, "partitions": [{"replicas": [1000001]}]}]))
kafka("ListPartitionReassignments")
kafka("ElectLeaders", dict(topic_partitions=[{"topic": TOPIC, "partitions": [0]}]), ends_with=84)  # not needed
kafka("AlterReplicaLogDirs", dict(dirs=[{"path": "/postgresql", "topics": [{"name": TOPIC, "partitions": [0]}]}]))
kafka("DescribeQuorum", dict(topics=[{"topic_name": "__cluster_metadata", "partitions": [{}]}]))
kafka("ListConfigResources")
for kind, number, name, config, error in (
    ("topic", 2, TOPIC, {"name": "retention.ms", "value": "86400000"}, None),
    ("group", 32, SHARE_GROUP, {"name": "share.auto.offset.reset", "value": "earliest"}, None),
    ("cluster", 4, "", {"name": "log.retention.ms", "value": "1"}, 42),  # INVALID_REQUEST: they are read-only
):
    resource = {"resource_type": number, "resource_name": name}
    kafka("DescribeConfigs", dict(resources=[resource]), operation=f"describe_{kind}_configs")
    for api in ("AlterConfigs", "IncrementalAlterConfigs"):
        resources = [resource | {"configs": [config]}]
        kafka(api, dict(resources=resources), operation=f"alter_{kind}_configs", ends_with=error)

for version, topic in ((9, {"name": TOPIC}), (10, {"topic_id": TOPIC_ID})):
    topics = [topic | {"partitions": [{"committed_offset": 1}]}]
    kafka("OffsetCommit", dict(version=version, group_id=GROUP, topics=topics))
    groups = [{"group_id": GROUP, "topics": [topic | {"partition_indexes": [0]}]}]
    kafka("OffsetFetch", dict(version=version, groups=groups))
kafka("OffsetFetch", dict(version=7, group_id=GROUP, topics=None), shows=TOPIC)
kafka("OffsetDelete", dict(group_id=GROUP, topics=[{"name": TOPIC, "partitions": [{}]}]))
kafka("FindCoordinator", dict(coordinator_keys=[GROUP]))
kafka("FindCoordinator", dict(key_type=1, coordinator_keys=[TRANSACTIONAL_ID]), operation="describe_transaction")
kafka("JoinGroup", JOIN | dict(version=3))
kafka("SyncGroup", GENERATION | dict(version=3), shows=SECRET)
kafka("Heartbeat", GENERATION)
kafka("LeaveGroup", MEMBER | dict(version=2))
kafka("DescribeGroups", dict(groups=[GROUP]), uses=["{member}"])
kafka("ListGroups", shows=GROUP)
kafka("DeleteGroups", dict(groups_names=[GROUP]))

kafka("InitProducerId", dict(transactional_id=TRANSACTIONAL_ID, transaction_timeout_ms=600000))
kafka("InitProducerId", dict(transactional_id=None), operation="init_producer")
added = PRODUCER | dict(topics=[{"name": TOPIC, "partitions": [0]}])
kafka("AddPartitionsToTxn", {f"v3_and_below_{key}": value for key, value in added.items()})
kafka("AddOffsetsToTxn", PRODUCER | dict(group_id=GROUP))
topics = [{"name": TOPIC, "partitions": [{"committed_offset": 1}]}]
kafka("TxnOffsetCommit", OPEN_PRODUCER | dict(version=3, group_id=GROUP, topics=topics))
kafka("EndTxn", OPEN_PRODUCER | dict(version=3, committed=True))
kafka("DescribeTransactions", dict(transactional_ids=[TRANSACTIONAL_ID]))
markers = [{"topics": [{"name": TOPIC, "partition_indexes": [0]}]}]
kafka("WriteTxnMarkers", dict(markers=markers))
kafka("ListTransactions", shows=TRANSACTIONAL_ID)

join = dict(group_id=GROUP, member_id="m", rebalance_timeout_ms=600000)
kafka("ConsumerGroupHeartbeat", join | dict(subscribed_topic_names=[TOPIC], topic_partitions=[]))
kafka("ConsumerGroupDescribe", dict(group_ids=[GROUP]), uses=[TOPIC, "{consumer_group}"])
STREAMS_JOIN = dict(group_id="{new_group}", member_id="m", active_tasks=[], standby_tasks=[], warmup_tasks=[])
SUBTOPOLOGIES = dict(subtopologies=[{"subtopology_id": "0", "source_topics": [TOPIC]}])
kafka("StreamsGroupHeartbeat", STREAMS_JOIN | dict(rebalance_timeout_ms=600000, topology=SUBTOPOLOGIES))
kafka("StreamsGroupDescribe", dict(group_ids=["{streams_group}"]), uses=[TOPIC], shows=TOPIC)
kafka("StreamsGroupTopologyDescriptionUpdate", dict(group_id=GROUP), ends_with=35)  # UNSUPPORTED_VERSION

kafka("ShareGroupHeartbeat", dict(group_id=SHARE_GROUP, member_id="m", subscribed_topic_names=[TOPIC]))
kafka("ShareGroupDescribe", dict(group_ids=[SHARE_GROUP]))
fetch = dict(group_id=SHARE_GROUP, member_id="{share_member}", max_records=1, batch_size=1)
kafka("ShareFetch", fetch | dict(topics=[{"topic_id": TOPIC_ID, "partitions": [{}]}]), shows=SECRET)
member = dict(group_id=SHARE_GROUP, member_id="{leasing_member}")
topics = [{"topic_id": TOPIC_ID, "partitions": [{"acknowledgement_batches": [{"acknowledge_types": [1]}]}]}]
kafka("ShareAcknowledge", member | dict(after=["ShareFetch", member], share_session_epoch=1, topics=topics))
topics = [{"topic_name": TOPIC, "partitions": [0]}]
kafka("DescribeShareGroupOffsets", dict(groups=[{"group_id": SHARE_GROUP, "topics": topics}]))
kafka("DescribeShareGroupOffsets", dict(groups=[{"group_id": SHARE_GROUP, "topics": None}]), shows=TOPIC)
topics = [{"topic_name": TOPIC, "partitions": [{"start_offset": 1}]}]
kafka("AlterShareGroupOffsets", dict(group_id=SHARE_GROUP, topics=topics))
kafka("DeleteShareGroupOffsets", dict(group_id=SHARE_GROUP, topics=[{"topic_name": TOPIC}]))

acl_filter = dict(resource_type_filter=2, resource_name_filter="{acl}", pattern_type_filter=1, operation=1)
acl_filter |= dict(principal_filter=None, host_filter=None, permission_type=1)
entry = dict(resource_type=2, resource_name="{acl}", principal="User:y", host="*", operation=3)
kafka("DescribeAcls", acl_filter, shows="User:x")
kafka("CreateAcls", dict(creations=[entry | dict(resource_pattern_type=3, permission_type=3)]))
kafka("DeleteAcls", dict(filters=[acl_filter]), shows="User:x")
kafka("DescribeLogDirs", dict(topics=None), shows=TOPIC)
kafka("DescribeClientQuotas")
entity = [{"entity_type": "user", "entity_name": "{prefix}"}]
kafka("AlterClientQuotas", dict(entries=[{"entity": entity, "ops": [{"key": "producer_byte_rate", "value": 1e6}]}]))
kafka("DescribeUserScramCredentials", dict(users=[{"name": "root"}]))
user = dict(name="{prefix}", mechanism=1, iterations=4096, salt="00" * 16, salted_password="00" * 32)
kafka("AlterUserScramCredentials", dict(upsertions=[user]))
kafka("CreateDelegationToken")
kafka("DescribeDelegationToken")
for api in ("RenewDelegationToken", "ExpireDelegationToken"):
    kafka(api, ends_with=62)  # DELEGATION_TOKEN_NOT_FOUND

# ---- CRS2 ----------------------------------------------------------------------------------------

crs2("AUTH", dict(principal="root", token=PASSWORD))
for command in ("HELP", "EXIT", "LIST_CLUSTER", "CLUSTER_STATUS"):
    crs2(command)
crs2("API_REQUEST", dict(method="GET", path="/no-such-route"))  # each route checks its own rights
crs2("ELECT_LEADER", dict(topic=TOPIC, partition=0, broker="none"), ends_with="leader_election_rejected")

crs2("CREATE", dict(topic=NEW_TOPIC, partitions=1))
crs2("CREATE", dict(topic=TOPIC, partitions=2), also=["add_partitions", "alter_topic_configs"])
crs2("CREATE", dict(topic=TOPIC, auth_policy="deny_write"), operation="set_topic_policy")
crs2("ALTER_TOPIC_CONFIG", dict(topic=TOPIC, min_in_sync_replicas=1))
crs2("TRUNCATE", dict(topic=TOPIC, expected_revision=1))
crs2("TRUNCATE_INSTANCE", dict(topic=TOPIC, expected_revision=1, expected_instance="{topic_instance}"))
crs2("LIST", shows=TOPIC)
for command in ("DELETE", "DESCRIBE", "METADATA", "LIST_OFFSETS"):
    crs2(command, dict(topic=TOPIC))
crs2("PUBLISH", dict(topic=TOPIC, producerId="p", message="m"))
crs2("BROWSE_MESSAGES", dict(topic=TOPIC, partition=0))

stream = dict(topic="{event_topic}", key="k")
crs2("APPEND_STREAM", stream | dict(version=2, message="m", event_id="f", producerId="q", seqNum=1))
crs2("SAVE_SNAPSHOT", stream | dict(version=1, message="m"))
for command in ("READ_STREAM", "READ_STREAM_HISTORY", "READ_SNAPSHOT", "STREAM_VERSION"):
    crs2(command, stream)
aggregate = dict(topic="{aggregate_topic}", match_id="k")
crs2("AGGREGATE_REPLAY_PROOF", aggregate)
crs2("AGGREGATE_EVENT_RANGE_READ", aggregate | dict(from_sequence=1, to_sequence=1))

group = dict(group="{crs2_group}", topic=TOPIC)
member = group | dict(member="{crs2_member}", generation="{crs2_generation}")
crs2("REGISTER_GROUP", dict(group="{new_group}", topic=TOPIC))
crs2("JOIN_GROUP", group | dict(member="m"))
for command in ("SYNC_GROUP", "HEARTBEAT", "LEAVE_GROUP"):
    crs2(command, member)
crs2("CONSUME", member | dict(partition=0, offset=0), shows=SECRET)
crs2("STREAM", member | dict(partition=0, offset=0))
standalone = dict(topic=TOPIC, partition=0, offset=0, group="-", member="m", standalone="true")
crs2("CONSUME", standalone, operation="fetch", shows=SECRET)
crs2("STREAM", standalone, operation="fetch")
listed = dict(topics=TOPIC, positions="0:0:0", standalone="true")
crs2("CONSUME", listed, operation="fetch", shows=SECRET)
crs2("STREAM", listed, operation="fetch")
crs2("COMMIT_OFFSET", member | dict(partition=0, offset=1))
crs2("BATCH_COMMIT", member | dict(offsets="P0:1"))
crs2("FETCH_OFFSET", group | dict(partition=0))
crs2("GROUP_STATUS", dict(group="{crs2_group}"))
crs2("LIST_GROUPS", shows="{crs2_group}")
crs2("FIND_COORDINATOR", dict(group="{crs2_group}"))

transaction = dict(transactional_id="{crs2_transactional_id}")
session = transaction | dict(producerId="{open_crs2_producer}")
crs2("FIND_COORDINATOR", transaction, operation="describe_transaction")
crs2("INIT_PRODUCER_ID", transaction)
crs2("BEGIN_TXN", transaction | dict(producerId="{crs2_producer}"))
crs2("TXN_PUBLISH", session | dict(topic=TOPIC, message="m", seqNum=1))
crs2("TXN_APPEND_STREAM", session | stream | dict(message="m", expected_version=2, seqNum=1))
crs2("SEND_OFFSETS_TO_TXN", session | member | dict(offsets="P0:1"))
crs2("END_TXN", session | dict(result="commit"))
crs2("TXN_STATUS", transaction)
crs2("TXN_STATUS", dict(list=True), operation="list_all_transactions", uses=["{open_crs2_producer}"])

# ---- SRWV ----------------------------------------------------------------------------------------

srwv("Authenticate", dict(principal="root", token=PASSWORD))
for opcode in """Ping ListBrokers GetClusterInfo GetSchemaTypes GetQuotaConfig ListClientQuotas DescribeClientQuotas
        ListPartitionReassignments TriggerLogCompaction DescribeDelegationTokens CrossTopicTxnBegin""".split():
    srwv(opcode)
for opcode in "ListConnectors", "ListConnectorPlugins", "SearchPlugins", "ListInstalledPlugins":
    srwv(opcode)
for opcode in "GetPlugin", "GetPluginDependencies":
    srwv(opcode, dict(package_id="pgcursus.FunctionSink"))
for opcode in "InstallPlugin", "UninstallPlugin", "UploadPlugin", "PushPluginNotification", "PullPlugin":
    srwv(opcode, ends_with=90)  # the broker loads no plugins
srwv("CreateConnector", dict(name="none"), ends_with=83)
for opcode in """GetConnector DeleteConnector GetConnectorConfig UpdateConnectorConfig GetConnectorStatus
        RestartConnector PauseConnector ResumeConnector GetConnectorTasks RestartConnectorTask""".split():
    srwv(opcode, dict(name="none"), ends_with=80)

for opcode, fields, operation in (
    ("Produce", dict(records=[(b"k", b"v")]), "produce"),
    ("ProduceBatch", dict(records=[(b"k", b"v")]), "produce"),
    ("Fetch", dict(max_bytes=9999, max_wait_ms=1), "fetch"),
    ("ListOffsets", dict(timestamp=-1), "inspect_topic"),
    ("CrossTopicTxnAddWrite", dict(transaction_id="{cross_topic_transaction}"), "produce"),
):
    srwv(opcode, fields | dict(topic=TOPIC))
    srwv(opcode, fields | dict(topic=NEW_TOPIC), operation="create_topic", also=[operation])
srwv("GetMetadata", dict(topics=[TOPIC]))
srwv("GetMetadata", shows=TOPIC)
srwv("Subscribe", dict(subscription_id="s", topic=TOPIC, partitions=[{}], max_bytes_per_push=9999))
# A subscription belongs to a connection, so these find none.
srwv("Unsubscribe", dict(subscription_id="s"))
srwv("StreamAck", dict(subscription_id="s", credit_bytes=1), ends_with=111)
srwv("Nack", dict(topic="{routed_topic}"))
srwv("Nack", dict(topic="{exhausted_topic}"), operation="produce", also=["fetch"], shows="routed_to_dlq True")
srwv("CreateTopic", dict(name=NEW_TOPIC, partitions=1))
srwv("DeleteTopic", dict(name=TOPIC))
srwv("ListTopics", shows=TOPIC)
srwv("DescribeTopic", dict(topic=TOPIC))
srwv("DescribeConfig", dict(topic=TOPIC))
srwv("AlterConfig", dict(topic=TOPIC, configs=[{"key": "retention.ms", "value": "86400000"}]))
srwv("CreatePartitions", dict(topic=TOPIC, total_partitions=2))
srwv("DeleteRecords", dict(topic=TOPIC, before_offset=1))
srwv("GetCompactionStatus", shows="{compacted_topic}")
srwv("VerifyLogIntegrity", dict(topic=TOPIC))
srwv("AlterPartitionReassignments", dict(reassignments=[{"topic": TOPIC}]))
srwv("ElectLeader", dict(partitions=[{"topic": TOPIC}]))

srwv("CommitOffset", dict(group_id=GROUP, generation_id=-1, topic=TOPIC, offset=1))
srwv("FetchOffset", dict(group_id=GROUP, topic=TOPIC))
srwv("FindCoordinator", dict(key=GROUP))
srwv("JoinGroup", JOIN)
srwv("SyncGroup", GENERATION, shows=SECRET)
srwv("Heartbeat", GENERATION)
srwv("LeaveGroup", MEMBER)
srwv("ListGroups", shows=GROUP)
srwv("DescribeGroup", dict(group_id=GROUP), uses=["{member}"])
srwv("DeleteGroup", dict(group_id=GROUP))
srwv("GetGroupLag", dict(group_id=GROUP), shows=TOPIC)
srwv("GetLagSummary", shows=GROUP)

init = dict(transactional_id=TRANSACTIONAL_ID, timeout_ms=600000, producer_id=-1, producer_epoch=-1)
srwv("InitProducerId", init, operation="transact")
srwv("InitProducerId", dict(transactional_id=None), operation="init_producer")
srwv("AddPartitionsToTxn", PRODUCER | dict(topics=[{"topic": TOPIC, "partitions": [0]}]))
added = PRODUCER | dict(topics=[{"topic": NEW_TOPIC, "partitions": [0]}])
srwv("AddPartitionsToTxn", added, operation="create_topic", also=["produce_in_transaction"])
srwv("AddOffsetsToTxn", PRODUCER | dict(group_id=GROUP))
topics = [{"topic": TOPIC, "partitions": [{"offset": 1}]}]
srwv("TxnOffsetCommit", OPEN_PRODUCER | dict(group_id=GROUP, topics=topics))
srwv("EndTxn", OPEN_PRODUCER | dict(commit=True))
srwv("ListTransactions", shows=TRANSACTIONAL_ID)
srwv("DescribeTransactions", dict(transactional_ids=[TRANSACTIONAL_ID]))
for opcode in ("Produce", "ProduceBatch"):
    # The connection is first bound to the transaction, which needs the same rights.
    binding = ["AddPartitionsToTxn", PRODUCER | dict(topics=[{"topic": TOPIC, "partitions": [0]}])]
    srwv(opcode, dict(after=binding, topic=TOPIC, records=[(b"k", b"v")]), operation="produce_in_transaction")
for opcode in ("CrossTopicTxnCommit", "CrossTopicTxnAbort"):
    srwv(opcode, dict(transaction_id="{cross_topic_transaction}"))

srwv("ConsumerGroupHeartbeat", dict(group_id=GROUP, subscribed_topics=[TOPIC]))
srwv("ConsumerGroupDescribe", dict(group_ids=[GROUP]), uses=[TOPIC, "{consumer_group}"], shows="uniform")
srwv("StreamsGroupHeartbeat", STREAMS_JOIN | SUBTOPOLOGIES)
srwv("StreamsGroupDescribe", dict(group_ids=["{streams_group}"]), uses=[TOPIC], shows="Stable")

for opcode in ("ShareGroupHeartbeat", "ShareGroupJoin"):
    srwv(opcode, dict(group_id=SHARE_GROUP, topics=[TOPIC]))
member = dict(group_id=SHARE_GROUP, member_id="{share_member}")
topics = [{"topic_id": TOPIC_ID, "partitions": [{"max_bytes": 9999}]}]
srwv("ShareFetch", member | dict(max_bytes=9999, topics=topics), shows=SECRET)
topics = [{"topic_id": TOPIC_ID, "partitions": [{"acknowledgements": [{"types": b"\1"}]}]}]
srwv("ShareAcknowledge", member | dict(member_id="{leasing_member}", topics=topics))
srwv("ShareGroupLeave", member)
srwv("ShareGroupDescribe", dict(group_ids=[SHARE_GROUP]), shows="uniform")
srwv("DescribeShareGroupOffsets", dict(group_id=SHARE_GROUP), shows=TOPIC)
srwv("DescribeShareGroupOffsets", dict(group_id=SHARE_GROUP, topics=[{"topic": TOPIC, "partitions": [0]}]))
topics = [{"topic": TOPIC, "partitions": [{"start_offset": 1}]}]
srwv("AlterShareGroupOffsets", dict(group_id=SHARE_GROUP, topics=topics))
srwv("DeleteShareGroupOffsets", dict(group_id=SHARE_GROUP, topics=[TOPIC]))

srwv("SetQuotaConfig", dict(produce_rate_limit=10**9, fetch_rate_limit=-1, request_rate_limit=-1, enabled=1))
srwv("DescribeAcls", dict(resource_name="{acl}", principal=None, host=None), shows="User:x")
srwv("DeleteAcls", dict(resource_name="{acl}", principal=None, host=None), shows="User:x")
srwv("CreateAcls", dict(entries=[entry | dict(pattern_type=1, permission=1)]))
srwv("DescribeBrokerConfig", dict(broker_id=-1))
srwv("AlterBrokerConfig", dict(broker_id=-1, updates=[{"key": "log_level", "value": "debug"}]), ends_with=50)
srwv("GetTelemetrySubscriptions", dict(client_instance_id="01" * 16))
srwv("PushTelemetry", dict(client_instance_id="01" * 16, metrics=b"m"))

# A token that the client may not change is reported like one that does not exist: InvalidRequest.
srwv("CreateDelegationToken")
srwv("CreateDelegationToken", dict(owner_name="root"), operation="administer")
srwv(
    "DescribeDelegationTokens",
    dict(owners=[{"type": "User", "name": "root"}]),
    operation="administer",
    shows="{token_id}",
)
for opcode in ("RenewDelegationToken", "ExpireDelegationToken"):
    srwv(opcode, dict(hmac=bytes(64)), ends_with=2)
    srwv(opcode, dict(hmac="{token}", period_ms=60000), operation="administer", denied_with=2)

schema = dict(subject=SUBJECT, schema="{schema}")
srwv("ListSubjects", shows=SUBJECT)
srwv("GetSubjectVersions", dict(subject=SUBJECT))
srwv("RegisterSchema", dict(subject="{new_subject}", schema="{schema}"))
srwv("GetSchemaById", dict(schema_id="{schema_id}"), shows=SECRET)
srwv("GetSchemaByVersion", dict(subject=SUBJECT, version=1), shows=SECRET)
srwv("CheckCompatibility", schema)
for opcode, fields in (("DeleteSubject", {}), ("DeleteSchemaVersion", dict(version=1))):
    srwv(opcode, fields | dict(subject=SUBJECT))
    fields = fields | dict(subject="{deleted_subject}", permanent=True)
    srwv(opcode, fields, operation="purge_subject", also=["delete_subject"])
srwv("GetCompatibilityConfig", dict(subject=SUBJECT))
srwv("SetCompatibilityConfig", dict(subject=SUBJECT, compatibility="NONE"), operation="alter_subject_configs")
srwv("SetCompatibilityConfig", dict(compatibility="FORWARD"), operation="alter_cluster_configs")

key = dict(bucket="{bucket}", key=SECRET)
srwv("KvCreateBucket", dict(name="{new_bucket}"))
srwv("KvDeleteBucket", dict(name="{bucket}"))
srwv("KvListBuckets", shows="{bucket}")
srwv("KvListKeys", dict(bucket="{bucket}"), shows=SECRET)
for opcode in ("KvGet", "KvPut", "KvDelete", "KvHistory", "KvWatch", "KvPurge"):
    srwv(opcode, key)
srwv("ObjCreateStore", dict(store="{new_store}"))
srwv("ObjListObjects", dict(store="{store}"), shows=SECRET)
for opcode in ("ObjPutObject", "ObjGetObject", "ObjDeleteObject", "ObjGetObjectInfo"):
    srwv(opcode, dict(store="{store}", name="o"))

# ---- HTTP ----------------------------------------------------------------------------------------

for route in ("GET /", "GET /health", "GET /metrics", "HEAD /", "HEAD /health", "HEAD /metrics"):
    status(route)

for route in """GET /session,DELETE /session,GET /overview,GET /blockers,GET /topics/{topic},DELETE /topics/{topic},\
GET /groups/{group},GET /groups/{group}/history,DELETE /groups/{group}""".split(
    ","
):
    console(route)
console("GET /checks")
console("GET /rights")
console("GET /storage/verification", ends_with=409)  # the broker has no store
console("GET /topics/{topic}/files")
console("POST /session", dict(principal="root", password=PASSWORD))
console("GET /overview", operation="administer", also=["show_overview"], shows="lagging_groups")
console("GET /topics", path="/topics?search={prefix}", shows=TOPIC)
console("POST /topics", dict(topic=NEW_TOPIC))
console("POST /topics", dict(topic=NEW_TOPIC, auth_policy="deny_write"), operation="set_topic_policy")
console("PATCH /topics/{topic}", dict(retention_ms=86400000))
console("PATCH /topics/{topic}", dict(partitions=2), operation="add_partitions", also=["alter_topic_configs"])
console("PATCH /topics/{topic}", dict(auth_policy="deny_write"), operation="set_topic_policy")
console("POST /topics/{topic}/effects/alter", dict(retention_ms=86400000))
console("POST /topics/{topic}/truncate", dict(expected_revision=1))
console("POST /topics/{topic}/trim", dict(partition=0, before=1))
console("POST /topics/{topic}/erase", dict(partition=0, offsets="0"))
console("POST /topics/{topic}/erase", dict(key="k", preview=True))
console("GET /topics/{topic}/effects/trim", path="/topics/{topic}/effects/trim?partition=0&before=1")
for route in ("topics/{topic}/effects/delete", "topics/{topic}/effects/truncate", "groups/{group}/effects/delete"):
    console(f"GET /{route}")
console("GET /topics/{topic}/records", shows=SECRET)
console("POST /topics/{topic}/records", dict(records=[{"value": 1}]))
console("GET /groups", path="/groups?search={prefix}", shows=TOPIC, uses=[GROUP])
console("GET /queues", path="/queues?search={prefix}", shows=TOPIC, uses=[SHARE_GROUP])
queue = "/queues/{share_group}"
console("GET /queues/{group}", path=queue)
console("GET /queues/{group}", path=queue, operation="describe_group_configs", also=["describe_group"], shows="policy")
for action in ("pause", "resume"):
    console("POST /queues/{group}/" + action, path=f"{queue}/{action}")
console("PUT /queues/{group}/limit", dict(max_running=100), path=f"{queue}/limit")
console("DELETE /queues/{group}/limit", path=f"{queue}/limit")
route, path = "/queues/{group}/topics/{topic}/", f"{queue}/topics/{TOPIC}/"
console(f"GET {route}jobs", path=path + "jobs", shows=SECRET)
console(f"GET {route}jobs/{{id}}", path=path + "jobs/-1", shows=SECRET)
console(f"GET {route}history", path=path + "history")
console(f"GET {route}dead-letters", path=path + "dead-letters")
for action in ("cancel", "retry", "discard"):
    console(f"POST {route}{action}", dict(ids=[-1]), path=path + action)
console("GET /schedules", shows=TOPIC, uses=["{schedule}"])
console("GET /schedules", path="/schedules?topic={topic}", shows="@yearly", uses=["{schedule}"])
console("POST /groups/{group}/offsets", dict(topic=TOPIC, target="latest"))
console("GET /subjects", path="/subjects?search={prefix}", shows=SUBJECT)
console("GET /subjects/{subject}")
console("GET /subjects/{subject}/versions/{version}")
console("GET /schemas/{id}", path="/schemas/{schema_id}", shows=SECRET)
console("POST /schemas/{id}/encode", dict(json="{schema_value}"), path="/schemas/{schema_id}/encode")
console("POST /subjects/{subject}/check", dict(schema="{schema}"))
console("POST /subjects/{subject}/versions", dict(schema="{schema}"), path="/subjects/{new_subject}/versions")
console("PUT /subjects/{subject}/compatibility", dict(compatibility="FULL"))
console("DELETE /subjects/{subject}/compatibility", uses=["{compatibility}"])
for path in ("/subjects/{subject}", "/subjects/{subject}/versions/{version}"):
    console(f"DELETE {path}")
    permanent = path.replace("{subject}", "{deleted_subject}") + "?permanent=true"
    console(f"DELETE {path}", path=permanent, operation="purge_subject", also=["delete_subject"])

console("GET /users", path="/users?search=root", shows="root")
console("PUT /users/{principal}", dict(scram_sha256=credential(PASSWORD)), path="/users/{prefix}")
console("PATCH /users/{principal}", dict(grant=["admin"]), path="/users/{prefix}", ends_with=404)
console("DELETE /users/{principal}", path="/users/{prefix}", ends_with=404)
console("GET /users/{principal}/effects/change", path="/users/{prefix}/effects/change")
console("GET /users/{principal}/effects/delete", path="/users/{prefix}/effects/delete", ends_with=404)
console("GET /audit-events")
console("GET /acls", path="/acls?resource_name={acl}", shows="User:x")
console("POST /acls", dict(resource_type="topic", resource_name="{prefix}", principal="x", operation="read"))
console("DELETE /acls", path="/acls?resource_name={acl}", shows="User:x")
console("GET /quotas")
console("PATCH /quotas", dict(principal="{prefix}", values={"max_topics": 1}))
console("DELETE /quotas", path="/quotas?principal={prefix}", ends_with=404)

console("GET /topics/{topic}/configs")
console("GET /topics/{topic}/history")
console("GET /buckets", path="/buckets?after={prefix}", shows="{bucket}")
console("POST /buckets", dict(bucket="{new_bucket}"))
console("GET /buckets/{bucket}/effects/delete")
console("DELETE /buckets/{bucket}")
console("GET /buckets/{bucket}/keys", shows=SECRET)
console("GET /buckets/{bucket}/history", path="/buckets/{bucket}/history?key=" + SECRET, shows=SECRET)
console("GET /buckets/{bucket}/value", path="/buckets/{bucket}/value?key=" + SECRET)
console("GET /buckets/{bucket}/changes", path="/buckets/{bucket}/changes?after=0", shows=SECRET)
for method in ("PUT", "DELETE"):
    console(method + " /buckets/{bucket}/keys", dict(key="k"))
console("GET /stores", path="/stores?after={prefix}", shows="{store}")
console("POST /stores", dict(store="{new_store}"))
console("GET /stores/{store}/objects", shows=SECRET)
console("GET /stores/{store}/content", path="/stores/{store}/content?name=o")
console("PUT /stores/{store}/content", dict(name="o"))
console("DELETE /stores/{store}/objects", dict(name="o"))
console("GET /connectors")
console("POST /connectors", dict(connector="none", config={}), ends_with=400)
console("POST /connector-effects", dict(connector="none", action="create", config={}), ends_with=400)
console("PUT /connectors/{connector}", dict(config={}), path="/connectors/none", ends_with=404)
console("PATCH /connectors/{connector}", dict(config={}), path="/connectors/none", ends_with=404)
console("DELETE /connectors/{connector}", path="/connectors/none", ends_with=404)
for action in ("pause", "resume", "restart"):
    console("POST /connectors/{connector}/" + action, path="/connectors/none/" + action, ends_with=404)

rest("GET /openapi.yaml")
rest("POST /topics/{topic}/records", dict(records=[{"value": 1}]))
rest("GET /topics/{topic}/partitions/{partition}/records", path="/topics/{topic}/partitions/0/records", shows=SECRET)
route, path = "POST /topics/{topic}/queues/{group}/", "/topics/{topic}/queues/{share_group}/"
rest(route + "take", path=path + "take", shows=SECRET)
for verb in ("acknowledge", "release", "reject", "retry"):
    rest(route + verb, dict(receipts=["{receipt}"]), path=path + verb)
rest(route + "extend", dict(receipts=["{receipt}"], lease_ms=900000), path=path + "extend")

for path in """/subjects/{subject}/versions /subjects/{subject}/versions/{version} /schemas/types /config /mode /contexts
        /v1/metadata/id /v1/metadata/version /v1/metadata/deployment
        /subjects/{subject}/versions/{version}/schema /subjects/{subject}/versions/{version}/referencedby""".split():
    registry(f"GET {path}")
registry("GET /associations/resources/{namespace}/{resource}", path="/associations/resources/a/b")
registry("GET /subjects", shows=SUBJECT)
registry("GET /schemas", path="/schemas?subjectPrefix={prefix}", shows=SUBJECT)
for suffix, text in (("", SECRET), ("/schema", SECRET), ("/subjects", SUBJECT), ("/versions", SUBJECT)):
    registry("GET /schemas/ids/{id}" + suffix, path="/schemas/ids/{schema_id}" + suffix, shows=text)
registry("GET /schemas/guids/{guid}", path="/schemas/guids/{schema_guid}", shows=SECRET)
registry("GET /schemas/guids/{guid}/ids", path="/schemas/guids/{schema_guid}/ids", shows='"id"')
for path in ("/subjects/{subject}", "/compatibility/subjects/{subject}/versions"):
    registry(f"POST {path}", dict(schema="{schema}"))
registry("POST /compatibility/subjects/{subject}/versions/{version}", dict(schema="{schema}"))
registry("POST /subjects/{subject}/versions", dict(schema="{schema}"), path="/subjects/{new_subject}/versions")
registry(
    "POST /subjects/{subject}/versions",
    dict(schema='"boolean"'),
    path="/subjects/{subject}/versions?force=true",
    operation="alter_subject_configs",
    also=["register_schema"],
)
for path in ("/subjects/{subject}", "/subjects/{subject}/versions/{version}"):
    registry(f"DELETE {path}")
    permanent = path.replace("{subject}", "{deleted_subject}") + "?permanent=true"
    registry(f"DELETE {path}", path=permanent, operation="purge_subject", also=["delete_subject"])
for path, field, value in (("/config", "compatibility", "FULL"), ("/mode", "mode", "READWRITE")):
    own = f"{{{field}}}"
    registry(f"PUT {path}", {field: value})
    registry(f"DELETE {path}")
    registry(f"GET {path}/{{subject}}", uses=[own])
    registry(f"PUT {path}/{{subject}}", {field: own})
    registry(f"DELETE {path}/{{subject}}", uses=[own])
