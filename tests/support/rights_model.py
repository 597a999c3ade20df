"""Random users and ACL entries, and the access that real requests find. It also works with the brokers of earlier releases."""

import base64
import collections
import contextlib

import psycopg

from api_client import Api
from credentials import log_in
from harness import sql
from kafka_requests import Kafka
from registry_client import Registry

ROOT = [{"principal": "root", "password": "secret", "permissions": ["*"]}]
USERS = ["ann", "bob", "eve"]
ROLES = ["model_app", "model_team"]  # the first is a member of the second
PERMISSIONS = ["admin", "topic.read", "topic.write", "group", "transaction"]
POLICIES = {
    "hr.pay": {},
    "hr.leave": {"auth_policy": "acl", "read_acl": ["ann", "role:model_app"], "write_acl": ["bob"]},
    "orders": {},
    "frozen": {"auth_policy": "deny_write"},
    "misc": {},
}
EXISTING = {
    "topic": [*POLICIES, "orders.dlq"],
    "group": ["g.orders", "g.leave"],
    "subject": ["orders-value", "free"],
    "bucket": ["b"],
}
FUTURE = {
    "topic": ["hr.new", "hr.pay2", "later", "zoo"],
    "group": ["g.new", "zoo"],
    "transactional_id": ["tx.1", "zoo"],
}
PATTERNS = {
    "topic": [
        "*",
        "hr.*",
        "hr.p*",
        "hr.pay",
        "hr.leave",
        "orders",
        "frozen",
        "later",
        "_schema_orders-value",
        "_schema_*",
        "_kv_b",
    ],
    "group": ["*", "g.*", "g.leave", "g.new"],
    "transactional_id": ["tx.*"],
    "cluster": ["kafka-cluster"],
}
OPERATIONS = {
    "topic": ["read", "write", "read", "write", "all", "describe", "create", "describe_configs"],
    "group": ["read", "describe", "all"],
    "transactional_id": ["write", "describe"],
    "cluster": ["create", "describe"],
}
DENIED = {29, 30, 31, 53}  # Kafka's codes for a topic, a group, the cluster and a transactional ID
SCHEMA = '"string"'

Access = collections.namedtuple("Access", "principal resource name operation")


def api_of(broker, user):
    return Api(broker, Authorization="Basic " + base64.b64encode(f"{user}:secret".encode()).decode())


def create_resources(broker):
    root = api_of(broker, "root")
    for name in POLICIES:
        sql(broker.dsn, f"SELECT pgcursus.create_topic('{name}', 1)")
    sql(
        broker.dsn,
        """CREATE ROLE model_team IN ROLE pgcursus_reader; CREATE ROLE model_app IN ROLE model_team, pgcursus_writer;
           SELECT pgcursus.create_bucket('b')""",
    )
    with contextlib.closing(log_in(broker, "PLAIN", "root", "secret", Kafka)) as kafka:
        assert kafka.commit("g.leave", "hr.leave", {0: 0}) == kafka.commit("g.orders", "orders", {0: 0}) == [0]
    sql(
        broker.dsn,
        "SELECT pgcursus_internal.dead_letter_topic(log_id, '.dlq') FROM pgcursus_internal.topic_definitions WHERE name = 'orders'",
    )
    for subject in EXISTING["subject"]:
        assert Registry(broker, "root:secret").register(subject, SCHEMA)[0] == 200
    for name, policy in POLICIES.items():
        if policy:
            status, response, _ = root.request("PATCH", f"/api/v1/topics/{name}", policy)
            assert status < 300, response


def random_permissions(generator):
    return [name for name in PERMISSIONS if generator.random() < (0.15 if name == "admin" else 0.55)]


