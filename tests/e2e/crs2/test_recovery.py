"""A client that reacts to an error as Cursus's protocol specification advises makes progress.

The specification also has advice for errors that pgcursus never sends:

* NOT_LEADER, NOT_COORDINATOR, NOT_AUTHORIZED_FOR_PARTITION and the class `routing`: every broker serves every request.
* NOT_PARTITION_LEADER, PARTITION_LEADER_FENCED, STALE_LEADER_EPOCH, partition_metadata_not_found, missing_leader_fence,
  invalid_commit_watermark, replica_index_prepare_failed and invalid_control_batch_bytes: brokers do not replicate.
* leader_election_result_unavailable: there is no Raft log whose result could be missing.
* TOPIC_NOT_FOUND and PARTITION_NOT_FOUND: they are sent in lower case.
* no_valid_offsets and duplicate_partition: invalid_batch_commit_entry covers both.
"""

import itertools
import json
from concurrent.futures import ThreadPoolExecutor, wait

import pytest

from crs2_consumer import Consumer, fill, remove_records, wait_for_log_start
from crs2_producer import Txn
from crs2_stream import Stream
from crs2_timeouts import EXPIRING_REQUESTS, REQUEST_TIMEOUT_SECONDS
from crs2client import BrokerError, Client, Closed
from harness import SqlSession, sql, wait_until


class AlternatingClient:
    """Sends each request on a new connection to the next broker, as Cursus's Python SDK does behind a load balancer."""

    publish, consume = Client.publish, Client.consume

    def __init__(self, *brokers):
        self.brokers = itertools.cycle(brokers)

    def call(self, command, /, **fields):
        with next(self.brokers).client() as client:
            return client.call(command, **fields)


@pytest.fixture
def app(broker, second_broker):
    return AlternatingClient(broker, second_broker)


def fails(code, function, /, *arguments, **fields):
    """Returns the fields of the expected error."""
    with pytest.raises(BrokerError) as caught:
        function(*arguments, **fields)
    assert caught.value.code == code
    return caught.value.fields


def payloads(app, topic, partition=0):
    return [record.payload for record in app.consume(topic, partition).records]


def fetch_offset(consumer, partition=0):
    response = consumer.client.call("FETCH_OFFSET", topic=consumer.topic, group=consumer.group, partition=partition)
    return int(response.ok_fields["offset"])


def process(consumer):
    """Consumes the member's partitions from their committed offsets, and commits. Returns {partition: offsets}."""
    assigned = consumer.client.call("SYNC_GROUP", **consumer.fields()).partitions
    seen = {partition: consumer.consume(partition, fetch_offset(consumer, partition)) for partition in assigned}
    for partition, offsets in seen.items():
        consumer.commit(partition, offsets[-1] + 1)
    return seen


def rejoin(consumer):
    return Consumer(consumer.client, consumer.group, consumer.topic, consumer.member)


def started_consumer(app, topic):
    """The only member of a group that has committed the first of three records."""
    app.call("CREATE", topic=topic, partitions=1)
    fill(app, topic, 3)
    consumer = Consumer(app, topic, topic)
    consumer.commit(0, 1)
    return consumer


@pytest.fixture
def consumer(app, new_name):
    return started_consumer(app, new_name())


# ---- topics --------------------------------------------------------------------------------------


def test_an_invalid_topic_name_is_corrected(app):
    fails("invalid_topic_name", app.call, "CREATE", topic="a/b")
    name = "aZ0._-=".ljust(249, "x")
    app.call("CREATE", topic=name)
    app.publish(name, "x")
    assert payloads(app, name) == [b"x"]


def test_a_missing_topic_is_created(app, new_name):
    topic = new_name()
    fails("topic_not_found", app.consume, topic)
    missing = fails("topic_not_found", Consumer, app, topic, topic)["topic"]
    app.call("CREATE", topic=missing, partitions=1)
    app.publish(topic, "x")
    assert process(Consumer(app, topic, topic)) == {0: [0]}


