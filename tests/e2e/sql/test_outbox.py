"""publish() and the outbox relay: records reach the log and wake consumers on every broker."""

import subprocess
import threading
import time

import pytest

import harness
import kafka_wire
import srwv_wire
from api_client import Api
from crs2client import BrokerError
from deployment import wait_for_discovery
from harness import CLI, SqlSession, sql, wait_until

NEVER_MS = 600_000  # a poll interval longer than any test


def is_relay(broker):
    return broker.metric("pgcursus_outbox_active") == 1


def relay_of(brokers):
    def only_relay():
        relays = list(filter(is_relay, brokers))
        return len(relays) == 1 and relays[0]

    return wait_until(only_relay, what="exactly one outbox relay")


def test_a_published_record_wakes_consumers_of_every_broker(database, start_broker):
    brokers = [start_broker(database, wait_poll_interval_ms=NEVER_MS) for _ in range(2)]
    relay_of(brokers)
    wait_for_discovery(*brokers)
    with brokers[0].client() as one, brokers[1].client() as two:
        one.call("CREATE", topic="t", partitions=1)
        for number in range(3):  # both while the relay polls and when it is idle
            pending = [
                (c, c.send("CONSUME", dict(topic="t", partition=0, offset=number, member="m", wait_ms=25_000)))
                for c in (one, two)
            ]
            time.sleep(0.1)
            sql(database, f"SELECT pgcursus.publish('t', 'k', 'record {number}')")
            for client, request in pending:
                assert [r.payload for r in client.response(request).batch.records] == [b"record %d" % number]
            if number == 1:
                wait_until(
                    lambda: sql(database, "SELECT last_value FROM pgcursus_internal.outbox_relay_idle") == [["1"]],
                    every=0.2,
                    what="an idle relay",
                )


@pytest.mark.slow
def test_a_locked_partition_delays_only_its_own_records(database, start_broker):
    broker = start_broker(database)
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=2)
        with SqlSession(database) as holder:
            holder.run("BEGIN; SELECT pgcursus.publish_now('t', 'k', 'kept', 0)")
            sql(
                database,
                "SELECT pgcursus.publish('t', 'k', 'behind it', 0), pgcursus.publish('t', 'k', 'beside it', 1)",
            )
            wait_until(
                lambda: [r.payload for r in client.consume_all("t", 1)] == [b"beside it"], what="the other partition"
            )
            wait_until(lambda: broker.metric("pgcursus_outbox_delay_seconds") > 0.1, every=0.1, what="a reported delay")
            holder.run("COMMIT")
        wait_until(
            lambda: [r.payload for r in client.consume_all("t", 0)] == [b"kept", b"behind it"], what="its records"
        )
        wait_until(lambda: broker.metric("pgcursus_outbox_delay_seconds") == 0, every=0.1, what="no delay")


def test_dropped_records_are_counted_and_logged(database, start_broker):
    broker = start_broker(database)
    sql(database, "SELECT pgcursus.create_topic('gone'), pgcursus.create_topic('t')")
    with SqlSession(database) as application, broker.client() as client:
        application.run(
            "BEGIN; SELECT pgcursus.publish('gone', 'k', n) FROM generate_series(1, 3) n;"
            "SELECT pgcursus.publish('t', 'k', n, idempotency_key => 'same') FROM generate_series(1, 3) n"
        )
        client.call("DELETE", topic="gone")
        application.run("COMMIT")
    series = 'pgcursus_outbox_dropped_records_total{reason="%s"}'
    wait_until(
        lambda: [harness.metric_of(broker, series % reason) for reason in ("topic_removed", "duplicate")] == [3, 2],
        what="counted drops",
    )
    assert [(e["message"], e["records"]) for e in broker.events() if "partition" in e and e.get("topic") == "gone"] == [
        ("dropped published records", "3")
    ]


@pytest.mark.slow
def test_the_delay_is_the_age_of_the_oldest_outbox_record(database, start_broker):
    sql(database, "SELECT pgcursus.create_topic('t', partitions => 1)")
    with SqlSession(database) as holder:
        holder.run("BEGIN; SELECT pgcursus.publish_now('t', 'k', 'first')")
        sql(
            database,
            "SELECT pgcursus.publish('t', 'k', 'old'); UPDATE pgcursus_internal.outbox_records SET staged_at = now() - '1 hour'::interval",
        )
        broker = start_broker(database)
        wait_until(lambda: broker.metric("pgcursus_outbox_delay_seconds") >= 3600, what="a delay older than the broker")
        holder.run("COMMIT")
    wait_until(lambda: broker.metric("pgcursus_outbox_delay_seconds") == 0, every=0.1, what="no delay")
    # Simulate a row restored from a dump while the broker is running.
    sql(
        database,
        "BEGIN; SELECT pgcursus.publish('t', 'k', 'foreign'); UPDATE pgcursus_internal.outbox_records SET xid = '9000000000'; COMMIT",
    )
    with broker.client() as client:
        wait_until(
            lambda: [r.payload for r in client.consume_all("t", 0)] == [b"first", b"old", b"foreign"],
            what="all records",
        )


