"""Schema upgrades: from earlier releases, and to a later one.

Each earlier release is a dump in tests/vectors (see populated.py). later_release.py describes the later one.
"""

import os
import re
import signal
import socket
import subprocess
import threading

import pytest

import populated
from harness import (
    BROKER,
    ROOT,
    SANITIZER_REPORT,
    SLOWNESS,
    SqlSession,
    dsn_with,
    sql,
    status_of,
    wait_for_database,
    wait_until,
)
from later_release import PAUSE_LOCK, build_later_release
from proxy import Proxy

pytestmark = pytest.mark.slow

NO_SESSIONS = """RETURNS TABLE (pid int, incarnation text, activity text, application_name text, wait_event_type text)
                 LANGUAGE plpgsql AS 'BEGIN END'"""


@pytest.fixture(scope="module")
def later_release(scratch):
    return build_later_release(scratch)


def start(daemon, database, *options):
    return subprocess.Popen([daemon, "migrate", "--database", database, *options], stderr=subprocess.PIPE, text=True)


def migrate(daemon, database, *options):
    process = start(daemon, database, *options)
    output = process.communicate(timeout=15 * SLOWNESS)[1]
    assert not SANITIZER_REPORT.search(output), output[:4000]
    return process.returncode, output


@pytest.mark.parametrize("way", ["migrate", "script"])
def test_an_upgrade_is_refused_while_an_older_broker_runs(start_broker, database, later_release, way):
    broker = start_broker(database, broker_id="older")
    wait_until(lambda: sql(database, "SELECT pgcursus_internal.live_broker_keys() <> '{}'") == [["t"]])
    if way == "migrate":
        status, output = migrate(later_release, database)
        assert status != 0 and "brokers of an older version are running: older" in output
    else:
        script = subprocess.run(
            [later_release, "migrate", "--print"], check=True, capture_output=True, text=True
        ).stdout
        with pytest.raises(RuntimeError, match="brokers of an older version are running: older"):
            sql(database, script)
    sql(database, "UPDATE pgcursus_internal.schema_files SET checksum = 'old' WHERE name = 'grants.sql'")
    assert migrate(BROKER, database)[0] == 0, "a repair of the same version needs no stop"
    with broker.client() as client:
        client.call("CREATE", topic="t")


def test_an_upgrade_restores_the_functions_that_find_the_brokers(start_broker, database, later_release):
    broker = start_broker(database, broker_id="older")
    names = "live_broker_keys", "broker_sessions", "register_broker"
    sql(database, f"SET search_path = pgcursus_internal; DROP FUNCTION {', '.join(names)} CASCADE")
    status, output = migrate(later_release, database)
    assert status != 0 and re.search(r"older version are running: session \d+ \(pgcursus older\)", output), output
    broker.kill()
    status, output = migrate(later_release, database)
    assert status == 0, output
    assert len(sql(database, f"SELECT proname FROM pg_proc WHERE proname IN {names}")) == len(names)


def freeze_and_end_sessions(broker, condition):
    """Stops the broker's process, and ends those of its sessions in pg_stat_activity that meet the condition."""
    wait_until(lambda: sql(broker.dsn, "SELECT pgcursus_internal.live_broker_keys() <> '{}'") == [["t"]])
    # A session that is still connecting would be missed.
    wait_until(lambda: broker.metric("pgcursus_housekeeping_active") and broker.metric("pgcursus_outbox_active"))
    wait_for_database(broker)
    os.kill(broker.pid, signal.SIGSTOP)
    sessions = (
        f"FROM pg_stat_activity WHERE datname = current_database() AND application_name ^@ 'pgcursus ' AND {condition}"
    )
    sql(broker.dsn, f"SELECT pg_terminate_backend(pid, 60000) {sessions}")


