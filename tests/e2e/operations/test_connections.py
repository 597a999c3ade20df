"""Client connections: ordering, closing, timeouts, limits, memory pressure and signals."""

import contextlib
import pathlib
import resource
import signal
import socket
import ssl
import struct
import subprocess
import threading
import time

import pytest

import certificates
import crs2client as crs2
from crs2_timeouts import is_pending
from crs2client import Client
from fleet import Fleet
from harness import CLI, COST, SANITIZED, SLOWNESS, Broker, SqlSession, sql, status_of, wait_until

pytestmark = pytest.mark.gate

HELLO = crs2.encode_frame(1, 46, 0, 0, crs2.negotiation_payload())
HELP = crs2.encode_frame(3, 13, 0, 7, crs2.encode_request())


@pytest.fixture(scope="module", autouse=True)
def many_descriptors():
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    want = 8192 if hard == resource.RLIM_INFINITY else min(8192, hard)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, want), hard))
    yield
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def serves(broker):
    """Returns whether a new client gets a response."""
    with broker.client() as client:
        return client.is_open()


def fields_of(topic, **changes):
    return dict(topic=topic, partition=0, producerId="p", acks="1", message="x") | changes


# ---- ordering and closing ------------------------------------------------------------------------


def test_pipelined_requests_get_responses_in_order(client, make_topic):
    topic = make_topic(partitions=2)
    expected = []
    for number in range(300):
        kind = number % 5
        if kind == 0:
            expected.append(client.send("PUBLISH", fields_of(topic, partition=number % 2)))
        elif kind == 1:
            expected.append(client.send("CONSUME", dict(topic=topic, partition=0, offset=0, member="m", batch=1)))
        elif kind == 2:
            expected.append(client.send("HELP"))
        elif kind == 3:
            client.send("PUBLISH", fields_of(topic, acks="0"))
        else:
            expected.append(client.send("DESCRIBE", {"topic": "no-such-topic"}))
    assert [client.recv().request_id for _ in expected] == expected


@pytest.mark.parametrize(
    "second",
    [
        ("CONSUME", lambda t: dict(topic=t, partition=0, offset=0, member="m", batch=1)),
        ("HELP", lambda t: {}),
        ("DESCRIBE", lambda t: {"topic": t}),
        ("LIST_OFFSETS", lambda t: {"topic": t}),
    ],
    ids=lambda pair: pair[0],
)
def test_pipelined_requests_start_without_delay(client, topic, second):
    """The broker does not sleep between one request and the next one that is already buffered."""
    command, fields = second
    client.publish(topic, "x")

    def is_prompt():
        """A broker that slept until its next timer would never be. A slow machine only needs more attempts."""
        start = time.monotonic()
        for _ in range(30):
            client.send("PUBLISH", fields_of(topic))
            client.send(command, fields(topic))
        for _ in range(60):
            client.recv()
        return time.monotonic() - start < 0.5 * SLOWNESS

    wait_until(is_prompt, what="60 responses without pauses")


def test_request_ids_need_not_be_unique_or_increasing(client):
    ids = [9, 9, 1, (1 << 64) - 1, 5]
    for number in ids:
        client.send("HELP", request_id=number)
    assert [client.recv().request_id for _ in ids] == ids


def test_requests_sent_byte_by_byte_are_reassembled(broker):
    with broker.client(handshake=False) as client:
        for byte in HELLO + HELP:
            client.send_raw(bytes([byte]))
        assert client.recv().kind == crs2.NEGOTIATION_RESPONSE
        assert client.response(7, "HELP")


def test_exit_completes_earlier_requests_and_discards_later_ones(broker, client, topic):
    with broker.client() as leaving:
        leaving.send_raw(
            crs2.encode_frame(3, 10, 0, 1, crs2.encode_request(fields_of(topic, message="before")))
            + crs2.encode_frame(3, 47, 0, 2, crs2.encode_request())
            + crs2.encode_frame(3, 10, 0, 3, crs2.encode_request(fields_of(topic, message="after")))
        )
        assert leaving.recv().request_id == 1
        frame = leaving.recv()
        assert (frame.request_id, frame.text, frame.status) == (2, "OK", crs2.OK)
        assert leaving.is_closed()
    assert [record.payload for record in client.consume(topic).records] == [b"before"]
    assert client.consume(topic, 0, 1, wait_ms=200).records == []


