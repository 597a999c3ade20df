"""maintain(): relaying and housekeeping without a broker (docs/guides/sql.md#running-without-a-broker)."""

import concurrent.futures
import contextlib
import datetime
import re
import subprocess
import threading
import time

import psycopg
import psycopg.rows
import pytest

import kafka_wire
from cli_command import run
from deployment import PgBouncer
from harness import (
    BROKER,
    DUE_TIMES_CHANGED,
    ROOT,
    SLOWNESS,
    dsn_with,
    migrate,
    notifications_from_others,
    sql,
    wait_until,
)

pytestmark = pytest.mark.gate

INTERNAL = "pgcursus_internal"
IS_IDLE = f"SELECT last_value = 1 FROM {INTERNAL}.outbox_relay_idle"
END_LEASE = f"UPDATE {INTERNAL}.stand_in_leases SET expires_at = now()"


def connect(dsn):
    return psycopg.connect(dsn, autocommit=True, prepare_threshold=None, row_factory=psycopg.rows.namedtuple_row)


def output_of(*command):
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


def value(dsn, query):
    return sql(dsn, query)[0][0]


def publish(dsn, payload, more=""):
    sql(dsn, f"SELECT pgcursus.publish('t', 'k', '{payload}'{more})")


def payloads(dsn):
    """Those below the high watermark."""
    query = "SELECT pgcursus.text_of(payload) FROM pgcursus.read('t', 0, max_records => 100000)"
    return [payload for [payload] in sql(dsn, query)]


def with_topic(dsn):
    sql(dsn, "SELECT pgcursus.create_topic('t', 1)")
    return dsn


@pytest.fixture
def dsn(database):
    return with_topic(database)


class Caller:
    """A session that calls maintain(), and collects the warnings."""

    def __init__(self, dsn, name="one"):
        self.db, self.name, self.warnings, self.last = connect(dsn), name, [], None

    def call(self, stop=False):
        self.last = self.db.execute("SELECT * FROM pgcursus.maintain(%s, %s)", [self.name, stop]).fetchone()
        self.warnings += filter(None, [self.last.warning])
        return self.last

    def run_until(self, condition, within=20 * SLOWNESS):
        deadline = time.monotonic() + within
        while True:
            time.sleep(min(self.call().wait.total_seconds(), 0.1))
            if condition():
                return
            assert time.monotonic() < deadline, (self.last, self.warnings)

    def run_all_tasks(self):
        """Begins a new lease, which makes every task due, and waits until those that are not dormant have finished."""
        self.call(stop=True)
        pending = f"""SELECT FROM {INTERNAL}.stand_in_tasks
                       WHERE idle_due_at <= now() AND name NOT IN (SELECT {INTERNAL}.dormant_housekeeping_tasks(true))"""
        self.run_until(lambda: not self.db.execute(pending).rowcount)

    @contextlib.contextmanager
    def running(self):
        stopping = threading.Event()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            done = pool.submit(self.run_until, stopping.is_set, 600 * SLOWNESS)
            try:
                yield
            finally:
                stopping.set()
            done.result()


class Listener:
    def __init__(self, dsn, statement):
        self.db = connect(dsn)
        self.received = notifications_from_others(self.db)
        self.db.execute(statement)

    def drain(self):
        """The notifications since the last call."""
        self.db.execute("SELECT")
        received, self.received[:] = self.received[:], []
        return received


def test_published_delayed_and_scheduled_records_are_relayed(dsn):
    caller = Caller(dsn)
    assert value(dsn, "SELECT pgcursus.relay_status()") == "none"
    publish(dsn, "now")
    publish(dsn, "later", ", deliver_at => now() + interval '0.3 s'")
    assert caller.call().relay == "self"
    assert value(dsn, "SELECT pgcursus.relay_status()") == "worker"
    assert caller.call().relayed == 1
    caller.run_until(lambda: payloads(dsn) == ["now", "later"])
    sql(dsn, "SELECT pgcursus.schedule('s', 't', '@yearly', payload => 'run')")
    due = "date_trunc('year', now(), 'UTC')"
    sql(dsn, f"UPDATE {INTERNAL}.schedule_definitions SET next_run_at = {due}, due_at = {due}; {DUE_TIMES_CHANGED}")
    caller.run_until(lambda: payloads(dsn) == ["now", "later", "run"])
    caller.run_all_tasks()
    assert caller.warnings == []


