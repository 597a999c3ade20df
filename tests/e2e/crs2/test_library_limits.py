"""libpgcursus after fork(), with bad addresses and frozen brokers, and the bounds of its resources.

The timeouts are an hour, so a call that waits for a frozen broker never returns.
"""

import contextlib
import shutil
import signal
import socket
import subprocess
import threading
import time

import pytest

import certificates
from harness import CLI, SLOWNESS, free_port, sql, wait_until
from library_driver import Failure, Library

pytestmark = pytest.mark.slow

PATIENT = dict(timeout_ms=3_600_000, retry_ms=3_600_000)
MIB = 1 << 20


@pytest.fixture
def start():
    with contextlib.ExitStack() as libraries:

        def start_one(brokers, **config):
            library = libraries.enter_context(contextlib.closing(Library()))
            library.call("open_session", brokers=brokers, **(PATIENT | config))
            return library

        yield start_one


@pytest.fixture
def authority(tmp_path):
    return certificates.CertificateAuthority(tmp_path)


@pytest.fixture
def start_secure(start_broker, database, authority):
    sql(database, "SELECT pgcursus.create_topic('t', 1)")

    def start_one(name, **certificate):
        path, key = authority.issue(name, **certificate)
        return start_broker(database, use_tls=True, tls_cert_path=path, tls_key_path=key)

    return start_one


@contextlib.contextmanager
def frozen(broker):
    broker.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        broker.process.send_signal(signal.SIGCONT)


@contextlib.contextmanager
def in_child(library):
    """The child closes all its handles at the end."""
    library.call("start_child")
    try:
        yield
    finally:
        library.call("end_child")


def failure_of(call, *arguments, **more):
    with pytest.raises(Failure) as caught:
        call(*arguments, **more)
    return caught.value


def store(library, topic, payload):
    library.produce(topic, payload)
    library.call("flush")


def stored(client, topic, partition=0):
    return [record.payload for record in client.consume_all(topic, partition)]


def read_one(library):
    return wait_until(lambda: library.poll(max_records=1), every=0, what="a record")[0].payload


def members(broker, group):
    with broker.client() as client:
        return client.call("GROUP_STATUS", group=group).payload.count(b'"member_id"')


def port_of(broker):
    return int(broker.listen.rsplit(":", 1)[1])


# ---- fork()


@pytest.mark.parametrize("has_connected", [False, True])
def test_each_child_produces_its_own_records_and_none_of_its_parents(start, broker, client, topic, has_connected):
    library = start(broker.listen)
    library.call("open_producer", linger_ms=3_600_000)
    if has_connected:
        store(library, topic, b"early")
    library.produce(topic, b"pending", partition=0)
    for payload in b"first", b"second":
        with in_child(library):
            store(library, topic, payload)
    with in_child(library):
        pass
    store(library, topic, b"last")
    expected = [b"early"] * has_connected + [b"first", b"second", b"pending", b"last"]
    assert [(each.outcome, each.payload) for each in library.deliveries] == [("STORED", each) for each in expected]
    assert stored(client, topic) == expected


def test_a_child_can_neither_use_nor_end_a_transaction_or_a_membership(start, broker, client, make_topic):
    source, target = make_topic(), make_topic()
    client.publish(source, b"in", 0)
    library = start(broker.listen)
    library.call("open_consumer", group=source, topics=source, heartbeat_interval_ms=1)
    library.call("open_producer", transactional_id=source)
    assert read_one(library) == b"in"
    library.call("begin_transaction")
    library.produce(target, b"out")
    for _ in range(10):  # some of them find the heartbeat's thread at work
        with in_child(library):
            for command in "flush", "poll_producer", "begin_transaction", "commit_transaction", "commit":
                assert "fork()" in failure_of(library.call, command).text
            assert "fork()" in failure_of(library.produce, target, b"child").text
            assert "fork()" in failure_of(library.poll).text
            assert "fork()" in failure_of(library.call, "assign", topic=source, offset=-1).text
            library.call("abort_transaction")
    library.call("commit_transaction")
    assert stored(client, target) == [b"out"] and len(library.deliveries) == 1


def test_a_child_does_not_commit_for_its_parent(start, broker, client, topic):
    client.publish(topic, b"a", 0)
    library = start(broker.listen)
    library.call("open_consumer", group=topic, topics=topic)
    read_one(library)
    with in_child(library):
        library.call("commit_async")
    assert members(broker, topic) == 1
    assert client.call("FETCH_OFFSET", group=topic, topic=topic, partition=0).ok_fields["offset"] == "0"


def test_a_producer_with_its_own_id_fails_in_a_child(start, broker, topic):
    library = start(broker.listen)
    library.call("open_producer", producer_id="mine")
    with in_child(library):
        assert failure_of(library.produce, topic, b"a").result == "INVALID"


