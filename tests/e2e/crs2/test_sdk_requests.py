"""The sequences of requests that Cursus's Go, Python and Java SDKs send with their default settings."""

import itertools
import random
import re
import uuid

import pytest

import crs2client as crs2
from crs2_consumer import Consumer, fill
from crs2_producer import Txn
from crs2_stream import Stream
from harness import SEED, sql, wait_until
from rejection import Text, check, rejected

# The Java SDK fails on any other form of this response.
JAVA_JOIN_RESPONSE = re.compile(r"OK generation=\d+ member=\S+ assignments=\[[\d ]*\]")


@pytest.fixture
def events(make_topic):
    return make_topic(2, event_sourcing="true")


def append(client, topic, versions, label="e"):
    for version in versions:
        client.call("APPEND_STREAM", topic=topic, key="ann", version=version, message=f"{label}{version}")


def read_page(client, **fields):
    request = client.send("READ_STREAM", fields)
    envelope = client.response(request).json
    return envelope, [record.payload.decode() for record in client.response(request).batch.records]


def load(clients, topic, key="ann", between_pages=lambda: None, page_size=2):
    """Returns the snapshot and the payloads. Checks each page as the SDKs do, and asks the clients in turn."""
    clients, fields = itertools.cycle(clients), dict(topic=topic, key=key, max_events=page_size, max_bytes=8 << 20)
    first, payloads = read_page(next(clients), **fields)
    fields |= dict(through_version=first["stream_version"], replay_identity=first["replay_identity"])
    page = first
    while page["has_more"]:
        between_pages()
        page, more = read_page(next(clients), **fields, from_version=page["next_version"])
        assert more and "snapshot" not in page
        assert (page["stream_version"], page["replay_identity"]) == (first["stream_version"], first["replay_identity"])
        payloads += more
    snapshot = first.get("snapshot")
    assert (snapshot["version"] if snapshot else 0) + len(payloads) == first["stream_version"]
    return snapshot, payloads


# ---- several events in one transaction -----------------------------------------------------------


def stage(client, txn, topic, version, number, key="ann", message=None):
    fields = dict(topic=topic, key=key, expected_version=version, seqNum=number, schema_version=1, event_type="E")
    return client.call("TXN_APPEND_STREAM", **txn.session, **fields, message=message or f"e{version}").ok_fields


def test_a_transaction_appends_several_events_to_one_stream(client, second_client, events, new_name):
    append(client, events, [1])
    txn = Txn(client, new_name()).begin()
    responses = [stage(via, txn, events, n + 1, n) for n, via in enumerate([client, second_client, client], 1)]
    assert [response["version"] for response in responses] == ["2", "3", "4"]
    assert [stage(second_client, txn, events, n + 1, n) for n in (1, 2, 3)] == responses
    assert load([second_client], events) == (None, ["e1"])
    assert txn.end() == ("committed", 3, 0)
    assert load([second_client], events) == (None, ["e1", "e2", "e3", "e4"])


def test_a_batch_continues_in_its_partition_after_the_topic_has_grown(client, make_topic, new_name):
    topic, keys = make_topic(1, event_sourcing="true"), "abcdef"
    txn, numbers = Txn(client, new_name()).begin(), itertools.count(1)
    for key in keys:
        stage(client, txn, topic, 1, next(numbers), key)
    client.call("CREATE", topic=topic, partitions=5)
    assert {stage(client, txn, topic, 2, next(numbers), key)["partition"] for key in keys} == {"0"}
    txn.end()
    assert all(load([client], topic, key) == (None, ["e1", "e2"]) for key in keys)


