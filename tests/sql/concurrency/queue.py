#!/usr/bin/env python3
"""Share consumers are killed at random: each record is acknowledged exactly once, together with its result."""

import random
import time

from sessions import (
    TIMEOUT,
    Session,
    create_topic,
    equal,
    finish,
    long_timeouts,
    ok,
    psql,
    start_worker,
    stop_workers,
    wait_until_blocked,
)

WORKERS, PARTITIONS, RECORDS = 6, 2, 300  # records in each partition
ROUND = 50  # records appended to each partition after each kill

psql(create_topic("t", f"_partitions => {PARTITIONS}"))
# On a slow machine a record's lease may expire any number of times.
psql("CREATE TABLE results (job text); SELECT pgcursus.configure_queue('g', max_attempts => 10000)")

# Acquires a few records and commits their results with the acknowledgement. After the lease expires, that fails and
# stores nothing.
STEPS = r"""SELECT coalesce(array_agg(receipt), '{}') AS jobs FROM pgcursus.take('g', 't', (ARRAY[1, 7])[1 + (random() < 0.5)::int], '100 ms') \gset
BEGIN;
INSERT INTO results SELECT (regexp_match(j, '^\d+-(\d+-\d+-\d+)'))[1] FROM unnest(:'jobs'::text[]) j;
SELECT pgcursus.acknowledge(VARIADIC :'jobs');
COMMIT;
"""
SCRIPT = STEPS * 100  # the capacity of a pipe
PROCESSED = """SELECT r.payload FROM results JOIN records r ON job LIKE concat('%-', r.partition, '-', r."offset")"""


def append_round(session, number):
    session.run(
        "SELECT pgcursus_internal.append((SELECT log_id FROM pgcursus_internal.topic_definition('t')), NULL, p, 1, NULL,"
        f" _payloads => ARRAY[concat(p, '-', {number}, '-', n)::bytea])"
        f" FROM generate_series(0, {PARTITIONS - 1}) p, generate_series(1, {ROUND}) n"
    )


rng = random.Random(7)
workers = [start_worker(SCRIPT) for _ in range(WORKERS)]
killed = 0
deadline = time.monotonic() + TIMEOUT
with Session() as observer:
    done = 0
    append_round(observer, 0)
    while done < PARTITIONS * RECORDS and time.monotonic() < deadline:
        time.sleep(0.01)
        observer.run("SELECT advance_clock('10 ms')")  # the leases of killed workers must expire
        done = int(observer.run("SELECT count(*) FROM results"))
        # Records are appended in rounds, so that the workers cannot finish before they have been killed.
        if killed + 1 < RECORDS // ROUND and done > (killed + 0.3) * PARTITIONS * ROUND:
            killed += 1
            append_round(observer, killed)
            observer.run(
                "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'worker'"
                " AND state <> 'idle' ORDER BY random() LIMIT 1"
            )
            rng.choice(workers).kill()
        workers = [process if process.poll() is None else start_worker(SCRIPT) for process in workers]
    stop_workers(observer, workers)
    ok(killed > 3, "workers_were_killed", killed)
    equal(
        observer.run(f"SELECT count(*), count(DISTINCT payload) FROM ({PROCESSED}) e"),
        f"{PARTITIONS * RECORDS}|{PARTITIONS * RECORDS}",
        "each_job_was_processed_once",
    )
    equal(observer.run("SELECT count(*) FROM outbox_records"), "0", "none_was_dead_lettered")
    equal(observer.run("SELECT sum(lag) FROM group_lag"), "0", "nothing_is_left")

