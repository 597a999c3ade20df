"""SASL OAUTHBEARER, bearer tokens on HTTP, and re-authentication (KIP-368)."""

import hmac
import json
import subprocess
import time

import pytest

import harness
import kafka_wire
from api_client import Api
from certificates import CertificateAuthority
from fleet import Fleet
from harness import SLOWNESS, metric_of, sql, wait_for_database, wait_until
from kafka_wire import MINUTES
from oauth_issuer import AUDIENCE, CLIENT_SECRET, ISSUER, Issuer, Key, base64url
from registry_client import Registry

pytestmark = pytest.mark.gate

USERS = [{"principal": name, "password": "secret", "permissions": ["*"]} for name in ("root", "ann")]
RSA, P256, P384, P521 = Key("rsa", 2048), Key("p256"), Key("p384", "P-384"), Key("p521", "P-521")
WEAK, FOR_ENCRYPTION = Key("weak", 1024), Key("encryption", use="enc")
MISENCODED = Key("misencoded", x="AAAAA=AA")
FAILED_FETCHES = 'pgcursus_oauth_jwks_fetches_total{outcome="failed"}'


def settings(url, **more):
    given = {"jwks_endpoint_url": url, "expected_issuer": ISSUER, "expected_audience": f"other, {AUDIENCE}"} | more
    return {"enable_sasl": True} | {f"sasl_oauthbearer_{name}": value for name, value in given.items()}


@pytest.fixture(scope="module")
def users(tmp_path_factory):
    path = tmp_path_factory.mktemp("users") / "users.yaml"
    path.write_text(json.dumps(USERS))
    return path


@pytest.fixture(scope="module")
def issuer():
    with Issuer([RSA, P256, P384, P521, WEAK, FOR_ENCRYPTION, MISENCODED]) as running:
        yield running


@pytest.fixture(scope="module")
def shared_broker(cluster, scratch, issuer, users):
    fleet = Fleet(scratch)
    yield fleet.start(
        cluster.create_database(), sasl_users=users, **settings(issuer.url + "/jwks", clock_skew_seconds=600)
    )
    fleet.stop()


@pytest.fixture
def broker(shared_broker):
    yield shared_broker
    shared_broker.check()


def authenticate(client, mechanism, message):
    assert client.call("sasl_handshake", 1, mechanism=mechanism)["error_code"] == 0
    return client.call("sasl_authenticate", 2, auth_bytes=message.encode().hex())


def present(client, token, authorization_id=""):
    """Returns the final response of an OAUTHBEARER exchange."""
    response = authenticate(client, "OAUTHBEARER", f"n,{authorization_id},\1auth=Bearer {token}\1extension=1\1\1")
    if response["auth_bytes"]:
        assert json.loads(bytes.fromhex(response["auth_bytes"])) == {"status": "invalid_token"}
        response = client.call("sasl_authenticate", 2, auth_bytes="01")
        assert response["error_code"] == 58
    return response


def is_open(client):
    try:
        client.call("metadata", 12, topics=[])
    except (EOFError, ConnectionError):
        client.close()
        return False
    return True


def verdict(broker, token, authorization_id=""):
    """Returns "accepted", "unavailable" or the error message."""
    client = kafka_wire.Client(broker.listen)
    try:
        response = present(client, token, authorization_id)
        assert is_open(client) == (response["error_code"] == 0)
        return response["error_message"] if response["error_code"] else "accepted"
    except (EOFError, ConnectionError):
        return "unavailable"
    finally:
        client.close()


def forge(header, sign=lambda _: b"signature"):
    """Valid claims under another header."""
    signed = f"{base64url(json.dumps(header).encode())}.{RSA.token().split('.')[1]}"
    return f"{signed}.{base64url(sign(signed.encode()))}"


def create_topic(client, name):
    topics = [{"name": name, "num_partitions": 1, "replication_factor": 1}]
    return client.call("create_topics", 7, topics=topics, timeout_ms=MINUTES)["topics"][0]["error_code"]


