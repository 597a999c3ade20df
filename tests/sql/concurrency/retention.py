#!/usr/bin/env python3
"""Retention and compaction concurrent with appends, readers, old snapshots, other cleaners, deletions and crashes."""

# pytest: gate


from sessions import Session, append, create_topic, equal, finish, ok, pages, psql, wait_until_blocked

COMPACT = "SELECT run_steps('compact_logs(0.1, 10, 604800000)')"

# Runs all steps in one transaction and returns the number of changed rows.
RUN_STEPS = """
CREATE FUNCTION pgcursus.run_steps(_step text) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  _done bigint := 0;
  _row  record;
BEGIN
  LOOP
    EXECUTE 'SELECT done, more FROM pgcursus_internal.' || _step INTO _row;
    _done := _done + _row.done;
    EXIT WHEN NOT _row.more;
  END LOOP;
  RETURN _done;
END $$"""


def retain(limit=10, roll_ms=604800000):
    return f"SELECT run_steps('retain_logs(168, {limit}, 10, {roll_ms})')"


def earliest(topic):
    return f"SELECT earliest_offset, end_offset FROM describe_topic('{topic}', 0)"


def rows(topic):
    return f"SELECT count(*) FROM record_batches b JOIN topic_definitions t USING (log_id) WHERE t.name = '{topic}'"


def fill(topic, count, size=10):
    psql(
        f"SELECT count(pgcursus.publish_now('{topic}', 'k', convert_to(repeat('x', {size - 1}), 'UTF8'), 0))"
        f" FROM generate_series(1, {count})"
    )


