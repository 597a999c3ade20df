"""The broker's log and `pgcursus doctor` name the sessions that block an object with an advisory lock."""

import contextlib
import json
import re
import subprocess
import threading

import pytest

import cli_command
import kafka_wire
from fleet import Fleet
from harness import BUILD, SLOWNESS, SqlSession, dsn_with, sql, wait_until

pytestmark = pytest.mark.slow

SETUP = """
    CREATE ROLE guest LOGIN; CREATE ROLE app LOGIN IN ROLE pgcursus_reader, pgcursus_writer;
    SELECT pgcursus.create_topic('t', 2), pgcursus.create_topic('jobs', 1), pgcursus.create_bucket('b');
    SELECT pgcursus.configure_queue('q', topic => 'jobs');
    INSERT INTO pgcursus_internal.connector_definitions (name, config, state) VALUES ('c', '{}', 'paused');
    INSERT INTO pgcursus_internal.producers (transactional_id, producer_id, producer_epoch) VALUES ('x', '1', 0);
    INSERT INTO pgcursus_internal.srwv_transactions (transaction_id, deadline) VALUES ('s', now() + '1 day');
    INSERT INTO pgcursus_internal.broker_registrations (broker_id, address) VALUES ('old', '127.0.0.1:1');
"""
LOG = "(SELECT log_id FROM topic_definitions WHERE name = '%s')"
CONSUMER = f"consumer_lock_key((SELECT group_id FROM group_definitions WHERE name = 'q'), {LOG % 'jobs'}, %d)"
KEYS = {
    "partition 1 of topic t": f"partition_lock_key({LOG % 't'}, 1)",
    'bucket "b"': "partition_lock_key((SELECT bucket_id FROM kv_buckets), 0)",
    "the creation and alteration of topics": "partition_lock_key(0, 0)",
    'transactional id "x"': "transaction_lock_key('x')",
    "the number of transactional ids": "1885823843, 15",
    'transaction "s"': "transaction_lock_key('s')",
    'group "q"': "group_lock_key('q')",
    'the configs of group "q"': "group_lock_key('configs of q')",
    'partition 0 of topic jobs for group "q"': CONSUMER % 0,
    'topic jobs for group "q"': CONSUMER % -1,
    'the cancellation of jobs in topic jobs for group "q"': CONSUMER.replace("consumer", "cancellation") % 0,
    "schema migration": "1885823843, 1",
    "housekeeping": "1885823843, 2",
    "the outbox relay": "1885823843, 4",
    "the schedules": "1885823843, 6",
    "the registration of broker old": "1885823844, (SELECT lock_key FROM broker_registrations WHERE broker_id = 'old')",
    "connector c": "1885823846, hashtext('c')",
    "the connectors of the table or function with OID 77": "1885823847, 77",
    "connector slot 16": "1885823848, 16",
}


class Site:
    """A database with one object of each kind, and sessions that end with the test."""

    def __init__(self, dsn, stack):
        self.dsn, self.stack = dsn, stack

    def key(self, expression):
        return ", ".join(sql(self.dsn, f"SET search_path = pgcursus_internal; SELECT {expression}")[0])

    def session(self, role, statement, application="tool"):
        session = self.stack.enter_context(SqlSession(dsn_with(self.dsn, user=role, application_name=application)))
        [session.pid] = session.run("SELECT pg_backend_pid()")
        assert "ERROR" not in str(session.run(statement.replace("PID", session.pid)))
        return session

    def repeat(self, session, statement):
        """Keeps the session busy until the test ends."""
        done = threading.Event()

        def run():
            while not done.is_set():
                session.run(statement)

        thread = threading.Thread(target=run)
        thread.start()
        self.stack.callback(thread.join)
        self.stack.callback(done.set)


@pytest.fixture
def site(make_cluster, scratch):
    dsn = make_cluster(max_prepared_transactions=2).create_database()
    sql(dsn, SETUP)
    with contextlib.ExitStack() as stack:
        site, fleet = Site(dsn, stack), Fleet(scratch)
        site.start_broker = lambda: fleet.start(dsn, log_format="json")
        yield site
    fleet.stop()


def findings(broker):
    found = [json.loads(line) for line in cli_command.run(broker, "doctor", "--json")[1].splitlines()]
    assert found and "incomplete" not in [finding["check"] for finding in found]
    return [finding for finding in found if finding["check"] in ("lock_held", "partition_locked")]


def events(broker):
    return [event for event in broker.events() if "remedy" in event]


def reported(broker, count):
    """Waits for so many holders. Returns the log's events and the doctor's findings, both by PID."""

    def by_pid(items, pid_of):
        found = {pid_of(item): item for item in items}
        return found if len(found) >= count else None

    def process(finding):
        return re.match(r"(?:Process (\d+))?", finding["message"])[1]

    wait = dict(within=30 * SLOWNESS, every=0.5)
    logged = wait_until(lambda: by_pid(events(broker), lambda event: event.get("pid")), what="the log", **wait)
    return logged, wait_until(lambda: by_pid(findings(broker), process), what="the doctor", **wait)


@pytest.mark.parametrize("lock", ["pg_advisory_lock(%s)", "pg_advisory_xact_lock_shared(%s)"])
def test_the_holder_of_every_lock_is_named_even_if_it_imitates_a_broker(site, lock):
    statement = "BEGIN;" * ("xact" in lock) + f"/* broker a1 pid PID */ SELECT {lock}"
    holders = {site.session("guest", statement % site.key(key), "pgcursus 1").pid: name for name, key in KEYS.items()}
    broker = site.start_broker()
    holders[site.session("guest", statement % "1885823843, 3", "pgcursus 1").pid] = "the repair of sequences"
    logged, found = reported(broker, len(holders))
    assert {pid: event["objects"] for pid, event in logged.items()} == holders
    for pid, name in holders.items():
        assert [logged[pid][field] for field in ("role", "application", "address")] == [
            "guest",
            "pgcursus 1",
            "127.0.0.1",
        ]
        who = "role guest, address 127.0.0.1, application pgcursus 1"
        assert found[pid]["message"] == f"Process {pid} ({who}) has locked {name}."
        assert found[pid]["advice"].endswith(logged[pid]["remedy"])


