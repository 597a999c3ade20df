"""TLS: handshakes, client certificates, logging of failures and certificate reloads."""

import os
import pathlib
import shutil
import signal
import socket
import ssl
import struct
import subprocess
import time
import warnings

import pytest

import crs2client as crs2
import wire_probes as probes
from certificates import CertificateAuthority
from harness import CLI, SANITIZER_REPORT, SLOWNESS, Load, dsn_with, metric_of, sql, wait_until

pytestmark = pytest.mark.gate

CLI_TIMEOUT = "--timeout-ms", "600000"


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    return tmp_path_factory.mktemp("certificates")


@pytest.fixture(scope="module")
def ca(folder):
    return CertificateAuthority(folder)


@pytest.fixture(scope="module")
def untrusted_ca(folder):
    """A CA that neither side trusts."""
    return CertificateAuthority(folder, "untrusted")


@pytest.fixture(scope="module")
def server_files(ca):
    return ca.issue("localhost")


@pytest.fixture(scope="module")
def client_files(ca):
    return ca.issue("alice", alternative="DNS:alice")


def context_for(ca, files=None, **changes):
    context = ssl.create_default_context(cafile=ca.certificate)
    if files:
        context.load_cert_chain(*files)
    for name, value in changes.items():
        setattr(context, name, value)
    return context


class TlsBroker:
    """Wraps a broker so that helpers written for plain sockets connect with TLS."""

    def __init__(self, broker, context):
        self.broker, self.context, self.listen = broker, context, broker.listen

    def client(self, *arguments, **more):
        return self.broker.client(*arguments, tls=self.context, **more)


@pytest.fixture(scope="module")
def shared_tls(cluster, scratch, ca, server_files):
    """A TLS broker shared by the tests that need no special settings."""
    from fleet import Fleet

    fleet = Fleet(scratch)
    broker = fleet.start(
        cluster.create_database(),
        log_level="debug",
        use_tls=True,
        tls_cert_path=server_files[0],
        tls_key_path=server_files[1],
    )
    yield broker
    fleet.stop()


@pytest.fixture
def tls_broker(shared_tls):
    yield shared_tls
    shared_tls.check()


@pytest.fixture
def secure(tls_broker, ca):
    return TlsBroker(tls_broker, context_for(ca))


def failures_of(broker, peer, message="TLS handshake failed"):
    return [event for event in broker.events() if event.get("message") == message and event.get("peer") == peer]


def logged_reason(broker, sock_name, message="TLS handshake failed"):
    peer = "%s:%d" % sock_name[:2]
    wait_until(lambda: failures_of(broker, peer, message), what=f"a line about {peer}")
    (event,) = failures_of(broker, peer, message)
    return event["reason"]


# ---- ordinary use --------------------------------------------------------------------------------


@pytest.mark.parametrize("version", ["TLSv1_2", "TLSv1_3"])
def test_records_round_trip_over_tls(tls_broker, ca, new_name, version):
    version = getattr(ssl.TLSVersion, version)
    context = context_for(ca, minimum_version=version, maximum_version=version)
    name, large = new_name(), os.urandom(3 << 20)
    with tls_broker.client(tls=context) as client:
        client.call("CREATE", topic=name, partitions=1)
        assert client.publish(name, "small")["last_offset"] == 0
        assert client.publish(name, large)["last_offset"] == 1
        records = client.consume_all(name)
        assert [r.payload == want for r, want in zip(records, (b"small", large))] == [True, True]


def test_requests_pipelined_in_one_tls_record_are_all_served(secure):
    with secure.client() as client:
        frames = b"".join(crs2.encode_frame(3, 13, 0, n, crs2.encode_request()) for n in range(1, 200))
        client.send_raw(frames)
        assert [client.recv().request_id for _ in range(1, 200)] == list(range(1, 200))


def test_requests_in_one_byte_tls_records_are_reassembled(secure):
    with secure.client() as client:
        for byte in crs2.encode_frame(3, 13, 0, 7, crs2.encode_request()):
            client.send_raw(bytes([byte]))
        assert client.response(7, "HELP")


