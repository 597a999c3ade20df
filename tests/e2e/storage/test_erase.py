"""erase() beside running brokers, consumers and other transactions. tests/sql/erasure has the selection and the copies."""

import concurrent.futures
import contextlib
import json
import subprocess

import psycopg
import pytest

import cli_command
import kafka_wire
import srwv_wire
from harness import sql, wait_until

pytestmark = pytest.mark.slow

KEY, SECRET = "customer-ann", "secret-address"


@pytest.fixture
def brokers(start_broker, database):
    return [start_broker(database), start_broker(database)]


def connect(database, **options):
    return psycopg.connect(database, options="-c search_path=pgcursus -c lock_timeout=60s", **options)


@pytest.fixture
def db(database):
    with connect(database, autocommit=True) as connection:
        yield connection


def by_kafka(broker, topic):
    """A real consumer, which ends only if it reaches the end of the partition."""
    command = ["kcat", "-b", broker.listen, "-C", "-t", topic, "-e", "-q", "-f", "%o %k %s\n"]
    return subprocess.run(command, check=True, capture_output=True, text=True, timeout=60).stdout.splitlines()


def by_crs2(broker, topic, *options):
    status, output, error = cli_command.run(broker, "consume", topic, "-e", "--json", *options)
    assert status == 0, error
    return ["{offset} {key} {payload}".format(**json.loads(line)) for line in output.splitlines()]


def by_srwv(broker, topic):
    found, offset = [], 0
    with srwv_wire.Client(broker.listen) as client:
        while records := client.fetch(topic, offset, max_bytes=1 << 20)["records"]:
            found += [f"{r['offset']} {r['key'].decode()} {r['value'].decode()}" for r in records]
            offset = records[-1]["offset"] + 1
    return found


def everywhere(brokers, topic):
    """The records, if all protocols of all brokers agree."""
    results = [read(broker, topic) for broker in brokers for read in (by_kafka, by_crs2, by_srwv)]
    return results[0] if all(result == results[0] for result in results) else None


def produce(broker, topic, *batches):
    """A batch is a string with one letter for each record; x stands for the key that is erased."""
    with contextlib.closing(kafka_wire.Client(broker.listen)) as client:
        for batch in batches:
            records = [(KEY, SECRET) if letter == "x" else (letter, "value") for letter in batch]
            assert client.produce_batch(topic, dict(records=records))["error_code"] == 0


@pytest.mark.parametrize(
    "storage, batches", [("arrays", "xa-axb-xx-c"), ("arrays", "a-bxx"), ("arrays", "x"), ("packed", "ax-xx-xx")]
)
def test_consumers_of_every_protocol_pass_the_gaps(broker, second_broker, new_name, storage, batches):
    brokers, topic, group = [broker, second_broker], new_name(), new_name()
    settings = json.dumps({"pgcursus.storage.format": storage})
    sql(broker.dsn, f"SELECT pgcursus.create_topic('{topic}', 1, '{settings}')")
    produce(broker, topic, *batches.split("-"))
    letters = batches.replace("-", "")
    assert len(everywhere(brokers, topic)) == len(letters)  # the brokers have cached them
    sql(broker.dsn, f"SELECT pgcursus.erase('{topic}', '{KEY}'::text)")
    remaining = [f"{offset} {letter} value" for offset, letter in enumerate(letters) if letter != "x"]
    wait_until(lambda: everywhere(brokers, topic) == remaining, what="the brokers to forget the records")
    assert by_crs2(second_broker, topic, "-g", group) == remaining
    assert sql(broker.dsn, f"SELECT lag FROM pgcursus.group_lag WHERE topic = '{topic}'") == [["0"]]

    produce(second_broker, topic, "z")
    assert everywhere(brokers, topic) == [*remaining, f"{len(letters)} z value"]
    assert by_crs2(second_broker, topic, "-g", group) == [f"{len(letters)} z value"]
    streamed = cli_command.run(broker, "consume", topic, "--stream", "-n", len(remaining) + 1, "-f", "%o\\n")[1]
    assert streamed.split() == [line.split()[0] for line in everywhere(brokers, topic)]


