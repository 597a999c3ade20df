"""Applications with default settings during routine operations. The first line of a test's docstring names its event.

The applications start once, and run through all selected tests.
"""

import ast
import contextlib
import pathlib
import re
import ssl
import subprocess
import time

import pytest

import harness
import later_release
from harness import SqlSession, dsn_with, metric_of, sql, wait_until
from installation import HOSTS, Installation, wait_until_not_ready
from upgrade_scenario import IS_PAUSED, IS_UPGRADED
from workload import PARTITIONS, TIMEOUT, Workload

pytestmark = [pytest.mark.slow, pytest.mark.alone]

SHORT_OUTAGE = 5  # seconds
DAY = 86400
# Records, transactional IDs and offsets are kept for seven days, and a producer's state for a day after its records.
IDLE_DAYS = 10
EXPIRY_TASKS = "retention", "compaction", "expired_producers", "expired_groups", "expired_transactional_ids"
# The topics of Kafka Streams and the compacted ones have no retention time.
NOT_EXPIRED = """
    SELECT 'records of ' || topic FROM pgcursus.records WHERE topic !~ 'kafka-streams|prices'
     UNION SELECT 'deleted keys of ' || topic FROM pgcursus.records WHERE topic ~ 'prices' GROUP BY topic, key HAVING count(*) > 1
     UNION SELECT 'the transactional ID ' || transactional_id FROM pgcursus_internal.producers WHERE NOT expired"""


@pytest.fixture(scope="module")
def postgres(make_shared_cluster):
    return make_shared_cluster(movable_clock=True)


@pytest.fixture(scope="module")
def dsn(postgres):
    return postgres.create_database()


@pytest.fixture(scope="module")
def brokers_clock(scratch):
    return harness.MovableClock(scratch / "brokers.clock")


@pytest.fixture(scope="module")
def installation(scratch, dsn, brokers_clock):
    """Each host has a role of its own, so that one alone can lose PostgreSQL."""
    roles = [f"host{number}" for number in range(HOSTS)]
    sql(dsn, "".join(f"CREATE ROLE {role} LOGIN SUPERUSER;" for role in roles))
    with Installation(scratch, [dsn_with(dsn, user=role) for role in roles], brokers_clock.environment) as installation:
        for host in installation.hosts[:2]:
            installation.start_broker(host)
        yield installation


@pytest.fixture(scope="module")
def workload(scratch, installation, dsn):
    with Workload(scratch, installation, dsn) as workload:
        workload.start()
        yield workload


@contextlib.contextmanager
def stopped(postgres):
    postgres.stop()
    try:
        yield
    finally:
        postgres.start()