def test_every_interface_rejects_deleting_an_outbox_topic(broker):
    database = broker.dsn
    sql(
        database,
        "CREATE TABLE customers (id int PRIMARY KEY); SELECT pgcursus.create_topic('t'); SELECT pgcursus.outbox('customers', 't')",
    )
    with broker.client() as client:
        with pytest.raises(BrokerError, match="topic_delete_blocked.*public.customers"):
            client.call("DELETE", topic="t")
        with pytest.raises(BrokerError, match="create_topic_failed.*public.customers"):
            client.call("CREATE", topic="t", auth_policy="deny_write")
    with srwv_wire.Client(broker.listen) as client, pytest.raises(srwv_wire.Rejected, match="public.customers"):
        client.call("delete_topic", name="t")
    kafka = kafka_wire.Client(broker.listen)
    [response] = kafka.call("delete_topics", 5, topic_names=["t"], timeout_ms=600_000)["responses"]
    kafka.close()
    assert response["error_code"] == 44 and "public.customers" in response["error_message"]  # POLICY_VIOLATION
    status, reply, _ = Api(broker).request("DELETE", "/api/v1/topics/t")
    assert status == 409 and "public.customers" in str(reply)
    delete = [CLI, "-b", broker.listen, "topic", "delete", "t"]
    assert "public.customers" in subprocess.run(delete, capture_output=True, text=True).stderr
    sql(database, "INSERT INTO customers VALUES (1); SELECT pgcursus.drop_outbox('customers')")
    subprocess.run(delete, check=True)


def test_an_outbox_shows_no_rows_in_logged_plans(broker, topic):
    sql(broker.dsn, f"CREATE TABLE orders (id int PRIMARY KEY); SELECT pgcursus.outbox('orders', '{topic}')")
    with SqlSession(broker.dsn) as session:
        session.run("SET client_min_messages = log; SET debug_print_plan = on; SET debug_pretty_print = off")
        plans = " ".join(" ".join(session.run("INSERT INTO orders VALUES (123456)")).split())
    assert "PLANNEDSTMT" in plans and "49 50 51 52 53 54" not in plans  # the digits as bytes


def publish_until(stop, dsn, name, committed):
    """Publishes transactions of three keyed records and rolls back every tenth."""
    with SqlSession(dsn) as session:
        number = 0
        while not stop.is_set():
            number += 1
            end = "ROLLBACK" if number % 10 == 0 else "COMMIT"
            calls = "; ".join(
                f"SELECT pgcursus.publish('t', 'key-{(number + part) % 7}', '{name} {number} {part}')"
                for part in range(3)
            )
            session.run(f"BEGIN; {calls}; {end}")
            if end == "COMMIT":
                committed += [f"{name} {number} {part}" for part in range(3)]


@pytest.mark.slow
def test_records_are_relayed_once_and_in_order_while_brokers_are_killed(database, start_broker):
    brokers = [start_broker(database) for _ in range(2)]
    with brokers[0].client() as client:
        client.call("CREATE", topic="t", partitions=4)
    stop, committed = threading.Event(), [[] for _ in range(3)]
    publishers = [
        threading.Thread(target=publish_until, args=(stop, database, f"p{n}", committed[n])) for n in range(3)
    ]
    for publisher in publishers:
        publisher.start()
    try:
        for _ in range(3):
            relay = relay_of(brokers)
            moved = relay.metric("pgcursus_outbox_records_total")
            wait_until(lambda: relay.metric("pgcursus_outbox_records_total") > moved + 50, what="relayed records")
            relay.kill()
            brokers.remove(relay)
            brokers.append(start_broker(database))
    finally:
        stop.set()
        for publisher in publishers:
            publisher.join(60 * harness.SLOWNESS)
    wait_until(
        lambda: sql(database, "SELECT count(*) FROM pgcursus_internal.outbox_records") == [["0"]],
        what="an empty outbox",
    )
    rows = sql(database, "SELECT partition, convert_from(payload, 'UTF8') FROM pgcursus.records ORDER BY 1, \"offset\"")
    assert sorted(payload for _, payload in rows) == sorted(payload for list_ in committed for payload in list_)
    last_seen = {}
    for partition, payload in rows:
        name, number, part = payload.split()
        assert last_seen.get((partition, name), (0, 0)) < (int(number), int(part))
        last_seen[partition, name] = int(number), int(part)


def test_the_relay_catches_up_on_many_held_partitions_without_new_records(broker, new_name):
    """At one partition for each periodic check, this would take minutes."""
    topic = new_name()
    each = f"SELECT count(pgcursus.%s('{topic}', 'k', 'v', p)) FROM generate_series(0, 199) p"
    waiting = f"SELECT count(*), bool_and(is_held) FROM pgcursus_internal.outbox_records WHERE topic = '{topic}'"
    sql(broker.dsn, f"SELECT pgcursus.create_topic('{topic}', 200)")
    with SqlSession(broker.dsn) as application:
        application.run("BEGIN; " + each % "publish_now")
        sql(broker.dsn, each % "publish")
        wait_until(lambda: sql(broker.dsn, waiting) == [["200", "t"]], what="the held records")
        application.run("COMMIT")
    wait_until(lambda: sql(broker.dsn, waiting)[0][0] == "0", what="an empty outbox")
