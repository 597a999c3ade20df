"""Share groups (KIP-932) on logs that are trimmed, compacted or replaced, and on brokers and databases that fail."""

import contextlib
import json
import subprocess

import pytest

import kafka_wire
from harness import SqlSession, sql, wait_for_database, wait_until
from rest_client import Rest
from share_consumer import ACCEPT, REJECT, RELEASE, Member, set_config, set_start

KAFKA_STORAGE_ERROR, UNKNOWN_TOPIC_ID, INVALID_RECORD_STATE = 56, 100, 121
COMPACTED = {"cleanup.policy": "compact", "segment.bytes": "14", "min.cleanable.dirty.ratio": "0"}


class Site:
    """A topic with one partition, and a share group of the same name that starts at the earliest offset."""

    def __init__(self, broker, name, configs=None):
        self.broker, self.name, self.admin = broker, name, kafka_wire.Client(broker.listen)
        self.create(configs or {})
        assert set_start(self.admin, name, "earliest") == 0
        assert set_config(self.admin, name, "share.record.lock.duration.ms", "600000") == 0
        assert set_config(self.admin, name, "share.session.timeout.ms", "600000") == 0

    def create(self, configs):
        topic = dict(name=self.name, num_partitions=1, replication_factor=1)
        topic["configs"] = [{"name": name, "value": value} for name, value in configs.items()]
        assert self.admin.call("create_topics", 7, topics=[topic], timeout_ms=60000)["topics"][0]["error_code"] == 0

    def produce(self, records):
        assert self.admin.produce_batch(self.name, {"records": list(records)})["error_code"] == 0

    def member(self, broker=None):
        return Member(broker or self.broker, self.name, self.name).heartbeat()

    def compact(self, left):
        def is_compacted():
            sql(self.broker.dsn, "SELECT pgcursus_internal.compact_logs(0.001, 1, 604800000)")
            return sql(self.broker.dsn, f"SELECT count(*) FROM pgcursus.records WHERE topic = '{self.name}'") == [
                [str(left)]
            ]

        wait_until(is_compacted, every=0.2, what="compaction")


def offsets(jobs):
    return [offset for _, offset, _, _ in jobs]


@pytest.mark.parametrize("function", ["fetch_batches", "fetch_job_copies"])
def test_records_that_could_not_be_read_are_returned_without_an_attempt(broker, new_name, function):
    site = Site(broker, new_name())
    ann = site.member()
    site.produce([(None, "redriven")])
    assert offsets(ann.fetch(wait_ms=20000)) == [0]
    assert ann.acknowledge((0, 0, 0, [REJECT])) == [0]
    sql(broker.dsn, f"SELECT pgcursus.redrive('{site.name}', '{site.name}')")

    [[text]] = sql(broker.dsn, f"SELECT to_json(pg_get_functiondef('pgcursus_internal.{function}'::regproc))")
    definition = json.loads(text)
    declaration = definition.partition("LANGUAGE")[0]
    sql(broker.dsn, f"{declaration} LANGUAGE plpgsql AS 'BEGIN RAISE out_of_memory; END'")
    try:
        sql(broker.dsn, f"SELECT pgcursus.publish_now('{site.name}', NULL, 'not cached')")
        ann.begin()
        [topic] = ann.connection.finish()["responses"]
        assert topic["partitions"][0]["error_code"] == KAFKA_STORAGE_ERROR
    finally:
        sql(broker.dsn, definition)
    assert ann.fetch() == [(0, 0, 1, "redriven"), (0, 1, 1, "not cached")]


