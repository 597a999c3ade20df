"""ALTER_TOPIC_CONFIG, DELETE and TRUNCATE, also while clients use the topic."""

import threading
import time

import pytest

from crs2_producer import Txn
from crs2_timeouts import EXPIRING_REQUESTS, expire_request, is_pending
from crs2client import BrokerError
from harness import SLOWNESS, SqlSession, sql, wait_until, wait_until_blocking
from parallel import on_connections
from rejection import Text, check, rejected

INTERNAL = "__consumer_offsets"
LONG = "x" * 250

# command: {name: (request fields, error code, error fields)}. The topic defaults to an existing one.
REJECTIONS = {
    "ALTER_TOPIC_CONFIG": {
        "topic_missing": ({"topic": None}, "missing_topic", {"command": "ALTER_TOPIC_CONFIG"}),
        "topic_empty": ({"topic": ""}, "missing_topic", {"command": "ALTER_TOPIC_CONFIG"}),
        "topic_blank": ({"topic": "  "}, "missing_topic", {"command": "ALTER_TOPIC_CONFIG"}),
        "topic_bad": ({"topic": "a/b"}, "invalid_topic_name", {"topic": "a/b", "reason": Text()}),
        "topic_long": ({"topic": LONG}, "invalid_topic_name", {"topic": LONG, "reason": Text()}),
        "value_missing": ({}, "missing_min_in_sync_replicas", {"command": "ALTER_TOPIC_CONFIG"}),
        "value_empty": (
            {"min_in_sync_replicas": ""},
            "missing_min_in_sync_replicas",
            {"command": "ALTER_TOPIC_CONFIG"},
        ),
        "value_blank": (
            {"min_in_sync_replicas": " "},
            "missing_min_in_sync_replicas",
            {"command": "ALTER_TOPIC_CONFIG"},
        ),
        "value_zero": ({"min_in_sync_replicas": "0"}, "invalid_min_in_sync_replicas", {"value": "0"}),
        "value_negative": ({"min_in_sync_replicas": "-1"}, "invalid_min_in_sync_replicas", {"value": "-1"}),
        "value_word": ({"min_in_sync_replicas": "two"}, "invalid_min_in_sync_replicas", {"value": "two"}),
        "value_of_65_bits": (
            {"min_in_sync_replicas": 1 << 64},
            "invalid_min_in_sync_replicas",
            {"value": str(1 << 64)},
        ),
        "topic_unknown": ({"topic": "no-such", "min_in_sync_replicas": "1"}, "topic_not_found", {"topic": "no-such"}),
        "topic_internal": ({"topic": INTERNAL, "min_in_sync_replicas": "1"}, "topic_not_found", {"topic": INTERNAL}),
        "value_above_the_factor": (
            {"min_in_sync_replicas": "4"},
            "invalid_min_in_sync_replicas",
            {"value": "4", "replication_factor": "3"},
        ),
        "value_of_41_bits": (
            {"min_in_sync_replicas": 1 << 40},
            "invalid_min_in_sync_replicas",
            {"value": str(1 << 40)},
        ),
    },
    "DELETE": {
        "topic_missing": ({"topic": None}, "missing_topic", {"expected": Text("DELETE")}),
        "topic_empty": ({"topic": ""}, "missing_topic", {"expected": Text("DELETE")}),
        "topic_bad": ({"topic": "../x"}, "invalid_topic_name", {"topic": "../x", "reason": Text()}),
        "topic_internal": ({"topic": INTERNAL}, "internal_topic_delete_forbidden", {"topic": INTERNAL}),
        "topic_internal_if_exists": (
            {"topic": INTERNAL, "if_exists": "true"},
            "internal_topic_delete_forbidden",
            {"topic": INTERNAL},
        ),
        "if_exists_word": ({"if_exists": "maybe"}, "invalid_if_exists", {"value": "maybe"}),
        "if_exists_empty": ({"if_exists": ""}, "invalid_if_exists", {"value": ""}),
        "if_exists_number": ({"if_exists": "1"}, "invalid_if_exists", {"value": "1"}),
        "topic_unknown": ({"topic": "no-such"}, "topic_not_found", {"topic": "no-such"}),
        "topic_unknown_and_must_exist": (
            {"topic": "no-such", "if_exists": "False"},
            "topic_not_found",
            {"topic": "no-such"},
        ),
    },
    "TRUNCATE": {
        "topic_missing": ({"topic": None}, "missing_topic", {"expected": Text("TRUNCATE")}),
        "topic_empty": ({"topic": ""}, "missing_topic", {"expected": Text("TRUNCATE")}),
        "topic_bad": ({"topic": "a b"}, "invalid_topic_name", {"topic": "a b", "reason": Text()}),
        "topic_internal": (
            {"topic": INTERNAL, "expected_revision": "1"},
            "internal_topic_truncate_forbidden",
            {"topic": INTERNAL},
        ),
        "revision_missing": ({}, "missing_expected_revision", {"command": "TRUNCATE"}),
        "revision_empty": ({"expected_revision": ""}, "missing_expected_revision", {"command": "TRUNCATE"}),
        "revision_zero": ({"expected_revision": "0"}, "invalid_expected_revision", {"value": "0"}),
        "revision_negative": ({"expected_revision": "-1"}, "invalid_expected_revision", {"value": "-1"}),
        "revision_plus": ({"expected_revision": "+1"}, "invalid_expected_revision", {"value": "+1"}),
        "revision_word": ({"expected_revision": "x"}, "invalid_expected_revision", {"value": "x"}),
        "revision_of_65_bits": ({"expected_revision": 1 << 64}, "invalid_expected_revision", {"value": str(1 << 64)}),
        "topic_unknown": ({"topic": "no-such", "expected_revision": "1"}, "topic_not_found", {"topic": "no-such"}),
        "another_revision": (
            {"expected_revision": "2"},
            "topic_revision_conflict",
            {"expected": "2", "reason": Text("1", "2")},
        ),
        "revision_of_64_bits": (
            {"expected_revision": (1 << 64) - 1},
            "topic_revision_conflict",
            {"expected": str((1 << 64) - 1), "reason": Text("1")},
        ),
    },
}
CASES = [(command, case) for command, cases in REJECTIONS.items() for case in cases]