def test_records_of_a_locked_partition_are_held_and_keep_their_order(dsn):
    caller = Caller(dsn)
    with psycopg.connect(dsn) as application:
        application.execute("SELECT pgcursus.publish_now('t', 'k', 'direct')")
        publish(dsn, "held")
        caller.run_until(lambda: sql(dsn, f"SELECT 1 FROM {INTERNAL}.outbox_records WHERE is_held"))
        publish(dsn, "next")
        caller.run_all_tasks()
    caller.run_until(lambda: payloads(dsn) == ["direct", "held", "next"])


def test_dropped_records_are_reported(dsn):
    publish(dsn, "first", ", idempotency_key => 'i'")
    publish(dsn, "second", ", idempotency_key => 'i'")
    sql(dsn, "SELECT pgcursus.create_topic('gone'); SELECT pgcursus.publish('gone', 'k', 'secret')")
    sql(dsn, "SELECT pgcursus.drop_topic('gone')")
    caller = Caller(dsn)
    caller.run_until(lambda: caller.warnings)
    assert sorted(caller.warnings[0].split("; ")) == [
        "dropped 1 published records with duplicate idempotency keys",
        'dropped 1 published records: topic "gone" was truncated or deleted',
    ]


def test_publishers_notify_only_an_idle_relay_and_not_at_a_high_rate(dsn):
    caller = Caller(dsn)
    channel = caller.call().channel
    assert value(dsn, f"SELECT channel FROM {INTERNAL}.cluster_settings") not in channel
    listener = Listener(dsn, f'LISTEN "{channel}"')
    publish(dsn, "polled")
    assert not listener.drain()
    caller.run_until(lambda: value(dsn, IS_IDLE) == "t")
    sql(dsn, "SELECT pgcursus.publish('t', 'k', 'burst') FROM generate_series(1, 100)")
    wait_until(listener.drain, what="the notification")
    caller.run_until(lambda: value(dsn, IS_IDLE) == "f")
    caller.run_until(lambda: len(payloads(dsn)) == 101)


@pytest.mark.slow
def test_a_light_load_costs_one_call_per_record_and_an_idle_second_less_than_two(make_cluster):
    cluster = make_cluster(movable_clock=True)
    dsn = with_topic(cluster.create_database())
    caller = Caller(dsn)
    listener = Listener(dsn, "SELECT pgcursus.listen('t')")

    def calls_within(seconds):
        """Skips the pauses, so a slow machine has fewer of them."""
        [end] = caller.db.execute("SELECT now() + %s", [datetime.timedelta(seconds=seconds)]).fetchone()
        count = 0
        while (left := caller.db.execute("SELECT %s - now()", [end]).fetchone()[0]) > caller.last.wait:
            cluster.clock.advance(caller.last.wait.total_seconds())
            caller.call()
            count += 1
        cluster.clock.advance(max(left.total_seconds(), 0))
        return count

    caller.run_all_tasks()
    calls_within(10)
    other_calls = 0
    for _ in range(50):
        for _ in range(2):  # records that arrive close together must not start the polling
            caller.db.execute("SELECT pgcursus.publish('t', 'k', 'job')")
            caller.call()
        other_calls += calls_within(0.2)
    assert other_calls < 70 and len(payloads(dsn)) == 100 and listener.drain()
    assert calls_within(60) < 90


def test_the_stand_in_notifies_listeners_of_a_direct_append_that_commits_late(dsn):
    sql(dsn, f"UPDATE {INTERNAL}.housekeeping_settings SET sql_listen_interval_ms = 3600000")
    has_looked = f"SELECT 1 FROM {INTERNAL}.stand_in_leases WHERE task_at > now()"
    caller = Caller(dsn)
    listener = Listener(dsn, "SELECT pgcursus.listen('t')")
    caller.run_until(listener.drain)

    def end_pause():
        sql(dsn, f"UPDATE {INTERNAL}.stand_in_tasks SET due_at = now() WHERE name = 'sql_listeners'")
        sql(dsn, f"UPDATE {INTERNAL}.stand_in_leases SET task_at = now()")

    with psycopg.connect(dsn) as application:
        application.execute("SELECT pgcursus.publish_now('t', 'k', 'direct')")
        end_pause()
        caller.run_until(lambda: sql(dsn, has_looked))
    end_pause()
    caller.run_until(listener.drain)


