"""A broker opens PostgreSQL connections on demand, closes idle ones and stays within max_database_connections."""

import concurrent.futures
import contextlib
import threading
import time

import psycopg
import pytest

from crs2_consumer import Consumer
from crs2client import BrokerError
from harness import SLOWNESS, Load, SqlSession, dsn_with, notifications_from_others, sql, status_of, wait_until

pytestmark = pytest.mark.gate

IDLE_CONNECTIONS = 4
SCRAPE_STATEMENTS = 7  # with which the housekeeping leader collects statistics for a request to /metrics
FAILURES = "pgcursus_database_connection_failures_total"
OF_BROKERS = "FROM pg_stat_activity WHERE datname = current_database() AND application_name LIKE 'pgcursus %'"


def count_backends(dsn, condition="true"):
    return int(sql(dsn, f"SELECT count(*) {OF_BROKERS} AND {condition}")[0][0])


def create_topic(broker, topic, partitions=4):
    with broker.client() as client:
        client.call("CREATE", topic=topic, partitions=partitions)


def wait_for_idle_count(broker):
    wait_until(lambda: count_backends(broker.dsn) == IDLE_CONNECTIONS, every=0.2, what="the closing of connections")


def attempt(broker, command, **fields):
    """Sends a request that is expected to block, and may time out."""
    with broker.client() as client, contextlib.suppress(BrokerError):
        client.call(command, **fields)


def publish(broker, topic, partition, acks):
    with broker.client() as client:
        return client.publish(topic, "x", partition, acks=acks)


@pytest.mark.slow
def test_connections_open_under_load_and_close_when_idle(start_broker, database):
    broker = start_broker(database, max_database_connections=8, database_idle_timeout_ms=500)
    create_topic(broker, "t")
    with Load([broker], "t", 4, threads=8) as load:
        wait_until(lambda: count_backends(database) > IDLE_CONNECTIONS, what="further connections")
        load.wait_for_acks(200)
        assert broker.metric("pgcursus_database_connections") <= broker.metric("pgcursus_database_connections_max") == 8
    load.verify(broker)
    assert not load.rejections
    with broker.client() as waiting:
        waiting.send("CONSUME", dict(topic="t", partition=0, offset=10**6, member="m", wait_ms=20000))
        wait_for_idle_count(broker)
    assert status_of(broker, "/ready") == 200
    publish(broker, "t", 0, "all")


def test_locked_partitions_leave_connections_for_other_work(start_broker, database):
    broker = start_broker(database, max_database_connections=8, tail_cache_bytes=0)
    locked = [f"locked{number}" for number in range(4)]
    for topic in [*locked, "free"]:
        create_topic(broker, topic, 1)
    with concurrent.futures.ThreadPoolExecutor(16) as pool, SqlSession(database) as holder:
        holder.run("BEGIN")
        for topic in locked:
            holder.run(f"SELECT pgcursus.publish_now('{topic}', 'k', 'held')")
        blocked = [pool.submit(publish, broker, topic, 0, acks) for topic in locked[:3] for acks in ("1", "all")]
        pool.submit(attempt, broker, "DELETE", topic=locked[3])
        wait_until(lambda: count_backends(database, "wait_event_type = 'Lock'") >= 2, what="lock waits")
        for acks in ("1", "all"):
            publish(broker, "free", 0, acks)
        create_topic(broker, "new")
        with broker.client() as client:
            assert len(client.consume_all("free", 0)) == 2
            Consumer(client, "g", "free").commit(0, 1)
        assert not any(future.done() for future in blocked)
        assert broker.metric("pgcursus_database_connections") <= 8
        holder.run("COMMIT")
        assert sorted(future.result()["last_offset"] for future in blocked) == [1, 1, 1, 2, 2, 2]


@pytest.mark.slow
@pytest.mark.parametrize("way", ["silent", "stopped"])
def test_a_missing_standby_leaves_connections_for_other_work(start_broker, pair, way):
    dsn = pair.primary.create_database()
    broker = start_broker(dsn, max_database_connections=8, tail_cache_bytes=0)
    for topic in ("durable", "fast"):
        create_topic(broker, topic, 4)
    publish(broker, "fast", 0, "all")
    with broker.client() as client, concurrent.futures.ThreadPoolExecutor(16) as pool:
        consumer = Consumer(client, "g", "fast")
        # The broker responds from memory once PostgreSQL has confirmed the member.
        wait_until(
            lambda: client.call("HEARTBEAT", **consumer.fields())
            and broker.metric("pgcursus_heartbeats_written_total"),
            what="a heartbeat from memory",
        )
        with contextlib.ExitStack() as outage:
            if way == "silent":
                outage.enter_context(pair.standby.stopped_receiver())
            else:
                pair.standby.stop()
                outage.callback(pair.standby.start)
            blocked = [pool.submit(publish, broker, "durable", partition, "all") for partition in range(4)]
            for number in range(4):
                pool.submit(attempt, broker, "CREATE", topic=f"new{number}")
            publish(broker, "fast", 1, "1")
            if way == "silent":
                # If a second CREATE gets the unreserved connection, it waits for the first one's lock instead.
                is_blocked = "wait_event IN ('SyncRep', 'advisory')"
                wait_until(lambda: count_backends(dsn, is_blocked) >= 3, what="blocked connections")
            else:
                wait_until(lambda: "a synchronous standby is missing" in broker.log_text(), what="the warning")
            written = broker.metric("pgcursus_heartbeats_written_total")

            def other_work_continues():
                publish(broker, "fast", 2, "1")
                assert len(client.consume_all("fast", 0)) == 1
                client.call("LIST")
                client.call("HEARTBEAT", **consumer.fields())
                return broker.metric("pgcursus_heartbeats_written_total") > written + 1

            wait_until(other_work_continues, what="written heartbeats")
            assert sql(dsn, "SELECT is_alive FROM pgcursus_internal.registered_brokers()") == [["t"]]
            assert broker.metric("pgcursus_database_connections") <= 8
            assert not any(future.done() for future in blocked)
        assert [future.result()["last_offset"] for future in blocked] == [0] * 4


