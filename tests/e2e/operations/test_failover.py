"""Leader epochs and the high watermark across a crash, a failover or a restore. See docs/operations/high-availability.md."""

import shutil
import subprocess

import pytest

import deployment
import kafka_clients
import kafka_wire
import share_consumer
import srwv_wire
from crs2_consumer import Consumer
from crs2_producer import Txn
from crs2_stream import Stream
from crs2client import BrokerError
from harness import SLOWNESS, sql, wait_for_database, wait_until

pytestmark = pytest.mark.slow

NOT_ENOUGH_REPLICAS, OUT_OF_ORDER_SEQUENCE_NUMBER = 19, 45
FENCED_LEADER_EPOCH, UNKNOWN_LEADER_EPOCH, OFFSET_NOT_AVAILABLE, UNKNOWN_TOPIC_ID = 74, 75, 78, 100


class Partition:
    """Partition 0 of a topic, accessed over the Kafka protocol."""

    def __init__(self, broker, topic="t"):
        self.client, self.topic = kafka_wire.Client(broker.listen), topic
        self.client.call("api_versions", 0)  # the broker closes a connection that sends nothing

    def produce(self, *values, acks=-1, key=None):
        response = self.client.produce_batch(self.topic, {"records": [[key, value] for value in values]}, acks=acks)
        assert response["error_code"] == 0

    def begin_fetch(self, offset=0, wait_ms=0, isolation_level=0, **epochs):
        self.client.begin(
            "fetch",
            12,
            dict(
                replica_id=-1,
                max_wait_ms=wait_ms,
                min_bytes=1,
                max_bytes=1 << 20,
                isolation_level=isolation_level,
                session_epoch=-1,
                topics=[
                    {
                        "topic": self.topic,
                        "partitions": [dict(partition=0, fetch_offset=offset, partition_max_bytes=1 << 20, **epochs)],
                    }
                ],
            ),
        )

    def finish_fetch(self):
        return self.client.finish()["responses"][0]["partitions"][0]

    def fetch(self, *arguments, **more):
        self.begin_fetch(*arguments, **more)
        return self.finish_fetch()

    def list_offset(self, timestamp=-1, epoch=-1):
        rows = [{"partition_index": 0, "timestamp": timestamp, "current_leader_epoch": epoch}]
        return self.client.call("list_offsets", 7, replica_id=-1, topics=[{"name": self.topic, "partitions": rows}])[
            "topics"
        ][0]["partitions"][0]

    def epoch(self, all_topics=False):
        topics = self.client.call("metadata", 9, topics=None if all_topics else [{"name": self.topic}])["topics"]
        return next(topic for topic in topics if topic["name"] == self.topic)["partitions"][0]["leader_epoch"]

    def end_of_epoch(self, epoch, current=-1):
        rows = [{"partition": 0, "leader_epoch": epoch, "current_leader_epoch": current}]
        row = self.client.call(
            "offset_for_leader_epoch", 4, replica_id=-1, topics=[{"topic": self.topic, "partitions": rows}]
        )["topics"][0]["partitions"][0]
        return row["error_code"] or (row["leader_epoch"], row["end_offset"])


def values(fetched):
    assert fetched["error_code"] == 0
    return [bytes.fromhex(record["value"]).decode() for batch in fetched["records"] for record in batch["records"]]


def create(broker, topic="t"):
    with broker.client() as client:
        client.call("CREATE", topic=topic, partitions=1)
    return Partition(broker, topic)


def read(dsn, isolation="read_committed"):
    return [
        row[0]
        for row in sql(dsn, f"SELECT pgcursus.text_of(payload) FROM pgcursus.read('t', 0, isolation => '{isolation}')")
    ]


# ---- the high watermark --------------------------------------------------------------------------