@pytest.mark.parametrize("command,case", CASES, ids=[f"{command}-{case}" for command, case in CASES])
def test_an_invalid_request_is_rejected_and_changes_nothing(client, topic, command, case):
    request, code, fields = REJECTIONS[command][case]
    request = {"topic": topic} | request
    if code == "topic_revision_conflict":
        fields = fields | {"topic": topic}
    before = client.call("METADATA", topic=topic).text
    rejected(client, command, {k: v for k, v in request.items() if v is not None}, code, **fields)
    assert client.call("METADATA", topic=topic).text == before


def test_checks_come_in_the_order_of_the_specification(client, topic):
    bad = {"topic": "a/b", "min_in_sync_replicas": "", "if_exists": "maybe", "expected_revision": ""}
    for command in ("ALTER_TOPIC_CONFIG", "DELETE", "TRUNCATE"):
        rejected(client, command, bad, "invalid_topic_name", topic="a/b", reason=Text())
    for command in ("DELETE", "TRUNCATE"):
        rejected(
            client, command, bad | {"topic": INTERNAL}, f"internal_topic_{command.lower()}_forbidden", topic=INTERNAL
        )
    rejected(
        client,
        "ALTER_TOPIC_CONFIG",
        {"topic": "no-such", "min_in_sync_replicas": "x"},
        "invalid_min_in_sync_replicas",
        value="x",
    )
    rejected(client, "DELETE", {"topic": "no-such", "if_exists": "x"}, "invalid_if_exists", value="x")
    rejected(client, "TRUNCATE", {"topic": "no-such", "expected_revision": "x"}, "invalid_expected_revision", value="x")


# ---- effects -------------------------------------------------------------------------------------


def revision(client, topic):
    fields = client.call("METADATA", topic=topic).ok_fields
    return int(fields["revision"]), int(fields["lifecycle_epoch"])


