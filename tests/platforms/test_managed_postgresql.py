"""Managed services in docs/operations/installing.md, on imitations of Amazon Aurora and Neon, not the real services.

Each is a PostgreSQL 17 that accepts the database's owner only with TLS and a password. The owner is not a superuser.
"""

import contextlib
import json
import re
import shlex
import shutil

import pytest

import cli_command
import harness
import server_functions
from api_client import Api
from certificates import CertificateAuthority
from deployment import Process, port_of_dsn
from harness import ROOT, sql, wait_until
from kafka_requests import Kafka

pytestmark = pytest.mark.platform

GUIDE = (ROOT / "docs/operations/installing.md").read_text()
NOT_ENOUGH_REPLICAS = 19
ACCESS = "local all all trust\nhost all,replication postgres all trust\nhostssl shop shop all scram-sha-256\n"
ROLES = """
CREATE ROLE provider_admin;
GRANT {} TO provider_admin WITH ADMIN OPTION;
CREATE ROLE shop LOGIN CREATEROLE CREATEDB PASSWORD 'secret' IN ROLE provider_admin;
CREATE DATABASE shop OWNER shop;
"""
TOPICS = """
SELECT pgcursus.create_topic(t, 1, '{"retention.ms": -1}') FROM unnest('{orders,logs}'::text[]) t;
SELECT pgcursus.create_topic('profiles', 1, '{"cleanup.policy": "compact", "segment.ms": 1000, "min.cleanable.dirty.ratio": 0.1}');
"""
# 25 MB, of which more must move than housekeeping may borrow.
RECORDS = """
SELECT count(pgcursus.publish_now('profiles', 'k', n::text)) FROM generate_series(1, 100) n;
SELECT count(pgcursus.publish_now(CASE WHEN n % 5 < 2 THEN 'orders' ELSE 'logs' END, payload => p))
  FROM (SELECT string_agg(sha512(int4send(i)), '') FROM generate_series(1, 1024) i) AS r (p), generate_series(1, 400) n;
"""


def printed(start, section="Run on RDS, Cloud SQL or another managed PostgreSQL"):
    """The guide's first command after that heading that begins with `start`."""
    return re.search(rf"(?ms)^#+ {section}$.*?^ {{4,}}({start}[^\n]*)", GUIDE).group(1)


class Service:
    """`admin` is the provider's connection string, and `dsn` the customer's, as the guide prints it."""

    def __init__(self, cluster, start_broker, grantable):
        self.admin, self.start = harness.dsn_with(cluster.dsn, dbname="shop"), start_broker
        _, option, self.dsn = shlex.split(printed("pgcursusd "))
        assert option == "--database"
        sql(cluster.dsn, ROLES.format(grantable))
        self.grantable = grantable.split(", ")

    def start_broker(self, **settings):
        return self.start(self.dsn, **settings)


@pytest.fixture(scope="module")
def programs():
    return harness.conda_programs("postgresql=17.10")


@pytest.fixture
def make_service(programs, monkeypatch, make_cluster, start_broker, tmp_path):
    """make_service(grantable, setting=value, ...). The customer may grant the roles in `grantable`."""

    def make(grantable, **settings):
        monkeypatch.setenv("PGCURSUS_POSTGRES_BIN", str(programs))
        cluster = make_cluster(is_new=True, max_connections=60, statement_timeout="2min", **settings)
        (cluster.directory / "data/pg_hba.conf").write_text(ACCESS)
        authority = CertificateAuthority(tmp_path)
        cluster.enable_tls(*authority.issue("server", alternative="DNS:db.example.com"))
        shutil.copy(authority.certificate, tmp_path / "provider-ca.pem")
        monkeypatch.chdir(tmp_path)
        for name, value in dict(PGHOSTADDR="127.0.0.1", PGPORT=port_of_dsn(cluster.dsn), PGPASSWORD="secret").items():
            monkeypatch.setenv(name, str(value))
        return Service(cluster, start_broker, grantable)

    return make


@pytest.fixture
def aurora(make_service):
    service = make_service("pg_read_all_stats, pg_monitor, pg_signal_backend", fsync="on")
    positions = "pg_current_wal_lsn", "pg_current_wal_flush_lsn", "pg_current_wal_insert_lsn"
    for name in *positions, "pg_walfile_name", "pg_control_checkpoint":
        server_functions.make_fail(service.admin, name, server_functions.WAL_LEVEL)
    return service


