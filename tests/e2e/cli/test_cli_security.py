"""The `user`, `acl`, `quota` and `audit` commands, on a broker without an HTTP port and without database credentials."""

import contextlib
import json
import subprocess

import pytest

from cli_command import run
from credentials import log_in
from fleet import Fleet
from harness import CLI, sql

pytestmark = pytest.mark.gate

ROOT = {"principal": "root", "password": "secret", "permissions": ["*"]}


@pytest.fixture(scope="module")
def secure(cluster, scratch):
    fleet = Fleet(scratch)
    yield fleet.start(cluster.create_database(), enable_sasl=True, http="off", sasl_users=json.dumps([ROOT]))
    fleet.stop()


class Session:
    """Runs commands as a user."""

    def __init__(self, broker, user, password):
        self.broker, self.options = broker, ("--user", user, "--password", password)

    def succeed(self, *words):
        status, out, errors = run(self.broker, *self.options, *words)
        assert status == 0, errors
        return out

    def rows(self, *words):
        return [json.loads(line) for line in self.succeed("--json", *words).splitlines()]

    def fail(self, *words, status=1):
        result = run(self.broker, *self.options, *words)
        assert result[:2] == (status, ""), result
        return result[2]

    def add_user(self, name, *options):
        return Session(self.broker, name, self.succeed("user", "add", name, *options).strip())


@pytest.fixture
def root(secure):
    return Session(secure, "root", "secret")


def test_a_user_is_created_changed_and_removed(secure, root):
    name = "ann/ü %41"
    ann = root.add_user(name, "--permissions", "topic.read, group")
    ann.succeed("topic", "list")
    log_in(secure, "SCRAM-SHA-512", name, ann.options[-1]).close()
    users = {row["principal"]: row for row in root.rows("user", "list")}
    assert (users[name]["permissions"], users[name]["source"]) == (["group", "topic.read"], "database")
    assert users["root"]["source"] == "configuration"
    assert 'permission "admin" is required' in ann.fail("user", "add", name, "--permissions", "*", "--keep-password")

    root.succeed("user", "add", name, "--permissions", "admin", "--keep-password")
    assert name in ann.succeed("user", "list")
    assert "already exists. Use --replace" in root.fail("user", "add", name)
    renewed = root.add_user(name, "--replace")
    assert "authentication failed" in ann.fail("user", "list")
    root.succeed("user", "remove", name)
    assert "authentication failed" in renewed.fail("user", "list")
    assert f'user "{name}" does not exist' in root.fail("user", "remove", name)


def test_changes_of_rights_print_their_preview(secure, root):
    def errors_of(*words):
        status, _, errors = run(secure, *root.options, *words)
        assert status == 0, errors
        return errors

    root.succeed("topic", "create", "pay")
    clerk = root.add_user("clerk", "--permissions", "topic.read")
    entry = ("--principal", "clerk", "--topic", "pay", "--operation", "write")
    assert "the user lacks the permission topic.write" in root.succeed("acl", "create", *entry)
    as_acl_user = ("user", "add", "clerk", "--keep-password", "--kind", "acl")
    assert 'User "clerk" gains write and subscribe on topic "pay".' in errors_of(*as_acl_user, "--dry-run")
    assert 'User "clerk" loses read' in errors_of("user", "remove", "clerk", "--dry-run")
    assert 'User "clerk" loses read' in errors_of("user", "add", "clerk", "--keep-password", "--permissions", "")
    clerk.fail("consume", "pay", "-e")
    assert 'User "clerk" gains write and describe on topic "pay".' in errors_of(*as_acl_user)
    assert "NO EFFECT" not in root.succeed("acl", "list", "--principal", "clerk")
    assert 'User "clerk" loses write and describe on topic "pay".' in errors_of("acl", "delete", *entry)


def test_keeping_access_does_not_override_an_entry_inside_a_closed_prefix(secure, root):
    ann = root.add_user("keeper", "--permissions", "topic.read")
    for topic in "hr.closed", "hr.own", "hx":
        root.succeed("topic", "create", topic)
    create = "acl", "create", "--operation", "read", "--principal"
    root.succeed(*create, "hr", "--topic", "hr.", "--prefixed")
    root.succeed(*create, "keeper", "--topic", "hr.own")
    root.succeed(*create, "other", "--topic", "h", "--prefixed", "--keep-access")
    ann.succeed("consume", "hr.own", "-e")
    ann.succeed("consume", "hx", "-e")
    ann.fail("consume", "hr.closed", "-e")


