#!/usr/bin/env python3
"""outbox() is a mirror: after random statements, the last record of each key is the table's row.

PGCURSUS_TEST_SEED selects the statements, and MIRROR_ROUNDS is the number of transactions for each table.
"""

# pytest: gate

import json
import os
import random
import re
import subprocess

from sessions import URI, Session, create_topic, equal, finish, ok, psql, wait_until_blocked

SEED = int(os.environ.get("PGCURSUS_TEST_SEED", "1"))
ROUNDS = int(os.environ.get("MIRROR_ROUNDS", "15"))
ALL = "events => '{insert,update,delete}'"

# `action` selects what the table's own triggers do to a row. `stamp` rises with every row version.
COLUMNS = """action int, stamp bigint, body json, at timestamptz DEFAULT '2026-01-02 03:04+00', raw bytea DEFAULT '\\x00ff',
             span interval DEFAULT '1 day 2 hours', owner int REFERENCES owners ON UPDATE CASCADE ON DELETE CASCADE"""
TABLES = {  # name: (definition, more arguments of outbox(), the key of row r)
    "plain": (f"(id int PRIMARY KEY, {COLUMNS})", "", "r.id::text"),
    "composite": (
        f"(id int, {COLUMNS}, PRIMARY KEY (id, at, raw, span) DEFERRABLE)",
        "",
        "json_build_array(r.id, r.at, r.raw, r.span)::text",
    ),
    "nullable": (f"(id int UNIQUE DEFERRABLE, {COLUMNS})", ", key => 'id'", "r.id::text"),
    "parted": (
        f"""(id int PRIMARY KEY DEFERRABLE, {COLUMNS}) PARTITION BY RANGE (id);
                   CREATE TABLE parted_low PARTITION OF parted FOR VALUES FROM (MINVALUE) TO (4)""",
        "",
        "r.id::text",
    ),
}
psql(
    """
    CREATE TABLE owners (id int PRIMARY KEY);
    CREATE SEQUENCE stamps;
    CREATE TABLE versions (source text, stamp bigint);
    CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.stamp := nextval('stamps'); RETURN NEW; END $$;
    CREATE FUNCTION run(_statement text) RETURNS int LANGUAGE plpgsql AS $$ BEGIN EXECUTE _statement; RETURN 1; END $$;
    CREATE FUNCTION meddle() RETURNS trigger LANGUAGE plpgsql AS $$
    DECLARE
      _row record := coalesce(NEW, OLD);
    BEGIN
      INSERT INTO versions SELECT TG_ARGV[0], NEW.stamp WHERE TG_NAME = 'a' AND TG_OP <> 'DELETE';
      BEGIN
        IF pg_trigger_depth() > 3 OR _row.action % 3 <> TG_ARGV[1]::int THEN
          NULL;
        ELSIF TG_OP = 'DELETE' THEN
          PERFORM run(format('INSERT INTO %I (id, action) VALUES (%L, %s)', TG_ARGV[0], OLD.id, OLD.action + 7)) WHERE OLD.action < 9;
        ELSE
          PERFORM run(format(CASE NEW.action / 3
            WHEN 0 THEN 'UPDATE %I SET action = action + 1 WHERE id = %L'
            WHEN 1 THEN 'DELETE FROM %I WHERE id = %L'
            WHEN 2 THEN 'UPDATE %I SET id = id + 8, action = action + 4 WHERE id = %L'
            WHEN 3 THEN 'UPDATE %I SET action = 30 WHERE id <> %L AND action <> 30'
            ELSE 'SELECT' END, TG_ARGV[0], NEW.id));
        END IF;
      EXCEPTION WHEN unique_violation THEN
        NULL;
      END;
      RETURN NULL;
    END $$"""
)
for name, (definition, arguments, _) in TABLES.items():
    psql(
        create_topic(name, "_partitions => 3; _partitioner => 'round_robin'")
        + f"""; CREATE TABLE {name} {definition};
         SELECT pgcursus.outbox('{name}', '{name}', {ALL}{arguments});
         CREATE TRIGGER stamp BEFORE INSERT OR UPDATE ON {name} FOR EACH ROW EXECUTE FUNCTION stamp()"""
    )
    # Before, between and after the triggers of the outbox.
    between = psql(f"SELECT 'pgcursus_outbox_' || left(md5('{name}'), 8) || '_d'")
    for number, trigger in enumerate(("a", between, "z")):
        psql(
            f"CREATE TRIGGER {trigger} AFTER INSERT OR UPDATE OR DELETE ON {name} FOR EACH ROW"
            f" EXECUTE FUNCTION meddle('{name}', {number})"
        )
