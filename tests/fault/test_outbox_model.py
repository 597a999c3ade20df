"""A model test of outbox(): after each commit the topic equals the table, whatever two sessions have done to it.

Each round creates a random table, and interleaves the random DML and DDL of two sessions. A statement that would wait for the other
session fails instead. The table's last trigger gives each version of a row a stamp, which rises with the order of the changes.
"""

import collections
import dataclasses
import itertools
import json
import os
import random

import harness
import psycopg
import pytest
from harness import SEED

pytestmark = pytest.mark.gate

TABLES = int(os.environ.get("PGCURSUS_TEST_OUTBOX_TABLES", 12))
STEPS = 120
NEWEST_PACKAGE = "postgresql=18.6"
VALUES = {
    "integer": [str(n) for n in range(6)],
    "bigint": [str(n) for n in range(6)],
    "text": ["''", "'a'", "'a '", "'\"é\\'", "'%s'", "'[1]'"],
    "character(4)": ["'a'", "'ab'", "'abcd'", "' a'", "'b'"],
    "uuid": [f"'{str(n) * 32}'" for n in range(5)],
    "timestamp with time zone": ["'2026-01-01 00:00+00'", "'2026-07-01 12:00:00.5+02'", "'infinity'"],
    "bytea": ["''", "'\\x00'", "'\\xff61'", "'a'"],
    "json": ["NULL", "'null'", '\'{"b": 1,  "a": [2]}\'', "'\"\\u0000\"'"],
    "interval": ["NULL", "'1 day 2 hours'"],
}
KEY_TYPES = ["integer", "text", "character(4)", "uuid", "timestamp with time zone", "bytea"]
SETTINGS = ["TimeZone = 'Asia/Kolkata'", "DateStyle = 'ISO, DMY'", "bytea_output = escape", "IntervalStyle = iso_8601"]
# The classes and codes with which the outbox may refuse a statement although it is sound, and those that only PostgreSQL may use.
# Above READ COMMITTED, ALTER TABLE fails with XX000 if another session has replaced a constraint.
REFUSALS = ("0A", "40", "55P03")
OWN_ERRORS = ("21", "22", "23", "27", "2B", "42", "55006", "XX000")
NOT_SOUND = "55000"
# A run continues until each of these has happened.
REQUIRED_COVERAGE = ["changed", "nested", "not sound", "repaired", "wider key", "harmless DDL", "TRUNCATE", "moved"]

SCHEMA = """
    CREATE SEQUENCE stamps;
    -- With an argument, only a change of v is a new version.
    CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN
      IF TG_NARGS = 0 OR NEW.v IS DISTINCT FROM OLD.v THEN
        NEW.stamp := nextval('stamps');
        NEW.writer := pg_current_xact_id();
      END IF;
      RETURN NEW;
    END $$;
    CREATE FUNCTION run(_statement text) RETURNS int LANGUAGE plpgsql AS $$ BEGIN EXECUTE _statement; RETURN 1; END $$;
    -- The application's trigger changes the table again, as v of the row decides.
    CREATE FUNCTION meddle() RETURNS trigger LANGUAGE plpgsql AS $$
    DECLARE
      _row     record := coalesce(NEW, OLD);
      _columns text := (SELECT string_agg(quote_ident(attname), ', ') FROM pg_attribute
                         WHERE attrelid = TG_ARGV[0]::regclass AND attnum > 0 AND NOT attisdropped AND attgenerated = '');
    BEGIN
      IF pg_trigger_depth() > 2 OR _row.v % 3 <> TG_ARGV[1]::int THEN
        NULL;
      ELSIF TG_OP = 'DELETE' AND TG_WHEN = 'AFTER' THEN
        EXECUTE format('INSERT INTO %s (%2$s) SELECT %2$s FROM (SELECT ($1).*) r ON CONFLICT DO NOTHING', TG_ARGV[0], _columns) USING OLD;
      ELSE
        EXECUTE format(CASE _row.v / 3 WHEN 0 THEN 'UPDATE %s SET v = v + 1 WHERE stamp = $1' WHEN 1 THEN 'DELETE FROM %s WHERE stamp = $1'
                                       WHEN 2 THEN 'DELETE FROM %s WHERE v = 0' ELSE 'SELECT' END, TG_ARGV[0]) USING _row.stamp;
      END IF;
      RETURN _row;
    END $$"""


