"""A broker serves an address other than loopback only with authentication, unless allow_unauthenticated is set."""

import base64
import ctypes
import http.client
import json
import os
import shlex
import subprocess

import pytest
import yaml

from certificates import CertificateAuthority
from harness import BROKER, ROOT, SLOWNESS, free_port, sql

CLONE_NEWNET = 0x40000000
ADDRESS = "192.0.2.1"  # exists only in the tests' network namespace
USERS = json.dumps([{"principal": "reader", "password": "secret", "permissions": ["topic.read"]}])
LOGIN = {"Authorization": "Basic " + base64.b64encode(b"reader:secret").decode()}
FOREIGN = {"Host": "rebound.example.com"}
SASL = "--enable-sasl true"
MUTUAL_TLS = "--use-tls true --require-client-cert true"


def run_broker(*arguments, variables=None):
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PGCURSUS_")}
    return subprocess.run(
        [BROKER, *arguments], env=environment | (variables or {}), capture_output=True, text=True, timeout=60 * SLOWNESS
    )


@pytest.fixture(scope="module")
def check_config(tmp_path_factory):
    authority = CertificateAuthority(tmp_path_factory.mktemp("tls"))
    certificate, key = authority.issue("broker")
    files = ["--tls-cert-path", certificate, "--tls-key-path", key, "--tls-ca-path", authority.certificate]
    return lambda options: run_broker("check-config", *files, *shlex.split(options))


@pytest.mark.parametrize(
    "options, port",
    [
        *((f"--listen {host}:1", 'listener "default"') for host in ("*", "0.0.0.0", "0", "[::]", ADDRESS)),
        (f"--listen [::ffff:{ADDRESS}]:1", 'listener "default"'),
        ("--listen *:1 --use-tls true", 'listener "default"'),  # a client certificate is optional
        ("""--listeners '[{name: a, address: "localhost:1"}, {name: b, address: "*:2"}]'""", 'listener "b"'),
        (SASL + """ --listeners '[{name: a, address: "*:1", authentication: none}]'""", 'listener "a"'),
        ("--http *:1", "http"),
        (f"--http *:1 {MUTUAL_TLS}", "http"),
        (f"--listen *:1 {MUTUAL_TLS} --http off --exporter-port 2", "exporter_port"),
        (f"--http *:1 {SASL} --require-metrics-auth false", "http"),
    ],
)
def test_a_port_on_the_network_needs_authentication(check_config, options, port):
    done = check_config(options)
    assert done.returncode == 2 and f"{port} would serve other machines" in done.stderr
    assert "allow_unauthenticated" in done.stderr
    assert ("require_metrics_auth" if "metrics-auth" in options else "enable_sasl") in done.stderr
    assert check_config(options + " --allow-unauthenticated true").returncode == 0


@pytest.mark.parametrize(
    "options",
    [
        *(f"--listen {host}:1 --http {host}:2" for host in ("localhost", "127.1.2.3", "[::1]", "[::ffff:127.0.0.1]")),
        f"--listen *:1 --http *:2 --exporter-port 3 {SASL}",
        f"--listen *:1 {MUTUAL_TLS}",
    ],
)
def test_loopback_addresses_and_authenticated_ports_are_accepted(check_config, options):
    done = check_config(options)
    assert done.returncode == 0, done.stderr


def test_a_broker_refuses_before_it_changes_the_database_and_migrate_needs_no_setting(empty_database):
    options = ["--database", empty_database, "--listen", f"{ADDRESS}:1"]
    done = run_broker(*options)
    assert done.returncode == 1 and "enable_sasl" in done.stderr and "allow_unauthenticated" in done.stderr
    assert sql(empty_database, "SELECT count(*) FROM pg_namespace WHERE nspname = 'pgcursus'") == [["0"]]
    assert run_broker("migrate", *options).returncode == 0


@pytest.mark.parametrize("file", ["deploy/systemd/pgcursus.env", "deploy/debian/pgcursus.env"])
def test_the_settings_files_admit_no_stranger(file):
    variables = dict(word.split("=", 1) for word in shlex.split((ROOT / file).read_text(), comments=True))
    assert "PGCURSUS_ALLOW_UNAUTHENTICATED" not in variables
    assert run_broker("check-config", variables=variables).returncode == 0


def test_the_images_do_not_allow_unauthenticated_clients():
    assert "ALLOW_UNAUTHENTICATED=" not in (ROOT / "Dockerfile").read_text()
    assert "ALLOW_UNAUTHENTICATED=" not in (ROOT / "deploy/standalone/pgcursus-standalone").read_text()


def test_compose_allows_unauthenticated_clients_and_publishes_only_on_loopback():
    services = yaml.safe_load((ROOT / "compose.yaml").read_text())["services"]
    assert services["broker"]["environment"]["PGCURSUS_ALLOW_UNAUTHENTICATED"] == "true"
    assert all(port.startswith("127.0.0.1:") for service in services.values() for port in service.get("ports", []))


@pytest.fixture
def namespace():
    """Moves the test, and the processes that it starts, into a network namespace that has ADDRESS."""
    libc = ctypes.CDLL(None)
    with open("/proc/thread-self/ns/net") as original:
        if libc.unshare(CLONE_NEWNET):
            pytest.skip("needs root")
        try:
            commands = f"link set lo up\naddress add {ADDRESS}/32 dev lo\n"
            subprocess.run(["ip", "-batch", "-"], input=commands, text=True, check=True)
            yield
        finally:
            assert libc.setns(original.fileno(), CLONE_NEWNET) == 0


def status_of(port, path, headers=None):
    connection = http.client.HTTPConnection(ADDRESS, int(port), timeout=60 * SLOWNESS)
    connection.request("GET", path, headers=headers or {})
    with connection.getresponse() as response:
        return response.status


@pytest.mark.slow
def test_only_the_probes_are_open_to_the_network(namespace, make_cluster, start_broker):
    database, exporter = make_cluster().create_database(), free_port()
    broker = start_broker(
        database, listen="*:0", http="*:0", exporter_port=exporter, enable_sasl=True, sasl_users=USERS
    )
    port = broker.http.rpartition(":")[2]
    for path in "/live", "/ready":
        assert status_of(port, path, FOREIGN) == 200
    for path in "/metrics", "/health", "/", "/subjects":
        assert (status_of(port, path), status_of(port, path, LOGIN | FOREIGN)) == (401, 200), path
    assert (status_of(exporter, "/metrics"), status_of(exporter, "/metrics", LOGIN)) == (401, 200)
    assert status_of(port, "/api/v1/topics/t/partitions/0/records") == 401
    assert status_of(port, "/api/v1/topics") == 403


@pytest.mark.slow
def test_an_open_port_serves_a_foreign_host_only_the_probes(namespace, make_cluster, start_broker):
    database = make_cluster().create_database()
    for enable_sasl, open_paths in (False, ["/metrics", "/health", "/subjects"]), (True, ["/metrics", "/health"]):
        broker = start_broker(database, http="*:0", allow_unauthenticated=True, enable_sasl=enable_sasl)
        port = broker.http.rpartition(":")[2]
        for path in open_paths:
            assert (status_of(port, path), status_of(port, path, FOREIGN)) == (200, 403), path
        assert status_of(port, "/ready", FOREIGN) == 200