@pytest.mark.gate
def test_no_consumer_reads_a_record_before_the_synchronous_standby_has_it(replicated, start_broker):
    dsn = replicated.create_database()
    brokers = [start_broker(dsn, high_watermark_check_interval_ms=200) for _ in range(2)]
    producer = create(brokers[0])
    producer.produce("safe")
    assert len(sql(dsn, "SELECT * FROM pgcursus.take('workers', 't')")) == 1
    replicated.standby.stop()
    producer.produce("acks=1", acks=1)
    sql(dsn, "SET synchronous_commit = local; SELECT pgcursus.publish_now('t', key => 'k', payload => 'local')")

    for broker in brokers:
        partition = Partition(broker)
        for isolation_level in (0, 1):
            fetched = partition.fetch(isolation_level=isolation_level)
            assert (values(fetched), fetched["high_watermark"], fetched["last_stable_offset"]) == (["safe"], 1, 1)
        assert values(partition.fetch(3)) == [], "an offset between the high watermark and the log end is in range"
        assert partition.list_offset()["offset"] == 1
        with broker.client() as client, srwv_wire.Client(broker.listen) as native:
            assert [record.payload for record in client.consume("t").records] == [b"safe"]
            assert "latest=1:leo=3:hwm=1" in client.call("LIST_OFFSETS", topic="t").text
            assert [record["value"] for record in native.fetch("t")["records"]] == [b"safe"]
    assert read(dsn) == read(dsn, "read_uncommitted") == ["safe"]
    assert sql(dsn, "SELECT high_watermark, end_offset FROM pgcursus.partitions") == [["1", "3"]]
    polled = "pgcursus.topics t, pgcursus_internal.partition_ends(ARRAY[t.log_id], '{0}') e"
    assert sql(dsn, f"SELECT e.end_offset FROM {polled}") == [["1"]]
    for call, count in (("consume('readers', 't')", "1"), ("take('workers', 't')", "0")):
        assert [count] in sql(dsn, f"BEGIN; SELECT count(*) FROM pgcursus.{call}; ROLLBACK")

    waiting = Partition(brokers[1])
    waiting.begin_fetch(1, wait_ms=25000)
    replicated.standby.start()
    assert values(waiting.finish_fetch()) == ["acks=1", "local"]


@pytest.mark.parametrize("config", ["{}", '{"share.ordered": "true"}', '{"share.isolation.level": "read_uncommitted"}'])
def test_a_queue_with_a_backlog_stops_at_the_high_watermark(replicated, start_broker, config):
    """Without a job below the high watermark, take() would return before it reads the log."""
    dsn = replicated.create_database()
    producer = create(start_broker(dsn, high_watermark_check_interval_ms=200))
    sql(dsn, f"SELECT pgcursus_internal.set_group_configs('workers', '{config}', false, false)")
    producer.produce("backlog")
    replicated.standby.stop()
    producer.produce("unreplicated", acks=1)
    assert sql(dsn, "SELECT high_watermark, end_offset FROM pgcursus.partitions") == [["1", "2"]]

    take = "SET synchronous_commit = local; SELECT pgcursus.text_of(payload) FROM pgcursus.take('workers', 't', 10)"
    assert sql(dsn, take) == [["backlog"]]
    replicated.standby.start()
    wait_until(lambda: sql(dsn, take) == [["unreplicated"]], what="the replicated job")


def test_a_broker_advances_the_high_watermark_of_its_own_appends(replicated, start_broker):
    dsn = replicated.create_database()
    producer = create(start_broker(dsn, high_watermark_check_interval_ms=3600000))
    consumer = Partition(start_broker(dsn, high_watermark_check_interval_ms=3600000))
    for offset in range(0, 30, 3):
        producer.produce("a", acks=1)
        assert values(consumer.fetch(offset, wait_ms=25000)) == ["a"]
        producer.produce("b", acks=1)
        producer.produce("c")
        assert values(consumer.fetch(offset)) == ["a", "b", "c"], "acks=all covers all earlier records at once"
    assert int(sql(dsn, "SELECT count(*) FROM pgcursus_internal.high_watermarks")[0][0]) <= 2


def test_the_poll_wakes_a_consumer_for_records_that_no_notification_announces(replicated, start_broker):
    dsn = replicated.create_database()
    broker = start_broker(dsn, wait_poll_interval_ms=100)
    consumer = create(broker)
    for offset in range(2):
        assert values(consumer.fetch(offset, wait_ms=1)) == []  # the next fetch reads only when it is woken
        consumer.begin_fetch(offset, wait_ms=25000)
        sql(dsn, f"SELECT pgcursus.publish_now('t', key => 'k', payload => '{offset}')")
        assert values(consumer.finish_fetch()) == [str(offset)]


