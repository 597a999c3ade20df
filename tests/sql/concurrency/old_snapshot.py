#!/usr/bin/env python3
"""While an old snapshot prevents vacuum, the page count of frequent operations does not grow."""


from sessions import Session, create_topic, equal, finish, ok, pages, psql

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
                               _session.producer_epoch, 0, 1, '{data}', NULL, NULL, NULL, NULL, NULL);
  RETURN _session;
END
$$"""
)
# Finished transactions become removable after a minute. That must not happen between two measurements.
CLEANER = psql("SELECT pg_get_functiondef('pgcursus_internal.clean_transactions'::regproc)")
assert CLEANER.count("interval '1 minute'") == 1
psql(CLEANER.replace("interval '1 minute'", "interval '1 day'"))
GROUP, MEMBER = psql("SELECT group_id, member_id FROM pgcursus_internal.group_members").split("|")
CALLS = {
    "a_heartbeat": f"record_heartbeats('{{{GROUP}}}', '{{{MEMBER}}}')",
    "a_workers_heartbeat": "share_member_heartbeat('q', 'w', 1, NULL, NULL, NULL, NULL, false)",
    "a_transaction": "end_transaction('tx', s.producer_id, s.producer_epoch, true, NULL, 200) FROM begin_one('tx', 600000) s",
    "a_commit": f"commit_offsets('g', 't', '{MEMBER}', 1, NULL, '{{0}}', ARRAY[partition_end(t.log_id, 0)]) FROM topic_definitions t",
}
CHECKS = {
    "the_check_for_expired_members": "expire_group_members(600000)",
    "the_check_for_timed_out_transactions": "abort_overdue_transactions(200)",
    "the_check_for_idle_ids": "expire_transactional_ids(604800000)",
    "the_check_for_superseded_offsets": "trim_offset_commits()",
    "the_lookup_of_committed_offsets": "fetch_group_offsets('g', ARRAY[t.log_id], '{0}') FROM topic_definitions t",
    "reading": "read('t', 0, 0, 1)",
    "the_view_partitions": "* FROM partitions",
    "the_view_group_lag": "* FROM group_lag",
}


def clean_up(session):
    """Runs the housekeeping that would follow within minutes."""
    session.run("; ".join(["SELECT clean_transactions()"] * 3))


def pages_after(session, rounds):
    work = "".join(f"PERFORM {call}; " for call in CALLS.values())
    equal(session.run(f"DO $$ BEGIN FOR i IN 1 .. {rounds} LOOP {work} COMMIT; END LOOP; END $$"), "", "all_is_done")
    clean_up(session)
    return {name: pages(session, f"SELECT {call}") for name, call in (CHECKS | CALLS).items()}


with Session() as holder, Session() as broker, Session() as other:
    broker.run(
        "SET enable_seqscan = off; SET enable_bitmapscan = off; SET plan_cache_mode = force_generic_plan;"
        " SELECT share_member_heartbeat('q', 'w', 0, '{t}', NULL, NULL, NULL, false)"
    )
    holder.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM topic_definitions")
    early, late = pages_after(broker, 300), pages_after(broker, 1200)
    for name in early:
        ok(late[name] <= early[name] + 5, f"{name}_costs_no_more", f"{early[name]} pages at first, then {late[name]}")
    early = pages(broker, "SELECT clean_transactions()")
    broker.run(
        "DO $$ BEGIN FOR i IN 1 .. 1440 LOOP PERFORM clean_transactions(); COMMIT; END LOOP; END $$"
    )  # one day's worth
    late = pages(broker, "SELECT clean_transactions()")
    ok(late <= early + 10, "cleaning_costs_no_more", f"{early} pages at first, then {late}")
    holder.run("COMMIT")
    broker.run("SELECT trim_offset_commits()")
    equal(
        broker.run("SELECT count(*) FROM offset_commits"), "1", "superseded_offsets_are_removed_after_the_snapshot_ends"
    )

    # The optimization that skips finished transactions never hides an open one.
    stable = broker.run("SELECT end_offset FROM partitions")
    broker.run("SELECT begin_one('open', 600000)")
    pages_after(broker, 20)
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
    broker.run(f"SELECT {CALLS['a_transaction']}")  # a later id, which is visible earlier
    clean_up(broker)
    other.run("COMMIT")
    clean_up(broker)
    equal(
        broker.run("SELECT done FROM abort_overdue_transactions(200)"),
        "1",
        "one_that_commits_after_its_deadline_is_aborted",
    )
finish()
