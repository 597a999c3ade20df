#!/usr/bin/env python3
"""Workers beside the open transaction of a cancellation, or of another take()."""

from sessions import Session, equal, finish, ok, wait_until_blocked

with Session() as worker, Session() as request, Session() as observer:
    worker.run("SELECT set_test_database(force => true)")

    def fill(name, count, settings=""):
        worker.run(f"SELECT create_topic('{name}', 1), configure_queue('{name}', topic => '{name}' {settings})")
        ids = worker.run(f"SELECT publish('{name}', NULL, n) FROM generate_series(1, {count}) n").split()
        worker.run("SELECT relay_outbox()")
        return ids

    def take(name, count=1000, lease="1 h"):
        return f"SELECT count(*) FROM take('{name}', '{name}', {count}, '{lease}')"

    for name, settings, end, rest in ("plain", "", "COMMIT", 35), ("ordered", ", ordered => true", "ROLLBACK", 36):
        ids = fill(name, 100, settings)
        request.run(f"BEGIN; SELECT cancel_job('{name}', '{name}', {ids[70]})")
        equal(worker.run(take(name, 1)), "1", f"jobs_before_an_open_cancellation_are_delivered_{name}")
        equal(worker.run(take(name)), "63", f"workers_stop_shortly_before_it_{name}")
        waits = f"""SELECT wait_ms FROM topic_definition('{name}') t,
                      queue_worker_acquire('{name}', 'abc', ARRAY[t.log_id], '{{0}}', 9, 999, false, 5000, 0)"""
        ok(int(worker.run(waits)) <= 101, f"they_poll_instead_of_waiting_for_its_lock_{name}")
        worker.run("UPDATE queue_deliveries SET leased_until = now() WHERE first_offset = 0")
        worker.run("UPDATE queue_positions SET next_expiry = now()")
        equal(worker.run(take(name)), "1", f"redeliveries_continue_{name}")
        request.run(end)
        equal(worker.run(take(name)), str(rest), f"the_rest_follows_after_{end.lower()}")

    ids = fill("passed", 100)
    observer.run(f"BEGIN; SELECT cancel_job('passed', 'passed', {ids[99]})")
    equal(worker.run("BEGIN; " + take("passed")), "96", "a_worker_takes_jobs_beside_one_cancellation")
    request.send(f"SELECT cancel_job('passed', 'passed', {ids[50]})")
    with Session() as fourth:
        ok(wait_until_blocked(fourth, request), "another_cancellation_waits_for_that_worker")
    worker.run("COMMIT")
    equal(request.response(), "f", "and_finds_the_job_running")
    observer.run("COMMIT")

    # A worker checks the leases while those from a window are not committed. The queue's own lease is long.
    fill("window", 41, ", lease => '1 day'")
    worker.run(take("window", 1, "1 min"))
    worker.run("UPDATE queue_positions SET window_until = 'infinity' WHERE window_until IS NOT NULL")
    equal(worker.run("BEGIN; " + take("window", 40, "1 min")), "40", "a_worker_takes_the_rest_of_a_window")
    observer.run("DELETE FROM queue_deliveries WHERE NOT is_prefetched; UPDATE queue_positions SET next_expiry = now()")
    observer.run(take("window", 1))
    worker.run("COMMIT")
    is_in_time = """SELECT next_expiry < now() + '1 min'
                      FROM queue_positions JOIN group_definitions USING (group_id) WHERE name = 'window'"""
    equal(observer.run(is_in_time), "t", "the_next_check_is_not_later_than_their_leases")
finish()
