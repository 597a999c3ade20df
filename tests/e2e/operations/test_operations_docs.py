"""Runs the examples in docs/operations/ verbatim. test_docs.py runs those of the guides."""

import base64
import contextlib
import os
import random
import re
import shlex
import subprocess

import psycopg
import pytest

import harness
from credentials import credential
from crs2client import BrokerError
from deployment import Process, Standby, dsn_of_both
from fleet import Fleet
from harness import BUILD, SEED, SLOWNESS, SqlSession, dsn_with, free_port, sql, wait_for_database, wait_until
from kafka_requests import Kafka
from manual import DOCS, Checkout

pytestmark = pytest.mark.slow


def examples(page, heading):
    """The lines of the indented examples between a heading and the next one, at any level."""
    section = (DOCS / "operations" / page).read_text().partition(f"# {heading}\n")[2].partition("\n#")[0]
    return re.findall(r"(?m)^    (.*)", section)


@pytest.fixture(scope="module")
def checkout(cluster, scratch):
    fleet = Fleet(scratch)
    checkout = Checkout(scratch / "checkout", cluster, fleet.start(cluster.dsn))
    yield checkout
    checkout.shell.stdin.close()
    checkout.shell.wait(10 * SLOWNESS)
    fleet.stop()


def test_the_broker_works_after_the_hardening_in_the_security_guide(start_broker, database):
    page = (DOCS / "operations/security.md").read_text()
    sql(database, re.search(r"(?s)DO \$\$.*?END \$\$;", page)[0])
    sql(database, "UPDATE pgcursus_internal.cluster_settings SET channel = DEFAULT")
    sql(database, "CREATE ROLE security_admin;" + "".join(re.findall("GRANT .* TO security_admin;", page)))
    with pytest.raises(RuntimeError, match="permission denied"):
        sql(database, "SET ROLE security_admin; SELECT pg_advisory_lock(1)")
    assert (
        sql(
            database,
            f"""SET ROLE security_admin;
                            SELECT FROM pgcursus.set_user('ann', '{{group}}', '{credential('x')}', NULL, true) \\g /dev/null
                            SELECT count(*) FROM pgcursus.list_users()""",
        )
        == [["1"]]
    )
    with start_broker(database).client() as client:
        client.call("CREATE", topic="t", partitions=1)
        assert client.publish("t", "x")["last_offset"] == 0


def test_the_documented_command_admits_a_message_that_was_too_large(start_broker, database):
    message_too_large = 10
    sql(database, "SELECT pgcursus.create_topic('orders', 1)")
    broker = start_broker(database)
    script = "\n".join(
        f"{BUILD}/{line}" for line in examples("sizing.md", "Message too large: increase the size limit")
    )
    with contextlib.closing(Kafka(broker.listen)) as client:
        assert client.produce("orders", "x" * 2_000_000)[0] == message_too_large
        environment = os.environ | {"PGCURSUS_BROKER": broker.listen}
        output = subprocess.check_output(["sh", "-ec", script], env=environment, text=True, timeout=30 * SLOWNESS)
        assert re.search(r"max.message.bytes +10485760", output)
        assert client.produce("orders", "x" * 2_000_000)[0] == 0


def test_the_documented_commands_grant_access_to_one_topic(start_broker, database, tmp_path):
    sql(database, "SELECT pgcursus.create_topic(t, 1) FROM unnest('{orders,invoices}'::text[]) t")
    sql(database, "SELECT pgcursus.publish_now('orders', payload => 'one')")
    broker = start_broker(database, enable_sasl=True)

    def run(script, **login):
        environment = os.environ | {"PATH": f"{BUILD}:{os.environ['PATH']}", "PGCURSUS_BROKER": broker.listen} | login
        return subprocess.run(["sh", "-ec", script], env=environment, cwd=tmp_path, capture_output=True, text=True)

    assert run(f"pgcursus user add ops --permissions '*' --database '{database}' > ops.password").returncode == 0
    commands = "\n".join(examples("security.md", "Give a team access to a topic"))
    assert run(commands).returncode == 0
    billing = dict(PGCURSUS_USER="billing", PGCURSUS_PASSWORD_FILE="billing.password")
    assert run("pgcursus consume orders -g billing -e", **billing).stdout == "one\n"
    assert run("echo two | pgcursus produce invoices", **billing).returncode == 0
    assert run("echo two | pgcursus produce orders", **billing).returncode == 1
    assert sql(database, "SET ROLE pgcursus_reader; SELECT count(*) FROM pgcursus.records")[-1] == ["0"]


