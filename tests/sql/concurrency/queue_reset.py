#!/usr/bin/env python3
"""Retention does not remove the jobs that an uncommitted offset reset returns to a queue."""

from sessions import Session, append, equal, finish

RESETS = {
    "reset_offset": "SELECT pgcursus.reset_offset('{0}', '{0}', 0, 'earliest')",
    "alter_queue_offsets": "SELECT alter_queue_offsets('{0}', '{{{0}}}', '{{0}}', '{{0}}', false)",
}
RETAIN = "DO $$ BEGIN WHILE (retain_logs(168, -1, 1, 1)).more LOOP END LOOP; END $$"

with Session() as administrator, Session() as other:
    other.run("SET client_min_messages = error")
    for name, reset in RESETS.items():
        work = f"SELECT count(pgcursus.acknowledge(receipt)) FROM pgcursus.take('{name}', '{name}')"
        other.run(f"""SELECT pgcursus.create_topic('{name}', 1, '{{"retention.bytes": 0}}'); {append(name, "job")}""")
        assert other.run(work) == "1"
        administrator.run(f"BEGIN; {reset.format(name)}")
        assert other.run(RETAIN) == ""
        administrator.run("COMMIT")
        equal(other.run(work), "1", f"the_job_is_delivered_again_after_{name}")
finish()