def test_valid_tokens_are_accepted(broker):
    tokens = [RSA.token(algorithm=family + bits) for family in ("RS", "PS") for bits in ("256", "384", "512")]
    tokens += [key.token() for key in (P256, P384, P521)]
    tokens += [P256.token(aud=["x", "other"]), P256.token(nbf=time.time() + 10), P256.token(exp=1e300)]
    assert [verdict(broker, token) for token in tokens] == ["accepted"] * len(tokens)
    assert verdict(broker, P256.token(lifetime=-1)) == "accepted"  # within the clock skew
    assert verdict(broker, P256.token(sub="a=b"), "a=a=3Db") == "accepted"
    assert "authorization ID" in verdict(broker, P256.token(sub="eve"), "a=root")


def test_invalid_tokens_are_rejected_by_kafka_and_http(broker):
    pem = RSA.public_pem()
    attacker = Key("p256")
    cases = [
        (P256.token(lifetime=-700), "has expired"),
        (P256.token(exp=None), "no expiration time"),
        (P256.token(exp="9999999999"), "no expiration time"),
        (P256.token(nbf=time.time() + 3000), "not valid yet"),
        *((P256.token(aud=value), "audience") for value in ("elsewhere", ["elsewhere"], "", None, AUDIENCE + "\0")),
        *((P256.token(iss=value), "issuer") for value in (ISSUER + "/", None)),
        (forge({"alg": "none", "kid": "rsa"}, lambda _: b""), "not a signed JWT"),
        (forge({"alg": "none", "kid": "rsa"}), "alg"),
        (forge({"alg": "HS256", "kid": "rsa"}, lambda text: hmac.digest(pem, text, "sha256")), "algorithm"),
        (forge({"alg": "RS256", "kid": "p256"}), "algorithm"),
        (P256.token(algorithm="ES384"), "algorithm"),
        (forge({"alg": "RS256"}), "kid"),
        (forge({"alg": "ES256", "kid": "p256"}, lambda _: bytes(64)), "signature is invalid"),
        (attacker.token(headers={"jwk": attacker.jwk}), "signature is invalid"),
        (P256.token(headers={"crit": ["x"], "x": 1}), "crit"),
        (WEAK.token(), "key set"),
        (FOR_ENCRYPTION.token(), "key set"),
        (MISENCODED.token(), "key set"),
        ("AAAAA=AA.AAAA.AAAA", "not a signed JWT"),
        ("a.b", "not a signed JWT"),
    ]
    for token, reason in cases:
        assert reason in verdict(broker, token)
        status, body = Registry(broker).request("GET", "/subjects", Authorization=f"Bearer {token}")
        assert status == 401 and reason in body["message"]
    assert "larger than" in verdict(broker, P256.token(padding="x" * 16384))
    assert metric_of(broker, 'pgcursus_oauth_tokens_total{outcome="expired"}') >= 2
    assert not any(token in broker.log_text() for token, _ in cases if len(token) > 20)


def test_a_subject_cannot_pose_as_a_reserved_principal(broker):
    token_id = "token-01234567-89ab-cdef-0123-456789abcdef"
    for subject in ("*", "ANONYMOUS", "role:postgres", token_id, "", None, 7, "root\0x", "a,root", "a b", "x" * 250):
        assert "subject" in verdict(broker, P256.token(sub=subject)), subject


