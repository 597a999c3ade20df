"""Retries, dead letters, redrive() and retention of work queues, for SQL workers and Kafka and SRWV share consumers."""

import concurrent.futures
import contextlib
import re

import pytest

import kafka_wire
from harness import SLOWNESS, SqlSession, metric_of, sql, wait_until
from share_consumer import ACCEPT, GROUP, REJECT, RELEASE, Member
from srwv_worker import Worker

LIMIT, LOCK, BACKOFF = "share.delivery.count.limit", "share.record.lock.duration.ms", "share.retry.backoff.ms"
INVALID_CONFIG = 40


def value(dsn, query):
    [[found]] = sql(dsn, query)
    return found


def publish(dsn, topic, count):
    sql(
        dsn,
        f"""SELECT pgcursus.publish_now('{topic}', key => 'k', payload => n::text, event_type => 'mail',
                                        headers => '{{"task": "send_mail"}}') FROM generate_series(0, {count - 1}) n""",
    )


def wait_for_letters(dsn, group, count):
    query = f"""SELECT count(dead_letter_offset) FROM pgcursus.dead_letters WHERE "group" = '{group}'"""
    with SqlSession(dsn) as session:
        wait_until(lambda: session.run(query) == [str(count)], every=0.05, what=f"{count} dead letters")


@pytest.fixture
def admin(broker):
    with contextlib.closing(kafka_wire.Client(broker.listen)) as client:
        yield client


def alter(admin, group, configs, **fields):
    """A value of None deletes the config."""
    changes = [{"name": name, "config_operation": int(text is None), "value": text} for name, text in configs.items()]
    resources = [{"resource_type": GROUP, "resource_name": group, "configs": changes}]
    [response] = admin.call("incremental_alter_configs", 1, resources=resources, **fields)["responses"]
    return response["error_code"]


def overrides(admin, group):
    [found] = admin.call("describe_configs", 4, resources=[{"resource_type": GROUP, "resource_name": group}])["results"]
    return {config["name"]: config["value"] for config in found["configs"] if config["config_source"] == 8}


@pytest.fixture(params=["kafka", "srwv"])
def join(request, admin, second_broker, second):
    """join(group, topic) returns a share consumer that starts at the earliest offset."""

    def kafka(group, topic):
        assert alter(admin, group, {"share.auto.offset.reset": "earliest"}) == 0
        member = Member(second_broker, group, topic)
        request.addfinalizer(member.connection.close)
        return member.heartbeat()

    return kafka if request.param == "kafka" else lambda group, topic: Worker(second, group, topic)


def settle(consumer, jobs, outcome):
    assert consumer.acknowledge(*((p, offset, offset, [outcome]) for p, offset, _, _ in jobs)) == [0]


def test_group_configs_and_configure_queue_are_the_same_settings(admin, broker, topic, new_name):
    group = new_name()
    configs = {LIMIT: "7", LOCK: "45000", BACKOFF: "250"}
    assert alter(admin, group, configs, validate_only=True) == 0 and overrides(admin, group) == {}
    assert alter(admin, group, configs) == 0 and overrides(admin, group) == configs
    for invalid in {LIMIT: "0"}, {LOCK: "soon"}, {"share.colour": "red"}, {LIMIT: "3", BACKOFF: "-1"}:
        assert alter(admin, group, invalid) == INVALID_CONFIG
    assert sql(
        broker.dsn, f"""SELECT max_attempts, lease, backoff FROM pgcursus.queue_configs WHERE "group" = '{group}'"""
    ) == [["7", "00:00:45", "00:00:00.25"]]
    sql(broker.dsn, f"SELECT pgcursus.configure_queue('{group}', lease => '1 minute')")
    assert alter(admin, group, {BACKOFF: None}) == 0
    assert overrides(admin, group) == {LIMIT: "7", LOCK: "60000"}

    member = Member(broker, group, topic).heartbeat()
    member.begin()
    assert member.connection.finish()["acquisition_lock_timeout_ms"] == 60000
    response = member.connection.call(
        "share_acknowledge", 2, group_id=group, member_id=member.id, share_session_epoch=1
    )
    assert response["acquisition_lock_timeout_ms"] == 60000
    member.connection.close()


