"""Restricted principals, administrative ACLs, and the rights on groups and subjects (see security.md in docs)."""

import base64
import contextlib
import hashlib
import http.client
import json
import socket
import struct

import pytest

import group_member
import srwv_wire
import streams_member
from credentials import log_in
from crs2client import BrokerError
from fleet import Fleet
from harness import SLOWNESS, sql, wait_until

UNKNOWN_TOPIC, TOPIC_DENIED, GROUP_DENIED, CLUSTER_DENIED = 3, 29, 30, 31
RESOURCES = {"topic": 2, "group": 3, "cluster": 4}
OPERATIONS = {"all": 2, "read": 3, "write": 4, "create": 5, "delete": 6, "alter": 7, "describe": 8, "alter_configs": 11}
USERS = {"root": ["*"], "worker": ["topic.read", "topic.write", "group"]}
SCHEMA = {"schema": '"int"'}


def start(fleet, dsn, scratch, **settings):
    users = scratch / "authorization-users.yaml"
    users.write_text(json.dumps([{"principal": n, "token": n, "permissions": p} for n, p in USERS.items()]))
    return fleet.start(dsn, enable_sasl=True, sasl_users=users, **settings)


class User:
    """A principal with a connection in each protocol."""

    def __init__(self, broker, name, stack):
        self.broker, self.name = broker, name
        self.kafka = stack.enter_context(contextlib.closing(log_in(broker, "PLAIN", name, name)))
        self.crs2 = stack.enter_context(broker.client())
        self.crs2.call("AUTH", principal=name, token=name)
        self.srwv = stack.enter_context(srwv_wire.Client(broker.listen))
        self.srwv.call("authenticate", principal=name, token=name)

    def http(self, method, path, body=None):
        login = base64.b64encode(f"{self.name}:{self.name}".encode()).decode()
        headers = {"Authorization": f"Basic {login}", "Content-Type": "application/json"}
        with contextlib.closing(http.client.HTTPConnection(self.broker.http, timeout=30 * SLOWNESS)) as connection:
            connection.request(method, path, body and json.dumps(body), headers)
            return connection.getresponse().status

    def grant(self, principal, operation, resource, name, is_prefix=False, allows=True, host="*"):
        entry = dict(resource_type=RESOURCES[resource], resource_name=name, resource_pattern_type=3 + is_prefix)
        entry.update(principal=f"User:{principal}", host=host, operation=OPERATIONS[operation])
        [row] = self.kafka.call("create_acls", 1, creations=[entry | {"permission_type": 2 + allows}])["results"]
        assert row["error_code"] == 0

    def create(self, topic):
        topics = [{"name": topic, "num_partitions": 1, "replication_factor": -1}]
        return self.kafka.call("create_topics", 4, topics=topics)["topics"][0]["error_code"]

    def delete(self, topic):
        return self.kafka.call("delete_topics", 1, topic_names=[topic])["responses"][0]["error_code"]

    def describe(self, topic, creates=False):
        response = self.kafka.call("metadata", 4, topics=[{"name": topic}], allow_auto_topic_creation=creates)
        return response["topics"][0]["error_code"]

    def fetch(self, topic):
        """The outcomes of reading a topic through Kafka and HTTP."""
        partitions = [{"partition": 0, "fetch_offset": 0, "partition_max_bytes": 1000}]
        response = self.kafka.call("fetch", 12, topics=[{"topic": topic, "partitions": partitions}])
        return response["responses"][0]["partitions"][0]["error_code"], self.http(
            "GET", f"/api/v1/topics/{topic}/records"
        )

    def commit(self, group, topic):
        topics = [{"name": topic, "partitions": [{"partition_index": 0, "committed_offset": 0}]}]
        response = self.kafka.call("offset_commit", 7, group_id=group, generation_id_or_member_epoch=-1, topics=topics)
        return response["topics"][0]["partitions"][0]["error_code"]

    def crs2_error(self, command, **fields):
        with pytest.raises(BrokerError) as caught:
            self.crs2.call(command, **fields)
        return caught.value.code