def test_a_valid_partition_is_found_with_describe(app, topic):
    fails("partition_not_found", app.publish, topic, "x", 1)
    partition = app.call("DESCRIBE", topic=topic).json["partitions"][-1]["id"]
    app.publish(topic, "x", partition)
    assert payloads(app, topic, partition) == [b"x"]


def test_a_conflicting_revision_is_refreshed(app, topic):
    app.publish(topic, "x")
    app.call("CREATE", topic=topic, partitions=2)
    fails("topic_revision_conflict", app.call, "TRUNCATE", topic=topic, expected_revision=1)
    app.call("TRUNCATE", topic=topic, expected_revision=app.call("METADATA", topic=topic).ok_fields["revision"])
    assert payloads(app, topic) == []


def test_a_blocked_deletion_succeeds_once_the_members_have_left(app, consumer):
    fails("topic_delete_blocked", app.call, "DELETE", topic=consumer.topic)
    app.call("LEAVE_GROUP", **consumer.fields())
    assert app.call("DELETE", topic=consumer.topic).ok_fields["deleted"] == "true"


# ---- groups --------------------------------------------------------------------------------------


@pytest.mark.parametrize("command, fields", [("JOIN_GROUP", {"member": "m"}), ("REGISTER_GROUP", {})])
def test_a_missing_group_is_joined_or_registered(app, topic, command, fields):
    request = dict(topic=topic, group=topic, partition=0)
    fails("group_not_found", app.call, "FETCH_OFFSET", **request)
    app.call(command, topic=topic, group=topic, **fields)
    assert app.call("FETCH_OFFSET", **request).text == "OK offset=0"


def test_the_registered_topic_of_a_group_is_looked_up(app, consumer, topic):
    fails("topic_not_assigned_to_group", Consumer, app, consumer.group, topic, consumer.member)
    registered = app.call("GROUP_STATUS", group=consumer.group).json["topic_name"]
    assert process(Consumer(app, consumer.group, registered, consumer.member)) == {0: [1, 2]}


MEMBER_REQUESTS = {
    "HEARTBEAT": {},
    "SYNC_GROUP": {},
    "COMMIT_OFFSET": dict(partition=1, offset=1),
    "BATCH_COMMIT": dict(offsets="P1:1"),
    "STREAM": dict(partition=1),
}


def add_partition_and_member(app, consumer):
    app.call("CREATE", topic=consumer.topic, partitions=2)
    app.publish(consumer.topic, "x", 1)
    return Consumer(app, consumer.group, consumer.topic, "z")


@pytest.mark.parametrize("command", MEMBER_REQUESTS)
def test_a_member_of_a_stale_generation_rejoins(app, consumer, command):
    other = add_partition_and_member(app, consumer)
    fails("GEN_MISMATCH", app.call, command, **consumer.fields(**MEMBER_REQUESTS[command]))
    assert process(rejoin(consumer)) | process(other) == {0: [1, 2], 1: [0]}


@pytest.mark.parametrize("command", ["COMMIT_OFFSET", "BATCH_COMMIT", "STREAM"])
def test_a_member_that_has_lost_a_partition_rejoins(app, consumer, command):
    other = add_partition_and_member(app, consumer)
    fails("NOT_OWNER", app.call, command, **consumer.fields(generation=other.generation, **MEMBER_REQUESTS[command]))
    assert process(rejoin(consumer)) | process(other) == {0: [1, 2], 1: [0]}


@pytest.mark.parametrize("command", MEMBER_REQUESTS)
def test_a_removed_member_rejoins(app, consumer, command):
    app.call("LEAVE_GROUP", **consumer.fields())
    other = add_partition_and_member(app, consumer)
    fails("member_not_found", app.call, command, **consumer.fields(**MEMBER_REQUESTS[command]))
    assert process(rejoin(consumer)) | process(rejoin(other)) == {0: [1, 2], 1: [0]}


