"""Brokers behind HAProxy, on a primary with a synchronous standby, and behind PgBouncer."""

import contextlib
import http.client
import re
import signal
import socket
import subprocess
import time

import pytest

import deployment
import srwv_wire
from crs2client import BrokerError, Client
from deployment import PgBouncer, Producers
from harness import BROKER, CLI, ROOT, SLOWNESS, SqlSession, metric_of, sql, status_of, wait_for_database, wait_until

pytestmark = pytest.mark.slow

# A connection attempt that times out is repeated, so the default does not race with anything.
ABANDONS_SILENT_SERVERS = dict(database_connect_timeout_ms=None)


def test_clients_go_to_the_next_broker_only_when_one_is_full(balanced, scratch):
    with deployment.HAProxy(balanced.ports(), scratch, maxconn=2) as proxy, contextlib.ExitStack() as stack:

        def has_connections(expected):
            return [broker.metric("pgcursus_connections") for broker in balanced.brokers] == expected

        clients = []
        for expected in ([1, 0, 0], [2, 0, 0], [2, 1, 0], [2, 2, 0], [2, 2, 1]):
            clients.append(stack.enter_context(Client(proxy.address)))
            wait_until(lambda: has_connections(expected), what=f"the connections {expected}")
        sql(balanced.dsn, "SELECT pgcursus.publish_now('t', 'k', 'v', 0)")
        for client in clients:
            assert [record.payload for record in client.consume("t").records] == [b"v"]


@pytest.mark.parametrize("name", ["haproxy.cfg", "compose.cfg"])
def test_haproxy_considers_a_broker_full_before_the_broker_does(broker, name):
    """Otherwise it would send every new client to a broker that rejects them."""
    text = (ROOT / "deploy" / "haproxy" / name).read_text()
    [maxconn] = re.findall(r"(?m)^  default-server .*maxconn (\d+)", text)
    assert "\n  balance first\n" in text and int(maxconn) < broker.metric("pgcursus_connections_max")


def test_a_rolling_restart_under_load_causes_only_reconnects(balanced, haproxy):
    with Producers([haproxy.address], "t", 3) as producers:
        producers.wait_for_acks(20)
        for number in range(3):
            balanced.brokers[number].stop()
            producers.wait_for_acks(20)
            balanced.restart(number)
            producers.wait_for_acks(20)
    assert producers.errors == []
    assert producers.reconnects >= 3, "the restarted brokers had connections"
    producers.verify(haproxy.address)


def test_a_killed_or_frozen_broker_causes_only_reconnects(balanced, haproxy):
    with Producers([haproxy.address], "t", 3) as producers:
        producers.wait_for_acks(20)
        balanced.brokers[0].kill()
        producers.wait_for_acks(20)
        balanced.restart(0)
        producers.wait_for_acks(20)
        # After the thaw the broker processes requests that the producers have already resent to another broker.
        deployment.freeze(balanced.brokers[1])
        producers.wait_for_acks(20)
        deployment.thaw(balanced.brokers[1])
        producers.wait_for_acks(20)
    assert producers.errors == []
    assert producers.reconnects >= 2
    producers.verify(haproxy.address)


# ---- a primary and a synchronous standby ---------------------------------------------------------


@pytest.mark.parametrize("way", ["refusing", "silent", "unreachable", "frozen"])
def test_publishing_resumes_after_a_failover_and_no_replicated_record_is_lost(pair, start_broker, way):
    dsn = pair.create_database()
    brokers = [start_broker(dsn, **ABANDONS_SILENT_SERVERS) for _ in range(2)]
    with brokers[0].client() as client:
        client.call("CREATE", topic="t", partitions=3, min_in_sync_replicas=1)
    with Producers([broker.listen for broker in brokers], "t", 3) as producers:
        producers.wait_for_acks(100)
        pair.fail_over(way)
        producers.wait_for_acks(50)
    assert {error.class_name for error in producers.errors} <= {"availability"}
    assert producers.reconnects == 0, "the brokers stayed up"
    wait_for_database(*brokers)
    for broker in brokers:
        producers.verify(broker.listen)


def test_a_large_publish_to_a_frozen_primary_fails_as_retriable(pair, start_broker):
    dsn = pair.create_database()
    broker = start_broker(dsn, **ABANDONS_SILENT_SERVERS)
    with broker.client(timeout=20 * SLOWNESS) as client, SqlSession(dsn) as holder:
        client.call("CREATE", topic="t", partitions=1)
        holder.run("BEGIN; LOCK TABLE pgcursus_internal.record_batches IN SHARE MODE")
        client.send("PUBLISH", dict(topic="t", partition=0, message=b"x" * (3 << 20), producerId="p", acks="1"))
        waiting = "SELECT 1 FROM pg_stat_activity WHERE application_name LIKE 'pgcursus%' AND wait_event_type = 'Lock'"
        wait_until(lambda: sql(dsn, waiting), 20 * SLOWNESS, what="a publish that waits inside PostgreSQL")
        pair.fail_over("frozen")
        with pytest.raises(BrokerError) as caught:
            client.response()
        assert caught.value.retryable and "outcome unknown" in caught.value.fields["reason"]


