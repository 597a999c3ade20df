"""A primary with default_transaction_read_only on, as managed services set it when the disk is nearly full."""

import contextlib
import tempfile

import pytest
from psycopg.conninfo import conninfo_to_dict

import cli_command
import deployment
from api_client import Api
from group_member import ClassicMember, Member
from harness import SqlSession, dsn_with, metric_of, sql, wait_for_database, wait_until
from kafka_requests import Kafka
from record_readers import Readers
from record_senders import Record, Rejected, Senders

pytestmark = pytest.mark.slow

COORDINATOR_NOT_AVAILABLE = 15
WRITERS = "kafka_plain", "srwv_produce", "crs2_publish", "rest"
PAGES = "/overview", "/topics", "/topics/t", "/groups", "/groups/g"


class Switch:
    """Turns the setting on and off for the server with a reload, or for the new sessions of a database."""

    def __init__(self, cluster, dsn, way="reload"):
        self.admin, self.way = cluster.dsn, way
        self.name = conninfo_to_dict(dsn)["dbname"]

    def _alter(self, action, value):
        target = "SYSTEM" if self.way == "reload" else f"DATABASE {self.name}"
        sql(self.admin, f"ALTER {target} {action}; SELECT pg_reload_conf()")
        if self.way == "reload":
            wait_until(lambda: sql(self.admin, "SHOW transaction_read_only") == [[value]], what="the reload")

    def on(self):
        self._alter("SET default_transaction_read_only = on", "on")
        if self.way == "database":
            self.end_sessions()

    def off(self):
        self._alter("RESET default_transaction_read_only", "off")

    def end_sessions(self):
        sql(self.admin, f"SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE datname = '{self.name}'")


def count_events(broker, text):
    return broker.log_text().count(text)


def wait_for_read_only(broker):
    wait_until(lambda: count_events(broker, "PostgreSQL is read-only"), what="the broker's warning")
    wait_for_database(broker)


def is_written(broker):
    with Senders(broker) as senders, contextlib.suppress(Rejected):
        senders.kafka_plain("t", [Record()])
        return True


def count_records(dsn):
    return int(sql(dsn, "SELECT count(*) FROM pgcursus.read('t', 0)")[0][0])


def start_with_topic(start_broker, dsn, **settings):
    broker = start_broker(dsn, **settings)
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=1)
    assert is_written(broker)
    sql(dsn, "SELECT pgcursus.commit_offset('g', 't', 0, 1)")
    return broker


def assert_serves_reads(broker):
    with SqlSession(broker.dsn) as session:
        readers = Readers(broker, session)
        for name in "kafka_fetch", "srwv_fetch", "crs2_consume", "rest_read", "console_records":
            getattr(readers, name)()
    with contextlib.closing(Kafka(broker.listen)) as kafka:
        metadata = kafka.call("metadata", 9, topics=[{"name": "t"}])
        assert metadata["cluster_id"] and metadata["topics"][0]["error_code"] == 0
        latest = [{"name": "t", "partitions": [{"partition_index": 0, "timestamp": -1}]}]
        assert kafka.call("list_offsets", 7, replica_id=-1, topics=latest)["topics"][0]["partitions"][0]["offset"] == 1
        committed = kafka.call("offset_fetch", 5, group_id="g", topics=[{"name": "t", "partition_indexes": [0]}])
        assert committed["topics"][0]["partitions"][0]["committed_offset"] == 1
    for page in PAGES:
        Api(broker).get(page)


def assert_rejects_writes(broker):
    with Senders(broker) as senders:
        for name in WRITERS * 10:
            with pytest.raises(Rejected, match="read-only"):
                getattr(senders, name)("t", [Record()])
    status, _, errors = cli_command.run(broker, "topic", "create", "other")
    assert status != 0 and "read-only" in errors


def assert_reports_full_disk(broker):
    text = "PostgreSQL is read-only, as a managed service makes it"
    wait_until(lambda: text in str(Api(broker).get("/overview")["warnings"]), what="the console's warning")
    assert text in str(Api(broker).request("GET", "/health")[1])
    assert broker.metric("pgcursus_disk_full") == 1
    for command in "cluster", "doctor":
        status, output, errors = cli_command.run(broker, command)
        assert status != 0 and text in " ".join((output + errors).split()) and "cannot execute" not in output + errors


@pytest.mark.parametrize("way, attributes", [("reload", {}), ("database", {"target_session_attrs": "read-write"})])
def test_a_broker_serves_reads_and_resumes_writes(make_cluster, start_broker, way, attributes):
    cluster = make_cluster()
    dsn = cluster.create_database()
    broker, switch = start_with_topic(start_broker, dsn_with(dsn, **attributes)), Switch(cluster, dsn, way)
    broker.dsn = dsn
    switch.on()
    wait_for_read_only(broker)
    assert_serves_reads(broker)
    losses = count_events(broker, "PostgreSQL is not available")
    opened = metric_of(broker, "pgcursus_database_connections_opened_total")
    assert_rejects_writes(broker)
    assert metric_of(broker, "pgcursus_database_connections_opened_total") - opened < 10
    assert count_events(broker, "PostgreSQL is not available") == losses
    assert way == "database" or losses == 0
    wait_until(lambda: sql(dsn, "SELECT alive FROM pgcursus.brokers") == [["t"]], what="the registration")
    assert count_records(dsn) == 1
    assert_reports_full_disk(broker)

    switch.off()
    wait_until(lambda: is_written(broker), what="a write")
    sql(dsn, "SELECT pgcursus.publish('t', payload => 'through the outbox')")
    wait_until(lambda: count_records(dsn) >= 3, what="the relay")