def random_entry(generator):
    """The parameters of POST /acls. The clients connect from 127.0.0.1."""
    kind = generator.choices(list(PATTERNS), [12, 4, 1, 1])[0]
    name = generator.choice(PATTERNS[kind])
    is_prefix = name != "*" and name.endswith("*")
    principal = generator.choice([*USERS, *USERS, "*", *(f"role:{role}" for role in ROLES)])
    return {
        "resource_type": kind,
        "resource_name": name.removesuffix("*") if is_prefix else name,
        "pattern_type": "prefixed" if is_prefix else "literal",
        "principal": f"User:{principal}",
        "host": generator.choices(["*", "127.0.0.1", "10.0.0.0/8"], [10, 1, 1])[0] if principal in USERS else "*",
        "operation": generator.choice(OPERATIONS[kind]),
        "permission": generator.choices(["allow", "deny"], [3, 1])[0],
    }


def kafka_requests(kafka, resource, name):
    """Maps operations, as a preview names them, to the error code of a request that needs only that right."""
    if resource == "topic":
        new_topic = dict(name=name, num_partitions=1, replication_factor=1)
        configs = [dict(resource_type=2, resource_name=name)]
        return {
            "read": kafka.fetch(name, 1 << 40)["error_code"],
            "write": kafka.produce(name, "x")[0],
            "describe": kafka.metadata(name)["error_code"],
            "create": kafka.call("create_topics", 7, topics=[new_topic], validate_only=True)["topics"][0]["error_code"],
            "describe_configs": kafka.call("describe_configs", 4, resources=configs)["results"][0]["error_code"],
        }
    found = kafka.call("find_coordinator", 3, key=name, key_type=resource != "group")["error_code"]
    if resource == "group":
        beat = kafka.call("heartbeat", 4, group_id=name, generation_id=1, member_id="m")["error_code"]
        return {"read": beat, "describe": found}
    ended = kafka.call("end_txn", 3, transactional_id=name, producer_id=1 << 40, producer_epoch=0, committed=False)
    return {"write": ended["error_code"], "describe": found}


def user_access(broker, user):
    with contextlib.closing(log_in(broker, "PLAIN", user, "secret", Kafka)) as kafka:
        for resource in FUTURE:
            for name in EXISTING.get(resource, []) + FUTURE[resource]:
                codes = kafka_requests(kafka, resource, name)
                yield from (Access(user, resource, name, each) for each, code in codes.items() if code not in DENIED)
    registry = Registry(broker, f"{user}:secret")
    for name in EXISTING["subject"]:
        if registry.request("GET", f"/subjects/{name}/versions")[0] == 200:
            yield Access(user, "subject", name, "describe")
        if registry.register(name, SCHEMA)[0] == 200:
            yield Access(user, "subject", name, "write")
    if api_of(broker, user).request("GET", "/api/v1/buckets/b/keys")[0] == 200:
        yield Access(user, "bucket", "b", "read")


def role_access(connection, role):
    calls = {
        ("topic", "read"): "SELECT FROM pgcursus.read(%s, 0, 0, 1)",
        ("topic", "write"): "SELECT pgcursus.publish(%s, 'k', 'v')",
        ("bucket", "read"): "SELECT pgcursus.kv_get(%s, 'k')",
        ("bucket", "write"): "SELECT pgcursus.kv_put(%s, 'k', 'v'::text)",
    }
    for (resource, operation), call in calls.items():
        for name in EXISTING[resource]:
            with contextlib.suppress(psycopg.errors.InsufficientPrivilege):
                with connection.transaction(force_rollback=True):
                    connection.execute(f"SET LOCAL ROLE {role}")
                    connection.execute(call, [name])
                yield Access(f"role:{role}", resource, name, operation)


def observe(broker):
    """The set of all that the stored users and the roles may do."""
    with psycopg.connect(broker.dsn, autocommit=True) as connection:
        users = [name for [name] in connection.execute("SELECT principal FROM pgcursus.list_users()")]
        found = {access for role in ROLES for access in role_access(connection, role)}
    return found | {access for user in users for access in user_access(broker, user)}