@pytest.mark.parametrize("sees_statements", [True, False])
def test_an_upgrade_is_refused_while_a_frozen_broker_has_a_session(
    start_broker, database, later_release, sees_statements
):
    broker = start_broker(database, broker_id="frozen")
    if not sees_statements:  # as without pg_read_all_stats, which the migration would grant again
        sql(database, f"CREATE OR REPLACE FUNCTION pgcursus_internal.broker_sessions() {NO_SESSIONS}")
    try:
        freeze_and_end_sessions(broker, "pid IN (SELECT pid FROM pg_locks WHERE classid = 1885823844)")
        status, output = migrate(later_release, database)
    finally:
        os.kill(broker.pid, signal.SIGCONT)
    assert status != 0 and re.search(r"older version are running: session \d+ \(pgcursus frozen\)", output), output


@pytest.mark.parametrize("change", ["upgraded", "restored"])
def test_a_broker_that_reconnects_does_not_serve_another_schema(start_broker, database, later_release, change):
    broker = start_broker(database, ready_grace_ms=1000)
    newest = "pgcursus_internal.schema_migrations WHERE version = (SELECT max(version) FROM pgcursus_internal.schema_migrations)"
    try:
        freeze_and_end_sessions(broker, "true")
        if change == "upgraded":
            assert migrate(later_release, database)[0] == 0
        else:
            sql(database, f"CREATE TABLE public.newest AS SELECT * FROM {newest}; DELETE FROM {newest}")
    finally:
        os.kill(broker.pid, signal.SIGCONT)
    hint = "Upgrade this broker" if change == "upgraded" else "Run pgcursusd migrate"
    wait_until(lambda: re.search(f"has schema version .* supports only version .*{hint}", broker.log_text()), what=hint)
    wait_until(lambda: status_of(broker, "/ready") == 503, what="the end of readiness")
    with pytest.raises(Exception, match="unavailable|not_available|refused"), broker.client() as client:
        client.call("CREATE", topic="t")
    assert sql(database, "SELECT count(*), pgcursus_internal.live_broker_keys() FROM pgcursus.topics") == [["0", "{}"]]
    if change == "restored":
        sql(database, "INSERT INTO pgcursus_internal.schema_migrations TABLE public.newest")
        wait_until(lambda: status_of(broker, "/ready") == 200, what="readiness")


def has_migrator_paused(database):
    return sql(
        database,
        "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND datname = current_database()"
        " AND pid IN (SELECT pid FROM pg_locks WHERE mode = 'AccessExclusiveLock')",
    )


@pytest.fixture
def separate_roles(make_cluster):
    """The connection strings of a migrator, a broker and a superuser. The migrator cannot end the broker's sessions."""
    server = make_cluster(is_new=True)
    sql(
        server.dsn,
        """CREATE ROLE shop LOGIN; CREATE DATABASE shop OWNER shop;
                       CREATE ROLE pgcursus_shop_broker; CREATE ROLE broker LOGIN IN ROLE pgcursus_shop_broker""",
    )
    dsns = [dsn_with(server.dsn, dbname="shop", user=user) for user in ("shop", "broker", "postgres")]
    assert migrate(BROKER, dsns[0])[0] == 0
    sql(dsns[0], "SELECT pgcursus.create_topic('t', 1)")
    return dsns


def test_old_brokers_serve_until_an_upgrade_commits_and_new_ones_then_take_over(
    start_broker, separate_roles, later_release
):
    owner, login, superuser = separate_roles
    old = start_broker(login, no_migrate=True, ready_grace_ms=3600000)
    new = start_broker(login, no_migrate=True, replace_brokers=True, program=later_release, wait=False)
    wait_until(lambda: "waiting for `pgcursusd migrate`" in new.log_text(), what="the waiting broker")
    with old.client() as client:
        sql(owner, "CREATE TABLE public.blocker ()")
        assert migrate(later_release, owner, "--replace-brokers")[0] != 0
        sql(owner, "DROP TABLE public.blocker")
        wait_for_database(old)
        assert client.publish("t", "after a failure")["last_offset"] == 0

        with SqlSession(owner) as pause:
            pause.run(f"SELECT pg_advisory_lock({PAUSE_LOCK})")
            with start(later_release, owner, "--replace-brokers") as killed:
                wait_until(lambda: has_migrator_paused(superuser), what="the middle of the migration")
                killed.kill()
            sql(owner, "TABLE pgcursus.topics")
            wait_for_database(old)
            assert client.publish("t", "after a kill")["last_offset"] == 1

        assert migrate(later_release, owner, "--replace-brokers")[0] == 0
        wait_until(lambda: status_of(old, "/ready") == 503, what="the end of readiness")
        assert client.sock.recv(1) == b""
    new.wait_ready()
    sql(owner, "SELECT pgcursus.publish('t', payload => 'relayed')")
    wait_until(lambda: new.metric("pgcursus_outbox_records_total") and new.metric("pgcursus_housekeeping_active"))
    assert status_of(old, "/live") == 200


