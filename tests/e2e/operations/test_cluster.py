"""Several brokers on one database: membership, partition leadership and notifications."""

import json
import os
import signal
import time

import pytest

import crs2client as crs2
import kafka_wire
from crs2_stream import Stream
from crs2client import Batch, Record
from deployment import wait_for_discovery
from harness import SLOWNESS, sql, wait_until
from rejection import Text, rejected

pytestmark = pytest.mark.gate


def status(client):
    text = client.call("CLUSTER_STATUS").text
    assert text.startswith("OK cluster=")
    return json.loads(text.removeprefix("OK cluster="))


def brokers_of(client):
    text = client.call("LIST_CLUSTER").text
    assert text.startswith("OK brokers=")
    return json.loads(text.removeprefix("OK brokers="))


def active(client):
    return sorted(b["id"] for b in brokers_of(client) if b["status"] == "active")


def metadata(client, topic):
    return client.call("METADATA", topic=topic).ok_fields


def leaders(client, topic):
    return metadata(client, topic)["leaders"].split(",")


class Trio:
    def __init__(self, start, dsn, names="abc"):
        self.dsn = dsn
        self.brokers = {name: start(dsn, broker_id=name) for name in names}
        self.clients = {name: broker.client() for name, broker in self.brokers.items()}
        wait_for_discovery(*self.brokers.values())

    def address(self, name):
        return self.brokers[name].listen


@pytest.fixture
def trio(start_broker, database):
    cluster = Trio(start_broker, database)
    yield cluster
    for client in cluster.clients.values():
        client.close()


def test_membership_and_leadership_follow_a_kill_and_a_shutdown(trio, new_name):
    """One test covers all phases, because three brokers are slow to start under the sanitizers."""
    a, b = trio.clients["a"], trio.clients["b"]
    topic = new_name()
    a.call("CREATE", topic=topic, partitions=48)  # enough for every broker to lead some

    # All brokers report the same leaders, and every broker leads some partitions.
    assert set(leaders(a, topic)) == {trio.address(n) for n in "abc"}
    assert leaders(a, topic) == leaders(b, topic) == leaders(trio.clients["c"], topic)
    described = a.call("DESCRIBE", topic=topic).json["partitions"]
    assert [p["leader"] for p in described] == leaders(a, topic)
    assert {(tuple(p["replicas"]), tuple(p["isr"])) for p in described} == {(("a", "b", "c"),) * 2}
    before = leaders(a, topic)

    # LIST_CLUSTER and CLUSTER_STATUS have their keys in the specified order.
    assert [list(item) for item in brokers_of(b)] == [["id", "addr", "client_addr", "status", "last_seen"]] * 3
    seen = status(b)
    assert list(seen) == [
        "raft_leader",
        "raft_state",
        "raft_applied_index",
        "raft_commit_index",
        "raft_last_log_index",
        "raft_last_snapshot_index",
        "raft_last_snapshot_term",
        "broker_count",
        "active_brokers",
        "inactive_brokers",
        "partition_count",
        "leaderless_partitions",
        "under_replicated_partitions",
        "brokers",
        "partitions",
    ]
    assert (seen["broker_count"], seen["active_brokers"], seen["partition_count"]) == (3, 3, 48)
    assert seen["brokers"][0] == {
        "id": "a",
        "status": "active",
        "addr": trio.address("a"),
        "client_addr": trio.address("a"),
    }
    assert [p["key"] for p in seen["partitions"]] == sorted(f"{topic}-{n}" for n in range(48))
    first = seen["partitions"][0]
    assert list(first) == [
        "key",
        "topic",
        "partition",
        "leader",
        "leader_epoch",
        "replicas",
        "isr",
        "committed_hwm",
        "leader_available",
        "under_replicated",
    ]
    assert trio.address(first["leader"]) == before[first["partition"]]
    housekeeping_leaders = wait_until(
        lambda: [n for n, c in trio.clients.items() if status(c)["raft_state"] == "Leader"],
        what="a housekeeping leader",
    )
    assert status(a)["raft_leader"] == trio.address(housekeeping_leaders[0])

    rows = sql(trio.dsn, "SELECT broker_id, address, alive FROM pgcursus.brokers ORDER BY 1")
    assert rows == [[n, trio.address(n), "t"] for n in "abc"]

    # A killed broker stays listed as inactive.
    trio.brokers["c"].kill()
    wait_until(lambda: active(a) == ["a", "b"], what="the killed broker to be inactive")
    wait_until(lambda: trio.address("c") not in leaders(a, topic), what="new leaders for its partitions")
    assert [x for x in zip(before, leaders(a, topic)) if x[0] != x[1] and x[0] != trio.address("c")] == []
    seen = status(a)
    assert (seen["broker_count"], seen["inactive_brokers"], seen["under_replicated_partitions"]) == (3, 1, 48)
    assert {b["id"]: b["status"] for b in seen["brokers"]} == {"a": "active", "b": "active", "c": "inactive"}
    first = seen["partitions"][0]
    assert (first["replicas"], first["isr"], first["under_replicated"]) == (["a", "b", "c"], ["a", "b"], True)

    # A stopped broker unregisters.
    trio.brokers["b"].stop()
    assert [item["id"] for item in brokers_of(a)] == ["a", "c"]
    wait_until(lambda: set(leaders(a, topic)) == {trio.address("a")}, what="one leader")