def test_alter_raises_the_revision_only_when_the_value_changes(client, topic):
    def alter(value):
        return client.call("ALTER_TOPIC_CONFIG", topic=topic, min_in_sync_replicas=value, partitions="9").text

    for value, shown, effective, expected_revision in [
        ("2", "2", 2, 2),
        ("+2", "2", 2, 2),
        ("DEFAULT", "default", 1, 3),
        ("default", "default", 1, 3),
        ("3", "3", 3, 4),
    ]:
        assert alter(value) == (
            f"OK topic={topic} min_in_sync_replicas={shown} effective_min_in_sync_replicas={effective}"
        )
        assert revision(client, topic) == (expected_revision, 1)
    assert client.call("METADATA", topic=topic).ok_fields["partitions"] == "1", "nothing else can be altered"


def test_a_recreated_topic_inherits_nothing_from_the_deleted_one(client, second_client, make_topic):
    name = make_topic(partitions=2, retention_hours=9, auth_policy="deny_write", idempotent=True)
    client.call("CREATE", topic=name, auth_policy="open")
    for sequence in (1, 2, 3):
        second_client.publish(name, "old", producer="p", acks="all", seqNum=sequence, epoch=7)
    assert client.call("DELETE", topic=name).text == f"OK topic={name} deleted=true"
    for connection in (client, second_client):
        for command in ("METADATA", "DESCRIBE", "LIST_OFFSETS"):
            rejected(connection, command, {"topic": name}, "topic_not_found", topic=name)
        rejected(
            connection, "CONSUME", dict(topic=name, partition=0, offset=0, member="m"), "topic_not_found", topic=name
        )
        rejected(connection, "PUBLISH", dict(topic=name, producerId="p", message="x"), "topic_not_found", topic=name)
        assert name not in connection.call("LIST").ok_fields["topics"].split(",")
    rejected(second_client, "DELETE", {"topic": name}, "topic_not_found", topic=name)
    assert second_client.call("DELETE", topic=name, if_exists=" TRUE ").text == f"OK topic={name} deleted=false"

    fresh = second_client.call("CREATE", topic=name, partitions=1).ok_fields
    assert (fresh["revision"], fresh["lifecycle_epoch"], fresh["retention_hours"]) == ("1", "1", "0")
    assert client.consume(name).records == []
    assert client.publish(name, "new", acks="all", seqNum=1, epoch=1, isIdempotent=True)["last_offset"] == 0
    assert [r.payload for r in second_client.consume(name).records] == [b"new"]


def test_truncate_removes_the_records_and_keeps_the_definition(client, second_client, make_topic):
    name = make_topic(partitions=2, retention_hours=9, idempotent=True)
    for partition in (0, 1):
        for sequence in (1, 2):
            second_client.publish(name, "old", partition, acks="all", seqNum=sequence, epoch=3)
    before = client.call("METADATA", topic=name).ok_fields
    assert client.call("TRUNCATE", topic=name, expected_revision=1).text == (
        f"OK topic={name} truncated=true revision=2 lifecycle_epoch=2 leo=0 hwm=0"
    )
    after = client.call("METADATA", topic=name).ok_fields
    assert second_client.call("METADATA", topic=name).ok_fields["lifecycle_epoch"] == "2"
    assert after == before | {"revision": "2", "lifecycle_epoch": "2", "epochs": "1,1"}
    for connection in (client, second_client):
        assert connection.call("LIST_OFFSETS", topic=name).ok_fields["offsets"] == (
            "P0:earliest=0:latest=0:leo=0:hwm=0,P1:earliest=0:latest=0:leo=0:hwm=0"
        )
        assert connection.consume(name).records == []
    rejected(
        second_client,
        "TRUNCATE",
        {"topic": name, "expected_revision": 1},
        "topic_revision_conflict",
        topic=name,
        expected="1",
        reason=Text("1", "2"),
    )
    assert second_client.publish(name, "new", acks="all", seqNum=1, epoch=1)["last_offset"] == 0
    assert [r.payload for r in client.consume(name).records] == [b"new"]
    client.call("CREATE", topic=name, retention_hours=1)
    assert client.call("TRUNCATE", topic=name, expected_revision=3).ok_fields["lifecycle_epoch"] == "3"