@pytest.fixture(scope="module")
def dsn(cluster):
    return cluster.create_database()


@pytest.fixture(scope="module")
def broker(dsn, scratch):
    fleet = Fleet(scratch)
    yield start(fleet, dsn, scratch)
    fleet.stop()


@pytest.fixture
def stack():
    with contextlib.ExitStack() as stack:
        yield stack


@pytest.fixture
def root(broker, stack):
    return User(broker, "root", stack)


@pytest.fixture
def worker(broker, stack):
    return User(broker, "worker", stack)


@pytest.fixture
def app(broker, root, stack, new_name):
    """A user without permissions, as Kafka's tools create it."""
    name, salt = new_name(), b"0123456789abcdef"
    salted = hashlib.pbkdf2_hmac("sha256", name.encode(), salt, 4096)
    row = dict(name=name, mechanism=1, iterations=4096, salt=salt.hex(), salted_password=salted.hex())
    assert root.kafka.call("alter_user_scram_credentials", 0, upsertions=[row])["results"][0]["error_code"] == 0
    return User(broker, name, stack)


def test_reading_dead_letters_needs_the_current_right_to_read_their_source(dsn, root, worker, app, new_name):
    topic, suffix, allowed, denied = new_name(), ".dlq", (0, 200), (TOPIC_DENIED, 403)
    assert root.create(topic) == root.create(topic + suffix) == 0
    for user in (worker, app):
        root.grant(user.name, "read", "topic", topic + suffix)
        assert user.fetch(topic + suffix) == allowed  # no queue has used it yet
    sql(dsn, f"SELECT pgcursus.publish_now('{topic}', payload => 'x'::text)")
    sql(dsn, f"SELECT pgcursus.reject(receipt) FROM pgcursus.take('{topic}', '{topic}')")
    wait_until(lambda: app.fetch(topic + suffix) == denied)
    assert worker.fetch(topic + suffix) == allowed
    root.crs2.call("CREATE", topic=topic, auth_policy="deny_read")
    wait_until(lambda: worker.fetch(topic + suffix) == denied)
    pattern = dict(topic=topic + ".*", partition=0, offset=0, member="m")
    assert worker.crs2_error("CONSUME", **pattern) == "NOT_AUTHORIZED_FOR_TOPIC"
    root.grant(app.name, "read", "topic", topic)
    assert app.fetch(topic + suffix) == allowed


def test_a_prefix_grants_the_administration_of_its_topics_only(root, app, new_name):
    own, other = f"{app.name}-a", new_name()
    assert app.create(own) == TOPIC_DENIED
    root.grant(app.name, "all", "topic", app.name, is_prefix=True)
    assert (root.create(other), app.create(own), app.create(new_name())) == (0, 0, TOPIC_DENIED)
    assert app.http("PATCH", f"/api/v1/topics/{own}", {"partitions": 2}) == 204
    assert app.http("PATCH", f"/api/v1/topics/{other}", {"retention_ms": 1}) == 403
    assert app.crs2_error("DELETE", topic=other) == "NOT_AUTHORIZED_FOR_OPERATION"
    with pytest.raises(srwv_wire.Rejected):
        app.srwv.call("kv_create_bucket", name=own)
    assert app.http("POST", f"/subjects/{own}-value/versions", SCHEMA) == 200
    assert (app.delete(other), app.delete(own)) == (TOPIC_DENIED, 0)


def test_no_acl_lets_a_principal_change_a_policy(root, app):
    root.grant(app.name, "all", "topic", app.name)
    app.crs2.call("CREATE", topic=app.name)
    for setting in ({"auth_policy": "open"}, {"read_acl": app.name}, {"write_acl": app.name}):
        assert app.crs2_error("CREATE", topic=app.name, **setting) == "NOT_AUTHORIZED_FOR_OPERATION"
        assert app.http("PATCH", f"/api/v1/topics/{app.name}", setting) == 403


