"""Runs the commands of docs/operations/security.md#enforcing-retention-against-queues against hostile readers."""

import json
import re

import pytest

import share_consumer
from credentials import log_in
from harness import ROOT, sql, wait_until

pytestmark = pytest.mark.slow

PAGE = (ROOT / "docs/operations/security.md").read_text()
SECTION = PAGE.partition("## Enforcing retention against queues\n")[2].partition("\n## ")[0]
SHORT = """'{"retention.ms": 200}'"""


@pytest.fixture
def broker(start_broker, make_cluster):
    dsn = make_cluster().create_database()
    for role in "scanner", "outsider":
        sql(dsn, f"CREATE ROLE {role} IN ROLE pgcursus_reader, pgcursus_writer")
    for topic in "visits", "scans", "open":
        sql(dsn, f"SELECT pgcursus.create_topic('{topic}', 1)")
    sql(dsn, "\n".join(re.findall(r"(?m)^    => (.*)", SECTION)))
    users = json.dumps([{"principal": "ann", "token": "ann", "permissions": ["topic.read", "group"]}])
    return start_broker(dsn, enable_sasl=True, sasl_users=users, log_retention_check_interval_ms=50)


def call(broker, role, expression):
    return sql(broker.dsn, f"SET ROLE {role}; SELECT pgcursus.{expression}")


def rejects(broker, role, expression, error):
    with pytest.raises(RuntimeError, match=error):
        call(broker, role, expression)


def joins_share_group(broker, group, topic):
    member = share_consumer.Member(broker, group, topic)
    member.connection = log_in(broker, "PLAIN", "ann", "ann")
    fields = dict(group_id=group, member_id=member.id, member_epoch=0, subscribed_topic_names=[topic])
    return member.connection.call("share_group_heartbeat", 1, **fields)["error_code"] == 0


def count(broker, topic):
    return int(sql(broker.dsn, f"SELECT count(*) FROM pgcursus.records WHERE topic = '{topic}'")[0][0])


def expire(broker, topic):
    sql(broker.dsn, f"SELECT pgcursus.alter_topic('{topic}', settings => {SHORT})")
    wait_until(lambda: count(broker, topic) == 0, every=0.2, what=f"the retention of {topic}")


def test_a_topic_without_declared_queues_cannot_be_held(broker):
    for topic in "open", "visits":
        sql(broker.dsn, f"SELECT pgcursus.publish_now('{topic}', 'k', 'v')")
    assert joins_share_group(broker, "shared", "open") and not joins_share_group(broker, "hoard", "visits")
    for attack in "take('hoard', 'visits')", "configure_queue('hoard', topic => 'visits')", "take('shared', 'visits')":
        rejects(broker, "outsider", attack, "allows no queues")
    call(broker, "outsider", "commit_offset('slow', 'visits', 0, 0)")
    expire(broker, "visits")

    # Without the config, the same reader holds a topic.
    call(broker, "outsider", "take('hoard', 'open')")
    sql(broker.dsn, f"SELECT pgcursus.alter_topic('open', settings => {SHORT})")
    wait_until(lambda: sql(broker.dsn, "SELECT 1 FROM pgcursus.queues WHERE held_since IS NOT NULL"), what="the hold")
    assert count(broker, "open") == 1


def test_a_restricted_queue_cannot_extend_retention(broker):
    sql(broker.dsn, "SELECT pgcursus.publish_now('scans', 'k', 'v') FROM generate_series(1, 2)")
    rejects(broker, "outsider", "take('hoard', 'scans')", "is not declared")
    rejects(broker, "outsider", "take('scanners', 'scans')", "denies read")
    assert not joins_share_group(broker, "hoard", "scans") and not joins_share_group(broker, "scanners", "scans")
    for role in "outsider", "scanner":
        rejects(broker, role, "configure_queue('scanners', max_hold => '7 days')", "the ACL of group")
    sql(broker.dsn, "SELECT pgcursus.add_acl_entry('group', 'scanners', 'User:ann', 'read')")
    wait_until(lambda: joins_share_group(broker, "scanners", "scans"), what="the broker to reload the ACLs")
    ann = log_in(broker, "PLAIN", "ann", "ann")
    assert share_consumer.set_config(ann, "scanners", "share.retention.hold.max.ms", "604800000") != 0

    assert len(call(broker, "scanner", "take('scanners', 'scans', 1, lease => '20 days')")) == 1
    expire(broker, "scans")
    wait_until(lambda: count(broker, "scans.dlq") == 2, what="the dead letters")
    rejects(broker, "scanner", "redrive('scanners', 'scans')", "denies read")
    rejects(broker, "NONE", "take('hoard', 'scans.dlq')", "allows no queues")
    assert call(
        broker, "NONE", "redrive('scanners', 'scans', ids => ARRAY(SELECT min(id) FROM pgcursus.dead_letters))"
    ) == [["1"]]
    expire(broker, "scans.dlq")
