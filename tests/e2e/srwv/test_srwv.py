"""SRWV, Surgewave's native protocol, on two brokers and together with the other protocols."""

import gzip
import json
import struct

import pytest

import kafka_wire
from certificates import CertificateAuthority
from crs2_consumer import Consumer, fill, remove_records
from harness import sql, wait_until
from srwv_wire import QUIET, Client, Rejected

LONG_MS = 600000  # a timeout or a wait that never ends in a test
USERS = [
    {"principal": "root", "token": "r", "permissions": ["*"]},
    {"principal": "reader", "token": "s", "permissions": ["topic.read"]},
]


def values(response):
    return [record["value"] for record in response["records"]]


# ---- records -------------------------------------------------------------------------------------


@pytest.mark.smoke
def test_a_record_is_the_same_in_every_protocol(broker, second, client, topic):
    headers = [("trace", b"7"), ("none", None), ("cursus-event-type", b"Paid")]
    second.call("produce", topic=topic, records=[(b"k", b"v", headers), (None, None), (b"", b"")])
    client.publish(topic, b"own", 0, "p", "1")
    shown = sql(
        broker.dsn,
        f"""SELECT convert_from(key, 'UTF8'), convert_from(payload, 'UTF8'), headers, event_type
                                  FROM pgcursus.records WHERE topic = '{topic}' ORDER BY "offset" """,
    )
    assert [json.loads(shown[0][2])] == [{"trace": "7", "none": None}]
    assert shown[0][:2] + shown[0][3:] == ["k", "v", "Paid"]

    kafka = kafka_wire.Client(broker.listen)
    response = kafka.call(
        "fetch",
        4,
        replica_id=-1,
        max_wait_ms=0,
        max_bytes=1 << 20,
        topics=[{"topic": topic, "partitions": [{"partition": 0, "fetch_offset": 0, "partition_max_bytes": 1 << 20}]}],
    )
    kafka.close()
    batches = response["responses"][0]["partitions"][0]["records"]
    assert [r["value"] for batch in batches for r in batch["records"]] == [b"v".hex(), None, "", b"own".hex()]
    assert batches[0]["records"][0]["headers"] == [
        ["trace", b"7".hex()],
        ["none", None],
        ["cursus-event-type", b"Paid".hex()],
    ]

    found = second.fetch(topic)["records"]
    assert [(r["offset"], r["key"], r["value"]) for r in found] == [
        (0, b"k", b"v"),
        (1, None, None),
        (2, b"", b""),
        (3, None, b"own"),
    ]
    assert found[0]["headers"] == headers


def test_long_polls_do_not_block_later_requests_on_the_connection(first, second, topic):
    """A large request follows 100 long polls on the same connection."""
    waiting = [first.begin("fetch", topic=topic, offset=1, max_wait_ms=LONG_MS) for _ in range(100)]
    big = bytes(300000)
    assert first.call("produce", topic=topic, records=[(None, big)])["base_offset"] == 0
    assert first.call("ping")["server_time"] > 0
    second.call("produce", topic=topic, records=[(None, b"now")])
    assert [values(first.finish(number)) for number in waiting] == [[b"now"]] * 100


def test_produce_requests_on_one_connection_keep_their_order(first, new_name):
    """The order holds when the first request creates the topic, and for requests without a response."""
    topic, texts = new_name(), [str(number).encode() for number in range(200)]
    numbers = [first.begin("produce", topic=topic, records=[(None, text)]) for text in texts[:100]]
    assert [first.finish(number)["base_offset"] for number in numbers] == list(range(100))
    for text in texts[100:]:
        first.begin("produce", QUIET, topic=topic, records=[(None, text)])
    wait_until(lambda: values(first.fetch(topic)) == texts, what="all records, in order")