# ---- ELECT_LEADER --------------------------------------------------------------------------------


E = {"command": "ELECT_LEADER"}
ELECTION_REJECTIONS = {
    "topic_missing": ({"topic": None}, "missing_topic", E),
    "topic_blank": ({"topic": " "}, "missing_topic", E),
    "partition_missing": ({"partition": None}, "invalid_partition", E),
    "partition_word": ({"partition": "x"}, "invalid_partition", E),
    "partition_negative": ({"partition": "-1"}, "invalid_partition", E),
    "broker_missing": ({"broker": None}, "missing_broker", E),
    "broker_blank": ({"broker": "  "}, "missing_broker", E),
    "topic_unknown": ({"topic": "no-such"}, "partition_not_found", {"topic": "no-such", "partition": "0"}),
    "partition_unknown": ({"partition": "9"}, "partition_not_found", {"partition": "9"}),
    "partition_33_bits": ({"partition": str(1 << 32)}, "partition_not_found", {"partition": str(1 << 32)}),
    "broker_unknown": (
        {"broker": "unknown_broker"},
        "leader_election_rejected",
        {"partition": "0", "broker": "unknown_broker", "reason": Text()},
    ),
}


@pytest.mark.parametrize("case", ELECTION_REJECTIONS)
def test_elect_leader_rejects_invalid_requests(client, topic, case):
    changes, code, expected = ELECTION_REJECTIONS[case]
    fields = dict(topic=topic, partition="0", broker="b") | changes
    if code in ("partition_not_found", "leader_election_rejected"):
        expected = {"topic": topic} | expected
    rejected(client, "ELECT_LEADER", {k: v for k, v in fields.items() if v is not None}, code, **expected)


def leader_for_kafka(broker, topic):
    connection = kafka_wire.Client(broker.listen)
    response = connection.call("metadata", 12, topics=[{"name": topic}])
    connection.close()
    leader = next(p["leader_id"] for p in response["topics"][0]["partitions"] if p["partition_index"] == 0)
    return next(f"{b['host']}:{b['port']}" for b in response["brokers"] if b["node_id"] == leader)


def test_elect_leader_moves_leadership_and_bumps_the_epoch(broker, client, second_client, make_topic):
    topic = make_topic(2)
    ids = wait_until(lambda: (lambda found: found if len(found) >= 2 else None)(active(client)), what="two brokers")
    address = {b["id"]: b["addr"] for b in brokers_of(client)}
    here = next(i for i in ids if address[i] == leaders(client, topic)[0])
    other = next(i for i in ids if i != here)
    response = client.call("ELECT_LEADER", topic=topic, partition=0, broker=other)
    assert list(response.ok_fields.items()) == [
        ("topic", topic),
        ("partition", "0"),
        ("previous_leader", here),
        ("leader", other),
        ("leader_epoch", "1"),
        ("changed", "true"),
    ]
    for connection in (client, second_client):
        assert leaders(connection, topic)[0] == address[other]
        assert metadata(connection, topic)["epochs"] == "1,0"
    wait_until(lambda: leader_for_kafka(broker, topic) == address[other], what="the elected leader")
    again = second_client.call("ELECT_LEADER", topic=topic, partition=0, broker=other).ok_fields
    assert (again["previous_leader"], again["leader_epoch"], again["changed"]) == (other, "1", "false")
    back = second_client.call("ELECT_LEADER", topic=topic, partition=0, broker=here).ok_fields
    assert (back["previous_leader"], back["leader"], back["leader_epoch"]) == (other, here, "2")


