#!/usr/bin/env python3
"""A request costs what it touches: it reads no more rows beside many other objects than beside few."""

# pytest: gate

import json

from sessions import Session, equal, finish, ok

ROWS_READ = "SELECT sum(coalesce(idx_tup_fetch, 0) + seq_tup_read) FROM pg_stat_xact_user_tables"


def rows_read(session, statement):
    session.run("BEGIN")
    before = int(session.run(ROWS_READ))
    response = session.run(statement)
    assert "ERROR" not in response, response
    count = int(session.run(ROWS_READ)) - before
    session.run("ROLLBACK")
    return count


def compare(name, few, many):
    ok(many <= 1.5 * few + 5, name, f"{few} rows beside few, and {many} beside many")


def join(group, member, new_member="''"):
    return f"""classic_group_join_member('{group}', {member}, {new_member}, NULL, 'client', 'host', 600000, 600000, 'classic',
                                         'consumer', '{{range}}', '{{x}}', '{{t}}', false, false, 0)"""


def costs_of_a_member(session, size):
    """In a group in which all others have joined a rebalance, except for the last."""
    group = f"group {size}"
    session.run(f"""SELECT count({join(group, "''", "'m' || n")}) FROM generate_series(1, {size}) n""")
    session.run(f"""SELECT count({join(group, "'m' || n")}) FROM generate_series(1, {size}) n""")
    session.run(f"SELECT begin_rebalance('{group}')")
    session.run(f"""SELECT count({join(group, "'m' || n")}) FROM generate_series(3, {size}) n""")
    generation, log_id = session.run(
        f"SELECT g.generation, t.log_id FROM group_definitions g, topic_definitions t WHERE g.name = '{group}' AND t.name = 't'"
    ).split("|")
    statements = {
        "joining_again": join(group, "'m2'"),
        "a_heartbeat": f"classic_group_record_heartbeat('{group}', 'm2', NULL, {generation})",
        "checking_a_commit": f"check_group_offsets('{group}', 'm2', {generation}, false, '{{{log_id}}}', '{{0}}', 'instance')",
    }
    return {name: rows_read(session, f"SELECT {statement}") for name, statement in statements.items()}


def costs_of_pages(session, size):
    """Of the second page of retrying jobs, after checking that the pages have every job once, and of the other states."""
    topic = f"jobs{size}"
    session.run(f"SELECT create_topic('{topic}', 1)")
    session.run(f"SELECT count(*) FROM publish_batch_now('{topic}', NULL::text[], array_fill('x'::text, '{{{size}}}'))")
    for _ in range(size // 100):
        session.run(f"SELECT count(retry(receipt, '1 day')) FROM take('q', '{topic}', 100)")
    page = f"FROM list_jobs('q', '{topic}', 'retrying', max_jobs => 70, page => nullif('%s', ''))"
    offsets, positions = [], [""]
    while positions[-1] or not offsets:
        query = f"""SELECT ARRAY(SELECT j."offset" FROM unnest(jobs) j), next_page {page % positions[-1]}"""
        response = session.run(query)
        assert "ERROR" not in response, response
        found, position = response.split("|")
        offsets += found.strip("{}").split(",")
        positions.append(position)
    equal(offsets, [str(offset) for offset in range(size)], f"the_pages_have_all_{size}_jobs")
    costs = {"retrying": rows_read(session, f"SELECT next_page {page % positions[1]}")}

    session.run(f"SELECT count(publish_now('{topic}', payload => 'x'::text)) FROM generate_series(1, 3)")
    session.run(
        f"SELECT postpone(receipt, '1 day') FROM take('q', '{topic}'); SELECT FROM take('q', '{topic}', 1, '1 hour')"
    )
    for offset, state in enumerate(["scheduled", "running", "waiting"], size):
        offsets = f"""SELECT j."offset" FROM list_jobs('q', '{topic}', '{state}'), unnest(jobs) j"""
        equal(session.run(offsets), str(offset), f"a_{state}_job_is_found_beside_{size}_others")
        costs[state] = rows_read(session, offsets)
    return costs


def buffers_of_a_batch(session, earlier_count):
    """Of publish_batch_now(), after so many calls in its transaction."""
    call = "SELECT count(*) FROM publish_batch_now('t', NULL::text[], array_fill('x'::text, '{100}'))"
    session.run("BEGIN;" + f"{call};" * earlier_count)
    [explained] = json.loads(session.run(f"EXPLAIN (ANALYZE, BUFFERS, FORMAT json) {call}"))
    session.run("ROLLBACK")
    return explained["Plan"]["Shared Hit Blocks"] + explained["Plan"]["Shared Read Blocks"]


with Session() as session:
    session.run("SET enable_seqscan = off; SET enable_bitmapscan = off; SELECT create_topic('t', 1)")
    few, many = (costs_of_a_member(session, size) for size in (10, 200))
    for name in few:
        compare(f"{name}_does_not_read_all_members", few[name], many[name])
    few, many = (costs_of_pages(session, size) for size in (600, 3000))
    for state in few:
        compare(f"a_page_of_{state}_jobs_does_not_read_all_retrying_ones", few[state], many[state])
    few, many = (buffers_of_a_batch(session, count) for count in (100, 1000))
    ok(many <= 1.25 * few, "a_batch_does_not_read_the_earlier_ones_of_its_transaction", f"{few} buffers, then {many}")
finish()
