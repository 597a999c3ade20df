"""The HTTP port against hostile clients: bodies, slots, host names, TLS and protected metrics."""

import base64
import contextlib
import http.client
import json
import signal
import socket
import ssl

import pytest

from api_client import Api
from certificates import CertificateAuthority
from harness import SLOWNESS, wait_until

USERS = json.dumps(
    [
        {"principal": "boss", "password": "boss-secret", "permissions": ["*"]},
        {"principal": "reader", "password": "reader-secret", "permissions": ["topic.read"]},
    ]
)
CONTAINERS = b'{"x":[' + b"{}," * 340000 + b"{}]}"


def basic(user):
    return "Basic " + base64.b64encode(f"{user}:{user}-secret".encode()).decode()


def send(broker, method, path, body=None, user=None, tls=None, **headers):
    """Returns the response, with its body in `text`."""
    connection = http.client.HTTPConnection(broker.http, timeout=30 * SLOWNESS)
    if tls:
        connection = http.client.HTTPSConnection(broker.http, timeout=30 * SLOWNESS, context=tls)
    headers |= {"Content-Type": "application/json"} | ({"Authorization": basic(user)} if user else {})
    with contextlib.closing(connection):
        connection.request(method, path, body, headers)
        response = connection.getresponse()
        response.text = response.read().decode()
        return response


def begin(broker, text):
    host, _, port = broker.http.rpartition(":")
    client = socket.create_connection((host, int(port)), timeout=30 * SLOWNESS)
    client.sendall(text.encode())
    return client


def post_headers(path, user, more=""):
    login = f"Authorization: {basic(user)}\r\n" if user else ""
    return f"POST {path} HTTP/1.1\r\nHost: localhost\r\n{login}Content-Type: application/json\r\n{more}\r\n"


def test_a_body_is_read_only_after_authorization(start_broker, database):
    broker = start_broker(database, enable_sasl=True, sasl_users=USERS)
    for user, status in (None, 401), ("unknown", 401), ("reader", 403), ("boss", 400):
        assert send(broker, "POST", "/api/v1/topics", CONTAINERS, user).status == status
        headers = post_headers("/api/v1/topics", user, "Content-Length: 9\r\nExpect: 100-continue\r\n")
        with begin(broker, headers) as client:
            assert client.recv(12) == b"HTTP/1.1 %d" % (100 if user == "boss" else status)
    assert send(broker, "POST", "/api/v1/session", b" " * 9000).status == 413
    assert send(broker, "POST", "/api/v1/session", iter([b" " * 5000] * 2)).status == 413, "chunked"
    assert send(broker, "POST", "/api/v1/topics", iter([b'{"topic"', b':"chunked"}']), "boss").status == 204


@pytest.mark.slow
def test_unauthenticated_and_slow_clients_do_not_lock_out_users(start_broker, database):
    broker = start_broker(database, enable_sasl=True, sasl_users=USERS)
    assert send(broker, "GET", "/subjects", user="boss").status == 200
    body = '{"topic":"slow-upload"}'
    with contextlib.ExitStack() as stack:
        headers = post_headers("/api/v1/topics", "boss", f"Content-Length: {len(body)}\r\nExpect: 100-continue\r\n")
        upload = stack.enter_context(begin(broker, headers))
        assert b" 100 " in upload.recv(100)
        for text in (
            "GET /subj",
            post_headers("/api/v1/session", None, "Content-Length: 100\r\n") + "{",
            post_headers("/subjects/x", "unknown", "Content-Length: 2\r\n") + "{}",
        ):
            for _ in range(150):
                stack.enter_context(begin(broker, text))
        upload.sendall(body.encode())
        assert b" 204 " in upload.recv(100)
        assert send(broker, "GET", "/subjects", user="reader").status == 200, "a first login"
        assert send(broker, "GET", "/ready").status == 200
        for _ in range(50):
            stack.enter_context(begin(broker, post_headers("/subjects/x", "reader", "Content-Length: 9\r\n") + "{"))
        assert send(broker, "POST", "/api/v1/topics", b'{"topic":"quick"}', "boss").status == 204


