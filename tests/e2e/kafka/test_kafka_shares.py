"""Share groups of Kafka over two nodes: members get records of one work queue, and say what became of each."""

import base64
import gzip
import time
import uuid

import pytest

import kafka_wire
from harness import sql, wait_until

GAP, ACCEPT, RELEASE, REJECT, RENEW = range(5)
GROUP = 32  # the type of a resource that has configs


class Member:
    """Jobs are (partition, offset, delivery, value)."""

    def __init__(self, node, group, topic):
        self.connection, self.group, self.topic = kafka_wire.Client(node.listen), group, topic
        self.id, self.member_epoch, self.session_epoch = (
            base64.urlsafe_b64encode(uuid.uuid4().bytes)[:22].decode(),
            0,
            0,
        )

    def beat(self, leaves=False):
        joins = self.member_epoch == 0
        answer = self.connection.call(
            "share_group_heartbeat",
            1,
            group_id=self.group,
            member_id=self.id,
            member_epoch=-1 if leaves else self.member_epoch,
            subscribed_topic_names=[self.topic] if joins else None,
        )
        assert (answer["error_code"], answer["assignment"] is None) == (0, leaves)
        self.member_epoch = answer["member_epoch"]
        if not leaves:
            [self.assigned] = answer["assignment"]["topic_partitions"]
        return self

    def topics(self, settled=()):
        """With what became of (partition, first, last, types)."""
        return [
            {
                "topic_id": self.assigned["topic_id"],
                "partitions": [
                    {
                        "partition_index": p,
                        "acknowledgement_batches": [
                            {"first_offset": first, "last_offset": last, "acknowledge_types": types}
                            for partition, first, last, types in settled
                            if partition == p
                        ],
                    }
                    for p in self.assigned["partitions"]
                ],
            }
        ]

    def begin(self, wait_ms=0, settled=(), most=100, **fields):
        """Names the partitions only when the session begins, or when there is something to say of them."""
        topics = self.topics(settled) if settled or self.session_epoch == 0 else []
        self.connection.begin(
            "share_fetch",
            2,
            dict(
                group_id=self.group,
                member_id=self.id,
                share_session_epoch=self.session_epoch,
                max_wait_ms=wait_ms,
                max_records=most,
                topics=topics,
                **fields,
            ),
        )
        self.session_epoch += 1

    def finish(self):
        answer = self.connection.finish()
        assert answer["error_code"] == 0
        parts = [part for topic in answer["responses"] for part in topic["partitions"]]
        self.errors = [part["acknowledge_error_code"] for part in parts]
        assert all(part["error_code"] == 0 for part in parts)
        jobs = []
        for part in parts:
            counts = {
                offset: lot["delivery_count"]
                for lot in part["acquired_records"]
                for offset in range(lot["first_offset"], lot["last_offset"] + 1)
            }
            records = {r["offset"]: r["value"] for batch in part["records"] or [] for r in batch["records"]}
            assert list(records) == list(counts), "what was acquired, in order, and nothing else"
            jobs += [
                (part["partition_index"], offset, counts[offset], bytes.fromhex(value).decode())
                for offset, value in records.items()
            ]
        return jobs

    def fetch(self, *args, **fields):
        self.begin(*args, **fields)
        return self.finish()

    def settle(self, *settled, ends=False, **fields):
        """The errors of the partitions that are named."""
        answer = self.connection.call(
            "share_acknowledge",
            2,
            group_id=self.group,
            member_id=self.id,
            topics=self.topics(settled),
            share_session_epoch=-1 if ends else self.session_epoch,
            **fields,
        )
        self.session_epoch = 0 if ends else self.session_epoch + 1
        assert answer["error_code"] == 0
        return [part["error_code"] for topic in answer["responses"] for part in topic["partitions"]]


@pytest.fixture
def admin(broker):
    client = kafka_wire.Client(broker.listen)
    yield client
    client.close()


@pytest.fixture
def group(admin, new_name):
    """One that begins with the earliest records."""
    name = new_name()
    assert set_start(admin, name, "earliest") == 0
    return name


def set_start(admin, group, value):
    answer = admin.call(
        "incremental_alter_configs",
        1,
        resources=[
            {
                "resource_type": GROUP,
                "resource_name": group,
                "configs": [{"name": "share.auto.offset.reset", "value": value}],
            }
        ],
    )
    return answer["responses"][0]["error_code"]


def produce(admin, topic, *values, partition=0, **batch):
    answer = admin.call(
        "produce",
        9,
        acks=-1,
        timeout_ms=10000,
        topic_data=[
            {
                "name": topic,
                "partition_data": [
                    {"index": partition, "records": dict({"records": [[None, value] for value in values]}, **batch)}
                ],
            }
        ],
    )
    assert answer["responses"][0]["partition_responses"][0]["error_code"] == 0


def test_each_record_goes_to_one_member_until_somebody_has_done_it(admin, broker, second_broker, make_topic, group):
    topic = make_topic(2)
    ann, bob = Member(broker, group, topic).beat(), Member(second_broker, group, topic).beat()
    produce(admin, topic, "a", "b", "c", "d", "e")
    assert ann.fetch(most=4) == [(0, 0, 1, "a"), (0, 1, 1, "b"), (0, 2, 1, "c"), (0, 3, 1, "d")]
    assert bob.fetch() == [(0, 4, 1, "e")]
    assert ann.settle((0, 0, 3, [ACCEPT, RELEASE, REJECT, RENEW])) == [42], "who renews says so"
    assert ann.settle((0, 0, 3, [ACCEPT, RELEASE, REJECT, RENEW]), is_renew_ack=True) == [0]
    assert bob.fetch(settled=[(0, 4, 4, [ACCEPT])]) == [(0, 1, 2, "b")] and bob.errors == [0]
    assert ann.fetch(settled=[(0, 1, 1, [ACCEPT])]) == [] and ann.errors == [121], "it is bob's now"
    produce(admin, topic, "f", partition=1)
    assert ann.fetch() == [(1, 0, 1, "f")]
    assert ann.settle((0, 3, 3, [ACCEPT]), ends=True) == [0]
    assert bob.fetch() == [(1, 0, 2, "f")], "who ends its session gives the rest back"
    bob.beat(leaves=True)
    assert ann.fetch() == [(0, 1, 3, "b"), (1, 0, 3, "f")], "and so does who leaves"