def test_random_batches_of_competing_transactions_match_a_model(client, second_client, events, new_name):
    choice = random.Random(SEED).choice
    committed = {"ann": [], "bob": []}
    staged = {Txn(client, new_name()).begin(): {key: [] for key in committed} for _ in range(2)}
    outcomes = set()
    for number in range(1, 301):
        txn, key, via = choice(list(staged)), choice(list(committed)), choice([client, second_client])
        action = choice(["append"] * 7 + ["commit", "abort", "fence"])
        if action == "append":
            due = len(committed[key]) + len(staged[txn][key]) + 1
            version = max(1, due + choice([0, 0, 0, 0, -1, 1]))
            try:
                response = stage(via, txn, events, version, number, key, f"n{number}")
            except crs2.BrokerError as error:
                outcomes.add(error.code)
                if version != due:
                    numbers = dict(current=str(len(committed[key])), expected=str(version), next=str(due))
                    check(error, "stream_version_conflict", **numbers)
                else:
                    check(error, "transaction_stream_failed", reason=Text("reserved"))
                    assert any(own[key] for other, own in staged.items() if other is not txn)
                continue
            assert version == due and not any(own[key] for other, own in staged.items() if other is not txn)
            assert stage(client, txn, events, version, number, key, f"n{number}") == response
            staged[txn][key].append(f"n{number}")
            continue
        if action != "fence":
            txn.end(action, via)
        txn.init().begin()
        for key, payloads in staged[txn].items():
            committed[key] += payloads if action == "commit" else []
            payloads.clear()
            assert load([via], events, key, page_size=7) == (None, committed[key])
    assert outcomes == {"stream_version_conflict", "transaction_stream_failed"} and all(committed.values())


# ---- reading a stream in pages -------------------------------------------------------------------


def test_appends_and_snapshots_between_pages_do_not_change_a_load(client, second_client, events):
    append(client, events, range(1, 9))
    client.call("SAVE_SNAPSHOT", topic=events, key="ann", version=1, message="old")
    versions = itertools.count(9)

    def write():
        version = next(versions)
        append(second_client, events, [version])
        second_client.call("SAVE_SNAPSHOT", topic=events, key="ann", version=version, message="new")
        second_client.call("CREATE", topic=events, partitions=version)

    snapshot, payloads = load([client, second_client], events, between_pages=write)
    assert (snapshot, payloads) == ({"version": 1, "payload": "old"}, [f"e{n}" for n in range(2, 9)])


def truncate(broker, client, topic):
    client.call("TRUNCATE", topic=topic, expected_revision=1)


def recreate(broker, client, topic):
    client.call("DELETE", topic=topic)
    client.call("CREATE", topic=topic, partitions=2, event_sourcing="true")


def erase(broker, client, topic):
    sql(broker.dsn, f"SELECT pgcursus.erase('{topic}', key => 'ann'::text)")


@pytest.mark.parametrize("replace", [truncate, recreate, erase])
@pytest.mark.parametrize("new_length", [0, 5, 7])
def test_a_load_never_joins_two_histories(broker, client, second_client, events, replace, new_length):
    append(client, events, range(1, 6))

    def rewrite():
        replace(broker, second_client, events)
        append(second_client, events, range(1, new_length + 1), "new")

    with pytest.raises(crs2.BrokerError) as caught:
        load([client], events, between_pages=rewrite)
    check(caught.value, "stream_replay_identity_changed")
    assert load([client], events) == (None, [f"new{n}" for n in range(1, new_length + 1)])


def test_a_page_ends_at_through_version(client, events):
    append(client, events, range(1, 5))
    stream = dict(topic=events, key="ann")
    identity = read_page(client, **stream)[0]["replay_identity"]
    append(client, events, [5])
    for through, expected in (0, []), (2, ["e1", "e2"]), ("", ["e1", "e2", "e3", "e4", "e5"]):
        envelope, payloads = read_page(client, **stream, through_version=through, replay_identity=identity)
        assert (payloads, envelope["stream_version"], envelope["replay_identity"]) == (
            expected,
            len(expected),
            identity,
        )
    beyond = stream | dict(through_version=6)
    rejected(client, "READ_STREAM", beyond, "stream_replay_boundary_unavailable", current="5", expected="6")
    rejected(client, "READ_STREAM", stream | dict(through_version="-1"), "invalid_through_version")
    for other in "x", "1.2.3", "..", f"1.{-(1 << 63)}.0", f"1.{(1 << 63) - 1}.0", identity + "0", b"\xff\0":
        rejected(client, "READ_STREAM", stream | dict(replay_identity=other), "stream_replay_identity_changed")