def test_a_broker_that_cannot_start_replaces_no_other(start_broker, database, later_release, tmp_path):
    def check_refusal(arguments, error):
        new = subprocess.run(arguments, capture_output=True, text=True, timeout=30 * SLOWNESS)
        assert new.returncode == 1 and error in new.stderr, new.stderr
        assert sql(database, "SELECT max(version) < 9000 FROM pgcursus_internal.schema_migrations") == [["t"]], error

    old = start_broker(database)
    command = [later_release, "--database", database, "--replace-brokers"]
    (tmp_path / "invalid.pem").write_text("no certificate")
    certificate = ["--tls-cert-path", tmp_path / "invalid.pem", "--tls-key-path", tmp_path / "invalid.pem"]
    any_http = ["--http", "127.0.0.1:0"]
    for options, error in [
        (["--listen", old.listen, "--http", old.http], "Address already in use"),
        (["--listen", old.http, *any_http], "the address is in use"),
        (["--listen", old.listen, *any_http, "--exporter-port", old.http.split(":")[1]], "Address already in use"),
        (["--listen", old.listen, *any_http, "--use-tls", *certificate], "invalid.pem"),
        (["--listen", old.listen, *any_http, "--http-use-tls", *certificate], "invalid.pem"),
    ]:
        check_refusal([*command, *options], error)
    command += ["--listen", old.listen, *any_http]
    check_refusal(["prlimit", "--nofile=64", *command], "the open file limit of 64 is too low")
    check_refusal(["env", "AWS_CA_BUNDLE=/missing.pem", *command, "--remote-storage-url=s3://bucket"], "/missing.pem")
    start_broker(database, replace_brokers=True, program=later_release, listen=old.listen)  # this port can be shared
    wait_until(lambda: status_of(old, "/ready") == 503, what="the end of readiness")


def test_the_open_sessions_of_a_frozen_broker_cannot_use_the_new_schema(start_broker, database, later_release):
    old = start_broker(database)
    with old.client() as client:
        client.call("CREATE", topic="t", partitions=1)
        client.publish("t", "before")
        has_locks = """SELECT 1 FROM pg_locks JOIN pg_stat_activity USING (pid)
                         WHERE relation = 'pgcursus_internal.schema_gate'::regclass AND datname = current_database()"""

        def freeze_between_statements():
            os.kill(old.pid, signal.SIGSTOP)
            return not sql(database, has_locks) or os.kill(old.pid, signal.SIGCONT)

        wait_until(freeze_between_statements)
        try:
            assert migrate(later_release, database, "--replace-brokers")[0] == 0
            threading.Timer(0.2, os.kill, [old.pid, signal.SIGCONT]).start()  # when the request is waiting
            with pytest.raises(Exception):
                client.publish("t", "after")
        finally:
            os.kill(old.pid, signal.SIGCONT)
    wait_until(lambda: status_of(old, "/ready") == 503, what="the end of readiness")
    assert sql(database, "SELECT payload_text FROM pgcursus.records") == [["before"]]

    # As after a failover to a standby that lacks the upgrade.
    version = max(int(file.name[:4]) for file in ROOT.glob("sql/migrations/*.sql"))
    sql(
        database,
        f"""BEGIN; ALTER TABLE pgcursus_internal.schema_gate RENAME version_9001 TO version_{version};
                      DELETE FROM pgcursus_internal.schema_migrations WHERE version > {version}; COMMIT""",
    )
    assert old.process.wait(20 * SLOWNESS) == 1
    old.process.returncode = 0  # the fixture rejects any other