def check_listeners_are_notified_by_the_relay(dsn, listener):
    """The poll of wake_listeners() is switched off."""
    for count, more in enumerate(["", ", deliver_at => now() + interval '0.2 s'"], 1):
        publish(dsn, "job", more)
        assert wait_until(listener.drain, what="the notification")[0].payload == "t"
        assert len(payloads(dsn)) == count


def test_the_stand_in_notifies_listeners(dsn):
    caller = Caller(dsn)
    caller.call()
    sql(dsn, f"DELETE FROM {INTERNAL}.stand_in_tasks WHERE name = 'sql_listeners'")
    with caller.running():
        check_listeners_are_notified_by_the_relay(dsn, Listener(dsn, "SELECT pgcursus.listen('t')"))


def test_a_brokers_relay_notifies_listeners(dsn, start_broker):
    start_broker(dsn, sql_listen_interval_ms=3600000)
    listener = Listener(dsn, "SELECT pgcursus.listen('t')")
    wait_until(listener.drain, what="the only poll")
    check_listeners_are_notified_by_the_relay(dsn, listener)


@pytest.mark.slow
def test_with_prepared_transactions_the_relay_polls(make_cluster):
    dsn = with_topic(make_cluster(max_prepared_transactions=2).create_database())
    caller = Caller(dsn)
    sql(dsn, "BEGIN; SELECT pgcursus.publish('t', 'k', 'prepared'); PREPARE TRANSACTION 'x'")
    caller.run_all_tasks()
    sql(dsn, "COMMIT PREPARED 'x'")
    deferred = f"SELECT 1 FROM {INTERNAL}.deferred_notifications"
    caller.run_until(lambda: payloads(dsn) == ["prepared"] and not sql(dsn, deferred))
    assert value(dsn, IS_IDLE) == "f"


@pytest.mark.slow
@pytest.mark.parametrize("crashes", [False, True])
def test_a_prepared_transaction_that_commits_behind_the_relays_bounds_is_relayed(make_cluster, crashes):
    cluster = make_cluster(max_prepared_transactions=2)
    dsn = with_topic(cluster.create_database())
    later = "SELECT pgcursus.publish('t', 'k', '{}', deliver_at => clock_timestamp() + '0.5 s')"
    sql(dsn, f"BEGIN; SELECT pgcursus.publish('t', 'k', 'now'); {later.format('due')}; PREPARE TRANSACTION 'x'")
    if crashes:
        cluster.crash()
        cluster.start()
    sql(dsn, later.format("first"))
    caller = Caller(dsn)
    caller.run_until(lambda: payloads(dsn) == ["first"])
    sql(dsn, "COMMIT PREPARED 'x'")
    caller.run_until(lambda: payloads(dsn) == ["first", "now", "due"])


@pytest.mark.slow
def test_the_outbox_and_a_queue_reuse_their_space_after_a_vacuum(make_cluster):
    """An index page is reusable at the latest after the second vacuum, so the sizes are constant from then on."""
    dsn = with_topic(make_cluster(autovacuum="off", jit="off").create_database())
    caller = Caller(dsn)
    tables = [f"{INTERNAL}.{name}" for name in ("outbox_records", "queue_positions", "queue_deliveries")]

    def sizes_after(vacuums):
        for _ in range(vacuums):
            for _ in range(200):
                caller.db.execute("SELECT pgcursus.publish('t', n::text, 'job') FROM generate_series(1, 8) n")
                caller.call()
                caller.db.execute("SELECT pgcursus.acknowledge(receipt) FROM pgcursus.take('g', 't', 16)")
            caller.db.execute(f"VACUUM {', '.join(tables)}")
        query = "SELECT pg_table_size(t), pg_indexes_size(t) FROM unnest(%s::regclass[]) t"
        return [size for row in caller.db.execute(query, [tables]) for size in row]

    before, after = sizes_after(3), sizes_after(6)
    assert all(new <= 1.3 * old + 32768 for old, new in zip(before, after)), (before, after)
    assert len(payloads(dsn)) > 14_000


