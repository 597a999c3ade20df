"""The producer, the consumer, transactions and aggregates of libpgcursus. tests/fault/combined_library.py adds random faults."""

import contextlib
import itertools
import json
import subprocess

import pytest

import certificates
import crs2_proxy
from harness import CLI, free_port, sql, wait_until
from library_driver import RESET_ERROR, RESET_LATEST, Failure, Library

pytestmark = pytest.mark.slow

QUICK = dict(heartbeat_interval_ms=100)


@pytest.fixture
def start():
    """start(brokers, option=value, ...) returns a Library with a session."""
    with contextlib.ExitStack() as libraries:

        def start_one(brokers, **config):
            library = libraries.enter_context(contextlib.closing(Library()))
            library.call("open_session", brokers=brokers, **config)
            return library

        yield start_one


@pytest.fixture
def library(start, broker):
    return start(broker.listen)


@pytest.fixture
def proxy(broker):
    with contextlib.closing(crs2_proxy.Crs2Proxy(broker.listen)) as proxy:
        yield proxy


def numbers(*bounds):
    return [b"%d" % number for number in range(*bounds)]


def fill(client, topic, payloads, partition=0):
    for payload in payloads:
        client.publish(topic, payload, partition)


def stored(client, topic, partition=0):
    return [record.payload for record in client.consume_all(topic, partition)]


def read(library, count, **arguments):
    records = []

    def has_all():
        records.extend(library.poll(max_records=count - len(records), **arguments))
        return len(records) == count

    wait_until(has_all, every=0, what=f"{count} records")
    return [record.payload for record in records]


def committed(client, group, topic, partition=0):
    return int(client.call("FETCH_OFFSET", group=group, topic=topic, partition=partition).ok_fields["offset"])


def failure_of(call, *arguments, **more):
    with pytest.raises(Failure) as caught:
        call(*arguments, **more)
    return caught.value


def outcomes(library):
    return [delivery.outcome for delivery in library.deliveries]


# ---- sessions


def test_a_session_skips_an_address_without_a_broker(start, broker, client, topic):
    library = start(f"127.0.0.1:{free_port()},{broker.listen}", retry_ms=-1, socket_buffer_bytes=1 << 21)
    library.call("open_producer")
    library.produce(topic, b"a")
    library.call("flush")
    assert stored(client, topic) == [b"a"]


def test_a_broker_without_its_database_is_left_for_the_next(start, proxy, broker, topic):
    library = start(f"{proxy.address},{broker.listen}")
    for _ in range(1000):
        proxy.reject("METADATA", "database_unavailable", crs2_proxy.AVAILABILITY)
    library.call("open_producer")
    library.produce(topic, b"a")
    assert proxy.requests["METADATA"] == 1


def test_retries_back_off_and_end_with_the_last_error(start, proxy, topic):
    library = start(proxy.address, retry_ms=2000)
    for _ in range(1000):
        proxy.reject("METADATA", "database_unavailable", crs2_proxy.AVAILABILITY)
    library.call("open_producer")
    assert failure_of(library.produce, topic, b"a").code == "database_unavailable"
    assert 2 <= proxy.requests["METADATA"] <= 7


def test_a_redirect_is_followed(start, proxy, broker, client, topic):
    library = start(proxy.address)
    proxy.reject("PUBLISH", "NOT_LEADER", crs2_proxy.ROUTING, leader=broker.listen)
    library.call("open_producer", acks="1")
    library.produce(topic, b"a")
    library.call("flush")
    assert stored(client, topic) == [b"a"] and proxy.requests["PUBLISH"] == 1