@pytest.mark.slow
def test_idle_brokers_hold_four_connections_and_send_few_statements(start_broker, database):
    brokers = [start_broker(database, database_idle_timeout_ms=3000)]
    # The broker that has both roles sends the most statements.
    for role in "pgcursus_housekeeping_active", "pgcursus_outbox_active":
        wait_until(lambda: brokers[0].metric(role) == 1, what=role)
    brokers.append(start_broker(database, database_idle_timeout_ms=3000))
    create_topic(brokers[0], "t")
    with Load(brokers, "t", 4) as load:
        load.wait_for_acks(200)
    wait_until(lambda: count_backends(database) == 2 * IDLE_CONNECTIONS, every=0.5, what="the closing of connections")

    def send_few_statements(seconds=15):  # the longest interval of an idle broker's checks
        before = [broker.metric("pgcursus_database_statements_total") for broker in brokers]
        began = time.monotonic()
        time.sleep(seconds)
        after = [broker.metric("pgcursus_database_statements_total") for broker in brokers]
        counts = after[0] - before[0] - SCRAPE_STATEMENTS, after[1] - before[1]
        return max(counts) < 2 * (time.monotonic() - began)

    wait_until(send_few_statements, what="fewer than two statements per second")
    assert count_backends(database) == 2 * IDLE_CONNECTIONS
    # The tasks that an idle broker skips resume when they have something to watch.
    with psycopg.connect(database, autocommit=True) as listener:
        notifications = notifications_from_others(listener)
        listener.execute("SELECT pgcursus.listen('t')")
        wait_until(lambda: listener.execute("SELECT 1") and notifications, what="a notification")


@pytest.mark.slow
def test_a_role_limit_degrades_the_broker_without_a_storm_of_logins(start_broker, make_cluster):
    dsn = make_cluster().create_database()
    sql(dsn, "CREATE ROLE limited LOGIN CONNECTION LIMIT 5 IN ROLE pgcursus_broker")
    broker = start_broker(dsn_with(dsn, user="limited"), ready_grace_ms=0)
    create_topic(broker, "t")
    with Load([broker], "t", 4, threads=8, acks="1") as load:
        wait_until(lambda: broker.metric(FAILURES), what="a rejected login")
        for _ in range(20):
            load.wait_for_acks(20)
            assert status_of(broker, "/ready") == 200
            time.sleep(0.25)
        assert broker.metric(FAILURES) < 30
        assert "could not open another PostgreSQL connection" in broker.log_text()
        sql(dsn, "ALTER ROLE limited CONNECTION LIMIT -1")
        wait_until(lambda: count_backends(dsn) > 5, 30 * SLOWNESS, 0.2, what="further connections")
    assert not load.rejections
    load.verify(broker)


@pytest.mark.slow
def test_five_brokers_and_an_application_share_sixty_connections(start_broker, make_cluster):
    dsn = make_cluster(max_connections=60).create_database()
    assert sql(dsn, "SHOW max_connections") == [["60"]]
    brokers = [start_broker(dsn, max_database_connections=8) for _ in range(5)]
    for topic in ("durable", "fast", "application"):
        create_topic(brokers[0], topic)
    stopping = threading.Event()

    def run_application():
        published = 0
        with psycopg.connect(dsn, autocommit=True) as connection:
            while not stopping.wait(0.05):
                connection.execute("SELECT pgcursus.publish('application', 'k', 'v')")
                published += 1
        return published

    with concurrent.futures.ThreadPoolExecutor(15) as pool:
        sessions = [pool.submit(run_application) for _ in range(15)]
        try:
            with Load(brokers, "durable", 4, threads=15) as durable, Load(brokers, "fast", 4, 15, "1") as fast:
                for number in range(10):
                    durable.wait_for_acks(100)
                    fast.wait_for_acks(100)
                    create_topic(brokers[number % 5], f"new{number}")
                    counts = sql(dsn, f"SELECT count(*) {OF_BROKERS} GROUP BY application_name")
                    assert len(counts) == 5 and max(int(count) for [count] in counts) <= 8
        finally:
            stopping.set()
    published = sum(session.result() for session in sessions)
    for load in (durable, fast):
        assert not load.rejections
        load.verify(brokers[0])
    with brokers[1].client() as client:
        wait_until(lambda: sum(len(client.consume_all("application", p)) for p in range(4)) == published > 0)
    assert [broker.metric(FAILURES) for broker in brokers] == [0] * 5