def test_a_member_rejoins_to_get_a_new_partition(app, consumer):
    app.call("CREATE", topic=consumer.topic, partitions=2)
    app.publish(consumer.topic, "x", 1)
    fails("GEN_MISMATCH", app.call, "HEARTBEAT", **consumer.fields())
    assert process(rejoin(consumer)) == {0: [1, 2], 1: [0]}


def test_a_missing_generation_is_obtained_by_rejoining(consumer):
    fails("missing_generation", consumer.commit, 0, 2, generation="")
    assert process(rejoin(consumer)) == {0: [1, 2]}


def test_the_offset_is_fetched_again_after_a_regression(consumer):
    fails("offset_regression", consumer.commit, 0, 0)
    assert process(consumer) == {0: [1, 2]}


@pytest.mark.parametrize("offsets", ["", ",", "0:2", "P0:2,P0:3"])
def test_an_invalid_batch_commit_is_corrected(consumer, offsets):
    fails("invalid_batch_commit_entry", consumer.batch, offsets)
    assert fetch_offset(consumer) == 1
    consumer.batch("P0:2")
    assert process(consumer) == {0: [2]}


RESETS = [("earliest", [2, 3]), ("latest", [3])]


@pytest.mark.parametrize("policy, expected", RESETS)
def test_a_group_that_retention_has_passed_resets_its_offset(app, broker, second_broker, consumer, policy, expected):
    remove_records(broker, consumer.topic, 2)
    wait_for_log_start(second_broker, consumer.topic, 2)
    for _ in range(2):  # under the policy `error`, a restarted consumer must fail again
        bounds = fails("OFFSET_OUT_OF_RANGE", process, consumer)
        assert bounds == dict(requested="1", earliest="2", latest="3")
    app.publish(consumer.topic, "x")
    assert consumer.consume(offset=bounds[policy]) == expected
    assert consumer.consume(offset=4) == []
    assert fetch_offset(consumer) == 1
    consumer.commit(0, 4)
    app.publish(consumer.topic, "x")
    assert process(consumer) == {0: [4]}


@pytest.mark.parametrize("policy, expected", [("earliest", [0, 1]), ("latest", [1])])
def test_a_consumer_beyond_the_log_end_resets_its_offset(app, topic, policy, expected):
    app.publish(topic, "x")
    consumer = Consumer(app, topic, topic)
    bounds = fails("OFFSET_OUT_OF_RANGE", consumer.consume, offset=9)
    app.publish(topic, "x")
    assert consumer.consume(offset=bounds[policy]) == expected


# ---- streams -------------------------------------------------------------------------------------


def offsets_of(stream, count):
    return [record.offset for record in stream.records(count)]


@pytest.mark.parametrize("policy, expected", RESETS)
def test_a_stream_that_retention_has_passed_resets_its_offset(app, broker, second_broker, consumer, policy, expected):
    remove_records(broker, consumer.topic, 2)
    with Stream(broker, **consumer.fields(offset=fetch_offset(consumer))) as stream:
        end = stream.end()
    assert end["reason"] == "offset_out_of_range"
    with Stream(second_broker, **consumer.fields(offset=end[policy])) as stream:
        app.publish(consumer.topic, "x")
        assert offsets_of(stream, len(expected)) == expected


def test_a_removed_stream_is_reopened_after_rejoining(broker, second_broker, consumer):
    with Stream(broker, **consumer.fields()) as stream:
        assert offsets_of(stream, 2) == [1, 2]
        consumer.commit(0, 2)
        with Stream(second_broker, **consumer.fields()):
            assert stream.end()["reason"] == "removed"
    with Stream(broker, **rejoin(consumer).fields()) as stream:
        assert offsets_of(stream, 1) == [2]


def stop(broker, stream):
    broker.terminate()
    assert stream.end()["reason"] == "stopped"


def kill(broker, stream):
    broker.kill()
    with pytest.raises(Closed):
        stream.end()