# ---- groups --------------------------------------------------------------------------------------


def batch_commit(consumer, *positionals, **changes):
    request = consumer.client.send("BATCH_COMMIT", consumer.fields(**changes), positionals)
    return consumer.client.response(request).text


def committed_offsets(client, topic, count):
    return [
        client.call("FETCH_OFFSET", topic=topic, group=topic, partition=n).ok_fields["offset"] for n in range(count)
    ]


def test_offsets_may_be_the_only_positional_argument(client, make_topic):
    topic = make_topic(2)
    for partition in 0, 0, 1:
        client.publish(topic, "m", partition)
    consumer = Consumer(client, topic, topic)
    assert batch_commit(consumer, "P0:2", offsets="P0:1") == "OK batched=1"
    assert committed_offsets(client, topic, 2) == ["1", "0"]
    for positionals in ["P0:2", "P1:1"], ["P0:2,P0:2"], ["2"], []:
        with pytest.raises(crs2.BrokerError, match="invalid_batch_commit_entry"):
            batch_commit(consumer, *positionals)
    assert batch_commit(consumer, "P0:2,P1:1") == "OK batched=2"
    assert committed_offsets(client, topic, 2) == ["2", "1"]


def test_positional_offsets_are_fenced(client, make_topic):
    topic = make_topic(2)
    fill(client, topic, 1)
    first, second = Consumer(client, topic, topic, "a"), Consumer(client, topic, topic, "b")
    for consumer, code in (first, "GEN_MISMATCH"), (second, "NOT_OWNER"):
        with pytest.raises(crs2.BrokerError, match=code):
            batch_commit(consumer, "P0:1")
    assert committed_offsets(client, topic, 1) == ["0"]


def join(client, topic, name):
    response = client.call("JOIN_GROUP", topic=topic, group=topic, member=name)
    assert JAVA_JOIN_RESPONSE.fullmatch(response.text)
    return response.ok_fields


def test_members_that_rejoin_with_their_uuids_cause_no_rebalance(client, second_client, make_topic):
    topic, names = make_topic(2), sorted(str(uuid.uuid4()) for _ in range(3))
    members = [join(client, topic, name)["member"] for name in names]
    for via in second_client, client:
        assert [join(via, topic, name) for name in names] == [
            dict(generation="3", member=member, assignments=assigned)
            for member, assigned in zip(members, ["[0]", "[1]", "[]"])
        ]
    with pytest.raises(crs2.BrokerError, match="GEN_MISMATCH"):
        client.call("COMMIT_OFFSET", topic=topic, group=topic, member=members[0], generation=1, partition=0, offset=0)


def test_a_member_that_has_left_joins_anew_with_its_uuid(client, make_topic):
    topic, name = make_topic(4), str(uuid.uuid4())
    old = join(client, topic, name)
    client.call("LEAVE_GROUP", topic=topic, group=topic, member=old["member"])
    new = join(client, topic, name)
    assert new["member"] != old["member"] and new["assignments"] == "[0 1 2 3]"
    assert join(client, topic, name) == new


@pytest.mark.parametrize(
    "name",
    ["worker", "consumer-0b9f6a52", "0b9f6a52-6f3e-4c57-9d0a-3e1c7b2a8d4z", "app-0b9f6a52-6f3e-4c57-9d0a-3e1c7b2a8d41"],
)
def test_consumers_that_share_another_base_name_are_separate_members(client, topic, name):
    assert join(client, topic, name)["member"] != join(client, topic, name)["member"]


