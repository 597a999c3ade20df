"""PostgreSQL stops, crashes or blocks: clients get retriable errors, and no acknowledged record is lost."""

import contextlib
import json
import signal
import socket
import subprocess
import threading
import time
import urllib.request

import psycopg
import pytest

import kafka_wire
from cli_command import BENCH
from cli_process import feed
from crs2client import BrokerError, Client
from deployment import BEHIND_HAPROXY, HAProxy, port_of_dsn
from harness import SLOWNESS, Load, SqlSession, dsn_with, metric_of, sql, status_of, wait_for_database, wait_until
from proxy import Proxy

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def own_cluster(make_shared_cluster):
    """A cluster that can be stopped without affecting other tests."""
    return make_shared_cluster()


@pytest.fixture
def own_database(own_cluster):
    yield own_cluster.create_database()
    own_cluster.start()  # the test may have left it stopped


def backends(dsn):
    own = dsn_with(dsn, application_name="e2e-test")
    return own, "FROM pg_stat_activity WHERE datname = current_database() AND application_name <> 'e2e-test'"


@pytest.mark.parametrize("way", ["stop", "crash"])
def test_brokers_reconnect_after_a_database_restart(start_broker, own_cluster, own_database, way):
    brokers = [start_broker(own_database, ready_grace_ms=0) for _ in range(2)]
    with brokers[0].client() as client:
        client.call("CREATE", topic="t", partitions=4)
    with Load(brokers, "t", 4, threads=6) as load, brokers[0].client() as client:
        load.wait_for_acks(200)
        waiting = brokers[1].client()
        waiting.send("CONSUME", dict(topic="t", partition=0, offset=1_000_000, member="m", wait_ms=1500))
        getattr(own_cluster, way)()
        wait_until(lambda: status_of(brokers[0], "/ready") == 503, what="/ready 503")
        assert status_of(brokers[0], "/live") == 200
        rejected_before = len(load.rejections)
        wait_until(lambda: len(load.rejections) > rejected_before + 5, what="rejections")
        for command, fields in {
            "CREATE": {"topic": "u"},
            "LIST": {},
            "DESCRIBE": {"topic": "t"},
            "LIST_OFFSETS": {"topic": "t"},
            "CONSUME": dict(topic="t", partition=0, offset=10**6, member="m", isolation="read_uncommitted"),
        }.items():
            with pytest.raises(BrokerError) as caught:
                client.call(command, **fields)
            assert caught.value.retryable and caught.value.class_name == "availability", caught.value
        assert client.call("HELP").text.startswith("OK"), "commands that need no database still work"
        own_cluster.start()
        wait_for_database(*brokers)
        load.wait_for_acks(200)
        try:
            waiting.recv()
        finally:
            waiting.close()
    assert {error.class_name for error in load.rejections} == {"availability"}
    load.verify(brokers[1])
    load.verify(brokers[0])


def test_the_cli_survives_a_database_crash(start_broker, own_cluster, own_database, start):  # noqa: F811
    """`produce`, `consume` and `pgcursus-bench` resume where they were."""
    broker = start_broker(own_database)
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=2)
    producer = start(broker.listen, "produce", "t", stdin=subprocess.PIPE)
    consumers = [start(broker.listen, "consume", "t", *options) for options in ([], ["-g", "g"])]
    bench = start(
        broker.listen,
        "publish",
        "-t",
        "bench",
        "-c",
        2,
        "-s",
        300,
        "--batch",
        10,
        "--verify",
        "-i",
        "-j",
        program=BENCH,
    )
    for count in range(100, 500, 100):
        if count == 300:
            own_cluster.crash()
        feed(producer, range(count - 100, count))
        if count == 300:
            wait_until(lambda: "retrying" in producer.errors.read_text(), what="the loss")
            own_cluster.start()
        wait_until(lambda: all(len(each.numbers()) >= count for each in consumers), what="the records")
    producer.process.stdin.close()
    assert producer.end(terminate=False)[0] == 0, producer.errors.read_text()
    for each in consumers:
        assert each.end()[0] == 0, each.errors.read_text()
        assert sorted(each.numbers()) == list(range(400))
    assert bench.end()[0] == 0, bench.errors.read_text()
    checked = subprocess.run(
        [BENCH, "-b", broker.listen, "consume", "-t", "bench", "--verify", "-j"], capture_output=True
    )
    assert checked.returncode == 0 and json.loads(checked.stdout)["wrong"] == 0, checked.stderr