def test_a_broker_does_not_return_to_a_former_primary(pair, start_broker):
    broker = start_broker(pair.create_database(), ready_grace_ms=0, **ABANDONS_SILENT_SERVERS)
    # Backends that wait for the former standby do not notice that their client has disconnected.
    own_sessions = (
        "SELECT 1 FROM pg_stat_activity WHERE application_name LIKE 'pgcursus%'"
        " AND wait_event IS DISTINCT FROM 'SyncRep'"
    )

    def reason():
        connection = http.client.HTTPConnection(broker.http, timeout=5 * SLOWNESS)
        connection.request("GET", "/ready")
        text = connection.getresponse().read().decode()
        connection.close()
        return text

    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=1)
        pair.fail_over("frozen")
        wait_until(lambda: sql(pair.standby.dsn, own_sessions), 20 * SLOWNESS, what="connections to the new primary")
        pair.primary.thaw()
        wait_until(
            lambda: not sql(pair.primary.dsn, own_sessions), 20 * SLOWNESS, what="the closing of the old connections"
        )
        wait_until(lambda: status_of(broker, "/ready") == 200, 20 * SLOWNESS, what="/ready 200")
        assert client.publish("t", "new", acks="1")["last_offset"] == 0
        pair.standby.crash()
        wait_until(lambda: "is a former primary" in reason(), 20 * SLOWNESS, what="a rejection of the old primary")
        assert status_of(broker, "/ready") == 503
        pair.standby.start()
        wait_until(lambda: status_of(broker, "/ready") == 200, 20 * SLOWNESS, what="/ready 200")
        assert [r.payload for r in client.consume("t").records] == [b"new"]


def test_records_lost_in_a_failover_are_not_served_from_the_cache(pair, start_broker):
    dsn = pair.create_database()
    brokers = [start_broker(dsn) for _ in range(2)]
    with brokers[0].client() as client, brokers[1].client() as other:
        client.call("CREATE", topic="t", partitions=1)
        client.publish("t", "kept", acks="all")
        pair.lose_standby()
        client.publish("t", "lost")
        for reader in (client, other):
            assert [r.payload for r in reader.consume("t").records] == [b"kept", b"lost"]
        pair.promote_stopped_standby()
        wait_for_database(*brokers)
        assert client.publish("t", "new")["last_offset"] == 1
        for reader in (client, other):
            assert [r.payload for r in reader.consume("t").records] == [b"kept", b"new"]


def test_without_the_standby_only_acks_all_waits(replicated, start_broker):
    broker = start_broker(replicated.create_database())
    with broker.client() as client, broker.client() as other:
        client.call("CREATE", topic="t", partitions=8)
        client.call("CREATE", topic="two", partitions=1, min_in_sync_replicas=2)
        assert client.publish("two", "x", acks="all")["last_offset"] == 0
        replicated.standby.stop()
        with pytest.raises(BrokerError) as caught:
            client.publish("two", "y", acks="all")
        assert caught.value.code == "insufficient_in_sync_replicas"
        assert (caught.value.fields["current"], caught.value.fields["required"]) == ("1", "2")
        assert client.publish("two", "z", acks="1")["last_offset"] == 1, "acks=1 does not need the standby"

        waiting = [broker.client() for _ in range(4)]
        for partition, producer in enumerate(waiting):
            producer.send("PUBLISH", dict(topic="t", partition=partition, producerId="p", acks="all", message="waits"))
        time.sleep(0.3)
        for partition in range(4, 8):
            assert other.publish("t", "free", partition)["last_offset"] == 0
        assert other.consume("t", 0).records == [], "unreplicated records are not readable"
        assert status_of(broker, "/ready") == 200
        with srwv_wire.Client(broker.listen) as srwv:
            assert (
                srwv.error_code("produce", topic="two", records=[(None, b"y")]) != 0
            ), "SRWV has no acks, and produces as acks=all"
        replicated.standby.start()
        for producer in waiting:
            assert producer.response(command="PUBLISH").json["last_offset"] == 0
            producer.close()
        wait_until(lambda: replicated.standby.is_synchronous(), 20 * SLOWNESS, what="synchronous standby")
        assert client.publish("two", "again", acks="all")["last_offset"] == 2