def test_a_half_closed_client_gets_its_responses(broker, topic):
    with broker.client() as client:
        ids = [client.send("PUBLISH", fields_of(topic, message=str(n))) for n in range(20)]
        ids.append(client.send("CONSUME", dict(topic=topic, partition=0, offset=20, member="m", wait_ms=300)))
        client.sock.shutdown(socket.SHUT_WR)
        assert [client.recv().request_id for _ in ids] == ids
        assert client.is_closed()


def test_a_reset_within_a_frame_does_not_affect_other_clients(broker, topic):
    for cut in (1, 16, 32, 40):
        client = broker.client()
        frame = crs2.encode_frame(3, 10, 0, 1, crs2.encode_request(fields_of(topic)))
        client.send_raw(frame[:cut])
        client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        client.close()
    assert serves(broker)


# ---- timeouts ------------------------------------------------------------------------------------


TIMEOUT = 300  # seconds, on a clock that the tests move


@pytest.fixture(scope="module")
def timed(cluster, scratch):
    """A broker whose handshake and request timeouts are TIMEOUT."""
    fleet, timeout_ms = Fleet(scratch), TIMEOUT * 1000
    yield fleet.start(
        cluster.create_database(),
        movable_clock=True,
        handshake_timeout_ms=timeout_ms,
        client_request_timeout_ms=timeout_ms,
    )
    fleet.stop()


def let_pass(broker, seconds):
    """Moves the clock once the broker has read what was sent to it, and returns when the due timers have fired."""
    assert serves(broker)
    broker.advance_clock(seconds)
    assert serves(broker)