def test_a_lease_does_not_expire_while_an_upgrade_pauses_its_worker(database, later_release):
    sql(database, "SELECT pgcursus.create_topic('t', 1); SELECT pgcursus.publish_now('t', payload => 'job')")
    sql(database, "SELECT pgcursus.take('g', 't', lease => '10 minutes')")
    [[until]] = sql(database, "SELECT until FROM pgcursus.jobs")
    with SqlSession(database) as pause:
        pause.run(f"SELECT pg_advisory_lock({PAUSE_LOCK})")
        upgrade = start(later_release, database)
        wait_until(lambda: has_migrator_paused(database), what="the middle of the migration")
        pause.run("SELECT pg_sleep(1)")
    upgrade.communicate()
    assert sql(database, f"SELECT until - '{until}' > '3 s' FROM pgcursus.jobs") == [["t"]]


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_waiting_migrator_handles_the_signals_that_pid_1_would_ignore(database, later_release, number):
    with SqlSession(database) as session:
        session.run("BEGIN; TABLE pgcursus.topics")
        migrator = start(later_release, database)
        assert any("waiting for another transaction" in line for line in migrator.stderr)
        migrator.send_signal(number)
        assert migrator.wait(10 * SLOWNESS) == 128 + number


def test_a_transaction_that_has_analyzed_the_tables_does_not_keep_brokers_out(start_broker, database):
    with SqlSession(database) as session:
        session.run("BEGIN; ANALYZE pgcursus_internal.schema_migrations")
        start_broker(database)


def test_an_upgrade_is_atomic_and_old_brokers_reject_it(database, later_release):
    history = "SELECT * FROM pgcursus_internal.schema_migrations ORDER BY version"
    before = sql(database, history)
    sql(database, "CREATE TABLE public.blocker ()")
    status, output = migrate(later_release, database)
    assert status != 0 and "assertion failed" in output
    assert sql(database, history) == before
    assert migrate(BROKER, database)[0] == 0, "the failed upgrade left a schema that this release rejects"
    sql(database, "DROP TABLE public.blocker")
    status, output = migrate(later_release, database)
    assert status == 0, output
    assert sql(
        database,
        "SELECT count(*), bool_and(has_function_privilege('pgcursus_broker', oid, 'EXECUTE'))"
        " FROM pg_proc WHERE proname = 'partition_bounds'",
    ) == [["2", "t"]]
    assert sql(database, "SELECT prosrc LIKE '%-- later%' FROM pg_proc WHERE proname = 'list_topics'") == [["t"]]
    status, output = migrate(BROKER, database)
    assert status != 0 and "newer than this pgcursusd" in output


def test_an_upgrade_waiting_for_pg_dump_does_not_block_the_application(start_broker, database, later_release):
    publish = "SELECT count(pgcursus.publish_now('t', 'k', repeat(md5(n::text), 100))) FROM generate_series(1, 100) n"
    sql(database, f"SELECT pgcursus.create_topic('t'); {publish}")
    # pg_dump blocks, holding its locks, until its output is read.
    with subprocess.Popen(["pg_dump", database], stdout=subprocess.PIPE) as dump:
        dump.stdout.read(1)
        status, output = migrate(later_release, database, "--migration-wait-ms", "0")
        assert status != 0 and "application pg_dump" in output, "the dump outlasts --migration-wait-ms"
        upgrade = start(later_release, database)
        assert any(
            "pg_dump" in line and "process " in line for line in upgrade.stderr
        ), "the upgrade did not name the blocking dump"
        sql(database, publish)
        start_broker(database).stop()
        assert upgrade.poll() is None, "the records were appended while the upgrade was waiting"
        dump.stdout.read()
        assert dump.wait(60 * SLOWNESS) == 0
        output = upgrade.communicate(timeout=15 * SLOWNESS)[1]
        assert upgrade.returncode == 0, output
    assert sql(database, "SELECT count(*) FROM pgcursus.records") == [["200"]]