@pytest.mark.gate
def test_the_high_watermark_does_not_decrease_in_a_failover(pair, start_broker):
    sql(
        pair.primary.dsn, "ALTER SYSTEM SET wal_writer_delay = '10s'; SELECT pg_reload_conf()"
    )  # delays asynchronous commits
    sql(pair.standby.dsn, "ALTER SYSTEM SET synchronous_standby_names = 'next'; SELECT pg_reload_conf()")
    broker = start_broker(pair.create_database())
    partition = create(broker)
    partition.produce("a", acks=1)
    assert values(partition.fetch(wait_ms=25000)) == ["a"]
    pair.fail_over("refusing")
    wait_for_database(broker)
    assert partition.list_offset()["offset"] == 1


def test_the_latest_offset_is_unavailable_while_the_high_watermark_catches_up(replicated, start_broker):
    broker = start_broker(replicated.create_database(), high_watermark_check_interval_ms=200)
    partition = create(broker)
    replicated.standby.stop()
    partition.produce("a", acks=1)
    replicated.primary.crash()
    replicated.primary.start()
    wait_for_database(broker)
    assert [partition.list_offset(timestamp)["error_code"] for timestamp in (-1, -2)] == [OFFSET_NOT_AVAILABLE, 0]
    replicated.standby.start()
    wait_until(lambda: partition.list_offset()["offset"] == 1, 30 * SLOWNESS, what="the latest offset")


def test_a_commit_whose_wait_for_the_standby_was_cancelled_stays_hidden(replicated, start_broker):
    dsn = replicated.create_database()
    broker = start_broker(
        dsn, movable_clock=True, client_request_timeout_ms=300000, high_watermark_check_interval_ms=200
    )
    create(broker, "plain")
    partition = create(broker)
    with broker.client() as client, broker.client() as other:
        transaction = Txn(client, "tx").begin()
        transaction.publish("t", "paid")
        with replicated.standby.stopped_receiver():
            other.send("PUBLISH", dict(topic="plain", partition=0, message="x", producerId="p", acks="all"))
            client.send("END_TXN", dict(transaction.session, result="commit"))
            waiting = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query ~ '(append|end_transaction)[(]'"
            wait_until(lambda: sql(dsn, waiting) == [["2"]], what="two commits that wait")
            broker.advance_clock(310)
            wait_until(
                lambda: sql(dsn, "SELECT end_offset FROM pgcursus.partitions ORDER BY topic") == [["1"], ["2"]],
                30 * SLOWNESS,
                what="two commits that only the primary has",
            )
            wait_for_database(broker)
            assert values(Partition(broker, "plain").fetch()) == []
            assert values(partition.fetch()) == ["paid"], "read_uncommitted, which also fills the tail cache"
            assert values(partition.fetch(isolation_level=1)) == read(dsn) == []
    wait_until(
        lambda: read(dsn) == ["paid"] and values(Partition(broker, "plain").fetch()) == ["x"],
        30 * SLOWNESS,
        what="the records, once the standby has them",
    )


def test_a_frozen_broker_whose_commit_waits_for_the_standby_releases_its_partition(replicated, start_broker):
    dsn = replicated.create_database()
    lost, other = start_broker(dsn), start_broker(dsn)
    partition = create(other)
    with lost.client() as client, replicated.standby.stopped_receiver():
        client.send("PUBLISH", dict(topic="t", partition=0, message="waited", producerId="p", acks="all"))
        wait_until(
            lambda: sql(
                dsn,
                "SELECT 1 FROM pgcursus.partition_holders JOIN pg_stat_activity USING (pid)"
                " WHERE wait_event = 'SyncRep'",
            ),
            what="a commit that waits",
        )
        deployment.freeze(lost)
        try:
            wait_until(
                lambda: not sql(dsn, "SELECT 1 FROM pgcursus.partition_holders"),
                20 * SLOWNESS,
                every=0.2,
                what="the release",
            )
        finally:
            lost.kill()
        partition.produce("acks=1", acks=1)
        assert values(partition.fetch()) == []
    wait_until(lambda: read(dsn) == ["waited", "acks=1"], 30 * SLOWNESS, what="the records, once the standby has them")


