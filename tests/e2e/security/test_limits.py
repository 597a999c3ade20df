"""Limits per principal (docs/operations/sizing.md), and the rights and limits of Nack."""

import base64
import concurrent.futures
import contextlib
import http.client
import itertools
import json

import pytest

import srwv_wire
from credentials import log_in
from crs2client import BrokerError
from fleet import Fleet
from group_member import MINUTES, set_generous_timeouts
from harness import SLOWNESS, metric_of, sql, wait_until

POLICY_VIOLATION, GROUP_MAX_SIZE_REACHED = 44, 81
USERS = {f"user{number}": ["*"] for number in range(12)} | {"reader": ["topic.read"]}
unused_users = iter(USERS)


@pytest.fixture(scope="module")
def brokers(cluster, scratch):
    users = scratch / "limits-users.yaml"
    users.write_text(json.dumps([{"principal": n, "token": n, "permissions": p} for n, p in USERS.items()]))
    fleet, dsn = Fleet(scratch), cluster.create_database()
    settings = dict(enable_sasl=True, sasl_users=users, max_groups_per_principal=3, nack_max_retries=0)
    yield [fleet.start(dsn, **settings) for _ in range(2)]
    fleet.stop()


class User:
    """A principal with a connection in each protocol."""

    def __init__(self, broker, name, stack):
        self.broker, self.name = broker, name
        self.kafka = stack.enter_context(contextlib.closing(log_in(broker, "PLAIN", name, name)))
        self.crs2 = stack.enter_context(broker.client())
        self.crs2.call("AUTH", principal=name, token=name)
        self.srwv = stack.enter_context(srwv_wire.Client(broker.listen))
        self.srwv.call("authenticate", principal=name, token=name)

    def set_quota(self, **values):
        entity = [{"entity_type": "user", "entity_name": self.name}]
        ops = [{"key": key, "value": float(value)} for key, value in values.items()]
        [row] = self.kafka.call("alter_client_quotas", 1, entries=[{"entity": entity, "ops": ops}])["entries"]
        assert row["error_code"] == 0

    def http(self, method, path, body=None):
        login = base64.b64encode(f"{self.name}:{self.name}".encode()).decode()
        headers = {"Authorization": f"Basic {login}", "Content-Type": "application/json"}
        with contextlib.closing(http.client.HTTPConnection(self.broker.http, timeout=30 * SLOWNESS)) as connection:
            connection.request(method, path, body and json.dumps(body), headers)
            response = connection.getresponse()
            return response.status, response.read().decode(), response.getheader("Retry-After")

    def commit(self, group, topic):
        topics = [{"name": topic, "partitions": [{"partition_index": 0, "committed_offset": 0}]}]
        response = self.kafka.call("offset_commit", 7, group_id=group, generation_id_or_member_epoch=-1, topics=topics)
        return response["topics"][0]["partitions"][0]["error_code"]

    def join(self, group):
        fields = dict(session_timeout_ms=MINUTES, protocol_type="other", protocols=[{"name": "p", "metadata": ""}])
        return self.kafka.call("join_group", 5, group_id=group, **fields)["error_code"]

    def share(self, group, topic, member="m"):
        fields = dict(group_id=group, member_id=member, member_epoch=0, subscribed_topic_names=[topic])
        return self.kafka.call("share_group_heartbeat", 1, **fields)

    def init(self, name):
        return self.kafka.call("init_producer_id", 4, transactional_id=name, transaction_timeout_ms=MINUTES)[
            "error_code"
        ]


@pytest.fixture
def connect(brokers):
    with contextlib.ExitStack() as stack:
        yield lambda name=None, number=0: User(brokers[number], name or next(unused_users), stack)
    for broker in brokers:
        broker.check()


@pytest.fixture
def user(connect):
    return connect()


@pytest.fixture
def topic(user, new_name):
    name = new_name()
    user.crs2.call("CREATE", topic=name, partitions=1)
    return name


def exceeded(user, limit):
    return metric_of(user.broker, f'pgcursus_limit_exceeded_total{{limit="{limit}"}}') or 0


def test_groups_of_all_kinds_count_until_they_are_deleted(user, connect, topic, new_name):
    first, before = new_name(), exceeded(user, "max_groups")
    assert user.commit(first, topic) == 0
    assert user.share(new_name(), topic)["error_code"] == 0
    user.crs2.call("REGISTER_GROUP", group=new_name(), topic=topic)
    assert user.commit(new_name(), topic) == user.join(new_name()) == POLICY_VIOLATION
    assert f'"{user.name}" has reached its quota max_groups (3)' in user.share(new_name(), topic)["error_message"]
    with pytest.raises(BrokerError, match="limit_exceeded"):
        user.crs2.call("JOIN_GROUP", group=new_name(), member="m", topic=topic)
    assert exceeded(user, "max_groups") == before + 4
    assert user.commit(first, topic) == 0, "an existing group is not affected"
    assert connect().commit(new_name(), topic) == 0, "nor is another principal"
    user.kafka.call("delete_groups", 1, groups_names=[first])
    assert [user.commit(name, topic) for name in (new_name(), first)] == [0, POLICY_VIOLATION]
    user.set_quota(max_groups=4)
    assert user.commit(first, topic) == 0


