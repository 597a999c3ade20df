"""Housekeeping alone removes the copies of deleted and expired records from every table beside the storage tables."""

import json
import time

import psycopg
import pytest

from harness import wait_until

pytestmark = pytest.mark.gate

MINUTE, HOUR, DAY = 60, 3600, 86400
FAST_HOUSEKEEPING = dict(
    kv_expiry_interval_ms=250,
    log_compaction_check_interval_ms=250,
    log_retention_check_interval_ms=250,
    removal_check_interval_ms=250,
    transaction_cleanup_interval_ms=250,
)
JOBS = 60  # enough for a window
QUEUES = "windowed", "paused", "ordered"
OTHER_TABLES = """
    SELECT relname FROM pg_class
     WHERE relnamespace = 'pgcursus_internal'::regnamespace AND relkind IN ('r', 'm') AND relname !~ '^record_batches'"""


class Installation:
    """A database whose clock can be advanced, and whose housekeeping is a broker's or that of maintain()."""

    def __init__(self, cluster, start_broker):
        self.clock = cluster.clock
        self.dsn = cluster.create_database()
        self.session = self.connect()
        self.run("SELECT set_test_database()")
        self.start_broker = start_broker
        self.broker = None

    def connect(self):
        session = psycopg.connect(self.dsn, autocommit=True)
        session.execute("SET search_path = pgcursus_internal, pgcursus")
        return session

    def run(self, statement, *parameters):
        return [row[0] for row in self.session.execute(statement, parameters or None)]

    def find(self, markers):
        """Returns (marker, table) for each table that has a marker, as text or as bytes."""
        tables = " UNION ALL ".join(f"SELECT '{name}', t::text FROM {name} t" for name in self.run(OTHER_TABLES))
        rows = self.session.execute(tables).fetchall()
        return {
            (marker, name) for name, row in rows for marker in markers if marker in row or marker.encode().hex() in row
        }

    def keep_house(self):
        """Lets 20 minutes pass, so that every task is due."""
        self.clock.advance(20 * MINUTE)
        if self.start_broker is None:
            for _ in range(40):  # each call runs one step
                [wait] = self.run("SELECT wait FROM maintain('test')")
                time.sleep(min(wait.total_seconds(), 0.01))
        elif self.broker is None:
            self.broker = self.start_broker(self.dsn, **FAST_HOUSEKEEPING)
        else:
            time.sleep(0.5)

    def assert_erased(self, markers, after):
        """Lets `after` seconds pass, and then at most 20 hours."""
        self.clock.advance(after)
        for _ in range(60):
            self.keep_house()
            found = self.find(markers)
            if not found:
                return
        pytest.fail(f"copies remain: {sorted(found)}")


@pytest.fixture(params=[pytest.param("broker", marks=pytest.mark.slow), "maintain"])
def db(request, make_cluster, start_broker):
    installation = Installation(make_cluster(movable_clock=True), start_broker if request.param == "broker" else None)
    with installation.session:
        yield installation


def publish(db, topic, count=1, **arguments):
    """Publishes records that have the marker record-of-TOPIC in every field."""
    named = "".join(f", {name} => {value}" for name, value in arguments.items())
    return db.run(
        f"""SELECT publish('{topic}', m || n % 5, m, event_type => m, metadata => m, headers => jsonb_build_object(m, m){named})
              FROM generate_series(1, {count}) n, concat('record-of-{topic}') m"""
    )


def abandon_queues(db, topic, settings=None):
    """Creates a topic whose queues have jobs in every state, and no worker. Returns the jobs' IDs and order keys."""
    db.run("SELECT create_topic(%s, 1, %s)", topic, json.dumps(settings or {}))
    ids = publish(db, topic, JOBS)
    db.run("SELECT relay_outbox()")
    for kind in QUEUES:
        queue = f"{topic}-{kind}"
        db.run(
            "SELECT configure_queue(%s, topic => %s, ordered => %s, max_hold => '0')", queue, topic, kind == "ordered"
        )
        take = "SELECT receipt FROM take(%s, %s, lease => %s::interval)"
        leases = ["1 minute", "1 minute", "1 minute", "1 minute", "300 days" if kind == "paused" else "1 minute"]
        accepted, retried, rejected, _expiring, _running = [db.run(take, queue, topic, lease)[0] for lease in leases]
        db.run("SELECT retry(%s, '300 days', %s)", retried, f"error-of-{topic}")
        db.run("SELECT reject(%s, reason => %s)", rejected, f"error-of-{topic}")
        db.run("SELECT acknowledge(%s)", accepted)
    db.run("SELECT configure_queue(%s, paused => true)", f"{topic}-paused")
    db.run("SELECT relay_outbox()")
    order_keys = """SELECT DISTINCT encode(d.order_key, 'hex') FROM queue_deliveries d JOIN topic_definitions t USING (log_id)
                     WHERE t.name = %s AND d.order_key IS NOT NULL"""
    assert db.find([f"record-of-{topic}"]) == {(f"record-of-{topic}", "queue_deliveries")}
    return ids, db.run(order_keys, topic)


def delete_records(db, topic):
    db.run("SELECT trim_partitions(ARRAY[log_id], '{0}', '{-1}') FROM topic_definitions WHERE name = %s", topic)