@pytest.mark.parametrize(
    "config", [("cleanup.policy", "compact"), ("retention.bytes", "1")], ids=["compaction", "retention"]
)
def test_cleanup_stops_at_the_high_watermark(replicated, start_broker, config):
    dsn = replicated.create_database()
    partition = Partition(start_broker(dsn, log_retention_check_interval_ms=50, log_compaction_check_interval_ms=50))
    configs = [config, ("segment.ms", "1"), ("min.cleanable.dirty.ratio", "0")]
    partition.client.call(
        "create_topics",
        5,
        topics=[
            {
                "name": "t",
                "num_partitions": 1,
                "replication_factor": 1,
                "configs": [{"name": name, "value": value} for name, value in configs],
            }
        ],
    )
    partition.produce("safe", key="k")
    with replicated.standby.stopped_receiver():
        for end in range(2, 8):
            partition.produce("unreplicated", key="k", acks=1)
            wait_until(
                lambda: sql(dsn, "SELECT measured_offset FROM pgcursus_internal.cleaner_states") == [[str(end)]],
                what="a cleanup pass",
            )
        assert partition.list_offset()["offset"] == 1
        assert config[1] != "compact" or read(dsn) == ["safe"], "a record that may be lost replaces none"
    wait_until(
        lambda: partition.list_offset()["offset"] == 7 and len(read(dsn)) <= 2, 30 * SLOWNESS, what="the cleanup"
    )


def test_idle_housekeeping_does_not_wait_for_a_missing_standby(replicated, start_broker):
    dsn = replicated.create_database()
    start_broker(dsn).stop()
    replicated.standby.stop()
    wait_until(lambda: not sql(dsn, "SELECT 1 FROM pg_stat_replication"), what="a missing standby")
    for step in ("compact_logs(0.5, 1000, 1000)", "trim_offset_commits()"):
        assert ["off"] in sql(dsn, f"BEGIN; SELECT FROM pgcursus_internal.{step}; SHOW synchronous_commit; ROLLBACK")


def test_a_broker_starts_after_a_crash_while_a_notifying_commit_waits_for_the_standby(pair, start_broker):
    dsn = pair.create_database()
    broker = start_broker(dsn)
    create(broker).produce("safe")
    broker.kill()
    pair.standby.stop()
    pair.primary.crash()
    pair.primary.start()
    with subprocess.Popen(
        ["psql", "-X", dsn, "-c", "SET application_name = shop; CREATE TABLE orders (); NOTIFY application"],
        stdout=subprocess.DEVNULL,
    ) as application:
        try:
            wait_until(
                lambda: sql(
                    dsn, "SELECT 1 FROM pg_stat_activity WHERE application_name = 'shop' AND wait_event = 'SyncRep'"
                ),
                what="a commit that waits",
            )
            broker = start_broker(dsn)
            wait_until(lambda: sql(dsn, "SELECT 1 FROM pgcursus.brokers WHERE alive"), what="the registration")
        finally:
            application.kill()
    with broker.client() as client:
        client.publish("t", "acks=1", acks="1")
        assert [record.payload for record in client.consume("t").records] == [b"safe"]


def test_an_aggregate_proof_stops_at_the_high_watermark(replicated, start_broker):
    dsn = replicated.create_database()
    with start_broker(dsn).client() as client:
        client.call("CREATE", topic="e", partitions=1, event_sourcing=True, aggregate_replay=True, idempotent=True)
        replicated.standby.stop()
        sql(
            dsn,
            "SET synchronous_commit = local; SELECT pgcursus.append_stream('e', key => 'k', expected_version => 1,"
            " event_type => 'x', payload => 'v'::text, event_id => 'e', producer_id => 'p', sequence => 1, producer_epoch => 0)",
        )
    assert sql(
        dsn,
        "SELECT proof_hwm, status FROM pgcursus_internal.topic_definitions, pgcursus_internal.aggregate_proof(log_id, 0, 'k', NULL)",
    ) == [["0", "not_found"]]


# ---- leader epochs -------------------------------------------------------------------------------


