#!/usr/bin/env python3
"""The bounds in a queue's position hide no job, however far they move while another transaction is open."""

# pytest: gate

from sessions import Session, equal, finish, ok

LONG = "1 h"


class Queue:
    """A queue with one partition. A job is named by its payload, and its key is the name's first letter."""

    def __init__(self, name, settings=""):
        self.name = name
        self.position = f"log_id = (SELECT log_id FROM topic_definition('{name}'))"
        worker.run(f"SELECT create_topic('{name}', 1), configure_queue('{name}', topic => '{name}' {settings})")

    def publish(self, names):
        """Returns the IDs."""
        ids = worker.run(f"SELECT publish('{self.name}', left(n, 1), n) FROM string_to_table('{names}', ' ') n")
        worker.run("SELECT relay_outbox()")
        return ids.split()

    def take(self, count=100, lease=LONG, session=None):
        """Returns the receipts by name."""
        rows = (session or worker).run(
            f"SELECT text_of(payload), receipt FROM take('{self.name}', '{self.name}', {count}, '{lease}')"
        )
        return dict(row.split("|") for row in rows.splitlines())

    def start(self, name, lease=LONG):
        """Publishes and takes a job, and returns its receipt."""
        self.publish(name)
        return self.take(1, lease)[name]

    def work(self):
        """Runs enough other jobs, with retries, to move every bound."""
        for _ in range(2):
            self.publish(" ".join(["x", "y"] * 20))
            worker.run(
                f"""DO $$ BEGIN LOOP
                      PERFORM CASE WHEN delivery = 1 AND "offset" % 10 = 0 THEN retry(receipt, '0') ELSE acknowledge(receipt) END
                         FROM take('{self.name}', '{self.name}', 5, '{LONG}');
                      EXIT WHEN NOT FOUND;
                      COMMIT;
                    END LOOP; END $$"""
            )

    def check_leases(self):
        """Saves the wait for the next check."""
        worker.run(f"UPDATE queue_positions SET next_expiry = least(next_expiry, now()) WHERE {self.position}")

    def counts(self):
        return worker.run(f"""SELECT waiting, taken, delayed FROM queues WHERE "group" = '{self.name}'""")

    def call(self, function, job_id):
        return f"SELECT {function}('{self.name}', '{self.name}', {job_id})"


def late_commits(kind, settings):
    for name, call in [
        ("release", "release('{}')"),
        ("retry", "retry('{}', '1 ms')"),
        ("postpone", "postpone('{}', '1 ms')"),
    ]:
        queue = Queue(f"{name}_{kind}", settings)
        late.run("BEGIN; SELECT " + call.format(queue.start("a")))
        queue.work()
        late.run("COMMIT; SELECT advance_clock('2 ms')")
        equal(queue.counts(), "1|0|0", f"a_late_{name}_is_counted_{kind}")
        equal(list(queue.take()), ["a"], f"and_delivered_{name}_{kind}")

    queue = Queue(f"rollback_{kind}", settings)
    late.run(f"BEGIN; SELECT acknowledge('{queue.start('a', '1 ms')}'), advance_clock('2 ms')")
    queue.work()
    late.run("ROLLBACK")
    queue.check_leases()
    equal(list(queue.take()), ["a"], f"a_lease_expires_after_its_acknowledgement_is_rolled_back_{kind}")

    queue = Queue(f"cancel_{kind}", settings)
    [job_id] = queue.publish("a")
    worker.run(f"SELECT retry('{queue.take()['a']}', '1 ms')")
    late.run("BEGIN; " + queue.call("cancel_job", job_id) + ", advance_clock('2 ms')")
    queue.work()
    late.run("ROLLBACK")
    equal(list(queue.take()), ["a"], f"a_retry_runs_after_its_cancellation_is_rolled_back_{kind}")