@pytest.mark.parametrize("max_attempts", [pytest.param(1, marks=pytest.mark.slow), 5])
def test_a_poison_job_dead_letters_only_itself(broker, join, topic, new_name, max_attempts):
    group, done = new_name(), []
    sql(broker.dsn, f"SELECT pgcursus.configure_queue('{group}', max_attempts => {max_attempts}, lease => '1 hour')")
    publish(broker.dsn, topic, 20)
    consumer = join(group, topic)
    while jobs := consumer.fetch():
        offsets = [offset for _, offset, _, _ in jobs]
        settle(consumer, jobs, RELEASE if 6 in offsets else ACCEPT)
        done += [] if 6 in offsets else offsets
    assert sorted(done) == [n for n in range(20) if n != 6]
    wait_for_letters(broker.dsn, group, 1)


def test_share_consumers_follow_the_lease_and_the_backoff(admin, broker, join, topic, new_name):
    group = new_name()
    assert alter(admin, group, {LOCK: "100"}) == 0
    publish(broker.dsn, topic, 1)
    consumer = join(group, topic)
    assert consumer.fetch()
    assert alter(admin, group, {LOCK: "600000", BACKOFF: "100"}) == 0
    jobs = consumer.fetch(20000)  # less than the default lease
    settle(consumer, jobs, RELEASE)
    assert [job[2] for job in jobs + consumer.fetch(20000)] == [2, 3], "a waiting fetch wakes after each"
    assert alter(admin, group, {BACKOFF: "600000"}) == 0
    settle(consumer, jobs, RELEASE)
    assert consumer.fetch() == []
    assert value(broker.dsn, f"""SELECT delayed FROM pgcursus.queues WHERE "group" = '{group}'""") == "1"


def test_share_consumers_have_a_history_and_a_limit_per_key(admin, broker, join, topic, new_name):
    group = new_name()
    assert (
        alter(admin, group, {LOCK: "600000", "share.history.ms": "600000", "share.max.running.jobs.per.key": "3"}) == 0
    )
    publish(broker.dsn, topic, 4)
    consumer = join(group, topic)
    jobs = consumer.fetch()
    assert [offset for _, offset, _, _ in jobs] == [0, 1, 2] and consumer.fetch() == []
    for job, outcome in zip(jobs, (ACCEPT, RELEASE, REJECT), strict=True):
        settle(consumer, [job], outcome)
    settle(consumer, consumer.fetch(), ACCEPT)
    query = f"""SELECT concat_ws(' ', "offset", key_text, event_type, attempt, outcome) FROM pgcursus.job_attempts
                 WHERE "group" = '{group}' ORDER BY 1"""
    assert [row for [row] in sql(broker.dsn, query)] == [
        "0 k mail 1 completed",
        "1 k mail 1 failed",
        "1 k mail 2 completed",
        "2 k mail 1 failed",
        "3 k mail 1 completed",
    ]


def test_a_short_delay_applies_after_a_long_lease(broker, topic, new_name):
    take = f"pgcursus.take('{new_name()}', '{topic}', lease => '1 hour')"
    publish(broker.dsn, topic, 1)
    assert value(broker.dsn, f"SELECT pgcursus.retry(receipt, delay => '100 ms') FROM {take}") == "1"
    wait_until(lambda: sql(broker.dsn, f"SELECT delivery FROM {take}") == [["2"]], every=0.1, what="the second attempt")


