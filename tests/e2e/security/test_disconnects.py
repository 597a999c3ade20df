"""Runs every request of rights_cases.py while its client disconnects during each of its queries in turn.

The broker must then stop cleanly, which it does only if every request has ended. A use of freed memory shows under
AddressSanitizer.
"""

import contextlib
import http.client
import itertools
import socket
import ssl
import struct
import threading
from unittest import mock

import psycopg
import pytest

import crs2client
import srwv_wire
from certificates import CertificateAuthority
from credentials import credential
from deployment import port_of_dsn
from fleet import HOUR_MS
from harness import SqlSession, dsn_with, sql, status_of, wait_until
from kafka_requests import Kafka
from proxy import Proxy
from rights_cases import CASES
from rights_clients import PASSWORD, send
from rights_world import Administrator, World

SETTINGS = dict(enable_sasl=True, group_initial_rebalance_delay_ms=0, consumer_heartbeat_check_ms=600000)
DISCONNECTED = (EOFError, ConnectionError, crs2client.Closed, http.client.IncompleteRead)


@contextlib.contextmanager
def disconnect_before(proxy, query_number, is_reset):
    """Ends the input of the block's connections at that query, and holds the query until the block has closed them."""
    connections, queries, has_closed = [], itertools.count(), threading.Event()
    create_connection = socket.create_connection

    def connect(*arguments, **options):
        connection = create_connection(*arguments, **options)
        if threading.current_thread() is threading.main_thread():  # the other threads are the proxy's
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", is_reset, 0))
            connections.append(connection)
        return connection

    def before_request():
        if connections and next(queries) == query_number:
            with contextlib.suppress(OSError):
                connections[-1].shutdown(socket.SHUT_RD)
            has_closed.wait()

    with mock.patch("socket.create_connection", connect), mock.patch.object(proxy, "before_request", before_request):
        try:
            yield
        finally:
            has_closed.set()


@pytest.mark.slow
@pytest.mark.parametrize("is_reset", [False, True], ids=["closed", "reset"])
@pytest.mark.parametrize("protocol", sorted({case.protocol for case in CASES} - {"status"}))
def test_a_request_ends_cleanly_whenever_its_client_disconnects(database, start_broker, protocol, is_reset):
    with psycopg.connect(database, autocommit=True) as connection:
        connection.execute("SELECT pgcursus.set_user('root', '{*}', %s, NULL)", [credential(PASSWORD)])
    cases = [case for case in CASES if case.protocol == protocol]
    disconnects, numbers = 0, itertools.count()
    with Proxy(lambda: socket.create_connection(("127.0.0.1", port_of_dsn(database)))) as proxy:
        broker = start_broker(dsn_with(database, host="127.0.0.1", port=proxy.port), **SETTINGS)
        with Administrator(broker) as root:
            for case in cases:
                for query_number in itertools.count():
                    world = World(next(numbers))  # an abandoned request may have made its change
                    world.root = root
                    fields, _ = world.render(case.fields), world.render(list(case.uses))
                    print(case.name, query_number)  # identifies the request if the broker crashes
                    with contextlib.suppress(*DISCONNECTED), disconnect_before(proxy, query_number, is_reset):
                        if "closed" not in send(broker, "root", protocol, case.name, fields).errors:
                            break
                    broker.check()
                    disconnects += 1
        broker.stop()
    assert disconnects > len(cases) / 2


