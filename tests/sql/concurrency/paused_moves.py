#!/usr/bin/env python3
"""Records are not moved out of a storage table while an old snapshot would keep their old rows."""

# pytest: gate

from sessions import Session, equal, finish, ok, pages, psql

ROWS = 10000
SNAPSHOT = "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1"
STEP = """UPDATE storage_tables SET due_at = CASE state WHEN 'moving' THEN '-infinity' ELSE 'infinity' END::timestamptz;
          SELECT done FROM maintain_storage_tables(1e9::bigint, 0, 168, -1, 1e9::bigint, 1e9::bigint)"""
END_PERIOD = "UPDATE storage_tables SET move_until = clock_timestamp() - interval '{}' WHERE state = 'moving'"

psql("SELECT pgcursus.create_topic('t', 1)")
with Session() as cleaner, Session() as reader, Session() as first, Session() as second:
    # A step ends after 500 rows at the earliest, when its time is up. This makes it always end there.
    mover = cleaner.run("SELECT pg_get_functiondef('move_batches'::regproc)")
    assert mover.count("step_duration()") == 1
    cleaner.run(mover.replace("step_duration()", "interval '-1 ms'"))
    cleaner.run(
        f"""SELECT append(t.log_id, NULL, 0, 1, 100, _payloads => ARRAY[repeat('x', 100)::bytea])
              FROM topic_definitions t, generate_series(1, {ROWS});
            SELECT commit_offset('g', 't', 0, {ROWS}), rotate_storage_table(0, true)"""
    )

    def consume_cost():
        reader.run("SELECT publish_now('t', payload => 'x'::text) FROM generate_series(1, 4)")
        return pages(reader, "SELECT * FROM consume('g', 't', 1)")

    before = consume_cost()
    first.run(SNAPSHOT)
    cleaner.run("SELECT begin_storage_step(1, 'moving')")
    equal({cleaner.run(STEP) for _ in range(20)}, {"0"}, "a_move_does_not_begin_during_an_old_snapshot")
    after = consume_cost()
    ok(after <= before + 20, "consume_passes_no_moved_rows", f"{before} buffers, then {after}")

    second.run(SNAPSHOT)
    first.run("COMMIT")
    equal(cleaner.run(STEP), "500", "it_begins_when_that_snapshot_ends_although_a_newer_one_exists")
    first.run(SNAPSHOT)
    second.run("COMMIT")
    cleaner.run(END_PERIOD.format("0"))
    equal(cleaner.run(STEP), "500", "a_snapshot_that_is_younger_than_a_period_does_not_interrupt_it")
    cleaner.run(END_PERIOD.format("0"))
    equal(cleaner.run(STEP), "0", "it_pauses_when_a_snapshot_has_lasted_for_a_whole_period")

    cleaner.run(END_PERIOD.format("1 hour"))
    second.run(SNAPSHOT)
    first.run("COMMIT")
    equal(
        {cleaner.run(STEP) for _ in range(ROWS // 500 - 2)},
        {"500"},
        "after_a_long_pause_it_ends_although_snapshots_overlap",
    )
finish()