def test_concurrent_redrives_return_each_dead_letter_once_and_unchanged(broker, topic, new_name):
    group, other = new_name(), new_name()
    publish(broker.dsn, topic, 25)
    sql(broker.dsn, f"SELECT pgcursus.acknowledge(receipt) FROM pgcursus.take('{other}', '{topic}', 999)")
    jobs = f"""SELECT "offset", key, payload, date_trunc('ms', "timestamp"), event_type, headers, delivery
                 FROM pgcursus.take('{group}', '{topic}', 999) t, pgcursus.reject(receipt, reason => 'down') ORDER BY 1"""
    original = sql(broker.dsn, jobs)
    wait_for_letters(broker.dsn, group, 25)
    assert (
        sql(
            broker.dsn,
            f"""SELECT topic, partition, attempts, error, event_type, headers FROM pgcursus.dead_letters
             WHERE "group" = '{group}' AND "offset" = 24""",
        )
        == [[topic, "0", "1", "down", "mail", '{"task": "send_mail"}']]
    )
    redrive = f"SELECT pgcursus.redrive('{group}', '{topic}') FROM (SELECT pg_sleep(0.1)) s"
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        assert sorted(pool.map(lambda _: value(broker.dsn, redrive), range(4))) == ["0", "0", "0", "25"]
    assert sql(broker.dsn, f"SELECT FROM pgcursus.take('{other}', '{topic}')") == []
    assert value(broker.dsn, f"SELECT end_offset FROM pgcursus.partitions WHERE topic = '{topic}'") == "25"
    assert sql(broker.dsn, jobs) == original


def test_share_consumers_receive_redriven_jobs_whose_source_is_gone(admin, broker, join, topic, new_name):
    group = new_name()
    assert alter(admin, group, {LOCK: "3600000"}) == 0
    publish(broker.dsn, topic, 5)
    consumer = join(group, topic)
    jobs = consumer.fetch()
    failed = jobs[:2] + jobs[3:4]
    settle(consumer, failed, REJECT)
    settle(consumer, [job for job in jobs if job not in failed], ACCEPT)
    wait_for_letters(broker.dsn, group, 3)
    admin.call("delete_records", 2, topics=[{"name": topic, "partitions": [{"partition_index": 0, "offset": 5}]}])
    assert value(broker.dsn, f"SELECT earliest_offset FROM pgcursus.partitions WHERE topic = '{topic}'") == "5"
    assert value(broker.dsn, f"SELECT pgcursus.redrive('{group}', '{topic}')") == "3"
    assert consumer.fetch(20000) == failed
    settle(consumer, failed, ACCEPT)
    assert consumer.fetch() == []


@pytest.mark.slow
def test_retention_waits_for_jobs_and_then_dead_letters_them(database, start_broker):
    broker = start_broker(
        database,
        log_segment_roll_ms=1000,
        log_retention_check_interval_ms=200,
        removal_check_interval_ms=200,
        storage_table_bytes=1 << 20,
    )
    for topic in "r", "bulk":
        sql(database, f"""SELECT pgcursus.create_topic('{topic}', 1, '{{"retention_ms": 1000}}')""")
    sql(database, "SELECT pgcursus.configure_queue('rw', topic => 'r')")
    publish(database, "r", 10)
    sql(database, "SELECT pgcursus.take('rw', 'r', 2, '10 minutes')")
    wait_until(lambda: "holding back retention" in broker.log_text(), what="the warning")
    series = 'pgcursus_queue_hold_seconds{group="rw",topic="r",partition="0"}'
    wait_until(lambda: metric_of(broker, series), every=0.2, what="the metric")

    def first_table_is_truncated():
        sql(
            database,
            """SELECT pgcursus.publish_now('bulk', key => 'k', payload => string_agg(md5(random()::text), ''))
                 FROM generate_series(1, 10000)""",
        )
        return value(database, "SELECT count(*) FROM pgcursus_internal.record_batches_1") == "0"

    wait_until(
        first_table_is_truncated, within=60 * SLOWNESS, every=0.5, what="the rotation of the jobs' storage table"
    )
    assert sql(database, "SELECT waiting, taken, held_since IS NOT NULL FROM pgcursus.queues") == [["8", "2", "t"]]
    assert value(database, "SELECT count(*) FROM pgcursus.records WHERE topic = 'r'") == "10"

    sql(database, "SELECT pgcursus.configure_queue('rw', max_hold => '1 second')")
    wait_for_letters(database, "rw", 10)
    wait_until(lambda: value(database, "SELECT count(*) FROM pgcursus.records WHERE topic = 'r'") == "0")
    assert re.search(r"dead-lettered \d+ unsettled jobs", broker.log_text())
    assert value(database, "SELECT pgcursus.redrive('rw', 'r')") == "10"
    assert value(database, "SELECT sum(pgcursus.text_of(payload)::int) FROM pgcursus.take('rw', 'r', 99)") == "45"