@pytest.mark.parametrize("other", ["client_host = '/192.0.2.1'", """joined_as = '{"user": "eve"}'"""])
def test_a_uuid_does_not_resume_the_member_of_another_host_or_user(broker, client, topic, other):
    name = str(uuid.uuid4())
    member = join(client, topic, name)["member"]
    sql(broker.dsn, f"UPDATE pgcursus_internal.group_members SET {other} WHERE member_id = '{member}'")
    assert join(client, topic, name)["member"] != member


def test_a_rebalance_closes_only_the_streams_of_members_with_uuids(broker, second_broker, client, make_topic):
    topic, names = make_topic(3), [str(uuid.uuid4()), "worker"]
    members = [join(client, topic, name)["member"] for name in names]
    for partition in range(3):
        client.publish(topic, "before", partition)
    with (
        Stream(broker, topic, topic, 0, member=members[0], generation=2, offset=0) as near,
        Stream(second_broker, topic, topic, 1, member=members[0], generation=2, offset=0) as far,
        Stream(broker, topic, topic, 2, member=members[1], generation=2, offset=0) as other,
    ):
        assert [stream.payloads(1) for stream in (near, far, other)] == [[b"before"]] * 3
        join(client, topic, names[0])
        sql(broker.dsn, f"SELECT pgcursus_internal.notify_brokers('control', 'group {topic}')")
        client.publish(topic, "same generation", 0)
        assert near.payloads(1) == [b"same generation"]
        join(client, topic, "another")
        assert (near.end(), far.end()) == (dict(reason="removed", offset="2"), dict(reason="removed", offset="1"))
        client.publish(topic, "after", 2)
        assert other.payloads(1) == [b"after"]


@pytest.mark.gate
def test_an_outage_does_not_make_a_member_with_a_uuid_rejoin(make_cluster, start_broker):
    server = make_cluster()
    with start_broker(server.create_database()).client() as client:
        client.call("CREATE", topic="t", partitions=1)
        java, other = Consumer(client, "a", "t", uuid.uuid4()), Consumer(client, "b", "t")
        server.stop()

        def error_of(consumer, command):
            try:
                client.call(command, **consumer.fields(offsets="P0:0", partition=0, offset=0))
            except crs2.BrokerError as error:
                return error.code if error.code != "request_timeout" else None

        for command in "HEARTBEAT", "BATCH_COMMIT", "COMMIT_OFFSET":
            assert wait_until(lambda: error_of(java, command)) == "cluster_metadata_unavailable"
            assert wait_until(lambda: error_of(other, command)) == "coordinator_not_available"


def test_a_rebalance_whose_notification_was_lost_closes_the_stream(start_broker, database):
    broker = start_broker(database)
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=1)
        fill(client, "t", 1)
        member = join(client, "t", uuid.uuid4())["member"]
    with Stream(broker, "t", "t", member=member, generation=1, offset=0) as stream:
        assert stream.payloads(1) == [b"t0"]
        sql(
            database,
            """UPDATE pgcursus_internal.group_definitions SET generation = 2;
               SELECT pg_terminate_backend(pid) FROM pg_stat_activity
                WHERE datname = current_database() AND application_name LIKE 'pgcursus %'""",
        )
        assert stream.end()["reason"] == "removed"


# ---- guarded truncation --------------------------------------------------------------------------


def guard_of(client, topic):
    definition = client.call("CREATE", topic=topic, partitions=1).ok_fields
    assert re.fullmatch(r"[\w-]{16,64}", definition["instance_id"])
    assert client.call("DESCRIBE", topic=topic).json["definition"]["instance_id"] == definition["instance_id"]
    return dict(topic=topic, expected_revision=definition["revision"], expected_instance=definition["instance_id"])


def assert_conflict(client, guard):
    fields = dict(topic=guard["topic"], expected=guard["expected_revision"], reason=Text())
    rejected(client, "TRUNCATE_INSTANCE", guard, "topic_revision_conflict", **fields)