def test_active_members_block_delete_and_truncate_and_empty_groups_are_dropped(client, second_client, make_topic):
    name, other = make_topic(partitions=2), make_topic()
    group = f"group-of-{name}"

    def join():
        response = second_client.call("JOIN_GROUP", group=group, member="m", topic=name).ok_fields
        return {"group": group, "topic": name, "member": response["member"], "generation": response["generation"]}

    member = join()
    client.publish(name, "x")
    second_client.call("COMMIT_OFFSET", partition=0, offset=1, **member)
    for command, code in (("DELETE", "topic_delete_blocked"), ("TRUNCATE", "topic_truncate_blocked")):
        rejected(
            client,
            command,
            {"topic": name, "expected_revision": 9, "if_exists": True},
            code,
            topic=name,
            reason=Text(group),
        )
    assert client.call("DELETE", topic=other).ok_fields["deleted"] == "true", "another topic is not blocked"
    second_client.call("LEAVE_GROUP", **member)
    assert client.call("TRUNCATE", topic=name, expected_revision=1).ok_fields["revision"] == "2"
    for connection in (client, second_client):
        rejected(connection, "HEARTBEAT", member, "group_not_found", group=group)
    member = join()
    assert second_client.call("FETCH_OFFSET", group=group, topic=name, partition=0).text == "OK offset=0"
    second_client.call("LEAVE_GROUP", **member)
    assert client.call("DELETE", topic=name).ok_fields["deleted"] == "true"
    rejected(second_client, "GROUP_STATUS", {"group": group}, "group_not_found", group=group)


def test_an_open_transaction_blocks_delete_and_truncate(client, second_client, topic):
    txn = Txn(client, f"tx-of-{topic}").begin()
    txn.publish(topic, "x")
    rejected(second_client, "DELETE", {"topic": topic}, "topic_delete_blocked", topic=topic, reason=Text("tx-of-"))
    rejected(
        second_client,
        "TRUNCATE",
        {"topic": topic, "expected_revision": 9},
        "topic_truncate_blocked",
        topic=topic,
        reason=Text("tx-of-"),
    )
    txn.end()
    assert [r.payload for r in second_client.consume(topic).records] == [b"x"]
    assert client.call("TRUNCATE", topic=topic, expected_revision=1).ok_fields["revision"] == "2"
    assert second_client.consume(topic).records == []
    assert txn.status()[0] == "committed", "the transaction's outcome is kept"
    assert second_client.call("DELETE", topic=topic).ok_fields["deleted"] == "true"
    assert txn.status()[0] == "committed"


@pytest.mark.slow
def test_a_database_error_is_reported_and_changes_nothing(start_broker, database):
    broker = start_broker(database)
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=1)
        client.publish("t", "x")
        sql(
            database,
            """
            CREATE FUNCTION public.fail() RETURNS trigger LANGUAGE plpgsql AS
              $$BEGIN RAISE EXCEPTION 'injected failure'; END$$;
            CREATE TRIGGER fail BEFORE INSERT OR UPDATE OR DELETE ON pgcursus_internal.topic_definitions
              FOR EACH ROW EXECUTE FUNCTION public.fail()""",
        )
        why = Text("injected failure")
        rejected(client, "CREATE", {"topic": "new"}, "create_topic_failed", topic="new", reason=why)
        rejected(client, "CREATE", {"topic": "t", "retention_hours": 1}, "create_topic_failed", topic="t", reason=why)
        rejected(
            client,
            "ALTER_TOPIC_CONFIG",
            {"topic": "t", "min_in_sync_replicas": 2},
            "alter_topic_config_failed",
            reason=why,
        )
        rejected(client, "DELETE", {"topic": "t"}, "delete_topic_failed", topic="t", reason=why)
        rejected(
            client, "TRUNCATE", {"topic": "t", "expected_revision": 1}, "truncate_topic_failed", topic="t", reason=why
        )
        sql(
            database,
            """
            CREATE OR REPLACE FUNCTION public.fail() RETURNS trigger LANGUAGE plpgsql AS
              $$BEGIN RAISE EXCEPTION 'no space left on device' USING ERRCODE = 'disk_full'; END$$""",
        )
        rejected(client, "DELETE", {"topic": "t"}, "delete_topic_failed", topic="t", reason=Text("no space left"))
        sql(database, "DROP TRIGGER fail ON pgcursus_internal.topic_definitions")
        assert revision(client, "t") == (1, 1) and len(client.consume("t").records) == 1
        assert client.publish("t", "y")["last_offset"] == 1


