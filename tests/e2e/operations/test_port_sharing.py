"""Only the brokers of one installation share a listening address."""

import contextlib
import json
import signal

import pytest

import certificates
from harness import SANITIZER_REPORT, SLOWNESS, Broker, dsn_with, free_port, sql, status_of, wait_until
from later_release import build_later_release

pytestmark = pytest.mark.slow


def assert_refused(*brokers):
    for broker in brokers:
        assert broker.process.wait(30 * SLOWNESS) == 1, broker.log_text()
        assert "not by a live broker of this database" in broker.log_text()
        assert not SANITIZER_REPORT.search(broker.log_text())


@pytest.fixture
def launch(tmp_path):
    """Starts a broker that may fail."""
    brokers = []

    def launch(dsn, **settings):
        brokers.append(Broker(dsn, tmp_path / f"broker-{len(brokers)}.log", wait=False, **settings))
        return brokers[-1]

    yield launch
    for broker in brokers:
        broker.kill()


def test_a_broker_of_another_database_is_refused_with_every_option(start_broker, launch, make_cluster, tmp_path):
    cluster = make_cluster()
    ours, theirs = cluster.create_database(), cluster.create_database()
    plain, secure, spare = (f"127.0.0.1:{free_port()}" for _ in range(3))
    certificate, key = certificates.CertificateAuthority(tmp_path).issue("broker")
    tls = dict(use_tls=True, tls_cert_path=certificate, tls_key_path=key)
    start_broker(ours, listen=plain, broker_id="same")
    start_broker(ours, listen=secure, enable_sasl=True, proxy_protocol_from="127.0.0.1", **tls)
    start_broker(theirs, broker_id="same")
    listeners = [dict(name="free", address=spare), dict(name="taken", address=plain)]
    assert_refused(
        launch(theirs, listen=plain),
        launch(theirs, listen=plain, no_migrate=True),
        launch(theirs, listen=plain, replace_brokers=True),
        launch(theirs, listen=plain.replace("127.0.0.1", "0.0.0.0"), allow_unauthenticated=True),
        launch(theirs, listeners=json.dumps(listeners)),
        launch(theirs, listen=secure, **tls),
    )


def test_a_broker_of_a_copy_of_the_database_is_refused(start_broker, launch, make_cluster):
    """The copy has the same cluster ID, and the registration of the running broker."""
    cluster = make_cluster()
    ours = cluster.create_database()
    broker = start_broker(ours)
    copy = cluster.create_database()
    [[row]] = sql(ours, "SELECT to_json(r) FROM pgcursus_internal.broker_registrations r")
    [[cluster_id]] = sql(ours, "SELECT pgcursus_internal.cluster_id()")
    sql(
        copy,
        f"""UPDATE pgcursus_internal.cluster_identity SET id = '{cluster_id}';
            INSERT INTO pgcursus_internal.broker_registrations OVERRIDING SYSTEM VALUE
            SELECT * FROM json_populate_record(NULL::pgcursus_internal.broker_registrations, '{row}')""",
    )
    assert_refused(launch(copy, listen=broker.listen))


def test_of_brokers_that_start_together_those_of_one_database_get_the_address(launch, make_cluster):
    cluster = make_cluster()
    address, databases = f"127.0.0.1:{free_port()}", [cluster.create_database(), cluster.create_database()]
    brokers = [launch(dsn, listen=address) for dsn in databases * 2]
    wait_until(lambda: sum(broker.process.poll() is not None for broker in brokers) == 2, 30 * SLOWNESS)
    running = [broker for broker in brokers if broker.process.poll() is None]
    assert running[0].dsn == running[1].dsn
    for broker in running:
        broker.wait_ready()


def test_an_address_passes_from_broker_to_broker_under_any_login(start_broker, make_cluster):
    database = make_cluster().create_database()
    sql(database, "CREATE ROLE other LOGIN IN ROLE pgcursus_broker")
    first = start_broker(database, listen="*:0", enable_sasl=True)
    address = "*:" + first.listen.rpartition(":")[2]
    start_broker(dsn_with(database, user="other"), listen=address, no_migrate=True, enable_sasl=True)
    first.stop()
    start_broker(database, listen=address, enable_sasl=True)


@contextlib.contextmanager
def frozen(broker):
    broker.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        broker.process.send_signal(signal.SIGCONT)


def test_a_frozen_broker_does_not_keep_its_replacement_from_the_address(start_broker, database, scratch):
    old, program = start_broker(database), build_later_release(scratch)
    with frozen(old):
        start_broker(database, listen=old.listen, replace_brokers=True, program=program)
    wait_until(lambda: status_of(old, "/ready") == 503, what="the end of the old broker's service")