@contextlib.contextmanager
def paused(dsn, function):
    """Calls of a PL/pgSQL function sleep until the block ends. Yields a function that waits for the first of them."""
    [[text]] = sql(dsn, f"SELECT to_json(pg_get_functiondef('pgcursus_internal.{function}'::regproc))")
    definition = json.loads(text)
    pause = "WHILE NOT pg_try_advisory_xact_lock_shared(1) LOOP PERFORM pg_sleep(0.05); END LOOP;"
    sleepers = f"SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND query ~ '{function}'"
    with SqlSession(dsn) as session:
        session.run("SELECT pg_advisory_lock(1)")
        sql(dsn, definition.replace("\nBEGIN\n", f"\nBEGIN\n{pause}\n", 1))
        try:
            yield lambda: wait_until(lambda: sql(dsn, f"{sleepers} AND wait_event = 'PgSleep'"), what=function)
        finally:
            sql(dsn, definition)


@pytest.mark.parametrize("protocol", ["kafka", "rest"])
def test_records_whose_consumer_disconnects_during_the_read_are_returned_without_an_attempt(broker, new_name, protocol):
    site = Site(broker, new_name())
    ann, bob = site.member(), site.member()
    with paused(broker.dsn, "fetch_batches") as wait_for_read:
        sql(broker.dsn, f"SELECT pgcursus.publish_now('{site.name}', NULL, 'not cached')")
        if protocol == "kafka":
            ann.begin(wait_ms=20000)
            connection = ann.connection
        else:
            connection = Rest(broker).begin_take(site.name, site.name, wait_ms=20000).connection
        wait_for_read()
        connection.close()
    assert bob.fetch(wait_ms=20000) == [(0, 0, 1, "not cached")]


def test_delete_records_removes_only_the_jobs_below_its_offset(broker, new_name):
    site = Site(broker, new_name())
    site.produce((None, str(n)) for n in range(10))
    ann = site.member()
    assert offsets(ann.fetch(max_records=6)) == [0, 1, 2, 3, 4, 5]
    assert ann.acknowledge((0, 1, 5, [RELEASE])) == [0]
    for offset, jobs in (3, [(0, 3, 2, "3"), (0, 4, 2, "4")]), (8, [(0, 8, 1, "8"), (0, 9, 1, "9")]):
        topics = [{"name": site.name, "partitions": [{"offset": offset}]}]
        site.admin.call("delete_records", 2, topics=topics, timeout_ms=60000)
        assert ann.fetch(max_records=2) == jobs
    assert ann.acknowledge((0, 0, 0, [ACCEPT]), (0, 3, 4, [ACCEPT]), (0, 8, 9, [ACCEPT])) == [0]
    assert ann.fetch() == []


def test_retention_waits_for_acquired_jobs_and_then_dead_letters_them(start_broker, database):
    broker = start_broker(database, log_retention_check_interval_ms=100)
    site = Site(broker, "jobs", {"retention.ms": "1"})
    ann = site.member()
    site.produce((None, value) for value in "abc")
    assert offsets(ann.fetch(max_records=2)) == [0, 1]
    wait_until(
        lambda: sql(database, "SELECT 1 FROM pgcursus.queues WHERE held_since IS NOT NULL"), every=0.2, what="a hold"
    )
    assert ann.acknowledge((0, 0, 0, [ACCEPT])) == [0]
    assert set_config(site.admin, "jobs", "share.retention.hold.max.ms", "0") == 0
    letters = 'SELECT "offset" FROM pgcursus.dead_letters ORDER BY 1'
    wait_until(lambda: sql(database, letters) == [["1"], ["2"]], every=0.2, what="dead letters")
    assert ann.fetch(acknowledgements=[(0, 1, 1, [ACCEPT])]) == [] and ann.errors == [INVALID_RECORD_STATE]