@pytest.mark.gate
def test_consumers_of_lost_records_learn_where_the_log_diverges(pair, start_broker):
    dsn = pair.create_database()
    broker = start_broker(dsn, enabled_distribution="true")
    partition = create(broker)
    partition.produce("safe")
    member, consumed = kafka_clients.Librdkafka.Member(broker.listen, "t", "group"), []

    def has_consumed(count):
        consumed.extend(record[3].decode() for record in member.poll())
        return len(consumed) >= count

    wait_until(lambda: has_consumed(1), 30 * SLOWNESS, what="a member that the standby knows")
    pair.lose_standby()
    partition.produce("lost-1", "lost-2", acks=1)
    with Stream(broker, "t", group="stream") as stream, srwv_wire.Client(broker.listen) as subscriber:
        subscriber.call("subscribe", subscription_id="s", topic="t", partitions=[{"partition": 0, "start_offset": -2}])
        assert len(stream.records(3)) == len(subscriber.push()["records"]) == 3
        wait_until(lambda: has_consumed(3), 30 * SLOWNESS, what="the records that will be lost")

        # The new records reach beyond the consumers' offsets before the broker has found the new primary.
        deployment.freeze(broker)
        pair.promote_stopped_standby()
        sql(dsn, "SELECT pgcursus.publish_now('t', key => 'k', payload => 'new-' || n) FROM generate_series(1, 3) n")
        deployment.thaw(broker)
        wait_for_database(broker)

        end = stream.end()
        assert (end["reason"], end["requested"], end["latest"]) == ("offset_out_of_range", "3", "1")
        assert [record["value"] for record in subscriber.push()["records"]] == [b"new-1", b"new-2", b"new-3"]
    wait_until(lambda: has_consumed(6), 60 * SLOWNESS, what="the records that replaced them")
    member.close()
    assert consumed == ["safe", "lost-1", "lost-2", "new-1", "new-2", "new-3"]

    epoch = partition.epoch()
    assert epoch > 0 and partition.epoch(all_topics=True) == epoch
    with broker.client() as client, srwv_wire.Client(broker.listen) as native:
        assert client.call("METADATA", topic="t").ok_fields["epochs"] == str(epoch)
        assert native.call("describe_topic", topic="t")["partitions"][0]["leader_epoch"] == epoch
    assert sql(dsn, "SELECT leader_epoch FROM pgcursus.partitions") == [[str(epoch)]]

    assert [partition.end_of_epoch(e) for e in (-1, 0, epoch - 1, epoch, epoch + 1)] == [
        (-1, -1),
        (0, 1),
        (0, 1),
        (epoch, 4),
        (-1, -1),
    ]
    for requested, error in ((0, FENCED_LEADER_EPOCH), (epoch + 1, UNKNOWN_LEADER_EPOCH)):
        assert partition.fetch(current_leader_epoch=requested)["error_code"] == error
        assert partition.list_offset(epoch=requested)["error_code"] == error
        assert partition.end_of_epoch(0, current=requested) == error
    partition.produce("cached")
    assert [batch["leader_epoch"] for batch in partition.fetch(current_leader_epoch=epoch)["records"]] == [0] + [
        epoch
    ] * 4
    assert [partition.list_offset(timestamp)["leader_epoch"] for timestamp in (-2, -1)] == [0, epoch]
    assert partition.fetch(3, last_fetched_epoch=0)["diverging_epoch"] == {"epoch": 0, "end_offset": 1}
    assert values(partition.fetch(1, last_fetched_epoch=0)) == ["new-1", "new-2", "new-3", "cached"]


def test_a_crs2_consumer_gets_offset_out_of_range_after_the_log_diverges(pair, start_broker):
    dsn = pair.create_database()
    broker = start_broker(dsn)
    create(broker, "t").produce("a", "b")
    with broker.client() as client:
        consumer = Consumer(client, "g", "t")
        consumer.commit(0, 1)
        pair.lose_standby()
        Partition(broker).produce("lost", "lost")
        assert consumer.consume() == [1, 2, 3]
        pair.promote_stopped_standby()
        wait_for_database(broker)
        Partition(broker).produce("c", "d", "e")
        with pytest.raises(BrokerError) as caught:
            consumer.consume(offset=4)
        assert (caught.value.code, caught.value.fields["requested"], caught.value.fields["latest"]) == (
            "OFFSET_OUT_OF_RANGE",
            "4",
            "2",
        )
        assert [consumer.consume(offset=2), consumer.consume(offset=5)] == [[2, 3, 4], []]