def test_one_caller_has_the_lease_until_it_stops_or_expires(dsn):
    one, two = Caller(dsn, "one"), Caller(dsn, "two")
    one.call()
    with two.db.transaction():
        assert two.call()[:1] + two.last[3:] == ("other", 0, None)
        assert two.call(stop=True).relay == "other"
        assert two.db.execute("SELECT pg_current_xact_id_if_assigned()").fetchone()[0] is None
    assert one.call().relay == "self"
    vacancy = Listener(dsn, f'LISTEN "{two.last.channel}"')
    one.call(stop=True)
    wait_until(vacancy.drain, what="the notification of the other callers")
    assert value(dsn, "SELECT pgcursus.relay_status()") == "none"
    two.run_until(lambda: value(dsn, IS_IDLE) == "t")
    publish(dsn, "unnoticed")
    sql(dsn, END_LEASE)
    one.run_until(lambda: payloads(dsn) == ["unnoticed"])
    assert two.call().relay == "other"


def test_a_broker_takes_over_under_load_and_hands_back(dsn, start_broker):
    caller, stopping, published = Caller(dsn), threading.Event(), []

    def keep_publishing():
        with connect(dsn) as db:
            while not stopping.wait(0.005):
                db.execute("SELECT pgcursus.publish('t', 'k', %s::text)", [str(len(published))])
                published.append(str(len(published)))

    with caller.running(), concurrent.futures.ThreadPoolExecutor() as pool:
        publisher = pool.submit(keep_publishing)
        try:
            wait_until(lambda: payloads(dsn), what="the stand-in's first record")
            broker = start_broker(dsn)
            wait_until(lambda: broker.metric("pgcursus_outbox_records_total"), what="the broker's first record")
            wait_until(lambda: caller.last.relay == "broker")
            assert value(dsn, "SELECT pgcursus.relay_status()") == "broker"
            broker.kill()
            wait_until(lambda: caller.last.relayed, every=0.001, what="the stand-in's next record")
        finally:
            stopping.set()
        publisher.result()
        wait_until(lambda: payloads(dsn) == published, what="every record, once and in order")


@pytest.mark.slow
def test_only_the_role_of_a_broker_passes_for_a_live_broker(make_cluster):
    dsn = make_cluster(max_prepared_transactions=1).create_database()
    sql(dsn, "CREATE ROLE outsider LOGIN; CREATE ROLE member LOGIN NOINHERIT IN ROLE pgcursus_broker")
    key = value(
        dsn,
        f"INSERT INTO {INTERNAL}.broker_registrations (broker_id, address) VALUES ('dead', 'a:1') RETURNING lock_key",
    )
    observed = "SELECT pgcursus.relay_status(), alive FROM pgcursus.brokers"
    with connect(dsn_with(dsn, user="outsider")) as outsider, connect(dsn_with(dsn, user="member")) as member:
        outsider.execute(f"SELECT pg_advisory_lock_shared(1885823844, {key})")
        assert sql(dsn, observed) == [["none", "f"]]
        outsider.execute("SELECT pg_advisory_unlock_all()")
        outsider.execute(f"BEGIN; SELECT pg_advisory_xact_lock(1885823844, {key}); PREPARE TRANSACTION 'x'")
        assert sql(dsn, observed) == [["none", "f"]]
        outsider.execute("ROLLBACK PREPARED 'x'")
        member.execute(f"SELECT pg_advisory_lock(1885823844, {key})")
        assert sql(dsn, observed) == [["broker", "t"]]


def test_a_call_writes_nothing_while_a_broker_is_live(broker):
    wait_until(lambda: value(broker.dsn, "SELECT pgcursus.relay_status()") == "broker")
    caller = Caller(broker.dsn)
    caller.db.execute("SET default_transaction_read_only = on")
    assert caller.call() == ("broker", datetime.timedelta(seconds=5), None, 0, None)


