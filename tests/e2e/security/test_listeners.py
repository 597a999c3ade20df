"""Several listeners, the PROXY protocol, TLS ciphers, and the default address and ID of a broker."""

import contextlib
import json
import signal
import socket
import ssl
import struct
import subprocess

import pytest

import crs2client as crs2
import kafka_wire
import srwv_wire
from certificates import CertificateAuthority
from deployment import BEHIND_HAPROXY, HAProxy
from fleet import Fleet
from harness import BROKER, SLOWNESS, free_port, metric_of, sql, wait_for_database, wait_until

pytestmark = pytest.mark.gate

ANY_PORT = "127.0.0.1:0"
PROXY = "127.0.0.9"  # the trusted address
SIGNATURE = b"\r\n\r\n\0\r\nQUIT\n"
USERS = json.dumps(
    [
        {"principal": "boss", "password": "secret", "permissions": ["*"]},
        {"principal": "app", "password": "secret", "permissions": ["topic.read", "topic.write"]},
    ]
)


def address_of(broker, listener):
    return next(e["listen"] for e in broker.events() if e["message"] == "listening" and e["listener"] == listener)


def port_of(address):
    return int(address.rpartition(":")[2])


def connect(address, source):
    return socket.create_connection(("127.0.0.1", port_of(address)), 30 * SLOWNESS, (source, 0))


def header(client, tlvs=b"", command=0x21):
    family, kind = (socket.AF_INET6, 0x21) if ":" in client else (socket.AF_INET, 0x11)
    block = socket.inet_pton(family, client) * 2 + struct.pack(">HH", 4711, 9000) + tlvs
    return SIGNATURE + struct.pack(">BBH", command, kind, len(block)) + block


def client_from(address, source, first=b"", tls=None, user=None):
    """A CRS2 client that connects from `source` and sends `first` before anything else."""
    client = crs2.Client(address, handshake=False)
    client.sock.close()
    client.sock = connect(address, source)
    client.sock.sendall(first)
    if tls:
        client.sock = tls.wrap_socket(client.sock, server_hostname="localhost")
    client.negotiate()
    if user:
        client.call("AUTH", principal=user, token="secret")
    return client


def allow(broker, topic, principal, host="*"):
    sql(broker.dsn, f"SELECT pgcursus.add_acl_entry('topic', '{topic}', 'User:{principal}', 'write', host => '{host}')")


def may_publish(client, topic):
    try:
        return bool(client.publish(topic, "m"))
    except crs2.BrokerError as error:
        assert error.class_name == "authorization", error
        return False


def wait_for_log(broker, *texts):
    lines = broker.log_text
    wait_until(lambda: any(all(text in line for text in texts) for line in lines().splitlines()), what=str(texts))


@pytest.fixture(scope="module")
def ca(tmp_path_factory):
    return CertificateAuthority(tmp_path_factory.mktemp("listeners"))


@pytest.fixture(scope="module")
def brokers(cluster, scratch, ca):
    """Broker a has every kind of listener. Broker b has two of them, and lacks enable_sasl by mistake."""
    fleet, dsn = Fleet(scratch), cluster.create_database()
    certificate, key = ca.issue("localhost", kind="rsa")
    other = dict(zip(("tls_cert_path", "tls_key_path"), map(str, ca.issue("mutual"))))

    def common(name):
        return [
            dict(name="inside", address=ANY_PORT, advertise=f"{name}.inside:1"),
            dict(name="open", address=ANY_PORT, advertise=f"{name}.open:2", authentication="none"),
        ]

    listeners = common("a") + [
        dict(name="proxied", address=ANY_PORT, proxy_protocol_from=["127.0.0.8/31", "::1"]),
        dict(name="secure", address=ANY_PORT, tls=True, proxy_protocol_from=PROXY, client_certificates="none"),
        dict(name="mutual", address=ANY_PORT, tls=True, client_certificates="required", **other),
    ]
    settings = dict(sasl_users=USERS, tls_cert_path=certificate, tls_key_path=key, tls_ca_path=ca.certificate)
    a = fleet.start(dsn, broker_id="a", listeners=json.dumps(listeners), enable_sasl=True, **settings)
    yield a, fleet.start(dsn, broker_id="b", listeners=json.dumps(common("b")), **settings)
    fleet.stop()