def test_a_child_leaves_the_tls_connections_of_its_parent_open(start, start_secure, authority):
    broker = start_secure("broker")
    library = start(broker.listen, ca_file=authority.certificate, retry_ms=-1)
    library.call("open_producer")
    store(library, "t", b"before")
    with in_child(library):
        store(library, "t", b"child")
    store(library, "t", b"after")
    assert broker.metric('pgcursus_tls_handshakes_total{outcome="ok"}') == 3, "two are the parent's"


# ---- resources


@contextlib.contextmanager
def slow_link(broker):
    """Yields the address of a relay that pauses after each read."""

    def pump(source, target):
        with contextlib.suppress(OSError), source:
            while data := source.recv(1 << 18):
                target.sendall(data)
                time.sleep(0.002)

    def accept():
        with contextlib.suppress(OSError):
            while True:
                ends = listener.accept()[0], socket.create_connection(("127.0.0.1", port_of(broker)))
                for pair in ends, ends[::-1]:
                    threading.Thread(target=pump, args=pair, daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=accept, daemon=True).start()
        yield f"127.0.0.1:{listener.getsockname()[1]}"
        listener.shutdown(socket.SHUT_RDWR)


@pytest.mark.parametrize("acks", ["all", "0"])
def test_memory_stays_near_the_buffer_size_behind_a_slow_link(start, broker, topic, acks):
    with slow_link(broker) as address:
        library = start(address, socket_buffer_bytes=1 << 16)
        library.call("open_producer", buffer_bytes=8 * MIB, acks=acks, is_silent=1)
        library.call("produce_many", topic=topic, count=400, size=100_000)
        assert library.measured < 14 * MIB
        library.call("flush")


def test_the_buffer_of_a_large_record_is_released(start, broker, new_name):
    topic = new_name()
    sql(broker.dsn, f"""SELECT pgcursus.create_topic('{topic}', 1, '{{"max.message.bytes": "20000000"}}')""")
    library = start(broker.listen)
    library.call("open_producer", is_silent=1)
    library.call("produce_many", topic=topic, count=1, size=10 * MIB)
    library.call("flush")
    library.call("produce_many", topic=topic, count=1, size=1)
    assert library.measured < 2 * MIB


def test_a_producer_forgets_unused_topics_and_still_numbers_their_records(start, broker, client, topic):
    library = start(broker.listen)
    library.call("open_producer", buffer_bytes=MIB, is_silent=1)
    store(library, topic, b"before")
    library.call("produce_many", topic="not a topic", count=30_000, size=1, numbers_topics=1)
    assert library.measured < 12 * MIB
    failure_of(library.call, "flush")
    store(library, topic, b"after")
    assert stored(client, topic) == [b"before", b"after"]


def test_a_session_loads_its_certificates_once_and_again_when_they_change(start, start_secure, authority, tmp_path):
    broker = start_secure("broker")
    trusted = shutil.copy(certificates.CertificateAuthority(tmp_path / "other").certificate, tmp_path / "trusted.pem")
    library = start(broker.listen, ca_file=trusted)
    library.call("open_producer")
    for _ in range(2):
        assert "certificate" in failure_of(library.produce, "t", b"a").text
    shutil.copy(authority.certificate, trusted)
    store(library, "t", b"a")
    library.call("open_consumer", group="g", topics="t", heartbeat_interval_ms=10)
    assert read_one(library) == b"a"
    wait_until(lambda: broker.metric("pgcursus_connections") == 4, what="the connection for heartbeats")
    library.call("count_tls_contexts")
    assert library.measured == 2


# ---- bad addresses


@pytest.mark.parametrize("bad", ["", "unknown.test:1", "x" * 400])
def test_an_invalid_entry_is_skipped(start, broker, topic, bad):
    library = start(f"{bad},{broker.listen}", retry_ms=-1)
    library.call("open_producer")
    store(library, topic, b"a")


def test_a_name_that_is_never_resolved_is_skipped(start, broker, topic):
    library = start(f"silent.test:1,{broker.listen}", timeout_ms=1000)
    library.call("open_producer")
    store(library, topic, b"a")


def test_a_broker_with_a_bad_certificate_is_skipped_even_while_the_good_one_is_down(start, start_secure, authority):
    bad, good = start_secure("bad", alternative="DNS:elsewhere"), start_secure("good")
    library = start(f"{bad.listen},{good.listen}", ca_file=authority.certificate, retry_ms=-1)
    library.call("open_producer")
    store(library, "t", b"a")
    good.stop()
    library.produce("t", b"b")
    failure = failure_of(library.call, "flush")
    assert failure.is_retryable and "certificate" in failure.text and "refused" in failure.text


def test_each_address_of_a_name_has_its_own_time(start, broker, topic):
    with socket.create_server(("127.0.0.2", port_of(broker))):  # it never responds
        library = start(f"two.test:{port_of(broker)}", timeout_ms=1000)
        library.call("open_producer")
        store(library, topic, b"a")