@pytest.mark.slow
@pytest.mark.parametrize("interrupt", [stop, kill])
def test_a_stream_resumes_on_another_broker_at_the_committed_offset(broker, start_broker, consumer, interrupt):
    leaving = start_broker(broker.dsn)
    with Stream(leaving, **consumer.fields()) as stream:
        assert offsets_of(stream, 2) == [1, 2]
        consumer.commit(0, 2)
        interrupt(leaving, stream)
    with Stream(broker, **consumer.fields()) as stream:
        assert offsets_of(stream, 1) == [2]


@pytest.mark.slow
def test_a_stream_that_has_timed_out_resumes_at_the_committed_offset(app, broker, start_broker, consumer):
    impatient = start_broker(broker.dsn, stream_timeout="1s")
    with Stream(impatient, **consumer.fields()) as stream:
        assert offsets_of(stream, 2) == [1, 2]
        consumer.commit(0, 2)
        for _ in range(24):  # more than the socket buffers hold
            app.publish(consumer.topic, b"x" * (1 << 20))
        wait_until(lambda: impatient.metric("pgcursus_connections") == 0, what="the end of the stream")
    with Stream(broker, **consumer.fields(batch=1)) as stream:
        assert offsets_of(stream, 2) == [2, 3]


@pytest.mark.slow
def test_a_stream_that_has_failed_is_reopened(start_broker, database):
    first = start_broker(database)
    consumer = started_consumer(AlternatingClient(first), "t")
    second = start_broker(database)  # its cache lacks the records
    edit = "UPDATE pg_proc SET prosrc = replace(prosrc, '%s', '%s') WHERE proname = 'fetch_batches'"
    working, failing = "BEGIN", "BEGIN PERFORM 1 / 0;"
    sql(database, edit % (working, failing))
    with Stream(second, **consumer.fields()) as stream:
        assert stream.end()["reason"] == "error"
    sql(database, edit % (failing, working))
    for broker in first, second:
        with Stream(broker, **consumer.fields()) as stream:
            assert offsets_of(stream, 2) == [1, 2]


# ---- producers -----------------------------------------------------------------------------------


def publish_once(app, topic, message, sequence, **fields):
    return app.publish(topic, message, acks="all", isIdempotent="true", seqNum=sequence, **fields)


@pytest.mark.parametrize("session", [dict(epoch=3), dict(producer="new", epoch=1)], ids=str)
def test_a_stale_producer_starts_a_new_session(app, topic, session):
    publish_once(app, topic, "a", 1, epoch=2)
    assert fails("stale_producer_epoch", publish_once, app, topic, "b", 1, epoch=1)["current"] == "2"
    publish_once(app, topic, "b", 1, **session)
    assert payloads(app, topic) == [b"a", b"b"]


def test_a_producer_resends_from_the_start_of_a_sequence_gap(app, topic):
    assert "idempotency" in fails("broker_error", publish_once, app, topic, "b", 2)["reason"]
    for message, sequence in ("a", 1), ("b", 2), ("b", 2):
        publish_once(app, topic, message, sequence)
    assert payloads(app, topic) == [b"a", b"b"]


def commit_in_new_epoch(txn, topic, message):
    txn.init().begin().publish(topic, message, 1)
    txn.end()


@pytest.mark.parametrize("result, kept", [("commit", [b"a"]), ("abort", [])])
def test_a_completed_epoch_can_repeat_its_end_and_is_then_reinitialized(app, topic, result, kept):
    txn = Txn(app, topic).begin()
    txn.publish(topic, "a")
    outcome = txn.end(result)
    fails("producer_reinitialization_required", txn.begin)
    assert txn.end(result) == txn.end(result) == outcome
    commit_in_new_epoch(txn, topic, "b")
    assert payloads(app, topic) == [*kept, b"b"]


def test_a_fenced_transactional_producer_is_reinitialized(app, topic):
    txn = Txn(app, topic).begin()
    txn.publish(topic, "a")
    Txn(app, topic)
    fails("producer_fenced", txn.end)
    commit_in_new_epoch(txn, topic, "b")
    assert payloads(app, topic) == [b"b"]