# ---- concurrency ---------------------------------------------------------------------------------


@pytest.mark.parametrize("command", ["DELETE", "TRUNCATE"])
def test_delete_and_truncate_end_long_polls_with_an_error(broker, second_broker, client, topic, command):
    client.publish(topic, "x")
    with broker.client() as here, second_broker.client() as there:
        here.consume(topic), there.consume(topic)  # both brokers cache the topic
        poll = dict(topic=topic, partition=0, offset=1, member="m", wait_ms=30000)
        waiting = [(connection, connection.send("CONSUME", poll)) for connection in (here, there)]
        time.sleep(0.2)
        client.call(command, topic=topic, expected_revision=1)
        for connection, request in waiting:
            with pytest.raises(BrokerError) as caught:
                connection.response(request)
            if command == "DELETE":
                assert caught.value.code == "topic_not_found"
            else:
                check(caught.value, "OFFSET_OUT_OF_RANGE", requested="1", earliest="0", latest="0")


def test_delete_waits_for_a_publishing_sql_transaction(broker, client, make_topic):
    name = make_topic(partitions=2)
    with SqlSession(broker.dsn) as session, broker.client() as other:
        session.run(f"BEGIN; SELECT pgcursus.publish_now('{name}', NULL, 'from SQL', partition => 1)")
        request = client.send("DELETE", {"topic": name})
        wait_until_blocking(session)
        other.call("METADATA", topic=name)
        session.run("COMMIT")
        assert client.response(request).text == f"OK topic={name} deleted=true"
    rejected(client, "METADATA", {"topic": name}, "topic_not_found", topic=name)


@pytest.mark.slow
def test_a_blocked_delete_times_out_without_blocking_producers(start_broker, database):
    broker = start_broker(database, **EXPIRING_REQUESTS)
    with broker.client() as client, broker.client() as publisher:
        client.call("CREATE", topic="t", partitions=2)
        with SqlSession(database) as session:
            session.run("BEGIN; SELECT pgcursus.publish_now('t', NULL, 'from SQL', partition => 1)")
            request = client.send("DELETE", {"topic": "t"})
            for _ in range(3):
                wait_until(lambda: session.run("SELECT pid FROM pg_locks WHERE NOT granted"), what="the delete")
                publisher.publish("t", "x", 0)
            assert is_pending(client), "a waiting delete must not hold every partition lock"
            expire_request(broker, client)
            with pytest.raises(BrokerError) as caught:
                client.response(request)
            assert (caught.value.code, caught.value.fields) == ("request_timeout", {"outcome": "not_accepted"})
            session.run("COMMIT")
        assert len(client.consume("t", 1).records) == 1, "nothing was deleted"
        assert client.call("DELETE", topic="t").ok_fields["deleted"] == "true"


@pytest.fixture
def race(broker, second_broker):
    """race(topic, requests) sends each (command, fields) concurrently. Returns the response texts and error codes."""

    def run(topic, requests):
        def call(connection, index):
            command, fields = requests[index]
            try:
                return connection.call(command, topic=topic, **fields).text
            except BrokerError as error:
                return error.code

        return on_connections((broker, second_broker), len(requests), call)

    return run


@pytest.mark.slow
def test_one_of_several_concurrent_truncates_succeeds(client, race, make_topic):
    name = make_topic(partitions=2)
    for current in (1, 2, 3):
        assert race(name, [("TRUNCATE", {"expected_revision": current})] * 8).count("topic_revision_conflict") == 7
        assert revision(client, name) == (current + 1, current + 1)


@pytest.mark.slow
def test_one_of_several_concurrent_deletes_succeeds(race, make_topic):
    name = make_topic(partitions=2)
    results = race(name, [("DELETE", {"if_exists": n < 4}) for n in range(8)])
    deleted = f"OK topic={name} deleted=true"
    assert results.count(deleted) == 1
    assert set(results[:4]) <= {deleted, f"OK topic={name} deleted=false"}
    assert set(results[4:]) <= {deleted, "topic_not_found"}


