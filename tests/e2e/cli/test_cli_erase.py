"""`topic erase`, and the route of the management API that it calls."""

import base64
import concurrent.futures
import contextlib
import json

import pytest

from api_client import Api
from cli_command import run
from credentials import set_user
from harness import SqlSession, sql, wait_until
from kafka_requests import Kafka

pytestmark = pytest.mark.gate

SECRET = "customer-4711"


def publish(dsn, topic, *keys):
    sql(dsn, ";".join(f"SELECT pgcursus.publish_now('{topic}', '{key}'::bytea, 'v', 0)" for key in keys))


def offsets(dsn, topic):
    return [int(n) for [n] in sql(dsn, f"""SELECT "offset" FROM pgcursus.records('{topic}') ORDER BY 1""")]


def erase(broker, topic, *words):
    status, out, errors = run(broker, "topic", "erase", topic, *words)
    assert status == 0, errors
    return out + errors


def test_a_key_is_counted_and_erased_with_its_copies(broker, topic):
    publish(broker.dsn, topic, "ann", "bob", "ann", "bob")
    sql(
        broker.dsn,
        f"""SELECT pgcursus.publish('{topic}', 'ann', 'v', deliver_at => now() + '1 day');
            SELECT pgcursus.configure_queue('{topic}', topic => '{topic}')""",
    )
    sql(broker.dsn, f"SELECT pgcursus.reject(receipt) FROM pgcursus.take('{topic}', '{topic}', 1)")
    counts = f"2 records, 1 delayed record and 1 dead letter of topic {topic}.\n"
    assert erase(broker, topic, "--key", "ann", "--dry-run") == f"Would erase {counts}pgcursus: nothing was erased\n"
    assert json.loads(erase(broker, topic, "--key", "ann", "-njq")) == dict(records=2, delayed=1, dead_letters=1)
    assert offsets(broker.dsn, topic) == [0, 1, 2, 3]
    assert erase(broker, topic, "--key", "ann") == f"Erased {counts}"
    assert offsets(broker.dsn, topic) == [1, 3]
    assert erase(broker, topic, "--key", "ann") == f"No record of topic {topic} matches.\n"


def test_the_history_of_a_key_is_counted_and_erased_although_its_record_is_gone(broker, topic):
    publish(broker.dsn, topic, "ann", "bob")
    sql(broker.dsn, f"SELECT pgcursus.configure_queue('{topic}', topic => '{topic}', history => '1 day')")
    sql(broker.dsn, f"SELECT pgcursus.acknowledge(receipt) FROM pgcursus.take('{topic}', '{topic}', 2)")
    assert run(broker, "topic", "trim", topic, "-p", 0, "--before", 2)[0] == 0
    for words, kept in (["--dry-run"], ["bob", "ann"]), ([], ["bob"]):
        assert "No record" not in erase(broker, topic, "--key", "ann", *words)
        attempts = run(broker, "queue", "history", topic, "--json")[1].splitlines()
        assert [json.loads(line)["key"] for line in attempts] == kept


def test_records_are_selected_by_offset_and_by_time(broker, make_topic):
    topic = make_topic(2)
    publish(broker.dsn, topic, *"abcdefgh")
    assert "Erased 4 records" in erase(broker, topic, "-p", 0, "--offsets", "1,3-5,4,99")
    assert "No record" in erase(broker, topic, "-p", 1, "--since", "@1d")
    assert "No record" in erase(broker, topic, "--until", "@1d")
    assert "No record" in erase(broker, topic, "--since", "@9999999999")
    assert offsets(broker.dsn, topic) == [0, 2, 6, 7]
    assert "Erased 1 record," in erase(broker, topic, "--since", "1d", "--key", "g")
    assert "Erased 3 records" in erase(broker, topic, "--since", "@2020-01-01", "--until", "@9999999999")
    assert offsets(broker.dsn, topic) == []


def test_binary_and_empty_keys_select_only_their_records(broker, topic):
    publish(broker.dsn, topic, "a", r"\x6100ff", r"\xfe", "")
    erase(broker, topic, "--key-base64", "YQD/")
    erase(broker, topic, "--key", "\udcfe")
    assert offsets(broker.dsn, topic) == [0, 3]
    assert Api(broker).post(f"/topics/{topic}/erase", dict(key="", since=0))[1]["records"] == 1
    assert offsets(broker.dsn, topic) == [0]


def test_a_wrong_command_erases_nothing(broker, make_topic):
    topic, events = make_topic(2), make_topic(event_sourcing=True)
    publish(broker.dsn, topic, "a", "b")
    lists = "", "1,", "-1", "1-", "2-1", "1-2-3", "1 2", "x", "9" * 19
    for expected, message, *words in [
        (2, "is required", topic, "-p", 0),
        (2, "must not be empty", topic, "--key", "", "--since", "@1d"),
        (2, "must not be empty", topic, "--key-base64=", "--since", "@1d"),
        (2, "cannot be combined", topic, "--key", "a", "--key-base64", "Yg=="),
        (2, "for --since", topic, "--key", "a", "--since", ""),
        (2, "for --until", topic, "--until", "5"),
        *((2, "for --offsets", topic, "-p", 0, f"--offsets={text}") for text in lists),
        (1, "not valid Base64", topic, "--key-base64", "a"),
        (1, f'pgcursus: cannot erase from topic "{topic}": offsets need a partition', topic, "--offsets", "0"),
        (1, "no partition 2", topic, "-p", 2, "--key", "a"),
        (1, "more than 1000000 offsets", topic, "-p", 0, "--offsets", "0-" + "9" * 18),
        (1, "since is later than until", topic, "--since", "@1h", "--until", "@2h"),
        (1, "only a whole aggregate", events, "--offsets", "0"),
        (1, "does not exist", "no-such-topic", "--key", "a"),
    ]:
        status, out, errors = run(broker, "topic", "erase", *words)
        assert (status, out) == (expected, "") and message in errors, (words, errors)
    assert offsets(broker.dsn, topic) == [0, 1]