def test_a_large_publish_waiting_for_the_standby_does_not_block_shutdown(replicated, start_broker):
    broker = start_broker(replicated.create_database(), drain_timeout_ms=500)
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=1)
        with replicated.standby.stopped_receiver():
            client.send("PUBLISH", dict(topic="t", partition=0, message=b"x" * (3 << 20), producerId="p", acks="all"))
            waiting = "SELECT 1 FROM pgcursus.partition_holders JOIN pg_stat_activity USING (pid) WHERE wait_event = 'SyncRep'"
            wait_until(lambda: sql(broker.dsn, waiting), 10 * SLOWNESS, what="a waiting commit")
            broker.stop(within=5)


def test_a_wait_for_the_standby_is_cancelled_after_the_request_times_out(replicated, start_broker):
    broker = start_broker(replicated.create_database(), movable_clock=True, client_request_timeout_ms=300000)
    # After the cancellation, the broker waits in await_replication() to advance the high watermark.
    waiting = "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query NOT LIKE '%await_replication%'"
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=1)
        with replicated.standby.stopped_receiver():
            client.send("PUBLISH", dict(topic="t", partition=0, message="x", producerId="p", acks="all"))
            wait_until(lambda: sql(replicated.primary.dsn, waiting), what="a waiting commit")
            broker.advance_clock(310)
            with pytest.raises(BrokerError) as caught:
                client.response()
            assert caught.value.retryable and "outcome unknown" in caught.value.fields["reason"]
            wait_until(
                lambda: not sql(replicated.primary.dsn, waiting), 10 * SLOWNESS, what="the cancellation of the wait"
            )
            wait_for_database(broker)
            assert client.publish("t", "y")["last_offset"] == 1, "the partition is free again"


def test_a_duplicate_is_acknowledged_only_when_the_standby_has_the_original(replicated, start_broker):
    broker = start_broker(replicated.create_database())
    waiting = "FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=1)
        with replicated.standby.stopped_receiver():
            request = client.send(
                "PUBLISH",
                dict(topic="t", partition=0, message="x", producerId="p", acks="all", isIdempotent=True, seqNum=1),
            )
            # Cancelling the wait for the standby leaves the record committed on the primary only. The broker retries
            # and finds a duplicate.
            cancel = f"SELECT pg_cancel_backend(pid) {waiting}"
            wait_until(lambda: sql(replicated.primary.dsn, cancel), 10 * SLOWNESS, what="a waiting commit")
            wait_until(lambda: sql(replicated.primary.dsn, f"SELECT 1 {waiting}"), 10 * SLOWNESS, what="a second wait")
            client.sock.settimeout(0.5)
            with pytest.raises(TimeoutError):
                client.recv()
            client.sock.settimeout(20 * SLOWNESS)
        assert client.response(request).json["last_offset"] == 0
        assert len(client.consume_all("t")) == 1


# ---- PgBouncer -----------------------------------------------------------------------------------


def test_transaction_pooling_is_rejected_at_startup(empty_database, start_broker, scratch):
    with PgBouncer(empty_database, scratch, "transaction") as pooler:
        broker = start_broker(pooler.dsn, wait=False)
        broker.process.wait(20 * SLOWNESS)
        assert broker.process.returncode == 1
        reasons = [event["reason"] for event in broker.events() if event["level"] == "error"]
        assert len(reasons) == 1 and "transaction mode" in reasons[0] and "pool_mode=session" in reasons[0]
        broker.process.returncode = -9  # the exit is expected; skip the teardown check
    assert sql(empty_database, "SELECT to_regnamespace('pgcursus')") == [[""]], "nothing was installed"


def test_transaction_pooling_is_detected_in_a_busy_pool(database, start_broker, scratch):
    with PgBouncer(database, scratch, "transaction") as pooler:
        sessions = [SqlSession(pooler.dsn) for _ in range(4)]
        try:
            for session in sessions:
                session.run("BEGIN; SELECT 1")
            for session in sessions[1:]:
                session.run("COMMIT")
            broker = start_broker(pooler.dsn, wait=False)
            broker.process.wait(20 * SLOWNESS)
            assert "transaction mode" in broker.log_text()
            broker.process.returncode = -9  # the exit is expected; skip the teardown check
        finally:
            for session in sessions:
                session.__exit__()


def test_an_exhausted_pool_is_distinguished_from_transaction_pooling(database, start_broker, scratch):
    with PgBouncer(database, scratch, "session", pool_size=1) as pooler:
        broker = start_broker(pooler.dsn, wait=False)
        broker.process.wait(30 * SLOWNESS)
        assert broker.process.returncode == 1
        assert "does not serve two connections at once" in broker.log_text()
        broker.process.returncode = -9  # the exit is expected; skip the teardown check