def test_the_broker_sends_close_notify(secure):
    with secure.client() as client:
        client.call("EXIT")
        assert client.sock.recv(1) == b""  # without close_notify Python raises SSLEOFError
        assert client.sock.unwrap()


@pytest.mark.slow
def test_an_rsa_certificate_works(start_broker, database, ca):
    certificate, key = ca.issue("localhost", "rsa", into="rsa")
    broker = start_broker(database, use_tls=True, tls_cert_path=certificate, tls_key_path=key)
    with broker.client(tls=context_for(ca)) as client:
        assert client.is_open()


@pytest.mark.slow
def test_wire_probes_have_the_same_outcome_with_and_without_tls(secure):
    wrong = []
    for case in probes.PROBES:
        if case.get("half_close") or "silent" in case["accept"]:
            continue
        outcome = probes.outcome_of(secure, case)
        if outcome not in case["accept"]:
            wrong.append((case["name"], outcome, case["accept"]))
    assert wrong == []


def test_idle_connections_use_no_cpu(tls_broker, secure):
    clients = [secure.client() for _ in range(20)]
    status = pathlib.Path(f"/proc/{tls_broker.pid}/status")
    for _ in range(5):  # an event loop that spins never sleeps
        wait_until(lambda: "State:\tS" in status.read_text(), what="a sleeping event loop")
    for client in clients:
        client.close()


# ---- bad handshakes ------------------------------------------------------------------------------


def hello_of(context):
    """Returns the bytes of a ClientHello."""
    incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
    with pytest.raises(ssl.SSLWantReadError):
        context.wrap_bio(incoming, outgoing, server_hostname="localhost").do_handshake()
    return outgoing.read()


def raw_socket(broker):
    host, _, port = broker.listen.rpartition(":")
    return socket.create_connection((host, int(port)), 10 * SLOWNESS)


def ends(sock, within=5.0):
    """Waits for the end of the connection; an alert may come first."""
    sock.settimeout(within * SLOWNESS)
    try:
        while sock.recv(4096):
            pass
    except ConnectionResetError:
        pass
    return True


@pytest.fixture
def bystander(secure):
    """A connection that must survive the failures of other connections."""
    with secure.client() as client:
        yield client
        assert client.is_open()


def test_a_truncated_hello_is_logged_with_its_peer(bystander, tls_broker, ca):
    with raw_socket(tls_broker) as sock:
        name = sock.getsockname()
        sock.sendall(hello_of(context_for(ca))[:60])
        sock.shutdown(socket.SHUT_WR)
        assert ends(sock)
    assert "in the handshake" in logged_reason(tls_broker, name)


@pytest.mark.slow
def test_a_stalled_handshake_times_out(database, start_broker, server_files, ca):
    tls = dict(use_tls=True, tls_cert_path=server_files[0], tls_key_path=server_files[1])
    broker = start_broker(database, handshake_timeout_ms=600000, movable_clock=True, log_level="debug", **tls)
    with raw_socket(broker) as sock:
        peer = "%s:%d" % sock.getsockname()[:2]
        sock.sendall(hello_of(context_for(ca))[:60])
        wait_until(lambda: broker.metric("pgcursus_connections") == 1, what="the connection")
        broker.advance_clock(300)
        assert [broker.metric("pgcursus_connections") for _ in range(2)] == [1, 1]
        broker.advance_clock(300)
        assert ends(sock)
    assert [e["reason"] for e in failures_of(broker, peer, "closing a connection")] == ["handshake timed out"]


def test_a_plaintext_client_is_logged_with_its_peer(bystander, tls_broker):
    with raw_socket(tls_broker) as sock:
        name = sock.getsockname()
        sock.sendall(crs2.encode_frame(1, 46, 0, 0, crs2.negotiation_payload()))
        assert ends(sock)
    assert "does the client use TLS at all?" in logged_reason(tls_broker, name)