@pytest.mark.parametrize("way", ["migrate", "script"])
def test_an_upgrade_holds_its_locks_for_few_round_trips(database, later_release, way):
    """Applications wait for these locks, and each round trip may take milliseconds."""
    sql(
        database, "REVOKE ALL ON ALL FUNCTIONS IN SCHEMA pgcursus, pgcursus_internal FROM pgcursus_broker"
    )  # as if they were new
    port = int(re.search(r":(\d+)/", database).group(1))
    with Proxy(lambda: socket.create_connection(("127.0.0.1", port))) as proxy:
        distant = dsn_with(database, host="127.0.0.1", port=proxy.port, sslmode="disable")
        if way == "migrate":
            assert migrate(later_release, distant)[0] == 0
            expected = len(list(ROOT.glob("sql/views/*.sql")))
        else:
            script = subprocess.run([later_release, "migrate", "--print"], check=True, capture_output=True).stdout
            subprocess.run(["psql", "-Xq1", "-v", "ON_ERROR_STOP=1", "-f", "-", distant], input=script, check=True)
            expected = len(list(ROOT.glob("sql/migrations/*.sql")))  # skipped migrations, before any lock
    assert 0 < proxy.round_trips < expected + 35


def restore(cluster, dump):
    database = cluster.create_database(template=None)
    sql(database, populated.read_dump(dump))
    return database


@pytest.mark.gate
@pytest.mark.parametrize("dump", populated.RELEASE_DUMPS, ids=lambda dump: dump.name)
def test_an_upgrade_from_an_earlier_release_keeps_the_data(start_broker, cluster, dump):
    database = restore(cluster, dump)
    columns = populated.public_columns(database)
    [[topic]] = sql(
        database, "SELECT min(topic) FROM pgcursus.topics WHERE NOT event_sourcing AND retention_ms IS NULL"
    )
    sql(database, f"""SELECT pgcursus.alter_topic('{topic}', settings => '{{"retention.ms": 18000000}}')""")
    # The upgrade removes the default limits of jobs; see test_released_data.py.
    sql(database, """SELECT pgcursus.alter_topic('jobs.dlq', settings => '{"retention.ms": 86400000}')""")
    sql(database, """SELECT pgcursus.configure_queue("group", max_hold => '3650 days') FROM pgcursus.queue_configs""")
    sql(database, "CREATE VIEW public.own_view AS SELECT topic, retention_hours FROM pgcursus.topics")
    sql(database, "CREATE VIEW public.own_lag AS SELECT * FROM pgcursus.group_lag")
    own_lag = 'SELECT "group", topic, partition, committed, lag FROM public.own_lag ORDER BY 1, 2, 3'
    lag_before = sql(database, own_lag)
    before = populated.shown(database, columns)
    versions = "SELECT tableoid, ctid, xmin FROM pgcursus_internal.record_batches ORDER BY 1, 2"
    rows_before = sql(database, versions)
    status, output = migrate(BROKER, database)
    assert status == 0, output
    assert sql(database, versions) == rows_before, "the upgrade has rewritten records"
    after = populated.shown(database, columns)
    for view, rows in before.items():
        assert after[view] == rows, f"the rows of {view} changed"
    assert sql(database, "SELECT topic FROM public.own_view WHERE retention_hours = 5") == [[topic]]
    assert sql(database, own_lag) == lag_before
    sql(database, f"""SELECT pgcursus.alter_topic('{topic}', settings => '{{"min.insync.replicas": null}}')""")
    sql(database, "SELECT pgcursus.add_acl_entry('topic', 'plain', 'User:ANONYMOUS', 'all')")  # the changelog's step
    populated.resume_clients(start_broker(database, **populated.NO_EXPIRY))
    sql(database, "INSERT INTO public.mails DEFAULT VALUES; SELECT pgcursus.resume_connector('mails')")
    wait_until(lambda: not sql(database, "TABLE public.mails"), what="the connector to use its old gateway")


VIEW_ON_STREAM = """
    SELECT pgcursus.create_topic('own', 1);
    UPDATE pgcursus_internal.topic_definitions SET event_sourcing = true WHERE name = 'own';
    SELECT pgcursus.append_stream('own', 'k'::text, 1, 'e', 'v'::text);
    CREATE VIEW public.own_view AS SELECT s.event_type FROM pgcursus.read_stream('own', 'k') s
"""

