"""`pgcursus doctor` against real faults. tests/unit/http/test_warnings.c provokes each check that needs no SQL."""

import json
import re
import tempfile
import threading

import pytest

import cli_command
from certificates import CertificateAuthority
from credentials import set_user
from deployment import Standby, make_synchronous
from fleet import Fleet
from harness import CLI, ROOT, SqlSession, dsn_with, free_port, sql, wait_until

GOOD_SETTINGS = dict(
    fsync="on",
    shared_buffers="160MB",
    max_wal_size="4GB",
    backend_flush_after="2MB",
    idle_in_transaction_session_timeout="1h",
)
# The installed release may have the bug that the first check reports, and the test databases share their roles.
UNAVOIDABLE = {"postgresql_version", "shared_roles"}


def doctor(broker, *options):
    """Returns the findings by the name of their check."""
    status, output, errors = cli_command.run(broker, "doctor", "--json", *options)
    findings = [json.loads(line) for line in output.splitlines()]
    assert "checked broker" in errors, errors
    assert status == any(finding["severity"] != "notice" for finding in findings)
    return {finding["check"]: finding for finding in findings}


def find(broker, check, severity, *options):
    finding = wait_until(lambda: doctor(broker, *options).get(check), every=0.5, what=check)
    assert finding["severity"] == severity
    return finding


def wait_until_resolved(broker, *checks):
    wait_until(lambda: not doctor(broker).keys() & {*checks, "incomplete"}, every=0.5, what=f"the end of {checks}")


def follow(dsn, finding):
    """Runs the SQL statements in a finding's advice."""
    sql(dsn, re.search(r"(ALTER|GRANT|SELECT|VACUUM) .*;", finding["advice"]).group())


def configure(dsn, **settings):
    changes = "".join(f"ALTER SYSTEM SET {name} = '{value}';" for name, value in settings.items())
    sql(dsn, changes + "SELECT pg_reload_conf()")


@pytest.fixture(scope="module")
def server(make_shared_cluster):
    """A well-configured PostgreSQL. Tests that change it restore it."""
    cluster = make_shared_cluster()
    configure(cluster.dsn, **GOOD_SETTINGS)
    cluster.stop()
    cluster.start()
    return cluster


@pytest.fixture(scope="module")
def patient(server, scratch):
    fleet = Fleet(scratch)
    yield fleet.start(server.create_database(), max_storage_bytes=1 << 40)
    fleet.stop()


@pytest.mark.slow
def test_a_healthy_installation_has_only_the_notices_of_a_single_machine(patient):
    wait_until(lambda: doctor(patient).keys() - UNAVOIDABLE == {"single_broker", "no_synchronous_standby"}, every=0.5)
    status, _, errors = cli_command.run(patient, "doctor", "--fail-on", "error")
    assert status == 0 and "errors: 0" in errors
    assert cli_command.run(patient, "doctor", "--fail-on", "notice")[0] == 1


def test_findings_are_printed_with_their_advice(broker):
    find(broker, "fsync", "error")
    status, output, _ = cli_command.run(broker, "doctor", "--fail-on", "error")
    assert status == 1
    assert re.search(r"^notice +single_broker\n +There is only one broker.*\n +Fix: Start a second", output, re.M)
    status, _, errors = cli_command.run(broker, "doctor", "--fail-on", "fatal")
    assert status == 2 and "expected error, warning or notice" in errors
    assert cli_command.run(broker, "doctor", "-b", f"127.0.0.1:{free_port()}")[0] == 2


def test_an_ignored_finding_is_mentioned_but_does_not_affect_the_exit_status(broker):
    options = "doctor", "--fail-on", "error", "--ignore", "disk_full", "--ignore"
    assert cli_command.run(broker, *options, "single_broker")[0] == 1
    status, output, errors = cli_command.run(broker, *options, "fsync")
    assert status == 0 and "fsync" not in output and "single_broker" in output
    assert "ignored error: fsync" in errors and "errors: 0" in errors and "disk_full" not in errors
    status, output, errors = cli_command.run(broker, *options, "fsnyc")
    assert (status, output) == (2, "") and 'invalid value "fsnyc" for --ignore' in errors


