#!/usr/bin/env python3
"""Which sessions terminate_stalled_sessions() terminates, and after how many calls."""


from sessions import Session, database, equal, finish, ok, wait_until_blocked


def tagged(session, incarnation, statement="SELECT", pid=None):
    return f"/* broker {incarnation} pid {pid or session.pid} */ {statement}"


def broker(incarnation, statement="SELECT", uri=None, pid=None):
    """A session whose last statement is a broker's, in an open transaction."""
    session = Session(uri)
    session.run("BEGIN")
    session.run(tagged(session, incarnation, statement, pid))
    await_event(observer, session, "ClientRead")  # a backend responds before it begins to wait
    return session


def await_event(observer, session, event):
    while observer.run(f"SELECT wait_event FROM pg_stat_activity WHERE pid = {session.pid}") != event:
        pass


def call(observer, *running):
    """The pids that one call reports; `running` are (session, incarnation) that start a statement before it."""
    for session, incarnation in running:
        session.run(tagged(session, incarnation))
    return observer.run("SELECT pid FROM terminate_stalled_sessions() WHERE error IS NULL").split()


with Session() as observer:
    observer.run("SET client_min_messages = error")  # terminating a session that has just ended gives a warning
    frozen = broker("a1", "SELECT pg_advisory_xact_lock(1)")
    waiter = Session()
    waiter.send(tagged(waiter, "a1", "SELECT pg_advisory_xact_lock(1)"))
    ok(wait_until_blocked(observer, waiter), "a_session_of_the_frozen_broker_waits_for_a_lock")
    await_event(observer, waiter, "advisory")  # it joins the lock's queue before it reports the wait
    idle = Session()
    idle.run(tagged(idle, "a1"))
    busy = Session()  # it does not wait for its client
    busy.send(tagged(busy, "a1", "SELECT pg_sleep(600)"))
    await_event(observer, busy, "PgSleep")
    copy = broker("a1", "SELECT pg_advisory_xact_lock(2)", pid=frozen.pid)
    elsewhere = broker("a1", "SELECT pg_advisory_xact_lock(3)", uri=database("postgres"))
    alive, reader, cut_off = Session(), broker("b2"), broker("b2", "SELECT pg_advisory_xact_lock(4)")

    calls = [call(observer, (alive, "b2")) for _ in range(5)]
    equal(calls[:3], [[]] * 3, "three_calls_terminate_nothing")
    equal(
        calls[3],
        [str(waiter.pid), str(frozen.pid)],
        "the_fourth_call_terminates_a_silent_brokers_sessions_waiters_first",
    )
    equal(
        set(calls[4]) - set(calls[3]), {str(cut_off.pid)}, "the_fifth_terminates_a_dead_connection_of_a_running_broker"
    )
    equal(
        [session.run("SELECT 1") for session in (idle, copy, elsewhere, alive, reader)],
        ["1"] * 5,
        "other_sessions_are_left_alone",
    )
    observer.run(f"SELECT pg_cancel_backend({busy.pid})")
    ok("canceling statement" in busy.response(), "and_so_is_one_that_does_not_wait_for_its_client")

with Session() as observer, Session() as alive, Session() as resumed:
    resumed.run(tagged(resumed, "d4"))
    for _ in range(5):
        call(observer, (alive, "d4"))
    # pg_stat_activity is a snapshot and pg_locks is not, so a call can see the old statement with the new lock.
    observer.run("BEGIN")
    observer.run("SELECT count(*) FROM pg_stat_activity")
    resumed.run("BEGIN")
    resumed.run(tagged(resumed, "d4", "SELECT pg_advisory_xact_lock(6)"))
    equal(call(observer), [], "a_long_idle_session_that_has_just_taken_a_lock_is_not_terminated")
    resumed.run("ROLLBACK")  # its backend may outlive psql

with Session() as observer:
    frozen = broker("c3", "SELECT pg_advisory_xact_lock(5)")
    observer.run("CREATE ROLE stalled_observer IN ROLE pgcursus_broker, pg_read_all_stats; SET ROLE stalled_observer")
    responses = [observer.run("SELECT pid, error IS NOT NULL FROM terminate_stalled_sessions()") for _ in range(4)]
    equal(responses[3], f"{frozen.pid}|t", "a_missing_privilege_is_reported")

finish()
