"""max_running with many workers, and the notification of waiting ones."""

import random
import threading

import psycopg
import pytest

from harness import SEED, notifications_from_others, sql, wait_until
from rest_client import Rest
from srwv_worker import Worker

LIMIT = 3


def create_queue(dsn, name, limit, jobs, partitions=1):
    sql(
        dsn,
        f"""SELECT pgcursus.create_topic('{name}', {partitions});
            SELECT pgcursus.configure_queue('{name}', 1000, '1 hour', topic => '{name}', max_running => {limit});
            SELECT count(pgcursus.publish_now('{name}', 'k' || n, n::text)) FROM generate_series(1, {jobs}) n""",
    )


class Workers:
    """Threads that take jobs all the time. Each holds its job until the test ends it. Half of them do not commit before."""

    def __init__(self, dsn, count):
        self.dsn = dsn
        self.running = {}  # by backend PID: the receipt, and the event that ends the job
        self.peak = 0
        self.errors = []
        self.lock, self.stopping = threading.Lock(), threading.Event()
        self.threads = [threading.Thread(target=self.work, args=[number % 2 == 0]) for number in range(count)]
        for thread in self.threads:
            thread.start()

    def work(self, commits_first):
        while not self.stopping.is_set():
            try:
                with psycopg.connect(self.dsn) as db:
                    while not self.stopping.wait(0.02):
                        self.run_job(db, commits_first)
            except psycopg.OperationalError:  # it was killed, and is replaced
                pass
            except psycopg.Error as error:
                self.errors.append(error)

    def run_job(self, db, commits_first):
        job = db.execute("SELECT receipt FROM pgcursus.take('jobs', 'jobs')").fetchone()
        if commits_first or job is None:
            db.commit()
        if job is None:
            return
        ended = threading.Event()
        with self.lock:
            self.running[db.info.backend_pid] = job[0], ended
            if not self.stopping.is_set():
                self.peak = max(self.peak, len(self.running))
        while not ended.wait(0.1) and not self.stopping.is_set():
            pass
        db.execute("SELECT pgcursus.acknowledge(%s)", job)
        db.commit()

    def stop(self):
        self.stopping.set()
        for thread in self.threads:
            thread.join()


@pytest.mark.slow
def test_twenty_workers_of_which_some_are_killed_run_exactly_three_jobs(database):
    create_queue(database, "jobs", LIMIT, jobs=400, partitions=8)
    choices = random.Random(SEED)
    workers = Workers(database, 20)
    try:
        with psycopg.connect(database, autocommit=True) as db:
            for _ in range(40):
                wait_until(lambda: len(workers.running) >= LIMIT, what="a job in every slot")
                assert db.execute("SELECT FROM pgcursus.take('jobs', 'jobs')").rowcount == 0
                with workers.lock:
                    victims = choices.sample(sorted(workers.running), choices.randint(1, LIMIT))
                    jobs = {pid: workers.running.pop(pid) for pid in victims}
                for pid, (receipt, ended) in jobs.items():
                    if choices.random() < 0.3:
                        db.execute("SELECT pg_terminate_backend(%s, 60000)", [pid])
                        expire_lease(db, receipt)
                    ended.set()
            wait_until(lambda: len(workers.running) >= LIMIT, what="a job in every slot")
    finally:
        workers.stop()
    assert workers.peak == LIMIT and workers.errors == []
    assert sql(database, "SET search_path = pgcursus_internal; SELECT * FROM queue_violations()") == []


def expire_lease(db, receipt):
    """Does nothing if the lease was never committed."""
    statement = "UPDATE pgcursus_internal.queue_deliveries SET leased_until = now() WHERE holder = %s"
    db.execute(statement, [receipt.rpartition("-")[2]])


def acknowledge(db, name):
    [receipt] = db.execute("SELECT receipt FROM pgcursus.take(%s, %s)", [name, name]).fetchone()
    return lambda: db.execute("SELECT pgcursus.acknowledge(%s)", [receipt])


def roll_back(db, name):
    db.execute("BEGIN")
    db.execute("SELECT pgcursus.take(%s, %s)", [name, name])
    return lambda: db.execute("ROLLBACK")


def expire(db, name):
    db.execute("SELECT pgcursus.take(%s, %s, lease => '700 ms')", [name, name])
    return lambda: None


def raise_limit(db, name):
    db.execute("SELECT pgcursus.take(%s, %s)", [name, name])
    return lambda: db.execute("SELECT pgcursus.configure_queue(%s, max_running => 2)", [name])


# Each occupies the only slot, and returns a function that frees one.
CAUSES = [acknowledge, roll_back, expire, raise_limit]


@pytest.mark.parametrize("occupy", CAUSES)
def test_a_waiting_share_fetch_gets_a_free_slot(broker, first, new_name, occupy):
    name = new_name()
    create_queue(broker.dsn, name, 1, jobs=5)
    worker = Worker(first, name, name)
    with psycopg.connect(broker.dsn, autocommit=True) as db:
        free = occupy(db, name)
        waiting = worker.begin(wait_ms=25000)  # the broker queries again only after 30 s
        db.execute("SELECT pg_sleep(0.1)")
        free()
        assert len(worker.finish(waiting)) == 1


@pytest.mark.parametrize("occupy", CAUSES)
def test_a_waiting_rest_request_gets_a_free_slot(broker, new_name, occupy):
    name = new_name()
    create_queue(broker.dsn, name, 1, jobs=5)
    with psycopg.connect(broker.dsn, autocommit=True) as db:
        free = occupy(db, name)
        waiting = Rest(broker).begin_take(name, name, wait_ms=25000, max_records=5)
        db.execute("SELECT pg_sleep(0.1)")
        free()
        assert len(waiting.finish().records) == 1


@pytest.mark.parametrize("occupy", CAUSES)
def test_a_listening_session_is_notified_of_a_free_slot(broker, new_name, occupy):
    name = new_name()
    create_queue(broker.dsn, name, 1, jobs=5)
    with psycopg.connect(broker.dsn, autocommit=True) as db, psycopg.connect(broker.dsn, autocommit=True) as listener:
        notifications = notifications_from_others(listener)

        def wait_for_notification():
            wait_until(lambda: listener.execute("SELECT") and notifications, what="a notification")
            notifications.clear()

        free = occupy(db, name)
        listener.execute("SELECT pgcursus.listen(%s)", [name])
        wait_for_notification()  # the one at the start
        free()
        wait_for_notification()
        while not listener.execute("SELECT FROM pgcursus.take(%s, %s)", [name, name]).rowcount:
            wait_for_notification()
