#!/usr/bin/env python3
"""The bounds that let searches skip dead rows hide no offset and no transaction. cost/hot_calls.py counts the buffers."""


from sessions import Session, create_topic, equal, finish, psql

psql(create_topic("t", "_partitions => 1"))
psql(
    """
SET search_path = pgcursus_internal, pgcursus;
SELECT join_group('g', 'm', 't', 600000);
CREATE FUNCTION public.begin_one(_id text, _timeout_ms int) RETURNS transaction_result LANGUAGE plpgsql AS $$
DECLARE
  _session transaction_result := init_producer_id(_id, 100, 200);
BEGIN
  PERFORM begin_transaction(_id, _session.producer_id, _session.producer_epoch, _timeout_ms);
  PERFORM append_transactional((SELECT log_id FROM topic_definitions), NULL, 0, 1, _id, _session.producer_id,
                               _session.producer_epoch, 0, ARRAY[1], '{data}', NULL, NULL, NULL, NULL, NULL);
  RETURN _session;
END
$$"""
)
MEMBER = psql("SELECT member_id FROM pgcursus_internal.group_members")
TRANSACTION = """SELECT end_transaction('tx', s.producer_id, s.producer_epoch, true, NULL, 200)
                   FROM begin_one('tx', 600000) s"""
COMMIT = f"""SELECT commit_offsets('g', 't', '{MEMBER}', 1, NULL, '{{0}}', ARRAY[partition_end(t.log_id, 0)])
               FROM topic_definitions t"""


def clean_up(session):
    """Runs the housekeeping that would follow within minutes."""
    session.run("; ".join(["SELECT clean_transactions()"] * 3))


def work(session):
    for _ in range(20):
        output = session.run(f"{TRANSACTION}; {COMMIT}")
        assert "ERROR" not in output, output
    clean_up(session)


with Session() as holder, Session() as broker, Session() as other:
    holder.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM topic_definitions")
    work(broker)
    broker.run("SELECT trim_offset_commits()")
    holder.run("COMMIT")
    broker.run("SELECT trim_offset_commits()")
    equal(
        broker.run("SELECT count(*) FROM offset_commits"), "1", "superseded_offsets_are_removed_after_the_snapshot_ends"
    )

    # The optimization that skips finished transactions never hides an open one.
    stable = broker.run("SELECT end_offset FROM partitions")
    broker.run("SELECT begin_one('open', 600000)")
    work(broker)
    equal(
        broker.run("SELECT stable_offset FROM partitions"),
        stable,
        "an_open_transaction_holds_readers_back_while_others_end",
    )
    equal(
        broker.run(f"SELECT count(*) FROM read('t', 0, {stable} + 1)"),
        "0",
        "an_open_transaction_blocks_readers_that_start_after_it",
    )
    broker.run("SELECT init_producer_id('open', 100, 200); SELECT init_producer_id('slow', 100, 200)")
    other.run(
        "BEGIN; SELECT begin_transaction('slow', p.producer_id, p.producer_epoch, 1) FROM current_producer('slow') p"
    )
    broker.run(TRANSACTION)  # a later id, which is visible earlier
    clean_up(broker)
    other.run("SELECT advance_clock('1 ms'); COMMIT")
    clean_up(broker)
    equal(
        broker.run("SELECT done FROM abort_overdue_transactions(200)"),
        "1",
        "one_that_commits_after_its_deadline_is_aborted",
    )

    # An expired row appears behind the position of housekeeping, as after a late commit or a step of the clock.
    holder.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM topic_definitions")
    broker.run("SELECT create_object_store('s'); SELECT object_put('s', 'o', 'v'); SELECT remove_objects()")
    broker.run("SELECT object_delete('s', 'o'); UPDATE object_versions SET touched_at = now() - interval '1 hour'")
    equal(
        broker.run("SELECT done FROM remove_objects()"), "0", "housekeeping_resumes_at_its_position_during_a_snapshot"
    )
    holder.run("COMMIT")
    equal(broker.run("SELECT done FROM remove_objects()"), "2", "it_finds_the_rows_behind_it_after_the_snapshot_ends")
finish()
