#!/usr/bin/env python3
"""Storage tables are rotated, copied and truncated continuously, concurrent with appends, readers, old snapshots and
a dump.
"""


from sessions import Session, append, create_topic, equal, finish, ok, psql

APPENDS = 600

# Each procedure runs transactions until _last records exist or the others have finished.
HELPERS = """
CREATE TABLE public.race (worker text PRIMARY KEY, done bigint NOT NULL DEFAULT 0, problem text);

CREATE PROCEDURE public.appends(_topic text, _producer text, _count int) LANGUAGE plpgsql AS $$
DECLARE
  _log    bigint := (SELECT log_id FROM pgcursus_internal.topic_definition(_topic));
  _result pgcursus_internal.append_result;
BEGIN
  INSERT INTO public.race (worker) VALUES (_producer);
  FOR _n IN 1 .. _count LOOP
    _result := pgcursus_internal.append(_log, NULL, 0, 1, 200, true, false, 1, false, _producer, 1, _n, _n,
                               ARRAY[convert_to(rpad(_producer || ' ' || _n, 200), 'UTF8')], NULL, NULL, NULL, NULL, NULL,
                               NULL, NULL, NULL, NULL, NULL, NULL);
    UPDATE public.race SET done = _n, problem = CASE WHEN _result.status <> 'appended' THEN _result::text END
     WHERE worker = _producer;
    COMMIT;
    EXIT WHEN _result.status <> 'appended';
  END LOOP;
  UPDATE public.race SET done = -1 WHERE worker = _producer;
END
$$;

-- Reads from the log start until the writers finish, and checks that offsets and producer sequences have no gaps.
CREATE PROCEDURE public.reads(_topic text, _reader text, _records int) LANGUAGE plpgsql AS $$
DECLARE
  _log      bigint := (SELECT log_id FROM pgcursus_internal.topic_definition(_topic));
  _next     bigint := 0;
  _seen     jsonb := '{}';
  _ended    boolean := false;
  _batch    record;
  _producer text;
BEGIN
  INSERT INTO public.race (worker) VALUES (_reader);
  COMMIT;
  LOOP
    FOR _batch IN SELECT * FROM pgcursus_internal.fetch_batches(_log, 0, _next, _records, 100000) LOOP
      IF _next < _batch.earliest_offset THEN
        _next := _batch.earliest_offset;
        _seen := '{}';
        _ended := false;  -- records may remain above the new log start offset
        CONTINUE WHEN _batch.base_offset IS NULL;
      END IF;
      _ended := _ended AND _next >= _batch.end_offset;
      CONTINUE WHEN _next >= _batch.end_offset;
      _producer := split_part(convert_from(_batch.payloads[1], 'UTF8'), ' ', 1);
      IF _batch.base_offset IS DISTINCT FROM _next
         OR _batch.first_sequence <> (_seen ->> _producer)::bigint + 1 THEN
        UPDATE public.race SET problem = format('%s: wanted %s of %s..%s, got %s, %s after %s', _producer, _next,
          _batch.earliest_offset, _batch.end_offset, _batch.base_offset, _batch.first_sequence, _seen)
         WHERE worker = _reader;
        COMMIT;
        RETURN;
      END IF;
      _seen := _seen || jsonb_build_object(_producer, _batch.first_sequence);
      _next := _batch.last_offset + 1;
    END LOOP;
    COMMIT;
    EXIT WHEN _ended;
    _ended := (SELECT count(*) = 2 FROM public.race WHERE done = -1);
    COMMIT;
  END LOOP;
  UPDATE public.race SET done = _next WHERE worker = _reader;
END
$$;

-- Runs housekeeping continuously until the writers finish. Half of the storage tables get long-lived rows.
CREATE PROCEDURE public.keeps_house() LANGUAGE plpgsql AS $$
DECLARE
  _n int := 0;
BEGIN
  INSERT INTO public.race (worker) VALUES ('cleaner');
  WHILE (SELECT count(*) < 2 FROM public.race WHERE done = -1) LOOP
    PERFORM advance_clock('20 ms');  -- measurements and moves have pauses
    PERFORM pgcursus_internal.retain_logs(168, 20000, 2000, 604800000);
    COMMIT;
    PERFORM pgcursus_internal.maintain_storage_tables(40000, 0, 168, 20000, 2000, 604800000);
    COMMIT;
    UPDATE pgcursus_internal.storage_tables SET due_at = '-infinity' WHERE due_at < 'infinity';
    IF _n = 0 OR _n % 4 = 0 AND (SELECT min(table_number) % 2 = 0 FROM pgcursus_internal.storage_tables WHERE state = 'newest') THEN
      PERFORM pgcursus.publish_now('kept', NULL, convert_to(_n::text, 'UTF8'), 0);
    END IF;
    COMMIT;
    _n := _n + 1;
  END LOOP;
  UPDATE public.race SET done = _n WHERE worker = 'cleaner';
END
$$;
"""