# Lock waits, step by step. A queue with a limit on leased records opens no window.
psql("""INSERT INTO pgcursus_internal.group_configs VALUES ('h', '{"share.partition.max.record.locks": "1000"}')""")
TAKE = "SELECT string_agg(partition || ':' || \"offset\", ' ') FROM pgcursus.take('h', 't', 1)"
with Session() as first, Session() as second, Session() as observer:
    first.run(TAKE)
    first.run("BEGIN")
    held = first.run(TAKE).split(":")[0]
    equal(second.run(TAKE).split(":")[0], str(1 - int(held)), "a_locked_partition_is_skipped")
    second.run("BEGIN")
    second.run(TAKE)
    with Session() as third:
        with long_timeouts("take_without_window"):
            third.send(TAKE)
            ok(wait_until_blocked(observer, third), "take_waits_when_all_partitions_are_locked")
            first.run("COMMIT")
            second.run("COMMIT")
            ok(third.response() != "", "take_continues_when_a_transaction_ends")
        first.run("BEGIN")
        first.run(TAKE)
        second.run("BEGIN")
        second.run(TAKE)
        equal(third.run(TAKE), "", "the_wait_of_take_is_bounded")
    first.run("ROLLBACK")
    second.run("ROLLBACK")

    # Prefetched jobs are leased without the partition's lock.
    first.run(create_topic("one", "_partitions => 1"))
    first.run("SELECT pgcursus.set_test_database(force => true)")
    first.run("SELECT array_agg(publish('one', 'k', n)) AS ids FROM generate_series(0, 399) n \\gset\n")
    ids = first.run("SELECT :'ids'").strip("{}").split(",")
    first.run("SELECT relay_outbox(); SELECT FROM take('fast', 'one')")
    first.run("UPDATE queue_positions SET window_until = 'infinity' WHERE window_until IS NOT NULL")
    take, cancel = """SELECT max("offset") FROM take('fast', 'one', %d)""", "SELECT cancel_job('fast', 'one', %s)"
    equal(first.run("BEGIN; " + take % 1), "1", "a_worker_takes_a_prefetched_job")
    equal(second.run(take % 1), "2", "another_takes_the_next_meanwhile")

    # A cancellation and a delivery of the same job exclude each other.
    second.send(cancel % ids[1])
    ok(wait_until_blocked(observer, second), "a_cancellation_waits_for_a_delivery")
    first.run("COMMIT")
    equal(second.response(), "f", "and_fails_if_that_commits")
    equal(second.run("BEGIN; " + cancel % ids[3]), "t", "a_prefetched_job_is_cancelled")
    equal(first.run(take % 1), "4", "workers_skip_it_meanwhile")
    second.run("ROLLBACK")
    equal(first.run(take % 1), "3", "and_receive_it_after_a_rollback")
    equal(first.run("BEGIN; " + take % 300), "304", "a_worker_takes_jobs_from_the_log")
    second.send(cancel % ids[300])
    ok(wait_until_blocked(observer, second), "a_cancellation_waits_for_the_partition")
    first.run("COMMIT")
    equal(second.response(), "f", "and_finds_the_job_running")
    equal(second.run("BEGIN; " + cancel % ids[305]), "t", "a_job_in_the_log_is_cancelled")
    equal(first.run(cancel % ids[306]), "t", "cancellations_do_not_wait_for_each_other")
    equal(first.run(take % 1), "", "workers_cannot_pass_an_uncommitted_cancellation")
    second.run("COMMIT")
    equal(first.run(take % 1), "307", "they_skip_a_committed_one")
    first.run(take % 1000)
    for name, delay in ("a_pending", "NULL"), ("a_scheduled", "now() + '1 h'"):
        job = first.run(f"SELECT publish('one', 'k', 0, deliver_at => {delay})")
        equal(second.run("BEGIN; " + cancel % job), "t", f"{name}_job_is_cancelled")
        first.send("SELECT relay_outbox('infinity')")
        ok(delay == "NULL" or wait_until_blocked(observer, first), f"{name}_job_does_not_move_meanwhile")
        second.run("COMMIT")
        first.response()
        equal(first.run(take % 1), "", f"{name}_job_is_not_delivered")
    first.run("SELECT publish('one', 'k', 0), relay_outbox()")
    first.run("BEGIN; " + take % 1)
    job = second.run("SELECT publish('one', 'k', 0)")
    second.run("BEGIN; SET LOCAL lock_timeout = '1 s'")
    equal(second.run(cancel % job), "t", "cancelling_a_pending_job_does_not_wait_for_workers")
    second.run("COMMIT")
    first.run("COMMIT")
    equal(first.run(take % 1), "", "which_do_not_receive_it")
    first.run("BEGIN; " + take % 1)
    group, log = first.run(
        "SELECT group_id || ' ' || log_id FROM group_definitions g, topic_definition('one') WHERE g.name = 'fast'"
    ).split()
    lock = f"SELECT pg_try_advisory_xact_lock(consumer_lock_key({group}, {log}, 0))"
    equal(second.run(lock), "t", "polling_an_empty_queue_locks_no_partition")
    first.run("COMMIT")

    # A lease expires while the worker is still processing the record.
    first.run("SELECT receipt AS job FROM pgcursus.take('late', 't', 1, '1 ms') \\gset\n")
    second.run("SELECT advance_clock('10 ms')")
    second.run("BEGIN")
    equal(second.run("SELECT max(delivery) FROM pgcursus.take('late', 't', 2000)"), "2", "another_worker_gets_it")
    first.send("SELECT pgcursus.acknowledge(:'job')")
    ok(wait_until_blocked(observer, first), "the_first_worker_waits_for_that_transaction")
    second.run("COMMIT")
    ok("the lease on the record is no longer held" in first.response(), "the_first_worker_gets_an_error_after_the_wait")

    # A worker acknowledges its records on several connections at once.
    first.run("SELECT array_agg(receipt) AS jobs FROM pgcursus.take('many', 't', 100) \\gset\n")
    jobs = first.run("SELECT :'jobs'")
    for name, step in ("extended", "extend('1 h', VARIADIC '{jobs}')"), (
        "given_back",
        "release(('{jobs}'::text[])[1])",
    ):
        first.run("BEGIN; SELECT " + step.replace("{jobs}", jobs))
        second.send(f"SELECT acknowledge(('{jobs}'::text[])[{2 + (name == 'given_back')}])")
        ok(wait_until_blocked(observer, second), f"one_job_is_done_while_others_are_{name}")
        first.run("COMMIT")
        equal(second.response(), "1", f"and_stays_its_workers_when_they_were_{name}")

    # The group's offset is reset while a worker acknowledges a record and acquires the next.
    first.run("SELECT receipt AS job FROM pgcursus.take('moved', 't') \\gset\n")
    first.run("BEGIN; SELECT acknowledge(:'job')")
    second.send("SELECT max(committed) FROM reset_offset('moved', 't', NULL, 'earliest', force => true)")
    ok(wait_until_blocked(observer, second), "an_offset_reset_waits_for_the_workers")
    ok(first.run("SELECT count(*) FROM pgcursus.take('moved', 't')") == "1", "the_workers_do_not_wait_for_the_reset")
    first.run("COMMIT")
    ok("ERROR" not in second.response(), "the_offset_is_reset")
    equal(
        observer.run(
            "SELECT count(*) FROM queue_deliveries JOIN group_definitions g USING (group_id) WHERE name = 'moved'"
        ),
        "0",
        "no_acquired_records_remain",
    )

    # Long-running worker transactions.
    first.run("SELECT receipt AS job FROM pgcursus.take('slow', 't', 1, '1 ms') \\gset\n")
    first.run("BEGIN; SELECT pgcursus.reject(:'job'), advance_clock('2 ms')")
    second.run("SET lock_timeout = '1 s'")
    equal(second.run(create_topic("new")).count("ERROR"), 0, "a_dead_letter_does_not_block_topic_creation")
    group, log, place = first.run("SELECT array_to_string((string_to_array(:'job', '-'))[:3], ' ')").split()
    ask = f"""SELECT max(wait_ms)
                FROM queue_policy('') p, work_in_partitions({group}, '{{{log}}}', '{{{place}}}', p) w,
                     acquire_across_partitions({group}, w, 'w', 9999, 1 << 30, 3600000, false, 0, p)"""
    equal(second.run(ask), "", "others_get_the_rest")
    second.run(ask)
    ok(int(second.run(ask)) > 100, "and_do_not_keep_polling_for_its_lease_expiry")
    first.run("ROLLBACK")
    first.run("BEGIN")
    first.run("SELECT FROM pgcursus.take('slow', 't')")
    equal(
        second.run("SELECT status FROM share_member_heartbeat('slow', 'w', 0, '{t}', NULL, '', '', false)"),
        "",
        "take_does_not_block_other_workers_from_joining",
    )
    second.run("UPDATE group_members SET last_heartbeat = now() - interval '1 h'")
    equal(
        second.run("SELECT done FROM expire_group_members(600000)"),
        "1",
        "take_does_not_block_the_expiry_of_other_workers",
    )
    first.run("COMMIT")
finish()