def long_waits(kind, settings):
    queue = Queue(f"long_{kind}", settings)
    running = queue.start("a")
    [job_id] = queue.publish("b")
    worker.run(f"SELECT retry('{queue.take()['b']}', '{LONG}')")
    queue.work()
    equal(queue.counts(), "0|1|1", f"a_long_lease_and_backoff_are_counted_{kind}")
    late.run("BEGIN; " + queue.call("run_job_now", job_id))
    queue.work()
    late.run(f"SELECT release('{running}'); COMMIT")
    equal(list(queue.take()), ["a", "b"], f"and_can_be_ended_{kind}")

    queue.work()
    worker.run(f"SELECT reset_offset('{queue.name}', '{queue.name}', 0, 'earliest', force => true)")
    equal(list(queue.take(2)), ["a", "b"], f"a_reset_returns_the_first_jobs_{kind}")


def restores():
    """The position comes from a cluster whose transaction IDs were higher."""
    queue = Queue("restored")
    receipt = queue.start("a")
    horizon = "ROW('2001-01-01', '99999999999', '{}')::commit_horizon"
    worker.run(f"UPDATE queue_positions SET changes_horizon = {horizon} WHERE {queue.position}")
    worker.run(f"SELECT release('{receipt}')")
    equal(queue.counts(), "1|0|0", "a_restored_horizon_hides_no_job_from_the_view")
    equal(list(queue.take()), ["a"], "nor_from_workers")


def late_window_lease():
    """Beside many leases, most checks read only the index of leases, and cannot see this one."""
    queue = Queue("window")
    queue.publish(" ".join(["x"] * 400))
    worker.run(f"SELECT count(*) FROM take('window', 'window', 400, '{LONG}', concurrent => true)")
    queue.publish(" ".join(["y", "a"] + ["y"] * 40))
    queue.take(1, "1 min")
    worker.run(f"UPDATE queue_positions SET window_until = 'infinity' WHERE {queue.position}")
    late.run("BEGIN")
    receipt = queue.take(1, "2 min", late)["a"]
    late.run(f"UPDATE queue_deliveries SET leased_until = now() WHERE holder = '{receipt.rpartition('-')[2]}'")
    queue.check_leases()
    queue.work()
    late.run("COMMIT")
    is_due = f"SELECT next_expiry <= clock_timestamp() + interval '1 s' FROM queue_positions WHERE {queue.position}"
    equal(worker.run(is_due), "t", "checks_continue_while_a_lease_may_have_been_missed")
    worker.run(f"UPDATE queue_positions SET tighten_at = now() WHERE {queue.position}")
    queue.check_leases()
    equal(list(queue.take()), ["a"], "until_one_has_found_it")


def stuck_keys():
    queue = Queue("stuck", ", ordered => true")
    receipt = queue.start("a1")
    ids = []
    for name in "a2", "a3", "a4":
        ids += queue.publish(name)
        queue.work()
    has_moved = f"SELECT keyed_from > 100 FROM queue_positions WHERE {queue.position}"
    equal(worker.run(has_moved), "t", "a_stuck_key_does_not_hold_back_the_bound_of_the_others")
    equal(queue.counts(), "3|1|0", "its_jobs_are_counted")
    worker.run(f"SELECT acknowledge('{receipt}')")
    equal(queue.counts(), "3|0|0", "also_while_none_is_the_first")
    equal(list(queue.take()), ["a2"], "and_keep_their_order")

    late.run("BEGIN; " + queue.call("cancel_job", ids[2]))
    worker.run("SELECT configure_queue('stuck', ordered => false)")
    equal(list(queue.take()), ["a3"], "a_queue_that_is_no_longer_ordered_delivers_blocked_jobs")
    late.run("ROLLBACK")
    equal(list(queue.take()), ["a4"], "even_those_that_were_locked_then")