def test_reads_survive_a_restart_of_the_broker_but_not_of_postgresql(make_cluster, start_broker):
    cluster = make_cluster()
    dsn = cluster.create_database()
    broker, switch = start_with_topic(start_broker, dsn), Switch(cluster, dsn)
    restarted = start_broker(dsn, broker_id="restarted")
    switch.on()
    switch.end_sessions()
    wait_for_read_only(broker)
    assert_serves_reads(broker)
    restarted.stop()
    restarted = start_broker(dsn, broker_id="restarted", listen=restarted.listen)
    assert_serves_reads(restarted)
    new = start_broker(dsn, wait=False)
    wait_until(lambda: count_events(new, "the registration of this broker"), what="the reason for waiting")

    cluster.stop()
    cluster.start()
    wait_until(lambda: count_events(broker, "needs one write"), what="the reason")
    assert metric_of(broker, "pgcursus_database_ready") == 0
    switch.off()
    new.wait_ready()
    wait_until(lambda: all(map(is_written, (broker, restarted, new))), what="writes")
    wait_until(lambda: sql(dsn, "SELECT alive FROM pgcursus.brokers") == [["t"]] * 3, what="the registrations")


@pytest.mark.parametrize("way", ["reload", "database"])
def test_members_keep_their_partitions(make_cluster, start_broker, way):
    cluster = make_cluster()
    dsn = cluster.create_database()
    broker, switch = start_with_topic(start_broker, dsn), Switch(cluster, dsn, way)
    with contextlib.closing(Kafka(broker.listen)) as kafka:
        classic = ClassicMember(kafka, "classic", "t").rejoin([0])
        member = Member(kafka, "consumer", "m", ["t"]).heartbeat().step().heartbeat()
        assert classic.heartbeat() == 0
        switch.on()
        wait_for_read_only(broker)
        expected = 0 if way == "reload" else COORDINATOR_NOT_AVAILABLE
        assert (classic.heartbeat(), member.send()["error_code"]) == (0, expected)
        assert classic.commit("t", 0, version=8) == COORDINATOR_NOT_AVAILABLE
        switch.off()
        wait_until(lambda: classic.commit("t", 0, version=8) == member.commit("t", 0) == 0, what="commits")
        wait_until(lambda: classic.heartbeat() == member.send()["error_code"] == 0, what="heartbeats")


def test_a_session_that_was_read_only_never_writes_again(make_cluster, start_broker):
    """It would expire the members whose heartbeats could not be stored."""
    cluster = make_cluster()
    dsn = cluster.create_database()
    broker, switch = start_with_topic(start_broker, dsn), Switch(cluster, dsn)
    switch.on()
    wait_for_read_only(broker)
    for_new_sessions = f"ALTER DATABASE {switch.name} SET default_transaction_read_only = on"
    sql(cluster.dsn, f"BEGIN READ WRITE; {for_new_sessions}; COMMIT")
    switch.off()
    assert_rejects_writes(broker)


def test_a_read_only_primary_is_left_for_a_host_that_accepts_writes_later(make_cluster, start_broker, scratch):
    old = make_cluster()
    new = deployment.Standby(tempfile.mkdtemp(prefix="standby-", dir=scratch), old)
    try:
        old_dsn = old.create_database()
        dsn = deployment.dsn_of_both(old, new, conninfo_to_dict(old_dsn)["dbname"])
        broker = start_with_topic(start_broker, dsn)
        broker.dsn = old_dsn
        Switch(old, dsn).on()
        wait_for_read_only(broker)
        assert_serves_reads(broker)
        [[position]] = sql(old.dsn, "SELECT pg_current_wal_lsn()")
        wait_until(lambda: sql(new.dsn, f"SELECT pg_last_wal_replay_lsn() >= '{position}'") == [["t"]])
        new.promote()
        wait_until(lambda: count_events(broker, "failover detected"), what="the failover, without any write")
        wait_until(lambda: is_written(broker), what="a write")
        assert count_records(old_dsn) == 1 < count_records(dsn)

        started_later = start_broker(dsn)
        assert not count_events(started_later, "PostgreSQL is read-only")
        new.stop()
        wait_until(lambda: count_events(broker, "not the last known primary"), what="the rejection of the old one")
        assert metric_of(broker, "pgcursus_database_ready") == 0
    finally:
        new.stop()


def test_an_unresponsive_host_does_not_keep_a_broker_from_reading(make_cluster, start_broker):
    cluster = make_cluster()
    dsn = cluster.create_database()
    with deployment.listening_socket(0) as silent:
        ports = f"{conninfo_to_dict(dsn)['port']},{silent.getsockname()[1]}"
        broker = start_with_topic(start_broker, dsn_with(dsn, host="127.0.0.1,127.0.0.1", port=ports))
        broker.dsn, switch = dsn, Switch(cluster, dsn, "database")
        switch.on()
        wait_for_read_only(broker)
        assert_serves_reads(broker)
        switch.off()
        wait_until(lambda: is_written(broker), what="a write")
