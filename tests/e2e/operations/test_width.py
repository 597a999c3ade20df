"""A request costs what it touches: every request of every protocol runs in a narrow and in a wide installation.

The requests are those of support/rights_cases.py, and costs are counted in buffers. sql/cost/hot_calls.py does the same for the
public functions and views, and sql/cost/width.py for the members of one group.
"""

import contextlib
import itertools
import re
import typing

import psycopg
import pytest

import rights_table
from credentials import credential
from harness import ROOT, sql
from rights_cases import CASES, Case
from rights_clients import PASSWORD, send
from rights_world import Administrator, World

pytestmark = pytest.mark.slow

NARROW, WIDE = 3, 600
SLACK = 100  # buffers, for deeper indexes
# A session's first calls also read the catalog, and a request may get any of the broker's connections. That only loosens a
# limit in the narrow installation, but must not fail the wide one.
NARROW_ATTEMPTS, WIDE_ATTEMPTS = 4, 24
SETTINGS = dict(enable_sasl=True, nack_max_retries=0, group_initial_rebalance_delay_ms=0, max_database_connections=8)
PREVENT_HOUSEKEEPING = """SET search_path = public, pgcursus_internal;
                          SELECT pg_advisory_lock(lock_class('task'), task_lock_key('housekeeping'))"""
BACKGROUND = (
    "housekeeping|relay|_stats\\(|report_broker|registered_brokers|remote_work_due|audit_events|pg_stat_statements"
)
BUFFERS = "SELECT coalesce(sum(shared_blks_hit + shared_blks_read), 0)::bigint FROM pg_stat_statements WHERE toplevel AND query !~ %s"
DEAREST = "SELECT right(query, 100) FROM pg_stat_statements WHERE query !~ %s ORDER BY shared_blks_hit + shared_blks_read DESC LIMIT 6"

# The requests whose cost may grow, because their response covers all objects of a kind.
LISTS_OF_EVERYTHING = {
    "DescribeLogDirs",
    "ListGroups",
    "LIST_GROUPS",
    "GetLagSummary",
    "GetCompactionStatus",
    "CLUSTER_STATUS",
}
# These may read one table from end to end, at no more than a buffer for each object.
SCANS = [
    # No index leads from a topic to its groups, because every join and rebalance would have to maintain it.
    "DeleteTopics?|DELETE|TRUNCATE|CreatePartitions|CREATE|(GET|PATCH|DELETE) /api/v1/topics/{topic}|.*/truncate|.*/topics/{topic}/effects/.*",
    "GET /api/v1/schedules.*",
    # A filter is applied to all entries, and a broker reloads them after a change.
    "(Describe|Create|Delete)Acls|.* /api/v1/acls",
    # The names of all groups are searched and counted.
    "GET /api/v1/(groups|queues)(\\?.*)?",
]
# The check of the schema reads the system catalogs, which takes 4,000 to 7,000 buffers at any width.
EXTRA_SLACK = {"GET /api/v1/checks": 2000}
# Pages of the longest lists. sql/cost/width.py has those of the jobs in the other states.
PAGES = [
    Case("console", f"GET {path}", {"path": path})
    for path in (
        "/api/v1/groups?by_name=true&skip=3&limit=1",
        "/api/v1/queues?by_name=true&skip=1&limit=1",
        "/api/v1/queues/crowded/topics/crowded/dead-letters?limit=2",
    )
]
numbers = itertools.count()


class Cost(typing.NamedTuple):
    buffers: int
    dearest_statements: list[str]


@pytest.fixture(scope="module")
def server(make_shared_cluster):
    """Has a database of each width, which the tests copy."""
    server = make_shared_cluster(shared_preload_libraries="pg_stat_statements", **{"pg_stat_statements.track": "all"})
    server.templates = {}
    for width in NARROW, WIDE:
        dsn = server.templates[width] = server.create_database()
        estate = (ROOT / "tests/sql/wide_estate.sql").read_text()
        sql(dsn, f"SET search_path = public, pgcursus, pgcursus_internal; {estate} CALL widen({width})")
        sql(
            dsn,
            f"CREATE EXTENSION pg_stat_statements; SELECT pgcursus.set_user('root', '{{*}}', '{credential(PASSWORD)}', NULL)",
        )
    return server