def test_a_consumer_of_a_truncated_topic_learns_that_its_epoch_ended_at_offset_0(database, start_broker):
    from confluent_kafka import Consumer as KafkaConsumer
    from confluent_kafka import TopicPartition

    broker = start_broker(database)
    partition = create(broker)
    partition.produce("old-1", "old-2")
    consumer, consumed = (
        KafkaConsumer(
            {
                "bootstrap.servers": broker.listen,
                "group.id": "g",
                "enable.auto.commit": False,
                "auto.offset.reset": "earliest",
            }
        ),
        [],
    )

    def has_consumed(value):
        consumed.extend(message.value().decode() for message in consumer.consume(100, 0.1) if not message.error())
        return value in consumed

    consumer.assign([TopicPartition("t", 0, 0)])
    wait_until(lambda: has_consumed("old-2"), 30 * SLOWNESS, what="the old records")
    deployment.freeze(broker)
    sql(
        database,
        "SELECT pgcursus_internal.truncate_topic('t', 1);"
        "SELECT pgcursus.publish_now('t', key => 'k', payload => 'new-' || n) FROM generate_series(1, 3) n",
    )
    deployment.thaw(broker)
    wait_until(lambda: has_consumed("new-3"), 30 * SLOWNESS, what="the new records")
    consumer.close()
    assert consumed == ["old-1", "old-2", "new-1", "new-2", "new-3"]

    partition.produce("cached")
    assert [batch["leader_epoch"] for batch in partition.fetch()["records"]] == [1] * 4
    assert partition.epoch() == partition.list_offset(-2)["leader_epoch"] == 1
    assert [partition.end_of_epoch(epoch) for epoch in (0, 1)] == [(0, 0), (1, 4)]
    assert partition.fetch(2, last_fetched_epoch=0)["diverging_epoch"] == {"epoch": 0, "end_offset": 0}
    sql(database, "SELECT pgcursus.after_restore()")
    assert [partition.end_of_epoch(epoch) for epoch in (0, 1)] == [(0, 0), (1, 4)]


def wait_for_the_next_epoch(dsn):
    query = "SELECT clock_timestamp() - max(began_at) > '1 s' FROM pgcursus_internal.log_epochs"
    wait_until(lambda: sql(dsn, query) == [["t"]], what="the next second, which is the unit of epochs")


def test_every_start_of_postgresql_bumps_the_leader_epoch(make_cluster, start_broker):
    cluster = make_cluster()
    broker = start_broker(cluster.create_database())
    partition = create(broker)
    partition.produce("a")
    epochs = []
    with Stream(broker, "t") as stream:
        assert stream.payloads(1) == [b"a"]
        for end in (cluster.stop, cluster.crash, cluster.crash):
            end()
            cluster.start()
            wait_for_database(broker)
            partition.produce("b")
            assert stream.payloads(1) == [b"b"], "a stream that has lost nothing continues"
            epochs.append(partition.epoch())
    assert 0 < epochs[0] < epochs[1] < epochs[2]
    assert [partition.end_of_epoch(epoch) for epoch in epochs] == list(zip(epochs, (2, 3, 4)))
    later = create(broker, "later")
    later.produce("c")
    assert (later.epoch(), later.end_of_epoch(0)) == (epochs[2], (0, 0)), "a topic of the same name may have been lost"


def test_a_restored_copy_of_a_stopped_server_gets_a_higher_leader_epoch(make_cluster, start_broker, tmp_path):
    cluster = make_cluster()
    dsn = cluster.create_database()
    [[data]] = sql(dsn, "SHOW data_directory")
    broker = start_broker(dsn)
    partition = create(broker)
    partition.produce("in the copy")
    cluster.stop()
    subprocess.run(["cp", "-a", data, tmp_path / "copy"], check=True)
    cluster.start()
    wait_for_database(broker)
    partition.produce("lost")
    lost_epoch = partition.epoch()
    wait_for_the_next_epoch(dsn)

    broker.stop()
    cluster.stop()
    shutil.rmtree(data)
    subprocess.run(["cp", "-a", tmp_path / "copy", data], check=True)
    cluster.start()
    sql(dsn, "SELECT pgcursus.publish_now('t', payload => 'before any broker has connected')")
    partition = Partition(start_broker(dsn))
    partition.produce("new")
    assert partition.epoch() > lost_epoch
    assert partition.end_of_epoch(lost_epoch) == (0, 1)


def test_a_restored_dump_gets_a_higher_leader_epoch_than_the_source_database(cluster, database, start_broker, tmp_path):
    broker = start_broker(database)
    partition = create(broker)
    partition.produce("in the dump")
    subprocess.run(["pg_dump", "-f", tmp_path / "dump", database], check=True)

    waiting = Partition(broker)
    waiting.begin_fetch(1, wait_ms=25000, current_leader_epoch=0)
    sql(database, "SELECT pgcursus.after_restore()")
    assert waiting.finish_fetch()["error_code"] == FENCED_LEADER_EPOCH
    partition.produce("lost")
    lost_epoch = partition.epoch()
    assert [batch["leader_epoch"] for batch in partition.fetch()["records"]] == [0, lost_epoch]
    wait_for_the_next_epoch(database)

    restored = cluster.create_database(template=None)
    subprocess.run(
        ["psql", "-qX", "-v", "ON_ERROR_STOP=1", "-o", "/dev/null", "-f", tmp_path / "dump", restored], check=True
    )
    partition = Partition(start_broker(restored))
    partition.produce("new", "new")
    assert partition.epoch() > lost_epoch > 0
    assert partition.end_of_epoch(lost_epoch) == (0, 1)