@pytest.mark.slow
def test_concurrent_changes_to_different_fields_all_apply(second_client, race, make_topic):
    name = make_topic(partitions=1)
    requests = [
        ("CREATE", {"retention_hours": 5}),
        ("ALTER_TOPIC_CONFIG", {"min_in_sync_replicas": 2}),
        ("CREATE", {"write_acl": "w"}),
        ("CREATE", {"partitions": 3}),
        ("CREATE", {"retention_bytes": 7}),
    ]
    assert all(result.startswith("OK ") for result in race(name, requests))
    fields = second_client.call("CREATE", topic=name).ok_fields
    assert [
        fields[n]
        for n in ("retention_hours", "min_in_sync_replicas", "write_acl", "partitions", "retention_bytes", "revision")
    ] == ["5", "2", "w", "3", "7", "6"]


class Publisher(threading.Thread):
    """Publishes in a loop and records the start time, end time and offset of each request."""

    def __init__(self, broker, topic, number, stopping):
        super().__init__(daemon=True)
        self.client, self.topic, self.number, self.stopping = broker.client(), topic, number, stopping
        self.acked, self.wrong = {}, []

    def run(self):
        serial = 0
        with self.client:
            while not self.stopping.is_set():
                serial += 1
                name, begin = b"%d-%d" % (self.number, serial), time.monotonic()
                try:
                    offset = self.client.publish(self.topic, name)["last_offset"]
                    self.acked[name] = (begin, time.monotonic(), offset)
                except BrokerError as error:
                    if error.code != "topic_not_found" and not error.retryable:
                        self.wrong.append(error)
                except Exception as problem:
                    self.wrong.append(problem)
                    return


@pytest.mark.slow
def test_delete_and_truncate_under_load_drop_only_earlier_records(broker, second_broker, make_topic):
    """Both brokers truncate, delete and recreate the topic while both publish to it.

    A record acknowledged before the last switch began is gone. A record sent after that switch ended is at its
    acknowledged offset. Offsets are dense and there are no duplicates.
    """
    name, stopping = make_topic(partitions=1), threading.Event()
    publishers = [Publisher((broker, second_broker)[n % 2], name, n, stopping) for n in range(4)]
    for publisher in publishers:
        publisher.start()
    deadline, switches = time.monotonic() + 3, 0
    with broker.client() as here, second_broker.client() as there:
        while time.monotonic() < deadline or switches < 6:
            connection, other = (here, there) if switches % 2 else (there, here)
            time.sleep(0.05)
            switch_began = time.monotonic()
            if switches % 3:
                connection.call("TRUNCATE", topic=name, expected_revision=revision(other, name)[0])
            else:
                connection.call("DELETE", topic=name)
                other.call("CREATE", topic=name, partitions=1)
            switch_ended, switches = time.monotonic(), switches + 1
        wait_until(
            lambda: sum(begin > switch_ended for p in publishers for begin, _, _ in list(p.acked.values())) > 10,
            what="publishes after the last switch",
        )
        stopping.set()
        for publisher in publishers:
            publisher.join(120)
        records = there.consume_all(name)
        assert records == here.consume_all(name), "both brokers see the same log"
    assert not [w for p in publishers for w in p.wrong]
    found = {r.payload: r.offset for r in records}
    assert [r.offset for r in records] == list(range(len(records))) and len(found) == len(records)
    acked = {record: response for p in publishers for record, response in p.acked.items()}
    survivors = [record for record in found if record in acked and acked[record][1] < switch_began]
    assert not survivors, "records of an old log survived"
    later = {record: response[2] for record, response in acked.items() if response[0] > switch_ended}
    assert {record: found.get(record) for record in later} == later

    wait_until(
        lambda: sql(broker.dsn, "SELECT count(*) FROM pgcursus_internal.removed_logs") == [["0"]],
        20 * SLOWNESS,
        every=0.2,
        what="removal of the old logs",
    )
