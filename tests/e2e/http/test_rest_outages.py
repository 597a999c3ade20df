"""The REST API while the broker stops or a synchronous standby is missing."""

import base64
import concurrent.futures
import contextlib
import http.client
import json
import select
import socket
import ssl
import subprocess

import pytest

from certificates import CertificateAuthority
from harness import SLOWNESS, sql, status_of, wait_until
from rest_client import Rest

pytestmark = pytest.mark.slow

USERS = json.dumps([{"principal": "ann", "password": "secret", "permissions": ["*"]}])


@contextlib.contextmanager
def load(broker, request, threads=8, expected_status=200):
    """Repeats a request until the broker has exited. Yields the statuses so far; None means no response."""
    statuses = []

    def repeat():
        connection = http.client.HTTPConnection(broker.http, timeout=30 * SLOWNESS)
        while broker.process.poll() is None:
            try:
                connection.request(*request, headers={"Content-Type": "application/json"})
                response = connection.getresponse()
                response.read()
                statuses.append(response.status)
            except (OSError, http.client.HTTPException):
                statuses.append(None)
                return

    with concurrent.futures.ThreadPoolExecutor(threads) as pool:
        futures = [pool.submit(repeat) for _ in range(threads)]
        try:
            wait_until(lambda: statuses.count(expected_status) > 2 * threads, what="the load")
            yield statuses
        finally:
            broker.kill()
        for future in futures:
            future.result()


def test_busy_producers_do_not_keep_a_stopping_broker_running(start_broker, database):
    broker = start_broker(database, drain_timeout_ms=8000 * SLOWNESS)
    sql(database, "SELECT pgcursus.create_topic('t', 1)")
    # Slow appends ensure that some request is always in progress.
    body = "BEGIN PERFORM pg_sleep(0.05); RETURN NEW; END"
    sql(database, f"CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS '{body}'")
    tables = "SELECT c.oid::regclass FROM pg_class c JOIN pg_attribute ON attrelid = c.oid"
    for [table] in sql(database, f"{tables} WHERE attname = 'payloads' AND relkind = 'r'"):
        sql(database, f"CREATE TRIGGER slow BEFORE INSERT ON {table} FOR EACH ROW EXECUTE FUNCTION slow()")
    with load(broker, ("POST", "/api/v1/topics/t/records", '{"records": [{"value": 1}]}')) as statuses:
        broker.stop()
    assert "drain timeout" not in broker.log_text()
    assert set(statuses) <= {200, 503, None}
    assert sql(database, "SELECT count(*) FROM pgcursus.records") == [[str(statuses.count(200))]]


@pytest.mark.parametrize("path", ["/metrics", "/health", "/api/v1/topics"])
def test_clients_without_a_login_do_not_keep_a_stopping_broker_running(start_broker, database, path):
    broker = start_broker(database, enable_sasl=True, sasl_users=USERS, require_metrics_auth=True)
    # Slow writes to the audit log ensure that a denied request always arrives during one.
    body = "BEGIN PERFORM pg_sleep(0.05); RETURN NULL; END"
    sql(database, f"CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS '{body}'")
    sql(database, "CREATE TRIGGER slow AFTER INSERT ON pgcursus_internal.audit_events EXECUTE FUNCTION slow()")
    with load(broker, ("GET", path), expected_status=401) as statuses:
        broker.stop()
    assert set(statuses) <= {401, 503, None}


def test_a_stopping_broker_does_not_wait_for_the_body_of_a_client_without_a_login(start_broker, database):
    """A proxy can send it on a connection that has carried a user's request."""
    broker = start_broker(database, enable_sasl=True, sasl_users=USERS)
    with contextlib.closing(http.client.HTTPConnection(broker.http, timeout=30 * SLOWNESS)) as connection:
        login = {"Authorization": b"Basic " + base64.b64encode(b"ann:secret")}
        connection.request("GET", "/api/v1/topics", headers=login)
        response = connection.getresponse()
        assert response.status == 200 and response.read()
        headers = {"Content-Type": "application/json", "Content-Length": 1_000_000}
        connection.request("POST", "/api/v1/topics/t/records", headers=headers)
        status_of(broker, "/live")  # the broker sees the earlier request first
        broker.terminate()

        def has_exited():
            with contextlib.suppress(ConnectionError):
                connection.send(b" ")  # a silent connection would time out
            return broker.process.poll() is not None

        wait_until(has_exited, what="the broker's exit")
    broker.stop()


def begin_drain(broker):
    """Returns when a broker that has no request to wait for would have exited."""
    broker.terminate()
    wait_until(lambda: '"stopping"' in broker.log_text(), what="the shutdown")
    with contextlib.suppress(subprocess.TimeoutExpired):
        broker.process.wait(2)  # it closes a silent HTTP connection after 10 s


def test_a_stopping_broker_receives_the_rest_of_a_body(start_broker, database):
    broker = start_broker(database)
    sql(database, "SELECT pgcursus.create_topic('t', 1)")
    body = b'{"records": [{"value": 1}]}'
    headers = {"Content-Type": "application/json", "Content-Length": len(body), "Expect": "100-continue"}
    with contextlib.closing(http.client.HTTPConnection(broker.http, timeout=30 * SLOWNESS)) as connection:
        connection.request("POST", "/api/v1/topics/t/records", headers=headers)
        assert connection.sock.recv(100).startswith(b"HTTP/1.1 100")
        begin_drain(broker)
        connection.send(body)
        assert connection.getresponse().status == 200
        broker.stop()