def test_the_documented_commands_add_tls_and_then_logins(start_broker, database, tmp_path):
    def commands(heading):
        return "\n".join(examples("security.md", heading)).replace("\\\n", "").splitlines()

    def restart(command):
        """Starts a broker with the variables that `command` gives to `make run`."""
        for name, value in re.findall(r"PGCURSUS_(\w+)=(\S+)", command):
            settings[name.lower()] = tmp_path / value if name.endswith("PATH") else value
        return start_broker(database, **settings)

    def run(command, **variables):
        command = re.sub(r"(127\.0\.0\.1|broker):9000", broker.listen, command)
        environment = os.environ | {"PATH": f"{BUILD}:{os.environ['PATH']}", "PGCURSUS_BROKER": broker.listen}
        return subprocess.check_output(command, shell=True, env=environment | variables, cwd=tmp_path, text=True)

    settings, broker = {}, start_broker(database)
    create_certificate, start, ping, list_topics = commands("Try TLS with a self-signed certificate")
    sql(database, "SELECT pgcursus.create_topic('orders', 1)")
    run(create_certificate)
    broker = restart(start)
    assert "response in" in run(ping) and '"orders"' in run(list_topics)

    add_user, start, list_topics = commands("Require authentication")
    run(add_user, PGCURSUS_TLS_CA="server.pem")
    broker = restart(start)
    assert run(list_topics, PGCURSUS_TLS_CA="server.pem") == "orders\n"
    [list_topics] = [line for line in commands("Kafka clients") if line.startswith("kcat")]
    list_topics = list_topics.replace("billing", "ops").replace("ca.pem", "server.pem")
    assert '"orders"' in run(list_topics)


# ---- docs/operations/installing.md ---------------------------------------------------------------


def documented_settings(heading):
    """The options of a section as settings. The documented ports become free ones."""
    [options] = examples("installing.md", heading)
    for port in set(re.findall(r":\d{4}", options)):
        options = options.replace(port, f":{free_port()}")
    words = shlex.split(options)
    return {option.removeprefix("--"): value for option, value in zip(words[::2], words[1::2])}


def test_the_documented_options_admit_a_client_under_another_address(start_broker, database):
    settings = documented_settings("Connect from another machine")
    address = settings["advertise"] = settings["advertise"].replace("broker.example.com", "127.0.0.2")
    start_broker(database, sasl_users=[dict(principal="ann", password="secret", permissions=["*"])], **settings)
    login = "security.protocol=SASL_PLAINTEXT sasl.mechanism=PLAIN sasl.username=ann sasl.password=secret"
    kcat = ["kcat", "-b", address, *(f"-X{setting}" for setting in login.split())]
    subprocess.run([*kcat, "-P", "-t", "orders"], input=b"one\n", check=True, timeout=30 * SLOWNESS)
    assert f" at {address}" in subprocess.check_output([*kcat, "-L"], text=True)


def test_the_documented_roles_open_an_installation_without_createrole(make_cluster):
    cluster = make_cluster()
    sql(cluster.dsn, "CREATE ROLE shop LOGIN; CREATE ROLE billing LOGIN; CREATE DATABASE events OWNER shop")
    owner, billing = (dsn_with(cluster.dsn, dbname="events", user=user) for user in ("shop", "billing"))
    harness.migrate(owner)
    sql(owner, "SELECT pgcursus.create_topic('invoices')")
    sql(cluster.dsn, "\n".join(examples("installing.md", "Installing without CREATEROLE")))
    harness.migrate(owner)
    sql(billing, "SELECT pgcursus.publish_now('invoices', 'k', 'paid')")
    assert sql(billing, "SELECT payload_text FROM pgcursus.records") == [["paid"]]


def test_the_documented_options_change_both_ports(start_broker, database):
    settings = documented_settings("Change the port")
    broker = start_broker(database, **settings)
    assert dict(listen=broker.listen, http=broker.http) == settings


# ---- docs/operations/high-availability.md --------------------------------------------------------


