"""Requests that several scenarios send. Each function takes the Session first."""

from session import batch

MINUTES_MS = 300000  # a timeout that never expires during a test
# The variations for which it is a matter of chance whether Kafka's controller finishes in time.
SHORT_TIMEOUTS = r"timeout_ms=(-2|-1|0)"
TRANSACTIONAL = 0x10
EARLIEST, LATEST = -2, -1
TOPIC, BROKER, GROUP = 2, 4, 32  # types of config resources


class Topic:
    def __init__(self, name, topic_id):
        self.name, self.id = name, topic_id

    def named(self, field="name"):
        """The fields that identify the topic. Each version of a request uses one of them."""
        return {field: self.name, "topic_id": self.id}


def create_topic(s, name=None, partitions=1, configs=None):
    configs = [{"name": key, "value": value} for key, value in (configs or {}).items()]
    topic = {"name": name or s.name, "num_partitions": partitions, "replication_factor": 1, "configs": configs}
    s.call("create_topics", 4, topics=[topic], timeout_ms=MINUTES_MS)
    found = s.call("metadata", topics=[{"name": topic["name"]}], allow_auto_topic_creation=False)
    return Topic(topic["name"], found["topics"][0]["topic_id"])


def filled_topic(s):
    """A fixture: two partitions, of which the first has three records."""
    topic = create_topic(s, s.shared_name, partitions=2)
    produce(s, topic, batch("a", "b", "c"))
    return topic


def produce_request(topic, records, partition=0, **fields):
    data = [topic.named() | {"partition_data": [{"index": partition, "records": records}]}]
    return {"acks": -1, "timeout_ms": MINUTES_MS, "topic_data": data} | fields


def produce(s, topic, records, version=None, **fields):
    return s.call("produce", version, **produce_request(topic, records, **fields))


def fetch_request(topic, offset=0, partition=0, **fields):
    partitions = [{"partition": partition, "fetch_offset": offset, "partition_max_bytes": 1 << 20}]
    return {"topics": [topic.named("topic") | {"partitions": partitions}], "max_bytes": 1 << 20} | fields


def fetch(s, topic, offset=0, version=None, **fields):
    return s.call("fetch", version, **fetch_request(topic, offset, **fields))


def list_offsets_request(topic, timestamp, **fields):
    topics = [{"name": topic.name, "partitions": [{"partition_index": 0, "timestamp": timestamp}]}]
    return {"replica_id": -1, "topics": topics, "timeout_ms": MINUTES_MS} | fields


def list_offsets(s, topic, timestamp, version=None, **fields):
    return s.call("list_offsets", version, **list_offsets_request(topic, timestamp, **fields))


def delete_records_request(topic, offset):
    topics = [{"name": topic.name, "partitions": [{"partition_index": 0, "offset": offset}]}]
    return {"topics": topics, "timeout_ms": MINUTES_MS}


def offsets(topic, offset=1, metadata="m"):
    """The `topics` of OffsetCommit and TxnOffsetCommit."""
    partition = {"committed_offset": offset, "committed_leader_epoch": 0, "committed_metadata": metadata}
    return [topic.named() | {"partitions": [partition]}]


def commit(s, topic, offset=1, version=None, **fields):
    return s.call("offset_commit", version, **{"group_id": s.name, "topics": offsets(topic, offset)} | fields)


def committed(s, **fields):
    """Fetches all offsets of the case's group."""
    return s.call("offset_fetch", 9, groups=[{"group_id": s.name, "topics": None}], **fields)


def set_config(s, resource_type, resource_name, name, value, operation=0):
    configs = [{"name": name, "config_operation": operation, "value": value}]
    resource = {"resource_type": resource_type, "resource_name": resource_name, "configs": configs}
    return s.call("incremental_alter_configs", resources=[resource])


def assign_immediately(s, group_type):
    """Does for the case's group what conftest.py does for all groups of Kafka."""
    if not s.is_kafka:
        configs = [{"name": f"{group_type}.assignment.interval.ms", "value": "0"}]
        if group_type == "streams":
            configs.append({"name": "streams.initial.rebalance.delay.ms", "value": "0"})
        groups = {s.name}
        if str(s.variation).startswith("group_id="):
            groups.add(s.variation.replace(s.name, s.name))
        resources = [{"resource_type": GROUP, "resource_name": group, "configs": configs} for group in groups]
        s.peek("incremental_alter_configs", resources=resources)
