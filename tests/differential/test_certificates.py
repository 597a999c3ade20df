"""A client certificate has the same principal in both brokers.

Kafka reveals a principal as the owner of a new delegation token. pgcursus issues none to a certificate, but audits its login.
"""

import contextlib

import pytest

import kafka_wire
from apache_kafka import ApacheKafka
from certificates import CertificateAuthority
from fleet import Fleet
from harness import sql, wait_until

pytestmark = [pytest.mark.slow, pytest.mark.alone]

SUBJECTS = [
    r"/CN=billing\/api",
    "/C=GB/ST=Greater London/L=London/O=Example, Inc./OU=ServiceUsers/CN=Billing",
    "/CN=first/O=reversed",
    "/DC=com/DC=example/UID=jdoe/street=1 Main St",
    "/O=x/OU=Sales+CN=J. Smith+UID=js",
    "/CN=mail/emailAddress=ops@example.com",
    "/CN=numbered/serialNumber=12345/title=Dr/GN=Ann/SN=Lee/postalCode=N1",
    r'/CN=a\+b=c<d>e#f;g"h\\i',
    "/CN=#hash/O=  padded  ",
    "/CN=Zoé Müller/O=株式会社",
    "/CN=one/CN=two",
    "/O=no common name",
    "/OU=Ops/CN=svc$1",
]
RULES = {
    "subjects": "DEFAULT",
    "names": r"RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/L, RULE:^O=(.*),CN=(Zo.*)$/$2@$1/U,RULE:^CN=([^,]*)\/(.*)$/$1\/$2/ , DEFAULT",
    "partial": r"RULE:^CN=(?<name>[^,]{1,9}),OU=(\w+)$/${name}-$2-$3-$21\$/,RULE:(none)?O=(.*),CN=first/$1$2 $0/,RULE:CN=t.*?/x/",
}


@pytest.fixture(scope="module")
def ca(tmp_path_factory):
    return CertificateAuthority(tmp_path_factory.mktemp("certificates"))


@pytest.fixture(scope="module")
def kafka_addresses(ca, tmp_path_factory):
    kafka = ApacheKafka(tmp_path_factory.mktemp("kafka"), {"delegation.token.secret.key": "differential"})
    addresses = {name: kafka.add_mutual_tls(ca, name.upper(), rules) for name, rules in RULES.items()}
    with kafka:
        yield addresses


def call(address, context, *request, **fields):
    """The response, or None if the broker closes the connection."""
    with contextlib.suppress(OSError, EOFError), contextlib.closing(kafka_wire.Client(address, tls=context)) as client:
        return client.call(*request, **fields)


def principal_in_kafka(address, context):
    response = call(address, context, "create_delegation_token", 2, renewers=[], max_lifetime_ms=-1)
    assert response is None or response["error_code"] == 0, response
    return response and response["principal_name"]


def principal_here(broker, context):
    logins = "SELECT principal FROM pgcursus.audit_log WHERE operation = 'login' AND outcome = 'ok'"
    sql(broker.dsn, "DELETE FROM pgcursus_internal.audit_events")
    if call(broker.listen, context, "metadata", 12, topics=[]) is None:
        return None
    [[principal]] = wait_until(lambda: sql(broker.dsn, logins), what="the audit event")
    return principal


@pytest.mark.parametrize("name", RULES)
def test_a_certificate_has_kafkas_principal(ca, kafka_addresses, cluster, tmp_path, name):
    certificate, key = ca.issue("localhost", into="broker")
    tls = dict(use_tls=True, tls_cert_path=certificate, tls_key_path=key, tls_ca_path=ca.certificate)
    contexts = {subject: ca.client_context(ca.issue(subject, into="client")) for subject in SUBJECTS}
    expected = {subject: principal_in_kafka(kafka_addresses[name], each) for subject, each in contexts.items()}
    assert len(set(expected.values())) > 3
    fleet = Fleet(tmp_path)
    try:
        broker = fleet.start(
            cluster.create_database(), enable_sasl=True, ssl_principal_mapping_rules=RULES[name], **tls
        )
        assert {subject: principal_here(broker, each) for subject, each in contexts.items()} == expected
    finally:
        fleet.stop()