def test_every_connection_logs_in_over_tls_and_a_wrong_password_is_not_retried(start, start_broker, database, tmp_path):
    authority = certificates.CertificateAuthority(tmp_path)
    certificate, key = authority.issue("broker")
    users = json.dumps([{"principal": "ann", "password": "secret", "permissions": ["*"]}])
    broker = start_broker(
        database, use_tls=True, tls_cert_path=certificate, tls_key_path=key, enable_sasl=True, sasl_users=users
    )
    sql(database, "SELECT pgcursus.create_topic('t', 1)")
    settings = dict(ca_file=authority.certificate, user="ann", retry_ms=3_600_000, compression=3)
    intruder = start(broker.listen, password="wrong", **settings)
    intruder.call("open_producer")
    assert failure_of(intruder.produce, "t", b"a").code == "authentication_failed"
    library = start(broker.listen, password="secret", **settings)
    library.call("open_producer")
    library.produce("t", b"a")
    library.call("flush")
    library.call("open_consumer", group="g", topics="t", streams=1, **QUICK)
    assert read(library, 1) == [b"a"]
    library.call("commit")


# ---- producers


def test_a_key_decides_the_partition_as_in_the_broker(library, client, make_topic):
    topic = make_topic(partitions=5)
    library.call("open_producer")
    for key in numbers(20):
        library.produce(topic, key, key=key)
        client.publish(topic, key, partition=-1, key=key)
    library.call("flush")
    for partition in range(5):
        own = [delivery.payload for delivery in library.deliveries if delivery.partition == partition]
        assert stored(client, topic, partition) == own + own


def test_batches_whose_response_is_lost_are_stored_once_and_in_order(start, proxy, client, topic):
    library = start(proxy.address)
    proxy.lose_response("PUBLISH", times=3)
    library.call("open_producer", batch_records=3)
    for payload in numbers(20):
        library.produce(topic, payload)
    library.call("flush")
    assert stored(client, topic) == numbers(20)
    assert [(each.outcome, each.offset) for each in library.deliveries] == [("STORED", n) for n in range(20)]


def test_a_record_without_a_number_is_not_sent_twice(start, proxy, client, topic):
    library = start(proxy.address)
    proxy.lose_response("PUBLISH")
    library.call("open_producer", acks="1")
    library.produce(topic, b"a")
    assert failure_of(library.call, "flush").is_retryable
    assert outcomes(library) == ["UNKNOWN"] and stored(client, topic) == [b"a"]


@pytest.mark.parametrize("lost", ["request", "response"])
def test_a_producer_continues_after_an_unknown_outcome(start, proxy, client, topic, lost):
    library = start(proxy.address, retry_ms=300)
    getattr(proxy, f"lose_{lost}")("PUBLISH", times=1000)
    library.call("open_producer")
    library.produce(topic, b"doubtful")
    failure_of(library.call, "flush")
    proxy.recover()
    library.produce(topic, b"later")
    library.call("flush")
    assert outcomes(library) == ["UNKNOWN", "STORED"]
    assert stored(client, topic) == [b"doubtful"] * (lost == "response") + [b"later"]


def test_a_record_that_was_never_sent_has_failed(start, topic):
    library = start(f"127.0.0.1:{free_port()}", retry_ms=200)
    library.call("open_producer")
    library.produce(topic, b"a", partition=0)
    failure_of(library.call, "flush")
    assert outcomes(library) == ["FAILED"]


def test_a_rejected_batch_does_not_fail_the_later_ones(library, client, new_name, shared):
    topic = new_name()
    sql(shared.dsn, f"""SELECT pgcursus.create_topic('{topic}', 1, '{{"max.message.bytes": "1000"}}')""")
    library.call("open_producer", batch_records=1)
    for payload in b"first", b"x" * 2000, b"third", b"fourth":
        library.produce(topic, payload)
    assert failure_of(library.call, "flush").result == "REJECTED"
    assert outcomes(library) == ["STORED", "FAILED", "STORED", "STORED"]
    assert stored(client, topic) == [b"first", b"third", b"fourth"]