@dataclasses.dataclass
class Column:
    number: int
    name: str  # quoted
    type: str
    is_generated: bool


def is_refusal(error):
    is_from_outbox = "pgcursus" in (error.diag.context or "")
    return error.sqlstate.startswith(REFUSALS if is_from_outbox else REFUSALS + OWN_ERRORS)


class Model:
    """One table with its outbox."""

    def __init__(self, rng, name, checker, coverage):
        self.rng, self.table, self.checker, self.coverage = rng, name, checker, coverage
        self.names = (f'"{rng.choice(["c", "C %s", "r", "é"])}{n}"' for n in itertools.count())
        self.has_virtual_columns = checker.info.server_version >= 180000
        self.is_partitioned, self.lists_columns = rng.random() < 0.4, rng.random() < 0.3
        self.names_key = rng.random() < 0.3
        self.topics = (f"{name}-{n}" for n in itertools.count())
        self.may_be_unsound = False
        self.create_table()
        self.create_outbox()

    def create_table(self):
        rng, table = self.rng, self.table
        key = [next(self.names) for _ in range(1 if self.names_key else rng.randint(1, 2))]
        columns = [f"{name} {rng.choice(KEY_TYPES)} NOT NULL" for name in key]
        columns += [f"{next(self.names)} {rng.choice(list(VALUES))}" for _ in range(rng.randint(1, 3))]
        columns += ["v int", "stamp bigint", "writer xid8"]
        rng.shuffle(columns)
        constraint = f"CONSTRAINT {table}_key {'UNIQUE' if self.names_key else 'PRIMARY KEY'} ({', '.join(key)})"
        partitioning = f"PARTITION BY HASH ({key[0]})" if self.is_partitioned else ""
        self.checker.execute(f"CREATE TABLE {table} ({', '.join(columns)}, {constraint}) {partitioning}")
        for remainder in range(2 if self.is_partitioned else 0):
            self.checker.execute(
                f"""CREATE TABLE {table}_{remainder} ({", ".join(rng.sample(columns, len(columns)))});
                    ALTER TABLE {table} ATTACH PARTITION {table}_{remainder} FOR VALUES WITH (MODULUS 2, REMAINDER {remainder})"""
            )
        self.checker.execute(f"""CREATE TRIGGER "~stamp" BEFORE INSERT OR UPDATE ON {table} FOR EACH ROW
                EXECUTE FUNCTION stamp({"1" if self.lists_columns else ""})""")
        for number, (name, timing) in enumerate([("a", "AFTER"), ("z", "AFTER"), ("b", "BEFORE")]):
            if rng.random() < 0.6:
                self.checker.execute(
                    f"""CREATE TRIGGER {name} {timing} INSERT OR UPDATE OR DELETE ON {table} FOR EACH ROW
                        EXECUTE FUNCTION meddle('{table}', {number})"""
                )
                self.coverage["nested"] += 1

    def columns(self, session):
        query = """SELECT attnum, quote_ident(attname), format_type(atttypid, atttypmod), attgenerated <> '' FROM pg_attribute
                    WHERE attrelid = %s::regclass AND attnum > 0 AND NOT attisdropped ORDER BY attnum"""
        found = [Column(*row) for row in session.execute(query, [self.table])]
        return [column for column in found if column.name not in ("v", "stamp", "writer")]

    def unique_columns(self):
        query = "SELECT max(conkey) FROM pg_constraint WHERE conname = %s AND NOT condeferrable"
        return self.checker.execute(query, [f"{self.table}_key"]).fetchone()[0]

    def create_outbox(self):
        """Publishes the table to a new topic, beginning with its rows, as the guide does. Returns False if it has no key."""
        self.key, self.topic = self.unique_columns(), next(self.topics)
        columns = {column.number: column for column in self.columns(self.checker)}
        if not self.key or not columns.keys() >= set(self.key):  # it may include the stamp
            return False
        self.listed = self.rng.sample(sorted(columns), 1) if self.lists_columns else None
        names = "(SELECT array_agg(attname::text) FROM pg_attribute WHERE attrelid = '{}'::regclass AND attnum = ANY (ARRAY{}))"
        arguments = f", key => {names.format(self.table, self.key)}[1]" if self.names_key else ""
        if self.listed:
            arguments += f", columns => {names.format(self.table, self.listed)} || '{{v,stamp}}'"
        key = ", ".join(f"r.{columns[number].name}" for number in self.key)
        try:
            self.checker.execute(
                f"""SELECT pgcursus.create_topic('{self.topic}', 3), pgcursus.drop_outbox('{self.table}');
                    SELECT pgcursus.outbox('{self.table}', '{self.topic}', events => '{{insert,update,delete}}'{arguments});
                    SELECT pgcursus.publish('{self.topic}', ({key}), {self.payload(columns)}) FROM {self.table} r ORDER BY stamp"""
            )
        except psycopg.errors.InvalidParameterValue:
            assert self.may_be_unsound
            return False
        self.may_be_unsound, self.shape_since = False, 0
        return True

    def payload(self, columns):
        if not self.listed:
            return "r.*"
        return f"(SELECT c FROM (SELECT r.{columns[self.listed[0]].name}, r.v, r.stamp) c)"

    def value(self, column):
        return f"{self.rng.choice(VALUES.get(column.type, ['1']))}::{column.type}"

    def dml(self, columns):
        rng, table = self.rng, self.table
        columns = [column for column in columns if not column.is_generated]
        names = ", ".join([column.name for column in columns] + ["v"])
        rows = ", ".join(
            f"({', '.join([*map(self.value, columns), str(rng.randrange(14))])})" for _ in range(rng.randint(1, 3))
        )
        insert, some = f"INSERT INTO {table} ({names})", f"stamp % 3 = {rng.randrange(3)}"
        column, v = rng.choice(columns), rng.randrange(14)
        return rng.choice(
            [
                f"{insert} VALUES {rows} ON CONFLICT DO NOTHING",
                f"{insert} VALUES {rows} ON CONFLICT DO NOTHING",
                f"{insert} VALUES {rows} ON CONFLICT ON CONSTRAINT {table}_key DO UPDATE SET v = excluded.v",
                f"{insert} VALUES {rows} RETURNING run('UPDATE {table} SET v = {v} WHERE stamp = ' || stamp)",
                f"UPDATE {table} SET v = {v} WHERE {some}",
                f"UPDATE {table} SET {column.name} = {self.value(column)} WHERE {some}",
                f"UPDATE {table} SET {column.name} = {self.value(column)} WHERE stamp = (SELECT min(stamp) FROM {table})",
                f"DELETE FROM {table} WHERE {some} AND v < {v}",
                f"WITH gone AS (DELETE FROM {table} WHERE {some} RETURNING *) {insert} SELECT {names} FROM gone",
                f"""MERGE INTO {table} t USING (VALUES {rows}) s ({names}) ON t.v = s.v WHEN MATCHED AND s.v % 2 = 0 THEN DELETE
                    WHEN MATCHED THEN UPDATE SET v = {v} WHEN NOT MATCHED THEN INSERT ({names}) VALUES ({names})""",
                rng.choice(
                    [
                        f"TRUNCATE {table}{'_0' if self.is_partitioned else ''}",
                        f"TRUNCATE {table}",
                        f"SET {rng.choice(SETTINGS)}",
                    ]
                ),
            ]
        )

    def ddl(self, columns):
        """Returns a statement, and whether the outbox must stay sound after it."""
        rng, alter = self.rng, f"ALTER TABLE {self.table}"
        column, fresh = rng.choice(columns), next(self.names)
        is_used = column.number in self.key + (self.listed or [])
        kind = rng.choice(["VIRTUAL", "STORED"] if self.has_virtual_columns else ["STORED"])
        new_key = f"{alter} DROP CONSTRAINT IF EXISTS {self.table}_key, ADD CONSTRAINT {self.table}_key"
        new_key += " UNIQUE" if self.names_key else " PRIMARY KEY"
        key = ", ".join([column.name for column in columns if column.number in self.key] + ["stamp"])
        new_key, wider_key = f"{new_key} ({column.name})", f"{new_key} ({key})"
        swap = f"{alter} ADD {fresh} {column.type}; {alter} RENAME {column.name} TO {next(self.names)}; {alter} RENAME {fresh} TO {column.name}"
        return rng.choice(
            [
                (f"{alter} ADD {fresh} {rng.choice(list(VALUES))}", True),
                (f"{alter} ADD {fresh} int GENERATED ALWAYS AS (v * 2) {kind}", True),
                (f"{alter} RENAME {column.name} TO {fresh}", True),
                (f"{alter} ALTER {column.name} TYPE {'bigint' if column.type == 'integer' else column.type}", True),
                (f"{alter} ALTER {column.name} TYPE text", not is_used),
                (f"{alter} DROP {column.name} CASCADE" if len(columns) > 2 else "SELECT", not is_used),
                (swap, not is_used),
                (new_key, False),
                (f"{new_key} DEFERRABLE", False),
                (wider_key, False),
                (f"{alter} DROP CONSTRAINT {self.table}_key", False),
                (f"CREATE TABLE {fresh} () INHERITS ({self.table})", False),
            ]
        )

    def step(self, session):
        """Returns whether it has committed."""
        rng = self.rng
        if session.info.transaction_status == psycopg.pq.TransactionStatus.IDLE:
            session.execute(
                f"BEGIN ISOLATION LEVEL {rng.choice(['READ COMMITTED'] * 3 + ['REPEATABLE READ', 'SERIALIZABLE'])}"
            )
        elif rng.random() < 0.3:
            try:
                session.execute("ROLLBACK" if rng.random() < 0.1 else "COMMIT")
            except (psycopg.errors.SerializationFailure, psycopg.IntegrityError):
                return False
            return True
        try:
            with session.transaction():  # a savepoint
                self.run_statement(session)
                if rng.random() < 0.05:
                    raise psycopg.Rollback
        except psycopg.Error as error:
            if error.sqlstate == NOT_SOUND and self.may_be_unsound:
                self.coverage["not sound"] += 1
            elif not is_refusal(error):
                raise
        return False

    def run_statement(self, session):
        columns = self.columns(session)
        if self.rng.random() < 0.9:
            statement = self.dml(columns)
            changed = session.execute(statement).rowcount
            self.coverage["changed"] += changed > 0
            self.coverage["TRUNCATE"] += statement.startswith("TRUNCATE")
            self.coverage["moved"] += changed > 0 and self.is_partitioned and statement.startswith("UPDATE")
            return
        statement, stays_sound = self.ddl(columns)
        session.execute(statement)
        self.may_be_unsound |= not stays_sound
        self.coverage["harmless DDL"] += stays_sound
        self.coverage["wider key"] += statement.endswith("stamp)")
        [self.shape_since] = session.execute("SELECT nextval('stamps')").fetchone()

    def check(self):
        self.checker.execute("CALL pgcursus.drain_outbox()")
        query = 'SELECT partition, key, payload_text FROM pgcursus.records(%s) ORDER BY partition, "offset"'
        records = [
            (partition, key, text and json.loads(text))
            for partition, key, text in self.checker.execute(query, [self.topic])
        ]
        self.check_order(records)
        topic = {key: row for key, row in {key: row for _, key, row in records}.items() if row}
        try:
            rows = [
                json.loads(text) for (text,) in self.checker.execute(f"SELECT to_json(r.*)::text FROM {self.table} r")
            ]
            columns = {column.number: column for column in self.columns(self.checker)}
            [problem] = self.checker.execute(
                "SELECT problem FROM pgcursus.outboxes WHERE topic = %s", [self.topic]
            ).fetchone()
        except psycopg.errors.LockNotAvailable:  # the other session is changing the table
            return
        assert sorted(row["stamp"] for row in topic.values()) == sorted(row["stamp"] for row in rows)
        assert self.may_be_unsound or not problem
        assert problem or self.unique_columns() == self.key
        if problem:
            return
        names = {number: column.name.strip('"') for number, column in columns.items()}
        for row in rows:
            published = topic[self.key_of([(columns[number].type, row[names[number]]) for number in self.key])]
            assert published["stamp"] == row["stamp"]
            if row["stamp"] > self.shape_since:  # ALTER TABLE publishes nothing
                wanted = ["v", "stamp", names[self.listed[0]]] if self.listed else row
                assert published == {name: row[name] for name in wanted}

    def check_order(self, records):
        last_of_key, last_stamp, partitions = {}, collections.Counter(), {}
        for partition, key, row in records:
            assert partitions.setdefault(key, partition) == partition
            assert row != last_of_key.get(key), "a change was published twice, or a tombstone has no row"
            last_of_key[key] = row
            if row and not self.listed:
                assert row["stamp"] > last_stamp[partition, row["writer"]], "a transaction's changes are out of order"
                last_stamp[partition, row["writer"]] = row["stamp"]

    @staticmethod
    def key_of(values):
        if len(values) > 1:
            return json.dumps([value for _, value in values], ensure_ascii=False).encode()
        [(kind, value)] = values
        if kind == "bytea":
            return bytes.fromhex(value[2:])
        return (value.rstrip(" ") if kind == "character(4)" else str(value)).encode()

    def run(self, sessions):
        for _ in range(STEPS):
            if not self.step(self.rng.choice(sessions)):
                continue
            self.check()
            if self.may_be_unsound and self.rng.random() < 0.3:
                for session in sessions:
                    session.execute("ROLLBACK")
                if not self.create_outbox():
                    return
                self.coverage["repaired"] += 1


