"""docs/operations/threat-model.md names tests that exist, and its known gaps are still open.

If a test_gap_* fails because the gap was closed, remove the gap from that page too.
"""

import base64
import contextlib
import json
import re
import struct

import pytest

from api_client import Api
from credentials import log_in
from crs2client import BrokerError
from fleet import Fleet
from harness import ROOT, SqlSession, sql, wait_until
from kafka_wire import MINUTES

PAGE = ROOT / "docs/operations/threat-model.md"
GROUP_AUTHORIZATION_FAILED = 30
USERS = {
    "root": ["*"],
    "ann": ["topic.read", "group"],
    "bob": ["topic.read", "group"],
    "app": [],
    "writer": ["topic.write"],
}


# ---- the page ------------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def known_tests():
    """The names of all pytest and cmocka tests, and the paths of the SQL tests."""
    names = {str(path.relative_to(ROOT)) for path in ROOT.glob("tests/sql/*/*")}
    for files, pattern in ("e2e/*/test_*.py", r"(?m)^def (test_\w+)"), ("unit/*/*.c", r"cmocka_unit_test\(\s*(\w+)"):
        for path in (ROOT / "tests").glob(files):
            names.update(re.findall(pattern, path.read_text()))
    return names


def rows_without_tests(text, known_tests):
    """Returns (first cell, unknown names) for each table row whose last cell is not a list of existing tests."""
    tables = re.findall(r"(?m)^\|.*\n\|[-| ]+\n((?:\|.*\n)+)", text)
    assert tables
    found = []
    for row in "".join(tables).splitlines():
        cells = [cell.strip() for cell in row[1:-1].split("|")]
        unknown = [name for name in cells[-1].split(", ") if name.strip("`") not in known_tests]
        found += [(cells[0], unknown)] if unknown else []
    return found


def test_every_row_names_tests_that_exist(known_tests):
    assert rows_without_tests(PAGE.read_text(), known_tests) == []


def test_a_row_without_a_test_or_with_an_unknown_one_is_found():
    table = "| attacker | tests |\n|---|---|\n| a | `test_a` |\n| b | |\n| c | `test_a`, `test_c` |\n"
    assert rows_without_tests(table, {"test_a"}) == [("b", [""]), ("c", ["`test_c`"])]


def test_the_text_names_tests_that_exist(known_tests):
    assert set(re.findall(r"`(test_\w+)`", PAGE.read_text())) <= known_tests


# ---- known gaps ----------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def broker(cluster, scratch):
    fleet, dsn = Fleet(scratch), cluster.create_database()
    users = json.dumps([{"principal": name, "token": name, "permissions": rights} for name, rights in USERS.items()])
    yield fleet.start(dsn, enable_sasl=True, sasl_users=users, group_initial_rebalance_delay_ms=0)
    fleet.stop()


@pytest.fixture
def topic(broker, new_name):
    """A topic that only ann may read, and only root may write."""
    name = new_name()
    with broker.client() as client:
        client.call("AUTH", principal="root", token="root")
        client.call("CREATE", topic=name, partitions=1, auth_policy="acl", read_acl="ann,root", write_acl="root")
        client.publish(name, "x")
        client.call("REGISTER_GROUP", topic=name, group=name)
    return name


def allow(broker, principal, operation, resource, name):
    sql(broker.dsn, f"SELECT pgcursus.add_acl_entry('{resource}', '{name}', 'User:{principal}', '{operation}')")


@pytest.mark.slow
def test_gap_a_worker_without_write_access_creates_dead_letters(broker, topic):
    sql(broker.dsn, "CREATE ROLE gap_worker IN ROLE pgcursus_reader, pgcursus_writer")
    allow(broker, "role:gap_worker", "read", "topic", topic)
    with pytest.raises(RuntimeError, match="denies write access"):
        sql(broker.dsn, f"SET ROLE gap_worker; SELECT pgcursus.publish('{topic}', 'k', 'v')")
    sql(broker.dsn, f"SET ROLE gap_worker; SELECT pgcursus.reject(receipt) FROM pgcursus.take('jobs', '{topic}')")
    copies = f"SELECT count(*) FROM pgcursus.records WHERE topic = '{topic}.dlq'"
    wait_until(lambda: sql(broker.dsn, copies) == [["1"]], every=0.2, what="the dead letter")


@pytest.mark.slow
def test_gap_a_writer_can_fence_an_idempotent_producer(broker, new_name):
    topic = new_name()
    sql(broker.dsn, f"SELECT pgcursus.create_topic('{topic}', 1)")
    fields = dict(producer="shop", acks="all", isIdempotent="true", seqNum=1)
    with broker.client() as owner, broker.client() as other:
        owner.call("AUTH", principal="root", token="root")
        other.call("AUTH", principal="writer", token="writer")
        other.publish(topic, "forged", epoch=1, **fields)
        with pytest.raises(BrokerError, match="stale_producer_epoch"):
            owner.publish(topic, "real", epoch=0, **fields)


