#!/usr/bin/env python3
"""A backlog of a few steps does not delay another topic, and backlogs take turns."""

from fairness import DELIVER, EMPTY, RELAY, Backlog, check_backlogs, insert
from sessions import Session, equal, finish

check_backlogs(
    [
        Backlog("plain", 13_000),
        Backlog("large_records", 100, record_bytes=300_000),
        Backlog("large_records_of_many_topics", 200, topics=30, record_bytes=300_000),
    ]
)

with Session() as session:
    session.run("SELECT create_topic('first.1', 1), create_topic('second.1', 1)")
    for is_delayed, step in (False, RELAY), (True, f"{DELIVER}; {RELAY}"):
        session.run("SELECT truncate_topic('first.1', NULL), truncate_topic('second.1', NULL)")
        for name in "first", "second":
            session.run(insert(Backlog(name, 5000), 1, 5000, is_delayed))
        session.run(";".join([step] * 3))
        progress = "SELECT count(*) > 1000 FROM records WHERE topic IN ('first.1', 'second.1') GROUP BY topic"
        equal(session.run(progress), "t\nt", f"two_backlogs_take_turns: delayed {is_delayed}")
        session.run(EMPTY)
finish()