@pytest.mark.parametrize("acks", ["all", "1"])
def test_a_record_above_the_topics_limit_fails_alone(library, client, new_name, shared, acks):
    topic = new_name()
    sql(shared.dsn, f"""SELECT pgcursus.create_topic('{topic}', 1, '{{"max.message.bytes": "1000"}}')""")
    library.call("open_producer", acks=acks, batch_records=10)
    payloads = [b"x" * 2000 if number in (0, 13, 14, 29, 42) else b"%d" % number for number in range(45)]
    for payload in payloads:
        library.produce(topic, payload)
    assert "max.message.bytes" in failure_of(library.call, "flush").text
    expected = [("FAILED" if len(payload) > 1000 else "STORED", payload) for payload in payloads]
    assert [(delivery.outcome, delivery.payload) for delivery in library.deliveries] == expected
    assert stored(client, topic) == [payload for outcome, payload in expected if outcome == "STORED"]


def test_a_tombstone_without_a_key_fails_alone(broker, client, new_name):
    topic = new_name()
    sql(broker.dsn, f"""SELECT pgcursus.create_topic('{topic}', 1, '{{"cleanup.policy": "compact"}}')""")
    lines = b"a:1\nb:2\n\nc:3\n"
    done = subprocess.run([CLI, "-b", broker.listen, "produce", topic, "-ZK:"], input=lines, capture_output=True)
    assert b"stopped before line 3: 2 lines before it are stored\n" in done.stderr
    assert stored(client, topic) == [b"1", b"2"]


def test_a_full_buffer_makes_the_producer_wait(library, topic):
    library.call("open_producer", buffer_bytes=100_000, linger_ms=3_600_000)
    for count in range(1, 50):
        library.produce(topic, b"x" * 10_000)
        assert count - len(library.deliveries) <= 11


def test_a_producer_continues_after_its_topic_was_truncated(library, client, topic):
    library.call("open_producer")
    for payload in b"before", b"after":
        revision = client.call("METADATA", topic=topic).ok_fields["revision"]
        client.call("TRUNCATE", topic=topic, expected_revision=revision)
        library.produce(topic, payload)
        library.call("flush")
    assert stored(client, topic) == [b"after"]


def test_a_producer_follows_a_topic_that_is_recreated_with_fewer_partitions(library, client, make_topic):
    topic = make_topic(partitions=4)
    library.call("open_producer")
    library.produce(topic, b"a")
    library.call("flush")
    client.call("DELETE", topic=topic)
    client.call("CREATE", topic=topic, partitions=1)
    for expected in pytest.raises(Failure), contextlib.nullcontext():
        for payload in numbers(4):
            library.produce(topic, payload)
        with expected:
            library.call("flush")


def test_a_producer_that_is_closed_reports_its_records(library, topic):
    library.call("open_producer")
    library.produce(topic, b"a")
    library.call("close_all")
    assert outcomes(library) == ["FAILED"]


# ---- consumers


@pytest.mark.parametrize("streams", [0, 1])
def test_a_member_resumes_after_the_records_that_were_polled(start, broker, client, topic, streams):
    fill(client, topic, numbers(10))
    for first in 0, 4:
        library = start(broker.listen)
        library.call("open_consumer", group=topic, topics=topic, streams=streams)
        assert read(library, 4) == numbers(first, first + 4)
        library.call("commit")
        library.call("close_all")


def test_a_streaming_consumer_that_is_behind_gets_several_writes_in_one_batch(library, client, topic):
    library.call("open_consumer", streams=1)
    library.call("assign", topic=topic, partition=0, offset=0)
    fill(client, topic, [b"first"])
    read(library, 1)
    fill(client, topic, numbers(50))
    batches = []
    wait_until(lambda: batches.append(len(library.poll())) or sum(batches) == 50)
    assert max(batches) > 10


def test_an_asynchronous_commit_is_repeated_without_the_records_of_later_polls(start, proxy, client, topic):
    fill(client, topic, numbers(6))
    library = start(proxy.address)
    library.call("open_consumer", group=topic, topics=topic)
    read(library, 3)
    proxy.lose_request("BATCH_COMMIT")
    library.call("commit_async")
    read(library, 3)
    assert wait_until(lambda: not library.poll() and committed(client, topic, topic)) == 3