def test_a_consumer_that_is_behind_sees_the_high_watermark(first, second, topic):
    for _ in range(3):
        first.call("produce", topic=topic, records=[(None, b"x" * 100)])
    assert first.fetch(topic, 0, wait_ms=LONG_MS, max_bytes=1)["high_watermark"] == 3
    second.call("produce", topic=topic, records=[(None, b"y")])
    assert first.fetch(topic, 1, wait_ms=LONG_MS, max_bytes=1)["high_watermark"] == 4
    partitions = [dict(partition=0, start_offset=0)]
    first.call("subscribe", subscription_id="s", topic=topic, partitions=partitions, max_bytes_per_push=1)
    assert first.push()["high_watermark"] == 4


def test_an_idle_consumer_sees_new_records_without_a_gap(first, second, topic):
    for number in range(3):
        response = first.fetch(topic, number, wait_ms=20)
        assert (response["records"], response["high_watermark"]) == ([], number)
        second.call("produce", topic=topic, records=[(None, b"%d" % number)])
        assert values(first.fetch(topic, number, wait_ms=LONG_MS)) == [b"%d" % number]
    assert values(first.fetch(topic, 0)) == [b"0", b"1", b"2"]
    assert first.fetch(topic, 7)["high_watermark"] == 3, "beyond the end there is nothing to skip"


def test_fetch_skips_deleted_records(first, topic):
    first.call("produce", topic=topic, records=[(None, b"%d" % number) for number in range(5)])
    assert first.call("delete_records", topic=topic, partition=0, before_offset=3)["low_watermark"] == 3
    assert [record["offset"] for record in first.fetch(topic, 0)["records"]] == [3, 4]
    assert (
        first.call("delete_records", topic=topic, partition=0, before_offset=99)["low_watermark"] == 5
    ), "the offset is capped at the log end"


# ---- subscriptions -------------------------------------------------------------------------------


def test_a_subscription_is_limited_by_its_credit(first, second, make_topic):
    topic = make_topic(2)
    first.call(
        "subscribe",
        subscription_id="s",
        topic=topic,
        partitions=[{"partition": p, "start_offset": -2} for p in (0, 1)],
        max_bytes_per_push=100,
    )
    seen = []
    for number in range(4):  # each record exceeds the remaining credit
        second.call("produce", topic=topic, partition=number % 2, records=[(None, b"%d" % number * 200)])
        push = first.push() if number == 0 else first.push(0.1)
        if push:
            seen.append((push["partition"], values(push), push["is_last"]))
    assert seen == [(0, [b"0" * 200], True)]
    first.call("stream_ack", subscription_id="s", credit_bytes=10000)
    rest = [first.push() for _ in range(3)]
    assert sorted((push["partition"], *values(push)) for push in rest) == [
        (0, b"2" * 200),
        (1, b"1" * 200),
        (1, b"3" * 200),
    ]
    thrice = [{"partition": 0, "start_offset": -2}] * 3
    assert (
        first.error_code("subscribe", subscription_id="t", topic=topic, partitions=thrice) == 4
    ), "duplicate partitions are rejected"
    second.call("delete_topic", name=topic)
    wait_until(
        lambda: first.error_code("stream_ack", subscription_id="s", credit_bytes=1) == 111,
        what="the end of the subscription",
    )
    assert first.call("unsubscribe", subscription_id="s")["removed"] is False


# ---- groups --------------------------------------------------------------------------------------


class Member:
    """A group member. As the leader it assigns each member its index."""

    def __init__(self, client, group, member_id=None):
        self.client, self.group, self.id, self.generation = client, group, member_id, 0

    def begin(self):
        self.request = self.client.begin(
            "join_group",
            group_id=self.group,
            member_id=self.id,
            client_id="c",
            session_timeout_ms=LONG_MS,
            rebalance_timeout_ms=LONG_MS,
            protocols=[{"name": "range", "metadata": bytes(8)}],
        )

    def finish(self):
        response = self.client.finish(self.request)
        self.id, self.generation = response["member_id"], response["generation_id"]
        return [row["member_id"] for row in response["members"]]

    def join(self):
        self.begin()
        return self.finish()

    def sync(self, members=()):
        return self.client.begin(
            "sync_group",
            group_id=self.group,
            member_id=self.id,
            generation_id=self.generation,
            assignments=[{"member_id": name, "assignment": b"%d" % index} for index, name in enumerate(members)],
        )

    def heartbeat(self):
        return self.client.error_code(
            "heartbeat", group_id=self.group, member_id=self.id, generation_id=self.generation
        )


