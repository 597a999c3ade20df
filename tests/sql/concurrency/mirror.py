#!/usr/bin/env python3
"""outbox() beside other sessions and their DDL, and after a dump. tests/fault/test_outbox_model.py has the random statements."""

import json
import subprocess

from sessions import URI, Session, create_topic, equal, finish, ok, psql, wait_until_blocked

ALL = "events => '{insert,update,delete}'"


def records(session, topic):
    lines = session.run(
        f"""CALL drain_outbox(); SELECT json_build_array(text_of(key), text_of(payload)) FROM records
                             WHERE topic = '{topic}' ORDER BY partition, "offset" """
    ).splitlines()
    return [(key, payload and json.loads(payload)) for key, payload in map(json.loads, lines)]


def replay(session, topic):
    return {key: row for key, row in dict(records(session, topic)).items() if row}


with Session() as one, Session() as two, Session() as reader:
    one.run("\\set ON_ERROR_ROLLBACK on\nSELECT")
    # The transaction that began first changes the row last.
    psql(create_topic("c") + f"""; CREATE TABLE c (dropped int, id int PRIMARY KEY, code text UNIQUE, v text);
         INSERT INTO c VALUES (0, 1, 'a', ''), (0, 2, 'b', ''); SELECT pgcursus.outbox('c', 'c', {ALL})""")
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
    two.run("ALTER TABLE c DROP dropped")
    equal(one.run("INSERT INTO c (id, code) VALUES (4, 'four')"), "", "a_change_of_another_column_is_no_failure")
    one.run("ROLLBACK; BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
    two.run("ALTER TABLE c RENAME code TO name")
    insert = "INSERT INTO c (id, name, v) VALUES (5, 'key', '5')"
    ok("after the snapshot" in one.run(f"{insert}; ROLLBACK"), "a_renamed_column_is_a_serialization_failure")
    one.run(insert)
    equal(replay(reader, "c").get("key"), 5, "a_renamed_column_keeps_its_role")

    psql(create_topic("news") + "; CREATE TABLE news (id int PRIMARY KEY); SELECT pgcursus.outbox('news', 'news')")
    one.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
    two.run("ALTER TABLE news DROP CONSTRAINT news_pkey")
    ok(
        "after the snapshot" in one.run("INSERT INTO news VALUES (1); ROLLBACK"),
        "a_dropped_key_is_noticed_from_any_snapshot",
    )
    two.run("ALTER TABLE news ADD PRIMARY KEY (id); BEGIN; ALTER TABLE news DROP CONSTRAINT news_pkey")
    one.send("COPY news FROM PROGRAM 'echo 1'")  # it takes its snapshot before it waits
    wait_until_blocked(reader, one)
    two.run("COMMIT")
    ok("primary key was dropped" in one.response(), "a_statement_sees_the_migration_that_it_has_waited_for")
    two.run("ALTER TABLE news ADD PRIMARY KEY (id)")
    one.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
    two.run("BEGIN; SELECT drop_outbox('news'); ROLLBACK")
    equal(one.run("INSERT INTO news VALUES (1); COMMIT"), "", "an_aborted_change_of_the_outbox_is_no_failure")

    psql(create_topic("new") + "; CREATE TABLE owners (id int PRIMARY KEY)")
    one.run("BEGIN; SELECT outbox('owners', 'new')")
    ok(
        "lock timeout" in two.run("SELECT delete_topic('new', false)"),
        "a_topic_is_not_deleted_while_an_outbox_is_being_created",
    )
    one.run("ROLLBACK")

# Restored tables have new OIDs, and lower column numbers where a column was dropped.
psql(create_topic("parted") + f"""; CREATE TABLE parted (dropped int, id int PRIMARY KEY) PARTITION BY RANGE (id);
     CREATE TABLE parted_low PARTITION OF parted FOR VALUES FROM (MINVALUE) TO (4);
     CREATE TABLE parted_high PARTITION OF parted DEFAULT;
     SELECT pgcursus.outbox('parted', 'parted', {ALL});
     ALTER TABLE parted DROP dropped;
     INSERT INTO parted VALUES (1), (5)""")
tables = ["-t", "c", "-t", "parted*", "-t", "news"]
dump = subprocess.run(["pg_dump", *tables, URI], check=True, capture_output=True, text=True).stdout
psql("DROP TABLE c, parted, news;" + dump)
with Session() as restored:
    equal(restored.run("SELECT count(*), min(problem) FROM outboxes"), "3|", "outboxes_are_sound_after_a_dump")
    restored.run(
        "UPDATE c SET name = 'moved', v = '6' WHERE id = 5; UPDATE parted SET id = 7 - id; TRUNCATE parted_low"
    )
    equal(
        (replay(restored, "c").get("key"), replay(restored, "c").get("moved")),
        (None, 6),
        "columns_are_followed_through_a_dump",
    )
    equal(replay(restored, "parted"), {"6": {"id": 6}}, "partitions_are_followed_through_a_dump")
    restored.run("INSERT INTO news VALUES (2), (3)")
    equal(
        sorted(key for key, _ in records(restored, "news")), ["1", "2", "3"], "inserts_are_published_once_after_a_dump"
    )
finish()
