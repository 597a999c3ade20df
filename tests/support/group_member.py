"""Members of a group that speak the consumer protocol (KIP-848) or the classic protocol, one request at a time."""

import struct

import kafka_wire
from harness import sql, wait_until
from kafka_wire import MINUTES

GROUP_RESOURCE = 32
TIMEOUT_CONFIGS = (
    "consumer.session.timeout.ms",
    "share.session.timeout.ms",
    "share.record.lock.duration.ms",
    "streams.session.timeout.ms",
)


def generous_timeouts(group):
    """The `resources` of an IncrementalAlterConfigs request after which no session or lock of the group expires."""
    configs = [{"name": name, "value": str(MINUTES)} for name in TIMEOUT_CONFIGS]
    return [{"resource_type": GROUP_RESOURCE, "resource_name": group, "configs": configs}]


def set_generous_timeouts(client, group):
    response = client.call("incremental_alter_configs", 1, resources=generous_timeouts(group))
    assert response["responses"][0]["error_code"] == 0


def age_member(dsn, member_id, milliseconds):
    """Moves a member's heartbeats into the past, and waits until housekeeping has removed it if it has expired.

    A broker writes its last heartbeat up to a second later, and the housekeeping step skips a group that is locked.
    """
    member, path = f"member_id = '{member_id}'", "SET search_path = pgcursus_internal"
    [[aged]] = sql(
        dsn, f"{path}; SELECT last_heartbeat_time(m) - interval '{milliseconds} ms' FROM group_members m WHERE {member}"
    )
    step = f"""{path};
        UPDATE group_members SET last_heartbeat = '{aged}' WHERE {member};
        UPDATE member_heartbeats SET heartbeat_at = '{aged}' WHERE {member};
        SELECT expire_group_members({MINUTES}) \\g /dev/null
        SELECT 1 FROM group_members m
         WHERE {member} AND (last_heartbeat_time(m) > '{aged}' OR is_member_expired(m, member_expiry_cutoff({MINUTES})))"""
    wait_until(lambda: not sql(dsn, step), what="the expiry of members")


def configure_group(broker, group, **configs):
    """Sets consumer.* group configs, such as session_timeout_ms. Returns the error code."""
    changes = [{"name": "consumer." + name.replace("_", "."), "value": str(value)} for name, value in configs.items()]
    resource = {"resource_type": GROUP_RESOURCE, "resource_name": group, "configs": changes}
    client = kafka_wire.Client(broker.listen)
    try:
        return client.call("incremental_alter_configs", 1, resources=[resource])["responses"][0]["error_code"]
    finally:
        client.close()


class Member:
    """`assigned` is the latest assignment, and `owned` what the member reports: sets of (topic ID, partition)."""

    def __init__(self, client, group, member_id, topics=None, **fields):
        self.client, self.group, self.id = client, group, member_id
        self.fields = dict(subscribed_topic_names=topics, rebalance_timeout_ms=MINUTES) | fields
        self.epoch, self.assigned, self.owned = 0, set(), set()

    def send(self, **fields):
        """Sends a heartbeat and ignores its response, as if that were lost."""
        known = dict(group_id=self.group, member_id=self.id, member_epoch=self.epoch)
        return self.client.call("consumer_group_heartbeat", 1, **known | fields)

    def report(self):
        return [{"topic_id": topic, "partitions": [number]} for topic, number in sorted(self.owned)]

    def heartbeat(self, **fields):
        """Joins if necessary. Returns the member."""
        if self.epoch == 0:
            fields = self.fields | dict(topic_partitions=[]) | fields
        response = self.send(**fields)
        assert response["error_code"] == 0, response
        self.epoch = response["member_epoch"]
        if response["assignment"] is not None:
            topics = response["assignment"]["topic_partitions"]
            self.assigned = {(topic["topic_id"], number) for topic in topics for number in topic["partitions"]}
        return self

    def step(self):
        """Takes on the latest assignment, and reports that."""
        self.owned = set(self.assigned)
        return self.heartbeat(topic_partitions=self.report())

    def leave(self, epoch=-1):
        self.owned = self.assigned = set()
        assert self.send(member_epoch=epoch, instance_id=self.fields.get("instance_id"))["member_epoch"] == epoch

    def commit(self, topic, partition, epoch=None, version=9):
        response = self.client.call(
            "offset_commit",
            version,
            group_id=self.group,
            member_id=self.id,
            generation_id_or_member_epoch=self.epoch if epoch is None else epoch,
            topics=[{"name": topic, "partitions": [{"partition_index": partition, "committed_offset": 0}]}],
        )
        return response["topics"][0]["partitions"][0]["error_code"]


def _string(text):
    return struct.pack(">h", len(text)) + text.encode()


def _partitions(topic, numbers):
    return struct.pack(">i", 1) + _string(topic) + struct.pack(f">i{len(numbers)}i", len(numbers), *numbers)


class ClassicMember:
    """A cooperative member of one topic. `owned` is a list of partition numbers."""

    commit = Member.commit

    def __init__(self, client, group, topic, protocol_type="consumer"):
        self.client, self.group, self.topic, self.protocol_type = client, group, topic, protocol_type
        self.id, self.epoch, self.owned, self.is_leader = "", -1, [], False

    def join_request(self):
        metadata = struct.pack(">hi", 1, 1) + _string(self.topic) + b"\xff" * 4 + _partitions(self.topic, self.owned)
        return dict(
            group_id=self.group,
            member_id=self.id,
            session_timeout_ms=MINUTES,
            rebalance_timeout_ms=MINUTES,
            protocol_type=self.protocol_type,
            protocols=[{"name": "cooperative-sticky", "metadata": metadata.hex()}],
        )

    def rejoin(self, assigns=()):
        """JoinGroup and SyncGroup. As the leader, it assigns itself the partitions `assigns`."""
        joined = self.client.call("join_group", 3, **self.join_request())
        assert joined["error_code"] == 0, joined
        self.id, self.epoch = joined["member_id"], joined["generation_id"]
        self.is_leader = joined["leader"] == self.id
        own = {"member_id": self.id, "assignment": (b"\0\0" + _partitions(self.topic, assigns) + b"\xff" * 4).hex()}
        synced = self.call("sync_group", assignments=[own] if self.is_leader else [])
        assert synced["error_code"] == 0, synced
        reader, self.owned = kafka_wire.Reader(bytes.fromhex(synced["assignment"])[2:]), []
        for _ in range(reader.number("i")):
            assert reader.take(reader.number("h")).decode() == self.topic
            self.owned = [reader.number("i") for _ in range(reader.number("i"))]
        return self

    def call(self, api, **fields):
        return self.client.call(api, 3, group_id=self.group, member_id=self.id, generation_id=self.epoch, **fields)

    def heartbeat(self):
        return self.call("heartbeat")["error_code"]