def test_tls_1_1_is_rejected(bystander, tls_broker):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_ciphers("ALL:@SECLEVEL=0")
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)
        context.minimum_version = context.maximum_version = ssl.TLSVersion.TLSv1_1
    with raw_socket(tls_broker) as sock:
        name = sock.getsockname()
        with pytest.raises((ssl.SSLError, ConnectionError)):
            context.wrap_socket(sock, server_hostname="localhost")
    assert "TLS 1.2 or newer" in logged_reason(tls_broker, name)


def test_a_client_that_distrusts_the_broker_is_logged(bystander, tls_broker, untrusted_ca):
    with raw_socket(tls_broker) as sock:
        name = sock.getsockname()
        with pytest.raises(ssl.SSLCertVerificationError):
            context_for(untrusted_ca).wrap_socket(sock, server_hostname="localhost")
    assert "unknown ca" in logged_reason(tls_broker, name)


def test_a_tcp_health_check_is_not_logged(tls_broker, secure):
    with raw_socket(tls_broker) as sock:
        peer = "%s:%d" % sock.getsockname()[:2]
    secure.client().close()  # connections are accepted in order
    wait_until(lambda: metric_of(tls_broker, "pgcursus_connections") == 0)
    assert failures_of(tls_broker, peer) == []


class MemoryTlsClient:
    """A TLS client whose records the test can modify before sending them."""

    def __init__(self, broker, context, coalesce=False):
        """With `coalesce`, the last handshake message is sent together with the first record."""
        self.sock = raw_socket(broker)
        self.incoming, self.outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self.tls = context.wrap_bio(self.incoming, self.outgoing, server_hostname="localhost")
        while True:
            try:
                self.tls.do_handshake()
                break
            except ssl.SSLWantReadError:
                self.sock.sendall(self.outgoing.read())
                self.incoming.write(self.sock.recv(65536))
        if not coalesce:
            self.sock.sendall(self.outgoing.read())

    def record_of(self, data):
        self.tls.write(data)
        return self.outgoing.read()