def test_the_failover_guide_s_statements_add_remove_and_promote_a_standby(make_cluster, start_broker, tmp_path):
    def follow(heading, server):
        for statement in examples("high-availability.md", heading):
            sql(server.dsn, statement)

    primary = make_cluster()
    primary.create_database()
    standby = Standby(tmp_path, primary, "db2")
    try:
        broker = start_broker(dsn_of_both(primary, standby, f"e2e_{primary.names}"))
        with broker.client() as client:
            client.call("CREATE", topic="t", partitions=1)
            follow("Make a standby synchronous", primary)
            wait_until(standby.is_synchronous, what="a synchronous standby")
            sql(broker.dsn, """SELECT pgcursus.create_topic('strict', 1, '{"min.insync.replicas": 2}')""")
            client.publish("strict", "replicated", acks="all")
            with standby.stopped_receiver():
                client.send("PUBLISH", dict(topic="t", partition=0, producerId="p", acks="all", message="waits"))
                waiting = "SELECT 1 FROM pgcursus.partition_holders JOIN pg_stat_activity USING (pid) WHERE wait_event = 'SyncRep'"
                wait_until(lambda: sql(broker.dsn, waiting), what="a commit that waits for the standby")
                follow("When the synchronous standby fails", primary)
                assert client.response().json["last_offset"] == 0
                with pytest.raises(BrokerError, match="insufficient_in_sync_replicas"):
                    client.publish("strict", "rejected", acks="all")
            primary.stop()  # a clean shutdown sends all WAL
            follow("When the primary fails", standby)
            wait_for_database(broker)
            assert client.publish("t", "resumed", acks="all")["last_offset"] == 1
        broker.stop()
    finally:
        standby.crash()


def test_the_cluster_guide_s_command_adds_a_broker_beside_make_run(checkout, tmp_path):
    _, command = examples("high-availability.md", "Add a broker")
    listen = f"127.0.0.1:{free_port()}"
    command = command.replace("127.0.0.1:9001", listen).replace("127.0.0.1:9081", f"127.0.0.1:{free_port()}")
    live_brokers = "SELECT address FROM pgcursus.brokers WHERE alive"
    with Process(["sh", "-c", f"exec build/{command}"], tmp_path / "broker.log", cwd=checkout.directory) as broker:
        wait_until(lambda: re.search(r"\bready\b", broker.log_text()), what="the second broker")
        assert sorted(sql(checkout.dsn, live_brokers)) == sorted([[checkout.broker.listen], [listen]])
        broker.process.terminate()
        assert broker.process.wait(20 * SLOWNESS) == 0
    assert sql(checkout.dsn, live_brokers) == [[checkout.broker.listen]]


def test_the_cluster_guide_s_commands_list_the_brokers(start_broker, database):
    brokers = [start_broker(database) for _ in range(2)]
    command, query = examples("high-availability.md", "List the brokers")
    environment = os.environ | {"PGCURSUS_BROKER": brokers[0].listen}
    output = subprocess.check_output(f"{BUILD}/{command}", shell=True, env=environment, text=True)
    assert all(broker.listen in output for broker in brokers)
    brokers.pop().stop()
    assert [row[1:] for row in sql(database, query)] == [[brokers[0].listen, "t"]]


# ---- docs/operations/runbook.md, disk-space.md and sizing.md -------------------------------------

RUNBOOK, DISK_SPACE, SIZING = ((DOCS / f"operations/{n}.md").read_text() for n in ("runbook", "disk-space", "sizing"))
INCIDENT = f"""
CREATE ROLE operator LOGIN IN ROLE pgcursus_owner;
CREATE ROLE shop LOGIN IN ROLE pgcursus_writer;
CREATE ROLE replicator LOGIN REPLICATION;
CREATE ROLE guest LOGIN;
SELECT pgcursus.create_topic('orders', 1);
SELECT pgcursus.commit_offset('billing', 'orders', 0, 0);
SELECT pgcursus.set_user('unused', '{{group}}', '{credential('x')}', NULL, true);
SELECT pg_create_physical_replication_slot('unused');
"""
# A part of each command, in the order of execution; the role that runs it; and a part of its output.
OPERATOR_COMMANDS = [
    ("/ready", None, '"status":"ready"'),
    (" ping", None, "response in"),
    ("pg_stat_activity", "operator", "/* broker"),
    ("partition_holders", "operator", "idle in transaction"),
    ("snapshot_holders", "operator", "pg_terminate_backend"),
    ("pg_terminate_backend", "shop", " t\n"),
    ("ALTER ROLE shop", "shop", "ALTER ROLE"),
    ("NOLOGIN", "postgres", "ALTER ROLE"),
    (" doctor", None, "single_broker"),
    ("group describe", None, "COMMITTED"),
    (" top ", None, "orders"),
    ("ss -tnH", None, " 127.0.0.1"),
    ("--auth-policy", None, "updated"),
    ("user remove", None, ""),
    ("max_wal_size", "postgres", "ALTER SYSTEM"),
    ("FROM pg_replication_slots", "operator", "unused"),
    ("pg_drop_replication_slot", "replicator", "(1 row)"),
    ("topic_size_stats", "operator", "orders"),
    ("--retention-hours", None, "updated"),
    ("invariant_violations", "operator", "(0 rows)"),
    ("GRANT SET", "postgres", "GRANT"),
]