@pytest.fixture
def guarded(brokers, new_name):
    """A new topic on the brokers of this file."""
    name = new_name()
    with client_from(brokers[0].listen, "127.0.0.1", user="boss") as boss:
        boss.call("CREATE", topic=name, partitions=1)
    return name


def kafka_brokers(address, user=None):
    with contextlib.closing(kafka_wire.Client(address)) as kafka:
        if user:
            kafka.call("sasl_handshake", 1, mechanism="PLAIN")
            kafka.call("sasl_authenticate", 1, auth_bytes=f"\0{user}\0secret".encode().hex())
        return {b["host"]: (b["node_id"], b["port"]) for b in kafka.call("metadata", 9, topics=[])["brokers"]}


# ---- listeners -----------------------------------------------------------------------------------


def test_clients_are_given_the_addresses_of_their_listener(brokers, guarded):
    a, b = brokers
    for broker in brokers:
        wait_until(lambda: len(kafka_brokers(broker.listen, "boss")) == 2, every=0.1, what="both brokers")
        assert kafka_brokers(broker.listen, "boss") == {"a.inside": (1, 1), "b.inside": (2, 1)}
        assert kafka_brokers(address_of(broker, "open")) == {"a.open": (1, 2), "b.open": (2, 2)}
    proxied = address_of(a, "proxied")
    assert kafka_brokers(proxied, "boss") == {"127.0.0.1": (1, port_of(proxied))}, "b lacks this listener"

    address, hosts = address_of(b, "open"), {"a.open", "b.open"}
    with contextlib.closing(kafka_wire.Client(address)) as kafka:
        assert {row["host"] for row in kafka.call("describe_cluster", 0)["brokers"]} == hosts
        kafka.call("sasl_handshake", 1, mechanism="PLAIN")
        kafka.call("sasl_authenticate", 1, auth_bytes=b"\0boss\0secret".hex())
        assert kafka.call("find_coordinator", 2, key="g")["host"] in hosts
    with client_from(address, "127.0.0.1", user="boss") as client:
        assert client.call("FIND_COORDINATOR", group="g").ok_fields["host"] in hosts
        assert client.call("DESCRIBE", topic=guarded).json["partitions"][0]["leader"][:-2] in hosts
        assert client.publish(guarded, "m")["leader"] == "b.open:2"
        assert ".inside" not in client.call("LIST_CLUSTER").text
    with srwv_wire.Client(address) as client:
        assert {row["host"] for row in client.call("get_metadata", topics=[])["brokers"]} == hosts


def test_a_listener_without_authentication_allows_only_what_acls_grant_to_anonymous(brokers, guarded):
    for broker in brokers:
        with crs2.Client(broker.listen) as client, pytest.raises(crs2.BrokerError, match="authentication_required"):
            client.call("CREATE", topic="other")
    with crs2.Client(address_of(brokers[1], "open")) as client:
        assert not may_publish(client, guarded)
        allow(brokers[1], guarded, "ANONYMOUS")
        wait_until(lambda: may_publish(client, guarded), what="the ACL")
        with pytest.raises(crs2.BrokerError, match="NOT_AUTHORIZED"):
            client.call("DELETE", topic=guarded)
        assert metric_of(brokers[1], 'pgcursus_listener_connections{listener="open"}') >= 1
    with crs2.Client(brokers[1].listen) as client:
        assert not may_publish(client, guarded), "clients of other listeners are not ANONYMOUS"


