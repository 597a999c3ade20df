#!/usr/bin/env python3
"""Moving records does not read the rest of the outbox, also if its statistics say that it is almost empty."""

from sessions import Session, finish, ok

BULK = "SELECT publish_batch('bulk', NULL::text[], array_agg(n)) FROM generate_series(1, 10000) n"
ENTRIES = "SELECT pg_stat_get_xact_tuples_returned('outbox_records_pkey'::regclass)"

with Session() as session:
    session.run("SELECT pgcursus.create_topic(t, 1) FROM unnest('{bulk,small}'::text[]) t")
    session.run("ALTER TABLE outbox_records SET (autovacuum_enabled = off)")
    session.run(f"BEGIN; {BULK}; ROLLBACK; SELECT publish('bulk', payload => 'first')")
    session.run("VACUUM ANALYZE outbox_records")
    session.run(f"{BULK}; SELECT count(publish('small', payload => n)) FROM generate_series(1, 10) n")
    for name, call, limit in (
        ("a_direct_append", "SELECT publish_now('small', payload => 'now')", 100),
        ("a_step_of_the_relay", "SELECT count(*) FROM relay_outbox_records()", 4000),
    ):
        before, _, after = session.run(f"BEGIN; {ENTRIES}; {call}; {ENTRIES}; COMMIT").split()
        ok(int(after) - int(before) < limit, f"{name}_reads_only_its_own_records", before, after)
finish()
