"""SRWV share groups on two brokers, together with SQL workers."""

import time

import pytest

from harness import sql, wait_until
from srwv_worker import ACCEPT, EXTEND, REJECT, RELEASE, SKIP, Worker


@pytest.fixture
def group(broker, new_name):
    """The name of a share group whose leases outlast every wait."""
    name = new_name()
    sql(broker.dsn, f"SELECT pgcursus.configure_queue('{name}', lease => '1 hour')")
    return name


def produce(connection, topic, *values, partition=0):
    connection.call("produce", topic=topic, partition=partition, records=[(None, value) for value in values])


def test_each_record_is_acquired_by_one_member_across_brokers(first, second, make_topic, group):
    topic = make_topic(2)
    ann, bob = Worker(first, group, topic), Worker(second, group, topic)
    produce(first, topic, b"a", b"b", b"c")
    produce(second, topic, b"d", partition=1)
    got = ann.fetch(max_bytes=1), bob.fetch(), ann.fetch()
    assert sorted(job for jobs in got for job in jobs) == [
        (0, 0, 1, b"a"),
        (0, 1, 1, b"b"),
        (0, 2, 1, b"c"),
        (1, 0, 1, b"d"),
    ]
    assert len(got[0]) == 1 and got[2] == [], "max_bytes limits the fetch, and bob acquires the rest"
    partition, offset, *_ = got[0][0]
    assert ann.acknowledge((partition, offset, offset, [ACCEPT])) == [0, 0]
    assert ann.acknowledge((partition, offset, offset, [ACCEPT]))[partition] == 16, "the record is already acknowledged"


def test_a_delayed_share_fetch_is_woken_when_a_record_becomes_available(broker, first, second, topic, group):
    """Covers a new record, a release, an expired lease and a member that leaves."""
    ann, bob = Worker(first, group, topic), Worker(second, group, topic)

    def woken(cause):
        waiting = ann.begin(wait_ms=60000)
        time.sleep(0.05)
        cause()
        return ann.finish(waiting)

    assert woken(lambda: produce(second, topic, b"a")) == [(0, 0, 1, b"a")]
    assert ann.acknowledge((0, 0, 0, [RELEASE])) == [0]
    assert bob.fetch() == [(0, 0, 2, b"a")]
    assert woken(lambda: bob.acknowledge((0, 0, 0, [RELEASE]))) == [(0, 0, 3, b"a")]
    assert ann.fetch(acknowledgements=[(0, 0, 0, [ACCEPT])]) == [] and ann.errors == [0]

    produce(first, topic, b"b")
    sql(broker.dsn, f"SELECT FROM pgcursus.take('{group}', '{topic}', lease => '300 ms')")
    assert woken(lambda: None) == [(0, 1, 2, b"b")]
    assert ann.acknowledge((0, 1, 1, [RELEASE])) == [0]
    [[receipt]] = sql(broker.dsn, f"SELECT receipt FROM pgcursus.take('{group}', '{topic}')")
    assert woken(lambda: sql(broker.dsn, f"SELECT pgcursus.release('{receipt}')")) == [(0, 1, 3, b"b")]
    assert ann.acknowledge((0, 1, 1, [ACCEPT])) == [0]

    produce(first, topic, b"c")
    assert bob.fetch() == [(0, 2, 1, b"c")]
    assert woken(lambda: second.call("share_group_leave", group_id=group, member_id=bob.id)) == [(0, 2, 2, b"c")]
    assert second.error_code("share_fetch", group_id=group, member_id=bob.id, topics=bob.parts()) == 15


def test_a_share_fetch_reports_the_high_watermark_of_the_partition(first, topic, new_name):
    ann = Worker(first, new_name(), topic)
    for value in b"a", b"b", b"c":
        produce(first, topic, value * 100)
    response = first.call("share_fetch", group_id=ann.group, member_id=ann.id, max_bytes=1, topics=ann.parts())
    [partition] = response["topics"][0]["partitions"]
    assert (partition["acquired"][-1]["last_offset"], partition["high_watermark"]) == (0, 3)


def test_a_partition_named_twice_is_acquired_once(first, topic, new_name):
    ann = Worker(first, new_name(), topic)
    produce(first, topic, b"a")
    parts = ann.parts()
    parts[0]["partitions"] *= 2
    response = first.call("share_fetch", group_id=ann.group, member_id=ann.id, max_bytes=1 << 20, topics=parts)
    assert [len(part["acquired"]) for part in response["topics"][0]["partitions"]] == [1, 0]


def test_all_waiting_members_get_records_when_there_are_enough(first, second, topic, group):
    """One waiting member polls PostgreSQL at a time. When it gets records, the next one takes over."""
    workers = [Worker(connection, group, topic) for connection in (first, second) for _ in range(10)]
    waiting = [(worker, worker.begin(wait_ms=60000)) for worker in workers]
    time.sleep(0.1)
    produce(first, topic, *[b"x"] * 2000)
    assert sorted(offset for worker, number in waiting for _, offset, _, _ in worker.finish(number)) == list(
        range(2000)
    )