def test_a_rebalance_repeats_only_the_uncommitted_records_of_a_moved_partition(start, broker, client, make_topic):
    topic = make_topic(partitions=2)
    first, second = start(broker.listen), start(broker.listen)
    for partition in range(2):
        fill(client, topic, numbers(3), partition)
    first.call("open_consumer", group=topic, topics=topic, **QUICK)
    read(first, 6)
    second.call("open_consumer", group=topic, topics=topic, **QUICK)
    assert read(second, 3) == numbers(3)
    assert failure_of(first.call, "commit").result == "ABORTED"
    [(_, kept)], [(_, moved)] = first.assignment, second.assignment
    assert (committed(client, topic, topic, kept), committed(client, topic, topic, moved)) == (3, 0)
    fill(client, topic, [b"next"], kept)
    assert read(first, 1) == [b"next"]


def test_a_busy_member_stays_until_max_poll_interval(start, start_broker, database):
    broker = start_broker(database, consumer_session_timeout_ms=1000, consumer_heartbeat_check_ms=100)
    sql(database, "SELECT pgcursus.create_topic('t', 1); SELECT pgcursus.publish_now('t', 'k'::text, 'a'::text)")
    libraries = {"busy": start(broker.listen), "stuck": start(broker.listen)}
    for (group, library), limit in zip(libraries.items(), (0, 500)):
        library.call("open_consumer", group=group, topics="t", max_poll_interval_ms=limit, **QUICK)
        read(library, 1)
    with broker.client() as client:
        wait_until(lambda: not client.call("GROUP_STATUS", group="stuck").json["members"], what="the removal")
    libraries["busy"].call("commit")
    assert failure_of(libraries["stuck"].call, "commit").result == "ABORTED"
    assert read(libraries["stuck"], 1) == [b"a"]


@pytest.mark.parametrize("topics", ["{0}.*", "{0}.a,{0}.b"])
def test_a_group_can_have_several_topics(library, client, new_name, topics):
    prefix = new_name()
    for name in "a", "b":
        client.call("CREATE", topic=f"{prefix}.{name}", partitions=1)
        fill(client, f"{prefix}.{name}", [name])
    library.call("open_consumer", group=prefix, topics=topics.format(prefix))
    assert sorted(read(library, 2)) == [b"a", b"b"]
    library.call("commit")
    assert [committed(client, prefix, f"{prefix}.{name}") for name in "ab"] == [1, 1]


def test_a_group_that_begins_at_the_latest_offset_commits_it(library, client, topic):
    fill(client, topic, numbers(3))
    library.call("open_consumer", group=topic, topics=topic, auto_offset_reset=RESET_LATEST)
    assert library.poll() == []
    assert committed(client, topic, topic) == 3


@pytest.mark.parametrize("streams", [0, 1])
def test_auto_offset_reset_applies_to_deleted_records(start, broker, client, topic, first, streams):
    fill(client, topic, numbers(5))
    first.call("delete_records", topic=topic, partition=0, before_offset=3)
    earliest, latest, strict = libraries = [start(broker.listen) for _ in range(3)]
    for reset, library in enumerate(libraries):
        library.call("open_consumer", auto_offset_reset=reset, streams=streams)
        library.call("assign", topic=topic, partition=0, offset=1)
    assert reset == RESET_ERROR and failure_of(read, strict, 1).code == "OFFSET_OUT_OF_RANGE"
    assert read(earliest, 2) == numbers(3, 5)
    [record] = wait_until(lambda: fill(client, topic, [b"new"]) or latest.poll(max_records=1))
    assert record.payload == b"new"


# ---- transactions


@pytest.fixture
def pipeline(client, make_topic):
    """The input topic, which has three records and the name of the group, and the output topic."""
    topics = make_topic(), make_topic()
    fill(client, topics[0], numbers(3))
    return topics