def copy_of(dsn):
    template, name = psycopg.conninfo.conninfo_to_dict(dsn)["dbname"], f"copy{next(numbers)}"
    sql(
        psycopg.conninfo.make_conninfo(dsn, dbname="postgres"),
        f"CREATE DATABASE {name} TEMPLATE {template} STRATEGY file_copy",
    )
    return psycopg.conninfo.make_conninfo(dsn, dbname=name)


def cost_of(case, broker, root, session):
    world = World(next(numbers))
    world.root = root
    fields = world.render([case.fields, case.shows, list(case.uses)])[0]
    session.execute("SELECT pg_stat_statements_reset()")
    response = send(broker, None if case.name == "SaslHandshake" else "root", case.protocol, case.name, fields)
    assert response.errors == {case.ends_with} - {None}, (case.name, response)
    [[buffers]] = session.execute(BUFFERS, [BACKGROUND])
    return Cost(buffers, [" ".join(query.split()) for [query] in session.execute(DEAREST, [BACKGROUND])])


def costs_in(dsn, start_broker, cases, attempts, limits):
    """The lowest cost of each case. The attempts end once it is within its limit."""
    costs = []
    with psycopg.connect(dsn, autocommit=True) as session, contextlib.ExitStack() as stack:
        session.execute(PREVENT_HOUSEKEEPING)
        broker = start_broker(dsn, **SETTINGS)
        root = stack.enter_context(Administrator(broker))
        for case, limit in zip(cases, limits):
            found = []
            while len(found) < attempts and not (found and min(found).buffers <= limit):
                found.append(cost_of(case, broker, root, session))
            costs.append(min(found))
    broker.stop()
    return costs


def may_scan(case):
    return any(re.fullmatch(pattern, case.name) for pattern in SCANS)


def batches():
    cases = [case for case in CASES + PAGES if case.name not in LISTS_OF_EVERYTHING]
    return [pytest.param(cases[start : start + 30], id=str(start)) for start in range(0, len(cases), 30)]


def test_every_request_is_known():
    listed = {
        (each["protocol"], each["name"]) for row in rights_table.operations().values() for each in row["requests"]
    }
    assert listed - {(case.protocol, case.name) for case in CASES} == set(), "add a case to rights_cases.py"
    assert LISTS_OF_EVERYTHING <= {name for _, name in listed}


@pytest.mark.parametrize("cases", batches())
def test_a_request_costs_what_it_touches(server, start_broker, cases):
    narrow = costs_in(copy_of(server.templates[NARROW]), start_broker, cases, NARROW_ATTEMPTS, [SLACK] * len(cases))
    limits = [
        1.5 * cost.buffers + SLACK + EXTRA_SLACK.get(case.name, 0) + WIDE * may_scan(case)
        for case, cost in zip(cases, narrow)
    ]
    wide = costs_in(copy_of(server.templates[WIDE]), start_broker, cases, WIDE_ATTEMPTS, limits)
    faults = [
        f"{case.protocol} {case.name} {str(case.fields)[:60]}: {few.buffers} buffers, then {many}"
        for case, few, limit, many in zip(cases, narrow, limits, wide)
        if many.buffers > limit
    ]
    assert not faults, "\n".join(faults)


def test_a_refresh_of_the_groups_by_lag_reuses_their_figures(server, start_broker):
    dsn, costs = copy_of(server.templates[WIDE]), []
    case = Case("console", "GET /api/v1/groups", {"path": "/api/v1/groups?limit=5"})
    with psycopg.connect(dsn, autocommit=True) as session:
        session.execute(PREVENT_HOUSEKEEPING)
        broker = start_broker(dsn, **SETTINGS)
        for _ in range(2):
            costs.append(cost_of(case, broker, None, session).buffers)
    assert costs[1] < costs[0] / 10
