"""A migration from Apache Kafka, from the first import to the cut-over."""

import contextlib
import time

import pytest

import kafka_wire
import streams_member
from apache_kafka import ApacheKafka
from cli_process import start  # noqa: F401
from harness import SqlSession, sql, wait_until, wait_until_blocking
from importing import WAIT, Side, run_import

pytestmark = pytest.mark.slow

SETTINGS = {
    "log.cleaner.backoff.ms": 200,
    "log.retention.hours": 1000,
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
}
PARTITIONS = [("bulk", 0), ("bulk", 1)] + [(t, 0) for t in ("trimmed", "emptied", "compacted", "payments", "stamped")]
BULK_RECORDS = 20000


def write_topics(source):
    now = int(time.time() * 1000)
    source.create("trimmed", message_timestamp_after_max_ms=10**12, compression_type="zstd")
    source.write("trimmed", range(10))
    source.write(
        "trimmed",
        [
            dict(key=None, value=None),
            dict(key=b"", value=b"", headers=[("null", None), ("empty", b""), ("twice", b"\0\xff"), ("twice", b"2")]),
            dict(value="past", timestamp=now - 86400000),
            dict(value="future", timestamp=now + 86400000, headers=[("cursus-deliver-at", str(now + 86400000))]),
        ],
    )
    source.trim("trimmed", 7)
    source.create("emptied")
    source.write("emptied", range(5))
    source.trim("emptied", 5)
    source.create("stamped", message_timestamp_type="LogAppendTime")
    for _ in range(3):
        source.write("stamped", range(2))

    source.create("payments")
    producer = source.producer("payer")
    for commits in (False, True, False, True, False):
        source.write_transaction(producer, "payments", range(3), commits)
    wait_until(lambda: source.bounds("payments") == (0, 20), WAIT, what="the last marker")

    source.create("compacted", cleanup_policy="compact", segment_ms=100, min_cleanable_dirty_ratio=0)
    source.write("compacted", [dict(key=str(n % 7 if n % 10 else n), value=str(n)) for n in range(100)])

    def is_compacted():
        source.write("compacted", [dict(key="3", value=None)])  # rolls the segment
        return not any(record[0] == 1 for record in source.read("compacted"))

    wait_until(is_compacted, WAIT, every=0.3, what="compaction")
    source.create("bulk", 2)


def add_acls(source):
    admin = source.kafka.admin
    entries = [
        admin.AclBinding(kind, name, pattern, "User:billing", "*", "read", "allow")
        for kind, name, pattern in (
            ("topic", "archive-", "prefixed"),
            ("group", "archivers", "literal"),
            ("transactional_id", "archiver", "literal"),
        )
    ]
    for result in source.admin.create_acls(entries).values():
        result.result()


def add_other_groups(source):
    """librdkafka lists neither a streams group nor a share group among the consumer groups."""
    with contextlib.closing(kafka_wire.Client(source.address)) as client:
        topology = [dict(subtopology_id="0", source_topics=["stamped"])]
        streams_member.Member(client, "counter", topology).heartbeat().leave()
        joining = dict(group_id="workers", member_id="a", member_epoch=0, subscribed_topic_names=["stamped"])
        assert client.call("share_group_heartbeat", 1, **joining)["error_code"] == 0
    source.commit("counter", "stamped", 4)


def kill_in_a_transaction(start, source, target):  # noqa: F811
    """Kills an import that has appended to partition 0 of `bulk` or is about to, and waits for partition 1."""
    for partition in range(2):
        source.write("bulk", [f"{n:0500}" for n in range(BULK_RECORDS)], partition=partition)
    with SqlSession(target.dsn) as session:
        session.run(
            "BEGIN; SELECT pg_advisory_xact_lock(pgcursus_internal.partition_lock_key(log_id, 1))"
            " FROM pgcursus_internal.topic_definition('bulk');"
        )
        command = start(None, "import", "--from", source.address, "--database", target.dsn)
        wait_until_blocking(session)
        command.process.kill()
        command.process.wait()


def test_an_import_that_is_killed_twice_keeps_every_offset(tmp_path, start, start_broker, database):  # noqa: F811
    target = start_broker(database)
    with ApacheKafka(tmp_path / "kafka", SETTINGS) as kafka:
        source, here = Side(kafka.address), Side(target.listen)
        write_topics(source)
        add_acls(source)
        status, rows, errors = run_import(kafka.address, target)
        assert status == 0 and set(rows) == {topic for topic, _ in PARTITIONS}, errors
        assert "users to create with `pgcursus user add`: billing" in errors
        copied = {name for [name] in sql(database, "SELECT resource_name FROM pgcursus.list_acl_entries()")}
        assert copied - {"archiver"} == {"archive-", "archivers", *rows}, "each topic has an entry that closes it"
        assert "archiver" in copied or '"archiver"' in errors  # librdkafka 2.0 cannot name transactional IDs
        for kind in "topic", "group":
            sql(database, f"SELECT pgcursus.add_acl_entry('{kind}', '*', 'User:ANONYMOUS', 'all')")

        for _ in range(2):
            kill_in_a_transaction(start, source, target)
        assert run_import(kafka.address, target, "--verify")[0] == 1
        source.commit("billing", "payments", 6, "checkpoint 3")
        add_other_groups(source)
        status, rows, errors = run_import(kafka.address, target, "--cut-over", "--verify")
        assert status == 0 and {row["result"] for row in rows.values()} == {"equal"}, errors
        assert rows["bulk"]["target_records"] == 4 * BULK_RECORDS

        for topic, partition in PARTITIONS:
            assert here.bounds(topic, partition) == source.bounds(topic, partition), topic
            ours, theirs = here.read(topic, partition), source.read(topic, partition)
            if topic == "compacted":  # both sides may have compacted further
                ours, theirs = ({record[1]: record for record in records} for records in (ours, theirs))
            assert ours == theirs, topic
        ours, theirs = here.configs("trimmed"), source.configs("trimmed")
        for config in ("retention.ms", "compression.type", "message.timestamp.after.max.ms"):
            assert ours[config] == theirs[config]

    assert here.committed("billing") == {"payments": (6, "checkpoint 3")}
    assert here.committed("counter") == {"stamped": (4, "")}
    assert [record[0] for record in here.read("payments", group="billing")] == [6, 12, 13, 14]
    assert here.committed("billing")["payments"][0] == 20
    assert here.write("payments", ["new"]) == [20] and here.write("emptied", ["new"]) == [5]