def check_times_out(broker, client, data, arrived, pace):
    """The timeout starts with the first byte, and the further bytes of a slow client do not extend it."""
    client.send_raw(data[:arrived])
    let_pass(broker, TIMEOUT // 2)
    assert is_pending(client)
    if pace == "slow":
        client.send_raw(data[arrived : arrived + 1])
    let_pass(broker, TIMEOUT // 2 + 1)
    assert not is_pending(client) and client.is_closed()


@pytest.mark.parametrize("pace", ["slow", "stalled"])
def test_an_incomplete_handshake_times_out(timed, pace):
    with timed.client(handshake=False) as client:
        check_times_out(timed, client, HELLO, 1, pace)


@pytest.mark.parametrize("arrived", [1, 31, 32, 40])
@pytest.mark.parametrize("pace", ["slow", "stalled"])
def test_an_incomplete_request_times_out(timed, pace, arrived):
    with timed.client() as client:
        check_times_out(
            timed, client, crs2.encode_frame(3, 13, 0, 7, crs2.encode_request({"a": "b" * 100})), arrived, pace
        )


def test_an_idle_connection_is_kept(timed):
    with timed.client() as client, timed.client(handshake=False) as silent:
        let_pass(timed, 2 * TIMEOUT)
        silent.negotiate([0])
        assert client.is_open() and silent.is_open()


def test_the_idle_timeout_closes_connections_with_and_without_a_handshake(start_broker, database):
    broker = start_broker(
        database, movable_clock=True, handshake_timeout_ms=TIMEOUT * 1000, client_idle_timeout_ms=3 * TIMEOUT * 1000
    )
    with broker.client() as client, broker.client(handshake=False) as silent:
        assert client.is_open()
        let_pass(broker, 2 * TIMEOUT)
        assert is_pending(client) and is_pending(silent)
        # The broker checks every client's permissions now, which is not an activity of the client.
        subprocess.run([CLI, "-b", broker.listen, "user", "add", "alice"], check=True)
        wait_until(lambda: "the database has users" in broker.log_text(), what="the new user")
        let_pass(broker, 2 * TIMEOUT + 1)
        assert client.is_closed() and silent.is_closed()


# ---- limits --------------------------------------------------------------------------------------


def test_connections_over_the_limit_are_rejected(start_broker, database):
    broker = start_broker(database, max_client_connections=5)
    inside = [broker.client() for _ in range(5)]
    assert all(client.is_open() for client in inside), "each has made a request"
    for number in range(10):
        with Client(broker.listen, handshake=False) as outside:
            if number % 2:
                outside.send_raw(HELLO)
                response = outside.recv()
                assert (response.kind, response.status) == (crs2.NEGOTIATION_RESPONSE, crs2.ERROR)
                assert b"too_many_connections" in response.payload and b"max_client_connections" in response.payload
            else:
                outside.send_raw(bytes([0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 255, 255]))  # Kafka's ApiVersions
            assert outside.is_closed()
    assert all(client.is_open() for client in inside), "existing connections are still served"
    assert broker.metric("pgcursus_connections") == broker.metric("pgcursus_connections_max") == 5
    assert broker.metric('pgcursus_connections_rejected_total{reason="full"}') == 10
    for client in inside:
        client.close()
    wait_until(lambda: broker.metric("pgcursus_connections") == 0, what="free connection slots")
    assert serves(broker)
    full = [
        event["message"]
        for event in broker.events()
        if "limit reached" in event["message"] or "limit again" in event["message"]
    ]
    assert len(full) == 2, "reaching the limit and recovering are logged once each"


@pytest.mark.slow
@pytest.mark.parametrize("limit", ["max_client_connections", "max_connections_per_address"])
def test_rejected_connections_are_few_and_a_client_still_learns_the_limit(start_broker, database, tmp_path, limit):
    authority = certificates.CertificateAuthority(tmp_path)
    certificate, key = authority.issue("broker")
    broker = start_broker(database, use_tls=True, tls_cert_path=certificate, tls_key_path=key, **{limit: 1})
    with broker.client(tls=ssl.create_default_context(cafile=authority.certificate)) as inside:
        assert inside.is_open()
        before = broker.descriptors() - broker.metric("pgcursus_database_connections")
        silent = [Client(broker.listen, handshake=False) for _ in range(50)]
        done = subprocess.run(
            [CLI, "-b", broker.listen, "--tls-ca", authority.certificate, "ping"], capture_output=True
        )
        assert done.returncode == 2 and f"rejected the connection: {limit} reached".encode() in done.stderr
        assert broker.descriptors() - broker.metric("pgcursus_database_connections") <= before + 12
        for one in silent:
            assert one.is_closed()
            one.close()
        assert inside.is_open()


@pytest.mark.slow
def test_unauthenticated_connections_cannot_lock_out_clients(start_broker, database, scratch):
    users = pathlib.Path(scratch) / "one-user.yaml"
    users.write_text("- {principal: ann, token: secret, permissions: ['*']}\n")
    broker = start_broker(
        database,
        movable_clock=True,
        max_client_connections=20,
        handshake_timeout_ms=TIMEOUT * 1000,
        enable_sasl=True,
        sasl_users=users,
    )
    with broker.client() as client:
        client.call("AUTH", principal="ann", token="secret")
        silent = [broker.client() for _ in range(60)]
        with broker.client() as late:
            late.call("AUTH", principal="ann", token="secret")
            late.call("LIST")
        # Connections that have not authenticated by the handshake timeout are closed.
        let_pass(broker, TIMEOUT + 1)
        for one in silent:
            assert one.is_closed()
            one.close()
        assert client.is_open()


def test_a_broker_without_descriptors_for_clients_does_not_start(database, tmp_path):
    broker = Broker(database, tmp_path / "broker.log", wait=False, descriptors=64)
    try:
        assert broker.process.wait(15 * SLOWNESS) == 1
    finally:
        broker.kill()
    assert "the open file limit of 64 is too low" in broker.log_text()


def test_closed_connections_leak_no_descriptors(broker):
    def count():  # the connections to PostgreSQL open on demand
        return broker.descriptors() - broker.metric("pgcursus_database_connections")

    assert serves(broker)
    before = max(count() for _ in range(3))
    for number in range(400):
        client = broker.client(handshake=number % 3 == 0)
        if number % 3 == 1:
            client.send_raw(HELLO[: number % 39])
        client.close()
    wait_until(lambda: count() <= before + 2, what="end of the connections")
    assert serves(broker)


@pytest.mark.slow
def test_a_thousand_idle_connections_use_little_memory_and_cpu(start_broker, database):
    broker = start_broker(database, max_client_connections=1100)
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=1)
        before = broker.resident_bytes()
        idle = [broker.client() for _ in range(1000)]
        grown = broker.resident_bytes() - before

        def busy():
            before = broker.cpu_seconds()
            time.sleep(1)
            return broker.cpu_seconds() - before

        wait_until(lambda: busy() <= 0.05 * COST, what="an idle second without periodic work")
        assert client.publish("t", "x")["last_offset"] == 0
        for one in idle:
            one.close()
    if not SANITIZED:
        assert grown < 1000 * 8192, f"{grown} bytes for 1000 connections"


@pytest.mark.slow
def test_idle_sockets_do_not_starve_health_checks_or_clients(start_broker, database):
    """A load balancer whose health check fails disconnects the clients of a healthy broker."""
    broker = start_broker(database, descriptors=300)
    with broker.client() as client, contextlib.ExitStack() as idle:
        client.call("LIST")  # connections without a request may be evicted
        for address, count in (broker.listen, 400), (broker.http, 100):
            host, _, port = address.rpartition(":")
            for _ in range(count):
                idle.enter_context(socket.create_connection((host, int(port)), 20 * SLOWNESS))
        assert status_of(broker, "/ready") == 200
        client.call("LIST")
        assert serves(broker)


# ---- memory pressure -----------------------------------------------------------------------------


@pytest.mark.skipif(SANITIZED, reason="the sanitizer keeps freed memory")
def test_a_declared_frame_length_allocates_no_memory(broker):
    before = broker.resident_bytes()
    clients = [broker.client() for _ in range(100)]
    for client in clients:
        client.send_raw(crs2.encode_frame(3, 10, 0, 1, b"x" * 100, encoded_length=64 << 20, decoded_length=64 << 20))
    assert serves(broker)
    assert broker.resident_bytes() - before < 20 << 20
    for client in clients:
        client.close()


BOMBS = {
    "gzip": (1, lambda data: crs2.compress(1, data)),
    "snappy": (2, lambda data: b"\x01" + crs2.compress(2, data)[4:]),
    "lz4": (3, lambda data: crs2.compress(3, data)),
}


@pytest.mark.skipif(SANITIZED, reason="the sanitizer keeps freed memory")
@pytest.mark.parametrize("case", BOMBS)
def test_decompression_stops_at_the_declared_length(broker, case):
    algorithm, pack = BOMBS[case]
    body = pack(bytes((40 << 20) if case == "gzip" else (2 << 20)))
    before = broker.resident_bytes()
    header = crs2.HEADER.pack(b"CRS2", 2, 3, 1 | algorithm << 1, 13, 0, 7, len(body), 10, crs2.crc32c(body))
    for _ in range(3):
        with broker.client([algorithm]) as client:
            client.send_raw(header + body)
            assert client.is_closed()
    assert broker.resident_bytes() - before < 16 << 20


@pytest.mark.slow
def test_a_client_that_never_reads_times_out_and_does_not_block_others(start_broker, database):
    broker = start_broker(database, write_timeout_ms=1500)
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=1)
        client.call("CREATE", topic="quiet", partitions=1)
        for _ in range(4):
            client.publish("t", b"x" * (4 << 20))
        before = broker.resident_bytes()
        greedy = [broker.client() for _ in range(8)]
        for one in greedy:
            for _ in range(50):
                one.send("CONSUME", dict(topic="t", partition=0, offset=0, member="m"))
        for number in range(30):
            assert client.publish("quiet", "x")["last_offset"] == number
            time.sleep(0.02)
        if not SANITIZED:
            assert broker.resident_bytes() - before < 400 << 20
        # Each client requested 800 MiB and read nothing, so the write timeout closes it.
        wait_until(lambda: broker.metric("pgcursus_connections") == 1, what="the write timeout of the stalled clients")
        for one in greedy:
            one.close()