@pytest.fixture
def neon(make_service, programs, tmp_path):
    service = make_service("pg_monitor, pg_signal_backend", fsync="off")
    (tmp_path / "wal").mkdir()
    source = harness.dsn_with(service.admin, application_name="walproposer")
    with Process([programs / "pg_receivewal", "--synchronous", "-D", "wal", "-d", source], "walproposer.log"):
        sql(service.admin, "ALTER SYSTEM SET synchronous_standby_names = walproposer; SELECT pg_reload_conf()")
        query = "SELECT state, sync_state FROM pg_stat_replication"
        wait_until(lambda: sql(service.admin, query) == [["streaming", "sync"]], what="walproposer")
        yield service


def doctor(broker):
    """The findings by the name of their check, once there is a housekeeping leader."""

    def findings():
        lines = cli_command.run(broker, "doctor", "--json")[1].splitlines()
        found = {finding["check"]: finding for finding in map(json.loads, lines)}
        return "no_housekeeping" not in found and found

    return wait_until(findings, every=0.2, what="a report")


def problems(broker):
    return {check for check, finding in doctor(broker).items() if finding["severity"] != "notice"}


def statement_in(advice):
    found = re.search(r"\b(ALTER|GRANT|SELECT|VACUUM) .*;", advice)
    return found and found.group()


def produce(broker, topic, minimum):
    """The error code for a record with acks=all, on a new topic with three replicas and this min.insync.replicas."""
    sql(broker.dsn, f"""SELECT pgcursus.create_topic('{topic}', 1, '{{"min.insync.replicas": {minimum}}}')""")
    with contextlib.closing(Kafka(broker.listen)) as client:
        return client.produce(topic, "v")[0]


@pytest.fixture(params=["aurora", "neon"])
def service(request):
    return request.getfixturevalue(request.param)


def test_records_and_reports_work(service):
    broker = service.start_broker(storage_copies=2)
    assert produce(broker, "t", 2) == 0
    sql(service.dsn, "SELECT pgcursus.publish('t', 'k', 'w')")
    with contextlib.closing(Kafka(broker.listen)) as client:
        wait_until(lambda: len(client.read("t")) == 2, what="the record of publish()")
        topics = [{"topic_name": "__cluster_metadata", "partitions": [{"partition_index": 0}]}]
        assert client.call("describe_quorum", 0, topics=topics)["topics"][0]["partitions"][0]["error_code"] == 0
    # A slot makes the reports compare WAL positions.
    sql(service.admin, "SELECT pg_create_physical_replication_slot('backup', true)")
    assert "incomplete" not in doctor(broker)
    assert cli_command.run(broker, "cluster")[0] == 0
    assert Api(broker).get("/blockers")["leader"]
    assert broker.metric("pgcursus_database_bytes") > 0


def test_storage_goes_through_its_whole_life_cycle(service):
    """Rotation, compaction, an erasure in place, a move into its pages, and truncation."""

    def value(query):
        return sql(service.admin, f"SET search_path = pgcursus, pgcursus_internal; {query}")[0][0]

    def file_megabytes():
        return int(value("SELECT sum(storage_table_size(table_number))::bigint >> 20 FROM storage_tables"))

    sql(service.admin, "ALTER SYSTEM SET autovacuum_naptime = 1; SELECT pg_reload_conf()")
    intervals = "removal_check_interval_ms", "log_retention_check_interval_ms", "log_compaction_check_interval_ms"
    broker = service.start(service.dsn, storage_table_bytes=16 << 20, **dict.fromkeys(intervals, 100))
    sql(service.dsn, TOPICS)
    for tables in 1, 2:
        sql(service.dsn, RECORDS)
        closed = "SELECT count(*) FROM storage_tables WHERE state = 'closed'"
        wait_until(lambda: value(closed) == str(tables), what="a rotation")
    before = file_megabytes()
    sql(service.dsn, "SELECT pgcursus.drop_topic('logs')")
    wait_until(lambda: file_megabytes() < before * 0.7, every=0.2, what="the space of the topic")
    wait_until(lambda: int(value("SELECT count(*) FROM records WHERE topic = 'profiles'")) <= 101, what="compaction")
    assert value("SELECT count(*) FROM records WHERE topic = 'orders'") == "320"
    assert value("SELECT count(*) FROM invariant_violations()") == "0"
    assert "a housekeeping step failed" not in broker.log_text()