def test_an_entry_without_effect_on_a_role_is_marked(secure, root, new_name):
    role = new_name().replace("-", "_")
    create = "acl", "create", "--topic", role, "--principal", f"role:{role}", "--operation"
    assert "the role does not exist" in root.succeed(*create, "read", "--dry-run")
    sql(secure.dsn, f'CREATE ROLE "{role}" IN ROLE pgcursus_reader')
    assert "the role is not a writer" in root.succeed(*create, "write", "--dry-run")
    assert "NO EFFECT" not in root.succeed(*create, "read")
    root.succeed(*create, "read", "--deny")
    assert "a deny entry overrides it" in root.succeed("acl", "list", "--topic", role)
    sql(secure.dsn, f'DROP ROLE "{role}"')


def test_the_first_user_needs_the_database(secure):
    status, out, errors = run(secure, "user", "add", "first")
    assert (status, out) == (1, "") and "to create the first user, add --database" in errors
    subprocess.run([CLI, "user", "add", "first", "--database", secure.dsn], check=True, capture_output=True)


@pytest.mark.parametrize(
    "words, status, message",
    [
        ("user add role:x", 1, 'invalid user name "role:x". Use 1 to 249 bytes'),
        ("user add x --permissions read", 1, "The permissions are admin, topic.read"),
        ("user add x --permissions admin --keep-password", 1, "so a password is required"),
        ("user add x --kind other", 1, "The kinds are acl and permissions"),
        ("user remove nobody --dry-run", 1, 'user "nobody" does not exist'),
        ("quota set --principal role:app request_rate=1", 1, "quotas do not apply to database roles"),
        ("user add root --replace", 1, "defined in the setting sasl_users"),
        ("user remove root", 1, "defined in the setting sasl_users"),
        ("acl create --principal x --topic t --operation read,reed", 1, 'operation "reed": expected all, read,'),
        ("acl create --principal Group:x --topic t --operation read", 1, "expected the form User:NAME"),
        ("acl create --principal x --topic order* --operation read --deny", 1, 'invalid ACL resource name "order*"'),
        ("acl create --principal x --bucket a,b --operation read --deny", 1, "one topic or prefix"),
        ("acl create --principal x --topic t --operation read --host db1 --deny", 1, 'invalid ACL host "db1"'),
        ("acl create --principal x --topic t --operation read --host 1/99", 1, 'invalid ACL host "1/99"'),
        (f"acl create --principal {'x' * 600} --topic t --operation read", 1, "at most 500 bytes"),
        ("acl create --principal x --operation read", 2, "a resource such as --topic"),
        ("acl create --principal x --operation read --topic t --group g", 2, "only one resource"),
        ("acl create --principal x --topic * --prefixed --operation read", 1, 'invalid ACL prefix "*"'),
        ("acl list --operation reed", 1, 'invalid ACL operation "reed"'),
        ("acl delete --operation read", 1, "a principal or a resource name is required"),
        ("acl delete --principal x", 1, "no ACL entry matches"),
        ("quota set request_rate=1", 2, "--principal or --client-id is required"),
        ("quota set --principal x request_rate=1k", 2, "expected NAME=INTEGER"),
        ("quota set --principal x request_rate=0", 1, 'invalid value 0 for quota "request_rate"'),
        ("quota set --principal x rate=1", 1, 'unknown quota "rate": expected producer_byte_rate'),
        ("quota set --client-id x max_topics=1", 1, "applies to users, not to client IDs"),
        ("audit --outcome bad", 2, "expected ok, unauthenticated"),
    ],
    ids=lambda value: str(value)[:60],
)
def test_invalid_input_is_explained(root, words, status, message):
    assert message in root.fail(*words.split(), status=status)


def test_acls_take_effect_and_are_listed_and_deleted(root):
    shop = root.add_user("shop")
    root.succeed("topic", "create", "shop-orders")
    shop.fail("consume", "shop-orders", "-e")
    root.succeed("acl", "create", "--principal", "shop", "--topic", "shop-", "--prefixed", "--operation", "read,write")
    root.succeed("acl", "create", "--principal", "shop", "--group", "*", "--operation", "read")
    shop.succeed("consume", "shop-orders", "-e")
    shop.fail("acl", "create", "--principal", "shop", "--cluster", "--operation", "all")
    assert [row["operation"] for row in root.rows("acl", "list", "--topic", "shop-orders")] == ["read", "write"]

    [denial] = root.rows(
        "acl", "create", "--principal", "shop", "--topic", "shop-orders", "--operation", "all", "--deny"
    )
    shop.fail("consume", "shop-orders", "-e")
    assert root.rows("acl", "delete", "--topic", "shop-orders") == [
        {name: denial[name] for name in denial if name != "problem"}
    ]
    assert len(root.rows("acl", "delete", "--principal", "shop", "--dry-run")) == 3
    shop.succeed("consume", "shop-orders", "-e")
    assert len(root.rows("acl", "delete", "--principal", "User:shop")) == 3
    shop.fail("consume", "shop-orders", "-e")
    [entry] = root.rows("acl", "create", "--principal", "role:app", "--bucket", "*", "--operation", "read")
    assert [entry[part] for part in ("principal", "resource_name", "pattern_type")] == [
        "User:role:app",
        "_kv_",
        "prefixed",
    ]