def open_processor(library, source, name="1"):
    library.call("open_consumer", group=source, topics=source, **QUICK)
    library.call("open_producer", transactional_id=f"{source}-{name}")
    return library


def copy(library, output, count=3):
    payloads = read(library, count)
    library.call("begin_transaction")
    for payload in payloads:
        library.produce(output, payload)


def test_an_abort_returns_the_consumer_to_its_committed_offsets(library, client, pipeline):
    source, output = pipeline
    open_processor(library, source)
    for count, end in (1, "commit"), (1, "abort"), (2, "abort"), (2, "commit"):
        copy(library, output, count)
        library.call("flush")
        library.call(f"{end}_transaction")
    assert stored(client, output) == numbers(3) and committed(client, source, source) == 3


@pytest.mark.parametrize("lost", ["request", "response"])
@pytest.mark.parametrize("command", ["INIT_PRODUCER_ID", "BEGIN_TXN", "SEND_OFFSETS_TO_TXN", "END_TXN"])
def test_a_transaction_commits_although_a_message_is_lost(start, proxy, client, pipeline, command, lost):
    source, output = pipeline
    library = open_processor(start(proxy.address), source)
    getattr(proxy, f"lose_{lost}")(command)
    copy(library, output)
    library.call("commit_transaction")
    assert stored(client, output) == numbers(3) and committed(client, source, source) == 3


@pytest.mark.parametrize("lost", ["request", "response"])
def test_the_consumer_finds_out_how_a_doubtful_transaction_has_ended(start, proxy, client, pipeline, lost):
    source, output = pipeline
    library = open_processor(start(proxy.address, retry_ms=300), source)
    copy(library, output)
    getattr(proxy, f"lose_{lost}")("END_TXN", times=1000)
    assert failure_of(library.call, "commit_transaction").result == "TIMEOUT"
    proxy.recover()
    fill(client, source, [b"3"])
    copy(library, output, 4 if lost == "request" else 1)
    library.call("commit_transaction")
    assert stored(client, output) == numbers(4)


def test_a_fenced_transaction_is_aborted_and_the_next_one_commits(library, client, pipeline):
    source, output = pipeline
    copy(open_processor(library, source), output)
    client.call("INIT_PRODUCER_ID", transactional_id=f"{source}-1")
    assert failure_of(library.call, "commit_transaction").result == "ABORTED"
    copy(library, output)
    library.call("commit_transaction")
    assert stored(client, output) == numbers(3)


def test_a_member_that_has_lost_a_partition_cannot_commit_its_output(start, broker, client, make_topic):
    source, output = make_topic(partitions=2), make_topic()
    for partition in range(2):
        fill(client, source, [b"%d" % partition], partition)
    old = open_processor(start(broker.listen), source)
    copy(old, output, 2)
    new = open_processor(start(broker.listen), source, "2")
    copy(new, output, 1)
    new.call("commit_transaction")
    new.call("close_all")  # the old member gets the partition back
    assert failure_of(old.call, "commit_transaction").result == "ABORTED"
    copy(old, output, 1)
    old.call("commit_transaction")
    assert sorted(stored(client, output)) == numbers(2)


def test_a_record_that_cannot_be_stored_fails_the_commit_for_good(library, pipeline):
    source, _ = pipeline
    open_processor(library, source)
    read(library, 3)
    library.call("begin_transaction")
    library.produce(source, b"a", partition=7)
    assert failure_of(library.call, "commit_transaction").result == "REJECTED"
    assert read(library, 3) == numbers(3)


def test_a_record_that_would_be_passed_by_later_ones_aborts_its_transaction(start, proxy, client, pipeline):
    source, output = pipeline
    library = open_processor(start(proxy.address), source)
    proxy.reject("TXN_PUBLISH", "database_unavailable", crs2_proxy.AVAILABILITY)
    with contextlib.suppress(Failure):
        copy(library, output)
    assert failure_of(library.call, "commit_transaction").result == "ABORTED"
    library.call("poll_producer", timeout_ms=0)
    copy(library, output)
    library.call("commit_transaction")
    assert stored(client, output) == numbers(3)


