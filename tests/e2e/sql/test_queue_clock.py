"""Work queues after PostgreSQL's clock was set back (sql/functions/internal/queue/bounds.sql)."""

import psycopg
import pytest

HOUR, DAY = 3600, 86400


@pytest.fixture(scope="module")
def cluster_with_clock(make_shared_cluster):
    return make_shared_cluster(movable_clock=True, autovacuum="off")


@pytest.fixture
def clock(cluster_with_clock):
    return cluster_with_clock.clock


@pytest.fixture
def worker(cluster_with_clock):
    dsn = cluster_with_clock.create_database()
    with psycopg.connect(dsn, autocommit=True, options="-c search_path=pgcursus") as session:
        session.execute("SELECT create_topic('jobs', 2)")
        yield session
    cluster_with_clock.discard_database(dsn)


@pytest.fixture
def late(worker):
    """A session whose transaction stays open."""
    with psycopg.connect(worker.info.dsn) as session:
        yield session


def publish(session, payload, count=1, partition=0):
    call = "SELECT publish('jobs', payload => %s::text, partition => %s::int) FROM generate_series(1, %s::int)"
    session.execute(call, [payload, partition, count])
    session.execute("CALL drain_outbox()")


def take(session, count=1, lease="1 minute"):
    """Returns the receipts by payload."""
    call = "SELECT text_of(payload), receipt FROM take('q', 'jobs', %s::int, %s::interval, concurrent => true)"
    return dict(session.execute(call, [count, lease]).fetchall())


def expire_during_acknowledgement(clock, worker, late):
    """The job "expired" is locked when its lease is checked, and has still expired after the clock has been set back."""
    publish(worker, "expired")
    late.execute("SELECT acknowledge(%s::text)", [take(worker)["expired"]])
    clock.advance(DAY)
    assert take(worker) == {}
    late.rollback()
    clock.advance(-30)


@pytest.mark.parametrize("other_leases", [1, 400])
def test_a_lease_that_was_locked_at_the_last_check_expires(clock, worker, late, other_leases):
    publish(worker, "running", other_leases)
    take(worker, other_leases, "10 days")
    expire_during_acknowledgement(clock, worker, late)
    assert list(take(worker)) == ["expired"]


def test_it_also_expires_if_a_redrive_changes_the_position_first(clock, worker, late):
    publish(worker, "redriven")
    worker.execute("SELECT reject(%s::text)", [take(worker)["redriven"]])
    expire_during_acknowledgement(clock, worker, late)
    worker.execute("SELECT redrive('q', 'jobs')")
    assert sorted(take(worker, 2)) == ["expired", "redriven"]


def test_a_window_does_not_keep_workers_from_other_partitions(clock, worker):
    publish(worker, "released", partition=1)
    receipt = take(worker)["released"]
    publish(worker, "backlog", 200)
    assert list(take(worker)) == ["backlog"]
    worker.execute("SELECT release(%s::text)", [receipt])
    clock.advance(-HOUR)
    taken = {}
    for _ in range(50):  # while both partitions are due for a check of their leases, each call chooses one at random
        taken |= take(worker, lease="1 day")
        clock.advance(1)  # that call may have opened a new window
    assert "released" in taken