def test_each_listener_has_its_own_certificate_and_client_certificate_mode(brokers, ca):
    a = brokers[0]
    plain, mutual = (ssl.create_default_context(cafile=ca.certificate) for _ in range(2))
    mutual.load_cert_chain(*ca.issue("boss"))

    def serial(listener, context):
        with crs2.Client(address_of(a, listener), tls=context) as client:
            return client.sock.getpeercert()["serialNumber"]

    with pytest.raises((OSError, crs2.Closed)):
        serial("mutual", plain)
    with crs2.Client(address_of(a, "mutual"), tls=mutual) as client:
        client.call("LIST_CLUSTER")
    with crs2.Client(address_of(a, "secure"), tls=mutual) as client, pytest.raises(crs2.BrokerError):
        client.call("LIST_CLUSTER")
    before = serial("secure", plain), serial("mutual", mutual)
    ca.issue("localhost", kind="rsa")
    ca.issue("mutual")
    a.process.send_signal(signal.SIGHUP)
    wait_for_log(a, "configuration reloaded")
    assert len({*before, serial("secure", plain), serial("mutual", mutual)}) == 4


def negotiated_cipher(address, ciphers):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    if ciphers:
        context.maximum_version = ssl.TLSVersion.TLSv1_2
        context.set_ciphers(ciphers)
    with contextlib.suppress(OSError), context.wrap_socket(connect(address, "127.0.0.1")) as sock:
        return sock.cipher()[0]


def test_tls_allows_only_forward_secret_aead_ciphers_by_default(brokers):
    address = address_of(brokers[0], "secure")
    assert negotiated_cipher(address, "ECDHE-RSA-AES128-GCM-SHA256")
    assert not negotiated_cipher(address, "AES128-SHA:AES256-GCM-SHA384:ECDHE-RSA-AES128-SHA256")


@pytest.mark.slow
def test_the_ciphers_and_the_minimum_version_can_be_set(start_broker, database, ca):
    certificate, key = ca.issue("ciphers", kind="rsa")
    tls = dict(use_tls=True, tls_cert_path=certificate, tls_key_path=key)
    assert negotiated_cipher(start_broker(database, tls_ciphers="AES128-SHA", **tls).listen, "ALL") == "AES128-SHA"
    strict = start_broker(database, tls_min_version="1.3", tls13_ciphers="TLS_AES_128_GCM_SHA256", **tls)
    assert not negotiated_cipher(strict.listen, "ALL")
    assert negotiated_cipher(strict.listen, None) == "TLS_AES_128_GCM_SHA256"


# ---- PROXY protocol ------------------------------------------------------------------------------


def test_acls_and_the_audit_log_use_the_address_from_a_trusted_proxy(brokers, guarded, ca):
    a = brokers[0]
    proxied, tls = address_of(a, "proxied"), ssl.create_default_context(cafile=ca.certificate)
    allow(a, guarded, "app", "198.51.100.7")
    allow(a, guarded, "other", "*")  # this closes the topic to app's permissions
    with client_from(proxied, PROXY, header("2001:db8::7"), user="app") as client:
        wait_until(lambda: not may_publish(client, guarded), what="the ACL")
    for address, first, context in [
        (proxied, header("198.51.100.7", b"\x04\x0b\xb8" + bytes(3000)), None),
        (proxied, header("::ffff:198.51.100.7"), None),
        (address_of(a, "secure"), header("198.51.100.7"), tls),
    ]:
        with client_from(address, PROXY, first, context, "app") as client:
            assert may_publish(client, guarded)
    with client_from(proxied, PROXY, header("198.51.100.7", command=0x20), user="app") as client:
        assert not may_publish(client, guarded), "LOCAL keeps the proxy's address"
    with client_from(proxied, PROXY, header("2001:db8::7"), user="boss") as client:
        client.call("DELETE", topic=guarded)
    query = f"SELECT address FROM pgcursus.audit_log WHERE object_name = '{guarded}' AND principal = 'boss'"
    assert ["2001:db8::7"] in sql(a.dsn, query)