@contextlib.contextmanager
def cut_off(host, dsn):
    role = host.dsn.rpartition("user=")[2]
    sql(dsn, f"ALTER ROLE {role} NOLOGIN")
    try:
        sql(dsn, f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{role}'")
        yield
    finally:
        sql(dsn, f"ALTER ROLE {role} LOGIN")
    harness.wait_for_database(host.broker)


def restart_brokers(installation, workload):
    for host in installation.used_hosts():
        installation.stop_broker(host)
        workload.wait_for_sends()
        installation.start_broker(host)
        workload.wait_for_progress()


def test_an_old_and_a_broken_worker(workload):
    """An old or a broken Python worker

    They also run during all other events, as do the aborts of the CRS2 loop.
    """
    for _ in range(3):
        workload.wait_for_progress()
    workload.check()


def test_new_tls_certificates(installation, workload):
    """New TLS certificates

    The later events make the applications connect with them.
    """

    def served_certificates():
        return {ssl.get_server_certificate(("127.0.0.1", host.direct_port)) for host in installation.used_hosts()}

    installation.rotate_certificate()
    wait_until(lambda: served_certificates() == {installation.certificate.read_text()}, what="the new certificate")
    workload.check()


def test_pg_dump(workload, dsn):
    """`pg_dump`"""
    with subprocess.Popen(["pg_dump", dsn], stdout=subprocess.PIPE) as dump:
        assert dump.stdout.read(1)  # it has its locks and its snapshot, and keeps them while the pipe is full
        workload.wait_for_progress()
        dump.stdout.read()
    assert dump.returncode == 0
    workload.check()


def test_another_topic_is_deleted(workload, dsn):
    """Another topic is deleted"""
    sql(dsn, "SELECT pgcursus.create_topic('other', 4)")
    sql(dsn, "SELECT count(pgcursus.publish_now('other', n, 'payload')) FROM generate_series(1, 100) n")
    workload.wait_for_progress()
    sql(dsn, "SELECT pgcursus.drop_topic('other')")
    wait_until(lambda: not sql(dsn, "TABLE pgcursus_internal.removed_logs"), what="the removal of its records")
    workload.check()


def test_a_rolling_restart(installation, workload):
    """A rolling restart of the brokers"""
    restart_brokers(installation, workload)
    workload.check()


def test_scaling_up_and_down(installation, workload):
    """Brokers are added and removed"""
    original_hosts = installation.used_hosts()  # which have the clients of HAProxy
    for host in installation.spare_hosts():
        installation.start_broker(host)
    for host in original_hosts:
        workload.wait_for_progress()
        installation.stop_broker(host)
    workload.check()


def test_one_broker_loses_postgresql_briefly(installation, workload, dsn):
    """One broker loses PostgreSQL for 5 s"""
    for host in installation.used_hosts():
        with cut_off(host, dsn):
            time.sleep(SHORT_OUTAGE)
            workload.wait_for_sends()
        workload.wait_for_progress()
    workload.check()


def test_one_broker_loses_postgresql_until_its_clients_have_left(installation, workload, dsn):
    """One broker loses PostgreSQL for longer"""
    with workload.excusing_rebootstraps("haproxy"):  # which closes the connections without notice
        for host in installation.used_hosts():
            with cut_off(host, dsn):
                wait_until_not_ready(host.broker)
                workload.wait_for_progress()
            workload.wait_for_progress()
    workload.check()


def test_postgresql_restarts(postgres, workload):
    """PostgreSQL restarts within 10 s"""
    with stopped(postgres):
        time.sleep(SHORT_OUTAGE)
        workload.wait_for_sends()
    workload.check()


def test_postgresql_is_down_until_no_broker_is_ready(postgres, installation, workload):
    """PostgreSQL is down for 15 s"""
    with stopped(postgres):
        wait_until_not_ready(*installation.brokers())
        time.sleep(SHORT_OUTAGE)
        workload.wait_for_sends()
    workload.check()


def test_an_upgrade_with_a_migration(scratch, installation, workload, dsn):
    """An upgrade with a migration

    The steps are those of docs/operations/upgrades.md#upgrading-brokers.
    """
    old_hosts, new_hosts = installation.used_hosts(), installation.spare_hosts()
    installation.program = later_release.build_later_release(scratch)
    with SqlSession(dsn) as session:
        session.run(f"SELECT pg_advisory_lock({later_release.PAUSE_LOCK})")
        for old, new in zip(old_hosts, new_hosts):
            old.direct_port, new.direct_port = new.direct_port, old.direct_port  # both brokers use it for now
            installation.start_broker(new, replace_brokers=True, wait=False)
        wait_until(lambda: session.run(IS_PAUSED), what="the middle of the migration")
        workload.wait_for_sends()
    for host in new_hosts:
        host.broker.wait_ready()
    assert sql(dsn, IS_UPGRADED)
    for host in old_hosts:
        wait_until_not_ready(host.broker)
        installation.stop_broker(host)
    workload.check()


def test_partitions_are_added(installation, workload, dsn):
    """Partitions are added

    Producers and classic groups notice them when they next refresh their metadata, which takes up to five minutes, also
    with Apache Kafka. A restart of the brokers makes them do it at once. librdkafka's consumer needs a rebalance instead.
    """
    # The CRS2 loop needs its output partition first.
    names = "copies", "orders", "clicks", "payments"
    topics = ["sales", *(f"{route}-{name}" for name in names for route in installation.routes)]
    for topic in topics:
        sql(dsn, f"SELECT pgcursus.alter_topic('{topic}', partitions => {PARTITIONS + 1})")
    sql(dsn, "SELECT pgcursus.create_topic('empty', 1)")
    for route, address in installation.routes.items():
        tls = "-X", "security.protocol=SSL", "-X", f"ssl.ca.location={installation.authority.certificate}"
        # The first host has no broker. Without -E, kcat exits if it tries that one before it has registered the others.
        visitor = "kcat", "-E", "-b", address, *tls, "-e", "-G", f"{route}-librdkafka-consumer", "empty"
        subprocess.run(visitor, check=True, timeout=TIMEOUT)
    restart_brokers(installation, workload)
    workload.wait_for_partition(topics, PARTITIONS)
    workload.check(is_rebalance_expected=True)


def delete_newest_keys(dsn, topic):
    """Compaction then removes the producer's newest record of each partition, and keeps its older ones."""
    sql(
        dsn,
        f"""SELECT pgcursus.publish_now(topic, key, NULL::text, partition => partition)
              FROM (SELECT DISTINCT ON (partition) * FROM pgcursus.records
                     WHERE topic = '{topic}' ORDER BY partition, "offset" DESC) AS newest""",
    )


def let_a_day_pass(postgres, brokers_clock, installation, dsn):
    """Returns when housekeeping has done that day's work."""

    def steps():
        series = [f'pgcursus_housekeeping_steps_total{{task="{task}"}}' for task in EXPIRY_TASKS]
        return [sum(metric_of(broker, name) or 0 for broker in installation.brokers()) for name in series]

    def has_finished():
        counts.append(steps())
        return counts[-1] == counts[-2] and all(now > before for before, now in zip(counts[0], counts[-1]))

    counts = [steps()]
    # The members would have sent heartbeats all day. Without them, the jump would end every session.
    sql(dsn, f"UPDATE pgcursus_internal.group_members SET last_heartbeat = now() + interval '{DAY} s'")
    postgres.clock.advance(DAY)
    brokers_clock.advance(DAY)
    wait_until(has_finished, every=0.5, what="housekeeping")


def test_a_week_without_traffic(postgres, brokers_clock, installation, workload, dsn):
    """Over a week without traffic

    The clocks of PostgreSQL and the brokers move, but not those of the applications.
    """
    with workload.without_traffic():
        for route in installation.routes:
            delete_newest_keys(dsn, f"{route}-prices")
        for _ in range(IDLE_DAYS):
            let_a_day_pass(postgres, brokers_clock, installation, dsn)
        not_expired = sql(dsn, NOT_EXPIRED)
    workload.wait_for_progress()
    workload.check()
    assert not not_expired, "housekeeping has left these, so the event was incomplete"


def test_the_final_results_are_exact(workload):
    workload.check_final_results()


def test_the_guide_has_a_row_for_each_event():
    guide = (harness.ROOT / "docs/operations/high-availability.md").read_text()
    table = guide.split("## What applications see")[1].split("\n## ")[0]
    modules = [ast.parse(path.read_text()) for path in pathlib.Path(__file__).parent.glob("test_*.py")]
    tests = [node for module in modules for node in module.body if getattr(node, "name", "").startswith("test_")]
    events = [text.splitlines()[0] for text in map(ast.get_docstring, tests) if text]
    assert sorted(re.findall(r"(?m)^\| (.+?) \|", table)[1:]) == sorted(events)
