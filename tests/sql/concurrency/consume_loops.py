#!/usr/bin/env python3
"""A loop or a cursor over consume() cannot outlive the transaction or the savepoint that has consumed its records."""

from sessions import Session, equal, finish, ok

NEXT = "SELECT coalesce(max(next_offset), 0) FROM offset_commits"
LOOP = """DO $$ DECLARE r record; BEGIN
            FOR r IN SELECT * FROM pgcursus.consume('g', 't', {count}) LOOP {inside} END LOOP; {after}
          END $$"""

with Session() as session:
    session.run("SELECT create_topic('t', 1); SELECT publish_now('t', 'k', n) FROM generate_series(1, 10) n")
    for end in "COMMIT;", "ROLLBACK;":
        result = session.run(LOOP.format(count=3, inside=end, after=""))
        ok("before the last record of a loop" in result, f"{end} inside the loop fails")
        equal(session.run(NEXT), "0", "and consumes nothing")
    session.run(LOOP.format(count=3, inside="", after="COMMIT;"))
    equal(session.run(NEXT), "3", "a procedure can commit after the loop")
    session.run(LOOP.format(count=1, inside="COMMIT;", after=""))
    equal(session.run(NEXT), "4", "and inside a loop over one record")

    session.run("BEGIN; DECLARE c CURSOR FOR SELECT * FROM consume('g', 't'); SAVEPOINT s; FETCH c; ROLLBACK TO s")
    ok("was rolled back" in session.run("FETCH ALL c"), "a cursor does not return records that are no longer consumed")
    session.run("ROLLBACK")
finish()