@pytest.mark.slow
def test_compaction_gaps_do_not_multiply_the_cost_of_a_batch(start_broker, database):
    """Each gap starts another range of acquired records. The broker must not read a copy of the batch for each."""
    broker = start_broker(database, tail_cache_bytes=0)
    site = Site(broker, "gaps", COMPACTED)
    site.produce((str(n // 2), str(n)) for n in range(300))
    site.produce([("last", "300")])
    site.compact(left=151)
    jobs = [(0, n, 1, str(n)) for n in [*range(1, 300, 2), 300]]
    ann, queries = site.member(), broker.metric("pgcursus_read_queries_total")
    assert ann.fetch(max_records=1000) == jobs[:100], "the number of ranges in one batch is limited"
    assert broker.metric("pgcursus_read_queries_total") == queries + 1
    assert ann.fetch(max_records=1000) == jobs[100:]
    assert ann.acknowledge(*[(0, n, n, [RELEASE]) for n in (1, 5, 299, 300)]) == [0]
    assert ann.fetch() == [(0, n, 2, str(n)) for n in (1, 5, 299, 300)]


def test_a_member_follows_a_topic_that_is_created_again(broker, new_name):
    site = Site(broker, new_name())
    site.produce([(None, "old")])
    ann = site.member()
    assert ann.fetch() == [(0, 0, 1, "old")]
    site.admin.call("delete_topics", 5, topic_names=[site.name], timeout_ms=60000)
    site.create({})
    site.produce([(None, "new")])
    assert ann.acknowledge((0, 0, 0, [ACCEPT]), ends=True) == [UNKNOWN_TOPIC_ID]
    assert ann.heartbeat().fetch() == [(0, 0, 1, "new")]


@pytest.mark.slow
def test_the_jobs_of_a_killed_broker_can_be_acknowledged_on_another(start_broker, database):
    doomed, other = start_broker(database), start_broker(database)
    site = Site(other, "jobs")
    site.produce([(None, "a"), (None, "b")])
    ann = site.member(doomed)
    assert offsets(ann.fetch()) == [0, 1]
    doomed.kill()
    ann.connection, ann.session_epoch = kafka_wire.Client(other.listen), 0
    assert ann.heartbeat().fetch() == []
    assert ann.fetch(acknowledgements=[(0, 0, 1, [ACCEPT, RELEASE])]) == [(0, 1, 2, "b")]


@pytest.mark.slow
def test_a_failover_that_loses_jobs_does_not_skip_those_that_reuse_their_offsets(pair, start_broker):
    broker = start_broker(pair.create_database())
    site = Site(broker, "jobs")
    site.produce([(None, "kept")])
    ann = site.member()
    pair.lose_standby()
    site.produce([(None, "lost"), (None, "lost")])
    assert offsets(ann.fetch()) == [0, 1, 2]
    assert ann.acknowledge((0, 1, 1, [ACCEPT])) == [0]
    pair.promote_stopped_standby()
    wait_for_database(broker)
    sql(broker.dsn, "SELECT pgcursus.publish_now('jobs', NULL, 'new')")
    wait_until(lambda: ann.acknowledge((0, 2, 2, [ACCEPT])) == [INVALID_RECORD_STATE], what="the lost lease")
    assert ann.heartbeat().fetch(wait_ms=20000) == [(0, 0, 1, "kept"), (0, 1, 1, "new")]


@pytest.mark.slow
def test_a_member_continues_on_a_restored_database(start_broker, cluster, database, tmp_path):
    site = Site(start_broker(database), "jobs")
    site.produce((None, value) for value in "abc")
    ann, restored = site.member(), cluster.create_database(template=None)
    assert offsets(ann.fetch(max_records=2)) == [0, 1]
    subprocess.run(["pg_dump", "-Fc", "-f", tmp_path / "dump", database], check=True)
    subprocess.run(["pg_restore", "-d", restored, tmp_path / "dump"], check=True)
    sql(restored, "SELECT pgcursus.after_restore()")
    ann.connection, ann.session_epoch = kafka_wire.Client(start_broker(restored).listen), 0
    assert ann.heartbeat().fetch() == [(0, 2, 1, "c")]
    assert ann.fetch(acknowledgements=[(0, 0, 2, [ACCEPT, RELEASE, ACCEPT])]) == [(0, 1, 2, "b")]