def test_a_wrong_request_erases_nothing(broker, topic):
    publish(broker.dsn, topic, "a", "a")
    for query, body in [
        ("", {}),
        ("?key=a", {}),
        ("?key_base64=YQ==", {}),
        ("", dict(key=None, since=0)),
        ("", dict(key={"base64": "YQ=="})),
        ("", dict(key="a\0b")),
        ("", dict(key="a", key_base64="YQ==")),
        ("", dict(key="a", max_count=1)),
        ("", dict(until=1 << 62)),
        *(("", dict(key="a", offsets=text)) for text in ("", "0,", "1-0", "0,x", [0])),
    ]:
        assert Api(broker).post(f"/topics/{topic}/erase{query}", body)[0] == 400, (query, body)
    assert offsets(broker.dsn, topic) == [0, 1]


def test_the_key_is_in_no_log_and_no_audit_event(database, start_broker):
    sql(database, "SELECT pgcursus.create_topic('t', 1)")
    publish(database, "t", SECRET)
    for user, operation in ("ann", "delete"), ("bob", "read"):
        set_user(database, user, "", "secret")
        sql(database, f"SELECT pgcursus.add_acl_entry('topic', 't', 'User:{user}', '{operation}')")
    broker = start_broker(database, enable_sasl=True, log_level="debug")
    for user, words, expected in ("bob", [], 1), ("ann", ["-p", 7], 1), ("ann", ["-n"], 0), ("ann", [], 0):
        login = "--user", user, "--password", "secret"
        status, _, errors = run(broker, "topic", "erase", "t", "--key", SECRET, *login, *words)
        assert status == expected, errors
    query = "SELECT principal, outcome FROM pgcursus.audit_log a WHERE a::text ~ 'erase' ORDER BY 1, 2"
    wait_until(lambda: len(sql(database, query)) >= 3, what="the audit events")
    assert sql(database, query) == [["ann", "ok"], ["ann", "rejected"], ["bob", "denied"]]
    text = broker.log_text() + str(sql(database, "SELECT * FROM pgcursus.audit_log"))
    for form in SECRET, SECRET.encode().hex(), base64.b64encode(SECRET.encode()).decode():
        assert form not in text


@pytest.mark.slow
def test_waiting_erasures_leave_connections_for_other_requests(database, start_broker):
    names = [f"t{n}" for n in range(6)]
    for name in names:
        sql(
            database,
            f"SELECT pgcursus.create_topic('{name}', 1), pgcursus.configure_queue('{name}', topic => '{name}')",
        )
        publish(database, name, "a", "b")
    broker = start_broker(database, append_lock_timeout_ms=3600000)
    waiting = "SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"
    waiting = f"SELECT count(*) FROM ({waiting} AND query ~ 'erase_for_client') w"
    with concurrent.futures.ThreadPoolExecutor(len(names)) as pool, SqlSession(database) as worker:
        worker.run("BEGIN;" + "".join(f"SELECT pgcursus.take('{name}', '{name}', 1);" for name in names))
        erasures = [pool.submit(Api(broker).post, f"/topics/{name}/erase", dict(key="a")) for name in names]
        wait_until(lambda: sql(database, waiting) != [["0"]], what="an erasure that waits")
        with contextlib.closing(Kafka(broker.listen)) as kafka:
            kafka.create_topics("other")
            kafka.produce("t0", "v")
            kafka.delete_topic("other")  # needs a connection of the erasures' pool
        assert sql(database, waiting) == [["1"]]
        worker.run("COMMIT")
        assert [erasure.result()[1]["records"] for erasure in erasures] == [1] * len(names)


@pytest.mark.slow
def test_an_erasure_that_times_out_says_what_it_waits_for(database, start_broker):
    sql(database, "SELECT pgcursus.create_topic('t', 1), pgcursus.configure_queue('q', topic => 't')")
    publish(database, "t", "a")
    broker = start_broker(database, append_lock_timeout_ms=20, movable_clock=True)
    with concurrent.futures.ThreadPoolExecutor(1) as pool, SqlSession(database) as worker:
        worker.run("BEGIN; SELECT pgcursus.take('q', 't', 1)")
        erasure = pool.submit(Api(broker).post, "/topics/t/erase", dict(key="a"))
        waiting = "SELECT 1 FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query ~ 'erase_for_client'"
        wait_until(lambda: sql(database, waiting), what="an erasure that waits")
        broker.advance_clock(3601)
        status, response = erasure.result()
    assert status == 503 and "the topic's workers" in response["message"]
    assert offsets(database, "t") == [0]
