"""Floods, resets and slow readers from clients without valid credentials."""

import base64
import contextlib
import http.client
import json
import signal
import socket
import ssl
import struct
import threading

import pytest

import crs2client as crs2
import kafka_wire
import srwv_wire
from api_client import Api
from certificates import CertificateAuthority
from fleet import Fleet
from harness import SLOWNESS, SqlSession, metric_of, status_of, wait_until
from oauth_issuer import AUDIENCE, ISSUER, Issuer, Key

NAMES = "boss", "ann", "ANONYMOUS"
USERS = json.dumps([{"principal": name, "password": "secret", "permissions": ["*"]} for name in NAMES])
LOGIN = {"enable_sasl": True, "sasl_users": USERS}
ANY_PORT = "127.0.0.1:0"
LOCK_SESSIONS = "BEGIN; LOCK pgcursus_internal.console_sessions"
FORGED_COOKIE = f"pgcursus={b'boss'.hex()}.{'0f' * 32}"
MEMORY = "pgcursus_request_memory_bytes"


def address_of(broker, listener):
    return next(e["listen"] for e in broker.events() if e["message"] == "listening" and e["listener"] == listener)


def connect(address, first=b"", is_slow=False):
    sock = socket.socket()
    sock.settimeout(20 * SLOWNESS)
    if is_slow:  # keeps the kernel's buffers small on both sides
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1024)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 256)
    sock.connect(("127.0.0.1", int(address.rpartition(":")[2])))
    sock.sendall(first)
    return sock


def head(method, path, *headers):
    return "\r\n".join([f"{method} {path} HTTP/1.1", "Host: localhost", *headers, "", ""]).encode()


def basic(user):
    return "Basic " + base64.b64encode(f"{user}:secret".encode()).decode()


def log_in(broker, user):
    headers = Api(broker).request("POST", "/api/v1/session", {"principal": user, "password": "secret"})[2]
    return headers["Set-Cookie"].partition(";")[0]


def begin_logouts(broker, stack, count, *more):
    """Logouts whose headers have been accepted, and that wait for their body of two bytes."""
    headers = "Content-Type: application/json", "Content-Length: 2", "Expect: 100-continue"
    sockets = []
    for _ in range(count):
        sockets.append(stack.enter_context(connect(broker.http, head("DELETE", "/api/v1/session", *headers, *more))))
        assert b" 100 " in sockets[-1].recv(100)
    return sockets


@pytest.fixture(scope="module")
def shared_broker(cluster, scratch):
    listeners = [
        dict(name="inside", address=ANY_PORT),
        dict(name="open", address=ANY_PORT, authentication="none"),
        dict(name="small", address=ANY_PORT, max_connections=1),
    ]
    fleet = Fleet(scratch)
    yield fleet.start(cluster.create_database(), listeners=json.dumps(listeners), max_client_connections=8, **LOGIN)
    fleet.stop()


@pytest.fixture
def broker(shared_broker):
    """The listeners have room for few connections, so those of the previous test must be gone."""
    wait_until(lambda: shared_broker.metric("pgcursus_connections") == 0)
    yield shared_broker
    shared_broker.check()


# ---- console cookies -----------------------------------------------------------------------------


def test_forged_cookies_need_no_query(broker):
    cookie = log_in(broker, "boss")
    with SqlSession(broker.dsn) as session, contextlib.ExitStack() as stack:
        session.run(LOCK_SESSIONS)
        for forged in FORGED_COOKIE, cookie.replace(b"boss".hex(), b"ann".hex(), 1):
            request = head("GET", "/api/v1/topics", f"Cookie: {forged}")
            for sock in [stack.enter_context(connect(broker.http, request)) for _ in range(40)]:
                assert sock.recv(12) == b"HTTP/1.1 401"
    assert Api(broker, Cookie=cookie).get("/session")["principal"] == "boss"


def test_logouts_with_forged_cookies_cannot_occupy_every_connection(broker):
    with SqlSession(broker.dsn) as session, contextlib.ExitStack() as stack:
        sockets = begin_logouts(broker, stack, 128, f"Cookie: {FORGED_COOKIE}")
        session.run(LOCK_SESSIONS)
        for sock in sockets:
            sock.sendall(b"{}")
        assert status_of(broker, "/live") == 200
        assert Api(broker).get("/session")["login_required"]


@pytest.mark.slow
def test_replays_of_an_ended_session_do_not_displace_other_users(broker):
    ended, cookie = log_in(broker, "ann"), log_in(broker, "boss")
    assert Api(broker, Cookie=ended).request("DELETE", "/api/v1/session")[0] == 204
    with SqlSession(broker.dsn) as session, contextlib.ExitStack() as stack:
        logouts = begin_logouts(broker, stack, 80, f"Cookie: {ended}")
        session.run(LOCK_SESSIONS)
        for sock in logouts:
            sock.sendall(b"{}")
        for _ in range(40):
            last = stack.enter_context(connect(broker.http, head("GET", "/api/v1/topics", f"Cookie: {ended}")))
        assert last.recv(12) == b"HTTP/1.1 503"
        user = stack.enter_context(connect(broker.http, head("GET", "/api/v1/topics", f"Cookie: {cookie}")))
        assert status_of(broker, "/live") == 200
        session.run("ROLLBACK")
        assert user.recv(12) == b"HTTP/1.1 200"