@pytest.mark.slow
def test_bad_settings_are_reported_by_severity_and_the_advice_fixes_them(patient):
    bad = {
        "fsync": ("off", "error"),
        "full_page_writes": ("off", "error"),
        "synchronous_commit": ("off", "warning"),
        "autovacuum": ("off", "warning"),
        "track_counts": ("off", "warning"),
        "max_wal_size": ("1GB", "notice"),
        "backend_flush_after": ("0", "notice"),
        "idle_in_transaction_session_timeout": ("0", "notice"),
    }
    configure(patient.dsn, **{name: value for name, (value, _) in bad.items()})
    findings = wait_until(lambda: (found := doctor(patient)).keys() >= bad.keys() and found, every=0.5)
    severities = [finding["severity"] for finding in findings.values()]
    assert severities == sorted(severities, key=["error", "warning", "notice"].index)
    for name, (value, severity) in bad.items():
        assert findings[name]["severity"] == severity and f"{name} is {value}:" in findings[name]["message"]
        follow(patient.dsn, findings[name])
    assert "8GB of disk space free" in findings["max_wal_size"]["advice"]
    wait_until_resolved(patient, *bad)


@pytest.mark.slow
def test_a_setting_that_needs_a_restart(patient, broker):
    assert "then restart PostgreSQL" in find(broker, "shared_buffers", "notice")["advice"]
    configure(patient.dsn, shared_buffers="200MB")
    assert "shared_buffers" in find(patient, "pending_restart", "notice")["message"]
    configure(patient.dsn, shared_buffers=GOOD_SETTINGS["shared_buffers"])


@pytest.mark.parametrize("version, advice", [(150015, "15.16"), (150016, None), (170007, "17.8"), (190000, None)])
def test_releases_with_a_known_bug(shared, version, advice):
    query = (
        f"SELECT advice FROM pgcursus_internal.check_server_settings({version}) WHERE \"check\" = 'postgresql_version'"
    )
    assert sql(shared.dsn, query) == ([[f"Update it to {advice} or later."]] if advice else [])


@pytest.mark.slow
def test_the_limits_and_settings_of_the_brokers_role(patient, start_broker):
    sql(
        patient.dsn,
        "CREATE ROLE limited LOGIN CONNECTION LIMIT 30 IN ROLE pgcursus_broker;"
        "ALTER ROLE limited SET track_activities = off",
    )
    limited = start_broker(
        dsn_with(patient.dsn, user="limited"), max_storage_bytes=1 << 40, max_database_connections=20
    )
    assert "track_activities to on for role limited" in find(limited, "track_activities", "warning")["advice"]
    finding = find(limited, "connection_limit", "warning")
    assert finding["message"] == "The role limited allows 30 connections, but the brokers may open 40."
    sql(patient.dsn, "ALTER ROLE limited CONNECTION LIMIT -1")
    wait_until_resolved(limited, "connection_limit", "single_broker")


@pytest.mark.slow
def test_a_missing_monitoring_privilege(patient):
    sql(patient.dsn, "REVOKE pg_read_all_stats FROM pgcursus_owner")
    follow(patient.dsn, find(patient, "monitoring_privilege", "warning"))
    wait_until_resolved(patient, "monitoring_privilege")


@pytest.mark.slow
def test_an_abandoned_replication_slot(patient):
    sql(patient.dsn, "SELECT pg_create_physical_replication_slot('abandoned', true)")
    sql(patient.dsn, "SELECT pg_logical_emit_message(false, 'test', 'x'), pg_switch_wal();" * 6)
    find(patient, "max_slot_wal_keep_size", "notice")
    follow(patient.dsn, find(patient, "inactive_slot", "warning"))
    wait_until_resolved(patient, "inactive_slot", "max_slot_wal_keep_size")


@pytest.mark.slow
def test_a_bloated_table(patient):
    sql(
        patient.dsn,
        "CREATE TABLE pgcursus_internal.bloated WITH (autovacuum_enabled = off) AS SELECT generate_series(1, 60000);"
        "DELETE FROM pgcursus_internal.bloated",
    )
    assert "VACUUM pgcursus_internal.bloated;" in find(patient, "table_bloat", "notice")["advice"]
    sql(patient.dsn, "DROP TABLE pgcursus_internal.bloated")