@pytest.mark.slow
def test_without_distribution_a_broker_leads_all_partitions(start_broker, database, new_name):
    start_broker(database, broker_id="other")
    broker, topic = start_broker(database, enabled_distribution=False, broker_id="alone"), new_name()
    with broker.client() as client:
        rejected(client, "CLUSTER_STATUS", {}, "distribution_required", command="CLUSTER_STATUS")
        rejected(client, "ELECT_LEADER", {}, "distribution_required", command="ELECT_LEADER")
        rejected(client, "LIST_CLUSTER", {}, "distribution_not_enabled")
        client.call("CREATE", topic=topic, partitions=3)
        fields = metadata(client, topic)
        assert (fields["leaders"], fields["epochs"]) == (",".join([broker.listen] * 3), "0,0,0")
        partition = client.call("DESCRIBE", topic=topic).json["partitions"][0]
        assert (partition["leader"], partition["replicas"], partition["isr"]) == (broker.listen, ["alone"], ["alone"])


@pytest.mark.slow
def test_a_shared_advertised_address_is_reported_for_every_broker(start_broker, database, new_name):
    topic = new_name()
    brokers = [start_broker(database, broker_id=name, advertise="balancer.example:9000") for name in "ab"]
    with brokers[0].client() as client:
        client.call("CREATE", topic=topic, partitions=4)
        wait_until(lambda: len(active(client)) == 2, what="both brokers")
        assert set(leaders(client, topic)) == {"balancer.example:9000"}
        assert {b["client_addr"] for b in brokers_of(client)} == {"balancer.example:9000"}


# ---- notifications -------------------------------------------------------------------------------


def test_notifications_wake_consumers_on_another_broker_without_polling(start_broker, database, new_name):
    """Fallback polling is disabled, so only a notification can deliver a record."""
    reader, writer = [start_broker(database, wait_poll_interval_ms=3600000) for _ in range(2)]
    topic = new_name()
    with writer.client() as publisher, reader.client() as client:
        publisher.call("CREATE", topic=topic, partitions=1)
        with Stream(reader, topic) as stream:
            end = 0

            def probe():
                nonlocal end
                end = publisher.publish(topic, "hello")["last_offset"]
                try:
                    frame = stream.frame(0.5 / SLOWNESS)
                except TimeoutError:
                    return None
                return frame.payload and frame.batch.records

            # A broker sends notifications only once it has seen another broker register.
            received = wait_until(probe, what="a notification")
            stream.records(end - received[-1].offset)
            for n in range(20):
                publisher.publish(topic, f"{n}")
                assert stream.payloads(1) == [b"%d" % n]
        for n in range(end + 21, end + 31):
            request = client.send("CONSUME", dict(topic=topic, partition=0, offset=n, member="m", wait_ms=25000))
            time.sleep(0.02)
            publisher.publish(topic, f"{n}")
            assert [r.payload for r in client.response(request).batch.records] == [b"%d" % n]


def test_an_append_sends_at_most_one_notification(broker, second_broker, second_client, make_topic):
    topic = make_topic(40)
    streams = [Stream(broker, topic, partition=n) for n in range(40)]
    try:
        before = second_broker.metric("pgcursus_notifications_sent_total")
        for n in range(40):
            second_client.send_payload("PUBLISH", crs2.encode_batch(Batch(topic, n, [Record(b"x")])))
        for _ in range(40):
            second_client.response()
        assert [s.payloads(1) for s in streams] == [[b"x"]] * 40
        assert wait_until(lambda: second_broker.metric("pgcursus_notifications_sent_total") - before) <= 40
    finally:
        for stream in streams:
            stream.client.close()