# ---- listeners -----------------------------------------------------------------------------------


def test_anonymous_clients_leave_connections_for_other_listeners(broker):
    rejections = 'pgcursus_connections_rejected_total{reason="listener"}'
    before = metric_of(broker, rejections) or 0
    with contextlib.ExitStack() as stack:
        admitted = 0
        for _ in range(10):
            with contextlib.suppress(OSError, EOFError):
                client = stack.enter_context(contextlib.closing(kafka_wire.Client(address_of(broker, "open"))))
                client.call("metadata", 9, topics=[])
                admitted += 1
        assert admitted == 4
        for _ in range(4):
            stack.enter_context(broker.client()).call("AUTH", principal="boss", token="secret")
    assert metric_of(broker, rejections) == before + 6
    wait_until(lambda: broker.metric("pgcursus_connections") == 0)


def test_a_full_listener_evicts_only_its_own_unused_connections(broker):
    address = address_of(broker, "small")
    with broker.client() as other, crs2.Client(address) as unused, crs2.Client(address) as client:
        assert unused.sock.recv(1) == b""
        for user in client, other:
            user.call("AUTH", principal="boss", token="secret")
        with pytest.raises((OSError, crs2.Closed)):
            crs2.Client(address)


def test_an_anonymous_client_gets_no_delegation_token(broker):
    with srwv_wire.Client(address_of(broker, "open")) as client:
        assert client.error_code("create_delegation_token", owner_type=None, owner_name=None) == 7


# ---- HTTP ----------------------------------------------------------------------------------------


def test_one_user_cannot_take_the_request_slots_of_all(broker):
    ann, boss = (Api(broker, Authorization=basic(user)) for user in ("ann", "boss"))
    for api in ann, boss:
        api.get("/session")
    request = head("GET", "/api/v1/topics", f"Authorization: {basic('ann')}")
    with SqlSession(broker.dsn) as session, contextlib.ExitStack() as stack:
        session.run("BEGIN; LOCK pgcursus_internal.topic_definitions")
        for _ in range(40):
            last = stack.enter_context(connect(broker.http, request))
        assert last.recv(12) == b"HTTP/1.1 503"
        user = stack.enter_context(connect(broker.http, request.replace(basic("ann").encode(), basic("boss").encode())))
        assert status_of(broker, "/live") == 200
        session.run("ROLLBACK")
        assert user.recv(12) == b"HTTP/1.1 200"


@pytest.mark.slow
def test_the_registry_accepts_the_advertised_name_of_a_listener(start_broker, database):
    listeners = [dict(name=name, address=ANY_PORT, advertise=f"{name}.example.com:1") for name in "ab"]
    api = Api(start_broker(database, listeners=json.dumps(listeners)))
    assert [api.request("GET", "/subjects", Host=f"{name}.example.com:9080")[0] for name in "abc"] == [200, 200, 403]


@pytest.mark.slow
def test_an_unread_response_is_charged_to_the_memory_budget(start_broker, database):
    broker = start_broker(database)
    assert Api(broker).post("/topics", {"topic": "large"})[0] == 204
    assert Api(broker).post("/topics/large/records", {"records": [{"value_text": "x" * 900_000}]})[0] == 200
    request = head("GET", "/api/v1/topics/large/records?limit=1&characters=1000000")
    with connect(broker.http, request, is_slow=True) as sock:
        assert sock.recv(12) == b"HTTP/1.1 200"
        assert broker.metric(MEMORY) >= 900_000
    wait_until(lambda: broker.metric(MEMORY) == 0)


@pytest.mark.slow
def test_unread_metrics_cannot_exhaust_the_memory_budget(start_broker, database):
    budget = 4 << 20
    broker = start_broker(database, request_memory_bytes=budget)
    for number in range(300):
        assert Api(broker).post("/topics", {"topic": f"{number:0240}", "partitions": 1})[0] == 204
    wait_until(lambda: len(Api(broker).request("GET", "/metrics")[1]) > 150_000, within=30 * SLOWNESS, every=0.5)
    with contextlib.ExitStack() as stack:
        for _ in range(40):
            sock = stack.enter_context(connect(broker.http, head("GET", "/metrics"), is_slow=True))
            assert sock.recv(12) == b"HTTP/1.1 200"
        assert 0 < broker.metric(MEMORY) < budget / 4
    wait_until(lambda: broker.metric(MEMORY) == 0)