def test_a_limit_holds_across_brokers_and_isolation_levels(user, connect, topic, new_name):
    user.set_quota(max_groups=10)

    def create(client, number):
        for name in (f"{topic}.{number}.{index}" for index in range(5)):
            if number % 2:
                client.commit(name, topic)
            else:
                with contextlib.suppress(BrokerError):
                    client.crs2.call("REGISTER_GROUP", group=name, topic=topic)

    clients = [connect(user.name, number // 3) for number in range(6)]
    with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
        list(pool.map(create, clients, itertools.count()))
    count = f"SELECT count(*) FROM pgcursus_internal.group_definitions WHERE starts_with(name, '{topic}.')"
    assert sql(user.broker.dsn, count) == [["10"]]


def test_a_full_group_accepts_no_more_members(user, topic, new_name):
    user.set_quota(max_group_members=1)
    classic, queue, assigned = new_name(), new_name(), new_name()
    set_generous_timeouts(user.kafka, queue)
    assert [user.join(classic) for _ in range(2)] == [79, GROUP_MAX_SIZE_REACHED]
    assert [user.share(queue, topic, member)["error_code"] for member in "aba"] == [0, GROUP_MAX_SIZE_REACHED, 0]
    user.crs2.call("JOIN_GROUP", group=assigned, member="a", topic=topic)
    with pytest.raises(BrokerError, match="max_group_members"):
        user.crs2.call("JOIN_GROUP", group=assigned, member="b", topic=topic)


def test_transactional_ids_count_until_they_expire(user, new_name):
    user.set_quota(max_transactional_ids=1)
    first, second = new_name(), new_name()
    assert [user.init(name) for name in (first, second, first)] == [0, POLICY_VIOLATION, 0]
    with pytest.raises(srwv_wire.Rejected):
        user.srwv.call("cross_topic_txn_begin", timeout_seconds=MINUTES // 1000)
    sql(user.broker.dsn, "SELECT pgcursus_internal.expire_transactional_ids(0)")
    user.srwv.call("cross_topic_txn_begin", timeout_seconds=MINUTES // 1000)
    assert user.init(first) == POLICY_VIOLATION, "an open cross-topic transaction counts"
    sql(user.broker.dsn, "UPDATE pgcursus_internal.srwv_transactions SET deadline = now()")
    assert [user.init(name) for name in (first, second)] == [0, POLICY_VIOLATION]


def test_subjects_count_until_they_are_permanently_deleted(user, new_name):
    user.set_quota(max_subjects=1)
    first, second, schema = new_name(), new_name(), {"schema": '"string"'}
    assert user.http("POST", f"/subjects/{first}/versions", schema)[0] == 200
    status, text, _ = user.http("POST", f"/subjects/{second}/versions", schema)
    assert status == 403 and "max_subjects (1)" in text
    assert user.http("PUT", f"/config/{second}", {"compatibility": "NONE"})[0] == 403
    for query, expected in ("", 403), ("?permanent=true", 200):
        assert user.http("DELETE", f"/subjects/{first}{query}")[0] == 200
        assert user.http("POST", f"/subjects/{second}/versions", schema)[0] == expected


def test_topics_count_however_they_are_created(user, topic, new_name):
    user.set_quota(max_topics=1)
    user.srwv.call("produce", topic=topic, records=[(None, b"a")])
    with pytest.raises(BrokerError, match="limit_exceeded"):
        user.crs2.call("CREATE", topic=new_name(), partitions=1)
    response = user.kafka.call("metadata", 9, topics=[{"name": new_name()}], allow_auto_topic_creation=True)
    assert response["topics"][0]["error_code"] == POLICY_VIOLATION
    with pytest.raises(srwv_wire.Rejected, match="max_topics"):
        user.srwv.call("nack", topic=topic, offset=0)
    user.crs2.call("DELETE", topic=topic)
    user.crs2.call("CREATE", topic=new_name(), partitions=1)


def test_buckets_and_object_stores_count_as_topics(user, new_name):
    bucket, store = new_name(), new_name()
    user.set_quota(max_topics=2)
    user.srwv.call("kv_create_bucket", name=bucket)
    user.srwv.call("obj_create_store", store=store)
    for request, field in ("kv_create_bucket", "name"), ("obj_create_store", "store"), ("create_topic", "name"):
        with pytest.raises(srwv_wire.Rejected, match="max_topics"):
            user.srwv.call(request, **{field: new_name()}, **({"partitions": 1} if request == "create_topic" else {}))
    user.srwv.call("obj_create_store", store=store)  # it exists, so nothing is created
    user.srwv.call("kv_delete_bucket", name=bucket)
    user.srwv.call("kv_create_bucket", name=new_name())


def test_requests_above_the_rate_are_throttled_or_rejected(user, connect):
    user.set_quota(request_rate=1)
    wait_until(lambda: user.http("GET", "/subjects")[::2] == (429, "1"), what="a rejected HTTP request")
    wait_until(lambda: user.kafka.call("list_groups", 3)["throttle_time_ms"] > 0, what="a throttled Kafka request")
    other = connect()
    assert [other.kafka.call("list_groups", 3)["throttle_time_ms"] for _ in range(5)] == [0] * 5
    for request in lambda: user.crs2.call("HELP"), lambda: user.srwv.call("get_quota_config"):
        before = exceeded(user, "request_rate")
        wait_until(lambda: request() and exceeded(user, "request_rate") > before, what="a throttled request")


def test_nack_needs_write_access_and_copies_a_record_once(user, connect, topic):
    user.srwv.call("produce", topic=topic, records=[(None, b"a")])
    with pytest.raises(srwv_wire.Rejected, match="permission denied"):
        connect("reader").srwv.call("nack", topic=topic, offset=0)
    assert all(user.srwv.call("nack", topic=topic, offset=0)["routed_to_dlq"] for _ in range(3))
    wait_until(lambda: user.srwv.fetch(f"{topic}.DLQ")["records"], what="the dead letter")
    assert len(user.srwv.fetch(f"{topic}.DLQ")["records"]) == 1
    with pytest.raises(srwv_wire.Rejected, match="is a dead-letter topic"):
        user.srwv.call("nack", topic=f"{topic}.DLQ", offset=0)
