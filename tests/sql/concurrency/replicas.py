#!/usr/bin/env python3
"""acks=all with a real synchronous standby: the replica count changes as the standby connects and disconnects."""

import pathlib
import tempfile
import time

import disposable
from deployment import Standby
from sessions import TIMEOUT, Session, create_topic, equal, finish

APPEND = (
    "SELECT status, CASE WHEN status <> 'appended' THEN current_value END,"
    " CASE WHEN status <> 'appended' THEN expected_value END"
    " FROM pgcursus_internal.append((SELECT log_id FROM"
    " pgcursus_internal.topic_definition('{topic}')), NULL, 0, 1, 1, false, true, {minimum}, false, NULL, NULL, NULL, NULL,"
    " '{{a}}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL)"
)


def append(topic, minimum=1):
    return session.run(APPEND.format(topic=topic, minimum=minimum))


def poll(query, expected):
    """Polls until the result is the expected one, and returns the last result."""
    deadline = time.monotonic() + TIMEOUT
    while (response := query()) != expected and time.monotonic() < deadline:
        time.sleep(0.02)
    return response


def set_standby_names(names):
    """Sets synchronous_standby_names. The standby's state changes later."""
    session.run(f"ALTER SYSTEM SET synchronous_standby_names = '{names}'")
    session.run("SELECT pg_reload_conf()")
    assert poll(lambda: session.run("SHOW synchronous_standby_names"), names) == names


def held_back(names, expected):
    """Returns the status of an acks=all append after the append batch has checked the standbys."""
    set_standby_names(names)
    group = (
        "BEGIN; SET LOCAL synchronous_commit = local; SELECT pgcursus_internal.check_standbys(); "
        + APPEND
        + "; ROLLBACK"
    )
    return poll(lambda: session.run(group.format(topic="t", minimum=1)).strip(), expected)


def compacted(names):
    """The records that a pass of compaction removes."""
    set_standby_names(names)
    removed, more = 0, "t"
    while more == "t":
        step = session.run(
            "BEGIN; SET LOCAL synchronous_commit = local;"
            " SELECT records, more FROM pgcursus_internal.compact_logs(0.1, 5, 604800000); COMMIT"
        )
        removed, more = removed + int(step.split("|")[0]), step.split("|")[1]
    return removed


def becomes(expected, name):
    return equal(poll(lambda: append("t", 2), expected), expected, name)


folder = pathlib.Path(tempfile.mkdtemp(prefix="pgcursus-replicas-"))
folder.chmod(0o755)
try:
    primary = disposable.Cluster(folder / "primary", jit="off")
    session = Session(primary.create_database())
    session.run(create_topic("t"))
    session.run(create_topic("single", "_replication_factor => 1"))
    session.run(create_topic("keyed", "_cleanup_policy => 'compact'"))
    for payload in ("old", "new", "end"):
        session.run(f"SELECT pgcursus.publish_now('keyed', 'k', '{payload}', 0)")
    equal(append("t", 2), "too_few_replicas|1|2", "without_a_standby_the_primary_is_alone")

    standby = Standby(folder / "standby", primary)
    streaming = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'"
    equal(poll(lambda: session.run(streaming), "1"), "1", "a_standby_streams")
    equal(append("t", 2), "too_few_replicas|1|2", "an_asynchronous_standby_does_not_count")

    set_standby_names("FIRST 1 (standby)")
    becomes("appended||", "a_synchronous_standby_counts")
    set_standby_names("ANY 1 (standby)")
    becomes("appended||", "a_quorum_standby_counts")
    equal(append("t", 3), "too_few_replicas|2|3", "it_is_two_replicas_then")
    equal(append("single", 2), "appended||", "the_replication_factor_does_not_count")

    names = ["standby", "first 1 (standby)", "ANY 1 (standby, other)", "1 (other, standby)"]
    equal(
        [held_back(name, "appended||") for name in names],
        ["appended||"] * 4,
        "nothing_is_held_back_while_enough_standbys_stream",
    )
    too_many = ["2 (standby, other)", "ANY 2(standby, other)", "other"]
    equal(
        [held_back(name, "standby_missing||") for name in too_many],
        ["standby_missing||"] * 3,
        "acks_all_is_held_back_while_too_few_standbys_stream",
    )
    set_standby_names("standby")

    standby.stop()
    becomes("too_few_replicas|1|2", "a_standby_that_is_gone_does_not_count")
    equal(
        [held_back(name, "standby_missing||") for name in names],
        ["standby_missing||"] * 4,
        "acks_all_is_held_back_while_the_standby_is_gone",
    )
    equal(compacted("standby"), 0, "nothing_is_compacted_while_a_standby_is_missing")
    equal(held_back("", "appended||"), "appended||", "nothing_is_held_back_without_synchronous_standbys")
    equal(compacted(""), 1, "compaction_runs_without_synchronous_standbys")
finally:
    disposable.remove_directory(folder)
finish()
