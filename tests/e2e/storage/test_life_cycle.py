"""Removed records leave the database, and their space returns, at any age. PostgreSQL's clock is moved."""

import contextlib
import json
import struct
import subprocess

import psycopg
import pytest

import cli_command
import invariants
from aging import DAY, HOUR, MIB, Installation, use_small_wal_segments
from harness import SqlSession, dsn_with, wait_until

pytestmark = pytest.mark.gate

FOREVER = {"retention.ms": -1}
WEEK = 7 * DAY
SECRET = b"personal data"


@pytest.fixture(scope="module")
def aging_cluster(make_shared_cluster):
    """Without autovacuum, which the limits must not depend on, and whose timing would change the results."""
    return make_shared_cluster(movable_clock=True, autovacuum="off")


@pytest.fixture
def site(aging_cluster):
    dsn = aging_cluster.create_database()
    with Installation(dsn, aging_cluster.clock) as installation:
        yield installation
    aging_cluster.discard_database(dsn)


@pytest.fixture
def tight_site(make_cluster):
    """Its tables are larger than housekeeping's allowance, and are vacuumed when due."""
    cluster = make_cluster(movable_clock=True, autovacuum="off")
    use_small_wal_segments(cluster)
    with Installation(cluster.create_database(), cluster.clock, table_bytes=2 * MIB) as site:
        site.run_housekeeping = site.run_tasks_and_vacuums
        yield site


def retention(seconds):
    return {"retention.ms": seconds * 1000}


def is_in_dump(site):
    dump = subprocess.run(["pg_dump", "--data-only", site.dsn], check=True, capture_output=True, text=True).stdout
    return SECRET.hex() in dump


def has_small_files(site):
    return site.file_bytes() <= 2 * site.retained_bytes() + 2 * site.table_bytes


# ---- a year


PERIOD = 5 * DAY
RETENTIONS = {"clicks": HOUR, "orders": 30 * DAY, "jobs": WEEK}


def publish_for_one_period(site, period):
    """Publishes to every kind of topic, and works off the queue."""
    for topic, kilobytes in ("history", 16), ("orders", 192), ("clicks", 256), ("project", 64):
        site.publish(topic, 2, size=kilobytes * 512)
    site.publish("profiles", 4, size=16384, keys=[str((3 * period + n) % 10) for n in range(4)])
    site.publish("jobs", 2, size=1000)
    site.run("SELECT count(acknowledge(receipt)) FROM take('workers', 'jobs', 10)")


def find_excess(site, deleted_at):
    """Housekeeping sees a removal only at the end of its period."""
    if not has_small_files(site):
        return "the files are too large"
    for topic, seconds in RETENTIONS.items():
        if site.oldest_row_age(topic) > seconds + WEEK + PERIOD:
            return f"{topic} has old rows"
    if site.clock.offset > deleted_at + WEEK and site.count_rows_of_removed_logs():
        return "a deleted topic has rows"
    return None