def test_members_on_two_brokers_rebalance(first, second, new_name):
    one = Member(first, new_name())
    two = Member(second, one.group)
    assert one.join() == [one.id], "a single member joins without waiting"
    two.begin()
    wait_until(lambda: one.heartbeat() == 11, what="the rebalance")
    # The leader's late SyncGroup succeeds, and the next generation still begins.
    assert first.finish(one.sync([one.id]))["assignment"] == b"0"
    members = one.join()
    assert two.finish() == []
    assert members == [one.id, two.id], "the oldest member is first"
    waiting = two.sync()
    assert first.finish(one.sync([one.id, two.id]))["assignment"] == b"0"
    assert second.finish(waiting)["assignment"] == b"1"
    assert (one.heartbeat(), two.heartbeat()) == (0, 0)
    assert two.join() == [] and two.generation == one.generation, "an unchanged rejoin causes no rebalance"
    second.call("leave_group", group_id=one.group, member_id=two.id)
    wait_until(lambda: one.heartbeat() == 11, what="the rebalance after the leave")


def test_a_subscription_with_a_null_topic_array_is_empty(first, new_name):
    response = first.call(
        "join_group",
        group_id=new_name(),
        member_id="",
        client_id="c",
        protocol_type="consumer",
        session_timeout_ms=LONG_MS,
        rebalance_timeout_ms=LONG_MS,
        protocols=[{"name": "range", "metadata": bytes.fromhex("0000ffff00000000")}],
    )
    assert response["generation_id"] == 1


def test_a_member_that_disconnects_while_joining_is_removed(first, second_broker, new_name):
    one = Member(first, new_name())
    one.join()
    with Client(second_broker.listen) as passing:
        Member(passing, one.group).begin()
        wait_until(lambda: one.heartbeat() == 11, what="a second member")
    # The socket times out long before the rebalance would.
    wait_until(lambda: one.join() == [one.id], what="a group of one")


def test_a_group_keeps_its_offsets_when_it_moves_from_srwv_to_kafka(broker, first, topic):
    kafka, group = kafka_wire.Client(broker.listen), topic
    join = dict(
        group_id=group,
        session_timeout_ms=LONG_MS,
        rebalance_timeout_ms=LONG_MS,
        protocol_type="consumer",
        protocols=[{"name": "range", "metadata": ""}],
    )
    member = Member(first, group)
    member.join()
    first.finish(member.sync([member.id]))
    first.call("produce", topic=topic, records=[(None, b"x")] * 9)
    first.call(
        "commit_offset", group_id=group, member_id=member.id, generation_id=member.generation, topic=topic, offset=7
    )
    assert kafka.call("join_group", 3, **join)["error_code"] == 23, "Kafka and SRWV members cannot share a group"
    first.call("leave_group", group_id=group, member_id=member.id)
    assert kafka.call("join_group", 3, **join)["generation_id"] > member.generation
    with pytest.raises(Rejected, match="17"):
        Member(first, group).join()
    kafka.close()
    first.call("commit_offset", group_id=group, topic=topic, offset=4)
    assert first.call("fetch_offset", group_id=group, topic=topic)["offset"] == 4
    assert sql(broker.dsn, f"SELECT committed, lag FROM pgcursus.group_lag WHERE topic = '{topic}'") == [["4", "5"]]


# ---- administration ------------------------------------------------------------------------------