@pytest.mark.slow
def test_it_works_through_a_pooler_and_leaves_no_state(dsn, scratch):
    settings = re.findall(r"`(pgcursus\.[a-z_]+)`", (ROOT / "docs/internals/schema.md").read_text())
    listener = Listener(dsn, "SELECT pgcursus.listen('t')")
    with PgBouncer(dsn, scratch, "transaction", pool_size=1) as pooler:
        caller = Caller(pooler.dsn)
        publish(dsn, "later", ", deliver_at => now() + interval '0.2 s'")
        caller.run_all_tasks()
        caller.run_until(lambda: payloads(dsn) == ["later"])
        query = "SELECT s FROM unnest(%s::text[]) s WHERE current_setting(s, true) <> ''"
        assert caller.db.execute(query, [settings]).fetchall() == []
        query = "SELECT FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()"
        assert caller.db.execute(query).rowcount == 0
    assert listener.drain()


@pytest.mark.slow
def test_the_grant_suffices_and_gives_no_access_to_records(make_cluster):
    dsn = with_topic(make_cluster().create_database())
    sql(dsn, "CREATE ROLE plain; GRANT USAGE ON SCHEMA pgcursus TO plain")
    sql(dsn, "CREATE ROLE writer IN ROLE pgcursus_writer, pgcursus_reader")
    with pytest.raises(RuntimeError, match="permission denied for function maintain"):
        sql(dsn, "SET ROLE writer; SELECT pgcursus.maintain('one')")
    assert value(dsn, "SET ROLE writer; SELECT pgcursus.relay_status()") == "none"
    sql(dsn, "GRANT EXECUTE ON FUNCTION pgcursus.maintain TO plain")
    migrate(dsn)
    publish(dsn, "secret")
    caller = Caller(dsn)
    caller.db.execute("SET SESSION AUTHORIZATION plain")
    pending = f"SELECT 1 FROM {INTERNAL}.stand_in_tasks WHERE name = 'dead_brokers' AND due_at > now()"
    caller.run_until(lambda: sql(dsn, pending))
    assert payloads(dsn) == ["secret"] and caller.warnings == []
    for query in "TABLE pgcursus.records", "SELECT pgcursus.take('g', 't')", f"TABLE {INTERNAL}.outbox_records":
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            caller.db.execute(query)


@pytest.mark.slow
def test_forged_settings_and_rollbacks_lose_and_reorder_nothing(dsn):
    caller = Caller(dsn)
    publish(dsn, "0")
    caller.run_until(lambda: payloads(dsn) == ["0"])
    publish(dsn, "1")
    forged = {
        "outbox_snapshot": value(dsn, "SELECT pg_current_snapshot()"),
        "standby_is_missing": "on",
        "log_epoch": "x",
        "limited_queues": "x",
        "listened_topics": "x",
        "offsets_trimmed_by": "x",
        "measure_storage_at": "x",
    }
    call = caller.call

    def forge_and_call(stop=False):
        for name, setting in forged.items():
            caller.db.execute("SELECT set_config(%s, %s, false)", [f"pgcursus.{name}", setting])
        with caller.db.transaction(force_rollback=True):
            call(stop)
        return call(stop)

    caller.call = forge_and_call
    listener = Listener(dsn, "SELECT pgcursus.listen('t')")
    publish(dsn, "2")
    publish(dsn, "3", ", deliver_at => now() + interval '0.2 s'")
    caller.run_until(lambda: payloads(dsn) == ["0", "1", "2", "3"])
    caller.run_all_tasks()
    assert caller.warnings == [] and listener.drain()


def test_a_call_needs_a_transaction_of_its_own(dsn):
    caller = Caller(dsn)
    with pytest.raises(psycopg.errors.ActiveSqlTransaction), caller.db.transaction():
        caller.db.execute("SELECT pgcursus.publish('t', 'k', 'v')")
        caller.call()
    with pytest.raises(psycopg.errors.ObjectNotInPrerequisiteState), caller.db.transaction():
        caller.db.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
        caller.call()