@pytest.mark.parametrize(
    "body",
    [
        CONTAINERS,
        b"{'\"':[" + b"{}," * 3000 + b"{}]}",
        b'{"topic":"t","read_acl":[' + b"1," * 30000 + b"1]}",
        rb'{"topic":"t","cleanup_policy":"\u0000"}',
        rb'{"topic":"t","a\u0000":1}',
        b'{"topic":"t","cleanup_policy":"\xff"}',
        b'{"topic":"t","partitions":NaN}',
        b'{"topic":"t","partitions":1e999999}',
        b'{"topic":"t"} {}',
    ],
    ids=lambda body: repr(body[:40]),
)
def test_json_is_bounded_and_strict_without_authentication(broker, body):
    response = send(broker, "POST", "/api/v1/topics", body)
    assert (response.status, json.loads(response.text)["error"]) == (400, "invalid_body")


def test_single_quotes_cannot_hide_the_size_of_a_schema(broker):
    schema = "{'\"':[" + "{}," * 60000 + "{}]}"
    response = send(broker, "POST", "/subjects/quotes/versions", json.dumps({"schemaType": "JSON", "schema": schema}))
    assert response.status == 422 and "double quotes" in response.text


@pytest.mark.parametrize("literal", ["NaN", "Infinity", "-Infinity", "nUll", "1.", "-.5", "01.5", "1e"])
@pytest.mark.parametrize("schema_type, type_name", [("AVRO", "double"), ("JSON", "number")])
def test_a_schema_with_a_literal_that_json_lacks_is_rejected(broker, schema_type, type_name, literal):
    def register(value):
        body = {"schemaType": schema_type, "schema": '{"type": "%s", "x": %s}' % (type_name, value)}
        return send(broker, "POST", f"/subjects/{schema_type}{literal}/versions?normalize=true", json.dumps(body))

    response = register(literal)
    assert response.status == 422 and "line 1, column" in response.text
    assert register(f'"{literal}"').status == 200


@pytest.mark.parametrize(
    "misread, honest",
    [
        (r'"type": "long", "type\u0000" : "string"', r'"type": "string"'),
        (r'"type": 1., "type": "bytes", "default": "\u0000"', r'"type": "bytes", "default": "\u0000"'),
        (
            r'"type": "string", "default": "\ud800", "\\u0000": 1',
            r'"type": "string", "default": "\ufffd", "\\u0000": 1',
        ),
        ('"type": "string", "default": "\n"', r'"type": "string", "default": "\n"'),
    ],
    ids=["NUL in a name", "number", "unpaired surrogate", "control character"],
)
def test_a_schema_that_other_parsers_read_differently_cannot_take_the_id_of_another(broker, misread, honest):
    def register(subject, field):
        schema = '{"type": "record", "name": "Misread", "fields": [{"name": "id", %s}]}' % field
        return send(broker, "POST", f"/subjects/{subject}/versions", json.dumps({"schema": schema}))

    suffix = honest.encode().hex()
    assert register(f"first-{suffix}", misread).status == 422
    assert register(f"second-{suffix}", honest).status == 200


def test_an_escaped_surrogate_pair_does_not_share_the_id_of_the_replacement_character(broker):
    """json-c decodes U+2D800 as U+FFFD, because its low 16 bits look like a surrogate."""

    def register(subject, default, is_escaped):
        schema = {"type": "record", "name": "Pair", "fields": [{"name": "id", "type": "string", "default": default}]}
        body = {"schema": json.dumps(schema, ensure_ascii=is_escaped)}
        return send(broker, "POST", f"/subjects/{subject}/versions", json.dumps(body))

    for subject, default, is_escaped in (
        ("pair", "\U0002d800", True),
        ("body", "\U0001d800", False),
        ("replacement", "\ufffd", True),
    ):
        assert register(subject, default, is_escaped).status == 200
        served = json.loads(send(broker, "GET", f"/subjects/{subject}/versions/1/schema").text)
        assert served["fields"][0]["default"] == default