@pytest.mark.slow
def test_notifications_are_rare_until_another_broker_has_a_waiting_consumer(start_broker, database, new_name):
    reader, writer = [start_broker(database, wait_poll_interval_ms=3600000) for _ in range(2)]
    topic = new_name()
    with writer.client() as client:
        client.call("CREATE", topic=topic, partitions=1)

        def exceeds_the_lazy_rate():
            """The rate is one notification per 250 ms, and one more per probe period of 5 s."""
            began, before = time.monotonic(), writer.metric("pgcursus_notifications_sent_total")
            for _ in range(30):
                client.publish(topic, "x")
            sent = writer.metric("pgcursus_notifications_sent_total") - before
            return sent > 3 + (time.monotonic() - began) * (1 / 0.25 + 1 / 5)

        wait_until(lambda: exceeds_the_lazy_rate() or writer.metric("pgcursus_notifications_sent_total"))
        with Stream(writer, topic):
            assert not exceeds_the_lazy_rate()
        assert reader.metric("pgcursus_notifications_sent_total") == 0
        with Stream(reader, topic):
            wait_until(exceeds_the_lazy_rate, what="prompt notifications")


@pytest.mark.slow
def test_a_single_broker_sends_no_notifications(start_broker, database, new_name):
    broker, topic = start_broker(database), new_name()
    with broker.client() as client:
        client.call("CREATE", topic=topic, partitions=1)

        def sends_no_notifications():
            before = broker.metric("pgcursus_notifications_sent_total")
            for n in range(20):
                client.publish(topic, f"{n}")
            return broker.metric("pgcursus_notifications_sent_total") == before

        wait_until(sends_no_notifications, what="the end of notifications")  # once it knows that it is alone


def test_a_newer_stream_on_another_broker_takes_over(broker, second_broker, client, topic):
    client.publish(topic, "a")
    with Stream(broker, topic, group="one") as older:
        assert older.payloads(1) == [b"a"]
        with Stream(second_broker, topic, group="one", offset=1) as newer:
            assert older.end() == {"reason": "removed", "offset": "1"}
            client.publish(topic, "b")
            assert newer.payloads(1) == [b"b"]


# The listener is recognized by its ping, which starts after two seconds.
LISTENER = (
    "SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND application_name = 'pgcursus reader'"
    " AND query LIKE '%pg_notification_queue_usage%'"
)


@pytest.fixture
def remote_stream(start_broker, database):
    """Yields a publisher on one broker, a stream on another, and the pid of the second broker's LISTEN backend."""
    reader, writer = start_broker(database, broker_id="reader"), start_broker(database, broker_id="writer")
    with writer.client() as client:
        client.call("CREATE", topic="t", partitions=1)
        with Stream(reader, "t") as stream:
            client.publish("t", "a")
            assert stream.payloads(1) == [b"a"]
            [[pid]] = wait_until(lambda: sql(database, LISTENER), every=0.2, what="the listener")
            yield client, stream, int(pid)


def wait_for_new_listener(database, old_pid):
    wait_until(lambda: sql(database, f"{LISTENER} AND pid <> {old_pid}"), every=0.2, what="a new listener")


@pytest.mark.slow
def test_a_terminated_listener_is_replaced_and_delivery_continues(remote_stream, database):
    client, stream, pid = remote_stream
    sql(database, f"SELECT pg_terminate_backend({pid})")
    client.publish("t", "b")
    assert stream.payloads(1) == [b"b"]
    wait_for_new_listener(database, pid)


@pytest.mark.slow
def test_delivery_continues_while_the_listener_hangs(remote_stream, cluster, database):
    """Stopping the listener's backend looks like packet loss to the broker."""
    client, stream, pid = remote_stream
    [[name]] = sql(database, "SELECT current_database()")
    os.kill(pid, signal.SIGSTOP)
    try:
        sql(cluster.dsn, f"ALTER DATABASE {name} ALLOW_CONNECTIONS false")  # delivery must not need a new listener
        client.publish("t", "b")
        assert stream.payloads(1) == [b"b"]
        sql(cluster.dsn, f"ALTER DATABASE {name} ALLOW_CONNECTIONS true")
        wait_for_new_listener(database, pid)
    finally:
        os.kill(pid, signal.SIGCONT)