@pytest.mark.slow
def test_a_locked_partition(patient):
    publish = "SELECT pgcursus.publish_now('locked', 'k', 'v')"
    sql(patient.dsn, "SELECT pgcursus.create_topic('locked', 1)")
    waiter = threading.Thread(target=sql, args=(patient.dsn, publish))
    with SqlSession(dsn_with(patient.dsn, application_name="importer")) as holder:
        holder.run(f"BEGIN; {publish}")
        waiter.start()
        finding = find(patient, "partition_locked", "warning")
        assert "importer) has locked partition 0 of topic locked" in finding["message"]
        follow(patient.dsn, finding)
        waiter.join()


@pytest.mark.slow
def test_a_failed_connector(patient):
    sql(
        patient.dsn,
        """SELECT pgcursus.create_topic('sunk', 1); SELECT pgcursus.publish_now('sunk', 'k', 'v');
           CREATE FUNCTION fail(records pgcursus.log_record[]) RETURNS void LANGUAGE plpgsql AS $$
             BEGIN RAISE 'out of order'; END $$;
           SELECT pgcursus.grant_connector_sink('fail');
           SELECT pgcursus.create_connector('sink', '{"connector.class": "pgcursus.FunctionSink", "topics": "sunk",
                                                      "function": "fail", "retry.backoff.ms": "10"}')""",
    )
    assert "out of order" in find(patient, "connector_failed", "warning")["message"]
    sql(
        patient.dsn,
        """CREATE OR REPLACE FUNCTION fail(records pgcursus.log_record[]) RETURNS void LANGUAGE plpgsql
               AS $$ BEGIN RAISE lock_not_available USING MESSAGE = 'still locked'; END $$;
           SELECT pgcursus.restart_connector('sink')""",
    )
    assert "still locked" in find(patient, "connector_retrying", "warning")["message"]
    sql(patient.dsn, "SELECT pgcursus.drop_connector('sink')")


def test_a_hidden_job_is_found_on_request_and_repaired_by_after_restore(start_broker, database):
    broker = start_broker(database)
    take = "SELECT receipt FROM pgcursus.take('q', 'jobs')"
    sql(database, "SELECT pgcursus.create_topic('jobs', 1); SELECT pgcursus.publish_now('jobs', 'k', 'job')")
    [[receipt]] = sql(database, take)
    sql(database, f"SELECT pgcursus.retry('{receipt}', interval '0')")
    assert "invariant_violated" not in doctor(broker, "--invariants")
    sql(database, "DELETE FROM pgcursus_internal.queue_changes")
    assert sql(database, take) == [] and "invariant_violated" not in doctor(broker)
    assert 'queue "q" in partition 0' in find(broker, "invariant_violated", "error", "--invariants")["message"]
    sql(database, "SELECT pgcursus.after_restore()")
    assert "invariant_violated" not in doctor(broker, "--invariants") and len(sql(database, take)) == 1


@pytest.mark.slow
@pytest.mark.parametrize("function", ["check_installation", "postgresql_stats"])
def test_checks_that_fail_are_an_error(patient, function):
    sql(patient.dsn, f"ALTER FUNCTION pgcursus_internal.{function} RENAME TO hidden")
    try:
        find(patient, "incomplete", "error")
    finally:
        sql(patient.dsn, f"ALTER FUNCTION pgcursus_internal.hidden RENAME TO {function}")


@pytest.mark.slow
def test_a_snapshot_and_a_queue_that_block_retention(start_broker, database):
    intervals = dict(log_retention_check_interval_ms=50, removal_check_interval_ms=50)
    broker = start_broker(database, log_segment_roll_ms=100, storage_table_bytes=1 << 20, **intervals)
    for topic in "jobs", "bulk":
        sql(database, f"""SELECT pgcursus.create_topic('{topic}', 1, '{{"retention_ms": 200}}')""")
    sql(database, "SELECT pgcursus.configure_queue('idle', topic => 'jobs'); SELECT pgcursus.publish('jobs', 'k', 'v')")
    assert (
        "queue idle have held back the retention of topic jobs"
        in find(broker, "queue_holds_retention", "notice")["message"]
    )
    sql(database, "UPDATE pgcursus_internal.queue_holds SET held_since = now() - interval '2 hours'")
    assert "delete idle" not in str(find(broker, "queue_holds_retention", "warning")), "a name may be shell syntax"

    def truncation_is_blocked():
        return sql(
            database,
            """SELECT pgcursus.publish_now('bulk', 'k', string_agg(md5(random()::text), ''))
                 FROM generate_series(1, 10000) \\g /dev/null
               UPDATE pgcursus_internal.storage_tables SET kept_since = now() - interval '1 hour'
                WHERE kept_since IS NOT NULL RETURNING table_number""",
        )

    with SqlSession(dsn_with(database, application_name="report")) as report:
        report.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
        wait_until(truncation_is_blocked, every=0.3)
        assert "report)" in find(broker, "retention_blocked", "warning")["message"]
    wait_until_resolved(broker, "retention_blocked")