@pytest.mark.parametrize(
    "source, first, reason",
    [
        ("127.0.0.10", header("198.51.100.7"), "is not in proxy_protocol_from"),
        (PROXY, b"CRS2", "expected a PROXY protocol header"),
        (PROXY, b"PROXY TCP4 1.1.1.1 1.1.1.1 1 1\r\n", "version 1 is not supported"),
        (PROXY, SIGNATURE + b"\x21\x11\xff\xff", "larger than 4096 bytes"),
        (PROXY, SIGNATURE + b"\x21\x21\0\x0c" + bytes(12), "too short for its addresses"),
        (PROXY, header("198.51.100.7", command=0x22), "unsupported version or command"),
    ],
    ids=range(6),
)
def test_an_untrusted_or_invalid_header_closes_the_connection(brokers, source, first, reason):
    with connect(address_of(brokers[0], "proxied"), source) as sock, contextlib.suppress(ConnectionResetError):
        sock.sendall(first)
        assert sock.recv(1) == b""
    wait_for_log(brokers[0], reason)


@pytest.mark.slow
def test_without_authentication_sensitive_routes_are_only_for_local_clients(start_broker, database):
    broker = start_broker(database, proxy_protocol_from=PROXY)
    for address, statuses in [("198.51.100.7", [200, 403]), ("::1", [200, 200])]:
        with client_from(broker.listen, PROXY, header(address)) as client:
            responses = [client.call("API_REQUEST", method="GET", path=path) for path in ("/topics", "/blockers")]
        assert [response.json["status"] for response in responses] == statuses


@pytest.mark.slow
def test_without_authentication_the_checks_of_postgresql_are_only_for_local_clients(start_broker, database):
    broker = start_broker(database, proxy_protocol_from=PROXY)
    for address, found, missing in [
        ("198.51.100.7", "local_only", "no_synchronous_standby"),
        ("::1", "no_synchronous_standby", "local_only"),
    ]:
        with client_from(broker.listen, PROXY, header(address)) as client:
            findings = client.call("API_REQUEST", method="GET", path="/checks").json["body"]["findings"]
        assert {finding["check"] for finding in findings} & {found, missing, "single_broker"} == {
            found,
            "single_broker",
        }


@pytest.mark.slow
def test_haproxy_passes_on_the_address_of_its_client(start_broker, database, scratch):
    broker = start_broker(database, max_connections_per_address=1, **BEHIND_HAPROXY)
    with HAProxy([(port_of(broker.listen), port_of(broker.http))], scratch) as proxy, contextlib.ExitStack() as stack:
        for source in ("127.0.0.21", "127.0.0.22"):
            stack.enter_context(client_from(proxy.address, source)).call("LIST_CLUSTER")
        with pytest.raises((OSError, crs2.Closed)):
            client_from(proxy.address, "127.0.0.21")
        wait_for_log(broker, "127.0.0.21:", "max_connections_per_address reached")


@pytest.mark.slow
def test_listeners_share_the_connection_limit_and_a_partial_header_times_out(start_broker, database):
    listeners = [dict(name=name, address=ANY_PORT) for name in "xy"]
    limits = dict(max_client_connections=1, handshake_timeout_ms=kafka_wire.MINUTES, movable_clock=True)
    broker = start_broker(database, listeners=json.dumps(listeners), proxy_protocol_from=PROXY, **limits)
    with connect(broker.listen, PROXY) as sock:
        sock.sendall(SIGNATURE)
        wait_until(lambda: broker.metric("pgcursus_connections") == 1, what="the proxy's connection")
        broker.advance_clock(kafka_wire.MINUTES / 1000)
        assert sock.recv(1) == b""
    wait_for_log(broker, "timed out waiting for the PROXY protocol header")
    wait_for_database(broker)

    with connect(broker.listen, PROXY) as waiting:
        wait_until(lambda: broker.metric("pgcursus_connections") == 1, what="the proxy's connection")
        with crs2.Client(address_of(broker, "y")) as client:
            client.call("LIST_CLUSTER")
            assert waiting.recv(1) == b"", "evicted"
            with pytest.raises((OSError, crs2.Closed)):
                broker.client()