def test_an_offset_of_an_aborted_transaction_is_not_taken_for_an_own_commit(start, broker, client, pipeline):
    source, output = pipeline
    old = open_processor(start(broker.listen), source)
    copy(old, output)
    old.call("flush")
    client.call("INIT_PRODUCER_ID", transactional_id=f"{source}-1")
    assert failure_of(old.call, "commit_transaction").result == "ABORTED"  # when it sends the offsets
    copy(old, output)
    new = start(broker.listen)
    new.call("open_consumer", group=source, topics=source, client_id="a")  # sorts first, so it gets the partition
    new.call("open_producer", transactional_id=f"{source}-2")
    copy(new, output)
    new.call("commit_transaction")
    new.call("close_all")
    assert failure_of(old.call, "commit_transaction").result == "ABORTED"
    assert stored(client, output) == numbers(3)


def test_a_batch_can_be_given_up_before_its_transaction_begins(library, pipeline):
    read(open_processor(library, pipeline[0]), 3)
    library.call("abort_transaction")
    assert read(library, 3) == numbers(3)


def test_closing_either_handle_ends_the_transaction(library, client, pipeline):
    source, output = pipeline
    copy(open_processor(library, source), output)
    library.call("close_producer")
    library.call("open_producer", transactional_id=source)
    copy(library, output)
    library.call("close_consumer")
    assert failure_of(library.call, "commit_transaction").result == "INVALID"
    assert stored(client, output) == []


def test_an_offset_below_the_committed_one_is_not_routine(library, pipeline):
    source, output = pipeline
    copy(open_processor(library, source), output)
    library.call("commit_transaction")
    library.call("assign", topic=source, partition=0, offset=0)
    copy(library, output, 1)
    assert failure_of(library.call, "commit_transaction").result == "REJECTED"


def test_a_transaction_that_cannot_begin_returns_the_consumer(start, proxy, pipeline):
    library = open_processor(start(proxy.address, retry_ms=-1), pipeline[0])
    read(library, 3)
    proxy.lose_request("BEGIN_TXN")
    failure_of(library.call, "begin_transaction")
    assert read(library, 3) == numbers(3)


def test_a_transaction_with_too_many_records_is_not_repeated_as_routine(library, topic):
    library.call("open_producer", transactional_id=topic)
    library.call("begin_transaction")
    with contextlib.suppress(Failure):
        for payload in numbers(10_001):
            library.produce(topic, payload)
    assert failure_of(library.call, "commit_transaction").result == "REJECTED"


# ---- aggregates


def open_aggregate(library, topic, **options):
    library.call("open_aggregate", topic=topic, **options)
    library.call("load")
    return library


def test_an_aggregate_is_loaded_from_its_latest_snapshot(start, broker, make_topic):
    topic = make_topic(event_sourcing=True)
    writer = open_aggregate(start(broker.listen), topic, snapshot_interval=3)
    for payload in numbers(1, 9):
        writer.call("append", payload=payload)
    assert open_aggregate(start(broker.listen), topic, snapshot_interval=3).state == [b'"snapshot"\n6', b"7", b"8"]
    assert open_aggregate(start(broker.listen), topic).state == numbers(1, 9)


def test_a_long_stream_is_loaded_in_pages(library, make_topic, shared):
    topic = make_topic(event_sourcing=True)
    sql(
        shared.dsn,
        f"SELECT count(pgcursus.append_stream('{topic}', 'key'::text, n, 'counted', n::text)) FROM generate_series(1, 2500) n",
    )
    assert open_aggregate(library, topic, snapshot_interval=500).state == numbers(1, 2501)