def operator_commands():
    """The commands of these pages. Those that `pgcursus doctor` prints are tested with their findings."""
    commands = re.findall(r"(?m)^ {4,}((?:curl|pgcursus|psql|ss) .*)", RUNBOOK + DISK_SPACE)
    commands += re.findall(r"`(pgcursus [^`]* (?:TOPIC|NAME)\b[^`]*)`", RUNBOOK + DISK_SPACE)
    statements = re.findall(r"`((?:SELECT|ALTER ROLE|GRANT) [^`]+)`", RUNBOOK + SIZING)
    return commands + [f'psql -c "{statement}"' for statement in statements]


def test_the_operator_s_commands_work_for_the_documented_roles(make_cluster, start_broker):
    dsn = make_cluster().create_database()
    sql(dsn, INCIDENT)
    broker = start_broker(dsn)
    server = psycopg.conninfo.conninfo_to_dict(dsn)
    environment = os.environ | {"PGHOST": server["host"], "PGPORT": server["port"], "PGDATABASE": server["dbname"]}
    environment |= {"PATH": f"{BUILD}:{os.environ['PATH']}", "PGCURSUS_BROKER": broker.listen, "PSQLRC": "/dev/null"}
    remaining = operator_commands()
    with SqlSession(dsn_with(dsn, user="shop")) as forgotten, broker.client():
        [pid] = forgotten.run("SELECT pg_backend_pid()")
        forgotten.run("BEGIN; SELECT pgcursus.publish_now('orders', 'key', 'value')")
        placeholders = {"broker:9080": broker.http, "broker:9000": broker.listen}
        placeholders |= {":9000": f":{broker.listen.split(':')[1]}", "PID": pid, "TOPIC": "orders", "NAME": "unused"}
        placeholders |= {"describe GROUP": "describe billing"}
        for part, role, expected in OPERATOR_COMMANDS:
            [command] = [each for each in remaining if part in each]
            remaining.remove(command)
            for placeholder, value in placeholders.items():
                command = command.replace(placeholder, value)
            done = subprocess.run(
                ["bash", "-c", command],
                env=environment | {"PGUSER": role or "unused"},
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
                timeout=30 * SLOWNESS,
            )
            status = 1 if part == " doctor" else 0  # fsync is off
            assert done.returncode == status and expected in done.stdout, (command, done.stdout)
    assert remaining == []
    assert sql(dsn, "SELECT count(*) FROM pgcursus.list_users()") == [["0"]]
    for metric in re.findall(r"rate\((\w+)", RUNBOOK):
        assert broker.metric(metric) > 0


def test_the_documented_commands_count_and_limit_connections(start_broker, database):
    count, start = examples("sizing.md", "Too many connections")
    option, limit = start.split()[-2:]
    broker = start_broker(database, **{option.removeprefix("--").replace("-", "_"): limit})
    assert broker.metric("pgcursus_database_connections_max") == int(limit)
    assert sum(int(connections) for _, connections in sql(database, count.split('"')[1])) > 1


@pytest.mark.parametrize("records, size, batches", [(1, 100, 500), (20, 1000, 60)])
def test_a_batch_takes_the_documented_disk_space(start_broker, database, records, size, batches):
    rule = re.search(r"about (\d+) bytes more for each small batch, and up to (\d+) kB and (\d+)%", DISK_SPACE)
    small, kilobytes, percent = map(int, rule.groups())
    documented = small if records == 1 else 1024 * kilobytes + records * size * percent / 100
    file_bytes = "SELECT sum(pgcursus_internal.storage_table_size(table_number)) FROM pgcursus_internal.storage_tables"
    sql(database, "SELECT pgcursus.create_topic('t', 1)")
    with contextlib.closing(Kafka(start_broker(database).listen)) as client:
        producer, choices = client.init_producer(), random.Random(SEED)
        for number in range(batches + batches // 4):
            if number == batches // 4:  # the files have their first pages
                [[before]] = sql(database, file_bytes)
            values = [base64.b64encode(choices.randbytes(size * 3 // 4)).decode() for _ in range(records)]
            assert client.produce("t", *values, **producer, base_sequence=number * records)[0] == 0
    [[after]] = sql(database, file_bytes)
    overhead = (int(after) - int(before)) / batches - records * size
    assert 0.7 * documented < overhead < 1.25 * documented
