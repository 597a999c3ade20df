"""The workloads of combined.py that change a table, which outbox() mirrors in a compacted topic, and that read both.

A row keeps its `id` for life, also when its key changes, and each update increments its `version`. Its `label` names the
statement that last wrote it, so that the rules can find the operation behind a record.
"""

import json
import time

import psycopg
from combined_rules import Mirror
from combined_workloads import APPLICATION, Sql

TOPIC = "mirror"
KEYS = "abcdefgh"
REQUIRED_COVERAGE = ["mirrored rows compared"]

# Triggers fire in the order of their names, so a_follow_up changes a row again before the outbox's trigger has fired.
SCHEMA = f"""
    CREATE TABLE mirrored_rows (key text PRIMARY KEY, id bigserial, version int DEFAULT 1, label text, follow_up text);
    GRANT ALL ON mirrored_rows, mirrored_rows_id_seq TO {APPLICATION};
    CREATE FUNCTION follow_up() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN
      IF NEW.follow_up = 'update' THEN
        UPDATE mirrored_rows SET version = version + 1, follow_up = NULL WHERE key = NEW.key;
      ELSIF NEW.follow_up = 'delete' THEN
        DELETE FROM mirrored_rows WHERE key = NEW.key;
      END IF;
      RETURN NULL;
    END $$;
    CREATE TRIGGER a_follow_up AFTER INSERT OR UPDATE ON mirrored_rows FOR EACH ROW EXECUTE FUNCTION follow_up();
    SELECT pgcursus.create_topic('{TOPIC}', 3, settings => '{{"cleanup.policy": "compact", "delete.retention.ms": 1000}}');
    SELECT pgcursus.outbox('mirrored_rows', '{TOPIC}', events => '{{insert,update,delete}}')"""

INSERT = "INSERT INTO mirrored_rows AS r (key, label, follow_up) VALUES (%(key)s, %(label)s, %(follow_up)s)"
NEXT_VERSION = "version = r.version + 1, label = %(label)s, follow_up = %(follow_up)s"
STATEMENTS = {  # the weight in the random choice, and the text
    "insert": (8, f"{INSERT} ON CONFLICT DO NOTHING RETURNING id"),
    "upsert": (8, f"{INSERT} ON CONFLICT (key) DO UPDATE SET {NEXT_VERSION}"),
    "update": (6, f"UPDATE mirrored_rows r SET {NEXT_VERSION} WHERE key IN (%(key)s, %(other_key)s)"),
    "change of key": (
        6,
        f"""UPDATE mirrored_rows r SET key = %(other_key)s, {NEXT_VERSION}
             WHERE key = %(key)s AND NOT EXISTS (SELECT FROM mirrored_rows WHERE key = %(other_key)s)""",
    ),
    "delete": (4, "DELETE FROM mirrored_rows WHERE key = %(key)s"),
    "truncate": (1, "TRUNCATE mirrored_rows"),
}
RECORDS = """SELECT key_text, partition, "offset", payload_text FROM pgcursus.raw_records
              WHERE topic = %s AND NOT is_control ORDER BY partition, "offset" """


def create(cluster):
    with cluster.connect() as session:
        session.execute(SCHEMA)


def drop_outbox(cluster):
    """A topic cannot be deleted while a table publishes to it."""
    cluster.query("SELECT pgcursus.drop_outbox('mirrored_rows')")


def read(session):
    """The table and the topic. The session must be in a transaction at REPEATABLE READ."""
    rows = dict(session.execute("SELECT key, to_jsonb(r) FROM mirrored_rows r").fetchall())
    records = {}
    for key, partition, offset, payload in session.execute(RECORDS, [TOPIC]):
        records.setdefault(key, []).append((partition, offset, None if payload is None else json.loads(payload)))
    [[unrelayed]] = session.execute("SELECT count(*) FROM pgcursus_internal.outbox_records WHERE topic = %s", [TOPIC])
    return Mirror(rows, records, unrelayed)


class Writer(Sql):
    """Runs transactions of a few random statements, and rolls back some statements and some transactions."""

    pause = 0.1

    def connect(self):
        session = super().connect()
        # The two writers often deadlock. Only a superuser can make PostgreSQL notice that sooner.
        session.execute(f"RESET ROLE; SET deadlock_timeout = '50 ms'; SET ROLE {self.role}")
        return session

    def is_expected(self, error):
        """The other writer may take the key to which a row is changing."""
        return isinstance(error, psycopg.errors.UniqueViolation) or super().is_expected(error)

    def step(self):
        pending, outcome = [], "failed"  # the statements that share the transaction's outcome
        try:
            self.execute("BEGIN")
            for _ in range(self.random.randint(1, 4)):
                has_savepoint = self.random.random() < 0.4
                if has_savepoint:
                    self.execute("SAVEPOINT statement")
                pending.append(self.begin("MODIFY", label=self.new_label(), returned=None, serials=None))
                self.modify(pending[-1])
                if has_savepoint and self.random.random() < 0.5:
                    self.execute("ROLLBACK TO statement")
                    self.record(pending.pop(), "failed")
            if self.random.random() < 0.15:
                self.execute("ROLLBACK")
            else:
                outcome = None
                self.execute("COMMIT")
                outcome = "OK"
        finally:
            for operation in pending:
                self.record(operation, outcome)

    def modify(self, operation):
        [operation.name] = self.random.choices(list(STATEMENTS), [weight for weight, _ in STATEMENTS.values()])
        key, other_key = self.random.sample(KEYS, 2)
        follow_up = self.random.choice([None, None, None, "update", "update", "delete"])
        operation.parameters = dict(key=key, other_key=other_key, label=operation.label, follow_up=follow_up)
        cursor = self.connection.execute(STATEMENTS[operation.name][1], operation.parameters)
        operation.returned = time.monotonic()
        if cursor.rowcount > 0:  # a transaction that has written nothing does not wait for the standby
            operation.change = operation.label
            if operation.name == "insert":
                operation.serials = cursor.fetchone()[0], self.execute("SELECT lastval()")[0][0]


class Observer(Sql):
    """Reads the table and the topic during the round, before later changes and compaction hide a wrong record."""

    pause, role = 0.15, None

    def step(self):
        operation = self.begin("MIRROR")
        # The lock precedes the snapshot, because a table that is truncated after a snapshot appears empty in it.
        self.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
        self.execute("LOCK TABLE mirrored_rows IN ACCESS SHARE MODE")
        mirror = read(self.connection)
        self.execute("COMMIT")
        self.record(operation, mirror=mirror)
        if not mirror.unrelayed:
            self.round.coverage["mirrored rows compared"] += len(mirror.rows)


def producers(round):
    return [Writer(round, f"mirror-writer-{number}") for number in (1, 2)]


def consumers(round):
    return [Observer(round, "mirror-observer")]