def test_a_member_name_with_a_nul_or_a_duplicate_invalidates_a_token(broker):
    def signed(more_header="", more_claims=""):
        header = '{"alg": "ES256", "kid": "p256"%s}' % more_header
        claims = json.dumps({"iss": ISSUER, "aud": AUDIENCE, "exp": time.time() + 3600, "sub": "guest"})
        text = ".".join(base64url(part.encode()) for part in (header, claims[:-1] + more_claims + "}"))
        return f"{text}.{base64url(P256.sign('ES256', text.encode()))}"

    assert verdict(broker, signed(', "x": 1', r', "x": [{"sub": "\u0000"}, {"sub": null}]')) == "accepted"
    names = r"sub\u0000x", r"other\u0000", "sub", r"\u0073ub"
    tokens = [signed(more_claims=f', "{name}": "root"') for name in names]
    tokens += [signed(more_claims=', "x": [{"a": {}, "a": 1}]'), signed(', "kid": "p256"'), signed(r', "x\u0000": 1')]
    for token in *tokens, P256.token(sub="root\ud800"):
        assert "not a signed JWT" in verdict(broker, token)


def test_a_malformed_message_or_a_rejected_token_does_not_authenticate(broker):
    token = P256.token()
    for message in ("", f"n,,\1auth=Bearer {token}\1", f"p=tls,,\1auth=Bearer {token}\1\1", "n,,\1auth=Basic x\1\1"):
        client = kafka_wire.Client(broker.listen)
        assert authenticate(client, "OAUTHBEARER", message)["error_code"] == 58
        assert not is_open(client)
    client = kafka_wire.Client(broker.listen)
    assert authenticate(client, "OAUTHBEARER", "n,,\1auth=Bearer x\1\1")["auth_bytes"]
    assert not is_open(client)


def test_a_subject_without_a_user_has_only_its_acls(broker, new_name):
    root, client, topic = kafka_wire.Client(broker.listen), kafka_wire.Client(broker.listen), new_name()
    present(root, P256.token())
    present(client, P256.token(sub="service"))
    assert create_topic(root, topic) == 0
    assert create_topic(client, new_name()) != 0

    def error():
        return client.call("metadata", 12, topics=[{"name": topic}])["topics"][0]["error_code"]

    assert error() == 29
    entry = {"resource_type": 2, "resource_name": topic, "resource_pattern_type": 3, "principal": "User:service"}
    root.call("create_acls", 2, creations=[entry | {"host": "*", "operation": 3, "permission_type": 3}])
    wait_until(lambda: error() == 0)
    query = "SELECT principal FROM pgcursus.audit_log WHERE principal = 'service'"
    wait_until(lambda: sql(broker.dsn, query), every=0.2)
    root.close()
    client.close()


def test_http_accepts_bearer_tokens_and_sets_no_cookie(broker):
    header = f"bearer {RSA.token()}"
    assert Registry(broker).request("GET", "/subjects", Authorization=header) == (200, [])
    status, body, headers = Api(broker, Authorization=header).request("GET", "/api/v1/session")
    assert (status, body["principal"]) == (200, "root") and "Set-Cookie" not in headers
    status, _, headers = Api(broker, Authorization="Bearer x").request("GET", "/api/v1/topics")
    assert (status, headers["WWW-Authenticate"]) == (401, 'Bearer error="invalid_token"')


@pytest.mark.slow
def test_a_session_and_its_long_poll_end_with_the_token(start_broker, database, issuer, users):
    broker = start_broker(database, sasl_users=users, movable_clock=True, **settings(issuer.url))
    client, renewed = kafka_wire.Client(broker.listen), kafka_wire.Client(broker.listen)
    present(renewed, P256.token())
    assert create_topic(renewed, "t") == 0
    present(renewed, P256.token(lifetime=600))
    assert 0 < present(client, P256.token(lifetime=600))["session_lifetime_ms"] <= 600000
    partitions = [{"partition": 0, "fetch_offset": 0, "partition_max_bytes": 1000}]
    topics = [{"topic": "t", "partitions": partitions}]
    client.begin("fetch", 12, dict(max_wait_ms=3000000, min_bytes=1, max_bytes=1000, topics=topics))
    renewed.call("fetch", 12, topics=topics)  # the other fetch has begun when this one ends
    broker.advance_clock(600)
    client.finish()
    assert not is_open(client)
    wait_for_database(broker)
    assert present(renewed, P256.token(lifetime=7200))["session_lifetime_ms"] > 6000000
    assert is_open(renewed)
    renewed.close()