def test_an_append_conflicts_with_another_writer_but_not_with_itself(start, proxy, broker, make_topic):
    topic = make_topic(event_sourcing=True)
    unlucky, other = open_aggregate(start(proxy.address), topic), open_aggregate(start(broker.listen), topic)
    proxy.lose_response("APPEND_STREAM")
    unlucky.call("append", payload=b"first")
    assert failure_of(other.call, "append", payload=b"first").result == "ABORTED"
    other.call("load")
    other.call("append", payload=b"second")
    proxy.lose_request("APPEND_STREAM")
    assert failure_of(unlucky.call, "append", payload=b"late").result == "ABORTED"
    unlucky.call("load")
    assert unlucky.state == other.state == [b"first", b"second"]


def test_an_append_can_be_repeated_after_an_outage(start, proxy, make_topic):
    library = open_aggregate(start(proxy.address, retry_ms=-1), make_topic(event_sourcing=True))
    proxy.lose_response("APPEND_STREAM")
    assert failure_of(library.call, "append", payload=b"once").is_retryable
    library.call("append", payload=b"once")
    library.call("load")
    assert library.state == [b"once"]


# ---- allocation failures


class FailingLibrary(Library):
    """The allocation with the number `nth` fails in each call, which is then repeated as an application would."""

    nth = 0

    def call(self, command, **arguments):
        try:
            return super().call(command, failing_allocation=self.nth, **arguments)
        except Failure as failure:
            assert self.has_failed_allocation, failure
            if command in ("flush", "begin_transaction", "commit_transaction") or failure.result != "NO_MEMORY":
                raise
        return super().call(command, **arguments)

    def try_call(self, command):
        with contextlib.suppress(Failure):
            self.call(command)


def produce_and_consume(library, client, make_topic, streams=0):
    topic = make_topic()
    library.call("open_producer", batch_records=2)
    for payload in numbers(5):
        library.produce(topic, payload)
    library.try_call("flush")
    found = stored(client, topic)
    assert sorted(delivery.payload for delivery in library.deliveries) == numbers(5)
    assert all(
        each.outcome in ("UNKNOWN", "STORED" if each.payload in found else "FAILED") for each in library.deliveries
    )
    library.call("open_consumer", group=topic, topics=topic, streams=streams)
    fill(client, topic, [b"last"])
    assert read(library, len(found) + 1) == sorted(set(found)) + [b"last"]
    library.call("commit_async")
    library.call("commit")
    assert committed(client, topic, topic) == len(found) + 1


def produce_and_stream(*arguments):
    produce_and_consume(*arguments, streams=1)


def transform(library, client, make_topic):
    source, output = make_topic(), make_topic()
    fill(client, source, numbers(3))
    open_processor(library, source)
    payloads = read(library, 3)
    library.try_call("begin_transaction")
    with contextlib.suppress(Failure):
        for payload in payloads:
            library.produce(output, payload)
    library.try_call("commit_transaction")
    if committed(client, source, source) == 0:
        library.nth = 0
        copy(library, output)
        library.call("commit_transaction")
    assert stored(client, output) == numbers(3)


def use_aggregate(library, client, make_topic):
    topic = make_topic(event_sourcing=True)
    client.call("APPEND_STREAM", topic=topic, key="key", version=1, message="1")
    client.call("SAVE_SNAPSHOT", topic=topic, key="key", version=1, message='"one"')
    open_aggregate(library, topic, snapshot_interval=1).call("append", payload=b"2")
    assert library.state == [b'"one"', b"2"]


@pytest.mark.parametrize("scenario", [produce_and_consume, produce_and_stream, transform, use_aggregate])
def test_any_allocation_may_fail(broker, client, make_topic, scenario):
    for nth in itertools.count(1):
        with contextlib.closing(FailingLibrary()) as library:
            library.nth = nth
            library.call("open_session", brokers=broker.listen)
            scenario(library, client, make_topic)
        if not library.has_failed_allocation:
            break
    assert nth > 5