def test_a_short_database_outage_disconnects_no_clients(start_broker, own_cluster, own_database, scratch):
    """If /ready failed at once, the load balancer would disconnect the clients of every broker."""
    broker = start_broker(own_database, **BEHIND_HAPROXY)
    ports = [int(address.rpartition(":")[2]) for address in (broker.listen, broker.http)]
    with HAProxy([ports], scratch) as proxy, Client(proxy.address) as client:
        client.call("CREATE", topic="t", partitions=1)
        own_cluster.stop()
        wait_until(lambda: broker.metric("pgcursus_database_ready") == 0, what="the loss")
        reported = [event for event in broker.events() if event["message"].startswith("PostgreSQL is not available")]
        assert len(reported) == 1, "the outage is logged once for all connections"
        with urllib.request.urlopen(f"http://{broker.http}/ready") as response:
            assert response.status == 200
            assert json.load(response)["checks"]["database"] != "ok"
        time.sleep(2)  # HAProxy checks every second, and four times a second after a failure
        own_cluster.start()
        wait_for_database(broker)
        assert client.publish("t", "by the same connection")["last_offset"] == 0


def test_connections_are_replaced_after_a_reload(start_broker, own_cluster, own_database):
    broker = start_broker(own_database)
    own, where = backends(own_database)

    def reloads():
        return sum(event["message"] == "configuration reloaded" for event in broker.events())

    for number in range(1, 11):
        broker.process.send_signal(signal.SIGHUP)
        wait_until(lambda: reloads() == number, what="a reload")

    def sessions():
        return {pid for pid, in sql(own, f"SELECT pid {where}")}

    before = sessions()
    sql(own, f"SELECT pg_terminate_backend(pid) {where}")
    wait_until(lambda: sessions() and before.isdisjoint(sessions()), what="new connections")
    wait_for_database(broker)


def test_a_queued_create_survives_a_configuration_reload(start_broker, database):
    broker = start_broker(database, control_connections=1, log_cleanup_policy="compact")
    clients = [broker.client() for _ in range(3)]
    with SqlSession(database) as other:
        other.run("BEGIN; LOCK TABLE pgcursus_internal.topic_definitions IN ACCESS EXCLUSIVE MODE")
        for number, client in enumerate(clients):
            client.send("CREATE", dict(topic=f"t{number}"))
        waiting = "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query ~ 'save_topic'"
        wait_until(lambda: sql(database, waiting) == [["1"]], what="one blocked CREATE with two queued behind it")
        for number in range(1, 3):
            broker.process.send_signal(signal.SIGHUP)
            wait_until(lambda: broker.log_text().count("configuration reloaded") == number, what="a reload")
        other.run("COMMIT")
    for client in clients:
        assert client.response().ok_fields["cleanup_policy"] == "compact"
        client.close()


def test_idempotent_publishes_are_stored_once_across_terminated_connections(start_broker, own_cluster, own_database):
    broker = start_broker(own_database)
    own, where = backends(own_database)
    stop = threading.Event()

    offsets = []

    def terminate():
        seen = -1
        while not stop.wait(0.3):
            if len(offsets) > seen:  # the producer has made progress
                seen = len(offsets)
                sql(own, f"SELECT pg_terminate_backend(pid) {where}")

    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=1)
        thread = threading.Thread(target=terminate)
        thread.start()
        try:
            sequence, deadline = 1, time.monotonic() + 2
            while time.monotonic() < deadline or len(offsets) <= 10:
                try:
                    response = client.publish("t", str(sequence), acks="all", isIdempotent=True, seqNum=sequence)
                except BrokerError as error:
                    # Whether the publish failed or its outcome is unknown, resending the sequence number must be safe.
                    assert error.retryable
                    continue
                offsets.append(response["last_offset"])
                sequence += 1
        finally:
            stop.set()
            thread.join()

        def read():  # the broker may still be reconnecting
            try:
                return client.consume_all("t")
            except BrokerError as error:
                assert error.retryable
                return None

        records = wait_until(read, what="the records")
        assert offsets == list(range(len(offsets)))
        assert [r.payload for r in records][: len(offsets)] == [b"%d" % (n + 1) for n in range(len(offsets))]
        assert len(records) - len(offsets) in (0, 1)