def test_a_close_inside_a_record_is_logged_with_its_peer(bystander, tls_broker, ca):
    client = MemoryTlsClient(tls_broker, context_for(ca))
    name = client.sock.getsockname()
    record = client.record_of(crs2.encode_frame(1, 46, 0, 0, crs2.negotiation_payload()))
    client.sock.sendall(record[: len(record) // 2])
    client.sock.shutdown(socket.SHUT_WR)
    assert ends(client.sock)
    client.sock.close()
    assert "inside a record" in logged_reason(tls_broker, name, "TLS connection broken")


def test_a_record_that_was_tampered_with_ends_its_connection(bystander, tls_broker, ca):
    client = MemoryTlsClient(tls_broker, context_for(ca), coalesce=True)
    name = client.sock.getsockname()
    record = bytearray(client.record_of(crs2.encode_frame(1, 46, 0, 0, crs2.negotiation_payload())))
    record[-1] ^= 1
    client.sock.sendall(record)
    assert ends(client.sock)
    client.sock.close()
    assert "bad record mac" in logged_reason(tls_broker, name, "TLS connection broken")


def test_a_renegotiation_ends_its_connection(bystander, tls_broker):
    command = ["openssl", "s_client", "-connect", tls_broker.listen, "-tls1_2", "-quiet", "-no_ign_eof"]

    def is_reported():
        # The client may disconnect before the broker reads the renegotiation request, hence the retry.
        done = subprocess.run(command, input=b"R\n", capture_output=True, timeout=25 * SLOWNESS)
        assert b"no renegotiation" in done.stderr
        return any(
            e.get("message") == "TLS connection broken"
            and "renegotiation" in e["reason"]
            and e["peer"].startswith("127.0.0.1:")
            for e in tls_broker.events()
        )

    wait_until(is_reported)


# ---- client certificates -------------------------------------------------------------------------


@pytest.fixture(scope="module")
def strict_broker(cluster, scratch, ca, server_files):
    from fleet import Fleet

    fleet = Fleet(scratch)
    broker = fleet.start(
        cluster.create_database(),
        use_tls=True,
        tls_cert_path=server_files[0],
        tls_key_path=server_files[1],
        tls_ca_path=ca.certificate,
        require_client_cert=True,
        log_level="debug",  # does not suppress a line that repeats that of another test
    )
    yield broker
    fleet.stop()


@pytest.mark.parametrize(
    "case, reason",
    [
        ("none", "peer did not return a certificate"),
        ("expired", "client certificate of bob: certificate has expired"),
        ("untrusted", "client certificate of bob: unable to get local issuer certificate"),
    ],
)
def test_a_missing_expired_or_untrusted_client_certificate_is_rejected(strict_broker, ca, untrusted_ca, case, reason):
    files, failed = None, 'pgcursus_tls_handshakes_total{outcome="failed"}'
    before = metric_of(strict_broker, failed) or 0
    if case == "expired":
        files = ca.issue("bob", days=0, alternative="DNS:bob", into="expired")
        time.sleep(1)  # it is valid for one second; newer versions of OpenSSL reject a negative number of days
    elif case == "untrusted":
        files = untrusted_ca.issue("bob", alternative="DNS:bob")
    with raw_socket(strict_broker) as sock:
        name = sock.getsockname()
        with pytest.raises((ssl.SSLError, ConnectionError)):
            # In TLS 1.3 the client sees the rejection only after its side of the handshake is complete.
            wrapped = context_for(ca, files).wrap_socket(sock, server_hostname="localhost")
            assert wrapped.recv(1) == b"never"
    assert reason in logged_reason(strict_broker, name)
    assert metric_of(strict_broker, failed) > before


@pytest.mark.slow
def test_client_certificates_can_be_optional(start_broker, database, ca, server_files, client_files, untrusted_ca):
    broker = start_broker(
        database, use_tls=True, tls_cert_path=server_files[0], tls_key_path=server_files[1], tls_ca_path=ca.certificate
    )
    for files in (None, client_files):
        with broker.client(tls=context_for(ca, files)) as client:
            assert client.is_open()
    with pytest.raises((ssl.SSLError, ConnectionError, crs2.Closed)):
        broker.client(tls=context_for(ca, untrusted_ca.issue("bob", alternative="DNS:bob")))


# ---- certificate reload --------------------------------------------------------------------------


def serial_of(broker, ca):
    with broker.client(tls=context_for(ca)) as client:
        return client.sock.getpeercert()["serialNumber"]


def install(files, paths):
    """Replaces the files atomically."""
    for source, target in zip(files, paths):
        beside = target.with_suffix(".new")
        shutil.copy(source, beside)
        beside.rename(target)


@pytest.mark.slow
def test_a_certificate_is_replaced_under_load_without_losing_a_connection(
    start_broker, database, ca, tmp_path, new_name
):
    first, second = ca.issue("localhost", into="first"), ca.issue("localhost", into="second")
    paths = (tmp_path / "server.pem", tmp_path / "server.key")
    install(first, paths)
    broker = start_broker(database, use_tls=True, tls_cert_path=paths[0], tls_key_path=paths[1])
    secure, topic = TlsBroker(broker, context_for(ca)), new_name()
    with secure.client() as client:
        client.call("CREATE", topic=topic, partitions=2)
        old = client.sock.getpeercert()["serialNumber"]
        with Load([secure], topic, 2) as load:
            load.wait_for_acks(50)
            for files in (second, first, second):
                install(files, paths)
                serial = serial_of(broker, ca)
                broker.process.send_signal(signal.SIGHUP)
                wait_until(lambda: serial_of(broker, ca) != serial, what="the new certificate")
                load.wait_for_acks(20)
        assert serial_of(broker, ca) != old
        assert client.is_open(), "a connection opened with the old certificate stays open"
        load.verify(secure)
    assert load.rejections == []


@pytest.mark.slow
def test_an_invalid_new_certificate_keeps_the_old_one_in_use(start_broker, database, ca, tmp_path):
    first, other = ca.issue("localhost", into="kept"), ca.issue("localhost", into="mismatch")
    paths = (tmp_path / "server.pem", tmp_path / "server.key")
    install(first, paths)
    broker = start_broker(database, use_tls=True, tls_cert_path=paths[0], tls_key_path=paths[1])
    serial = serial_of(broker, ca)
    paths[1].write_text(other[1].read_text())
    broker.process.send_signal(signal.SIGHUP)

    def logged_errors():
        return [e for e in broker.events() if "could not reload the TLS files" in e.get("message", "")]

    wait_until(logged_errors, what="a logged error")
    assert "does not match the certificate" in logged_errors()[0]["reason"]
    assert serial_of(broker, ca) == serial
    paths[0].write_text("no certificate\n")
    broker.process.send_signal(signal.SIGHUP)
    wait_until(lambda: len(logged_errors()) == 2, what="a second logged error")
    assert "no PEM certificate" in logged_errors()[1]["reason"]
    assert serial_of(broker, ca) == serial


# ---- startup -------------------------------------------------------------------------------------


@pytest.mark.slow
def test_a_certificate_that_expires_within_30_days_logs_a_warning(start_broker, database, ca):
    certificate, key = ca.issue("localhost", days=29, into="expiring")
    assert (
        "expires soon" in start_broker(database, use_tls=True, tls_cert_path=certificate, tls_key_path=key).log_text()
    )


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3], ids=lambda version: version.name)
def test_sessions_are_not_resumed(shared_tls, ca, version):
    context, session = context_for(ca, maximum_version=version), None
    host, _, port = shared_tls.listen.rpartition(":")
    for _ in range(2):
        with context.wrap_socket(
            socket.create_connection((host, int(port))), server_hostname=host, session=session
        ) as connection:
            connection.sendall(b"SRWV\x01")
            assert connection.recv(1) and not connection.session_reused  # a ticket would precede the response
            session = connection.session