@pytest.mark.slow
def test_half_sent_large_frames_do_not_starve_small_requests(start_broker, database):
    limit = 8 << 20
    # The large frames never time out, so they hold their memory for the whole test.
    broker = start_broker(database, request_memory_bytes=limit)
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=1)
        before = broker.resident_bytes()
        head = crs2.encode_frame(3, 10, 0, 1, b"", encoded_length=32 << 20, decoded_length=32 << 20)
        large, stop = [broker.client() for _ in range(12)], threading.Event()

        def push(one):
            one.sock.settimeout(0.2)
            try:
                one.send_raw(head)
                for _ in range(20 * 16):
                    if stop.is_set():
                        return
                    try:
                        one.sock.send(b"x" * 65536)
                    except TimeoutError:
                        pass
            except OSError:
                pass

        threads = [threading.Thread(target=push, args=(one,)) for one in large]
        for thread in threads:
            thread.start()
        for number in range(30):
            assert client.publish("t", "x")["last_offset"] == number
            assert serves(broker)
            time.sleep(0.03)
        grown = broker.resident_bytes() - before
        stop.set()
        for thread in threads:
            thread.join()
        for one in large:
            one.close()
        if not SANITIZED:
            assert grown < 12 * limit, f"{grown >> 20} MiB held with a budget of {limit >> 20}"
        # Large frames are accepted again once the memory is free.
        assert client.publish("t", b"y" * (12 << 20))["last_offset"] == 30