@pytest.mark.parametrize("sees_activity", [True, False])
def test_open_busy_and_prepared_holders_are_named_once_and_nothing_else_is(site, sees_activity):
    broker = site.start_broker()
    site.start_broker()
    if not sees_activity:
        sql(site.dsn, "REVOKE pg_read_all_stats FROM pgcursus_owner")
    job = sql(site.dsn, "SELECT pgcursus.publish('jobs', 'k', 'v')")[0][0]
    wait_until(lambda: sql(site.dsn, "SELECT 1 FROM pgcursus.records WHERE topic = 'jobs'"))

    site.session(
        "app", "SELECT pg_advisory_lock(-5), pg_advisory_lock(5), pg_advisory_lock(5, 5), pgcursus.listen('t')"
    )
    work = "SELECT pgcursus.publish_now('w', 'k', 'v'), (SELECT count(*) FROM pgcursus.take('workers', 'w'))"
    sql(site.dsn, "SELECT pgcursus.create_topic('w', 1)")
    site.repeat(site.session("app", "BEGIN"), f"{work}; SELECT pg_sleep(0.02); COMMIT AND CHAIN")

    busy = site.session("guest", f"SELECT pg_advisory_lock({site.key(KEYS['the schedules'])}); BEGIN")
    site.repeat(busy, "SELECT pg_sleep(0.02); COMMIT AND CHAIN")
    writer = site.session("app", "BEGIN; SELECT pgcursus.publish_now('t', 'k', 'v', partition => 1)")
    worker = site.session("app", f"BEGIN; SELECT pgcursus.cancel_job('q', 'jobs', {job})")
    deaf = site.session("guest", "SELECT pg_advisory_lock(1885823845, hashtext('jobs'))")
    site.session("guest", "BEGIN; SELECT pg_advisory_xact_lock(1885823846, hashtext('c')); PREPARE TRANSACTION 'it''s'")

    logged, found = reported(broker, 5)
    assert found.keys() == logged.keys() == {busy.pid, writer.pid, worker.pid, deaf.pid, None}
    assert len(events(broker)) == 5
    assert (logged[writer.pid]["role"], logged[writer.pid]["objects"]) == ("app", "partition 1 of topic t")
    assert ("address" in logged[writer.pid]) == sees_activity
    assert 'the cancellation of jobs in topic jobs for group "q"' in logged[worker.pid]["objects"]
    assert found[None]["message"] == "A prepared transaction (role guest) has locked connector c."
    for pid in writer.pid, worker.pid, deaf.pid, None:
        sql(site.dsn, logged[pid]["remedy"])
    wait_until(lambda: len(findings(broker)) == 1, what="the release of the locks")


def test_the_holder_of_an_unused_transactional_id_is_named_when_a_broker_waits(site):
    broker = site.start_broker()
    holder = site.session("guest", "SELECT pg_advisory_lock(%s)" % site.key("transaction_lock_key('new')"))

    class Producer:
        def run(self, _):
            with contextlib.suppress(Exception):
                kafka_wire.Client(broker.listen).call(
                    "init_producer_id", 1, transactional_id="new", transaction_timeout_ms=60000
                )

    site.repeat(Producer(), None)
    try:
        logged, found = reported(broker, 1)
    finally:
        holder.run("SELECT pg_advisory_unlock_all()")
    assert logged.keys() == found.keys() == {holder.pid}


@pytest.mark.parametrize("key, end", [(1, ""), (1, "PREPARE TRANSACTION 'p'"), (3, "")])
def test_a_migrator_names_the_holder_of_its_lock(site, key, end):
    sql(site.dsn, "ALTER SEQUENCE pgcursus_internal.log_ids RESTART")  # only a sequence that is behind needs the lock
    sql(site.dsn, "UPDATE pgcursus_internal.schema_files SET checksum = 'old'")
    holder = site.session("guest", f"BEGIN; SELECT pg_advisory_xact_lock_shared(1885823843, {key}); {end}")
    command = [BUILD / "pgcursusd", "migrate", "--database", site.dsn, "--migration-wait-ms", "1"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as migrator:
        if key == 3:  # this wait has a fixed timeout of a minute
            wait_until(lambda: sql(site.dsn, "SELECT pg_cancel_backend(pid) FROM pg_locks WHERE NOT granted"))
        output = migrator.stdout.read()
    assert ("a prepared transaction, role guest" if end else f"process {holder.pid}, role guest, address") in output
    assert ("ROLLBACK PREPARED 'p'" if end else f"pg_terminate_backend({holder.pid})") in output


@pytest.mark.parametrize("source", ["connection string", "environment"])
def test_a_broker_is_recognized_although_an_application_name_is_set(start_broker, database, source):
    if source == "environment":
        broker = start_broker(database, broker_id="one", environment={"PGAPPNAME": "shop"})
    else:
        broker = start_broker(dsn_with(database, application_name="shop"), broker_id="one")
    leader = "SELECT leader FROM pgcursus_internal.cluster_state()"
    wait_until(lambda: sql(database, leader) == [["one"]], what="the name of the leader")
    assert findings(broker) == []