def test_the_guard_of_a_deleted_topic_spares_its_successor(client, second_client, topic):
    old = guard_of(client, topic)
    client.call("DELETE", topic=topic)
    rejected(client, "TRUNCATE_INSTANCE", old, "topic_not_found", topic=topic)
    new = guard_of(second_client, topic)
    fill(client, topic, 2)
    assert_conflict(client, old)
    assert len(client.consume_all(topic)) == 2
    client.call("TRUNCATE_INSTANCE", **new)
    assert_conflict(client, old)


def test_a_repeated_truncation_removes_no_newer_record_or_group(broker, client, second_client, topic):
    guard = guard_of(client, topic)
    fill(client, topic, 3)
    first = client.call("TRUNCATE_INSTANCE", **guard).text
    reset = f"OK topic={topic} truncated=true revision=2 lifecycle_epoch=2 leo=0 hwm=0"
    assert first == f"{reset} instance_id={guard['expected_instance']}"
    fill(client, topic, 2)
    consumer = Consumer(client, topic, topic)
    assert second_client.call("TRUNCATE_INSTANCE", **guard).text == f"{first} replayed=true"
    assert consumer.consume() == [0, 1] and consumer.commit(0, 2) == "OK"
    audited = f"SELECT count(*) FROM pgcursus.audit_log WHERE (operation, object_name) = ('truncate_topic', '{topic}')"
    assert sql(broker.dsn, audited) == [["1"]]
    current = guard_of(client, topic)
    assert current == guard | dict(expected_revision="2")
    rejected(client, "TRUNCATE_INSTANCE", current, "topic_truncate_blocked", topic=topic, reason=Text())


def test_only_the_last_truncation_with_an_instance_can_be_repeated(client, topic):
    guards = [guard_of(client, topic) | dict(expected_revision=str(revision)) for revision in range(1, 5)]
    client.call("TRUNCATE_INSTANCE", **guards[0])
    rejected(client, "TRUNCATE", guards[0], "topic_revision_conflict", topic=topic, expected="1", reason=Text())
    client.call("CREATE", topic=topic, retention_hours=5)
    assert_conflict(client, guards[0])
    assert_conflict(client, guards[1])
    client.call("TRUNCATE", **guards[2])
    fill(client, topic, 1)
    assert_conflict(client, guards[2])
    assert_conflict(client, guards[3] | dict(expected_revision=str((1 << 64) - 1)))
    assert len(client.consume_all(topic)) == 1


@pytest.mark.parametrize("instance", [None, "", "a" * 15, "a" * 65, "a" * 16 + ".", "é" * 16])
def test_a_truncation_without_a_valid_instance_is_rejected(client, topic, instance):
    fields = dict(topic=topic, expected_revision=1) | ({} if instance is None else dict(expected_instance=instance))
    rejected(client, "TRUNCATE_INSTANCE", fields, "invalid_expected_instance", command="TRUNCATE_INSTANCE")


# ---- newer commands ------------------------------------------------------------------------------


@pytest.mark.parametrize("compression", [0, 1])
def test_an_unknown_command_gets_an_error_whatever_its_payload(broker, topic, compression):
    large = random.Random(SEED).randbytes(300_000)
    payloads = crs2.encode_request(dict(topic=topic)), b"", crs2.encode_batch(crs2.Batch(topic)), large
    with broker.client([compression]) as client:
        for number, payload in zip([0, 57, 58, 60, 62, 63, 501, 65535], itertools.cycle(payloads)):
            request, following = client.send_payload(number, payload), client.send("METADATA", dict(topic=topic))
            frame = client.recv()
            assert (frame.request_id, frame.command, frame.status) == (request, number, crs2.ERROR)
            check(crs2.decode_error(frame.payload), "unknown_command", command=str(number))
            assert client.response(following).ok_fields["topic"] == topic