@pytest.mark.parametrize("pause", [0, 0.05, 0.3])
def test_a_broker_shuts_down_cleanly_while_reconnecting(start_broker, own_cluster, own_database, pause):
    broker = start_broker(own_database, append_connections=16, read_connections=8)
    own, where = backends(own_database)
    sql(own, f"SELECT pg_terminate_backend(pid) {where}")
    time.sleep(pause)
    broker.stop()


def test_a_broker_shuts_down_cleanly_while_the_database_is_down(start_broker, own_cluster, own_database):
    broker = start_broker(own_database)
    own_cluster.stop()
    time.sleep(0.3)
    broker.stop()


def test_partitions_locked_by_an_application_do_not_block_others(start_broker, own_database):
    broker = start_broker(own_database)
    clients = [broker.client() for _ in range(7)]
    clients[0].call("CREATE", topic="t", partitions=8)
    with SqlSession(own_database) as session:
        session.run("BEGIN; SELECT pgcursus.publish_now('t', NULL, 'held', number) FROM generate_series(0, 5) number")
        blocked = [
            client.send("PUBLISH", dict(topic="t", partition=partition, producerId="p", message="blocked"))
            for partition, client in enumerate(clients[:6])
        ]
        for number in range(20):
            assert clients[6].publish("t", "free", 6 + number % 2)["last_offset"] == number // 2
        assert clients[6].consume("t", 6, batch=1).records[0].payload == b"free", "reads continue"
        session.run("COMMIT")
    assert [client.response(request).json["last_offset"] for client, request in zip(clients, blocked)] == [1] * 6


def test_a_publish_that_times_out_on_a_locked_partition_is_not_appended(start_broker, own_database):
    sql(own_database, "SELECT pgcursus.create_topic('t', 1)")
    short, other = start_broker(own_database, client_request_timeout_ms=1000), start_broker(own_database)
    with short.client() as client, SqlSession(own_database) as session:
        session.run("BEGIN; SELECT pgcursus.publish_now('t', NULL, 'held', 0)")

        def times_out_on_the_lock():  # on a slow machine, a request can time out before it reaches the lock
            with pytest.raises(BrokerError) as caught:
                client.publish("t", "blocked")
            assert caught.value.retryable
            return "partition locked by another transaction" in str(caught.value)

        wait_until(times_out_on_the_lock)
        session.run("ROLLBACK")
    short.stop()  # so that nothing can be appended later
    with other.client() as client:
        assert client.publish("t", "after")["last_offset"] == 0


def test_a_long_application_transaction_does_not_block_publishing(start_broker, own_cluster, own_database):
    broker = start_broker(own_database)
    with broker.client() as client, SqlSession(own_database) as session:
        client.call("CREATE", topic="t", partitions=1)
        session.run("BEGIN ISOLATION LEVEL REPEATABLE READ")
        session.run("SELECT count(*) FROM pgcursus.topics")
        for number in range(20):
            assert client.publish("t", "x")["last_offset"] == number
        assert client.call("CREATE", topic="t", retention_hours=3).ok_fields["revision"] == "2"