@pytest.mark.slow
@pytest.mark.parametrize("event", ["stop", "reset", "end"])
@pytest.mark.parametrize("name", ["fetch", "share_fetch"])
def test_a_request_does_not_begin_to_wait_after_the_event_that_ends_waits(database, start_broker, name, event):
    sql(database, "SELECT pgcursus.create_topic('t', 1)")
    with srwv_wire.Client(start_broker(database).listen) as client:
        joined = client.call("share_group_heartbeat", group_id="g", topics=["t"])
    topics = [{"topic_id": joined["assignment"][0]["topic_id"], "partitions": [{"partition": 0}]}]
    fields = {"fetch": dict(topic="t"), "share_fetch": dict(group_id="g", member_id=joined["member_id"], topics=topics)}
    broker = start_broker(database)  # it has to look up the topic
    with srwv_wire.Client(broker.listen) as client:
        with SqlSession(database) as blocker:
            blocker.run("BEGIN; LOCK TABLE pgcursus_internal.topic_definitions")
            request = client.begin(name, max_wait_ms=HOUR_MS, **fields[name])
            status_of(broker, "/live")  # the broker sees each event before the HTTP request that follows it
            if event == "stop":
                broker.terminate()
                wait_until(lambda: '"stopping"' in broker.log_text(), what="the shutdown")
            elif event == "end":
                client.socket.shutdown(socket.SHUT_WR)
            else:
                client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                client.close()
            status_of(broker, "/live")
        if event != "reset":
            client.finish(request)
    broker.stop()


@pytest.mark.slow
def test_kafka_fetches_do_not_begin_to_wait_after_the_end_of_input(database, start_broker):
    sql(database, "SELECT pgcursus.create_topic('t', 1)")
    broker = start_broker(database, client_request_timeout_ms=HOUR_MS)
    with contextlib.closing(Kafka(broker.listen)) as client:
        with SqlSession(database) as blocker:
            blocker.run("BEGIN; LOCK TABLE pgcursus_internal.topic_definitions")
            for _ in range(2):  # the second begins when the first has ended
                client.begin_fetch("t", {0: 0}, max_wait_ms=HOUR_MS, min_bytes=1)
            client.socket.shutdown(socket.SHUT_WR)
            status_of(broker, "/live")
        for _ in range(2):
            assert client.finish_fetch()[0]["error_code"] == 0
    broker.stop()


@pytest.mark.slow
def test_an_abandoned_commit_is_not_retried(database, start_broker):
    """It could overwrite a later, acknowledged commit of the same consumer."""
    sql(database, "SELECT pgcursus.create_topic('t', 1)")
    broker = start_broker(database, client_request_timeout_ms=HOUR_MS)
    with SqlSession(database) as blocker:
        blocker.run("BEGIN; SELECT pgcursus_internal.lock_group('g')")
        for _ in range(2):  # only the first has to look up the topic
            with srwv_wire.Client(broker.listen) as client:
                request = client.begin("commit_offset", group_id="g", topic="t", offset=7)
                client.socket.shutdown(socket.SHUT_WR)
                with pytest.raises(srwv_wire.Rejected, match="^21"):  # the coordinator is not available
                    client.finish(request)
    broker.stop()
    assert sql(database, "SELECT committed FROM pgcursus.group_lag") == []


@pytest.mark.slow
@pytest.mark.parametrize("uses_tls", [False, True], ids=["plaintext", "tls"])
def test_a_request_to_a_stopping_broker_does_not_destroy_an_earlier_response(
    database, start_broker, tmp_path, uses_tls
):
    """The kernel answers input to a closed socket with a reset, and discards the output that it has not sent."""
    authority = CertificateAuthority(tmp_path)
    certificate, key = authority.issue("broker")
    settings = {"use_tls": True, "tls_cert_path": certificate, "tls_key_path": key} if uses_tls else {}
    broker = start_broker(database, **settings)
    sql(database, "SELECT pgcursus.create_topic('t', 1)")
    sql(database, "SELECT pgcursus.publish_now('t', payload => repeat('x', 900000))")
    with contextlib.closing(Kafka(broker.listen)) as client, contextlib.closing(Kafka(broker.listen)) as idle:
        for each in client, idle:
            if uses_tls:
                tls = ssl.create_default_context(cafile=authority.certificate)
                each.socket = tls.wrap_socket(each.socket, server_hostname="127.0.0.1")
            each.call("api_versions", 0)
        client.begin_fetch("t", {0: 0})
        (length,) = struct.unpack(">i", client.receive(4))
        idle.call("api_versions", 0)  # meanwhile the broker writes the rest to the socket
        broker.terminate()
        assert idle.socket.recv(1) == b""  # the broker closes the connections in order
        client.begin("api_versions", 0, {})
        assert b"x" * 900_000 in client.receive(length)
    broker.stop()