@pytest.mark.parametrize("server", ["installed", NEWEST_PACKAGE])
def test_the_topic_equals_the_table_after_each_commit(monkeypatch, make_cluster, server):
    if server != "installed":
        monkeypatch.setenv("PGCURSUS_POSTGRES_BIN", str(harness.conda_programs(server)))
    dsn = make_cluster(is_new=True, autovacuum="off").dsn  # its locks would make runs differ
    harness.migrate(dsn)
    options = dict(autocommit=True, prepare_threshold=None, options="-c lock_timeout=1ms -c TimeZone=UTC")
    with psycopg.connect(dsn, **options) as checker, psycopg.connect(dsn, **options) as one, psycopg.connect(
        dsn, **options
    ) as two:
        checker.execute(SCHEMA)
        coverage = collections.Counter()
        for number in itertools.count():
            Model(random.Random(f"{SEED} {number}"), f"t{number}", checker, coverage).run([one, two])
            one.execute("ROLLBACK")
            two.execute("ROLLBACK")
            checker.execute(f"DROP TABLE t{number} CASCADE")
            if number + 1 >= TABLES and all(coverage[name] for name in REQUIRED_COVERAGE):
                break
        assert checker.execute("SELECT count(*) FROM pgcursus_internal.staged_changes").fetchone() == (0,)
    print(dict(coverage))
