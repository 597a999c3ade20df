"""Schedules through brokers (docs/guides/queues.md#recurring-jobs-create-a-cron-job). The tests move the stored time of the next run."""

import concurrent.futures
import re
import subprocess

import psycopg
import pytest

from harness import DUE_TIMES_CHANGED, SLOWNESS, metric_of, migrate, sql, wait_until

pytestmark = pytest.mark.gate

THIS_YEAR = "date_trunc('year', now(), 'UTC')"
HOUR, DAY = 3600, 86400


def create(dsn, count):
    """Creates the yearly schedules 1 to `count`."""
    statement = f"SELECT pgcursus.schedule(n::text, 't', '@yearly') FROM generate_series(1, {count}) n"
    sql(dsn, "SELECT pgcursus.create_topic('t', 1, if_not_exists => true); " + statement)


def set_next_run(time, condition="true"):
    change = f"SET next_run_at = {time}, due_at = {time} WHERE {condition}"
    return f"UPDATE pgcursus_internal.schedule_definitions {change}; {DUE_TIMES_CHANGED}"


def runs(dsn):
    query = "SELECT headers ->> 'cursus-schedule' FROM pgcursus.records WHERE topic = 't'"
    return sorted(int(name) for [name] in sql(dsn, query))


def final_runs(dsn):
    """Waits until no run is due or in the outbox."""
    busy = "SELECT 1 FROM pgcursus.schedules WHERE next_run_at < now() UNION SELECT 1 FROM pgcursus_internal.outbox_records"
    wait_until(lambda: not sql(dsn, busy), within=60 * SLOWNESS, every=0.2, what="the due runs")
    return runs(dsn)


def test_metrics_count_failing_schedules_and_missed_runs(database, start_broker):
    create(database, 3)
    sql(database, set_next_run(f"{THIS_YEAR} - interval '2 years'", "name <> '3'"))
    sql(database, "UPDATE pgcursus_internal.schedule_definitions SET roles = '{gone}' WHERE name = '1'")
    broker = start_broker(database)
    wait_until(lambda: runs(database) == [2], what="the run")
    wait_until(lambda: metric_of(broker, "pgcursus_schedule_missed_runs") == 2, what="the metrics")
    assert (metric_of(broker, "pgcursus_schedules"), metric_of(broker, "pgcursus_schedules_failing")) == (3, 1)
    assert metric_of(broker, "pgcursus_schedule_delay_seconds") > 2 * 365 * 86400


@pytest.mark.slow
def test_a_starting_broker_publishes_the_latest_run_and_logs_the_others(database, start_broker):
    create(database, 2)
    sql(database, set_next_run(f"{THIS_YEAR} - interval '3 years'"))
    sql(database, "UPDATE pgcursus_internal.schedule_definitions SET roles = '{gone}' WHERE name = '1'")
    broker = start_broker(database, max_schedules=2)
    wait_until(lambda: runs(database) == [2], what="the run")
    assert sql(database, f"SELECT missed_runs, last_run_at = {THIS_YEAR} FROM pgcursus.schedules WHERE name = '2'") == [
        ["3", "t"]
    ]
    for message in r"schedule \W+2\W+ missed", r"schedule \W+1\W+ cannot publish: role \W+gone":
        wait_until(lambda: re.search(message, broker.log_text()), what=message)
    wait_until(lambda: sql(database, "SELECT max_schedules FROM pgcursus_internal.broker_limits") == [["2"]])


def test_a_new_schedule_notifies_an_idle_relay(database):
    create(database, 1)
    with psycopg.connect(database, autocommit=True) as relay, psycopg.connect(database) as application:
        [[channel]] = relay.execute("SELECT channel || '_control' FROM pgcursus_internal.cluster_settings")
        relay.execute(f'LISTEN "{channel}"')
        received = []
        relay.add_notify_handler(lambda notification: received.append(notification.payload))

        def go_idle():
            return relay.execute("SELECT pgcursus_internal.set_relay_idle(true)").fetchone()[0]

        application.execute("SELECT pgcursus.schedule('2', 't', '@daily')")
        assert not go_idle(), "this transaction will not notify"
        application.commit()
        assert go_idle()
        application.execute("SELECT pgcursus.schedule('3', 't', '@daily')")
        application.commit()
        wait_until(lambda: relay.execute("SELECT") and received == ["staged"], what="the notification")


@pytest.mark.slow
def test_an_open_transaction_holds_back_only_the_schedule_that_it_has_changed(database, start_broker):
    create(database, 3)
    sql(database, set_next_run(THIS_YEAR))
    with psycopg.connect(database) as deployment:
        deployment.execute("SELECT pgcursus.schedule('1', 't', '@yearly'), pgcursus.unschedule('2')")
        start_broker(database)
        wait_until(lambda: runs(database) == [1, 3], what="the other runs")
        deployment.rollback()
    assert final_runs(database) == [1, 2, 3]