@pytest.mark.slow
def test_the_http_port_can_have_its_own_certificate(start_broker, database, tmp_path):
    inner, outer, successor = (CertificateAuthority(tmp_path, name) for name in ("inner", "outer", "successor"))
    files = outer.issue("web")
    settings = dict(zip(("tls_cert_path", "tls_key_path"), inner.issue("broker")))
    settings |= dict(zip(("http_tls_cert_path", "http_tls_key_path"), files))
    broker = start_broker(database, use_tls=True, http_use_tls=True, **settings)

    def signers(address):
        found = []
        for authority in inner, outer, successor:
            context = ssl.create_default_context(cafile=authority.certificate)
            with contextlib.suppress(ssl.SSLError), context.wrap_socket(connect(address), server_hostname="localhost"):
                found.append(authority)
        return found

    assert (signers(broker.listen), signers(broker.http)) == ([inner], [outer])
    certificate, key = successor.issue("next")
    certificate.replace(files[0])
    broker.process.send_signal(signal.SIGHUP)
    wait_until(lambda: "could not reload the HTTP certificate" in broker.log_text())
    assert signers(broker.http) == [outer], "the key does not match"
    key.replace(files[1])
    broker.process.send_signal(signal.SIGHUP)
    wait_until(lambda: signers(broker.http) == [successor])
    assert signers(broker.listen) == [inner]


# ---- everything at once --------------------------------------------------------------------------


def kafka_frame(key, version, body):
    return struct.pack(">ihhih", 10 + len(body), key, version, 1, -1) + body


def sasl(mechanism, message):
    handshake = kafka_frame(17, 1, struct.pack(">h", len(mechanism)) + mechanism.encode())
    return handshake + kafka_frame(36, 0, struct.pack(">i", len(message)) + message.encode())


def bearer(token):
    return sasl("OAUTHBEARER", f"n,,\1auth=Bearer {token}\1\1")


@pytest.mark.slow
def test_users_log_in_during_a_flood_of_tokens_resets_and_reloads(start_broker, database, tmp_path):
    """The broker also has to exit cleanly in the middle of the flood."""
    key, authority = Key("key"), CertificateAuthority(tmp_path)
    tls = ssl.create_default_context(cafile=authority.certificate)
    valid, forged = key.token(sub="boss"), [Key("key").token(), Key("unknown").token(), "x"]
    proxy_header = b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c" + bytes([198, 51, 100, 7] * 2) + bytes(4)
    logins = [bearer(token) for token in forged]
    logins += [sasl("PLAIN", "\0ann\0wrong"), sasl("SCRAM-SHA-256", "n,,n=ann,r=x"), bearer(valid)[:-9]]
    requests = [head("GET", "/subjects", f"Authorization: Bearer {token}") for token in forged]
    requests += [head("GET", "/subjects", "Authorization: Basic YW5uOng="), head("GET", "/metrics")]
    requests += [head("POST", "/api/v1/session", "Content-Type: application/json", "Content-Length: 9") + b"{"]
    is_over, rounds = threading.Event(), []

    def flood(address, first, messages):
        while not is_over.is_set():
            with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
                for message in messages * 4:
                    sock = stack.enter_context(connect(address, first))
                    sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                    stack.enter_context(tls.wrap_socket(sock, server_hostname="localhost")).sendall(message)
                stack.enter_context(connect(address, (first + b"\x16\x03")[: len(rounds) % 31]))
            rounds.append(address)

    def http_status():
        with contextlib.closing(
            http.client.HTTPSConnection(broker.http, timeout=15 * SLOWNESS, context=tls)
        ) as connection:
            connection.request("GET", "/subjects", headers={"Authorization": f"Bearer {valid}"})
            return connection.getresponse().status

    with Issuer([key]) as issuer:
        oauth = dict(jwks_endpoint_url=issuer.url, expected_issuer=ISSUER, expected_audience=AUDIENCE)
        oauth["jwks_endpoint_min_refresh_ms"] = kafka_wire.MINUTES
        settings = {f"sasl_oauthbearer_{name}": value for name, value in oauth.items()}
        settings |= dict(zip(("tls_cert_path", "tls_key_path"), authority.issue("broker")))
        listeners = [
            dict(name="plain", address=ANY_PORT),
            dict(name="proxied", address=ANY_PORT, tls=True, proxy_protocol_from="127.0.0.1"),
        ]
        broker = start_broker(database, listeners=json.dumps(listeners), http_use_tls=True, **LOGIN, **settings)
        targets = [(address_of(broker, "proxied"), proxy_header, logins), (broker.http, b"", requests)]
        threads = [threading.Thread(target=flood, args=target) for target in targets]
        for thread in threads:
            thread.start()
        try:
            while min(rounds.count(address) for address, _, _ in targets) < 10:
                broker.process.send_signal(signal.SIGHUP)
                with contextlib.closing(kafka_wire.Client(broker.listen)) as client:
                    client.call("sasl_handshake", 1, mechanism="OAUTHBEARER")
                    client.call("sasl_authenticate", 2, auth_bytes=f"n,,\1auth=Bearer {valid}\1\1".encode().hex())
                    client.call("metadata", 9, topics=[])
                wait_until(lambda: http_status() == 200, what="a login slot")
            assert issuer.fetches < 20, "unknown key IDs are rate limited"
            broker.stop()
        finally:
            is_over.set()
            for thread in threads:
                thread.join()
    assert "invalid bearer token" in broker.log_text()
