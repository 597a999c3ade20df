#!/usr/bin/env python3
"""max_running counts the leases of open transactions, and holds when workers race for a slot."""

from sessions import Session, equal, finish, ok, wait_until_blocked

PARTITIONS = 8


def create(name, limit, topics=1):
    """The queue has the topics NAME0, NAME1 and so on, with jobs in every partition."""
    for topic in (f"{name}{number}" for number in range(topics)):
        admin.run(
            f"""SELECT create_topic('{topic}', {PARTITIONS});
                SELECT count(publish_now('{topic}', 'k' || n, 'v'::text)) FROM generate_series(1, 200) n;
                SELECT configure_queue('{name}', topic => '{topic}', max_running => {limit})"""
        )


def taking(name, count=1, lease="1 h", topic=0):
    return f"SELECT receipt FROM take('{name}', '{name}{topic}', {count}, '{lease}')"


def take(session, *arguments, **options):
    output = session.run(taking(*arguments, **options))
    assert "ERROR" not in output, output
    return output.split()


def open_takes():
    create("open", 3)
    with Session() as third:
        for session in first, second, third:
            session.run("BEGIN")
        equal([len(take(each, "open")) for each in (first, second, third)], [1, 1, 1], "open_transactions_run_at_once")
        equal(take(admin, "open"), [], "their_invisible_leases_count")
        first.run("COMMIT")
        equal(take(admin, "open"), [], "a_commit_keeps_the_slot")
        second.run("ROLLBACK")
        equal(len(take(admin, "open", 9)), 1, "a_rollback_frees_it")
        admin.run(f"SELECT pg_terminate_backend({third.pid}, 100000)")
        equal(len(take(admin, "open", 9)), 1, "so_does_the_end_of_the_session")

    create("saved", 4)
    first.run("BEGIN")
    take(first, "saved")
    first.run("SAVEPOINT s")
    take(first, "saved", 2)
    equal(len(take(admin, "saved", 9)), 1, "the_takes_of_one_transaction_add_up")
    first.run("ROLLBACK TO s")
    equal(len(take(admin, "saved", 9)), 2, "a_rollback_to_a_savepoint_frees_its_slots")
    first.run("COMMIT")

    create("short", 3)
    admin.run("SELECT create_topic('short1', 1), publish_now('short1', 'k'::text, 'v'::text)")
    admin.run("SELECT configure_queue('short', topic => 'short1')")
    first.run("BEGIN")
    take(first, "short", 100, topic=1)
    equal(len(take(admin, "short", 9)), 2, "a_short_batch_claims_only_its_jobs")
    first.run("COMMIT")


def open_outcomes():
    create("done", 1)
    [receipt] = take(admin, "done")
    first.run(f"BEGIN; SELECT acknowledge('{receipt}')")
    equal(take(admin, "done"), [], "an_uncommitted_acknowledgement_keeps_the_slot")
    equal(len(take(first, "done")), 1, "except_for_its_own_transaction")
    first.run("ROLLBACK")
    equal(take(admin, "done"), [], "its_rollback_restores_the_lease")
    first.run(f"BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT acknowledge('{receipt}'); COMMIT")
    output = first.run(f"BEGIN ISOLATION LEVEL REPEATABLE READ; {taking('done')}; ROLLBACK")
    ok("READ COMMITTED" in output, "an_old_snapshot_cannot_take", output)
    equal(len(take(admin, "done")), 1, "but_it_can_free_a_slot")

    create("late", 1, topics=2)
    [receipt] = take(admin, "late", lease="1 ms")
    first.run(f"SELECT advance_clock('2 ms'); BEGIN; SELECT extend('1 h', '{receipt}')")
    equal(take(admin, "late") + take(admin, "late", topic=1), [], "an_expired_lease_that_is_being_extended_counts")
    first.run("COMMIT")
    equal(take(admin, "late"), [], "and_keeps_its_slot")

    create("dead", 2, topics=2)
    take(admin, "dead", 2, lease="1 ms")
    first.run("SELECT advance_clock('2 ms'); BEGIN")
    take(first, "dead", topic=1)
    equal(len(take(admin, "dead", 9, topic=1)), 1, "an_open_transaction_takes_over_only_the_expired_slot_that_it_needs")
    first.run("COMMIT")


def race():
    """A trigger stops the first worker after it has counted, and before it has made its claim."""
    create("race", 2, topics=2)
    admin.run(
        """CREATE FUNCTION public.stop() RETURNS trigger LANGUAGE plpgsql
               AS 'BEGIN PERFORM pg_advisory_xact_lock_shared(1); RETURN NEW; END';
           CREATE TRIGGER stop BEFORE INSERT ON queue_deliveries FOR EACH ROW
             WHEN (current_setting('application_name') = 'slow') EXECUTE FUNCTION public.stop();
           SELECT pg_advisory_lock(1)"""
    )
    first.run("SET application_name = slow")
    first.send(taking("race", 2))
    wait_until_blocked(admin, first)
    second.run("BEGIN")
    equal(len(take(second, "race", topic=1)), 1, "a_worker_overtakes_another")
    admin.run("SELECT pg_advisory_unlock(1)")
    equal(len(first.response().split()), 1, "which_starts_again_and_gets_the_remaining_slot")
    second.run("COMMIT")
    equal(
        admin.run("""SELECT sum(taken), sum(waiting) FROM queues WHERE "group" = 'race'"""), "2|398", "no_job_is_lost"
    )


with Session() as admin, Session() as first, Session() as second:
    open_takes()
    open_outcomes()
    race()
    equal(admin.run("SELECT * FROM queue_violations()"), "", "the_bounds_hold")
finish()