def test_each_record_of_a_range_is_acknowledged_individually(first, second, topic, group):
    ann = Worker(first, group, topic)
    produce(first, topic, *(b"%d" % n for n in range(8)))
    assert [job[1] for job in ann.fetch()] == list(range(8))
    assert ann.acknowledge((0, 0, 7, [ACCEPT, RELEASE, RELEASE, REJECT, EXTEND, ACCEPT])) == [0]
    assert [job[:3] for job in ann.fetch()] == [(0, 1, 2), (0, 2, 2)]
    assert ann.acknowledge((0, 1, 2, [9])) == [2]
    assert ann.acknowledge((0, 1, 2, [ACCEPT]), (0, 3, 4, [SKIP, ACCEPT])) == [0]
    wait_until(
        lambda: second.error_code("fetch", topic=f"{topic}.dlq") == 0
        and [r["value"] for r in second.fetch(f"{topic}.dlq")["records"]] == [b"3"],
        what="the dead letter",
    )
    assert ("__dlq.errors.delivery.count", b"1") in second.fetch(f"{topic}.dlq")["records"][0]["headers"]


def test_a_share_group_is_described_and_its_offsets_are_reset(broker, first, second, topic, group, new_name):
    ann = Worker(first, group, topic)
    produce(first, topic, b"a", b"b", b"c")
    ann.fetch()
    ann.acknowledge((0, 0, 0, [ACCEPT]))
    groups = second.call("share_group_describe", group_ids=[group, "unknown_group", group])["groups"]
    assert [(g["state"], len(g["members"])) for g in groups] == [
        ("Stable", 1),
        ("", 0),
        ("Stable", 0),
    ], "a repeated group lists its members once"
    assert groups[0]["members"][0]["topics"] == [topic]
    assert groups[0]["members"][0]["assignment"] == [ann.assigned]
    listed = {g["group_id"]: (g["protocol_type"], g["state"]) for g in second.call("list_groups")["groups"]}
    assert listed[group] == ("share", "Stable")

    def start():
        [found] = second.call("describe_share_group_offsets", group_id=group)["groups"][0]["topics"]
        return found["topic"], found["partitions"][0]["start_offset"]

    assert start() == (topic, 1)
    move = {
        "group_id": group,
        "topics": [
            {"topic": topic, "partitions": [{"partition": 0, "start_offset": 2}, {"partition": 9, "start_offset": 0}]}
        ],
    }
    assert second.error_code("alter_share_group_offsets", **move) == 18, "the group has active members"
    assert first.call("share_group_leave", group_id=group, member_id=ann.id)["error_code"] == 0
    secret = new_name()
    sql(broker.dsn, f"SELECT pgcursus.create_topic('{secret}', 1, '{{\"auth_policy\": \"deny_read\"}}')")
    move["topics"] += [{"topic": name, "partitions": [{"partition": 0, "start_offset": 0}]} for name in (secret, "?")]
    moved = second.call("alter_share_group_offsets", **move)["groups"][0]["topics"]
    assert [part["error_code"] for name in moved for part in name["partitions"]] == [0, 4, 7, 2]
    assert start() == (topic, 2), "the unreadable topic was not added"
    assert (
        second.error_code("share_group_join", group_id=group, topics=[topic, secret]) == 7
    ), "a join cannot add the unreadable topic"
    bob = Worker(second, group, topic)
    assert bob.fetch() == [(0, 2, 1, b"c")]
    second.call("share_group_leave", group_id=group, member_id=bob.id)
    forgotten = second.call("delete_share_group_offsets", group_id=group, topics=[topic, topic, "none"])["results"]
    assert [name["error_code"] for name in forgotten] == [0, 0, 3]
    assert [job[1] for job in Worker(first, group, topic).fetch()] == [0, 1, 2], "the group starts from the beginning"


def test_classic_and_share_groups_cannot_share_a_name(first, client, topic, new_name):
    classic, queue = new_name(), new_name()
    client.call("REGISTER_GROUP", group=classic, topic=topic)
    assert first.error_code("share_group_join", group_id=classic, topics=[topic]) == 17
    Worker(first, queue, topic)
    assert (
        first.error_code(
            "join_group",
            group_id=queue,
            member_id="",
            protocol_type="consumer",
            protocols=[{"name": "range", "metadata": b""}],
        )
        == 17
    )
    assert first.error_code("commit_offset", group_id=queue, topic=topic, offset=1) == 10


def test_a_nacked_record_is_redelivered_and_then_dead_lettered(first, second, topic):
    produce(first, topic, b"a", b"b")
    first.call("subscribe", subscription_id="s", topic=topic, partitions=[{"partition": 0, "start_offset": -2}])
    assert [r["value"] for r in first.push()["records"]] == [b"a", b"b"]
    nack = {"topic": topic, "partition": 0, "offset": 0}
    assert first.call("nack", **nack) == {"routed_to_dlq": False, "retry_count": 1}
    again = first.push()
    assert [(r["offset"], r["value"]) for r in again["records"]] == [(0, b"a")], "only the nacked record is redelivered"
    responses = [second.call("nack", **nack) for _ in range(3)]
    assert [(a["routed_to_dlq"], a["retry_count"]) for a in responses] == [(False, 2), (False, 3), (True, 0)]
    wait_until(lambda: second.fetch(f"{topic}.DLQ")["records"], what="the dead letter")
    [letter] = second.fetch(f"{topic}.DLQ")["records"]
    assert (letter["value"], letter["headers"]) == (b"a", [("surgewave-retry-count", b"\3\0\0\0")])
    assert [second.error_code("nack", topic=topic, partition=p, offset=o) for p, o in ((0, 2), (1, 0))] == [8, 4]
    assert second.error_code("nack", topic=f"{topic}.none", offset=0) == 3