psql(HELPERS)
psql(create_topic("t", "_partitions => 1"))
psql(create_topic("kept", "_partitions => 1; _retention_bytes => 1000000000"))

# A storage table is not rotated during an append, and not truncated while a reader or an older snapshot needs it.
NEWEST = "SELECT table_number FROM storage_tables WHERE state = 'newest'"
STEPS = "DO $$ BEGIN WHILE (maintain_storage_tables(40000, 0, 168, 0, 10, 0)).more LOOP COMMIT; END LOOP; END $$"
with Session() as writer, Session() as reader, Session() as cleaner:
    psql(create_topic("one", "_partitions => 1"))
    writer.run("BEGIN; " + append("one", "x" * 10))
    cleaner.run(STEPS)
    equal(cleaner.run(NEWEST), "1", "a_storage_table_that_is_appended_to_stays_the_newest")
    writer.run("COMMIT")
    reader.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1 FROM topic_definitions")
    cleaner.run(STEPS)
    equal(cleaner.run(NEWEST), "2", "the_next_one_is_opened_afterwards")
    first = "SELECT state FROM storage_tables WHERE table_number = 1"
    equal(cleaner.run(first), "released", "the_first_table_is_no_longer_needed")
    equal(reader.run("SELECT count(*) FROM read('one', 0)"), "1", "an_old_snapshot_still_sees_every_record")
    kept_for = (
        "UPDATE storage_tables SET (due_at, kept_since) = (now(), now() - interval '{} s') WHERE table_number = 1; "
        + STEPS
    )
    ok(
        f"transactions end: pid {reader.pid} (" in cleaner.run(kept_for.format(299)),
        "the_blocker_is_reported_after_five_minutes",
    )
    ok("WARNING" not in cleaner.run(kept_for.format(400)), "the_blocker_is_not_reported_at_every_attempt")
    reader.run("COMMIT")
    cleaner.run("UPDATE storage_tables SET due_at = '-infinity' WHERE due_at < 'infinity'; " + STEPS)
    equal(cleaner.run(first), "empty", "it_is_truncated_after_the_blocker_ends")
    old = "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1 FROM topic_definitions"
    assess = "UPDATE storage_tables SET due_at = '-infinity' WHERE state = 'newest'; " + STEPS.replace(
        "40000", "1e9::bigint"
    )
    writer.run(old)
    cleaner.run(assess)
    equal(
        writer.run("SELECT count(publish_now('kept', 'k', 'x', 0))"),
        "1",
        "a_snapshot_from_before_an_assessment_can_append",
    )
    equal(cleaner.run(assess), "", "its_transaction_does_not_block_the_next_assessment")
    writer.run("ROLLBACK")
    writer.run(old)
    cleaner.run(assess)
    cleaner.run("SELECT publish_now('one', 'k', 'x', 0); " + STEPS)
    response = writer.run("SELECT publish_now('kept', 'k', 'x', 0)")
    ok("could not serialize" in response, "a_snapshot_from_before_a_rotation_cannot_append", response)
    writer.run("ROLLBACK")
with (
    Session() as one,
    Session() as two,
    Session() as near,
    Session() as far,
    Session() as cleaner,
    Session() as observer,
):
    one.send(f"CALL public.appends('t', 'one', {APPENDS})")
    two.send(f"CALL public.appends('t', 'two', {APPENDS})")
    near.send("CALL public.reads('t', 'near', 10)")
    far.send("CALL public.reads('t', 'far', 3)")
    cleaner.send("CALL public.keeps_house()")
    for session in (one, two, near, far, cleaner):
        equal(session.response(), "", "nothing_fails")
    equal(
        observer.run("SELECT string_agg(worker || ': ' || problem, '; ') FROM public.race"), "", "no_hole_and_no_loss"
    )
    equal(observer.run("SELECT end_offset FROM describe_topic('t', 0)"), str(2 * APPENDS), "every_record_has_an_offset")
    equal(
        observer.run("SELECT array_agg(done) FROM public.race WHERE worker IN ('near', 'far')"),
        f"{{{2 * APPENDS},{2 * APPENDS}}}",
        "the_readers_reached_the_end",
    )
    print("#", observer.run("SELECT string_agg(worker || ' ' || done, ', ') FROM public.race"))
    equal(
        observer.run("SELECT count(*) = max(\"offset\") + 1 FROM records WHERE topic = 'kept'"),
        "t",
        "all_retained_records_are_present",
    )
finish()
