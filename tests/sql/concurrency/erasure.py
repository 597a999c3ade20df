#!/usr/bin/env python3
"""An administrative operation in an open transaction delays no extension of a lease, and an erasure fails no worker."""

import time

from sessions import TIMEOUT, Session, equal, finish, ok, psql

PAST = "UPDATE queue_deliveries SET leased_until = clock_timestamp() - interval '1 ms' WHERE leased_until IS NOT NULL"
OPERATIONS = {
    "erasure of another key": "erase('{0}', 'eve')",
    "erasure of the job's key": "erase('{0}', 'ann')",
    "truncation of another topic": "truncate_topic('{0}-other', NULL)",
    "deletion of another topic": "drop_topic('{0}-other')",
    "reset of another topic": "reset_offset('{0}', '{0}-other', NULL, 'latest')",
}


def running_job(worker, name, options=""):
    """Creates a queue of two topics, and returns the receipt of a job that has failed once."""
    worker.run(
        f"""SELECT create_topic('{name}', 1), create_topic('{name}-other', 1), configure_queue('{name}', topic => '{name}'{options}),
                   configure_queue('{name}', topic => '{name}-other'), publish_now('{name}', 'ann', 'x');
            SELECT retry(receipt, '0 s', 'failed') FROM take('{name}', '{name}')"""
    )
    return worker.run(f"SELECT receipt FROM take('{name}', '{name}', lease => '1 hour')")


def wait_until_waiting_twice(observer, session):
    """Returns once the session has waited for a lock, and has begun to wait again."""
    starts, deadline = set(), time.monotonic() + TIMEOUT
    while len(starts - {""}) < 2 and time.monotonic() < deadline:
        starts.add(observer.run(f"SELECT max(waitstart) FROM pg_locks WHERE pid = {session.pid}"))


with Session() as worker, Session() as admin, Session() as other:
    worker.run("SET lock_timeout = '1 ms'")
    for number, (name, operation) in enumerate(OPERATIONS.items()):
        queue = f"q{number}"
        receipt = running_job(worker, queue, ", max_running => 5" if number % 2 else "")
        admin.run(f"BEGIN; SELECT {operation.format(queue)}")
        equal(worker.run(f"SELECT extend('2 hours', '{receipt}')"), "1", f"an extension does not wait for the {name}")
        ok("no longer held" in worker.run(f"SELECT extend('2 hours', '{receipt}0')"), "that of another worker fails")
        admin.run("COMMIT")
        other.run(f"{PAST}; UPDATE queue_positions SET (next_expiry, tighten_at) = ('-infinity', '-infinity')")
        equal(other.run(f"SELECT count(*) FROM take('{queue}', '{queue}')"), "0", "the job is not delivered again")
        equal(
            other.run(f"SELECT state, until > now() + '1.5 hours' FROM jobs WHERE topic = '{queue}'"),
            "running|t",
            "it runs until the new time",
        )
        equal(worker.run(f"SELECT acknowledge('{receipt}')"), "1", "its worker can settle it")

    receipt = running_job(worker, "reset")
    admin.run("BEGIN; SELECT reset_offset('reset', 'reset', NULL, 'earliest', force => true)")
    equal(
        worker.run(f"SELECT extend('2 hours', '{receipt}')"),
        "1",
        "an extension does not wait for a reset of its own job",
    )
    admin.run("COMMIT")
    equal(other.run("SELECT count(*) FROM take('reset', 'reset')"), "1", "and does not outlast it")
    other.run("UPDATE deferred_extensions SET leased_until = now() - interval '1 s'; SELECT expire_job_states()")
    equal(other.run("SELECT count(*) FROM deferred_extensions"), "0", "housekeeping removes expired extensions")

    # The worker has the partition and wants the queue. The erasure takes them in the other order.
    psql("SELECT pgcursus.create_topic('accounts', 1, '{\"event_sourcing\": true}')")
    worker.run(
        "RESET lock_timeout; SELECT append_stream('accounts', k, 1, 'Opened', 'x') FROM unnest('{bob,ann}'::text[]) k"
    )
    receipt = worker.run("SELECT receipt FROM take('accounts', 'accounts', lease => '1 hour')")
    worker.run("BEGIN; SELECT append_stream('accounts', 'bob', 2, 'Checked', 'x')")
    admin.run("SET deadlock_timeout = '50 ms'; SET lock_timeout = '1 h'")
    admin.send("SELECT records FROM erase('accounts', 'ann'); SHOW lock_timeout")
    wait_until_waiting_twice(other, admin)
    worker.run(f"SET LOCAL deadlock_timeout = '{TIMEOUT} s'")
    equal(
        worker.run(f"SELECT acknowledge('{receipt}'); COMMIT"),
        "1",
        "a worker that has appended can acknowledge beside an erasure",
    )
    equal(admin.response(), "1\n1h", "which then succeeds, and keeps the session's lock_timeout")

    worker.run("BEGIN; SELECT append_stream('accounts', 'bob', 3, 'Checked', 'x')")
    admin.send("SELECT erase('accounts', 'bob')")
    wait_until_waiting_twice(other, admin)
    other.run("SELECT advance_clock('1 hour')")
    ok("lock timeout" in admin.response(), "an erasure obeys lock_timeout")
    worker.run("COMMIT")
finish()
