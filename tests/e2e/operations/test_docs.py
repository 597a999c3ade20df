"""Runs the examples in docs/ verbatim and compares their output with the documented output.

All pages share one broker and database, as they would under one `make run`. This detects name clashes between
pages. The examples of guides/frameworks.md need other programs; see third_party/test_framework_guide.py.
"""

import base64
import contextlib
import os
import random
import re
import shlex
import socket
import subprocess
import sys

import psycopg
import pytest

import kafka_clients
from crs2client import BrokerError
from deployment import Process, Standby, dsn_of_both
from fleet import Fleet
from credentials import credential
from harness import BUILD, ROOT, SANITIZED, SEED, SLOWNESS, SqlSession, dsn_with, free_port, make, sql
from harness import wait_for_database, wait_until
from kafka_requests import Kafka

pytestmark = pytest.mark.slow

DOCS = ROOT / "docs"


class Checkout:
    """A reader's environment: a source directory, a running broker and an installed libpgcursus."""

    # The shell command that runs or saves a code block of each language.
    entered = {"sh": "{}", "python": "python3 - <<'END'\n{}END", "c": "cat >.run/parcels.c <<'END'\n{}END"}

    def __init__(self, directory, cluster, broker):
        self.directory, self.broker, self.dsn = directory, broker, cluster.dsn
        (directory / ".run").mkdir(parents=True)
        links = {
            "build": BUILD,
            "examples": ROOT / "examples",
            "tools": ROOT / "tools",
            ".run/postgres": cluster.directory,
        }
        for name, target in links.items():
            (directory / name).symlink_to(target)
        installed = directory / "installed"
        make("install", PREFIX=installed)
        environment = os.environ | {
            "PATH": os.pathsep.join(
                [os.path.dirname(sys.executable), os.environ["PATH"]]
            ),  # the interpreter that has the packages
            "PYTHONPATH": kafka_clients.install(),
            "PKG_CONFIG_PATH": str(installed / "lib/pkgconfig"),
            "LD_LIBRARY_PATH": str(installed / "lib"),
            "PGCURSUS_BROKER": broker.listen,
            "PSQLRC": "/dev/null",
        }
        self.shell = subprocess.Popen(
            ["bash"], cwd=directory, env=environment, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        if SANITIZED:
            self.enter("sh", 'cc() { command cc -fsanitize=address,undefined "$@"; }\n')

    def enter(self, language, code):
        """Runs a code block and returns its output, after waiting for the outbox to empty and open transactions to
        end.
        """
        wait_until(
            lambda: sql(
                self.dsn,
                """SELECT FROM pgcursus_internal.outbox_records
                                             UNION ALL
                                            SELECT FROM pg_stat_activity
                                             WHERE datname = current_database() AND state LIKE 'idle in transaction%'""",
            )
            == [],
            what="an empty outbox and no open transaction",
        )
        code = code.replace("127.0.0.1:9080", self.broker.http)
        code = code.replace("127.0.0.1:9000", self.broker.listen).replace(
            '"9000"', f'"{self.broker.listen.split(":")[1]}"'
        )
        self.shell.stdin.write(self.entered[language].format(code) + "\necho =done=\n")
        self.shell.stdin.flush()
        return "".join(iter(self.shell.stdout.readline, "=done=\n"))


@pytest.fixture(scope="module")
def checkout(cluster, scratch):
    fleet = Fleet(scratch)
    checkout = Checkout(scratch / "checkout", cluster, fleet.start(cluster.dsn))
    yield checkout
    checkout.shell.stdin.close()
    checkout.shell.wait(10 * SLOWNESS)
    fleet.stop()


def cells(text):
    """Splits psql output into cells, ignoring column widths and the row count."""
    return [
        [cell.strip() for cell in line.split("|")]
        for line in text.splitlines()
        if set(line) - set("-+ ") and not re.fullmatch(r"\(\d+ rows?\)", line)
    ]


@pytest.mark.parametrize(
    "page",
    [
        "tutorial.md",
        "guides/clients.md",
        "guides/command-line.md",
        "guides/connectors.md",
        "guides/kafka.md",
        "guides/schemas.md",
        "guides/key-value.md",
        "guides/libpgcursus.md",
        "guides/queues.md",
        "guides/rest.md",
        "guides/transactions.md",
    ],
)
def test_examples_print_the_documented_output(checkout, page):
    box = re.compile(r"^```(\w+)\n(.*?)^```(?:\n```text\n(.*?)^```)?", re.MULTILINE | re.DOTALL)
    for language, code, shown in box.findall((DOCS / page).read_text()):
        if language in checkout.entered:
            printed = checkout.enter(language, code)
            if "FAILED AT" in shown:  # the time, and so the width of its column, differs in each run
                printed, shown = (re.sub(r"(\d{4}-\d\d-\d\dT\S+| )+", " ", text) for text in (printed, shown))
            assert cells(printed) == cells(shown), code


def test_the_guide_quotes_the_exactly_once_example():
    quoted = re.search(r"^```c\n(.*?)^```", (DOCS / "guides/libpgcursus.md").read_text(), re.MULTILINE | re.DOTALL)[1]
    assert quoted in (ROOT / "examples/c/exactly_once.c").read_text()


def indented(page, heading):
    """The lines of the indented examples in one section."""
    section = (ROOT / page).read_text().partition(f"# {heading}\n")[2].partition("\n## ")[0]
    return [line[4:] for line in section.splitlines() if line.startswith("    ")]


def run_lines(checkout, lines):
    """Runs each line, checks that it succeeds, and returns the outputs."""
    printed = [checkout.enter("sh", f"{line}\necho $?\n").splitlines() for line in lines]
    assert [line for line, output in zip(lines, printed) if output[-1] != "0"] == []
    return [output[:-1] for output in printed]


def test_the_quickstart_shows_the_same_records_in_every_client(checkout):
    lines = [line for line in indented("docs/quickstart.md", "A five-minute tour") if "bench" not in line]
    _, _, _, own, kcat, _, in_sql, _, afterwards, *_ = run_lines(checkout, ["shopt -s expand_aliases", *lines])
    assert len(own) == 3 and sorted(own) == sorted(kcat) and "(3 rows)" in in_sql
    assert "carol  cherries" in afterwards


def test_the_clients_in_the_readme_s_compose_block_publish_and_stream(start_broker, database):
    broker = start_broker(database)
    lines = [line for line in indented("README.md", "Run and test") if re.search("kcat|broker pgcursus", line)]
    script = re.sub("docker compose exec (-T )?broker ", f"{BUILD}/", "\n".join(lines))
    output = subprocess.check_output(
        ["sh", "-ec", script.replace("localhost:9000", broker.listen)],
        env=os.environ | {"PGCURSUS_BROKER": broker.listen},
        text=True,
        timeout=60 * SLOWNESS,
    )
    assert "--stream" in script and sorted(output.split()) == ["hello", "world"]


def test_the_sql_example_of_the_readme_publishes_only_if_it_commits(start_broker, database):
    example = "\n".join(indented("README.md", "Records and jobs in your transactions"))
    setup, transaction = re.match(r"(?s)(.*)(BEGIN;.*COMMIT;)", example).groups()
    start_broker(database)
    sql(database, setup)
    sql(database, transaction.replace("COMMIT", "ROLLBACK"))
    sql(database, transaction)
    records = "SELECT key_text, payload_text FROM pgcursus.records WHERE topic = 'sales'"
    assert wait_until(lambda: sql(database, records), what="the relay") == [["carol", '{"id": 7}']]
    assert sql(database, "SELECT * FROM sales") == [["7", "carol"]]


def test_the_event_stream_examples_work(checkout):
    lines = re.findall(r"(?m)^    (.*)", (DOCS / "guides/event-streams.md").read_text())
    run_lines(checkout, ["build/" + line for line in lines if line.startswith("pgcursus ")])
    sql(checkout.dsn, "\n".join(line for line in lines if not line.startswith("pgcursus ")))
    assert sql(checkout.dsn, "SELECT max(version) FROM pgcursus.read_stream('order-events', 'order-123')") == [["3"]]
    load = re.search(r"(?s)WITH snapshot .*?;", "\n".join(lines))[0]
    assert sql(checkout.dsn, load) == [["3", "12"]]


@pytest.mark.parametrize("page", ["guides/topics.md", "guides/groups.md", "guides/transactions.md"])
def test_command_examples_succeed(checkout, page):
    text = re.sub(r"(?ms)^```.*?^```", "", (DOCS / page).read_text())
    commands = re.findall(r"(?m)^    ((?:(?:seq|echo) .*\| )?pgcursus .*|SELECT .*;)", text)
    assert commands
    for command in commands:
        if command.startswith("SELECT"):
            sql(checkout.dsn, command)
        else:
            run_lines(checkout, [command.replace("pgcursus ", "build/pgcursus ", 1)])


def test_the_broker_works_after_the_hardening_in_the_security_guide(start_broker, database):
    page = "".join((DOCS / f"operations/{name}.md").read_text() for name in ("authentication", "authorization"))
    sql(
        database,
        re.search(r"(?s)DO \$\$.*?END \$\$;", page)[0]
        + re.search("`(UPDATE pgcursus_internal.cluster_settings .*?)`", page)[1],
    )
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


def test_the_quickstart_starts_a_broker_on_an_existing_server(make_cluster):
    cluster, listen, http = make_cluster(is_new=True), f"127.0.0.1:{free_port()}", f"127.0.0.1:{free_port()}"
    [[port]] = sql(cluster.dsn, "SHOW port")
    environment = os.environ | dict(PGHOST="127.0.0.1", PGPORT=port, PGUSER="postgres")
    *prepare, start = indented("docs/quickstart.md", "Start a broker on your own PostgreSQL database")
    # Without a terminal, createuser reads the password from its input.
    script = "\n".join(prepare)
    subprocess.run(["setsid", "-w", "sh", "-ec", script], input=b"secret\nsecret\n", env=environment, check=True)
    command = f"exec {BUILD}/" + start.replace("127.0.0.1:9001", listen).replace("127.0.0.1:9081", http)
    with subprocess.Popen(command, shell=True, env=environment, stderr=subprocess.PIPE, text=True) as broker:
        try:
            assert any(re.search(r"\bready\b", line) for line in broker.stderr)
            subprocess.run([BUILD / "pgcursus", "-b", listen, "topic", "create", "orders"], check=True)
        finally:
            broker.terminate()
            broker.communicate()


def test_the_documented_command_admits_a_message_that_was_too_large(start_broker, database):
    message_too_large = 10
    sql(database, "SELECT pgcursus.create_topic('orders', 1)")
    broker = start_broker(database)
    script = "\n".join(
        f"{BUILD}/{line}"
        for line in indented("docs/operations/limits.md", "Message too large: increase the size limit")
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
    commands = "\n".join(indented("docs/operations/authorization.md", "Let a user read or write only one topic"))
    assert run(commands).returncode == 0
    billing = dict(PGCURSUS_USER="billing", PGCURSUS_PASSWORD_FILE="billing.password")
    assert run("pgcursus consume orders -g billing -e", **billing).stdout == "one\n"
    assert run("echo two | pgcursus produce invoices", **billing).returncode == 0
    assert run("echo two | pgcursus produce orders", **billing).returncode == 1
    assert sql(database, "SET ROLE pgcursus_reader; SELECT count(*) FROM pgcursus.records")[-1] == ["0"]


def test_the_documented_commands_add_tls_and_then_logins(start_broker, database, tmp_path):
    def commands(page, heading):
        return "\n".join(indented(f"docs/operations/{page}.md", heading)).replace("\\\n", "").splitlines()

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
    create_certificate, start, ping, list_topics = commands("security", "Try TLS with a self-signed certificate")
    sql(database, "SELECT pgcursus.create_topic('orders', 1)")
    run(create_certificate)
    broker = restart(start)
    assert "response in" in run(ping) and '"orders"' in run(list_topics)

    add_user, start, list_topics, _ = commands("authentication", "Require authentication")
    run(add_user, PGCURSUS_TLS_CA="server.pem")
    broker = restart(start)
    assert run(list_topics, PGCURSUS_TLS_CA="server.pem") == "orders\n"
    [list_topics] = [line for line in commands("authentication", "Kafka clients") if line.startswith("kcat")]
    list_topics = list_topics.replace("billing", "ops").replace("ca.pem", "server.pem")
    assert '"orders"' in run(list_topics)


# ---- docs/operations/listeners.md ----------------------------------------------------------------


def documented_settings(heading):
    """The options of a section as settings. The documented ports become free ones."""
    [options] = indented("docs/operations/listeners.md", heading)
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


def test_the_documented_options_change_both_ports(start_broker, database):
    settings = documented_settings("Change the port")
    broker = start_broker(database, **settings)
    assert dict(listen=broker.listen, http=broker.http) == settings


# ---- docs/operations/failover.md and cluster.md --------------------------------------------------


def test_the_failover_guide_s_statements_add_remove_and_promote_a_standby(make_cluster, start_broker, tmp_path):
    def follow(heading, server):
        for statement in indented("docs/operations/failover.md", heading):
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
                waiting = "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
                wait_until(lambda: sql(primary.dsn, waiting), what="a commit that waits for the standby")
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
    _, command = indented("docs/operations/cluster.md", "Add a broker")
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
    command, query = indented("docs/operations/cluster.md", "List the brokers")
    environment = os.environ | {"PGCURSUS_BROKER": brokers[0].listen}
    output = subprocess.check_output(f"{BUILD}/{command}", shell=True, env=environment, text=True)
    assert all(broker.listen in output for broker in brokers)
    brokers.pop().stop()
    assert [row[1:] for row in sql(database, query)] == [[brokers[0].listen, "t"]]


# ---- SQL -----------------------------------------------------------------------------------------


def statements(text):
    """Returns (statement, documented result) for each SQL example."""
    found = []
    for line in text.splitlines():
        if line.startswith("    => "):
            found.append(([line[7:]], []))
        elif line.startswith("    ") and found and not found[-1][0][-1].endswith(";"):
            found[-1][0].append(line[4:])
        elif line.startswith("    "):
            found[-1][1].append(line[4:])
    return [("\n".join(statement), "\n".join(output)) for statement, output in found]


@pytest.mark.parametrize("page", ["guides/sql.md", "guides/outbox.md", "guides/queues.md", "guides/key-value.md"])
def test_sql_examples_return_the_documented_results(checkout, page):
    text = re.sub(r"(?ms)^```.*?^```", "", (DOCS / page).read_text())
    for command in re.findall("`(pgcursus topic create .*?)`", text):
        checkout.enter("sh", f"build/{command}\n")
    psql = subprocess.Popen(
        ["psql", "-X", "-q", "-v", "VERBOSITY=terse", "-d", checkout.dsn],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )

    def output(statement):
        psql.stdin.write(f"{statement}\n\\echo =done=\n")
        psql.stdin.flush()
        lines = iter(psql.stdout.readline, "=done=\n")
        return "".join(line for line in lines if not line.startswith("Asynchronous notification"))  # after listen()

    output("DROP ROLE IF EXISTS shop; CREATE ROLE shop;")
    for statement, shown in statements(text):
        if "pgcursus.take(" in statement and "\\gset" in statement:  # needs a row, and shows none to wait for
            wait_until(lambda: sql(checkout.dsn, "SELECT 1 FROM pgcursus_internal.outbox_records") == [])
        got = output(statement)
        assert "ERROR" not in got, (statement, got)
        if (
            shown and cells(got) != cells(shown) and re.search(r"pgcursus\.(read|records|take|queues)", statement)
        ):  # the outbox and lease expiry are asynchronous
            wait_until(lambda: cells(output(statement)) == cells(shown), what=statement)
        elif shown:
            assert cells(got) == cells(shown), statement
    output("DROP OWNED BY shop; DROP ROLE shop;")
    psql.stdin.close()
    psql.wait(10 * SLOWNESS)


# ---- docs/operations/runbook.md and sizing.md ----------------------------------------------------

RUNBOOK, SIZING = ((DOCS / f"operations/{name}.md").read_text() for name in ("runbook", "sizing"))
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
    ("CLUSTER_STATUS", None, "OK cluster="),
    ("pg_stat_activity", "operator", "/* broker"),
    ("kill -HUP", None, ""),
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
    ("FROM pg_replication_slots", "operator", "unused"),
    ("pg_drop_replication_slot", "replicator", "(1 row)"),
    ("topic_size_stats", "operator", "orders"),
    ("--retention-hours", None, "updated"),
    ("storage_tables", "operator", "newest"),
    ("GRANT SET", "postgres", "GRANT"),
]


def operator_commands():
    """The commands of both pages. Those that `pgcursus doctor` prints are tested with their findings."""
    commands = re.findall(r"(?m)^ {4,}((?:curl|pgcursus|psql|kill|ss) .*)", RUNBOOK)
    commands += re.findall(r"`(pgcursus [^`]* (?:TOPIC|NAME)\b[^`]*)`", RUNBOOK)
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
        placeholders = {"broker:9080": broker.http, "broker:9000": broker.listen, "$(pidof pgcursusd)": str(broker.pid)}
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
    wait_until(lambda: "configuration reloaded" in broker.log_text())
    for metric in re.findall(r"rate\((\w+)", RUNBOOK):
        assert broker.metric(metric) > 0


def test_the_documented_commands_count_and_limit_connections(start_broker, database):
    count, start = indented("docs/operations/sizing.md", "Too many connections")
    option, limit = start.split()[-2:]
    broker = start_broker(database, **{option.removeprefix("--").replace("-", "_"): limit})
    assert broker.metric("pgcursus_database_connections_max") == int(limit)
    assert sum(int(connections) for _, connections in sql(database, count.split('"')[1])) > 1


@pytest.mark.parametrize("records, size, batches", [(1, 100, 500), (20, 1000, 60)])
def test_a_batch_takes_the_documented_disk_space(start_broker, database, records, size, batches):
    rule = re.search(r"about (\d+) bytes more for each small batch, and up to (\d+) kB and (\d+)%", SIZING)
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


# ---- docs/reference/crs2-wire.md -----------------------------------------------------------------


def exchanges():
    """Returns the (request, response) byte strings of the documented connection."""
    found = []
    for line in (DOCS / "reference/crs2-wire.md").read_text().splitlines():
        if not re.match("    [<>] ", line):
            continue
        parts = re.findall(r'"(.*?)"(?= |$)|([0-9a-f]+)', line[6:].split("  #")[0])
        data = b"".join(text.encode() if text else bytes.fromhex(digits) for text, digits in parts)
        if line[4] == ">" and (not found or found[-1][1]):
            found.append([b"", b""])
        found[-1][line[4] == "<"] += data
    return found


def test_the_wire_example_gets_the_documented_responses(start_broker, database):
    broker = start_broker(database, advertise="127.0.0.1:9000")
    with broker.client() as client:
        client.call("CREATE", topic="pings", partitions=1)
    host, port = broker.listen.split(":")
    assert len(exchanges()) == 5
    with socket.create_connection((host, int(port)), timeout=10 * SLOWNESS) as connection:
        for sent, expected in exchanges():
            connection.sendall(sent)
            assert connection.recv(len(expected), socket.MSG_WAITALL) == expected


# ---- docs/reference/commands.md ------------------------------------------------------------------


def names(output):
    """Returns the field names of a text response, or the top-level keys of a JSON response."""
    if output.startswith("{"):
        return set(re.findall(r'"(\w+)":', re.sub(r"(?<=:)(\{.*?\}|\[.*\])", "", output)))
    return set(re.findall(r"(?<=[ \[])(\w+)=", output))


def test_responses_have_the_documented_fields(client, new_name):
    page = (DOCS / "reference/commands.md").read_text()
    shown = dict(re.findall(r"^## (\w+)$.*?^returns `(.*?)`$", page, re.MULTILINE | re.DOTALL))

    def check(command, **fields):
        output = client.call(command, **fields)
        example = shown.pop(command)
        optional = names(" ".join(re.findall(r" \[\w+=.*?\]", example)))
        assert names(example) - optional <= names(output.text) <= names(example), (command, output.text)
        if example.endswith("and a batch"):
            assert client.response(output.request_id).batch.topic == fields["topic"]
        return output.ok_fields if output.text.startswith("OK") else output.json

    plain, events, replayed, group, producer = (new_name() for _ in range(5))
    check("CREATE", topic=plain, partitions=2)
    client.call("CREATE", topic=events, partitions=1, event_sourcing="true")
    client.call(
        "CREATE", topic=replayed, partitions=1, event_sourcing="true", idempotent="true", aggregate_replay="true"
    )
    check("ALTER_TOPIC_CONFIG", topic=plain, min_in_sync_replicas=1)
    for command in "LIST", "LIST_CLUSTER", "CLUSTER_STATUS", "HELP":
        check(command)
    for command in "DESCRIBE", "METADATA", "LIST_OFFSETS":
        check(command, topic=plain)
    check("PUBLISH", topic=plain, partition=0, producerId="p", message="x")
    check("BROWSE_MESSAGES", topic=plain, partition=0)
    check(
        "ELECT_LEADER",
        topic=plain,
        partition=0,
        broker=client.call("FIND_COORDINATOR", group=group).ok_fields["coordinator_id"],
    )

    check("REGISTER_GROUP", group=group, topic=plain)
    joined = check("JOIN_GROUP", group=group, member="m", topic=plain)
    member = {"topic": plain, "group": group, "member": joined["member"], "generation": joined["generation"]}
    for command in "SYNC_GROUP", "HEARTBEAT":
        check(command, **member)
    for command in "GROUP_STATUS", "FIND_COORDINATOR":
        check(command, group=group)
    check("LIST_GROUPS")
    check("API_REQUEST", method="DELETE", path=f"/topics/{new_name()}")
    check("COMMIT_OFFSET", **member, partition=0, offset=1)
    check("BATCH_COMMIT", **member, offsets="P0:1,P1:0")
    check("FETCH_OFFSET", topic=plain, partition=0, group=group, include_found="true")

    session = check("INIT_PRODUCER_ID", transactional_id=producer)
    check("BEGIN_TXN", **session)
    check("TXN_PUBLISH", **session, topic=plain, partition=0, seqNum=1, message="x")
    check("TXN_APPEND_STREAM", **session, topic=events, key="k", seqNum=2, expected_version=1, message="x")
    check("SEND_OFFSETS_TO_TXN", **session, **member, offsets="P0:1")
    check("END_TXN", **session, result="commit")
    check("TXN_STATUS", transactional_id=producer)
    check("LEAVE_GROUP", **member)

    check("APPEND_STREAM", topic=events, key="k", version=2, message="x")
    check("READ_STREAM", topic=events, key="k")
    check("SAVE_SNAPSHOT", topic=events, key="k", version=2, message="x")
    for command in "READ_SNAPSHOT", "STREAM_VERSION", "READ_STREAM_HISTORY":
        check(command, topic=events, key="k")
    client.call(
        "APPEND_STREAM", topic=replayed, key="k", version=1, event_id="e", producerId="p", seqNum=1, message="x"
    )
    check("AGGREGATE_REPLAY_PROOF", topic=replayed, match_id="k")
    check("AGGREGATE_EVENT_RANGE_READ", topic=replayed, match_id="k", from_sequence=1, to_sequence=1)

    check("TRUNCATE", topic=events, expected_revision=1)
    check("DELETE", topic=replayed)
    assert set(shown) == {"CONSUME", "STREAM", "AUTH", "EXIT"}
