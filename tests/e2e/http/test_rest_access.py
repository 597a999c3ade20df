"""Which clients the REST API admits, and the limits that apply to them (docs/guides/rest.md)."""

import json
import ssl

import pytest

from certificates import CertificateAuthority
from harness import sql, wait_until
from oauth_issuer import AUDIENCE, ISSUER, Issuer, Key
from rest_client import Rest

# The broker treats a request that has passed through a proxy as one from another machine.
REMOTE = {"Host": "10.0.0.7:9080", "X_Forwarded_For": "10.0.0.8"}


@pytest.fixture(scope="module")
def authority(tmp_path_factory):
    return CertificateAuthority(tmp_path_factory.mktemp("authority"))


@pytest.fixture(scope="module")
def tls(authority):
    certificate, key = authority.issue("broker")
    return {"tls_cert_path": certificate, "tls_key_path": key, "tls_ca_path": authority.certificate}


def statuses(rest):
    """Returns the distinct statuses of a produce, a read and a take."""
    return {call.status for call in (rest.produce("t", {"value": 1}), rest.read("t"), rest.take("t", "g"))}


@pytest.fixture
def start(start_broker, database):
    def start_with_topic(**settings):
        broker = start_broker(database, **settings)
        sql(database, "SELECT pgcursus.create_topic('t', 1)")
        return broker

    return start_with_topic


def test_a_loopback_listener_keeps_other_machines_out(broker, topic):
    remote = Rest(broker, **REMOTE)
    for call in remote.produce(topic, {"value": 1}), remote.read(topic), remote.take(topic, topic):
        assert call.error == (403, "not_here")
    assert "rest_allow_any_client" in call.body["message"]
    assert Rest(broker).read(topic).records == []


def test_required_client_certificates_keep_every_client_out(start, tls):
    broker = start(listen="*:0", use_tls=True, require_client_cert=True, enable_console=False, **tls)
    assert statuses(Rest(broker)) == statuses(Rest(broker, **REMOTE)) == {403}


@pytest.mark.slow
def test_the_operator_can_admit_any_client(start, tls):
    broker = start(use_tls=True, require_client_cert=True, rest_allow_any_client=True, **tls)
    assert statuses(Rest(broker, **REMOTE)) == {200}


@pytest.mark.slow
@pytest.mark.parametrize("http_use_tls, status", [(False, 403), (True, 200)])
def test_a_tls_listener_keeps_remote_plaintext_out(start, tls, authority, http_use_tls, status):
    broker = start(listen="*:0", use_tls=True, http_use_tls=http_use_tls, allow_unauthenticated=True, **tls)
    context = ssl.create_default_context(cafile=authority.certificate) if http_use_tls else None
    assert statuses(Rest(broker, tls=context, **REMOTE)) == {status}
    assert statuses(Rest(broker, tls=context)) == {200}


@pytest.mark.slow
@pytest.mark.parametrize("inside, status", [("127.0.0.1:0", 403), ("*:0", 200)])
def test_one_listener_must_meet_all_conditions(start, tls, inside, status):
    outside = {"name": "outside", "address": "*:0", "tls": True, "client_certificates": "required"}
    broker = start(
        listeners=json.dumps([outside, {"name": "inside", "address": inside}]), allow_unauthenticated=True, **tls
    )
    assert statuses(Rest(broker, **REMOTE)) == {status}
    assert statuses(Rest(broker)) == {200}


@pytest.mark.slow
def test_bearer_tokens(start, tmp_path):
    key, users = Key("p256"), tmp_path / "users.yaml"
    users.write_text(json.dumps([{"principal": "root", "password": "root", "permissions": ["*"]}]))
    with Issuer([key]) as issuer:
        oauth = {"jwks_endpoint_url": issuer.url + "/jwks", "expected_issuer": ISSUER, "expected_audience": AUDIENCE}
        broker = start(
            movable_clock=True,
            enable_sasl=True,
            sasl_users=users,
            **{f"sasl_oauthbearer_{k}": v for k, v in oauth.items()},
        )

        def bearer(token):
            return Rest(broker, Authorization=f"Bearer {token}")

        root = bearer(key.token())
        wait_until(lambda: root.read("t").status == 200, what="the key set")
        root.produce("t", {"value": 1})
        [job] = root.take("t", "g").records
        for token in key.token(lifetime=-600), key.token(aud="other"), Key("p256").token(), "x":
            assert statuses(bearer(token)) == {bearer(token).settle("acknowledge", "t", "g", job).status} == {401}
        unlisted = bearer(key.token(sub="unlisted"))
        assert statuses(unlisted) == {unlisted.settle("acknowledge", "t", "g", job).status} == {403}
        assert root.settle("acknowledge", "t", "g", job).status == 204
        # Waits end when the token expires. One with a valid token began before them, and continues.
        earlier = root.begin_read("t", offset=1, wait_ms=60000)
        brief = bearer(key.token(lifetime=30))
        calls = [brief.begin_take("t", "g", wait_ms=60000), brief.begin_read("t", offset=1, wait_ms=60000)]
        wait_until(lambda: broker.metric("pgcursus_rest_waiting_requests") == 3, what="the waits")
        broker.advance_clock(30)
        assert [call.finish().records for call in calls] == [[], []]
        root.produce("t", {"value": 2})
        assert earlier.finish().records


def test_max_message_bytes_limits_the_records_of_each_partition(broker, shared, make_topic):
    rest, topic = Rest(broker), make_topic(2)

    def record(size, partition=0, **more):
        return {"value_text": "x" * size, "partition": partition} | more

    assert rest.produce(topic, record(2000)).status == 200
    # This sends no notification, so the broker's cached definition becomes stale.
    change = """configs = '{"max.message.bytes": "1000"}', revision = revision + 1"""
    sql(shared.dsn, f"UPDATE pgcursus_internal.topic_definitions SET {change} WHERE name = '{topic}'")
    for records in [
        [record(1001)],
        [record(1, 1), record(600), record(600)],
        [record(1, key="k" * 1000)],
        [record(1, headers={"h": "v" * 1000})],
        [record(1001, headers={"cursus-deliver-at": str(2**42)})],
    ]:
        assert rest.produce(topic, *records).error == (413, "records_too_large")
    assert rest.produce(topic, record(1000), record(1000, 1)).status == 200
    assert [rest.read(topic, partition).body["end_offset"] for partition in (0, 1)] == [2, 1]