psql(
    """CREATE TABLE parted_high (dropped int, owner int, LIKE owners, action int, stamp bigint, body json, at timestamptz,
                                  raw bytea, span interval);
        ALTER TABLE parted_high DROP dropped;
        ALTER TABLE parted ATTACH PARTITION parted_high DEFAULT"""
)

BODIES = ["NULL", "'null'", r"""'{"a": "x\u0000y"}'""", r"""'"\ud83d"'""", "'[1e999999]'", r"""'{"é": "\\u0000"}'"""]
SETTINGS = [
    "TimeZone = 'Asia/Kolkata'",
    "TimeZone = 'America/Lima'",
    "DateStyle = 'SQL, DMY'",
    "bytea_output = escape",
    "IntervalStyle = iso_8601",
    "IntervalStyle = sql_standard",
]


def statement(rng, t):
    def row():
        key = "NULL" if t == "nullable" and rng.random() < 0.2 else rng.randrange(8)
        return f"({key}, {rng.randrange(20)}, {rng.choice(BODIES)}, {rng.choice(['NULL', 1, 2])})"

    a, b, action = rng.randrange(8), rng.randrange(8), rng.randrange(20)
    insert = f"INSERT INTO {t} (id, action, body, owner) VALUES"
    return rng.choice(
        [
            f"{insert} {row()};",
            f"{insert} {row()};",
            f"{insert} {row()}, {row()};",
            f"{insert} {row()} ON CONFLICT (id) DO UPDATE SET action = {action};"
            if t == "plain"
            else f"{insert} {row()};",
            f"COPY {t} (id, action) FROM STDIN;\n{a}\t{action}\n{b + 8}\t{action + 1}\n\\.",
            f"UPDATE {t} SET action = {action} WHERE id <= {a};",
            f"UPDATE {t} SET id = {a + b} - id, action = {action} WHERE id IN ({a}, {b});",
            f"UPDATE {t} SET id = 7 - id WHERE id < 8;",
            f"UPDATE {t} SET id = {'NULL' if t == 'nullable' else a} WHERE id = {b};",
            f"UPDATE {t} SET id = {a} WHERE ctid = (SELECT min(ctid) FROM {t} WHERE id IS NULL OR id > 7);",
            f"DELETE FROM {t} WHERE id IN ({a}, {b}) OR id > 11;",
            f"""MERGE INTO {t} t USING (VALUES ({a}), ({a + 1}), ({a + 2})) s (id) ON t.id = s.id
            WHEN MATCHED AND t.action % 2 = 0 THEN DELETE WHEN MATCHED THEN UPDATE SET action = {action}
            WHEN NOT MATCHED THEN INSERT (id, action) VALUES (s.id, {action});""",
            f"WITH d AS (DELETE FROM {t} WHERE id <= {a} RETURNING id) INSERT INTO {t} (id, action) SELECT id, {action} FROM d;",
            f"{insert} {row()} RETURNING run(format('UPDATE {t} SET action = {action} WHERE id = %L', id));",
            f"DELETE FROM owners WHERE id = {a % 2 + 1}; INSERT INTO owners VALUES ({a % 2 + 1});",
            f"UPDATE owners SET id = id + 2 WHERE id = {a % 2 + 1}; INSERT INTO owners VALUES ({a % 2 + 1}); DELETE FROM owners WHERE id > 2;",
            f"INSERT INTO parted_{'low' if a < 4 else 'high'} (id, action) VALUES ({a}, {action});"
            if t == "parted"
            else f"SET {rng.choice(SETTINGS)};",
            rng.choice(
                [
                    f"TRUNCATE {t};",
                    "TRUNCATE parted_low;"
                    if t == "parted"
                    else f"CLUSTER {t} USING {t}_{'id_key' if t == 'nullable' else 'pkey'};",
                ]
            ),
            f"SAVEPOINT s; UPDATE {t} SET action = {action}; DELETE FROM {t} WHERE id = {a}; {rng.choice(['ROLLBACK TO', 'RELEASE'])} s;",
        ]
    )