def test_reauthentication_keeps_the_principal_and_the_mechanism(broker):
    for token, reason in ((P256.token(sub="ann"), "principal cannot change"), (P256.token(lifetime=-700), "expired")):
        client = kafka_wire.Client(broker.listen)
        present(client, P256.token())
        assert client.call("sasl_handshake", 1, mechanism="PLAIN")["error_code"] == 34
        assert client.call("sasl_handshake", 0, mechanism="OAUTHBEARER")["error_code"] == 34
        assert reason in present(client, token)["error_message"]
        assert not is_open(client)


@pytest.mark.slow
def test_connections_max_reauth_ms_limits_every_mechanism(start_broker, database, issuer, users):
    broker = start_broker(
        database, sasl_users=users, connections_max_reauth_ms=MINUTES, movable_clock=True, **settings(issuer.url)
    )
    client, other = kafka_wire.Client(broker.listen), kafka_wire.Client(broker.listen)
    assert present(other, P256.token())["session_lifetime_ms"] == MINUTES
    for _ in range(2):
        assert authenticate(client, "PLAIN", "\0root\0secret")["session_lifetime_ms"] == MINUTES
    [node] = client.call("metadata", 12, topics=[])["brokers"]
    resource = dict(
        resource_type=4, resource_name=str(node["node_id"]), configuration_keys=["connections.max.reauth.ms"]
    )
    [described] = client.call("describe_configs", 4, resources=[resource])["results"]
    assert [config["value"] for config in described["configs"]] == [str(MINUTES)]
    broker.advance_clock(MINUTES / 1000)
    assert not is_open(client)
    assert not is_open(other)
    assert metric_of(broker, 'pgcursus_sasl_session_events_total{event="expired"}') == 2
    client = kafka_wire.Client(broker.listen)
    authenticate(client, "PLAIN", "\0root\0secret")
    assert "principal cannot change" in authenticate(client, "PLAIN", "\0ann\0secret")["error_message"]
    client.close()


@pytest.mark.slow
@pytest.mark.parametrize("mechanism", ["OAUTHBEARER", "SCRAM-SHA-256"])
def test_librdkafka_logs_in_and_reauthenticates(start_broker, database, users, mechanism):
    from confluent_kafka import Producer

    with Issuer([RSA]) as issuer:
        issuer.lifetime = 6
        is_oauth = mechanism == "OAUTHBEARER"
        limit = 0 if is_oauth else 2000
        broker = start_broker(database, sasl_users=users, connections_max_reauth_ms=limit, **settings(issuer.url))
        sql(database, "SELECT pgcursus.create_topic('orders', 1)")
        oidc = {"method": "oidc", "client.id": "root", "client.secret": CLIENT_SECRET}
        oidc["token.endpoint.url"] = issuer.url + "/token"
        login = {f"sasl.oauthbearer.{name}": value for name, value in oidc.items()}
        producer = Producer(
            {"bootstrap.servers": broker.listen, "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": mechanism}
            | (login if is_oauth else {"sasl.username": "root", "sasl.password": "secret"})
        )
        errors = []

        def reauthentications():
            producer.produce("orders", b"x", on_delivery=lambda error, _: error and errors.append(error))
            assert producer.flush(20 * SLOWNESS) == 0 and not errors
            return metric_of(broker, 'pgcursus_sasl_session_events_total{event="reauthenticated"}') or 0

        wait_until(lambda: reauthentications() >= 2, within=10 * SLOWNESS, every=0.2)
        assert reauthentications() >= 2


