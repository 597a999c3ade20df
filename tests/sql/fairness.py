"""Checks that a backlog of any shape does not delay the record of another topic, in the relay and in delayed delivery."""

import dataclasses

from sessions import Session, equal, ok

MAX_STEPS = 3
RELAY = "SELECT count(*) FROM relay_outbox_records()"
DELIVER = "SELECT record_count FROM deliver_due_records()"
RESTART = """UPDATE outbox_progress SET server_started_at = 'epoch';
             UPDATE delivery_progress SET horizon.server_started_at = 'epoch'"""
EMPTY = "TRUNCATE outbox_records, delayed_records, delayed_count_changes, delayed_counts; CALL drain_outbox()"


@dataclasses.dataclass
class Backlog:
    name: str
    records: int
    topics: int = 1
    partitions: int = 1
    record_bytes: int = 10
    transactions: int = 1
    restarts: bool = False


def insert(backlog, first, last, is_delayed):
    """Inserts those records of the backlog. It writes the table directly, which is much faster than publish()."""
    table, column, value = (
        ("delayed_records", "deliver_at", "now()") if is_delayed else ("outbox_records", "is_held", "false")
    )
    return f"""
        INSERT INTO {table} (xid, log_id, partition, byte_count, payload, topic, {column})
        SELECT pg_current_xact_id(), logs[1 + n % {backlog.topics}], n / {backlog.topics} % {backlog.partitions},
               {backlog.record_bytes}, 'bulk', 'bulk', {value}
          FROM generate_series({first}, {last}) n,
               (SELECT array_agg(log_id) FROM topic_definitions WHERE name LIKE '{backlog.name}.%') AS t (logs)"""


def urgent(is_delayed):
    """Publishes a record that is larger than most in a backlog."""
    due = "now() + interval '1 ms'" if is_delayed else "NULL"
    return f"SELECT count(publish('urgent', payload => repeat('u', 3000), deliver_at => {due}))"


def check_overtakes(session, is_delayed, name):
    session.run("SELECT advance_clock('2 ms')")
    count = "SELECT count(*) FROM records WHERE topic = 'urgent'"
    before = int(session.run(count))
    for _ in range(MAX_STEPS):
        session.run(f"{DELIVER}; {RELAY}" if is_delayed else RELAY)
    equal(int(session.run(count)), before + 1, name)


def check_backlog(session, backlog, is_delayed):
    name = f"{'due' if is_delayed else 'published'}, {backlog.name}"
    middle = backlog.records // 2
    if backlog.transactions == 1:
        halves = insert(backlog, 1, middle, is_delayed), insert(backlog, middle + 1, backlog.records, is_delayed)
        statements = ["BEGIN", halves[0], urgent(is_delayed), halves[1], "COMMIT"]
    else:
        size = backlog.records // backlog.transactions
        statements = [insert(backlog, n + 1, n + size, is_delayed) for n in range(0, backlog.records, size)]
        statements.append(urgent(is_delayed))
    if backlog.restarts:
        statements.append(RESTART)
    said = session.run(";".join(statements))
    assert said == "1", said
    check_overtakes(session, is_delayed, f"a_record_within_a_backlog_does_not_wait: {name}")
    session.run(urgent(is_delayed))
    check_overtakes(session, is_delayed, f"nor_does_a_later_one: {name}")
    waiting = session.run(f"SELECT EXISTS (SELECT FROM {'delayed_records' if is_delayed else 'outbox_records'})")
    ok(waiting == "t", f"the_backlog_was_large_enough: {name}")
    lost = "SELECT count(*) FROM relay_violations() WHERE invariant NOT LIKE 'the count of%'"  # insert() does not count
    equal(session.run(lost), "0", f"no_record_is_lost: {name}")
    session.run(EMPTY)


def check_backlogs(backlogs):
    with Session() as session:
        session.run("SELECT create_topic('urgent', 1); CALL drain_outbox()")
        for backlog in backlogs:
            session.run(
                f"SELECT create_topic('{backlog.name}.' || n, {backlog.partitions}) FROM generate_series(1, {backlog.topics}) n"
            )
            for is_delayed in False, True:
                check_backlog(session, backlog, is_delayed)