def test_a_transaction_that_has_timed_out_is_repeated(app, broker, topic):
    txn = Txn(app, topic).begin()
    txn.publish(topic, "a")
    sql(
        broker.dsn,
        f"UPDATE pgcursus_internal.transaction_states SET deadline = now() WHERE transactional_id = '{topic}'",
    )
    fails("transaction_aborted", txn.end)
    commit_in_new_epoch(txn, topic, "a")
    assert payloads(app, topic) == [b"a"]


def test_a_prepared_commit_is_retried_with_the_same_session(app, broker, make_topic):
    topic = make_topic(partitions=2)
    txn = Txn(app, topic).begin()
    for partition in 0, 1:
        txn.publish(topic, "a", partition=partition)
    # A broker writes the first marker and then fails.
    sql(broker.dsn, f"SELECT pgcursus_internal.end_transaction('{topic}', '{txn.producer}', 0, true, NULL, 1)")
    fails("init_producer_failed", txn.init)
    fails("transaction_not_abortable", txn.end, "abort")
    assert txn.end() == ("committed", 2, 0)
    assert payloads(app, topic, 0) == payloads(app, topic, 1) == [b"a"]


def test_a_transaction_with_offsets_of_a_stale_generation_is_repeated_after_rejoining(app, consumer, topic):
    def transform(member):
        txn = Txn(app, topic).begin()
        txn.publish(topic, "a")
        app.call("SEND_OFFSETS_TO_TXN", **txn.session, **member.fields(offsets="P0:2"))
        return txn

    txn = transform(consumer)
    add_partition_and_member(app, consumer)
    with pytest.raises(BrokerError, match="GEN_MISMATCH"):
        txn.end()
    fails("GEN_MISMATCH", transform, consumer)
    transform(rejoin(consumer)).end()
    assert (payloads(app, topic), fetch_offset(consumer)) == ([b"a"], 2)


# ---- event streams -------------------------------------------------------------------------------


def append_event(app, topic, version):
    return int(app.call("APPEND_STREAM", topic=topic, key="k", version=version, message="e").ok_fields["version"])


def test_an_aggregate_is_reloaded_after_a_version_conflict(app, make_topic):
    topic = make_topic(event_sourcing="true")
    append_event(app, topic, 1)
    fails("version_conflict", append_event, app, topic, 1)
    current = int(app.call("STREAM_VERSION", topic=topic, key="k").ok_fields["version"])
    assert append_event(app, topic, current + 1) == 2


def test_a_topic_is_created_again_with_event_sourcing(app, topic):
    fails("event_sourcing_not_enabled", append_event, app, topic, 1)
    app.call("DELETE", topic=topic)  # the mode of a topic is immutable
    app.call("CREATE", topic=topic, event_sourcing="true")
    assert [append_event(app, topic, version) for version in (1, 2)] == [1, 2]


def test_a_snapshot_is_saved_at_the_current_version(app, make_topic):
    stream = dict(topic=make_topic(event_sourcing="true"), key="k")
    append_event(app, stream["topic"], 1)
    error = fails("snapshot_version_exceeds_stream", app.call, "SAVE_SNAPSHOT", **stream, version=2, message="s")
    app.call("SAVE_SNAPSHOT", **stream, version=error["current"], message="s")
    assert json.loads(app.call("READ_SNAPSHOT", **stream).ok_fields["snapshot"]) == dict(version=1, payload="s")


# ---- authorization and availability --------------------------------------------------------------


def test_a_denied_client_proceeds_once_the_policy_allows_it(app, make_topic):
    topic = make_topic(auth_policy="deny_write")
    fails("NOT_AUTHORIZED_FOR_TOPIC", app.publish, topic, "a")
    app.call("CREATE", topic=topic, auth_policy="open")
    app.publish(topic, "b")
    assert payloads(app, topic) == [b"b"]


