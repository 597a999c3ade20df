#!/usr/bin/env python3
"""Two sessions create the same group: the one that waits keeps the lock order, and continues with the other's group."""

from sessions import Session, create_topic, equal, finish, ok, psql, wait_until_blocked

psql(f"{create_topic('t')}; {create_topic('u')}")


def take(queue, topic):
    return f"""SELECT count(*) FROM pgcursus.take("group" => '{queue}', topic => '{topic}')"""


def commit(partition):
    return f"SELECT pgcursus.commit_offset('c', 't', {partition}, 0)"


def join(group, member):
    return f"SELECT max(generation) FROM join_group('{group}', '{member}', 't', 600000)"


with Session() as creator, Session() as late, Session() as other, Session() as observer:

    def lose_race(creation, statement, isolation="READ COMMITTED"):
        """Runs the statement in `late` while `creator` commits the group. The transaction of `late` stays open."""
        creator.run(f"BEGIN; {creation}")
        late.send(f"BEGIN ISOLATION LEVEL {isolation}; {statement}")
        assert wait_until_blocked(observer, late)
        creator.run("COMMIT")
        return late.response()

    equal(lose_race(take("q", "t"), take("q", "t")), "0", "a_late_worker_uses_the_new_queue")
    equal(other.run(f"SET lock_timeout = '1 s'; {take('q', 't')}"), "0", "a_late_worker_does_not_block_other_workers")
    other.send("RESET lock_timeout; SELECT name FROM lock_group('q')")
    ok(wait_until_blocked(observer, other), "a_change_waits_for_the_late_worker")
    equal(late.run(take("q", "u")), "0", "a_late_worker_can_change_the_row_without_a_deadlock")
    late.run("COMMIT")
    equal(other.response(), "q", "the_change_continues")

    equal(lose_race(commit(0), commit(1)), "", "a_late_commit_uses_the_new_group")
    equal(other.run(commit(2)), "", "a_late_commit_does_not_make_other_commits_fail")
    late.run("COMMIT")

    equal(lose_race(join("g", "a"), join("g", "b")), "2", "a_late_member_joins_the_new_group")
    late.run("COMMIT")

    response = lose_race(join("old", "a"), join("old", "b"), "REPEATABLE READ")
    ok("registered concurrently" in response, "an_older_snapshot_reports_the_conflict", response)
    late.run("ROLLBACK")

finish()