@pytest.mark.slow
@pytest.mark.parametrize("has_broker", [False, True], ids=["stand-in", "broker"])
def test_a_year(site, start_broker, has_broker):
    def has_caught_up():
        site.run_housekeeping()
        if excess := find_excess(site, deletions[-1]):
            print(excess)  # pytest shows it after a timeout
        return not excess

    for topic, seconds in RETENTIONS.items():
        site.create_topic(topic, retention(seconds))
    site.create_topic("history", FOREVER)
    site.create_topic("profiles", {"cleanup.policy": "compact"})
    site.run("SELECT configure_queue('workers', topic => 'jobs')")
    if has_broker:
        site.use_broker(start_broker)
    else:
        site.use_stand_in()
    deletions = []
    for period in range(365 * DAY // PERIOD):
        if period % 15 == 0:
            site.run("SELECT drop_topic('project', if_exists => true)")
            site.create_topic("project", FOREVER)
            deletions.append(site.clock.offset)
        publish_for_one_period(site, period)
        site.clock.advance(PERIOD)
        wait_until(has_caught_up, what=f"housekeeping in period {period}")
        site.count_copies("history")

    for topic in "history", "project", *RETENTIONS:
        site.assert_retained_records_are_present(topic, RETENTIONS.get(topic))
    assert site.latest_values("profiles") == site.latest_published("profiles")
    assert site.value("SELECT waiting + taken FROM queues") == 0
    assert max(site.copies.values()) <= len(deletions)  # once, and again after each actual deletion
    assert "not releasing table" not in site.server_log()


@pytest.mark.slow
def test_a_year_loses_no_job_and_keeps_no_history_for_one(site):
    """With default settings, in a busy topic whose dead-letter topic is busy too."""

    def state(name):
        return site.value(f"SELECT state FROM job_status('{queues[name]}', '{queues[name]}', {ids[name]})")

    def publish(name, topic="busy", deliver_at="NULL"):
        queues[name] = topic
        ids[name] = site.value(f"SELECT publish('{topic}', payload => '{name}', deliver_at => {deliver_at})")
        site.run("CALL drain_outbox()")

    queues, ids = {}, {}
    for topic in "busy", "paused", "unattended":
        site.create_topic(topic, {})
        site.run(f"SELECT configure_queue('{topic}', topic => '{topic}', paused => {topic == 'paused'})")
    outcomes = dict(scheduled="postpone(receipt, '365 days')", retrying="retry(receipt, '365 days')")
    for name, outcome in (outcomes | dict(dead="reject(receipt)")).items():
        publish(name)
        site.run(f"SELECT {outcome} FROM take('busy', 'busy')")
    publish("delayed", deliver_at="now() + '400 days'")
    publish("paused", "paused")
    publish("waiting", "unattended")
    site.use_stand_in()

    for _ in range(360 * DAY // (2 * PERIOD)):
        site.publish("busy", 8, size=65536)
        site.run("CREATE TEMP TABLE failed AS SELECT id, reject(receipt) FROM take('busy', 'busy', 100)")
        site.run("SELECT discard('busy', 'busy', ARRAY(SELECT id FROM failed))")
        site.run("DROP TABLE failed")
        for _ in range(2):
            site.clock.advance(PERIOD)
            site.run_housekeeping()
        assert site.value("SELECT sum(bytes) FROM topics") < 2 * MIB
    wait_until(lambda: site.run_housekeeping() or has_small_files(site), what="small files")

    expected = dict(scheduled="scheduled", retrying="retrying", dead="dead", delayed="scheduled")
    assert {name: state(name) for name in ids} == expected | dict(paused="waiting", waiting="waiting")
    site.clock.advance(41 * DAY)
    site.run_housekeeping()
    site.run("SELECT redrive('busy', 'busy'), configure_queue('paused', paused => false)")
    taken = "SELECT array_agg(text_of(payload)) FROM unnest('{busy,paused,unattended}'::text[]) q, take(q, q, 10)"
    assert sorted(site.value(taken)) == sorted(ids)


# ---- space


def fill_with_three_topics(site, large_records):
    site.create_topic("large", FOREVER)
    site.create_topic("small", FOREVER)
    site.create_topic("clicks", retention(HOUR))
    for _ in range(10):
        site.publish("large", large_records)
        site.publish("small", 16 - large_records)
        site.publish("clicks", 8)
        site.let_pass(3 * DAY)


REMOVALS = {
    "drop": "SELECT drop_topic('large')",
    "truncate": "SELECT truncate_topic('large', 1)",
    "delete_records": "SELECT trim_partitions(ARRAY[log_id], '{0}', '{-1}') FROM partitions WHERE topic = 'large'",
    "retention": """SELECT alter_topic('large', settings => '{"retention.ms": 3600000}')""",
}


@pytest.mark.parametrize(
    "removal, large_records",
    [
        ("drop", 15),
        pytest.param("truncate", 9, marks=pytest.mark.slow),
        pytest.param("delete_records", 11, marks=pytest.mark.slow),
        pytest.param("retention", 13, marks=pytest.mark.slow),
    ],
)
def test_the_space_of_old_records_returns_within_a_day(site, removal, large_records):
    fill_with_three_topics(site, large_records)
    before = site.file_bytes()
    site.run(REMOVALS[removal])
    site.let_pass(DAY)
    assert has_small_files(site)
    assert site.file_bytes() < 0.6 * before
    site.assert_retained_records_are_present("small")


@pytest.mark.slow
def test_a_busy_topic_with_the_default_retention_expires_by_truncation_alone(site):
    site.create_topic("history", FOREVER)
    for _ in range(8):
        site.publish("history", 20)
        site.let_pass(HOUR)
    site.create_topic("busy", {})
    for _ in range(2 * 24):
        site.publish("busy", 12)
        site.let_pass(DAY / 2)
        site.count_copies("busy")
    assert max(site.copies.values()) == 0
    assert site.deleted_bytes_seen == 0
    assert WEEK <= site.oldest_row_age("busy") <= 2 * WEEK


@pytest.mark.slow
def test_permanent_records_are_copied_once_although_others_outlive_their_table_too(site):
    site.create_topic("history", FOREVER)
    site.create_topic("orders", retention(10 * DAY))
    site.create_topic("clicks", retention(HOUR))
    for _ in range(30):
        site.publish("history", 1, size=16384)
        site.publish("orders", 7)
        site.publish("clicks", 20)
        site.let_pass(2 * DAY)
        site.count_copies("history")
    assert max(site.copies.values()) == 1


@pytest.mark.slow
@pytest.mark.parametrize("configs, copies", [(FOREVER, 1), ({}, 0), ({"cleanup.policy": "compact"}, 0)])
def test_small_rows_move_only_to_be_merged_for_a_long_life(site, configs, copies):
    site.create_topic("t", configs)
    site.append_small_rows("t", 5000)
    for _ in range(6):
        site.count_copies("t")
        site.let_pass(DAY)
    assert max(site.copies.values()) == copies
    assert site.value("SELECT count(*) FROM records") == 5000


@pytest.mark.slow
def test_rows_that_fill_their_files_poorly_do_not_move_again_and_again(site):
    site.create_topic("t", FOREVER)
    site.append_from_many_producers("t", 5000)
    for _ in range(4):
        site.count_copies("t")
        site.let_pass(HOUR)
    assert max(site.copies.values()) <= 1


@pytest.mark.slow
def test_the_limit_on_files_also_holds_for_records_that_fill_their_pages_poorly(site):
    site.table_bytes = MIB // 4
    site.run("UPDATE housekeeping_settings SET storage_table_bytes = %s", site.table_bytes)
    site.create_topic("deleted", FOREVER)
    site.create_topic("kept", FOREVER)
    for _ in range(4):
        site.publish("deleted", 130, size=2100)
        site.publish("kept", 280, size=2100)
        site.let_pass(HOUR)
    site.run("SELECT drop_topic('deleted')")
    site.let_pass(DAY)
    assert has_small_files(site)


@pytest.mark.slow
def test_a_few_large_rows_among_many_small_ones_are_not_mistaken_for_free_space(site):
    site.create_topic("small", retention(HOUR))
    site.create_topic("large", {})
    site.append_small_rows("small", 3000)
    site.publish("large", 4, size=MIB)
    for _ in range(3):
        site.count_copies("large")
        site.let_pass(DAY)
    assert max(site.copies.values()) == 0


@pytest.mark.slow
def test_appends_keep_rotating_although_no_table_fits_into_the_allowance(tight_site):
    """Half of the records are permanent. Without the last empty table, the newest would never be closed again."""
    site = tight_site
    site.create_topic("history", FOREVER)
    site.create_topic("clicks", retention(HOUR))
    rotations = []
    for _ in range(60):
        site.publish("history", 8)
        site.publish("clicks", 8)
        site.let_pass(6 * HOUR)
        rotations.append(site.value("SELECT opened_at FROM storage_tables WHERE state = 'newest'"))
        invariants.check(site.session)
    assert len(set(rotations[40:])) > 1
    assert has_small_files(site)
    site.assert_retained_records_are_present("history")


@pytest.mark.slow
def test_a_table_that_has_outgrown_all_others_returns_its_space(tight_site):
    """An old snapshot leaves such a table. It would stay for ever if the rows of younger tables kept moving into it."""
    site = tight_site
    site.create_topic("history", FOREVER)
    site.create_topic("orders", retention(5 * HOUR))
    site.create_topic("clicks", retention(HOUR))
    site.publish("clicks", 400)
    for _ in range(14):
        site.publish("clicks", 16)
        site.publish("orders", 16)
        site.publish("history", 1, size=8192)
        site.let_pass(HOUR)
        invariants.check(site.session)
    assert has_small_files(site)
    site.assert_retained_records_are_present("history")
    site.assert_retained_records_are_present("orders", retention=5 * HOUR)


# ---- erasure

ERASURES = {
    "drop": "SELECT drop_topic('people')",
    "delete_records": "SELECT trim_partitions(ARRAY[log_id], '{0}', '{-1}') FROM partitions WHERE topic = 'people'",
    "retention": """SELECT alter_topic('people', settings => '{"retention.ms": 1000}')""",
}


def store_secret(site, place):
    """One record among many that are kept for ever."""
    site.create_topic("history", FOREVER)
    site.create_topic("people", FOREVER)
    site.create_topic("clicks", retention(HOUR))
    if place == "newest":
        site.publish("history", 20)
        site.let_pass(HOUR)
    site.run("SELECT publish_now('people', payload => %s::bytea)", SECRET)
    site.publish("history", 5 if place == "newest" else 20)
    if place == "moved":
        site.publish("clicks", 40)
    site.let_pass(2 * HOUR)
    site.let_pass(2 * HOUR)
    assert place == site.value(
        """SELECT CASE WHEN s.has_moved_rows THEN 'moved' ELSE s.state END
             FROM storage_tables s, record_batches b
            WHERE b.tableoid = storage_table(s.table_number) AND b.payloads[1] = %s""",
        SECRET,
    )


@pytest.mark.parametrize("place, erasure", [("closed", "drop"), ("newest", "delete_records"), ("moved", "retention")])
def test_a_removed_record_is_in_no_dump_after_a_week(site, place, erasure):
    store_secret(site, place)
    site.run(ERASURES[erasure])
    assert is_in_dump(site)
    for _ in range(7):
        site.let_pass(DAY)
        site.count_copies("history")
    assert not is_in_dump(site)
    assert max(site.copies.values()) == 0, "the table was not worth copying"
    site.assert_retained_records_are_present("history")


@pytest.mark.slow
def test_a_record_that_expires_in_an_active_topic_is_erased_within_the_shorter_delay(site):
    site.run("UPDATE housekeeping_settings SET max_erasure_delay_ms = %s", DAY * 1000)
    site.create_topic("history", FOREVER)
    site.create_topic("people", retention(2 * DAY))
    site.run("SELECT publish_now('people', payload => %s::bytea)", SECRET)
    site.publish("history", 20)
    for _ in range(3 * 12):
        site.publish("people", 1, size=10)
        site.let_pass(2 * HOUR)
    assert not is_in_dump(site)
    site.assert_retained_records_are_present("people", 2 * DAY)


@pytest.mark.slow
def test_doctor_names_the_snapshot_that_delays_an_erasure(site, start_broker):
    def findings():
        lines = cli_command.run(broker, "doctor", "--json")[1].splitlines()
        return [finding["message"] for finding in map(json.loads, lines) if finding["check"] == "erasure_overdue"]

    store_secret(site, "closed")
    with SqlSession(dsn_with(site.dsn, application_name="report")) as report:
        report.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
        site.run(ERASURES["drop"])
        for _ in range(8):
            site.let_pass(DAY)
        broker = start_broker(site.dsn, removal_check_interval_ms=100)
        [message] = findings()
        assert "longer than max_erasure_delay_ms" in message and "report)" in message
    site.clock.advance(120)
    wait_until(lambda: not findings(), every=0.3, what="the erasure")
    assert not is_in_dump(site)


@pytest.mark.slow
@pytest.mark.parametrize("history_records", [20, 2], ids=["erased", "moved"])
def test_a_forgotten_replication_slot_delays_no_erasure(site, history_records):
    """It keeps WAL, and the last snapshot that its standby has reported."""
    site.run("SELECT pg_create_physical_replication_slot('forgotten', true)")
    try:
        report_standby_snapshot(site, "forgotten")
        site.create_topic("history", FOREVER)
        site.create_topic("people", FOREVER)
        site.run("SELECT publish_now('people', payload => %s::bytea)", SECRET)
        site.publish("people", 21 - history_records)
        site.publish("history", history_records)
        site.let_pass(HOUR)
        site.run(ERASURES["drop"])
        for _ in range(7 * 4):
            site.let_pass(6 * HOUR)
        assert not is_in_dump(site)
    finally:
        site.run("SELECT pg_drop_replication_slot('forgotten')")


def report_standby_snapshot(site, slot):
    """Sends one "hot standby feedback" message of the streaming replication protocol, and disconnects."""
    xid, position = site.run("SELECT pg_current_xact_id()::text::bigint, pg_current_wal_flush_lsn()::text").fetchone()
    with contextlib.closing(psycopg.connect(site.dsn, replication="true")) as standby:
        standby.pgconn.exec_(f"START_REPLICATION SLOT {slot} {position}".encode())
        standby.pgconn.put_copy_data(struct.pack("!cqIIII", b"h", 0, xid % 2**32, xid >> 32, 0, 0))
        standby.pgconn.flush()
        wait_until(lambda: site.value("SELECT xmin IS NOT NULL FROM pg_replication_slots"), what="the snapshot")
    wait_until(lambda: site.value("SELECT NOT active FROM pg_replication_slots"), what="the standby's end")


# ---- max_storage_bytes


@pytest.mark.slow
def test_the_files_stay_within_one_and_a_half_times_the_limit(site):
    limit = 16 * MIB
    site.run("UPDATE broker_limits SET max_storage_bytes = %s", limit)
    site.create_topic("clicks", retention(HOUR))
    site.create_topic("orders", FOREVER)
    for generation in range(3):
        topic = f"history-{generation}"
        site.create_topic(topic, FOREVER)
        while not site.value("SELECT coalesce(pg_sequence_last_value('storage_over_limit'), 0)"):
            site.publish(topic, 8)
            site.publish("orders", 1)
            site.publish("clicks", 6)
            site.let_pass(DAY)
        assert site.retained_bytes() > limit / 2
        site.run("SELECT drop_topic(%s)", topic)
        for _ in range(3):
            site.let_pass(60)
    assert limit * 0.7 < site.greatest_file_bytes < limit * 1.5  # the other tables take a fifth of this limit
    site.assert_retained_records_are_present("orders")


def test_the_copies_of_a_move_do_not_count_against_the_storage_limit(site):
    for topic in "orders", "logs":
        site.create_topic(topic, FOREVER)
    site.run("UPDATE housekeeping_settings SET storage_table_bytes = %s", 256 * MIB)
    for _ in range(3):
        site.publish("orders", 60)
        site.publish("logs", 40)
        site.run("SELECT rotate_storage_table(0, true)")
    site.let_pass(DAY)
    before = site.file_bytes()
    site.run("UPDATE broker_limits SET max_storage_bytes = (SELECT sum(bytes) / 0.9 FROM table_file_sizes())")
    site.run("SELECT drop_topic('logs')")
    sizes = []
    while site.file_bytes() > before * 0.7:
        site.clock.advance(5)
        site.run("SELECT run_housekeeping_task('removed_logs'), run_housekeeping_task('storage_tables')")
        site.publish("orders", 1, size=10)
        sizes.append(site.file_bytes())
        assert len(sizes) < 500
    assert max(sizes) > before / 0.9, "the files were above the limit"