@pytest.mark.slow
def test_a_caller_that_does_not_commit_is_disconnected(dsn):
    one, two = Caller(dsn, "one"), Caller(dsn, "two")
    one.call()
    publish(dsn, "first")
    one.db.execute("BEGIN")
    assert one.call().relayed == 1
    one.db.execute("SELECT pgcursus.publish('t', 'k', 'uncommitted')")
    publish(dsn, "second")
    two.run_until(lambda: payloads(dsn) == ["first", "second"], 40 * SLOWNESS)


@pytest.mark.slow
def test_a_failing_or_blocked_step_does_not_stop_the_others(dsn):
    sql(
        dsn,
        f"INSERT INTO {INTERNAL}.removed_logs (log_id, partition_count) SELECT log_id, 1 FROM {INTERNAL}.topic_definitions",
    )
    sql(dsn, f"ALTER FUNCTION {INTERNAL}.update_delayed_counts RENAME TO broken")
    publish(dsn, "job")
    caller = Caller(dsn)
    with psycopg.connect(dsn) as blocker:
        blocker.execute(f"LOCK TABLE {INTERNAL}.published_keys IN SHARE MODE")
        caller.run_until(
            lambda: sql(dsn, f"SELECT 1 FROM {INTERNAL}.stand_in_tasks WHERE name = 'dead_brokers' AND due_at > now()")
        )
    caller.run_until(lambda: payloads(dsn) == ["job"])
    failed = set(re.findall(r'step "(\w+)" failed with SQLSTATE \w{5}', " ".join(caller.warnings)))
    assert {"removed_logs", "outbox_deliver"} <= failed


@pytest.mark.slow
def test_a_crash_begins_a_log_epoch_and_sequences_are_raised(make_cluster):
    cluster = make_cluster()
    dsn = with_topic(cluster.create_database())
    publish(dsn, "before")
    Caller(dsn, "old").run_until(lambda: payloads(dsn) == ["before"])
    epoch = value(dsn, f"SELECT {INTERNAL}.log_epoch()")
    publish(dsn, "during")
    cluster.crash()
    cluster.start()
    sql(dsn, f"ALTER SEQUENCE {INTERNAL}.log_ids RESTART")
    caller = Caller(dsn, "new")
    with caller.db.transaction(), pytest.raises(psycopg.errors.ActiveSqlTransaction), caller.db.transaction():
        caller.call()
    caller.run_until(lambda: payloads(dsn) == ["before", "during"])
    assert int(value(dsn, f"SELECT {INTERNAL}.log_epoch()")) > int(epoch)
    sql(dsn, "SELECT pgcursus.create_topic('another')")


@pytest.mark.slow
def test_the_holder_of_a_restored_lease_begins_a_log_epoch(dsn, empty_database):
    Caller(dsn).run_all_tasks()
    publish(dsn, "dumped")
    sql(empty_database, output_of("pg_dump", dsn))
    sql(empty_database, f"UPDATE {INTERNAL}.stand_in_leases SET expires_at = now() + interval '5 s'")
    Caller(empty_database).run_until(lambda: payloads(empty_database) == ["dumped"])
    assert value(empty_database, f"SELECT {INTERNAL}.log_epoch_is_over()") == "f"


@pytest.mark.slow
def test_nothing_is_relayed_before_a_restore_has_loaded_all_tables(dsn, empty_database):
    publish(dsn, "dumped")
    late, caller = f"{INTERNAL}.topic_definitions", Caller(empty_database)
    sql(
        empty_database,
        output_of("pg_dump", "--section=pre-data", "--section=data", f"--exclude-table-data={late}", dsn),
    )
    with pytest.raises(psycopg.errors.ObjectNotInPrerequisiteState, match="during a restore"):
        caller.call()
    sql(empty_database, output_of("pg_dump", "--data-only", f"--table={late}", dsn))
    sql(empty_database, output_of("pg_dump", "--section=post-data", dsn))
    caller.run_until(lambda: payloads(empty_database) == ["dumped"])