def test_broker_configs_are_read_only(first, topic):
    keys = ["num.partitions", "sasl_users", "missing"]
    shown = {"is_read_only": True, "is_default": True, "is_sensitive": False}
    assert first.call("describe_broker_config", broker_id=-1, keys=keys)["configs"] == [
        {**shown, "name": "sasl_users", "value": "********", "is_sensitive": True},
        {**shown, "name": "num.partitions", "value": "1"},
    ]
    assert first.error_code("describe_broker_config", broker_id=12345) == 2
    assert first.error_code("alter_broker_config", updates=[{"key": "num.partitions", "value": "7"}]) == 50
    elected = first.call(
        "elect_leader", partitions=[{"topic": topic}, {"topic": topic, "partition": 9}, {"topic": "missing"}]
    )
    assert [row["error_code"] for row in elected["results"]] == [0, 4, 3]
    assert first.error_code("plugins") == 90


@pytest.mark.slow
def test_srwv_settings_take_effect(start_broker, database):
    def is_compressed(client, topic):
        client.call("produce", topic=topic, records=[(None, bytes(5000))])
        client.begin("fetch", topic=topic, max_wait_ms=LONG_MS)
        return len(client.frame()[-1]) < 5000

    with Client(start_broker(database, default_partitions=2).listen) as client:
        assert client.error_code("produce", topic="t", partition=1, records=[(None, b"x")]) == 0
        assert not is_compressed(client, "t")
    broker = start_broker(
        database, auto_create_topics=False, srwv_compression="always", srwv_max_subscriptions=1, nack_max_retries=1
    )
    with Client(broker.listen) as client:
        assert client.error_code("produce", topic="u", records=[(None, b"x")]) == 3
        assert is_compressed(client, "t")
        assert [client.call("nack", topic="t", offset=0)["routed_to_dlq"] for _ in range(2)] == [False, True]
        assert [client.error_code("subscribe", subscription_id=name, topic="t") == 0 for name in "ab"] == [True, False]


def test_an_unsupported_opcode_leaves_the_connection_open(first):
    first.socket.sendall(struct.pack(">BBIHi", 0, 0, 1000, 0x1000, 0))
    assert first.frame()[4] == 2
    assert first.error_code("ping") == 0


def test_compaction_and_integrity_checks_run_on_request(start_broker, database):
    """Both requests can cover all topics, so the test has its own database."""
    first, second = (Client(start_broker(database).listen) for _ in range(2))
    topic = "compacted"
    first.call("create_topic", name="plain", partitions=1)
    first.call("create_topic", name=topic, partitions=2, configs=[{"key": "cleanup.policy", "value": "compact"}])
    for number in range(4):
        first.call("produce", topic=topic, records=[(b"k", b"%d" % number)])
    done = second.call("trigger_log_compaction")
    assert done["success"] and done["records_removed"] == 3 and done["bytes_removed"] >= 6
    wait_until(lambda: values(first.fetch(topic)) == [b"3"], what="the other broker to drop its cached batches")
    shown = [row for row in first.call("get_compaction_status")["topics"] if row["topic"] == topic]
    assert shown == [
        {"topic": topic, "partition_count": 2, "cleanup_policy": "compact", "segment_count": 3, "total_bytes": 2}
    ]

    checked = first.call("verify_log_integrity", topic=topic, partition=-1, include_details=True)
    assert checked.pop("duration_ms") >= 0
    assert checked == {
        "batches_checked": 1,
        "corrupted_batches": 0,
        "bytes_checked": 2,
        "corrupted_bytes": 0,
        "partitions_checked": 2,
        "topics_verified": [topic],
        "details": [],
    }
    assert sorted(first.call("verify_log_integrity", partition=-1)["topics_verified"]) == [topic, "plain"]
    assert [first.error_code("verify_log_integrity", topic=name, partition=2) for name in (topic, "missing")] == [4, 3]
    first.close()
    second.close()