# As docs/operations/security.md#acls describes for a role that is a member of none of ours.
GRANT_HELPERS = r"""
    GRANT USAGE ON SCHEMA pgcursus_internal TO analyst;
    GRANT SELECT ON pgcursus_internal.caller_tickets TO analyst;
    GRANT EXECUTE ON FUNCTION pgcursus_internal.ticket_for TO analyst;
    SELECT format('GRANT EXECUTE ON FUNCTION %s TO analyst', helper.oid::regprocedure)
      FROM pg_proc caller
      JOIN pg_proc helper ON strpos(caller.prosrc, format('%s.%s(', helper.pronamespace::regnamespace, helper.proname)) > 0
     WHERE caller.oid IN ('pgcursus.records'::regproc, 'pgcursus.read_stream'::regproc) \gexec
"""


@pytest.mark.parametrize("dump", populated.RELEASE_DUMPS, ids=lambda dump: dump.name)
def test_an_upgrade_keeps_the_grants_and_views_on_the_functions_that_read(make_cluster, dump):
    database = restore(make_cluster(), dump)
    sql(database, VIEW_ON_STREAM)
    sql(
        database,
        """CREATE ROLE analyst; GRANT USAGE ON SCHEMA pgcursus TO analyst; GRANT SELECT ON public.own_view TO analyst;
           GRANT EXECUTE ON FUNCTION pgcursus.records, pgcursus.read_stream TO analyst""",
    )
    sql(database, GRANT_HELPERS)
    status, output = migrate(BROKER, database)
    assert status == 0, output
    assert sql(database, "SET ROLE analyst; TABLE public.own_view") == [["e"]]
    last_payload = "SELECT payload_text FROM pgcursus.records('own', key => 'k', last => 1)"
    assert sql(database, f"SET ROLE analyst; {last_payload}") == [["v"]]


@pytest.mark.parametrize("dump", populated.RELEASE_DUMPS[:2], ids=lambda dump: dump.name)
def test_an_upgrade_keeps_the_grants_and_views_on_the_configuration_of_queues(make_cluster, dump):
    """In 0.4.0 and 0.5.0, configure_queue() had another signature, and needed no grants on internal functions."""
    database = restore(make_cluster(), dump)
    sql(
        database,
        """CREATE VIEW public.own_configs AS SELECT * FROM pgcursus.queue_configs;
           CREATE FUNCTION public.configure() RETURNS text LANGUAGE sql AS $$ SELECT pgcursus.configure_queue('own', 7) $$;
           CREATE ROLE operator; GRANT USAGE ON SCHEMA pgcursus TO operator;
           GRANT EXECUTE ON FUNCTION pgcursus.configure_queue TO operator WITH GRANT OPTION""",
    )
    status, output = migrate(BROKER, database)
    assert status == 0, output
    sql(database, "SELECT public.configure()")
    assert sql(database, """SELECT max_attempts FROM public.own_configs WHERE "group" = 'own'""") == [["7"]]
    sql(database, "SET ROLE operator; SELECT pgcursus.configure_queue('own', max_running => 3)")
    granted = "SELECT has_function_privilege(%s, 'pgcursus.configure_queue'::regproc, 'EXECUTE%s')"
    assert sql(database, granted % ("'operator'", " WITH GRANT OPTION")) == [["t"]]
    assert sql(database, granted % ("'public'", "")) == [["f"]]


@pytest.mark.parametrize("dump", populated.RELEASE_DUMPS, ids=lambda dump: dump.name)
def test_an_upgrade_keeps_the_grant_on_alter_topic(make_cluster, dump):
    database = restore(make_cluster(), dump)
    sql(
        database,
        """CREATE ROLE deployer IN ROLE pgcursus_writer; CREATE ROLE application IN ROLE pgcursus_writer;
           GRANT EXECUTE ON FUNCTION pgcursus.alter_topic TO deployer""",
    )
    status, output = migrate(BROKER, database)
    assert status == 0, output
    assert sql(database, "SET ROLE deployer; SELECT pgcursus.alter_topic('plain', 9, force => true)") == [["t"]]
    assert sql(
        database, "SELECT has_function_privilege('application', 'pgcursus.alter_topic'::regproc, 'EXECUTE')"
    ) == [["f"]]