def test_an_encrypted_key_is_rejected_without_a_prompt(start, authority, tmp_path):
    certificate, key = authority.issue("client")
    locked = tmp_path / "locked.key"
    subprocess.run(["openssl", "pkey", "-in", key, "-aes256", "-passout", "pass:example", "-out", locked], check=True)
    address = f"127.0.0.1:{free_port()}"
    library = start(address, ca_file=authority.certificate, cert_file=certificate, key_file=locked)
    library.call("open_producer")
    failure = failure_of(library.produce, "t", b"a")
    assert "passphrase" in failure.text and not failure.is_retryable
    command = [CLI, "-b", address, "--tls-cert", certificate, "--tls-key", locked, "produce", "t"]
    done = subprocess.run(command, input=b"example\n", capture_output=True, start_new_session=True)
    assert done.returncode == 2 and b"passphrase-protected" in done.stderr and b"Enter" not in done.stderr


# ---- waiting


@pytest.mark.parametrize("acks", ["all", "0"])
def test_an_old_description_is_used_until_a_new_one_arrives(start, broker, client, topic, acks):
    library = start(broker.listen)
    library.call("open_producer", acks=acks)
    store(library, topic, b"before")
    client.call("CREATE", topic=topic, partitions=2)
    library.call("advance_clock", seconds=600)
    with frozen(broker):
        library.produce(topic, b"during")
        library.call("poll_producer")
    library.call("flush")
    for payload in b"a", b"b":
        store(library, topic, payload)
    assert {each.partition for each in library.deliveries[2:]} == {0, 1}


@pytest.mark.parametrize("acks", ["all", "0"])
def test_producing_waits_for_no_frozen_broker_while_the_buffer_has_room(start, broker, topic, acks):
    library = start(broker.listen, socket_buffer_bytes=1 << 16)
    library.call("open_producer", acks=acks, is_silent=1)
    store(library, topic, b"a")
    with frozen(broker):
        library.call("produce_many", topic=topic, count=50, size=100_000)
        library.call("poll_producer")
    library.call("flush")


def test_polling_does_not_wait_for_a_connection(start):
    library = start("silent.test:1")
    library.call("open_producer", batch_records=1)
    library.produce("t", b"a", partition=0)
    library.call("poll_producer")
    library.call("open_consumer")
    library.call("assign", topic="t", partition=0, offset=0)
    assert library.poll() == []


@pytest.fixture
def member(start, broker, client, topic):
    client.publish(topic, b"a", 0)
    library = start(broker.listen)
    library.call("open_consumer", group=topic, topics=topic, heartbeat_interval_ms=10)
    read_one(library)
    return library


def test_closing_does_not_wait_for_a_frozen_broker(member, broker, topic):
    member.call("open_producer", transactional_id=topic)
    member.call("begin_transaction")
    with frozen(broker):
        member.call("close_all")


def test_a_member_leaves_through_another_broker_if_its_own_is_frozen(start, broker, second_broker, client, topic):
    client.publish(topic, b"a", 0)
    library = start(f"{broker.listen},{second_broker.listen}")
    library.call("open_consumer", group=topic, topics=topic)
    read_one(library)
    with frozen(broker):
        library.call("close_consumer")
        wait_until(lambda: members(second_broker, topic) == 0, what="an empty group")


def test_should_stop_ends_the_wait_for_a_frozen_broker_but_not_for_a_healthy_one(member, broker, topic):
    member.call("open_producer")
    member.call("request_stop")
    store(member, topic, b"healthy")
    with frozen(broker):
        assert failure_of(member.call, "commit").result == "INTERRUPTED"
        assert failure_of(store, member, topic, b"frozen").result == "INTERRUPTED"
        assert failure_of(member.produce, "undescribed", b"a").result == "INTERRUPTED"
    assert [each.outcome for each in member.deliveries] == ["STORED", "UNKNOWN"]


@pytest.mark.parametrize("command", ["consume {0} -g {0}", "produce {0}", "produce {0} --transactional-id {0}"])
def test_the_cli_exits_after_sigterm_although_its_broker_is_frozen(broker, client, topic, command):
    words = [CLI, "-b", broker.listen, "--timeout-ms", "3600000", *command.format(topic).split()]
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as process:
        try:
            if command.startswith("consume"):
                client.publish(topic, b"a", 0)
                assert process.stdout.readline() == b"a\n"
            else:
                process.stdin.write(b"a\n")
                wait_until(lambda: client.consume_all(topic, 0, isolation="read_uncommitted"), what="the record")
            with frozen(broker):
                process.stdin.write(b"b\n")
                process.terminate()
                process.wait(10 * SLOWNESS)
        finally:
            process.kill()