def test_acknowledged_records_survive_crashes_of_the_database(start_broker, own_cluster, own_database):
    broker = start_broker(own_database)
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=2)
    with Load([broker], "t", 2, threads=4, acks="1") as load:
        for _ in range(3):
            load.wait_for_acks(100)
            own_cluster.crash()
            own_cluster.start()
        load.wait_for_acks(100)
    wait_for_database(broker)  # read connections may recover later
    load.verify(broker)


def test_a_broker_started_without_a_database_waits_or_exits_with_an_error(start_broker, own_cluster, own_database):
    own_cluster.stop()
    broker = start_broker(own_database, wait=False)
    time.sleep(1.5)
    if broker.process.poll() is not None:
        # The broker may exit, but only with a logged error and a failure status.
        assert broker.process.returncode not in (0, -6, -11)
        assert any(event.get("level") in ("error", "fatal") for event in broker.events())
        broker.process.returncode = -9  # the exit is expected; skip the teardown check
        return
    own_cluster.start()
    broker.wait_ready()
    with broker.client() as client:
        assert client.call("LIST").text == "OK count=0 topics="


def test_kafka_clients_get_retriable_errors_during_an_outage(start_broker, own_cluster, own_database):
    """Each API needs an error code that clients retry. Other codes are fatal, or read as "no committed offset"."""
    broker = start_broker(own_database, ready_grace_ms=0)
    client = kafka_wire.Client(broker.listen)
    client.call("metadata", 4, topics=[{"name": "t"}], allow_auto_topic_creation=True)
    partition = {"partition_indexes": [0]}

    def errors():
        def fetch(version):
            response = client.call(
                "fetch",
                version,
                max_wait_ms=0,
                max_bytes=1000,
                topics=[
                    {"topic": "t", "partitions": [{"partition": 0, "fetch_offset": 0, "partition_max_bytes": 1000}]}
                ],
            )
            return response["responses"][0]["partitions"][0]["error_code"]

        def produce(version):
            return client.produce_batch("t", {"records": [["k", "v"]]}, version=version, timeout_ms=1000)["error_code"]

        def committed(version):
            response = client.call("offset_fetch", version, group_id="g", topics=[{"name": "t", **partition}])
            return (
                response.get("error_code"),
                response["topics"][0]["partitions"][0]["error_code"] if response["topics"] else None,
            )

        commit = client.call(
            "offset_commit",
            2,
            group_id="g",
            topics=[{"name": "t", "partitions": [{"partition_index": 0, "committed_offset": 0}]}],
        )
        return dict(
            fetch=[fetch(5), fetch(12)],
            produce=[produce(3), produce(9)],
            committed=[committed(1)[1], committed(7)[0]],
            commit=commit["topics"][0]["partitions"][0]["error_code"],
        )

    assert errors() == dict(fetch=[0, 0], produce=[0, 0], committed=[0, 0], commit=0)
    own_cluster.stop()
    wait_until(lambda: status_of(broker, "/ready") == 503, what="/ready 503")
    assert errors() == dict(fetch=[6, 56], produce=[6, 56], committed=[14, 14], commit=15)
    client.close()
    for api in ("Fetch", "Produce", "OffsetFetch", "OffsetCommit"):
        assert metric_of(broker, f'pgcursus_requests_total{{command="{api}",outcome="availability"}}') > 0


def test_a_consumer_that_fetches_its_offsets_during_an_outage_resumes(start_broker, database):
    """librdkafka does not repeat OffsetFetch after COORDINATOR_NOT_AVAILABLE, and never starts those partitions."""
    broker = start_broker(database)
    sql(database, "SELECT pgcursus.create_topic('t', 1); SELECT pgcursus.publish_now('t', payload => 'first')")
    with psycopg.connect(database, autocommit=True) as session:
        [original] = session.execute(
            "SELECT pg_get_functiondef('pgcursus_internal.fetch_group_offsets'::regproc)"
        ).fetchone()
        session.execute(original.partition("LANGUAGE")[0] + "LANGUAGE plpgsql AS 'BEGIN RAISE cannot_connect_now; END'")
        command = (
            f"kcat -q -E -C -b {broker.listen} -t t -p 0 -c 1 -o stored -X group.id=g -X auto.offset.reset=earliest"
        )
        consumer = subprocess.Popen(command.split(), stdout=subprocess.PIPE, text=True)
        try:
            failures = 'pgcursus_requests_total{command="OffsetFetch",outcome="availability"}'
            wait_until(lambda: metric_of(broker, failures), what="a failed OffsetFetch")
            session.execute(original)
            assert consumer.communicate(timeout=10 * SLOWNESS)[0] == "first\n"
        finally:
            consumer.kill()