@pytest.mark.slow
def test_invalid_tls_files_prevent_startup(start_broker, database, ca, server_files, tmp_path):
    wrong = ca.issue("localhost", into="another")
    garbage = tmp_path / "rubbish.pem"
    garbage.write_text("no PEM at all\n")
    locked = tmp_path / "locked.key"
    subprocess.run(
        ["openssl", "pkey", "-in", server_files[1], "-aes128", "-passout", "pass:secret", "-out", locked], check=True
    )
    good = dict(use_tls=True, tls_cert_path=server_files[0], tls_key_path=server_files[1])
    for changes, reason in (
        ({"tls_key_path": wrong[1]}, "does not match the certificate"),
        ({"tls_cert_path": garbage}, "no PEM certificate in it"),
        ({"tls_key_path": locked}, "passphrase-protected"),
        ({"tls_ca_path": garbage}, "client CA"),
        ({"tls_cert_path": tmp_path / "missing"}, "No such file"),
        ({"require_client_cert": True}, "tls_ca_path"),
        ({"use_tls": False, "require_client_cert": True}, "require_client_cert needs use_tls"),
    ):
        broker = start_broker(database, wait=False, **good | changes)
        assert broker.process.wait(20 * SLOWNESS) != 0
        assert reason in broker.log_text(), changes
        assert "secret" not in broker.log_text()
        broker.process.returncode = 0  # the failure is expected; skip the teardown check


@pytest.mark.slow
def test_plaintext_passwords_on_a_public_address_log_a_warning(start_broker, database, ca, server_files, tmp_path):
    users = tmp_path / "users.yaml"
    users.write_text("[{principal: a, token: t, permissions: ['*']}]")
    warning = "sent unencrypted"
    sasl = dict(enable_sasl=True, sasl_users=users)
    assert warning not in start_broker(database, listen="0.0.0.0:0", allow_unauthenticated=True).log_text()
    assert warning in start_broker(database, listen="0.0.0.0:0", **sasl).log_text()
    assert warning not in start_broker(database, **sasl).log_text()
    tls = dict(use_tls=True, tls_cert_path=server_files[0], tls_key_path=server_files[1])
    assert warning not in start_broker(database, listen="0.0.0.0:0", **sasl, **tls).log_text()