def test_no_program_leaves_settings_in_a_transaction_pool(database, broker, scratch):
    settings = "SELECT name, setting FROM pg_catalog.pg_settings WHERE source = 'session'; SELECT current_user"
    commands = (
        [CLI, "user", "list"],
        [CLI, "user", "remove", "u"],
        [CLI, "import", "--from", broker.listen],
        [BROKER, "migrate"],
    )
    with PgBouncer(database, scratch, "transaction", pool_size=1) as pooler:
        before = sql(pooler.dsn, settings)
        for command in commands:
            done = subprocess.run([*command, "--database", pooler.dsn], capture_output=True, text=True)
            assert done.returncode != 0 and "transaction mode" in done.stderr, command
        script = subprocess.check_output([BROKER, "migrate", "--print"], text=True)
        sql(pooler.dsn, script)
        sql(database, "INSERT INTO pgcursus_internal.schema_migrations VALUES (9999, 'migrations/9999_x.sql', 'x')")
        with pytest.raises(RuntimeError, match="newer"):
            sql(pooler.dsn, script)
        assert sql(pooler.dsn, settings) == before


def test_a_standby_behind_a_transaction_pool_is_not_used(pair, start_broker, scratch):
    with PgBouncer(pair.standby.dsn, scratch, "transaction", pool_size=1) as pooler:
        hosts = ",".join(f"127.0.0.1:{port}" for port in (deployment.port_of_dsn(pair.primary.dsn), pooler.port))
        before = sql(pooler.dsn, "SHOW search_path")
        broker = start_broker(f"postgresql://postgres@{hosts}/pgcursus", read_from_standbys=True)
        wait_until(lambda: "transaction mode" in broker.log_text(), what="the rejection")
        assert sql(pooler.dsn, "SHOW search_path") == before
        broker.stop()


def test_session_pooling_works(database, start_broker, scratch):
    with PgBouncer(database, scratch, "session") as pooler:
        broker = start_broker(pooler.dsn)
        direct = start_broker(database)
        with broker.client() as client, direct.client() as other:
            client.call("CREATE", topic="t", partitions=1)
            assert client.publish("t", "x", acks="all")["last_offset"] == 0
            assert client.consume("t").records[0].payload == b"x"
            other.call("CREATE", topic="t", partitions=2)

            def knows_the_new_partition():
                try:
                    return client.publish("t", "y", 1)
                except BrokerError as error:
                    assert error.code == "partition_not_found"

            # The broker learns of the new partition by a notification.
            wait_until(knows_the_new_partition, 5 * SLOWNESS, what="the new definition")
        subprocess.run([CLI, "user", "list", "--database", pooler.dsn], check=True, capture_output=True)
        broker.stop()
        pooler.check()


# ---- systemd -------------------------------------------------------------------------------------


def test_systemd_is_notified_of_start_reload_and_stop(database, start_broker, scratch, monkeypatch):
    path = scratch / "notify"
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(str(path))
        manager.settimeout(10 * SLOWNESS)
        monkeypatch.setenv("NOTIFY_SOCKET", str(path))
        broker = start_broker(database)
        assert manager.recv(1000).decode() == f"READY=1\nSTATUS=serving clients on {broker.listen}"
        broker.process.send_signal(signal.SIGHUP)
        assert manager.recv(1000).startswith(b"RELOADING=1\nMONOTONIC_USEC=")
        assert manager.recv(1000) == b"READY=1"
        broker.stop()
        assert manager.recv(1000) == b"STOPPING=1"


# ---- notifications -------------------------------------------------------------------------------


def test_a_growing_notification_queue_is_reported_and_blocks_no_clients(make_cluster, start_broker):
    cluster = make_cluster()
    dsn = cluster.create_database()
    brokers = [start_broker(dsn) for _ in range(2)]
    with SqlSession(dsn) as stalled, brokers[0].client() as client, brokers[1].client() as other:
        client.call("CREATE", topic="t", partitions=1)
        # An unrelated listener that is idle in a transaction prevents cleanup of the notification queue.
        stalled.run("LISTEN elsewhere; BEGIN; SELECT 1")
        fill = "SELECT count(pg_notify('elsewhere', n || repeat('x', 7900))) FROM generate_series(1, 1000) n"
        sql(dsn, fill)
        wait_until(
            lambda: metric_of(brokers[0], "pgcursus_notification_queue_usage") > 0.0003,
            10 * SLOWNESS,
            what="a queue in use",
        )
        for number in range(20):
            assert client.publish("t", "x")["last_offset"] == number
        assert len(other.consume_all("t")) == 20
        transactions = (
            "SELECT FROM pg_stat_activity WHERE application_name LIKE 'pgcursus%'"
            " AND state LIKE 'idle in transaction%'"
        )
        wait_until(lambda: not sql(dsn, transactions), what="no broker connection idle in a transaction")
        stalled.run("COMMIT")
        wait_until(
            lambda: metric_of(brokers[0], "pgcursus_notification_queue_usage") < 0.0003,
            10 * SLOWNESS,
            what="an empty queue",
        )