def test_only_what_counts_is_handed_out(admin, broker, topic, group):
    """Records that were compressed come as others do, and those of a transaction when it was committed."""
    record = kafka_wire.encode_batch([[None, "packed"]])[61:]
    produce(admin, topic, records=[], body=gzip.compress(record), attributes=1, record_count=1, last_offset_delta=0)
    for value, is_committed in (("undone", False), ("done", True)):
        session = admin.call("init_producer_id", 4, transactional_id=topic, transaction_timeout_ms=60000)
        session = {name: session[name] for name in ("producer_id", "producer_epoch")}
        admin.call(
            "add_partitions_to_txn",
            3,
            v3_and_below_transactional_id=topic,
            v3_and_below_producer_id=session["producer_id"],
            v3_and_below_producer_epoch=session["producer_epoch"],
            v3_and_below_topics=[{"name": topic, "partitions": [0]}],
        )
        answer = admin.call(
            "produce",
            9,
            transactional_id=topic,
            acks=-1,
            timeout_ms=10000,
            topic_data=[
                {
                    "name": topic,
                    "partition_data": [
                        {"records": dict(records=[[None, value]], base_sequence=0, attributes=16, **session)}
                    ],
                }
            ],
        )
        assert answer["responses"][0]["partition_responses"][0]["error_code"] == 0
        assert admin.call("end_txn", 3, transactional_id=topic, committed=is_committed, **session)["error_code"] == 0
    assert Member(broker, group, topic).beat().fetch() == [(0, 0, 1, "packed"), (0, 3, 1, "done")]


def test_a_member_that_was_forgotten_waits_until_it_has_joined_again(admin, broker, second_broker, topic, group):
    ann = Member(broker, group, topic).beat()
    assert ann.fetch() == []
    sql(broker.dsn, f"DELETE FROM pgcursus.group_members WHERE member_id = '{ann.id}'")
    produce(admin, topic, "a")
    ann.begin(wait_ms=30000)
    time.sleep(0.1)
    again = Member(second_broker, group, topic)
    again.id = ann.id
    started = time.monotonic()
    again.beat()
    assert ann.finish() == [(0, 0, 1, "a")] and time.monotonic() - started < 10


def test_a_share_group_is_seen_and_moved(admin, second_broker, topic, group):
    ann = Member(second_broker, group, topic).beat()
    produce(admin, topic, "a", "b", "c")
    assert len(ann.fetch()) == 3 and ann.settle((0, 1, 1, [ACCEPT])) == [0]

    def stands():
        [found] = admin.call("describe_share_group_offsets", 1, groups=[{"group_id": group, "topics": None}])["groups"]
        return [(part["start_offset"], part["lag"]) for found in found["topics"] for part in found["partitions"]]

    def move(*offsets):
        answer = admin.call(
            "alter_share_group_offsets",
            0,
            group_id=group,
            topics=[
                {"topic_name": name, "partitions": [{"partition_index": 0, "start_offset": offset}]}
                for name, offset in offsets
            ],
        )
        return answer["error_code"], [found["partitions"][0]["error_code"] for found in answer["responses"]]

    assert stands() == [(0, 2)]
    listed = admin.call("list_groups", 5, types_filter=["share"])["groups"]
    assert {(found["group_type"], found["protocol_type"]) for found in listed} == {("share", "share")}
    assert group in [found["group_id"] for found in listed]
    [seen, none] = admin.call("share_group_describe", 1, group_ids=[group, "nobody"])["groups"]
    assert (seen["group_state"], none["error_code"]) == ("Stable", 69)
    [member] = seen["members"]
    assert (member["member_id"], member["client_id"], member["subscribed_topic_names"]) == (ann.id, "test", [topic])
    assert member["assignment"]["topic_partitions"] == [dict(ann.assigned, topic_name=topic)]
    assert move((topic, 2)) == (68, []), "while it has members"
    ann.beat(leaves=True)
    assert move((f"{topic}.none", 0), (topic, 9)) == (0, [3, 1])
    assert move((topic, 2)) == (0, [0]) and stands() == [(2, 1)]
    deleted = admin.call("delete_share_group_offsets", 0, group_id=group, topics=[{"topic_name": topic}])
    assert (deleted["error_code"], deleted["responses"][0]["error_code"], stands()) == (0, 0, [])


def test_a_group_begins_where_it_is_told(admin, broker, topic, new_name):
    group = new_name()
    produce(admin, topic, "old")

    def described():
        [found] = admin.call("describe_configs", 4, resources=[{"resource_type": GROUP, "resource_name": group}])[
            "results"
        ]
        return [(config["name"], config["value"], config["config_source"]) for config in found["configs"]]

    assert described() == [("share.auto.offset.reset", "latest", 5)]
    assert [set_start(admin, group, value) for value in ("latest", "by_duration:PT1H")] == [0, 40]
    assert described() == [("share.auto.offset.reset", "latest", 8)]
    ann = Member(broker, group, topic).beat()
    assert ann.fetch() == []
    produce(admin, topic, "new")
    wait_until(lambda: ann.fetch() == [(0, 1, 1, "new")], what="what came since")