def test_a_nul_in_the_url_is_rejected(broker, make_topic):
    assert send(broker, "DELETE", f"/api/v1/topics/{make_topic(1)}%00-other").status == 400


def test_a_rebound_name_reaches_no_page(start_broker, database):
    api = Api(start_broker(database, console_url="http://localhost:9080", http_allowed_hosts="a.example, b.example"))
    for path in "/api/v1/topics", "/subjects", "/metrics", "/health", "/", "/live", "/ready", "/console/", "/other":
        assert api.request("GET", path)[0] == (404 if path == "/other" else 200)
        assert api.request("GET", path, Host="evil.example:9080", X_Forwarded_Host="localhost:9080")[0] == 403
    for host in "b.example:9080", "broker:9080", "10.0.0.7", "[fd00::1]:9080", "pgcursus.default.svc":
        assert api.request("GET", "/subjects", Host=host)[0] == 200


def test_a_forwarded_port_serves_the_console_under_every_loopback_name(start_broker, database):
    api = Api(start_broker(database, console_url="http://localhost:9080"))
    hosts = {"localhost:9080": 200, "127.0.0.1:9080": 200, "[::1]:9080": 200, "127.0.0.1.evil.example:9080": 403}
    for host, status in hosts.items():
        assert api.request("GET", "/api/v1/topics", Host=host, X_Forwarded_For="172.29.90.1")[0] == status, host


def test_tls_and_protected_metrics(start_broker, database, tmp_path):
    authority, successor = CertificateAuthority(tmp_path), CertificateAuthority(tmp_path, "successor")
    certificate, key = authority.issue("broker")
    settings = {"http_use_tls": True, "tls_cert_path": certificate, "tls_key_path": key, "require_metrics_auth": True}
    broker = start_broker(database, enable_sasl=True, sasl_users=USERS, http_allowed_hosts="*", **settings)
    tls = ssl.create_default_context(cafile=authority.certificate)
    for path in "/metrics", "/health", "/":
        assert send(broker, "GET", path, user="reader").status == 400, "plaintext"
        assert send(broker, "GET", path, tls=tls).status == 401
        assert send(broker, "GET", path, user="reader", tls=tls).status == 200
    for context in None, tls:
        assert send(broker, "GET", "/ready", tls=context).text == '{"status":"ready"}'
        assert send(broker, "GET", "/live", tls=context).status == 200

    login = b'{"principal":"boss","password":"boss-secret"}'
    response = send(broker, "POST", "/api/v1/session", login, tls=tls, Host="broker.example.com")
    assert response.status == 200 and "; Secure" in response.getheader("Set-Cookie")
    assert send(broker, "POST", "/api/v1/topics", b'{"topic":"large"}', "boss", tls).status == 204
    record = json.dumps({"records": [{"value_text": "x" * 900_000}]})
    assert send(broker, "POST", "/api/v1/topics/large/records", record, "boss", tls).status == 200
    page = send(broker, "GET", "/api/v1/topics/large/records?limit=1&characters=1000000", user="boss", tls=tls)
    assert "x" * 900_000 in page.text

    with contextlib.ExitStack() as stack:
        for _ in range(150):
            stack.enter_context(begin(broker, "\x16\x03"))
        assert send(broker, "GET", "/subjects", user="reader", tls=tls).status == 200

    weak = ssl.create_default_context(cafile=authority.certificate)
    weak.maximum_version = ssl.TLSVersion.TLSv1_2
    weak.set_ciphers("ECDHE-ECDSA-AES128-SHA")
    with pytest.raises(ssl.SSLError):
        send(broker, "GET", "/live", tls=weak)

    for new, old in zip(successor.issue("broker"), (certificate, key)):
        new.replace(old)
    broker.process.send_signal(signal.SIGHUP)
    wait_until(lambda: "configuration reloaded" in broker.log_text(), what="the reload")
    assert send(broker, "GET", "/live", tls=ssl.create_default_context(cafile=successor.certificate)).status == 200
