"""Kafka's delegation token APIs (KIP-48, KIP-373)."""

import base64
import contextlib
import json
import re

import pytest

import java_programs
from credentials import log_in
from harness import wait_until

NOT_FOUND, OWNER_MISMATCH, NOT_ALLOWED, AUTHORIZATION_FAILED, EXPIRED, INVALID_PRINCIPAL_TYPE = 62, 63, 64, 65, 66, 67
USERS = [{"principal": "root", "token": "secret", "permissions": ["*"]}] + [
    {"principal": name, "token": "secret", "permissions": ["topic.read"]} for name in ("ann", "bob", "eve")
]
DAY_MS = 86400000


@pytest.fixture
def secured(start_broker, database):
    return start_broker(database, enable_sasl=True, sasl_users=json.dumps(USERS))


@pytest.fixture
def users(secured):
    """The connections of root, ann, bob and eve."""
    with contextlib.ExitStack() as stack:
        yield [
            stack.enter_context(contextlib.closing(log_in(secured, "PLAIN", user["principal"], "secret")))
            for user in USERS
        ]


def principal(name, kind="User"):
    return {"principal_type": kind, "principal_name": name}


def create(client, owner="", **fields):
    return client.call("create_delegation_token", 3, owner_principal_type="User", owner_principal_name=owner, **fields)


def described(client, owners=None):
    return [token["token_id"] for token in client.call("describe_delegation_token", 3, owners=owners)["tokens"]]


def renew(client, token, period_ms=-1):
    return client.call("renew_delegation_token", 2, hmac=token["hmac"], renew_period_ms=period_ms)


def expire(client, token, period_ms=-1):
    return client.call("expire_delegation_token", 2, hmac=token["hmac"], expiry_time_period_ms=period_ms)


def log_in_with(broker, token):
    return log_in(broker, "SCRAM-SHA-256", token["token_id"], base64.b64encode(bytes.fromhex(token["hmac"])).decode())


def test_the_owner_and_the_renewers_manage_a_token(secured, users):
    root, ann, bob, eve = users
    token = create(ann, renewers=[principal("bob")], max_lifetime_ms=3 * DAY_MS)
    issued = token["issue_timestamp_ms"]
    assert (token["expiry_timestamp_ms"] - issued, token["max_timestamp_ms"] - issued) == (DAY_MS, 3 * DAY_MS)
    assert create(ann, renewers=[principal("bob", "Group")])["error_code"] == INVALID_PRINCIPAL_TYPE
    with contextlib.closing(log_in_with(secured, token)) as holder:
        assert create(holder)["error_code"] == renew(holder, token)["error_code"] == NOT_ALLOWED

    only = [token["token_id"]]
    assert [described(user) for user in users] == [only, only, only, []]
    assert [described(root, owners) for owners in ([], [principal("eve")], [principal("bob")])] == [[], [], only]
    assert renew(eve, token)["error_code"] == expire(root, token)["error_code"] == OWNER_MISMATCH
    assert issued + DAY_MS <= renew(bob, token, 9 * DAY_MS)["expiry_timestamp_ms"] < issued + 2 * DAY_MS
    assert expire(ann, token, 9 * DAY_MS)["expiry_timestamp_ms"] == token["max_timestamp_ms"]
    assert expire(bob, token)["error_code"] == 0
    assert renew(ann, token)["error_code"] == NOT_FOUND
    assert log_in_with(secured, token) is None

    brief = create(ann, max_lifetime_ms=1)
    wait_until(lambda: renew(ann, brief)["error_code"] in (EXPIRED, NOT_FOUND), what="the token's expiry")


def test_acls_grant_access_to_the_tokens_of_other_users(users):
    root, ann, bob, eve = users

    def allow(user, operation, resource_type, name):
        entry = dict(resource_type=resource_type, resource_name=name, resource_pattern_type=3, operation=operation)
        entry |= dict(principal=f"User:{user}", host="*", permission_type=3)
        assert root.call("create_acls", 3, creations=[entry])["results"][0]["error_code"] == 0

    assert create(bob, "ann")["error_code"] == AUTHORIZATION_FAILED
    allow("bob", 13, 7, "User:ann")  # CreateTokens
    token, other = create(bob, "ann"), create(ann)
    assert (token["principal_name"], token["token_requester_principal_name"]) == ("ann", "bob")
    assert create(bob, "root")["error_code"] == AUTHORIZATION_FAILED
    assert create(root, "missing")["error_code"] == create(root, token["token_id"])["error_code"] == 42
    assert described(bob) == [token["token_id"]] and renew(bob, token)["error_code"] == 0
    allow("eve", 8, 6, other["token_id"])  # Describe
    assert described(eve) == [other["token_id"]]
    allow("eve", 14, 7, "User:ann")  # DescribeTokens
    create(root)
    assert described(eve) == [token["token_id"], other["token_id"]]


@pytest.mark.slow
def test_kafkas_tool_creates_a_token_with_which_a_java_client_logs_in(secured, tmp_path):
    def run(tool, login, *arguments):
        config = tmp_path / "client.properties"
        config.write_text(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\n"
            f"sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required {login};\n"
        )
        options = ["--bootstrap-server", secured.listen, "--command-config", config]
        return java_programs.run(f"org.apache.kafka.tools.{tool}", *options, *arguments)

    password = 'username="ann" password="secret"'
    created = run("DelegationTokenCommand", password, "--create", "--max-life-time-period", -1)
    token_id, hmac = re.search(r"^(token-\S+) +(\S+)", created.stdout, re.MULTILINE).groups()
    token = f'username="{token_id}" password="{hmac}" tokenauth=true'
    assert run("TopicCommand", token, "--list").returncode == 0
    assert (
        run("DelegationTokenCommand", password, "--expire", "--hmac", hmac, "--expiry-time-period", -1).returncode == 0
    )
    assert log_in(secured, "PLAIN", token_id, hmac) is None