def subscribe(broker, topic, group):
    import confluent_kafka

    settings = {"bootstrap.servers": broker.listen, "group.id": group, "auto.offset.reset": "earliest"}
    consumer = confluent_kafka.Consumer(settings | {"session.timeout.ms": 3000, "heartbeat.interval.ms": 500})
    consumer.subscribe([topic])
    return contextlib.closing(consumer)


@pytest.mark.parametrize("subscription", ["t", "^t.*"])
def test_a_consumer_that_subscribes_during_an_outage_starts_after_it(
    start_broker, own_cluster, own_database, subscription
):
    """Given a coordinator, librdkafka reports an unknown topic, or for a pattern waits five minutes for metadata."""
    broker = start_broker(own_database)
    sql(own_database, "SELECT pgcursus.create_topic('t', 1); SELECT pgcursus.publish_now('t', payload => 'first')")
    own_cluster.stop()
    wait_until(lambda: broker.metric("pgcursus_database_ready") == 0, what="the loss")
    with subscribe(broker, subscription, "g") as consumer:
        assert consumer.poll(3) is None
        own_cluster.start()
        message = consumer.poll(20 * SLOWNESS)
        assert (message.error(), message.value()) == (None, b"first")


def test_kafka_clients_leave_a_broker_that_is_cut_off_from_the_database(start_broker, own_database):
    """Clients ask a broker that they are connected to for the leader and the coordinator."""
    port = port_of_dsn(own_database)
    with Proxy(lambda: socket.create_connection(("127.0.0.1", port))) as proxy:
        start_broker(own_database)
        broker = start_broker(dsn_with(own_database, port=proxy.port), ready_grace_ms=500)
        with contextlib.closing(kafka_wire.Client(broker.listen)) as client:

            def own_id():
                brokers = client.call("metadata", 9, topics=[])["brokers"]
                return len(brokers) == 2 and next(
                    b["node_id"] for b in brokers if broker.listen.endswith(f":{b['port']}")
                )

            def leader(topic):
                response = client.call("metadata", 9, topics=[{"name": topic}], allow_auto_topic_creation=True)
                return response["topics"][0]["partitions"][0]["leader_id"]

            number, names = wait_until(own_id, what="both brokers"), [f"n{i}" for i in range(100)]
            topic = next(name for name in names if leader(name) == number)
            group = next(name for name in names if client.call("find_coordinator", 2, key=name)["node_id"] == number)

        import confluent_kafka

        producer = confluent_kafka.Producer({"bootstrap.servers": broker.listen})
        with subscribe(broker, topic, group) as consumer:

            def passes(value):
                producer.produce(topic, value)

                def has_arrived():
                    message = consumer.poll(0.1)
                    return message is not None and message.value() == value

                wait_until(has_arrived, within=20 * SLOWNESS, what=f"the record {value}")

            passes(b"before")
            proxy.listener.shutdown(socket.SHUT_RDWR)
            proxy.cut()
            passes(b"after")


def test_the_only_broker_keeps_its_kafka_clients_during_an_outage(start_broker, own_cluster, own_database):
    broker = start_broker(own_database, ready_grace_ms=0)
    own_cluster.stop()
    wait_until(lambda: status_of(broker, "/ready") == 503, what="/ready 503")
    with contextlib.closing(kafka_wire.Client(broker.listen)) as client:
        for _ in range(3):
            assert len(client.call("metadata", 9, topics=[])["brokers"]) == 1
            assert client.call("find_coordinator", 2, key="g")["error_code"] == 15