def test_client_telemetry_is_stored_as_records(first, second):
    """Telemetry is collected only if the topic _client_telemetry exists."""
    otlp = gzip.compress(b"\x0a\x07\x12\x05\x12\x03\x0a\x01m")
    name, push = "_client_telemetry", {"compression_type": 1, "metrics": otlp}
    subscription = first.call("get_telemetry_subscriptions", client_instance_id="00" * 16)
    own = subscription["client_instance_id"]
    assert own != "00" * 16 and (subscription["subscription_id"], subscription["requested_metrics"]) == (0, [])
    assert first.call("push_telemetry", client_instance_id=own, **push)["error_code"] == 0
    first.call("create_topic", name=name, partitions=1)
    subscription = second.call("get_telemetry_subscriptions", client_instance_id=own)
    assert (subscription["client_instance_id"], subscription["requested_metrics"]) == (own, [""])
    push |= {"client_instance_id": own, "subscription_id": subscription["subscription_id"]}
    assert first.error_code("push_telemetry", **push | {"metrics": bytes(1 << 20) + b"x"}) == 9
    assert first.error_code("push_telemetry", **push | {"metrics": gzip.compress(b"not OTLP")}) == 2
    assert [second.error_code("push_telemetry", terminating=True, **push) for _ in range(2)] == [0, 2]
    [record] = first.fetch(name)["records"]
    assert (record["key"].hex(), record["value"], record["headers"]) == (
        own,
        otlp,
        [("subscription", b"%d" % subscription["subscription_id"]), ("compression", b"1"), ("terminating", b"1")],
    )
    first.call("delete_topic", name=name)


# ---- authorization -------------------------------------------------------------------------------


def test_authentication_and_permissions_are_enforced(start_broker, database, tmp_path, scratch):
    """Runs over TLS, where the protocol is also detected from the first four bytes."""
    users = tmp_path / "users.yaml"
    users.write_text(json.dumps(USERS))
    ca = CertificateAuthority(tmp_path / "certificates")
    certificate, key = ca.issue("localhost")
    broker = start_broker(
        database, enable_sasl=True, sasl_users=users, use_tls=True, tls_cert_path=certificate, tls_key_path=key
    )
    with Client(broker.listen, ca_certificate=ca.certificate) as client:

        def rejections():
            return [
                client.error_code(name, **fields)
                for name, fields in (
                    ("ping", {}),
                    ("fetch", {"topic": "t", "max_wait_ms": 0}),
                    ("produce", {"topic": "t", "records": [(None, b"x")]}),
                    ("create_topic", {"name": "u", "partitions": 1}),
                    ("list_groups", {}),
                    ("cross_topic_txn_begin", {}),
                    ("list_transactions", {}),
                    ("get_quota_config", {}),
                    ("describe_acls", {}),
                    ("describe_broker_config", {"broker_id": -1}),
                )
            ]

        assert rejections() == [0] + 9 * [6]
        assert client.error_code("authenticate", principal="root", token="wrong") == 6
        assert client.call("authenticate", principal="root", token="r") == {"principal": "root"}
        assert rejections() == 10 * [0]
        client.call("authenticate", principal="reader", token="s")
        assert rejections() == [0, 0, 7, 7, 19, 7, 7, 7, 7, 7]
        assert client.error_code("fetch", topic="missing") == 7, "auto-creation requires permission"

        # ACLs treat a bucket as the topic _kv_NAME, and they also apply to open watches.
        sql(database, "SELECT pgcursus.create_bucket('b')")
        assert [client.error_code("kv_get", bucket="b", key="k"), client.error_code("kv_put", bucket="b", key="k")] == [
            122,
            7,
        ]
        client.call("kv_watch", bucket="b")
        sql(database, "SELECT pgcursus.add_acl_entry('topic', '_kv_b', 'User:boss', 'all')")
        wait_until(lambda: client.error_code("kv_get", bucket="b", key="k") == 7, what="the ACL")
        sql(database, "SELECT pgcursus.kv_put('b', 'k', 'secret')")
        assert client.push(0.7) is None and client.call("kv_list_buckets")["buckets"] == []