def test_the_copies_of_removed_jobs_are_erased(db):
    topics = {
        "dropped": {},
        "truncated": {},
        "deleted": {},
        "expired": {"retention.ms": "60000"},
        "too-large": {"retention.bytes": "1", "segment.ms": "60000"},
        "compacted": {"cleanup.policy": "compact", "segment.ms": "60000", "delete.retention.ms": "60000"},
        "ungrouped": {},
    }
    markers = [f"record-of-{topic}" for topic in topics]
    for topic, settings in topics.items():
        markers += abandon_queues(db, topic, settings)[1]
    for topic in "dropped", "truncated":
        publish(db, topic, deliver_at="now() + '300 days'")
        publish(db, topic, idempotency_key="'once'")
        db.run("SELECT relay_outbox()")
        publish(db, topic)
    db.run("SELECT schedule('yearly', 'dropped', '0 0 1 7 *', payload => 'record-of-dropped'::text)")

    db.run("SELECT drop_topic('dropped')")
    db.run("SELECT truncate_topic(name, revision) FROM topic_definitions WHERE name = 'truncated'")
    delete_records(db, "deleted")
    db.run("SELECT publish_now('compacted', 'record-of-compacted' || n, NULL::text) FROM generate_series(0, 4) n")
    db.run("SELECT remove_group('ungrouped-' || kind, true) FROM unnest(%s::text[]) kind", list(QUEUES))
    db.keep_house()
    for topic in "compacted", "too-large":  # each keeps its last record
        db.run("SELECT publish_now(%s, 'last'::text, 'last'::text)", topic)
    db.assert_erased(markers, after=HOUR)

    # An error lasts as long as its dead letter. In a compacted topic, it then waits for the next pass.
    letters = """SELECT "group", topic, array_agg(id) AS ids FROM dead_letters WHERE topic <> 'dropped' GROUP BY 1, 2"""
    db.run(f'SELECT discard("group", topic, ids) FROM ({letters}) l')
    db.assert_erased([f"error-of-{topic}" for topic in topics if topic != "compacted"], after=30 * DAY)


def test_cancelled_and_discarded_jobs_leave_no_copies(db):
    ids, order_keys = abandon_queues(db, "jobs")
    db.run(
        "SELECT configure_queue('jobs-paused', paused => false), reset_offset('jobs-paused', 'jobs', 0, 'latest', true)"
    )
    db.run("SELECT redrive('jobs-windowed', 'jobs'), discard('jobs-ordered', 'jobs', %s::bigint[])", ids)
    assert ("record-of-jobs", "job_copies") in db.find(["record-of-jobs"])
    [delayed] = publish(db, "jobs", deliver_at="now() + '300 days'")

    db.clock.advance(2 * MINUTE)
    for queue in "jobs-windowed", "jobs-ordered":
        db.run("SELECT cancel_job(%s, 'jobs', id) FROM unnest(%s::bigint[]) id", queue, ids)
    db.run("SELECT cancel_delayed('jobs', %s)", delayed)
    db.assert_erased(["record-of-jobs", *order_keys], after=HOUR)


def test_records_that_commit_after_their_topic_was_removed_are_erased(db):
    db.run("SELECT create_topic('late', 1)")
    with db.connect() as publisher, publisher.transaction():
        publisher.execute("SELECT publish('late', payload => 'record-of-late'::text)")
        publisher.execute("SELECT publish('late', payload => 'record-of-late'::text, deliver_at => now() + '300 days')")
        db.run("SELECT drop_topic('late')")
        wait_until(lambda: db.keep_house() or not db.run("TABLE removed_logs"))
    db.assert_erased(["record-of-late"], after=0)


def test_copies_that_commit_after_their_records_were_deleted_are_erased(db):
    db.run("SELECT create_topic('late', 1)")
    publish(db, "late", JOBS)
    db.run("SELECT relay_outbox()")
    with db.connect() as worker, worker.transaction():
        worker.execute("SELECT take('workers', 'late')")
        assert worker.execute("SELECT count(payload) FROM queue_deliveries").fetchone() == (JOBS - 1,)
        delete_records(db, "late")
        db.keep_house()
    db.assert_erased(["record-of-late"], after=0)


def test_the_streams_keys_and_objects_of_other_features_are_erased(db):
    db.run("""SELECT create_topic('events', 1, '{"event_sourcing": true}')""")
    db.run("SELECT append_stream('events', 'key-of-stream'::text, 1, 'created', '{}'::text)")
    db.run(
        "SELECT store_snapshot(log_id, 'key-of-stream', 1, 'snapshot-of-stream') FROM topic_definitions WHERE name = 'events'"
    )
    for bucket, ttl in ("dropped", None), ("purged", None), ("expired", "1 minute"):
        db.run("SELECT create_bucket(%s, max_history => 5, ttl => %s::interval)", bucket, ttl)
        db.run("SELECT kv_put(%s, 'key', %s::text)", bucket, f"value-of-{bucket}")
    db.run("SELECT create_object_store('files'), object_put('files', 'name-of-object', 'data-of-object')")
    markers = ["key-of-stream", "snapshot-of-stream", "name-of-object", "data-of-object"]
    markers += ["value-of-dropped", "value-of-purged", "value-of-expired"]
    assert {marker for marker, _ in db.find(markers)} == set(markers)

    db.run("SELECT drop_topic('events'), drop_bucket('dropped'), kv_purge('purged', 'key')")
    db.run("SELECT object_delete('files', 'name-of-object')")
    db.assert_erased(markers, after=HOUR)