@pytest.mark.slow
@pytest.mark.parametrize("mode", ["-e", "--stream"])
def test_consume_needs_only_the_acls_that_a_kafka_consumer_needs(secure, root, new_name, mode):
    name = new_name()
    reader = root.add_user(name)
    root.succeed("topic", "create", name)
    assert run(secure, *root.options, "produce", name, data=b"a\nb\n")[0] == 0
    root.succeed("acl", "create", "--principal", name, "--topic", name, "--operation", "read")
    assert reader.succeed("consume", name, mode, "-n", 2) == "a\nb\n"
    assert f"access to group {name}" in reader.fail("consume", name, mode, "-g", name)
    root.succeed("acl", "create", "--principal", name, "--group", name, "--operation", "read")
    assert [reader.succeed("consume", name, mode, "-g", name, "-n", 1) for _ in "ab"] == ["a\n", "b\n"]


@pytest.mark.slow
def test_long_lists_are_complete(secure, root):
    sql(
        secure.dsn,
        "SELECT pgcursus_internal.add_acl_entries(array_agg('topic'::text), array_agg('t' || n), array_agg('literal'::text),"
        " array_agg('User:many'::text), array_agg('*'::text), array_agg('read'::text), array_agg('allow'::text))"
        " FROM generate_series(1, 1100) n",
    )
    names = {f"t{n}" for n in range(1, 1101)}
    assert sorted(row["resource_name"] for row in root.rows("acl", "list", "--principal", "many")) == sorted(names)
    assert names <= {row["object_name"] for row in root.rows("audit", "--search", "create_acl", "-n", 5000)}
    assert len(root.rows("audit", "-n", 1001)) == 1001


def test_quotas_are_those_of_kafka_and_take_effect(secure, root):
    limited = root.add_user("limited", "--permissions", "*")
    root.succeed("quota", "set", "--principal", "limited", "max_topics=0", f"producer_byte_rate={2**53 + 1}")
    root.succeed("quota", "set", "--client-id", "*", "consumer_byte_rate=1000000000")
    assert "max_topics" in limited.fail("topic", "create", "limited")
    assert ["limited", "-", "producer_byte_rate", str(2**53 + 1)] in map(
        str.split, root.succeed("quota", "list").split("\n")
    )
    with contextlib.closing(log_in(secure, "PLAIN", "root", "secret")) as kafka:
        assert len(kafka.call("describe_client_quotas", 1, components=[])["entries"]) == 2
    root.succeed("quota", "delete", "--principal", "limited", "max_topics")
    limited.succeed("topic", "create", "limited")
    root.succeed("quota", "delete", "--principal", "limited")
    assert root.rows("quota", "list") == [dict(principal=None, client_id="*", values={"consumer_byte_rate": 10**9})]


def test_the_audit_log_names_the_client_and_hides_control_characters(secure, root):
    root.add_user("auditor", "--permissions", "admin").succeed(
        "quota", "set", "--principal", "a\x1b[2Jb", "max_topics=1"
    )
    [event] = root.rows("audit", "--principal", "auditor", "--outcome", "ok", "--search", "SET_QUOTA")
    assert [event[name] for name in ("address", "protocol", "object_name")] == ["127.0.0.1", "crs2", "a\x1b[2Jb"]
    assert "a [2Jb" in root.succeed("audit", "--principal", "auditor")


@pytest.mark.slow
def test_a_search_of_the_audit_log_continues_past_empty_pages(start_broker, database):
    broker = start_broker(database)
    run(broker, "topic", "create", "needle")
    sql(
        database,
        "INSERT INTO pgcursus_internal.audit_events"
        " (event_id, occurred_at, operation, outcome, details, occurrences, database_user)"
        " SELECT n, now(), 'login', 'ok', '{}', 1, 'x' FROM generate_series(1000001, 1050001) n",
    )
    assert "create_topic" in run(broker, "audit", "--search", "needle")[1]
