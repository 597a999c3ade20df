"""The principal of a client certificate, with and without ssl_principal_mapping_rules.

tests/differential/test_certificates.py compares the principals themselves with Kafka's.
"""

import contextlib
import json
import subprocess

import pytest

import harness
import kafka_wire
from certificates import CertificateAuthority
from fleet import Fleet
from harness import sql, wait_until

pytestmark = pytest.mark.gate

ALLOWED, DENIED, CLOSED = 0, 29, None
PERMISSIONS = {"staff": ["topic.read"], "CN=ops,O=Example": ["*"], "CN=known": []}
RULES = {"none": "", "subjects": "DEFAULT", "mapped": "RULE:^CN=([^,]*).*$/app-$1/L,RULE:^OU=(.*)$/$1/"}


@pytest.fixture(scope="module")
def ca(tmp_path_factory):
    return CertificateAuthority(tmp_path_factory.mktemp("certificates"))


@pytest.fixture(scope="module")
def dsn(cluster):
    return cluster.create_database()


@pytest.fixture(scope="module")
def brokers(dsn, scratch, ca):
    certificate, key = ca.issue("localhost")
    users = [{"principal": name, "password": "secret", "permissions": each} for name, each in PERMISSIONS.items()]
    settings = dict(use_tls=True, tls_cert_path=certificate, tls_key_path=key, tls_ca_path=ca.certificate)
    settings |= dict(enable_sasl=True, sasl_users=json.dumps(users))
    fleet = Fleet(scratch)
    yield {name: fleet.start(dsn, ssl_principal_mapping_rules=rules, **settings) for name, rules in RULES.items()}
    fleet.stop()


@pytest.fixture
def expect(brokers, ca, dsn, new_name):
    """Creates a topic with entries for reading, and checks the outcome of a fetch through each broker."""

    def fetch(broker, context, topic):
        request = [{"topic": topic, "partitions": [{"partition": 0, "fetch_offset": 0, "partition_max_bytes": 1000}]}]
        with contextlib.suppress(OSError, EOFError):
            with contextlib.closing(kafka_wire.Client(broker.listen, tls=context)) as client:
                return client.call("fetch", 12, topics=request)["responses"][0]["partitions"][0]["error_code"]

    def expect(subject, entries, **outcomes):
        topic, context = new_name(), ca.client_context(ca.issue(subject, into="client"))
        for principal, permission in entries.items():
            sql(dsn, f"SELECT pgcursus.add_acl_entry('topic', '{topic}', 'User:{principal}', 'read', '{permission}')")
        sql(dsn, f"SELECT pgcursus.create_topic('{topic}', 1)")
        wait_until(lambda: {name: fetch(brokers[name], context, topic) for name in RULES} == outcomes)

    return expect


def test_an_entry_for_the_principal_admits_a_client_without_a_user(expect):
    expect(r"/CN=billing\/api", {"CN=billing/api": "allow"}, none=CLOSED, subjects=ALLOWED, mapped=DENIED)
    expect("/O=Example/CN=Billing", {"app-billing": "allow"}, none=CLOSED, subjects=DENIED, mapped=ALLOWED)


def test_only_without_rules_does_the_common_name_select_a_user(expect):
    expect("/O=Example/CN=staff", {}, none=ALLOWED, subjects=DENIED, mapped=DENIED)


def test_a_user_with_the_subject_as_its_name_gives_its_permissions(expect):
    expect("/O=Example/CN=ops", {"other": "allow"}, none=ALLOWED, subjects=ALLOWED, mapped=DENIED)
    expect("/CN=known", {"CN=known": "allow"}, none=ALLOWED, subjects=ALLOWED, mapped=DENIED)


def test_a_common_name_cannot_pose_as_the_subject_of_a_user(expect):
    expect("/O=Evil/CN=CN=ops,O=Example", {}, none=CLOSED, subjects=DENIED, mapped=DENIED)


@pytest.mark.parametrize("denied", ["staff", "CN=staff,O=Example"])
def test_a_deny_entry_applies_whatever_the_rules(expect, denied):
    expect("/O=Example/CN=staff", {"*": "allow"}, none=ALLOWED, subjects=ALLOWED, mapped=ALLOWED)
    expect("/O=Example/CN=staff", {"*": "allow", denied: "deny"}, none=DENIED, subjects=DENIED, mapped=DENIED)


@pytest.mark.parametrize("subject", ["/O=no rule", "/OU=role:analyst", "/OU=ANONYMOUS", "/OU=*"])
def test_a_certificate_without_a_rule_or_with_a_reserved_principal_does_not_log_in(expect, subject):
    expect(subject, {"*": "allow"}, none=CLOSED, subjects=ALLOWED, mapped=CLOSED)


@pytest.mark.parametrize(
    "rules, message",
    [
        ("RULE:a/b", 'invalid rule at "RULE:a/b"'),
        ("RULE:[a-z[0-9]]/b/", "a character class cannot contain"),
        ("RULE:(/b/", 'invalid pattern "("'),
        ("DEFAULT,RULE:a/b/X", '"RULE:a/b/X"'),
    ],
)
def test_invalid_rules_are_rejected(rules, message):
    command = [harness.BUILD / "pgcursusd", "check-config", f"--ssl-principal-mapping-rules={rules}"]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode != 0 and message in done.stderr