def test_create_on_the_cluster_creates_any_topic_but_alters_none(root, app):
    root.grant(app.name, "create", "cluster", "kafka-cluster")
    app.crs2.call("CREATE", topic=app.name)
    assert app.crs2_error("CREATE", topic=app.name, retention_hours=1) == "NOT_AUTHORIZED_FOR_OPERATION"
    assert [app.create(app.name + suffix) for suffix in (".dlq", ".DLQ")] == [0, 0]


def test_a_denied_principal_cannot_tell_whether_a_topic_exists(root, app, new_name):
    present, absent = new_name(), new_name()
    root.create(present)
    root.grant(app.name, "read", "group", app.name)
    for topic in (present, absent):
        assert (app.describe(topic), app.delete(topic), app.create(topic)) == (TOPIC_DENIED,) * 3
        assert app.crs2_error("DESCRIBE", topic=topic) == "NOT_AUTHORIZED_FOR_TOPIC"
        assert app.crs2_error("REGISTER_GROUP", group=app.name, pattern=topic + "*") == "NOT_AUTHORIZED_FOR_TOPIC"
        assert app.http("GET", f"/api/v1/topics/{topic}") == 403
    root.grant(app.name, "describe", "topic", absent)
    assert app.describe(absent) == UNKNOWN_TOPIC


def test_an_idempotent_producer_needs_write_on_some_topic(root, app):
    assert app.kafka.call("init_producer_id", 1, transactional_id=None)["error_code"] == CLUSTER_DENIED
    root.grant(app.name, "write", "topic", app.name)
    assert app.kafka.call("init_producer_id", 1, transactional_id=None)["error_code"] == 0


def test_deleting_a_group_needs_delete_in_every_protocol(root, worker, new_name):
    name = new_name()
    assert (root.create(name), root.commit(name, name)) == (0, 0)
    root.grant("worker", "read", "group", name)
    root.grant("other", "read", "group", name)  # this closes the group to the worker
    assert worker.kafka.call("delete_groups", 1, groups_names=[name])["results"][0]["error_code"] == GROUP_DENIED
    assert worker.http("DELETE", f"/api/v1/groups/{name}") == 403
    with pytest.raises(srwv_wire.Rejected):
        worker.srwv.call("delete_group", group_id=name)
    root.grant("worker", "delete", "group", name)
    worker.srwv.call("delete_group", group_id=name)


def test_groups_and_subjects_follow_a_closed_topic(root, worker, new_name):
    name = new_name()
    root.crs2.call("CREATE", topic=name, auth_policy="acl", read_acl="root", write_acl="root")
    assert root.commit(name, name) == 0
    assert worker.kafka.call("describe_groups", 0, groups=[name])["groups"][0]["error_code"] == GROUP_DENIED
    assert worker.kafka.call("leave_group", 0, group_id=name, member_id="m")["error_code"] == GROUP_DENIED
    subject = f"/subjects/{name}-value"
    assert worker.http("POST", f"/subjects/{new_name()}-value/versions", SCHEMA) == 200
    assert root.http("POST", subject + "/versions", SCHEMA) == 200
    assert [worker.http("GET", subject + "/versions"), worker.http("DELETE", subject)] == [403, 403]
    root.grant("worker", "all", "topic", f"_schema_{name}-value")
    assert [worker.http("DELETE", subject), worker.http("DELETE", subject + "?permanent=true")] == [200, 403]


