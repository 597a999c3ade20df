"""One method for each common Kafka request, and the names of Kafka's error codes."""

import enum
import select

import kafka_wire
from kafka_wire import MINUTES

LATEST, EARLIEST, MAX_TIMESTAMP = -1, -2, -3  # the special timestamps of ListOffsets
READ_COMMITTED = 1
TRANSACTIONAL, CONTROL = 0x10, 0x20  # batch attributes


class Error(enum.IntEnum):
    OFFSET_OUT_OF_RANGE = 1
    CORRUPT_MESSAGE = 2
    UNKNOWN_TOPIC_OR_PARTITION = 3
    MESSAGE_TOO_LARGE = 10
    OFFSET_METADATA_TOO_LARGE = 12
    INVALID_TOPIC_EXCEPTION = 17
    ILLEGAL_GENERATION = 22
    UNKNOWN_MEMBER_ID = 25
    INVALID_SESSION_TIMEOUT = 26
    REBALANCE_IN_PROGRESS = 27
    UNSUPPORTED_VERSION = 35
    TOPIC_ALREADY_EXISTS = 36
    INVALID_PARTITIONS = 37
    INVALID_CONFIG = 40
    INVALID_REQUEST = 42
    POLICY_VIOLATION = 44
    OUT_OF_ORDER_SEQUENCE_NUMBER = 45
    INVALID_PRODUCER_EPOCH = 47
    INVALID_TXN_STATE = 48
    INVALID_TRANSACTION_TIMEOUT = 50
    OPERATION_NOT_ATTEMPTED = 55
    NON_EMPTY_GROUP = 68
    UNKNOWN_LEADER_EPOCH = 75
    UNSUPPORTED_COMPRESSION_TYPE = 76
    MEMBER_ID_REQUIRED = 79
    FENCED_INSTANCE_ID = 82
    INVALID_RECORD = 87
    UNSTABLE_OFFSET_COMMIT = 88
    PRODUCER_FENCED = 90
    UNKNOWN_TOPIC_ID = 100


def batch(*values, timestamp=None, **header):
    """The arguments of encode_batch() for records with the key "k"."""
    times = {} if timestamp is None else {"base_timestamp": timestamp, "max_timestamp": timestamp}
    return {"records": [("k", value) for value in values], **times, **header}


def produce_request(batches, acks=-1):
    """`batches` maps topics to dictionaries from partitions to batches."""
    data = [
        {"name": topic, "partition_data": [{"index": index, "records": records} for index, records in parts.items()]}
        for topic, parts in batches.items()
    ]
    return {"acks": acks, "timeout_ms": MINUTES, "topic_data": data}


def produce_outcomes(response):
    """(error code, base offset) of each partition of a Produce response."""
    rows = [row for topic in response["responses"] for row in topic["partition_responses"]]
    return [(row["error_code"], row["base_offset"]) for row in rows]


def values_of(partition):
    """Maps offsets to values in one partition of a Fetch response, without transaction markers."""
    batches = [found for found in partition["records"] or [] if not found["attributes"] & CONTROL]
    return {row["offset"]: bytes.fromhex(row["value"]).decode() for found in batches for row in found["records"]}


def partition_errors(response):
    return [row["error_code"] for topic in response["topics"] for row in topic["partitions"]]


def commit_topics(topic, offsets, **fields):
    """The `topics` of OffsetCommit and TxnOffsetCommit. `offsets` maps partitions to offsets."""
    rows = [{"partition_index": index, "committed_offset": offset, **fields} for index, offset in offsets.items()]
    return [{"name": topic, "partitions": rows}]


class Kafka(kafka_wire.Client):
    def has_response(self):
        return bool(select.select([self.socket], [], [], 0)[0])

    # Topics

    def create_topics(self, *names, partitions=1, configs=None):
        """Returns the error code of each topic."""
        listed = [{"name": name, "value": value} for name, value in (configs or {}).items()]
        topics = [dict(name=name, num_partitions=partitions, replication_factor=1, configs=listed) for name in names]
        rows = self.call("create_topics", 7, topics=topics)["topics"]
        return {row["name"]: row["error_code"] for row in rows}

    def delete_topic(self, name):
        assert self.call("delete_topics", 5, topic_names=[name])["responses"][0]["error_code"] == 0

    def metadata(self, name):
        return self.call("metadata", 12, topics=[{"name": name}], allow_auto_topic_creation=False)["topics"][0]

    # Records

    def produce(self, topic, *values, partition=0, **header):
        """Returns (error code, base offset)."""
        response = self.produce_batch(topic, batch(*values, **header), partition=partition)
        return response["error_code"], response["base_offset"]

    def begin_fetch(self, topic, offsets, version=12, partition_fields=None, **fields):
        """`offsets` maps partitions to fetch offsets. From version 13, `topic` is a topic ID."""
        common = {"partition_max_bytes": 1 << 20} | (partition_fields or {})
        partitions = [{"partition": index, "fetch_offset": offset} | common for index, offset in offsets.items()]
        topics = [{"topic" if version < 13 else "topic_id": topic, "partitions": partitions}]
        self.begin("fetch", version, {"topics": topics} | fields)

    def finish_fetch(self):
        return self.finish()["responses"][0]["partitions"]

    def fetch(self, topic, offset=0, partition=0, **fields):
        """Returns the response for one partition."""
        self.begin_fetch(topic, {partition: offset}, **fields)
        return self.finish_fetch()[0]

    def read(self, topic, offset=0, **fields):
        response = self.fetch(topic, offset, **fields)
        assert response["error_code"] == 0
        return values_of(response)

    def list_offset(self, topic, timestamp, partition=0, version=9, **fields):
        topics = [{"name": topic, "partitions": [{"partition_index": partition, "timestamp": timestamp}]}]
        return self.call("list_offsets", version, replica_id=-1, topics=topics, **fields)["topics"][0]["partitions"][0]

    def offset(self, topic, timestamp=LATEST, **fields):
        response = self.list_offset(topic, timestamp, **fields)
        assert response["error_code"] == 0
        return response["offset"]

    def delete_records(self, topic, offset, partition=0):
        """Returns (error code, low watermark)."""
        topics = [{"name": topic, "partitions": [{"partition_index": partition, "offset": offset}]}]
        row = self.call("delete_records", 2, topics=topics, timeout_ms=MINUTES)["topics"][0]["partitions"][0]
        return row["error_code"], row["low_watermark"]

    def init_producer(self, transactional_id=None, transaction_timeout_ms=MINUTES):
        """Returns the fields producer_id and producer_epoch."""
        response = self.call(
            "init_producer_id", 4, transactional_id=transactional_id, transaction_timeout_ms=transaction_timeout_ms
        )
        assert response["error_code"] == 0
        return {name: response[name] for name in ("producer_id", "producer_epoch")}

    # Committed offsets

    def commit(self, group, topic, offsets, **partition_fields):
        """Commits without being a member. Returns the error code of each partition."""
        topics = commit_topics(topic, offsets, **partition_fields)
        return partition_errors(self.call("offset_commit", 8, group_id=group, topics=topics))

    def committed(self, group):
        """Maps (topic, partition) to the committed offset."""
        response = self.call("offset_fetch", 7, group_id=group, topics=None)
        assert response["error_code"] == 0
        rows = [(topic["name"], row) for topic in response["topics"] for row in topic["partitions"]]
        return {(name, row["partition_index"]): row["committed_offset"] for name, row in rows}