# ---- defaults and configuration ------------------------------------------------------------------


def ready_event(broker):
    return next(event for event in broker.events() if event["message"] == "ready")


@pytest.mark.slow
def test_brokers_with_the_same_command_line_get_different_ids_and_keep_them(start_broker, database):
    settings = dict(listen=f"127.0.0.1:{free_port()}", advertise="balancer:9000")
    first, second = (start_broker(database, **settings) for _ in range(2))
    third = start_broker(database, advertise="balancer:9000")
    ids = [ready_event(broker)["broker"] for broker in (first, second, third)]
    stem = f"{socket.gethostname()}-{port_of(first.listen)}"
    assert ids == [stem, stem + "-2", f"{socket.gethostname()}-{port_of(third.listen)}"]
    assert sql(database, "SELECT count(*) FROM pgcursus.brokers WHERE alive") == [["3"]]
    first.stop()
    assert ready_event(start_broker(database, **settings))["broker"] == stem


@pytest.mark.slow
def test_a_wildcard_listener_advertises_an_address_of_the_host(start_broker, database):
    broker = start_broker(database, listen="*:0", enable_sasl=True, sasl_users=USERS)
    ((host, (_, port)),) = kafka_brokers(f"127.0.0.1:{port_of(broker.listen)}", "boss").items()
    assert host in (subprocess.check_output(["hostname", "-I"], text=True).split() or ["127.0.0.1"])
    assert host in kafka_brokers(f"{host}:{port}", "boss")


def check_config(*arguments):
    return subprocess.run(
        [BROKER, "check-config", *map(str, arguments)], capture_output=True, text=True, timeout=10 * SLOWNESS
    )


@pytest.mark.parametrize(
    "listeners, message",
    [
        ("[{name: a", "flag --listeners:"),
        ("[{name: a}]", 'listener "a" has no address'),
        ("[{address: 'h:1'}]", 'invalid value "" for name'),
        ("[{name: a, address: 'h:1', auth: none}]", 'unknown listener key "auth"'),
        ("[{name: a, address: 'h:1', authentication: ''}]", 'invalid value "" for authentication'),
        ("[{name: a, address: 'h:1', authentication: required}]", "needs enable_sasl"),
        ("[{name: a, address: 'h:1', max_connections: -1}]", 'invalid value "-1" for max_connections'),
        ("[{name: a, address: 'h:1', tls: true}]", "tls_cert_path is not set"),
        ("[{name: a, address: 'h:1', tls: true, tls_cert_path: /dev/null, tls_key_path: /dev/null}]", "regular"),
        ("[{name: a, address: 'h:1', client_certificates: required}]", "client_certificates needs"),
        ("[{name: a, address: 'h:1', proxy_protocol_from: 10.0.0.5/8}]", 'invalid value "10.0.0.5/8"'),
        ("[{name: a, address: 'h:1'}, {name: A, address: 'h:2'}]", "listed twice"),
        ("[{name: a, address: 'h:1'}, {name: b, address: '*:1'}]", 'port 1 is already used by listener "a"'),
    ],
)
def test_invalid_listeners_are_rejected(listeners, message):
    done = check_config("--listeners", listeners)
    assert done.returncode == 2 and message in done.stderr, done.stderr


def test_no_address_is_dropped_silently(tmp_path):
    assert "--listen is repeated" in check_config("--listen", "h:1", "--listen", "localhost:2").stdout
    listeners = "[{name: a, address: 'localhost:1', proxy_protocol_from: [10.0.0.0/8]}]"
    assert "cannot be combined" in check_config("--listeners", listeners, "--listen", "h:2").stderr
    path = tmp_path / "printed.yaml"
    path.write_text(check_config("--listeners", listeners).stdout)
    assert "10.0.0.0/8" in check_config("--config", path).stdout