# ---- connection slots ----------------------------------------------------------------------------


@pytest.mark.slow
def test_aborted_handshakes_leak_no_connection_slots(start_broker, database, ca, server_files):
    broker = start_broker(
        database, max_client_connections=40, use_tls=True, tls_cert_path=server_files[0], tls_key_path=server_files[1]
    )
    context = context_for(ca)
    hello = hello_of(context)
    negotiation = crs2.encode_frame(1, 46, 0, 0, crs2.negotiation_payload())
    before = broker.descriptors()
    for attempt in range(4):
        socks = []
        for number in range(40):
            if number % 2:
                sock = raw_socket(broker)
                sock.sendall(hello[: (number * 13) % (len(hello) + 1)])
            else:
                client = broker.client(tls=context, handshake=False)
                client.send_raw(negotiation[: number % len(negotiation)])
                sock = client.sock
            if (number // 2) % 2:
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            socks.append(sock)
        for sock in socks:
            sock.close()
    wait_until(lambda: metric_of(broker, "pgcursus_connections") == 0, 10 * SLOWNESS, what="no connection left")
    with broker.client(tls=context) as client:
        assert client.is_open()
    wait_until(lambda: metric_of(broker, "pgcursus_connections") == 0, what="the closing of the last connection")
    assert broker.descriptors() < before + 10


# ---- the client library and the command line -----------------------------------------------------


@pytest.fixture
def cli():
    def run(*arguments, data=b"", **environment):
        kept = {k: v for k, v in os.environ.items() if not k.startswith("PGCURSUS_")}
        done = subprocess.run(
            [CLI, *CLI_TIMEOUT, *map(str, arguments)],
            input=data,
            capture_output=True,
            timeout=25 * SLOWNESS,
            env=kept | {k: str(v) for k, v in environment.items()},
        )
        errors = done.stderr.decode(errors="replace")
        assert not SANITIZER_REPORT.search(errors), errors[:4000]
        return done.returncode, done.stdout, errors

    return run


def test_the_cli_works_over_tls(cli, tls_broker, ca, new_name):
    name, lines = new_name(), b"".join(b"%d %s\n" % (n, b"x" * 1000) for n in range(500))
    options = ["-b", tls_broker.listen, "--tls-ca", ca.certificate]
    assert cli(*options, "topic", "create", name, "-p", 1)[0] == 0
    assert cli(*options, "produce", name, "--batch", 100, data=lines)[0] == 0
    status, out, _ = cli(*options, "consume", name, "-e")
    assert status == 0 and (out == lines) is True
    assert cli("-b", tls_broker.listen, "ping", PGCURSUS_TLS_CA=ca.certificate)[0] == 0


@pytest.mark.slow
def test_the_cli_benchmark_works_over_tls(cli, tls_broker, ca):
    options = ["-b", tls_broker.listen, "--tls-ca", ca.certificate]
    assert cli(*options, "bench", "-n", 2000)[0] == 0


def test_the_cli_verifies_the_server_certificate(cli, tls_broker, ca, untrusted_ca):
    broker = ["-b", tls_broker.listen]
    for options, reason in (
        (["--tls"], "unable to get local issuer"),
        (["--tls-ca", untrusted_ca.certificate], "certificate is not accepted"),
        (["--tls-ca", ca.certificate, "--tls-server-name", "elsewhere"], "hostname mismatch"),
        (["--tls-ca", "/nowhere.pem"], "CA file /nowhere.pem"),
        ([], "closed the connection"),
    ):
        status, _, errors = cli(*broker, *options, "ping")
        assert status == 2 and reason in errors, (options, errors)
    assert cli(*broker, "--tls-ca", ca.certificate, "--tls-server-name", "localhost", "ping")[0] == 0
    assert cli(*broker, "--tls-insecure", "ping")[0] == 0


def test_the_cli_presents_its_client_certificate(cli, strict_broker, ca, client_files):
    options = ["-b", strict_broker.listen, "--tls-ca", ca.certificate]
    certificate = ["--tls-cert", client_files[0], "--tls-key", client_files[1]]
    assert cli(*options, *certificate, "ping")[0] == 0
    status, _, errors = cli(*options, "ping")
    assert status == 2 and "certificate required" in errors
    status, _, errors = cli(*options, *certificate[:2], "ping")
    assert status == 2 and "must be given together" in errors


def test_the_cli_does_not_retry_after_a_certificate_error(cli, strict_broker, ca, untrusted_ca):
    for options, reason in (
        (["--tls-ca", untrusted_ca.certificate], "certificate is not accepted"),
        (["--tls-ca", "/nowhere.pem"], "CA file /nowhere.pem"),
        (["--tls-ca", ca.certificate], "certificate required"),
    ):
        status, _, errors = cli("-b", strict_broker.listen, *options, "--retry-ms", 3_600_000, "ping")
        assert status == 2 and reason in errors, (options, errors)


def test_the_cli_does_not_retry_after_a_wrong_signature(cli, start_broker, database, tmp_path):
    """The CA was generated again under the same name, and the client has files of the old one."""
    old, new = CertificateAuthority(tmp_path / "old"), CertificateAuthority(tmp_path / "new")
    certificate, key = new.issue("localhost", names_key=False)
    tls = dict(tls_cert_path=certificate, tls_key_path=key, tls_ca_path=new.certificate)
    broker = start_broker(database, use_tls=True, require_client_cert=True, **tls)
    certificate, key = old.issue("alice", names_key=False)
    for options, reason in (
        (["--tls-ca", old.certificate], "not accepted: certificate signature failure"),
        (["--tls-ca", new.certificate, "--tls-cert", certificate, "--tls-key", key], "decrypt error"),
    ):
        status, _, errors = cli("-b", broker.listen, *options, "--retry-ms", 3_600_000, "ping")
        assert status == 2 and reason in errors, (options, errors)


@pytest.mark.slow
def test_a_password_argument_is_erased_from_the_process_list():
    with socket.create_server(("127.0.0.1", 0)) as silent:
        process = subprocess.Popen(
            [
                CLI,
                "-b",
                "127.0.0.1:%d" % silent.getsockname()[1],
                "--user",
                "a",
                "--password",
                "very-secret",
                *CLI_TIMEOUT,
                "ping",
            ],
            stderr=subprocess.DEVNULL,
        )
        try:
            with silent.accept()[0]:  # the process waits for a response meanwhile
                words = pathlib.Path(f"/proc/{process.pid}/cmdline").read_bytes()
            assert b"--password" in words and b"very-secret" not in words
        finally:
            process.kill()
            process.wait()


# ---- PostgreSQL over TLS -------------------------------------------------------------------------


@pytest.mark.slow
def test_the_database_is_reached_over_verified_tls(make_cluster, start_broker, ca, untrusted_ca, folder):
    cluster = make_cluster()
    cluster.enable_tls(*ca.issue("localhost", into="postgres"))
    plain = cluster.create_database()
    broker = start_broker(dsn_with(plain, sslmode="verify-full", sslrootcert=ca.certificate))
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=1)
        assert client.publish("t", "x")["last_offset"] == 0
    assert sql(
        plain,
        "SELECT bool_and(s.ssl) FROM pg_stat_ssl s JOIN pg_stat_activity a USING (pid)"
        " WHERE a.application_name LIKE 'pgcursus %'",
    ) == [["t"]]
    rejected = start_broker(dsn_with(plain, sslmode="verify-full", sslrootcert=untrusted_ca.certificate), wait=False)
    assert rejected.process.wait(15 * SLOWNESS) != 0
    assert "certificate verify failed" in rejected.log_text()
    rejected.process.returncode = 0  # the failure is expected; skip the teardown check