@pytest.mark.slow
def test_keys_rotate_and_unknown_key_ids_are_rate_limited(start_broker, database):
    with Issuer([P256]) as issuer:
        broker = start_broker(database, **settings(issuer.url, jwks_endpoint_min_refresh_ms=600000))
        wait_until(lambda: broker.metric("pgcursus_oauth_jwks_keys") == 1)
        issuer.keys = [P384]
        assert verdict(broker, P384.token()) == "accepted"
        assert "key set" in verdict(broker, P256.token())
        for number in range(20):
            assert "key set" in verdict(broker, forge({"alg": "RS256", "kid": str(number)}))
        assert issuer.fetches == 2


@pytest.mark.slow
def test_old_keys_stay_while_the_issuer_fails(start_broker, database):
    with Issuer([P256]) as issuer:
        broker = start_broker(database, **settings(issuer.url, jwks_endpoint_refresh_ms=100))
        assert verdict(broker, P256.token()) == "accepted"
        empty = '{"keys": []}'
        for issuer.response in ((500, empty), (302, empty), (200, "<html>"), (200, empty + " " * 300000)):
            before = metric_of(broker, FAILED_FETCHES) or 0
            wait_until(lambda: (metric_of(broker, FAILED_FETCHES) or 0) >= before + 2)
            assert verdict(broker, P256.token()) == "accepted"
            assert verdict(broker, P384.token()) == "unavailable"
        issuer.response = (200, empty)
        wait_until(lambda: "key set" in verdict(broker, P256.token()))

        issuer.response = None
        wait_until(lambda: broker.metric("pgcursus_oauth_jwks_keys") == 1)
        issuer.is_responsive.clear()
        before = issuer.fetches
        wait_until(lambda: issuer.fetches > before)
        for is_abandoned in (True, False):
            client = kafka_wire.Client(broker.listen)
            client.call("sasl_handshake", 1, mechanism="OAUTHBEARER")
            message = f"n,,\1auth=Bearer {P384.token()}\1\1"
            client.begin("sasl_authenticate", 2, {"auth_bytes": message.encode().hex()})
            if is_abandoned:
                client.close()
        assert verdict(broker, P256.token()) == "accepted"
        broker.stop()  # with a fetch and a login pending
        client.close()


@pytest.mark.slow
def test_the_key_set_comes_from_a_verified_server_or_a_file(start_broker, database, tmp_path):
    ca, other = CertificateAuthority(tmp_path), CertificateAuthority(tmp_path, "other")
    misnamed = ca.issue("misnamed", alternative="DNS:elsewhere.example")
    for certificate, outcome in (
        (ca.issue("localhost"), "accepted"),
        (other.issue("localhost"), "unavailable"),
        (misnamed, "unavailable"),
    ):
        with Issuer([P256], certificate) as issuer:
            broker = start_broker(database, **settings(issuer.url, jwks_endpoint_ca_path=ca.certificate))
            assert verdict(broker, P256.token()) == outcome
    (tmp_path / "jwks.json").write_text(issuer.key_set())
    broker = start_broker(database, **settings(f"file://{tmp_path}/jwks.json", sub_claim_name="client_id"))
    assert verdict(broker, P256.token(client_id="app"), "a=app") == "accepted"
    assert "subject" in verdict(broker, P256.token())


@pytest.mark.slow
def test_metrics_accept_a_bearer_token(start_broker, database, issuer, users):
    broker = start_broker(database, sasl_users=users, require_metrics_auth=True, **settings(issuer.url))
    for token, status in ((P256.token(), 200), (P256.token(lifetime=-700), 401)):
        assert Api(broker, Authorization=f"Bearer {token}").request("GET", "/metrics")[0] == status


def test_unsafe_settings_are_rejected():
    for arguments, error in (
        (["--sasl-oauthbearer-jwks-endpoint-url", "http://localhost:1@issuer.example/"], "expected https://"),
        (["--sasl-oauthbearer-jwks-endpoint-url", "https://issuer.example/"], "needs sasl_oauthbearer_expected_issuer"),
    ):
        done = subprocess.run([harness.BROKER, "check-config", *arguments], capture_output=True, text=True)
        assert done.returncode != 0 and error in done.stderr