# ---- idempotent producers ------------------------------------------------------------------------


def test_a_sequence_gap_after_a_retriable_failure_is_retriable(broker, make_topic):
    """OUT_OF_ORDER_SEQUENCE_NUMBER makes librdkafka resend, under a new epoch, batches that may be stored."""
    topic, replicated_topic = make_topic(), make_topic(min_in_sync_replicas=2)

    def produce(client, name, sequence):
        records = {"records": [[None, "v"]], "producer_id": 7, "producer_epoch": 0, "base_sequence": sequence}
        return client.produce_batch(name, records)["error_code"]

    client = kafka_wire.Client(broker.listen)
    assert [produce(client, topic, sequence) for sequence in (0, 2)] == [0, OUT_OF_ORDER_SEQUENCE_NUMBER]
    assert produce(client, replicated_topic, 0) == NOT_ENOUGH_REPLICAS
    assert [produce(client, topic, sequence) for sequence in (2, 1, 2)] == [NOT_ENOUGH_REPLICAS, 0, 0]


# ---- several brokers -----------------------------------------------------------------------------


def test_an_immediate_fetch_sees_records_acknowledged_by_another_broker(broker, first, second, topic):
    partition = Partition(broker, topic)
    for offset in range(100):
        assert first.fetch(topic, offset, wait_ms=1)["records"] == values(partition.fetch(offset, wait_ms=1)) == []
        second.call("produce", topic=topic, partition=0, records=[(None, b"x")])
        if offset % 2:
            assert len(first.fetch(topic, offset)["records"]) == len(values(partition.fetch(offset))) == 1
        else:
            assert len(values(partition.fetch(offset))) == len(first.fetch(topic, offset)["records"]) == 1


# ---- queues and topic IDs ------------------------------------------------------------------------


def test_a_job_is_not_delivered_while_it_cannot_be_acknowledged(replicated, start_broker):
    dsn = replicated.create_database()
    broker = start_broker(dsn)
    partition = create(broker)
    sql(dsn, "SELECT pgcursus.configure_queue('workers', lease => '1 h', topic => 't')")
    partition.produce("job")
    consumer = share_consumer.Member(broker, "workers", "t").heartbeat()
    wait_until(lambda: partition.list_offset()["offset"] == 1, what="the high watermark")
    replicated.standby.stop()
    wait_until(lambda: not replicated.standby.is_synchronous(), what="a primary without its standby")
    assert consumer.fetch() == []
    consumer.begin(wait_ms=kafka_wire.MINUTES)
    replicated.standby.start()
    assert consumer.finish() == [(0, 0, 1, "job")]
    assert consumer.acknowledge((0, 0, 0, [share_consumer.ACCEPT])) == [0]


def test_a_topic_id_is_not_reused_after_a_restore(start_broker, database, empty_database):
    def create_topic(dsn, name):
        client = create(start_broker(dsn), name).client
        return client, client.call("metadata", 12, topics=[{"name": name}])["topics"][0]["topic_id"]

    def produce(topic_id):
        data = [{"topic_id": topic_id, "partition_data": [{"index": 0, "records": {"records": [[None, "v"]]}}]}]
        response = client.call("produce", 13, acks=1, timeout_ms=kafka_wire.MINUTES, topic_data=data)
        return response["responses"][0]["partition_responses"][0]["error_code"]

    dump = subprocess.run(["pg_dump", database], check=True, capture_output=True, text=True).stdout
    _, lost = create_topic(database, "payments")
    sql(empty_database, dump)
    client, new = create_topic(empty_database, "newsletter")
    log_id = "SELECT log_id FROM pgcursus_internal.topic_definitions"
    assert sql(database, log_id) == sql(empty_database, log_id), "the test needs a log ID that is reused"
    assert [produce(lost), produce(new)] == [UNKNOWN_TOPIC_ID, 0]
