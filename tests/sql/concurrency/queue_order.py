#!/usr/bin/env python3
"""The next job of a key is delivered once its predecessor is settled, whichever transactions overlap."""

from sessions import Session, equal, finish

with Session() as worker, Session() as other, Session() as operator:
    worker.run("SELECT set_test_database(force => true), create_topic('t', 1)")
    worker.run("SELECT configure_queue('q', lease => '1 h', topic => 't', ordered => true)")

    def publish(name):
        job = operator.run(f"SELECT publish('t', '{name[0]}', '{name}'::text)")
        operator.run("SELECT relay_outbox()")
        return job

    def take():
        """Returns the name and the receipt of the only available job."""
        return other.run("SELECT text_of(payload) || ' ' || receipt FROM take('q', 't', 9)").split() or ["", ""]

    for key, level in zip("abc", ("READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE")):
        name = level.lower().replace(" ", "_")
        publish(f"{key}1")
        acknowledge = f"SELECT acknowledge('{take()[1]}')"
        worker.run(f"BEGIN ISOLATION LEVEL {level}; {acknowledge}; ROLLBACK")
        worker.run(f"BEGIN ISOLATION LEVEL {level}; SELECT 1")
        publish(f"{key}2")
        equal(take()[0], "", f"an_acknowledgement_that_is_rolled_back_unblocks_nothing_{name}")
        equal(worker.run(acknowledge), "1", f"a_newly_blocked_job_does_not_fail_the_acknowledgement_{name}")
        equal(take()[0], "", f"an_open_acknowledgement_unblocks_nothing_{name}")
        worker.run("COMMIT")
        equal(take()[0], f"{key}2", f"its_commit_unblocks_a_job_that_it_has_not_seen_{name}")

    for key, end, expected in ("d", "ROLLBACK", "d2"), ("e", "COMMIT", "e3"):
        _, second, _ = (publish(f"{key}{n}") for n in (1, 2, 3))
        receipt = take()[1]
        operator.run(f"BEGIN; SELECT cancel_job('q', 't', {second})")
        worker.run(f"SELECT acknowledge('{receipt}')")
        equal(take()[0] + take()[0], "", f"an_open_cancellation_blocks_its_key_before_{end.lower()}")
        operator.run(end)
        equal(take()[0], expected, f"the_key_continues_after_{end.lower()}")

    publish("f1"), publish("f2")
    worker.run(f"SELECT acknowledge('{take()[1]}')")
    worker.run("BEGIN; SELECT FROM take('q', 't'); ROLLBACK")
    equal(take()[0], "f2", "a_take_that_is_rolled_back_loses_no_unblocking")
finish()