def test_the_owner_can_apply_every_fix_that_is_printed_or_logged(service):
    service.start_broker().stop()
    sql(
        service.admin,
        "ALTER DATABASE shop SET track_activities = off; ALTER DATABASE shop SET synchronous_commit = off",
    )
    sql(service.admin, "ALTER ROLE shop CONNECTION LIMIT 19")
    sql(service.dsn, f"REVOKE {service.grantable[0]} FROM pgcursus_owner")
    broker = service.start_broker()
    findings = doctor(broker)
    assert findings.keys() >= {"track_activities", "connection_limit"}
    assert "Set max_wal_size to 8GB in the configuration" in findings["max_wal_size"]["advice"]
    hints = {event["hint"] for event in broker.events() if "hint" in event}
    assert findings["synchronous_commit"]["advice"] in hints
    for statement in filter(None, map(statement_in, hints | {finding["advice"] for finding in findings.values()})):
        sql(service.dsn, statement)
    fixed = {check for check, finding in findings.items() if statement_in(finding["advice"])}
    assert fixed == {
        "monitoring_privilege",
        "synchronous_commit",
        "backend_flush_after",
        "idle_in_transaction_session_timeout",
    }
    broker.stop()
    assert not doctor(service.start_broker()).keys() & fixed


def test_aurora_costs_one_finding_which_can_be_waived(aurora):
    broker = aurora.start_broker()
    assert problems(broker) == {"timeline_unknown"}
    assert server_functions.WAL_LEVEL in doctor(broker)["timeline_unknown"]["message"]
    assert "a former primary is not recognized" in broker.log_text()
    assert cli_command.run(broker, "doctor")[0] == 1
    assert cli_command.run(broker, *printed("pgcursus doctor", "Amazon Aurora").split()[1:])[0] == 0


def test_neon_costs_one_finding_which_can_be_waived(neon):
    broker = neon.start_broker()
    assert problems(broker) == {"fsync"}
    assert cli_command.run(broker, "doctor")[0] == 1
    assert cli_command.run(broker, *printed("pgcursus doctor", "Neon").split()[1:])[0] == 0


def test_walproposer_counts_as_one_standby_through_pg_monitor(neon):
    broker = neon.start_broker()
    assert [produce(broker, f"t{minimum}", minimum) for minimum in (2, 3)] == [0, NOT_ENOUGH_REPLICAS]
    assert sql(neon.admin, "SELECT pg_has_role('pgcursus_broker', 'pg_read_all_stats', 'USAGE')") == [["f"]]
    # It confirms no replay, which is not a lag.
    wait_until(
        lambda: sql(neon.admin, "SELECT replay_lag > '0' FROM pg_stat_replication") == [["t"]], what="replay_lag"
    )
    assert sql(neon.admin, "SELECT standby_delay_seconds FROM pgcursus_internal.postgresql_stats()") == [["0"]]
    sql(neon.dsn, "REVOKE pg_monitor FROM pgcursus_owner")
    assert produce(broker, "before", 2) == NOT_ENOUGH_REPLICAS
    sql(neon.dsn, printed("GRANT"))
    assert produce(broker, "after", 2) == 0


def test_pg_monitor_is_not_granted_if_pg_read_all_stats_can_be(aurora):
    aurora.start_broker()
    query = "SELECT pg_has_role('pgcursus_owner', r, 'USAGE') FROM unnest('{pg_read_all_stats,pg_monitor}'::name[]) r"
    assert sql(aurora.admin, query) == [["t"], ["f"]]


def test_no_grant_is_proposed_to_an_owner_who_may_grant_neither_role(make_service):
    broker = make_service("pg_signal_backend").start_broker()
    assert "lacks pg_read_all_stats" in broker.log_text() and "GRANT" not in broker.log_text()
    assert doctor(broker)["monitoring_privilege"]["advice"].startswith("Ask an administrator")


def test_the_owner_can_create_the_guides_publication(make_service):
    service = make_service("pg_monitor", wal_level="logical")
    sql(service.dsn, f"CREATE TABLE orders (); CREATE TABLE customers (); {printed('CREATE PUBLICATION')}")