def redrives(kind, settings):
    queue = Queue(f"redrive_{kind}", settings)
    worker.run(f"SELECT reject('{queue.start('a1')}')")
    worker.run(f"SELECT reject('{queue.start('a2')}')")
    queue.work()
    worker.run(f"SELECT redrive('{queue.name}', '{queue.name}')")
    receipt = queue.take(1)["a1"]
    bounds = f"SELECT least(rows_from, keyed_from) > 40 FROM queue_positions WHERE {queue.position}"
    equal(worker.run(bounds), "t", f"a_redrive_does_not_lower_the_bounds_of_other_jobs_{kind}")
    equal(queue.counts(), "1|1|0", f"its_jobs_are_counted_{kind}")
    start = f"SELECT queue_start(group_id, log_id, 0) FROM queue_positions WHERE {queue.position}"
    equal(worker.run(start), "0", f"and_unacknowledged_{kind}")
    if kind == "ordered":
        wait = f"""SELECT w.next_at < now() + interval '1 s'
                     FROM queue_positions q, queue_policy('{queue.name}') p,
                          queue_work(q.group_id, ARRAY[q.log_id], '{{0}}', p, now()) w
                    WHERE q.{queue.position}"""
        equal(worker.run(wait), "t", "a_share_consumer_polls_for_a_blocked_redriven_job")
    worker.run(f"SELECT acknowledge('{receipt}')")
    equal(list(queue.take()), ["a2"], f"and_delivered_{kind}")
    worker.run(f"SELECT reset_offset('{queue.name}', '{queue.name}', 0, 'latest', force => true)")
    equal(worker.run(f"SELECT count(*) FROM queue_deliveries WHERE {queue.position}"), "0", f"or_reset_{kind}")


def rollback_beside_many_leases():
    queue = Queue("many")
    queue.publish(" ".join(["x"] * 3000))
    worker.run(f"SELECT count(*) FROM take('many', 'many', 3000, '{LONG}', concurrent => true)")
    queue.take()
    late.run(f"BEGIN; SELECT acknowledge('{queue.start('a', '1 ms')}'), advance_clock('2 ms')")
    worker.run(f"UPDATE queue_positions SET tighten_at = now() + interval '50 s' WHERE {queue.position}")
    equal(queue.take(), {}, "an_expired_lease_waits_for_its_acknowledgement")
    late.run("ROLLBACK; SELECT advance_clock('1001 ms')")
    equal(list(queue.take()), ["a"], "and_returns_a_second_after_the_rollback_beside_many_leases")


def fairness():
    worker.run("SELECT create_topic('fair', 2)")
    worker.run("SELECT publish('fair', payload => 'x'::text, partition => n % 2) FROM generate_series(1, 4000) n")
    worker.run("SELECT relay_outbox()")
    # So many jobs per call need no window.
    take = f"SELECT partition FROM (SELECT * FROM take('fair', 'fair', 65) LIMIT 1) j, retry(receipt, '{LONG}')"
    equal({worker.run(take) for _ in range(30)}, {"0", "1"}, "retries_do_not_keep_a_worker_in_one_partition")


def races():
    queue = Queue("race")
    queue.publish("a")
    late.run("BEGIN")
    queue.take(session=late)
    with Session() as loser:
        loser.run("SET track_functions = 'pl'; BEGIN")
        equal(queue.take(session=loser), {}, "a_worker_loses_the_race_for_the_only_job")
        calls = loser.run("SELECT funcname FROM pg_stat_xact_user_functions WHERE calls > 0").split()
        ok("take_as" in calls and "await_queue_lock" not in calls, "and_does_not_wait_for_the_winner", calls)
    late.run("COMMIT")


with Session() as worker, Session() as late, Session() as holder:
    worker.run("SELECT set_test_database(force => true)")
    holder.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM topic_definitions")
    for variant in ("plain", ""), ("ordered", ", ordered => true"):
        late_commits(*variant)
        long_waits(*variant)
        redrives(*variant)
    restores()
    late_window_lease()
    rollback_beside_many_leases()
    stuck_keys()
    fairness()
    races()
finish()
