#!/usr/bin/env python3
"""A broker's append waits for another broker, but not for an SQL client, and all its waits have one bound."""

from sessions import Session, create_topic, equal, finish, long_timeouts, ok, psql, wait_until_blocked

PARTITIONS = 40
AS_BROKER = "SET pgcursus.busy_partition = 'none'; SET pgcursus.log_epoch = 0; SET lock_timeout = '100s'"
# These functions hide PostgreSQL's. They restart the tests' clock, and count the waits.
COUNT_WAITS = """
CREATE FUNCTION pgcursus_internal.now() RETURNS timestamptz RETURN real_now();
CREATE FUNCTION pgcursus_internal.clock_timestamp() RETURNS timestamptz RETURN real_clock_timestamp();
CREATE TEMPORARY SEQUENCE waits; GRANT USAGE ON waits TO PUBLIC;
CREATE FUNCTION pgcursus_internal.pg_advisory_xact_lock(bigint) RETURNS void LANGUAGE sql AS $$
  SELECT pg_catalog.pg_advisory_xact_lock($1) FROM nextval('pg_temp.waits') $$"""


def add(topic, first=0, last=None):
    return f"""SELECT a.status, a.base_offset
                 FROM topic_definition('{topic}') t, generate_series({first}, {last or first}) p,
                      append(t.log_id, NULL, p, 1, 1, _payloads => '{{v}}') a"""


for name in ("shared", "other"):
    psql(create_topic(name, f"_partitions => {PARTITIONS}"))

with long_timeouts("lock_or_skip_partition"), Session() as first, Session() as second, Session() as client:
    first.run(AS_BROKER)
    second.run(AS_BROKER)
    client.run("BEGIN; SELECT publish_now('other', payload => 'held', partition => 0)")
    first.run(f"BEGIN; {add('shared')}")
    second.run("BEGIN")
    second.send(add("shared"))
    ok(wait_until_blocked(first, second), "a_broker_waits_for_another_broker")
    first.run("COMMIT")
    equal(second.response(), "appended|1", "it_appends_after_the_other_broker_has_committed")
    equal(second.run("SHOW lock_timeout"), "100s", "its_own_lock_timeout_returns")
    equal(second.run(add("other")), "partition_locked|", "a_broker_does_not_wait_for_an_sql_client")
    second.run("COMMIT")
    equal(
        second.run("SELECT count(*) FROM pg_locks WHERE pid = pg_backend_pid() AND locktype = 'advisory'"),
        "0",
        "no_lock_remains",
    )

with Session() as holder, Session() as broker:
    holder.run(f"{AS_BROKER}; BEGIN; {add('shared', 1, PARTITIONS - 2)}")
    broker.run(f"{AS_BROKER}; {COUNT_WAITS}")
    lines = broker.run(add("shared", 1, PARTITIONS - 1)).splitlines()
    equal(lines, ["partition_locked|"] * (PARTITIONS - 2) + ["appended|0"], "a_slow_broker_is_skipped")
    waits = int(broker.run("SELECT coalesce(pg_sequence_last_value('waits'), 0)"))
    ok(waits <= 2, "a_transaction_does_not_wait_for_each_partition", waits)
finish()