@pytest.mark.slow
def test_a_standby_rejects_a_call_like_a_write(pair):
    migrate(pair.primary.dsn)
    wait_until(lambda: value(pair.standby.dsn, "SELECT to_regproc('pgcursus.maintain')"))
    with pytest.raises(psycopg.errors.ReadOnlySqlTransaction):
        Caller(pair.standby.dsn).call()


@pytest.mark.slow
def test_with_a_synchronous_standby_jobs_become_visible_before_listeners_are_notified(pair):
    dsn = with_topic(pair.primary.create_database())
    # As a broker leaves it that dies after an append with acks=1.
    sql(dsn, "SELECT pgcursus.publish_now('t', 'k', 'unreplicated')")
    limit = f"SELECT log_id, 0, 1, 0 FROM {INTERNAL}.topic_definitions"
    sql(dsn, f"INSERT INTO {INTERNAL}.high_watermarks (log_id, partition, version, high_watermark) {limit}")
    assert payloads(dsn) == []
    caller = Caller(dsn)
    caller.run_until(lambda: payloads(dsn) == ["unreplicated"])

    sql(dsn, f"DELETE FROM {INTERNAL}.stand_in_tasks WHERE name = 'sql_listeners'")
    listener = Listener(dsn, "SELECT pgcursus.listen('t')")
    with caller.running():
        with pair.standby.stopped_receiver():
            sql(dsn, "SET synchronous_commit = off; SELECT pgcursus.publish('t', 'k', 'job')")
            wait_until(lambda: sql(dsn, "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep'"))
            sql(dsn, "SET synchronous_commit = off; NOTIFY unrelated")  # would wait for NOTIFY's lock
            assert not listener.drain()
        wait_until(listener.drain, what="the notification")
        assert payloads(dsn) == ["unreplicated", "job"]

    pair.standby.stop()
    wait_until(lambda: not pair.standby.is_synchronous())
    sql(dsn, "SET synchronous_commit = off; SELECT pgcursus.publish('t', 'k', 'waits')")
    caller.run_all_tasks()
    assert caller.warnings == [] and len(payloads(dsn)) == 2
    pair.standby.start()
    caller.run_until(lambda: len(payloads(dsn)) == 3)


def test_the_initial_settings_are_the_brokers_defaults(database):
    printed = output_of(BROKER, "check-config")
    defaults = dict(re.findall(r"(?m)^(\w+): (\S+)", printed))
    stored = dict(
        sql(database, f"SELECT e.* FROM {INTERNAL}.housekeeping_settings s, jsonb_each_text(to_jsonb(s) - 'is_only') e")
    )
    assert stored == {name: defaults[name] for name in stored}


def publish_old_records(dsn):
    """Topic t gets a record that is ten days old, and an idempotency key of the same age."""
    publish(dsn, "old", ", created_at => now() - interval '10 days', idempotency_key => 'i'")
    sql(dsn, "CALL pgcursus.drain_outbox()")
    sql(dsn, f"UPDATE {INTERNAL}.record_batches SET appended_at = appended_at - interval '10 days'")
    sql(dsn, f"UPDATE {INTERNAL}.published_keys SET published_at = published_at - interval '10 days'")


def kept(dsn):
    return len(payloads(dsn)), int(
        value(dsn, f"SELECT count(*) FROM {INTERNAL}.published_keys WHERE idempotency_key = 'i'")
    )


@pytest.mark.slow
@pytest.mark.parametrize("way", ["migrate", "script", "schema-only dump"])
def test_the_default_retention_applies_in_a_new_installation(database, empty_database, way):
    if way == "script":
        sql(empty_database, f"BEGIN; {output_of(BROKER, 'migrate', '--print')} COMMIT")
    else:
        sql(empty_database, output_of("pg_dump", "--schema-only", database) if way != "migrate" else "")
        migrate(empty_database)
    publish_old_records(with_topic(empty_database))
    Caller(empty_database).run_all_tasks()
    assert kept(empty_database) == (0, 0)


@pytest.mark.slow
def test_the_settings_of_a_stopped_broker_apply(dsn, start_broker):
    broker = start_broker(dsn, log_retention_hours=1000, idempotency_key_ttl_ms=1000 * 3600000)
    wait_until(lambda: value(dsn, f"SELECT log_retention_hours FROM {INTERNAL}.housekeeping_settings") == "1000")
    broker.stop()
    publish_old_records(dsn)
    Caller(dsn).run_all_tasks()
    assert kept(dsn) == (1, 1)