@pytest.mark.slow
def test_each_run_is_published_once_despite_deployments_and_the_death_of_the_relay(database, start_broker):
    brokers = [start_broker(database), start_broker(database)]
    create(database, 200)
    wait_until(lambda: any(broker.metric("pgcursus_outbox_active") for broker in brokers), what="a relay")
    relay, other = sorted(brokers, key=lambda broker: -broker.metric("pgcursus_outbox_active"))
    # The runs come due while the relay is idle, and the second half cannot be published before it is killed.
    with psycopg.connect(database) as holder:
        holder.execute("SELECT FROM pgcursus_internal.schedule_definitions WHERE name::int > 100 FOR KEY SHARE")
        sql(database, set_next_run("now() + interval '2 s'"))
        wait_until(lambda: relay.metric("pgcursus_outbox_records_total") > 0, within=30 * SLOWNESS, what="a run")
        relay.kill()
    change = "SELECT pgcursus.schedule(n::text, 't', '@yearly', payload => {}) FROM generate_series(1, 200) n"
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(lambda version: sql(database, change.format(version)), range(3)))
    assert final_runs(database) == list(range(1, 201))
    wait_until(lambda: other.metric("pgcursus_outbox_records_total"), what="the other relay's count")


@pytest.mark.slow
def test_a_failover_neither_loses_nor_repeats_a_run(pair, start_broker):
    dsn = pair.create_database()
    create(dsn, 2)
    sql(dsn, set_next_run(THIS_YEAR))
    with psycopg.connect(dsn) as holder:
        holder.execute("SELECT FROM pgcursus_internal.schedule_definitions WHERE name = '2' FOR UPDATE")
        start_broker(dsn)
        wait_until(lambda: runs(dsn) == [1], what="the replicated run")
        pair.lose_standby()
    assert final_runs(dsn) == [1, 2]
    pair.promote_stopped_standby()
    assert final_runs(dsn) == [1, 2]


@pytest.mark.slow
def test_schedules_continue_after_a_restore(database, empty_database, start_broker):
    create(database, 1)
    sql(database, set_next_run(THIS_YEAR))
    sql(empty_database, subprocess.check_output(["pg_dump", database], text=True))
    migrate(empty_database)
    start_broker(empty_database)
    assert final_runs(empty_database) == [1]


class WrongClock:
    """A database without a broker, whose clock begins at 00:30 UTC."""

    def __init__(self, cluster):
        self.clock, self.dsn = cluster.clock, cluster.create_database()
        [[seconds]] = sql(self.dsn, "SELECT extract(epoch FROM date_trunc('day', now(), 'UTC') + '24:30' - now())")
        self.clock.advance(float(seconds))
        sql(self.dsn, "SELECT pgcursus.create_topic('t', 1)")

    def schedule(self, cron):
        sql(self.dsn, f"SELECT pgcursus.schedule('s', 't', '{cron}')")

    def runs_after(self, seconds):
        """Moves the clock, and returns the number of runs that the relay then publishes."""
        self.clock.advance(seconds)
        steps = sql(self.dsn, "SELECT record_count FROM pgcursus_internal.deliver_due_records();" * 10)
        return sum(int(count) for [count] in steps)


@pytest.fixture(scope="module")
def cluster_with_clock(make_shared_cluster):
    return make_shared_cluster(movable_clock=True, autovacuum="off")


@pytest.fixture
def wrong_clock(cluster_with_clock):
    return WrongClock(cluster_with_clock)


def test_a_schedule_runs_again_after_a_clock_that_was_ahead_is_corrected(wrong_clock):
    wrong_clock.schedule("@hourly")
    assert [wrong_clock.runs_after(s) for s in (30 * DAY, -30 * DAY, HOUR, HOUR)] == [1, 0, 1, 1]


def test_so_does_one_that_was_created_or_replaced_around_that_time(wrong_clock):
    wrong_clock.runs_after(30 * DAY)
    wrong_clock.schedule("@hourly")
    assert [wrong_clock.runs_after(s) for s in (-30 * DAY, HOUR, 30 * DAY, -30 * DAY)] == [0, 1, 1, 0]
    wrong_clock.schedule("15 * * * *")
    assert [wrong_clock.runs_after(s) for s in (0, HOUR)] == [0, 1]


def test_a_corrected_clock_does_not_repeat_the_last_run(wrong_clock):
    wrong_clock.schedule("0 2 * * *")
    assert [wrong_clock.runs_after(s) for s in (2 * HOUR, -2 * HOUR, 2 * HOUR, DAY)] == [1, 0, 0, 1]


def test_a_clock_that_is_set_back_by_a_few_minutes_repeats_no_run(wrong_clock):
    wrong_clock.schedule("* * * * *")
    assert [wrong_clock.runs_after(s) for s in (300, -300, 120, 300)] == [1, 0, 0, 1]