@pytest.mark.slow
def test_no_housekeeping_no_headroom_and_a_wrong_address(start_broker, database):
    address = f"127.0.0.1:{free_port()}"
    with SqlSession(database) as impostor:
        impostor.run("SELECT pg_advisory_lock(1885823843, 2)")  # broker/cluster/housekeeping.c
        broker = start_broker(database, advertise=address, max_database_connections=350)
        find(broker, "no_housekeeping", "warning")
    assert "350 of PostgreSQL's 397" in find(broker, "connection_headroom", "warning")["message"]
    assert f"advertises {address}" in find(broker, "advertised_address", "error")["message"]


@pytest.mark.slow
def test_certificates_and_permissions(start_broker, database, tmp_path):
    authority = CertificateAuthority(tmp_path)
    certificate, key = authority.issue("broker", days=3, alternative="IP:127.0.0.1")
    start_broker(database).stop()
    set_user(database, "boss", "admin", "secret")
    set_user(database, "reader", "topic.read", "secret")
    tls = dict(use_tls=True, tls_cert_path=certificate, tls_key_path=key)
    broker = start_broker(database, enable_sasl=True, advertised_client_host="localhost", **tls)
    options = ["--tls-ca", authority.certificate, "--password", "secret", "--user"]
    assert "expires in 3 days" in find(broker, "certificate_expiring", "warning", *options, "boss")["message"]
    assert "certificate" in find(broker, "advertised_address", "error", *options, "boss")["message"]
    status, output, errors = cli_command.run(broker, "doctor", *options, "reader")
    assert (status, output) == (1, "") and "admin" in errors


@pytest.mark.slow
def test_a_missing_standby_and_a_database_outage(make_cluster, start_broker, scratch):
    primary = make_cluster()
    broker = start_broker(primary.dsn)
    standby = Standby(tempfile.mkdtemp(prefix="standby-", dir=scratch), primary)
    try:
        make_synchronous(primary, standby)
        wait_until_resolved(broker, "no_synchronous_standby", "too_few_standbys")
    finally:
        standby.crash()
    assert "requires 1" in find(broker, "too_few_standbys", "error")["message"]
    primary.crash()
    find(broker, "postgresql_unavailable", "error")
    broker.kill()


def test_every_check_is_documented_and_provoked_by_a_test():
    checks = re.findall(r'"(\w+)"', (CLI.parent / "gen/check_names.c").read_text())
    page = (ROOT / "docs/reference/checks.md").read_text()
    documented = re.findall(r"(?m)^\| `(\w+)` \|", page)
    files = "unit/http/test_warnings.c e2e/cli/test_doctor.py e2e/operations/test_missing_functions.py".split()
    files += "e2e/security/test_listeners.py e2e/security/test_lock_holders.py e2e/storage/test_tiering_operations.py".split()
    files += [
        "e2e/operations/test_old_snapshots.py",
        "e2e/operations/test_shrinking_tables.py",
        "sql/retention/kept_records.sql",
    ]
    files += ["e2e/storage/test_compaction_backlog.py", "e2e/storage/test_life_cycle.py"]
    files += ["e2e/operations/test_schema_script.py", "sql/storage/policy.sql"]
    files += ["e2e/storage/test_min_insync_replicas.py", "e2e/cli/test_effects.py", "sql/queue/owed_jobs.sql"]
    files += ["sql/outbox/table_soundness.sql"]
    tests = "".join((ROOT / "tests" / file).read_text() for file in files)
    assert sorted(documented) == checks
    assert [check for check in checks if check not in tests] == []