def test_a_topic_that_is_named_several_times_is_described_once(broker, first, topic, new_name):
    """Otherwise a small request could cause a response of gigabytes."""
    kafka = kafka_wire.Client(broker.listen)
    other = new_name()
    assert [
        t["name"] for t in kafka.call("metadata", 9, topics=[{"name": n} for n in (topic, other, topic)])["topics"]
    ] == [topic, other]
    kafka.close()
    assert [t["name"] for t in first.call("get_metadata", topics=[topic, topic])["topics"]] == [topic]


def test_a_false_uncompressed_size_allocates_no_memory(broker, first):
    before = broker.resident_bytes()
    for claimed in (1 << 30, (1 << 31) - 1, 99 << 20):
        payload = struct.pack(">i", claimed) + b"\x1f" + b"a" * 1000
        first.last += 1
        first.sent[first.last] = "ping"
        first.socket.sendall(struct.pack(">BBIHi", 1, 0, first.last, 2, len(payload)) + payload)
        with pytest.raises(Rejected, match="^9 " if claimed > 100 << 20 else "^2 "):
            first.finish(first.last)
    assert broker.resident_bytes() - before < 20 << 20
    assert first.error_code("fetch", topic="a b", max_wait_ms=LONG_MS) == 2


# ---- habits of Surgewave's client ----------------------------------------------------------------


def test_a_subscription_with_default_pushes_starts_with_more_credit(first, topic):
    for _ in range(4):
        first.call("produce", topic=topic, records=[(None, bytes(900000))])
    first.call("subscribe", subscription_id="s", topic=topic, partitions=[{"partition": 0, "start_offset": -2}])
    assert [len(first.push()["records"]) for _ in range(4)] == [1] * 4


def test_idle_partitions_do_not_stall_buffered_records(first, make_topic):
    topic = make_topic(2)
    first.call("produce", topic=topic, partition=1, records=[(None, b"a")])
    assert values(first.fetch(topic, partition=1, wait_ms=1000)) == [b"a"]
    long_polls = []

    def is_cut_short():
        """The broker shortens long polls once one has waited for 0.9 s. A slow read leaves less of its second."""
        long_polls.append(first.begin("fetch", topic=topic, max_wait_ms=LONG_MS))
        assert values(first.fetch(topic, wait_ms=1000)) == []
        return first.responses.keys() & long_polls

    assert values(first.finish(min(wait_until(is_cut_short, what="the end of a long poll")))) == []
    assert values(first.fetch(topic, offset=1, partition=1, wait_ms=1)) == []
    waiting = first.begin("fetch", topic=topic, max_wait_ms=LONG_MS)
    first.call("produce", topic=topic, records=[(None, b"b")])
    assert values(first.finish(waiting)) == [b"b"], "with the buffer drained, a fetch waits again"


def test_an_error_message_is_valid_utf8(first):
    for prefix in "", "x":  # one of them makes the truncation split a character
        with pytest.raises(Rejected) as rejected:
            first.call("subscribe", subscription_id="s", topic=prefix + "é" * 400)
        assert "\ufffd" not in str(rejected.value)


def test_the_broker_shows_the_size_limit_of_this_protocol(first):
    [config] = first.call("describe_broker_config", broker_id=-1, keys=["message.max.bytes"])["configs"]
    assert config["value"] == str(100 << 20)


def test_fetch_offset_returns_a_committed_offset_that_retention_has_passed(broker, second, client, topic):
    fill(client, topic, 3)
    consumer = Consumer(client, topic, topic)
    consumer.commit(0, 1)
    remove_records(broker, topic, 2)
    assert consumer.consume(offset=2) == [2]
    assert second.call("fetch_offset", group_id=topic, topic=topic)["offset"] == 1