@pytest.mark.slow
def test_gap_a_reader_can_infer_the_name_of_a_closed_topic(broker, topic):
    allow(broker, "another", "read", "topic", topic)
    explain = "SET ROLE pgcursus_reader; SET enable_seqscan = off; EXPLAIN ANALYZE SELECT FROM pgcursus.topics WHERE topic = '%s'"
    is_found = ["Rows Removed" in str(sql(broker.dsn, explain % name)) for name in (topic, topic + "-other")]
    assert is_found == [True, False]


@pytest.mark.slow
def test_gap_a_member_can_subscribe_its_group_to_a_topic_that_others_may_not_read(broker, topic, new_name):
    group = new_name()

    def join(user, *topics):
        names = b"".join(struct.pack(">h", len(name)) + name.encode() for name in topics)
        protocols = [{"name": "range", "metadata": (struct.pack(">hi", 0, len(topics)) + names + b"\xff" * 4).hex()}]
        timeouts = dict(session_timeout_ms=MINUTES, rebalance_timeout_ms=MINUTES)
        return call(user, "join_group", group_id=group, protocol_type="consumer", protocols=protocols, **timeouts)

    def call(user, api, **fields):
        with contextlib.closing(log_in(broker, "PLAIN", user, user)) as client:
            return client.call(api, 2, **fields)

    assert call("bob", "leave_group", group_id=group, member_id=join("bob")["member_id"])["error_code"] == 0
    assert join("ann", topic)["error_code"] == 0
    wait_until(lambda: call("bob", "describe_groups", groups=[group])["groups"][0]["error_code"], what="a closed group")
    assert join("bob")["error_code"] == GROUP_AUTHORIZATION_FAILED


@pytest.mark.slow
def test_gap_describe_on_a_group_reveals_the_names_of_its_topics(broker, topic):
    allow(broker, "app", "describe", "group", topic)
    login = base64.b64encode(b"app:app").decode()
    console = Api(broker, Authorization=f"Basic {login}")
    wait_until(lambda: console.request("GET", f"/api/v1/groups/{topic}")[0] == 200, what="the ACL")
    assert console.request("GET", f"/api/v1/topics/{topic}")[0] == 403
    with broker.client() as client:
        client.call("AUTH", principal="app", token="app")
        assert json.loads(client.call("GROUP_STATUS", group=topic).text)["topic_name"] == topic


@pytest.mark.slow
def test_gap_metrics_name_all_topics(broker, topic):
    anonymous = Api(broker)
    wait_until(
        lambda: f'topic="{topic}"'.encode() in anonymous.request("GET", "/metrics")[1],
        every=0.3,
        what="the topic's name",
    )


@pytest.mark.slow
def test_gap_any_role_can_take_the_advisory_locks(broker):
    [[key]] = sql(broker.dsn, "CREATE ROLE gap_guest; SELECT pgcursus_internal.partition_lock_key(0, 0)")
    with SqlSession(broker.dsn) as guest:
        guest.run(f"SET ROLE gap_guest; SELECT pg_advisory_lock({key})")
        with pytest.raises(RuntimeError, match="lock timeout"):
            sql(broker.dsn, "SET lock_timeout = '50ms'; SELECT pgcursus.create_topic('blocked')")


@pytest.mark.slow
def test_gap_one_sql_role_can_use_up_the_shared_limits(start_broker, database):
    start_broker(database, max_schedules=1, max_delayed_records_per_topic=1, max_groups_per_principal=1)
    for role in "gap_first", "gap_second":
        sql(database, f"CREATE ROLE {role} IN ROLE pgcursus_reader, pgcursus_writer")
    sql(database, "SELECT pgcursus.create_topic('own', 1), pgcursus.create_topic('common', 1)")
    sql(database, "SELECT pgcursus.add_acl_entry('topic', 'own', 'User:role:gap_first', 'all')")
    delay = "publish('common', 'k', 'v', deliver_at => now() + '1 day')"
    for call in "schedule('report', 'own', '@daily')", delay, "take('a', 'own')", "take('b', 'own')":
        sql(database, f"SET ROLE gap_first; SELECT pgcursus.{call}")
    for call, error in {
        "schedule('report', 'common', '@daily')": "permission denied for schedule",
        "schedule('other', 'common', '@daily')": "the limit of 1 schedules",
        delay: "delayed",
    }.items():
        with pytest.raises(RuntimeError, match=error):
            sql(database, f"SET ROLE gap_second; SELECT pgcursus.{call}")