def test_large_frames_are_queued_under_a_small_memory_budget(start_broker, database):
    broker = start_broker(database, request_memory_bytes=4 << 20)
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=1)
    responses = []

    def send(number):
        with broker.client() as one:
            responses.append(one.publish("t", b"%d" % number * (6 << 20))["last_offset"])

    threads = [threading.Thread(target=send, args=(n,)) for n in range(6)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(15 * SLOWNESS)
    assert sorted(responses) == list(range(6))


@pytest.mark.slow
def test_clients_that_never_read_use_bounded_memory(start_broker, database):
    limit, size, count = 32 << 20, 512 << 10, 40
    broker = start_broker(database, request_memory_bytes=limit, tail_cache_bytes=0)
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=1)
        for _ in range(64):
            client.publish("t", b"r" * size)
        before = broker.resident_bytes()
        greedy = [broker.client() for _ in range(count)]
        for one in greedy:
            one.send("CONSUME", dict(topic="t", partition=0, offset=0, member="m", batch=64))
        peak, deadline = 0, time.monotonic() + 4
        while time.monotonic() < deadline:
            peak = max(peak, broker.resident_bytes() - before)
            time.sleep(0.02)
        records = client.consume("t").records
        assert records and records[0].payload == b"r" * size
        if not SANITIZED:
            assert peak < 8 * limit, f"{peak >> 20} MiB held with a budget of {limit >> 20}"
        used = "pgcursus_request_memory_bytes"
        wait_until(lambda: broker.metric(used) <= limit, what="the release of memory")
        for one in greedy:
            one.close()
        wait_until(lambda: broker.metric(used) == 0, what="the release of all memory")