psql(RUN_STEPS)
psql(create_topic("t", "_partitions => 1"))
with Session() as first, Session() as second, Session() as cleaner, Session() as observer:
    for session in (first, second, cleaner):
        session.run("SET lock_timeout = '2s'")
    fill("t", 3)

    # Appends.
    first.run("BEGIN")
    equal(first.run(append("t", "x" * 10)), "appended|3", "an_append_is_not_committed")
    equal(cleaner.run(retain()), "2", "retention_does_not_wait_for_it")
    equal(cleaner.run(earliest("t")), "2|3", "retention_keeps_the_newest_segment_that_it_sees")
    first.run("COMMIT")
    cleaner.run("BEGIN")
    equal(cleaner.run(retain()), "1", "a_step_is_not_committed")
    equal(first.run(append("t", "x" * 10)), "appended|4", "an_append_does_not_wait_for_the_step")
    equal(
        first.run("SELECT next_offset FROM (SELECT end_offset AS next_offset FROM describe_topic('t', 0)) d"),
        "5",
        "an_end_offset_query_does_not_wait_for_the_step",
    )

    # Two cleaners, and a crash.
    equal(second.run(retain()), "0", "another_cleaner_skips_it")
    equal(observer.run(earliest("t")), "2|5", "nothing_shows_before_the_commit")
    cleaner.run("ROLLBACK")
    equal(observer.run(earliest("t") + "; " + rows("t")), "2|5\n3", "a_step_that_is_lost_leaves_nothing_half_done")
    equal(cleaner.run(retain()), "2", "it_is_done_again")
    equal(observer.run(earliest("t") + "; " + rows("t")), "4|5\n1", "including_concurrent_appends")

    # A reader with an old snapshot.
    fill("t", 4)
    first.run("BEGIN ISOLATION LEVEL REPEATABLE READ")
    equal(first.run("SELECT count(*) FROM read('t', 0, 4)"), "5", "a_reader_has_begun")
    equal(cleaner.run(retain()), "4", "nothing_waits_for_it")
    equal(first.run("SELECT count(*) FROM read('t', 0, 4)"), "5", "the_reader_continues_in_its_snapshot")
    equal(first.run("SELECT count(*) FROM records"), "5", "in_the_view_too")
    first.run("COMMIT")
    equal(first.run("SELECT count(*) FROM read('t', 0, 0)"), "1", "others_do_not")

    # Dead rows that vacuum cannot remove yet do not slow down retention.
    psql(create_topic("old", "_partitions => 1"))
    log = observer.run("SELECT log_id FROM topic_definition('old')")
    one_record = f"pgcursus_internal.append({log}, NULL, 0, 1, 10, _payloads => '{{xxxxxxxxxx}}')"
    psql(f"SELECT count({one_record}) FROM generate_series(1, 5000)")
    first.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
    second.run(retain(limit=0, roll_ms=1))
    equal(observer.run(earliest("old")), "5000|5000", "all_records_are_removed_while_a_snapshot_is_held")
    for what, query in {
        "the_end": f"SELECT end_offset FROM partition_ends(ARRAY[{log}]::bigint[], '{{0}}')",
        "a_fetch": f"SELECT end_offset FROM fetch_batches({log}, 0, 5000, 10, 1000)",
        "an_append": "SELECT publish_now('old', NULL, 'x', 0)",
    }.items():
        touched = pages(observer, query)
        ok(touched < 60, f"{what}_does_not_scan_removed_rows", touched)
    first.run("COMMIT")

    cleaner.run(retain())

    # Compaction and retention of one partition, and a reader in the middle of it.
    psql(create_topic("c", "_partitions => 1; _cleanup_policy => 'delete,compact'"))
    fill("c", 6)
    first.run("BEGIN ISOLATION LEVEL REPEATABLE READ")
    equal(first.run("SELECT count(*) FROM read('c', 0)"), "6", "a_reader_has_begun_there")
    cleaner.run("BEGIN")
    equal(cleaner.run(COMPACT), "4", "a_step_of_compaction_is_not_committed")
    equal(second.run(retain() + "; " + earliest("c")), "0\n0|6", "retention_skips_it")
    equal(second.run(COMPACT), "0", "another_compaction_skips_it")
    equal(second.run(append("c", "x" * 10)), "appended|6", "an_append_does_not_wait")
    cleaner.run("COMMIT")
    equal(first.run("SELECT count(*) FROM read('c', 0)"), "6", "the_reader_still_sees_its_snapshot")
    first.run("COMMIT")
    equal(
        first.run("SELECT string_agg(\"offset\"::text, ' ') FROM read('c', 0)"),
        "4 5 6",
        "a_new_snapshot_sees_the_remaining_records",
    )
    equal(second.run(retain() + "; " + earliest("c")), "2\n6|7", "retention_retries")

    # A snapshot that predates a removal must not reuse offsets.
    psql(create_topic("s", "_partitions => 1; _event_sourcing => true"))
    psql(create_topic("k", "_partitions => 1; _cleanup_policy => 'compact'"))
    publish = {
        "t": "publish_now('t', NULL, 'xxxxxxxxxx', 0)",
        "k": "publish_now('k', 'k', 'xxxxxxxxx', 0)",
        "s": "append_stream('s', '{key}', 1, NULL, 'xxxxxxxxx')",
    }
    for topic, call in publish.items():
        psql(f"SELECT pgcursus.{call.format(key='a')}")
        first.run("BEGIN ISOLATION LEVEL REPEATABLE READ")
        before = first.run(earliest(topic)).split("|")[1]
        for key in "bcd":
            psql(f"SELECT pgcursus.{call.format(key=key)}")
        cleaner.run(COMPACT if topic == "k" else retain())
        found = observer.run(
            f"SELECT count(*) FROM record_batches b JOIN topic_definitions d USING (log_id)"
            f" WHERE d.name = '{topic}' AND b.base_offset = {before}"
        )
        equal(found, "0", f"the_row_that_followed_is_gone_from_{topic}")
        response = first.run("SELECT " + call.format(key="e"))
        ok("could not serialize" in response, f"an_old_snapshot_appends_nothing_to_{topic}", response)
        first.run("ROLLBACK")
        second.run("BEGIN ISOLATION LEVEL SERIALIZABLE")
        ok(second.run("SELECT " + call.format(key="e")).isdigit(), f"a_new_one_does_to_{topic}")
        equal(cleaner.run(COMPACT if topic == "k" else retain()), "0", f"and_blocks_removals_from_{topic}")
        second.run("ROLLBACK")

    # Deleting a log during a step leaves no rows behind.
    psql(create_topic("gone", "_partitions => 1"))
    fill("gone", 3)
    log = observer.run("SELECT log_id FROM topic_definition('gone')")
    cleaner.run("BEGIN")
    cleaner.run(retain(1000))
    observer.run("SELECT delete_topic('gone', false)")
    second.run("SET lock_timeout = 0")
    second.send("DO $$ BEGIN WHILE (SELECT more FROM remove_old_logs()) LOOP END LOOP; END $$")
    ok(wait_until_blocked(observer, second), "the_removal_waits_for_the_step")
    cleaner.run("COMMIT")
    second.response()
    equal(
        observer.run(
            f"SELECT (SELECT count(*) FROM cleaner_states WHERE log_id = {log}),"
            f" (SELECT count(*) FROM log_segments WHERE log_id = {log})"
        ),
        "0|0",
        "the_removal_includes_all_rows_that_the_step_wrote",
    )

    # A log's last row in a table is deleted although another session updates it meanwhile.
    psql(create_topic("updated", "_partitions => 1"))
    fill("updated", 3)
    log = observer.run("SELECT log_id FROM topic_definition('updated')")
    cleaner.run(retain(1000))
    observer.run("SELECT delete_topic('updated', false)")
    cleaner.run("BEGIN")
    cleaner.run(f"UPDATE cleaner_states SET upload_debt = 0 WHERE log_id = {log}")
    second.send("DO $$ BEGIN WHILE (SELECT more FROM remove_old_logs()) LOOP END LOOP; END $$")
    ok(wait_until_blocked(observer, second), "the_removal_waits_for_the_update")
    cleaner.run("COMMIT")
    second.response()
    equal(observer.run(f"SELECT count(*) FROM cleaner_states WHERE log_id = {log}"), "0", "and_deletes_the_updated_row")

    # Notifications to brokers.
    first.run("SELECT listen_for_notifications()")
    fill("t", 2)
    cleaner.run(retain())
    heard = first.run("SELECT 1")
    log = observer.run("SELECT log_id FROM topic_definition('t')")
    offset = observer.run(earliest("t")).split("|")[0]
    ok(f'"trimmed {log} 0 {offset}"' in heard, "brokers_are_notified_of_removed_records", heard)
finish()
