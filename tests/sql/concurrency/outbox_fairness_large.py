#!/usr/bin/env python3
"""A backlog of a million records does not delay another topic."""

# pytest: slow

from fairness import Backlog, check_backlogs
from sessions import finish

check_backlogs(
    [
        Backlog("million", 1_000_000),
        # More than the 100,000 records that a step examines.
        Backlog("transactions", 120_000, transactions=400),
        Backlog("topics", 120_000, topics=100, partitions=4, record_bytes=2000),
        Backlog("partitions", 20_000, partitions=500),
        Backlog("restart", 120_000, topics=100, restarts=True),
    ]
)
finish()