def records(session, topic):
    lines = session.run(
        f"""CALL drain_outbox(); SELECT json_build_array(text_of(key), text_of(payload)) FROM records
                             WHERE topic = '{topic}' ORDER BY partition, "offset" """
    ).splitlines()
    return [(key, payload and json.loads(payload)) for key, payload in map(json.loads, lines)]


def replay(session, topic):
    return {key: row for key, row in dict(records(session, topic)).items() if row and key}


def rows(session, table, key="r.id::text"):
    lines = session.run(f"SELECT json_build_array({key}, to_json(r)::text) FROM {table} r").splitlines()
    return {key: json.loads(row) for key, row in map(json.loads, lines) if key}


with Session() as one, Session() as two, Session() as reader:
    reader.run("SET TimeZone = UTC; INSERT INTO owners VALUES (1), (2)")
    one.run("\\set ON_ERROR_ROLLBACK on\nSELECT")
    for name, (_, _, key) in TABLES.items():
        rng, problem = random.Random(f"{SEED} {name}"), None
        for _ in range(ROUNDS):
            script = "\n".join(
                ["BEGIN;"]
                + [statement(rng, name) for _ in range(rng.randint(1, 8))]
                + ["ROLLBACK" if rng.random() < 0.1 else "COMMIT"]
            )
            errors = [
                line
                for line in one.run(script).splitlines()
                if re.search("ERROR|WARNING", line) and not re.search("duplicate key|violates not-null", line)
            ]
            topic, table = replay(reader, name), rows(reader, name, key)
            if errors or topic != table:
                problem = (f"seed {SEED}", script, errors, f"topic {topic}", f"table {table}")
                break
        ok(not problem, f"the_topic_mirrors_the_{name}_table", *problem or ())
        written = reader.run(f"SELECT stamp FROM versions WHERE source = '{name}'").split()
        published = {row["stamp"] for _, row in records(reader, name) if row}
        ok(
            len(written) > ROUNDS and published == set(map(int, written)),
            f"every_version_of_a_{name}_row_is_published",
            published ^ set(map(int, written)),
        )
    equal(reader.run("SELECT count(*) FROM outbox_key_states"), "0", "the_relay_removes_the_state_of_keys")

    # The transaction that began first changes the row last.
    psql(
        create_topic("c")
        + f"""; CREATE TABLE c (dropped int, id int PRIMARY KEY, code text, v text);
         INSERT INTO c VALUES (0, 1, 'a', ''), (0, 2, 'b', ''); SELECT pgcursus.outbox('c', 'c', {ALL})"""
    )
    one.run("BEGIN; UPDATE c SET v = 'one' WHERE id = 2")
    two.run("BEGIN; DELETE FROM c WHERE id = 1")
    one.send("INSERT INTO c VALUES (0, 1, 'a', 'one'); COMMIT")
    wait_until_blocked(reader, one)
    two.run("INSERT INTO c VALUES (0, 1, 'a', 'two'); DELETE FROM c WHERE id = 1; COMMIT")
    one.response()
    equal(
        [row and row["v"] for key, row in records(reader, "c") if key == "1"],
        [None, "two", None, "one"],
        "concurrent_changes_of_a_key_are_in_commit_order",
    )

    one.run("BEGIN ISOLATION LEVEL SERIALIZABLE; INSERT INTO c (id) VALUES (3)")
    equal(
        one.run(
            "SELECT count(*) FROM pg_locks l JOIN pg_class r ON r.oid = l.relation"
            " WHERE l.mode = 'SIReadLock' AND r.relname ~ '^(outbox|staged)'"
        ),
        "0",
        "the_outbox_adds_no_serialization_conflicts",
    )
    one.run("COMMIT")

    # Changes of the catalog that a snapshot does not show.
    one.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
    ok("cannot truncate table public.c" in one.run("TRUNCATE c"), "truncate_is_rejected_where_it_could_miss_rows")
    two.run(f"DELETE FROM c WHERE id = 3; SELECT outbox('c', 'c', key => 'code', payload => 'v', {ALL})")
    ok(
        "after the snapshot" in one.run("INSERT INTO c (id) VALUES (4); ROLLBACK"),
        "a_replaced_outbox_is_a_serialization_failure",
    )
    one.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
    two.run(
        "ALTER TABLE c DROP dropped; ALTER TABLE c RENAME code TO x; ALTER TABLE c RENAME v TO code; ALTER TABLE c RENAME x TO v"
    )
    equal(
        one.run("INSERT INTO c (id, v, code) VALUES (5, 'key', '5'); COMMIT"),
        "",
        "a_renamed_column_is_followed_from_any_snapshot",
    )
    equal(replay(reader, "c").get("key"), 5, "a_renamed_column_keeps_its_role")

    psql(create_topic("news") + "; CREATE TABLE news (id int PRIMARY KEY); SELECT pgcursus.outbox('news', 'news')")
    for trigger in psql("SELECT tgname FROM pg_trigger WHERE tgrelid = 'news'::regclass AND tgname ~ 'insert'").split():
        one.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
        two.run(f"ALTER TABLE news DISABLE TRIGGER {trigger}")
        ok("after the snapshot" in one.run("INSERT INTO news VALUES (1); ROLLBACK"), f"disabling_{trigger}_is_noticed")
        two.run(f"ALTER TABLE news ENABLE TRIGGER {trigger}")
    one.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
    two.run("BEGIN; SELECT drop_outbox('news'); ROLLBACK")
    equal(one.run("INSERT INTO news VALUES (1); COMMIT"), "", "an_aborted_change_of_the_outbox_is_no_failure")

    psql(create_topic("new"))
    one.run("BEGIN; SELECT outbox('owners', 'new')")
    ok(
        "lock timeout" in two.run("SELECT delete_topic('new', false)"),
        "a_topic_is_not_deleted_while_an_outbox_is_being_created",
    )
    one.run("ROLLBACK")

# Restored tables have new OIDs, and new column numbers where a column was dropped.
tables = ["-t", "c", "-t", "parted*", "-t", "news"]
dump = subprocess.run(["pg_dump", *tables, URI], check=True, capture_output=True, text=True).stdout
psql("DROP TABLE c, parted, news;" + dump)
with Session() as restored:
    restored.run(
        "SET TimeZone = UTC; UPDATE c SET v = 'moved', code = '6' WHERE id = 5; UPDATE parted SET id = 7 - id, action = 30"
    )
    equal(
        (replay(restored, "c").get("key"), replay(restored, "c").get("moved")),
        (None, 6),
        "columns_are_followed_through_a_dump",
    )
    equal(replay(restored, "parted"), rows(restored, "parted"), "partitions_are_followed_through_a_dump")
    restored.run("INSERT INTO news VALUES (2), (3)")
    equal([key for key, _ in records(restored, "news")], ["1", "2", "3"], "inserts_are_published_once_after_a_dump")
finish()