def test_no_dump_and_no_response_has_an_erased_key_or_its_payloads(brokers, db, database):
    db.execute("""SELECT create_topic('t', 1, '{"cleanup.policy": "compact"}'), configure_queue('q', topic => 't')""")
    produce(brokers[0], "t", "xxxxa" * 20)
    receipts = [row[0] for row in db.execute("SELECT receipt FROM take('q', 't', 3, lease => '1 hour')")]
    db.execute(
        "SELECT reject(%s, reason => %s), reject(%s), retry(%s, '1 hour', %s)",
        [*receipts[:1], SECRET, *receipts[1:], SECRET],
    )
    wait_until(lambda: len(db.execute("TABLE dead_letters").fetchall()) == 2, what="the dead letters")
    db.execute("SELECT redrive('q', 't', ARRAY[min(id)]) FROM dead_letters")
    db.execute("SELECT take('q', 't', lease => '1 hour'), take('q', 't', lease => '1 hour')")
    with srwv_wire.Client(brokers[0].listen) as client:
        client.call("trigger_log_compaction")
    db.execute("SELECT publish('t', %s::text, %s::text, deliver_at => now() + '1 day')", [KEY, SECRET])
    assert cli_command.run(brokers[0], "topic", "create", "events", "-p", 1, "--event-sourcing")[0] == 0
    db.execute(
        "SELECT append_stream_batch('events', %s::text, 1, '{E,E}', ARRAY[%s, %s]::text[])", [KEY, SECRET, SECRET]
    )
    db.execute("SELECT save_snapshot('events', %s::text, 2, %s::text)", [KEY, SECRET])

    def traces():
        texts = {"dump": subprocess.run(["pg_dump", database], check=True, capture_output=True, text=True).stdout}
        for number, broker in enumerate(brokers):
            for topic in "t", "t.dlq", "events":
                texts[number, topic] = str([read(broker, topic) for read in (by_kafka, by_crs2, by_srwv)])
            texts[number, "stream"] = cli_command.run(broker, "stream", "read", "events", KEY)[1].replace(KEY, "")
        words = [form for word in (KEY, SECRET) for form in (word, word.encode().hex())]
        return [name for name, text in texts.items() if any(word in text for word in words)]

    assert len(traces()) == 9
    with db.transaction():
        db.execute("SELECT publish('t', %s::text, %s::text)", [KEY, SECRET])
        db.execute("SELECT erase('t', %s::text), erase('events', %s::text)", [KEY, KEY])
    wait_until(lambda: traces() == [], what="the brokers to forget the records")
    assert db.execute("SELECT count(*) FROM take('q', 't', 100)").fetchone() == (20,)


def test_appends_continue_and_a_rollback_erases_nothing(broker, second_broker, new_name):
    brokers, topic = [broker, second_broker], new_name()
    sql(broker.dsn, f"SELECT pgcursus.create_topic('{topic}', 1)")
    produce(broker, topic, "a", "x")
    with connect(broker.dsn) as eraser:
        eraser.execute("SELECT erase(%s, %s::text)", [topic, KEY])
        produce(second_broker, topic, "b")
        sql(broker.dsn, f"SELECT pgcursus.publish('{topic}', 'c'::text, 'value'::text)")
        wait_until(lambda: len(everywhere(brokers, topic) or []) == 4, what="the relay")
        eraser.rollback()
        assert len(everywhere(brokers, topic)) == 4
        eraser.isolation_level = psycopg.IsolationLevel.REPEATABLE_READ
        with pytest.raises(psycopg.errors.InvalidTransactionState):
            eraser.execute("SELECT erase(%s, %s::text)", [topic, KEY])


COPIERS = {
    "a-dead-letter": "SELECT reject(receipt) FROM take('q', 't')",
    "a-window": "SELECT take('q', 't')",
    "a-new-queue": "SELECT take('new', 't')",
    "a-snapshot": f"SELECT save_snapshot('t', '{KEY}'::text, 1, '{SECRET}'::text)",
    "an-event": f"SELECT append_stream('t', '{KEY}'::text, 61, 'E', '{SECRET}'::text)",
}


@pytest.mark.parametrize("is_first", [True, False], ids=["erase-first", "erase-second"])
@pytest.mark.parametrize("copier", COPIERS)
def test_a_concurrent_transaction_leaves_no_copy(brokers, db, database, copier, is_first):
    assert cli_command.run(brokers[0], "topic", "create", "t", "-p", 1, "--event-sourcing")[0] == 0
    db.execute("SELECT configure_queue('q', topic => 't')")
    db.execute("SELECT append_stream('t', %s::text, n, 'E', %s::text) FROM generate_series(1, 60) n", [KEY, SECRET])
    statements = [f"SELECT erase('t', '{KEY}'::text)", COPIERS[copier]][:: 1 if is_first else -1]
    with concurrent.futures.ThreadPoolExecutor() as threads, connect(database) as first:
        first.execute(statements[0])
        second = threads.submit(db.execute, statements[1])
        waiting = f"SELECT FROM pg_stat_activity WHERE pid = {db.info.backend_pid} AND wait_event_type = 'Lock'"
        wait_until(lambda: second.done() or sql(database, f"SELECT count(*) FROM ({waiting}) w") == [["1"]])
        first.commit()
        assert (second.exception() is not None) == (is_first and copier in ("a-snapshot", "an-event"))
    dump = subprocess.run(["pg_dump", database], check=True, capture_output=True, text=True).stdout
    assert KEY.encode().hex() not in dump and SECRET.encode().hex() not in dump