@pytest.mark.parametrize("entries", [[("*", True, "*"), ("worker", False, "*")], [("*", True, "192.0.2.1")]])
def test_disconnecting_does_not_lift_an_acl(broker, dsn, root, stack, new_name, entries):
    topic = new_name()
    root.create(topic)
    # An entry for all principals would let those of other tests write to some topic.
    own = dict(resource_type_filter=RESOURCES["topic"], resource_name_filter=topic, pattern_type_filter=3)
    anything = dict(principal_filter=None, host_filter=None, operation=1, permission_type=1)
    stack.callback(root.kafka.call, "delete_acls", 1, filters=[own | anything])
    for principal, allows, host in entries:
        root.grant(principal, "write", "topic", topic, allows=allows, host=host)
    for _ in range(20):
        with broker.client() as client:
            client.call("AUTH", principal="worker", token="worker")
            client.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
            client.send("HELP")
            client.send("PUBLISH", dict(topic=topic, producerId="p", message="x"))
            client.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 0)
            client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    root.crs2.call("PUBLISH", topic=topic, producerId="root", message="allowed")
    assert sql(dsn, f"SELECT count(*) FROM pgcursus.records WHERE topic = '{topic}'") == [["1"]]


@pytest.mark.slow
def test_one_broker_that_requires_acls_binds_all_brokers_and_sql(cluster, scratch, stack):
    fleet, dsn = Fleet(scratch), cluster.create_database()
    stack.callback(fleet.stop)
    lenient = start(fleet, dsn, scratch)
    root, worker = User(lenient, "root", stack), User(lenient, "worker", stack)
    may_read = "SELECT pgcursus_internal.is_authorized('pgcursus_reader', 'fetch', 'topic', 't')"
    assert (root.create("t"), worker.describe("t"), sql(dsn, may_read)) == (0, 0, [["t"]])
    start(fleet, dsn, scratch, allow_everyone_if_no_acl_found="false")
    wait_until(lambda: worker.describe("t") == TOPIC_DENIED)
    assert (root.describe("t"), sql(dsn, may_read)) == (0, [["f"]])
    root.grant("worker", "read", "topic", "t")
    assert worker.describe("t") == 0


def test_a_subscription_needs_only_describe_on_its_topics(root, app):
    member = group_member.Member(app.kafka, app.name, "m", [app.name], topic_partitions=[])
    assert root.create(app.name) == 0
    group_member.set_generous_timeouts(root.kafka, app.name)
    root.grant(app.name, "read", "group", app.name)
    assert member.send(**member.fields)["error_code"] == TOPIC_DENIED
    root.grant(app.name, "describe", "topic", app.name)
    assert len(member.heartbeat().assigned) == 1 and member.commit(app.name, 0) == TOPIC_DENIED


def test_the_internal_topics_of_a_streams_group_are_created_with_the_rights_of_the_member(root, app):
    source, missing_internal_topics = f"{app.name}-source", 3
    assert root.create(source) == 0
    group_member.set_generous_timeouts(root.kafka, app.name)
    member = streams_member.Member(app.kafka, app.name, streams_member.counting_topology(source, app.name))
    root.grant(app.name, "read", "group", app.name)
    root.grant(app.name, "describe", "topic", source)
    assert member.send()["error_code"] == TOPIC_DENIED
    root.grant(app.name, "describe", "topic", app.name, is_prefix=True)
    assert "permission denied" in member.heartbeat().heartbeat().statuses[missing_internal_topics]
    assert root.describe(f"{app.name}-changelog") == UNKNOWN_TOPIC
    root.grant(app.name, "create", "topic", app.name, is_prefix=True)
    assert missing_internal_topics not in member.heartbeat().heartbeat().statuses


def test_a_pattern_keeps_a_topic_that_acls_hide_from_another_client(root, worker, new_name):
    stem = new_name()
    pattern = dict(group=stem, pattern=f"{stem}.*", resubscribe="true")
    assert root.create(f"{stem}.a") == root.create(f"{stem}.hidden") == 0
    root.grant("worker", "read", "topic", f"{stem}.hidden", allows=False)
    root.crs2.call("REGISTER_GROUP", **pattern)
    with pytest.raises(BrokerError) as caught:
        worker.crs2.call("REGISTER_GROUP", **pattern)
    assert "hidden" not in str(caught.value)
    assert root.crs2.call("GROUP_STATUS", group=stem).json["topics"] == [f"{stem}.a", f"{stem}.hidden"]
