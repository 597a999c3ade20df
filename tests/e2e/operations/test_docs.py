"""Runs the examples in docs/ verbatim and compares their output with the documented output.

All pages share one broker and database, as they would under one `make run`. This detects name clashes between
pages. The examples of guides/frameworks.md need other programs; see third_party/test_framework_guide.py.
"""

import os
import re
import socket
import subprocess

import pytest

from fleet import Fleet
from harness import BUILD, SLOWNESS, free_port, sql, wait_until
from manual import DOCS, Checkout, indented

pytestmark = pytest.mark.slow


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
        "quickstart.md",
        "guides/command-line.md",
        "guides/crs2.md",
        "guides/experimental.md",
        "guides/kafka.md",
        "guides/schemas.md",
        "guides/queues.md",
        "guides/rest.md",
        "guides/transactions.md",
    ],
)
def test_examples_print_the_documented_output(checkout, page):
    box = re.compile(r"^```(\w+)\n(.*?)^```(?:\n```text\n(.*?)^```)?", re.MULTILINE | re.DOTALL)
    text = (DOCS / page).read_text().partition("## The Wire v1 adapter")[0]  # crs2/test_cursus_example.py runs those
    for language, code, shown in box.findall(text):
        if language in checkout.entered:
            printed = checkout.enter(language, code)
            if "FAILED AT" in shown:  # the time, and so the width of its column, differs in each run
                printed, shown = (re.sub(r"(\d{4}-\d\d-\d\dT\S+| )+", " ", text) for text in (printed, shown))
            assert cells(printed) == cells(shown), code


def run_lines(checkout, lines):
    """Runs each line, checks that it succeeds, and returns the outputs."""
    printed = [checkout.enter("sh", f"{line}\necho $?\n").splitlines() for line in lines]
    assert [line for line, output in zip(lines, printed) if output[-1] != "0"] == []
    return [output[:-1] for output in printed]


def test_the_quickstart_shows_the_same_records_in_every_client(checkout):
    lines = indented("docs/quickstart.md", "A five-minute tour")
    _, _, _, own, kcat, _, in_sql, _, afterwards = run_lines(checkout, ["shopt -s expand_aliases", *lines])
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


@pytest.mark.parametrize("page", ["guides/topics.md", "guides/transactions.md"])
def test_command_examples_succeed(checkout, page):
    text = re.sub(r"(?ms)^```.*?^```", "", (DOCS / page).read_text())
    commands = re.findall(r"(?m)^    ((?:(?:seq|echo) .*\| )?pgcursus .*|SELECT .*;)", text)
    assert commands
    for command in commands:
        if command.startswith("SELECT"):
            sql(checkout.dsn, command)
        else:
            run_lines(checkout, [command.replace("pgcursus ", "build/pgcursus ", 1)])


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


# ---- SQL -----------------------------------------------------------------------------------------


def is_complete(statement):
    return statement.endswith(";") and statement.count("$$") % 2 == 0


def statements(text):
    """Returns (statement, documented result) for each SQL example."""
    found = []
    for line in text.splitlines():
        if line.startswith("    => "):
            found.append(([line[7:]], []))
        elif line.startswith("    ") and found and not is_complete("\n".join(found[-1][0])):
            found[-1][0].append(line[4:])
        elif line.startswith("    "):
            found[-1][1].append(line[4:])
    return [("\n".join(statement), "\n".join(output)) for statement, output in found]


@pytest.mark.parametrize("page", ["guides/sql.md", "guides/queues.md", "guides/crs2.md", "guides/experimental.md"])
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
    instance = client.call("CREATE", topic=events).ok_fields["instance_id"]
    check("TRUNCATE_INSTANCE", topic=events, expected_revision=2, expected_instance=instance)
    check("DELETE", topic=replayed)
    assert set(shown) == {"CONSUME", "STREAM", "AUTH", "EXIT"}