# The smaller response fits in the socket pair between libmicrohttpd and TLS, but not in the client's connection.
@pytest.mark.parametrize("record_bytes", [30_000, 500_000])
@pytest.mark.parametrize("uses_tls", [False, True], ids=["plaintext", "tls"])
def test_a_stopping_broker_sends_the_rest_of_a_response(start_broker, database, tmp_path, uses_tls, record_bytes):
    authority = CertificateAuthority(tmp_path)
    certificate, key = authority.issue("broker")
    settings = {"http_use_tls": True, "tls_cert_path": certificate, "tls_key_path": key} if uses_tls else {}
    broker = start_broker(database, **settings)
    sql(database, "SELECT pgcursus.create_topic('t', 1)")
    for _ in range(4):
        sql(database, f"SELECT pgcursus.publish_now('t', payload => repeat('x', {record_bytes}))")
    with contextlib.closing(http.client.HTTPConnection(broker.http)) as connection:
        connection.sock = socket.socket()
        connection.sock.settimeout(30 * SLOWNESS)
        connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        connection.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 536)  # keeps the broker's send buffer small
        connection.sock.connect((connection.host, connection.port))
        if uses_tls:
            tls = ssl.create_default_context(cafile=authority.certificate)
            connection.sock = tls.wrap_socket(connection.sock, server_hostname=connection.host)
        connection.request("GET", "/api/v1/topics/t/partitions/0/records?format=base64&max_bytes=4000000")
        response = connection.getresponse()
        begin_drain(broker)
        assert len(json.load(response)["records"]) == 4
        broker.stop()


def test_the_drain_timeout_may_interrupt_large_reads(start_broker, database):
    for attempt in range(6):
        broker = start_broker(database, drain_timeout_ms=1, tail_cache_bytes=0)
        if attempt == 0:
            sql(database, "SELECT pgcursus.create_topic('t', 1)")
            assert Rest(broker).produce("t", *[{"value_text": "x" * 9000}] * 100).status == 200
        with load(broker, ("GET", "/api/v1/topics/t/partitions/0/records?format=base64")):
            broker.stop()  # fails if the broker crashes


def test_the_drain_timeout_ends_requests_that_postgresql_does_not_answer(start_broker, make_cluster):
    cluster = make_cluster()
    dsn = cluster.create_database()
    broker = start_broker(dsn, drain_timeout_ms=200, max_database_connections=8, tail_cache_bytes=0)
    rest = Rest(broker)
    sql(dsn, "SELECT pgcursus.create_topic('t', 2)")
    rest.produce("t", {"value": 1, "partition": 0})
    [job] = rest.take("t", "g").records
    calls = [rest.begin_take("t", "g", wait_ms=60000) for _ in range(3)]
    wait_until(lambda: broker.metric("pgcursus_rest_waiting_requests") == 3, what="the waits")
    console = {path: http.client.HTTPConnection(broker.http) for path in ("checks", "overview")}
    cluster.freeze()
    try:
        for path, connection in console.items():
            connection.request("GET", f"/api/v1/{path}")
        for topic in "t", "uncached":
            records = [{"value": "x" * 9000, "partition": partition} for partition in (0, 1)]
            calls += [
                rest.begin("POST", f"/topics/{topic}/records", {"records": records}),
                rest.begin("POST", f"/topics/{topic}/queues/g/release", {"receipts": [job["receipt"]]}),
                rest.begin_read(topic, wait_ms=60000),
                *(rest.begin_take(topic, "g", wait_ms=wait_ms) for wait_ms in (0, 60000, 60000)),
            ]
        wait_until(lambda: broker.metric("pgcursus_rest_waiting_requests") == 6, what="the further waits")
        broker.stop()  # fails if the broker crashes
    finally:
        cluster.thaw()
        for connection in *console.values(), *(call.connection for call in calls):
            connection.close()


@pytest.mark.parametrize("way", ["silent", "stopped"])
def test_responses_wait_for_the_standby_on_sessions_that_others_have_used(start_broker, pair, way):
    dsn = pair.primary.create_database()
    broker = start_broker(dsn, max_database_connections=8)
    rest = Rest(broker)
    for topic in "jobs", "plain", "delayed", "fast":
        sql(dsn, f"SELECT pgcursus.create_topic('{topic}', 1)")
    rest.produce("jobs", {"value": 1})
    [job] = rest.take("jobs", "g", lease_ms=600_000).records
    with broker.client() as client, contextlib.ExitStack() as outage:
        client.publish("fast", "x", 0, acks="all")
        if way == "silent":
            outage.enter_context(pair.standby.stopped_receiver())
        else:
            pair.standby.stop()
            outage.callback(pair.standby.start)
        calls = []
        for path, body in [
            ("/topics/plain/records", {"records": [{"value": 1}]}),
            ("/topics/delayed/records", {"records": [{"value": 1, "headers": {"cursus-deliver-at": str(2**42)}}]}),
            ("/topics/jobs/queues/g/acknowledge", {"receipts": [job["receipt"]]}),
        ]:
            client.publish("fast", "x", 0, acks="1")  # leaves a session with synchronous_commit = local
            calls.append(rest.begin("POST", path, body))
        for _ in range(50):
            client.publish("fast", "x", 0, acks="1")
        responded, _, _ = select.select([call.connection.sock for call in calls], [], [], 1)
        early = [call for call in calls if call.connection.sock in responded]
        assert all(call.finish().status >= 500 for call in early)
    assert all(call.finish().status < 300 for call in calls if call not in early)