@pytest.mark.slow
def test_unlimited_default_retention_keeps_old_records_with_and_without_a_broker(dsn, start_broker):
    def publish_old_records_with_a_control(control):
        """Returns a condition: retention has emptied the newer topic `control`, which has a limit."""
        sql(dsn, f"""SELECT pgcursus.create_topic('{control}', 1, '{{"retention.ms": 604800000}}')""")
        sql(dsn, f"SELECT pgcursus.publish('{control}', 'k', 'old', created_at => now() - interval '10 days')")
        sql(dsn, f"DELETE FROM {INTERNAL}.published_keys")
        publish_old_records(dsn)
        return lambda: value(dsn, f"SELECT count(*) FROM pgcursus.records WHERE topic = '{control}'") == "0"

    has_expired = publish_old_records_with_a_control("u")
    assert not has_expired()
    broker = start_broker(dsn, log_retention_hours=-1, log_retention_check_interval_ms=50)
    wait_until(has_expired, what="a retention pass")
    assert payloads(dsn) == ["old"]

    with contextlib.closing(kafka_wire.Client(broker.listen)) as client:
        response = client.call("describe_configs", 4, resources=[{"resource_type": 2, "resource_name": "t"}])
    assert {row["name"]: row["value"] for row in response["results"][0]["configs"]}["retention.ms"] == "-1"
    assert re.search(r"retention.ms +-1\n", run(broker, "topic", "describe", "t")[1])

    broker.stop()
    Caller(dsn).run_until(publish_old_records_with_a_control("v"))
    assert payloads(dsn) == ["old", "old"]


@pytest.mark.slow
def test_a_tiered_topic_keeps_the_records_that_no_broker_has_uploaded(dsn):
    sql(
        dsn,
        f"""UPDATE {INTERNAL}.topic_definitions
                    SET configs = '{{"remote.storage.enable": true, "local.retention.ms": 1, "retention.ms": -1}}'""",
    )
    assert value(dsn, f"SELECT is_tiered FROM {INTERNAL}.topic_definitions") == "t"
    publish_old_records(dsn)
    caller = Caller(dsn)
    caller.run_all_tasks()
    assert payloads(dsn) == ["old"] and caller.warnings == []


@pytest.mark.slow
def test_the_database_stops_growing_under_a_stream_of_jobs(make_cluster):
    """200,000 jobs in 100 s or more. The partition is never idle, so its active segment never expires as a whole."""
    dsn = make_cluster(autovacuum="on", autovacuum_naptime="5s").create_database()
    sql(dsn, """SELECT pgcursus.create_topic('t', 1, '{"retention.ms": 1000}')""")
    size = f"SELECT sum(bytes) FROM {INTERNAL}.table_file_sizes()"
    caller, sizes = Caller(dsn), [int(value(dsn, size))]
    with caller.running(), connect(dsn) as db:
        for batch in range(1, 1001):
            due = time.monotonic() + 0.1
            db.execute(
                "SELECT pgcursus.publish_batch('t', array_agg(n::text), array_agg(sha512(random()::text::bytea)))"
                " FROM generate_series(1, 200) n"
            )
            db.execute(
                "SELECT pgcursus.acknowledge(VARIADIC array_agg(receipt)) FROM pgcursus.take('g', 't', 1000) HAVING count(*) > 0"
            )
            time.sleep(max(due - time.monotonic(), 0))
            if batch % 250 == 0:
                sizes.append(int(value(dsn, size)))
    # On a busy machine, autovacuum can hold a lock for longer than a step waits. The step is retried.
    assert [warning for warning in caller.warnings if "SQLSTATE 55P03" not in warning] == []
    # A stall can enlarge the outbox in any quarter, so one quarter that adds less than half of its payloads suffices.
    assert min(after - before for before, after in zip(sizes, sizes[1:])) < 50000 * 64 / 2, sizes
    assert int(value(dsn, "SELECT count(*) FROM pgcursus.records")) < 100000
