"""Broker startup: migrations, settings and listen addresses."""

import os
import signal
import socket
import subprocess

import pytest

from harness import BROKER, SANITIZER_REPORT, SLOWNESS, SqlSession, dsn_with, sql, wait_until

pytestmark = pytest.mark.gate


def run(*arguments, **environment):
    done = subprocess.run(
        [BROKER, *arguments], capture_output=True, text=True, timeout=30 * SLOWNESS, env=os.environ | environment
    )
    assert not SANITIZER_REPORT.search(done.stderr), done.stderr[:4000]
    return done


def version_of(dsn):
    return sql(dsn, "SELECT max(version), count(*) FROM pgcursus_internal.schema_migrations")[0]


def test_migrate_prepares_a_database_and_may_be_repeated(empty_database):
    assert run("migrate", "--database", empty_database).returncode == 0
    first = version_of(empty_database)
    assert int(first[0]) >= 1
    assert run("migrate", "--database", empty_database).returncode == 0
    assert version_of(empty_database) == first


@pytest.mark.slow
def test_brokers_start_concurrently_on_an_empty_database(start_broker, empty_database):
    brokers = [start_broker(empty_database, wait=False) for _ in range(4)]
    for broker in brokers:
        broker.wait_ready()
    for number, broker in enumerate(brokers):
        with broker.client() as client:
            client.call("CREATE", topic=f"t{number}", partitions=1)
    for broker in brokers:
        with broker.client() as client:
            assert client.call("LIST").text == "OK count=4 topics=t0,t1,t2,t3"


@pytest.mark.slow
def test_a_broker_waiting_for_a_migration_handles_sigterm_and_defers_sighup(start_broker, empty_database):
    with SqlSession(empty_database) as other:
        other.run("BEGIN")
        other.run("CREATE SCHEMA pgcursus")
        stopped, reloaded = (start_broker(empty_database, wait=False) for _ in range(2))
        brokers = stopped, reloaded
        wait_until(lambda: any("to finish migrating" in n.log_text() for n in brokers), what="a waiting broker")
        stopped.terminate()
        assert stopped.process.wait(10 * SLOWNESS) == 0
        reloaded.process.send_signal(signal.SIGHUP)
        other.run("ROLLBACK")
        reloaded.wait_ready()
    wait_until(lambda: any(e["message"] == "configuration reloaded" for e in reloaded.events()), what="the reload")


def test_a_broker_rejects_a_newer_schema(database):
    sql(
        database,
        "INSERT INTO pgcursus_internal.schema_migrations (version, name, checksum) VALUES (9999, 'future', 'x')",
    )
    for arguments in (("migrate",), (), ("--no-migrate",)):
        done = run(*arguments, "--database", database, "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0")
        assert done.returncode not in (0, -6, -11)
        assert "newer" in done.stderr


def test_no_migrate_leaves_an_empty_database_alone(empty_database):
    done = run("--no-migrate", "--database", empty_database, "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0")
    assert done.returncode not in (0, -6, -11) and done.stderr
    assert sql(empty_database, "SELECT count(*) FROM pg_namespace WHERE nspname = 'pgcursus'") == [["0"]]


@pytest.mark.slow
def test_no_migrate_serves_a_database_that_was_prepared_by_the_printed_script(start_broker, empty_database):
    script = run("migrate", "--print").stdout
    assert not sql(empty_database, f"BEGIN; {script} COMMIT")
    with start_broker(empty_database, no_migrate=True).client() as client:
        client.call("CREATE", topic="t", partitions=1)
        client.publish("t", "x")
    done = run("migrate", "--database", empty_database)
    assert done.returncode == 0 and "applied" not in done.stderr, done.stderr


@pytest.mark.slow
def test_a_user_without_the_broker_role_is_told_which_role_to_get(make_cluster):
    cluster = make_cluster()
    sql(cluster.dsn, 'CREATE ROLE "New" LOGIN; CREATE DATABASE second')
    second = dsn_with(cluster.dsn, dbname="second")
    assert run("migrate", "--database", second).returncode == 0
    for dsn, role in (cluster.create_database(), "pgcursus_broker"), (second, "pgcursus_second_broker"):
        for arguments in (), ("--no-migrate",):
            done = run(*arguments, "--database", dsn_with(dsn, user="New"), "--log-format", "json")
            assert done.returncode == 1 and f'GRANT {role} TO \\"New\\"' in done.stderr


def test_payloads_stay_out_of_the_postgresql_log(start_broker, cluster, database):
    name = sql(database, "SELECT current_database()")[0][0]
    sql(
        database,
        f"CREATE ROLE ordinary LOGIN IN ROLE pgcursus_broker;"
        f"ALTER DATABASE {name} SET log_min_duration_statement = 0",
    )
    with start_broker(database.replace("postgres@", "ordinary@"), no_migrate=True).client() as client:
        client.call("CREATE", topic="t", partitions=1)
        client.publish("t", "a secret")
    log = (cluster.directory / "data" / "server.log").read_text()
    assert "pgcursus_internal.append(" in log and b"a secret".hex() not in log


def test_an_unknown_setting_is_an_error_with_a_suggestion():
    done = run("--max-topiks", "3")
    assert done.returncode not in (0, -6, -11)
    assert "max-topics" in done.stderr.replace("_", "-")


def test_a_missing_config_file_prevents_startup():
    done = run("--config", "/no/such/file.yaml")
    assert done.returncode not in (0, -6, -11) and "/no/such/file.yaml" in done.stderr


def test_check_config_shows_the_source_of_each_value(scratch):
    file = scratch / "broker.yaml"
    file.write_text("max_topics: 7\nmax_partitions: 8\nmin_insync_replicas: 2\n")
    done = run(
        "check-config",
        "--config",
        str(file),
        "--min-insync-replicas",
        "4",
        PGCURSUS_MAX_PARTITIONS="9",
        PGCURSUS_MIN_INSYNC_REPLICAS="3",
    )
    assert done.returncode == 0
    rows = {}
    for line in done.stdout.splitlines():
        setting, _, origin = line.partition("  # ")
        rows[setting] = origin
    assert rows["max_topics: 7"].startswith(f"file {file}")
    assert rows["max_partitions: 9"] == "environment PGCURSUS_MAX_PARTITIONS"
    assert rows["min_insync_replicas: 4"] == "flag --min-insync-replicas"
    assert rows["max_partitions_per_topic: 1024"] == "default"


def test_help_and_version_work_without_a_database():
    assert "--database" in run("--help").stdout
    assert run("--version").stdout.strip()


def test_an_address_in_use_prevents_startup(database):
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        address = "127.0.0.1:%d" % taken.getsockname()[1]
        done = run("--database", database, "--listen", address, "--http", "127.0.0.1:0")
    assert done.returncode not in (0, -6, -11) and address in done.stderr


@pytest.mark.parametrize(
    "dsn", ["host=127.0.0.1,127.0.0.1 port=1 connect_timeout=1", "not a dsn", "host=/no/such/directory"]
)
def test_migrate_reports_why_it_cannot_connect(dsn):
    done = run("migrate", "--database", dsn)
    assert done.returncode not in (0, -6, -11) and done.stderr.strip()
    assert "Is the server running" not in done.stderr and "; ;" not in done.stderr
