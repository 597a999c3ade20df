#!/usr/bin/env python3
"""Workers consume a topic into a table while they are killed at random: it gets each record once, and in order."""

import random
import time

from sessions import (
    TIMEOUT,
    Session,
    create_topic,
    equal,
    finish,
    ok,
    psql,
    start_worker,
    stop_workers,
    wait_until_blocked,
)

WORKERS, PARTITIONS, RECORDS = 6, 4, 200  # records in each partition
ROUND = 25  # records appended to each partition before each kill

psql(create_topic("t", f"_partitions => {PARTITIONS}"))
psql("CREATE TABLE results (place serial, partition int, record bigint)")

# One transaction per iteration until the connection is killed. The sleep simulates work.
STEPS = (
    "WITH work AS MATERIALIZED (SELECT * FROM pgcursus.consume('g', 't', 7))"
    ' INSERT INTO results (partition, record) SELECT partition, "offset" FROM work, pg_sleep(0.003) \\watch 0.005\n'
)


def wait_for_results(observer, count):
    """Meanwhile replaces the workers that have exited."""
    deadline = time.monotonic() + TIMEOUT
    while int(observer.run("SELECT count(*) FROM results")) < count and time.monotonic() < deadline:
        workers[:] = [process if process.poll() is None else start_worker(STEPS) for process in workers]
        time.sleep(0.005)


rng = random.Random(7)
workers = [start_worker(STEPS) for _ in range(WORKERS)]
with Session() as observer:
    # Records are appended in rounds, so that the workers cannot finish before they have been killed.
    for number in range(RECORDS // ROUND):
        observer.run(
            "SELECT append((SELECT log_id FROM topic_definition('t')), NULL, p, 1, NULL, _payloads => ARRAY[n::text::bytea])"
            f" FROM generate_series(0, {PARTITIONS - 1}) p, generate_series(1, {ROUND}) n"
        )
        wait_for_results(observer, (number + 0.3) * PARTITIONS * ROUND)
        if number % 2:
            rng.choice(workers).kill()
        else:
            observer.run(
                "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'worker'"
                " AND state = 'active' ORDER BY random() LIMIT 1"
            )
    wait_for_results(observer, PARTITIONS * RECORDS)
    stop_workers(observer, workers)
    equal(
        observer.run("SELECT count(*), count(DISTINCT (partition, record)) FROM results"),
        f"{PARTITIONS * RECORDS}|{PARTITIONS * RECORDS}",
        "each_record_was_consumed_once",
    )
    equal(
        observer.run(
            "SELECT count(*) FROM (SELECT record < lag(record) OVER (PARTITION BY partition ORDER BY place)"
            " AS is_back FROM results) r WHERE is_back"
        ),
        "0",
        "in_the_order_of_its_partition",
    )
    equal(observer.run("SELECT sum(lag) FROM pgcursus.group_lag"), "0", "nothing_is_left")

# Partition ownership, step by step.
TAKE = "SELECT string_agg(partition || ':' || \"offset\", ' ') FROM pgcursus.consume('h', 't', 2)"
with Session() as first, Session() as second, Session() as third, Session() as observer:
    # Each commit takes a millisecond. The group's first call commits the start of every partition, and then its own offset.
    observer.run("""CREATE FUNCTION public.wait() RETURNS trigger LANGUAGE plpgsql
               AS $$ BEGIN PERFORM advance_clock('1 ms'); RETURN NULL; END $$;
           CREATE TRIGGER wait AFTER INSERT ON offset_commits EXECUTE FUNCTION public.wait()""")
    first.run("BEGIN")
    equal(first.run(TAKE), "0:0 0:1", "a_new_group_begins_with_the_earliest")
    equal(second.run(TAKE), "", "registering_a_group_locks_it_exclusively")
    first.run("COMMIT; BEGIN")
    equal(first.run(TAKE), "1:0 1:1", "the_partition_that_waits_longest_comes_first")
    equal(first.run(TAKE), "1:2 1:3", "a_transaction_stays_where_it_is")
    second.run("BEGIN")
    equal(second.run(TAKE), "2:0 2:1", "another_worker_gets_another_partition")
    first.run("ROLLBACK")
    equal(third.run(TAKE), "1:0 1:1", "rolled_back_records_go_to_the_next_worker")
    second.run("SAVEPOINT s")
    equal(second.run(TAKE), "2:2 2:3", "further_calls_continue")
    second.run("ROLLBACK TO s")
    equal(second.run(TAKE), "2:2 2:3", "a_rollback_to_a_savepoint_returns_the_records_again")

    # Members and workers of one group exclude each other.
    third.send("SELECT count(*) FROM pgcursus_internal.join_group('h', 'm', 't', 600000)")
    ok(wait_until_blocked(observer, third), "a_member_joins_when_the_workers_are_done")
    equal(first.run(TAKE), "", "workers_do_not_wait_for_it")
    second.run("COMMIT")
    equal(third.response(), "4", "the_member_gets_all_partitions")
    ok("has active members" in first.run(TAKE), "workers_are_rejected_while_there_are_members")
    first.run("BEGIN ISOLATION LEVEL REPEATABLE READ")
    ok("READ COMMITTED" in first.run(TAKE), "an_old_snapshot_is_rejected")

# A group expires after a caller has found it, but before the caller has locked it.
psql(
    """ALTER FUNCTION pgcursus_internal.group_lock_key RENAME TO real_group_lock_key;
       CREATE FUNCTION pgcursus_internal.group_lock_key(text) RETURNS bigint LANGUAGE sql
       AS 'SELECT pgcursus_internal.real_group_lock_key($1) FROM pg_advisory_xact_lock_shared(1)'"""
)
with Session() as worker, Session() as housekeeping:

    def call_during_expiry(group, statement):
        housekeeping.run(f"SELECT add_group_topics('{group}', '{{t}}'), pg_advisory_lock(1), advance_clock('1 ms')")
        worker.send(statement)
        assert wait_until_blocked(housekeeping, worker)
        assert housekeeping.run("SELECT done FROM expire_groups(0)") == "1"
        housekeeping.run("SELECT pg_advisory_unlock(1)")
        return worker.response()

    consumed = call_during_expiry("i", "SELECT count(*) FROM pgcursus.consume('i', 't', 2)")
    equal(consumed, "0", "no_records_are_returned_whose_commit_would_be_lost")
    committed = call_during_expiry("j", "SELECT pgcursus.commit_offset('j', 't', 0, 5)")
    ok('group "j" was deleted concurrently' in committed, "a_commit_that_would_be_lost_fails", committed)
finish()