@pytest.mark.slow
def test_a_client_authenticates_and_obtains_the_permission(start_broker, database, tmp_path):
    users = tmp_path / "users.yaml"
    permissions = {"reader": ["topic.read"], "writer": ["topic.write"]}
    users.write_text(
        json.dumps([dict(principal=name, token="t", permissions=permissions[name]) for name in permissions])
    )
    sql(database, "SELECT pgcursus.create_topic('t', 1)")
    app = AlternatingClient(*(start_broker(database, enable_sasl=True, sasl_users=users) for _ in range(2)))
    fails("authentication_required", app.publish, "t", "x")
    fails("authentication_failed", app.publish, "t", "x", principal="reader", auth_token="wrong")
    fails("NOT_AUTHORIZED_FOR_OPERATION", app.publish, "t", "x", principal="reader", auth_token="t")
    assert app.publish("t", "x", principal="writer", auth_token="t")["last_offset"] == 0
    with next(app.brokers).client() as client:
        fails("authentication_required", client.publish, "t", "x")
        client.call("AUTH", principal="writer", token="t")
        assert client.publish("t", "x")["last_offset"] == 1


def test_a_publish_is_retried_once_there_are_enough_replicas(app, make_topic):
    topic = make_topic(min_in_sync_replicas=2)
    fails("insufficient_in_sync_replicas", publish_once, app, topic, "a", 1)
    app.call("ALTER_TOPIC_CONFIG", topic=topic, min_in_sync_replicas=1)
    publish_once(app, topic, "a", 1)
    assert payloads(app, topic) == [b"a"]


def attempt(request):
    """Returns None after an error that tells the client to back off and retry."""
    try:
        return request()
    except BrokerError as error:
        assert (error.class_name, error.retryable) == ("availability", True), error
        return None


@pytest.mark.slow
def test_an_idempotent_publish_is_retried_after_a_timeout(app, broker, start_broker, topic):
    impatient = AlternatingClient(start_broker(broker.dsn, client_request_timeout_ms=500))
    with SqlSession(broker.dsn) as session:
        session.run("BEGIN; LOCK pgcursus_internal.record_batches IN EXCLUSIVE MODE")
        assert attempt(lambda: publish_once(impatient, topic, "a", 1)) is None
    publish_once(app, topic, "a", 1)
    publish_once(app, topic, "b", 2)
    assert payloads(app, topic) == [b"a", b"b"]


@pytest.mark.slow
def test_requests_are_retried_until_a_database_outage_ends(make_cluster, start_broker):
    cluster = make_cluster()
    database = cluster.create_database()
    brokers = [start_broker(database, **EXPIRING_REQUESTS) for _ in range(2)]
    app = AlternatingClient(*brokers)
    consumer = started_consumer(app, "in")
    app.call("CREATE", topic="out", partitions=1)
    txn = Txn(app, "x").begin()
    txn.publish("out", "a")
    requests = [
        lambda: app.call("CREATE", topic="new"),
        lambda: app.call("HEARTBEAT", **consumer.fields()),
        lambda: app.call("STREAM", **consumer.fields(partition=0)),
        lambda: rejoin(consumer),
        consumer.consume,
        lambda: consumer.commit(0, 2),
        lambda: publish_once(app, "out", "b", 1),
        txn.end,
    ]
    cluster.stop()
    with ThreadPoolExecutor(len(requests)) as pool:
        attempts = [pool.submit(attempt, request) for request in requests]
        while wait(attempts, timeout=1).not_done:
            for broker in brokers:
                broker.advance_clock(REQUEST_TIMEOUT_SECONDS)
    assert [each.result() for each in attempts] == [None] * len(requests)
    cluster.start()
    for request in requests:
        wait_until(lambda: attempt(request), every=0.1, what="a successful retry")
    assert wait_until(lambda: attempt(consumer.consume)) == [2]
    assert wait_until(lambda: attempt(lambda: payloads(app, "out"))) == [b"a", b"b"]