@pytest.mark.slow
def test_pipelined_requests_use_bounded_memory(start_broker, database):
    limit, ahead, used = 2 << 20, 16, "pgcursus_request_memory_bytes"
    broker = start_broker(database, request_memory_bytes=limit)

    def send(one, session):
        for number in range(1, ahead + 1):
            one.send("TXN_PUBLISH", session | dict(topic="t", seqNum=str(number), message=b"x" * 60000))
        one.sock.shutdown(socket.SHUT_WR)  # requests that wait for memory are still served

    clients, threads = [], []
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=1)
    for number in range(20):
        one = broker.client()
        response = one.call("INIT_PRODUCER_ID", transactional_id=f"x{number}").ok_fields
        session = {name: response[name] for name in ("transactional_id", "producerId", "epoch")}
        one.call("BEGIN_TXN", **session)
        clients.append(one)
        threads.append(threading.Thread(target=send, args=(one, session)))
    with SqlSession(database) as blocker:
        blocker.run("BEGIN; LOCK TABLE pgcursus_internal.record_batches IN ACCESS EXCLUSIVE MODE;")
        for thread in threads:
            thread.start()
        wait_until(lambda: broker.metric(used) > limit // 2, what="memory in use")
        peak = max(broker.metric(used) for _ in range(100))
        blocker.run("ROLLBACK;")
    for one in clients:
        assert [one.recv().status for _ in range(ahead)] == [crs2.OK] * ahead
        assert one.is_closed()
    for thread in threads:
        thread.join()
    # Beyond the budget, each connection may buffer the start of its next request. The clients sent 19 MB.
    assert peak < limit + len(clients) * (64 << 10) + (1 << 20), f"{peak / (1 << 20)} MiB held"
    wait_until(lambda: broker.metric(used) == 0, what="the release of all memory")


# ---- signals -------------------------------------------------------------------------------------


def lock_of(dsn, topic, partition):
    log_id = sql(dsn, f"SELECT log_id FROM pgcursus.partitions WHERE topic = '{topic}' LIMIT 1")[0][0]
    return f"pg_advisory_lock(pgcursus_internal.partition_lock_key({log_id}, {partition}))"


def refuses_connections(broker):
    try:
        broker.client().close()
    except (ConnectionRefusedError, crs2.Closed, ConnectionResetError):
        return True


def test_sigterm_completes_requests_in_flight_and_exits_with_0(start_broker, database):
    broker = start_broker(database, drain_timeout_ms=3600000)
    client, idle, waiting = broker.client(), broker.client(), broker.client()
    client.call("CREATE", topic="t", partitions=1)
    waiting.send("CONSUME", dict(topic="t", partition=0, offset=0, member="m", wait_ms=20000))
    with SqlSession(database) as session:
        session.run("SELECT " + lock_of(database, "t", 0))
        request_id = client.send("PUBLISH", fields_of("t"))
        wait_until(
            lambda: sql(database, "SELECT 1 FROM pg_locks WHERE locktype = 'advisory' AND NOT granted"),
            what="an append that waits",
        )
        broker.process.send_signal(signal.SIGTERM)
        wait_until(lambda: refuses_connections(broker), what="the closing of the listener")
        session.run("SELECT pg_advisory_unlock_all()")
    assert client.response(request_id).json["last_offset"] == 0
    assert client.is_closed() and idle.is_closed()
    waiting.recv()  # possibly an empty batch
    assert broker.process.wait(10 * SLOWNESS) == 0
    with start_broker(database).client() as again:
        assert [r.payload for r in again.consume("t").records] == [b"x"]


@pytest.mark.parametrize(
    "stop_signal", [pytest.param(signal.SIGTERM, marks=pytest.mark.slow), signal.SIGINT], ids=["SIGTERM", "SIGINT"]
)
def test_an_idle_broker_exits_without_waiting_for_the_drain_timeout(start_broker, database, stop_signal):
    broker = start_broker(database, drain_timeout_ms=3600000)
    clients = [broker.client() for _ in range(10)]
    broker.process.send_signal(stop_signal)
    assert broker.process.wait(10 * SLOWNESS) == 0
    assert all(client.is_closed() for client in clients)


@pytest.mark.slow
def test_sighup_is_harmless(broker, client, topic):
    for number in range(5):
        broker.process.send_signal(signal.SIGHUP)
        assert client.publish(topic, "x")["last_offset"] == number
