"""Stored credentials, password guessing, and users that Kafka's admin API creates and deletes."""

import base64
import contextlib
import hashlib
import hmac
import json
import pathlib
import random
import re
import select
import socket
import struct
import subprocess

import pytest

import kafka_wire
import srwv_wire
from api_client import Api
from credentials import begin_scram, credential, log_in, set_user
from harness import CLI, SEED, SLOWNESS, dsn_with, metric_of, migrate, sql, wait_until

pytestmark = pytest.mark.gate

USERS = [
    {"principal": "root", "password": "root-password", "permissions": ["*"]},
    {"principal": "limited", "password": "limited-password"},
]
MECHANISMS = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512")
REJECTED = 'pgcursus_logins_total{outcome="rejected"}'


@pytest.fixture(scope="module")
def shared_secure(cluster, scratch):
    from fleet import Fleet

    fleet = Fleet(scratch)
    dsn = cluster.create_database().replace("@", ":hunter2@", 1)
    assert "hunter2" in dsn
    yield fleet.start(dsn, enable_sasl=True, sasl_users=json.dumps(USERS))
    fleet.stop()


@pytest.fixture
def secure(shared_secure):
    yield shared_secure
    shared_secure.check()


def accepts(broker, user, password, mechanism="PLAIN"):
    client = log_in(broker, mechanism, user, password)
    return client is not None and not client.close()


def user_add(broker, user, password, *options):
    command = [CLI, "user", "add", user, "--password-file", "-", "--database", broker.dsn, *options]
    subprocess.run(command, input=password, text=True, check=True, capture_output=True)
    wait_until(lambda: accepts(broker, user, password), what=f"the password of {user}")


def srwv_login(broker, user, password):
    client = srwv_wire.Client(broker.listen)
    client.call("authenticate", principal=user, token=password)
    return client


def console_cookie(broker, user, password):
    status, _, headers = Api(broker).request("POST", "/api/v1/session", {"principal": user, "password": password})
    assert status == 200
    return headers["Set-Cookie"].partition(";")[0]


def cookie_user(broker, cookie):
    return Api(broker, Cookie=cookie).get("/session")["principal"]


# ---- what is stored ------------------------------------------------------------------------------


@pytest.mark.slow
def test_a_dump_or_a_migrated_copy_lacks_the_secret_that_proves_a_role(cluster, database):
    query = "SELECT signing_secret FROM pgcursus_internal.cluster_settings"
    [[secret]] = sql(database, query)
    table = "--table=pgcursus_internal.cluster_settings"
    for options in [], ["--inserts"]:
        dump = subprocess.run(["pg_dump", table, *options, database], capture_output=True, text=True, check=True).stdout
        assert "signing_secret" in dump and secret not in dump
    sql(database, "DELETE FROM pgcursus_internal.schema_files WHERE name LIKE 'views/brokers%'")  # something to apply
    migrate(database)
    assert sql(database, query) == [[secret]], "the calls that overlap a migration need their tickets"
    [[name]] = sql(database, "SELECT current_database()")
    sql(cluster.dsn, f"CREATE DATABASE {name}_copy TEMPLATE {name}")
    copy = dsn_with(database, dbname=f"{name}_copy")
    migrate(copy)
    assert sql(copy, query) != [[secret]]


@pytest.mark.slow
def test_a_dump_does_not_suffice_to_log_in(secure, new_name):
    user, password = new_name(), "a password that is long enough"
    user_add(secure, user, password, "--permissions", "admin")
    cookie = console_cookie(secure, user, password)
    with srwv_login(secure, user, password) as client:
        token = client.call("create_delegation_token", owner_type=None, owner_name=None)
    dump = subprocess.run(["pg_dump", "--data-only", secure.dsn], capture_output=True, text=True, check=True).stdout

    secrets = [password.encode(), token["hmac"], bytes.fromhex(cookie.rpartition(".")[2])]
    for principal, secret in (user, password), (token["token_id"], token["hmac"].hex()):
        row = re.search(f"^{principal}\t.*SCRAM.*", dump, re.MULTILINE)[0]
        stored = re.findall(r"SCRAM-SHA-(\d+)\$(\d+):(\S*)\$(\S+):(\S+)", row)
        assert [bits for bits, *_ in stored] == ["256", "512"]
        for bits, iterations, *fields in stored:
            salt, *keys = map(base64.b64decode, fields)
            assert credential(secret, bits, salt, int(iterations)) in row
            salted = hashlib.pbkdf2_hmac(f"sha{bits}", secret.encode(), salt, int(iterations))
            secrets += [salted, hmac.digest(salted, b"Client Key", f"sha{bits}")]
            assert accepts(secure, principal, salted, f"SCRAM-SHA-{bits}")
            assert not any(accepts(secure, principal, key, f"SCRAM-SHA-{bits}") for key in keys)
    for secret in secrets:
        assert secret.hex() not in dump and base64.b64encode(secret).decode() not in dump
    assert password not in dump
    [[verifier]] = sql(
        secure.dsn, f"SELECT encode(verifier, 'hex') FROM pgcursus_internal.console_sessions WHERE principal = '{user}'"
    )
    assert cookie_user(secure, f"{cookie.partition('.')[0]}.{verifier}") is None
    assert cookie_user(secure, cookie) == user


def test_a_listed_token_can_be_expired_but_not_used(secure):
    with srwv_login(secure, "root", "root-password") as client:
        token = client.call("create_delegation_token", owner_type=None, owner_name=None)
        tokens = client.call("describe_delegation_tokens", owners=[{"type": "User", "name": "root"}])["tokens"]
        [listed] = [row for row in tokens if row["token_id"] == token["token_id"]]
        assert not accepts(secure, token["token_id"], listed["hmac"].hex())
        assert accepts(secure, token["token_id"], token["hmac"].hex())
        client.call("expire_delegation_token", hmac=listed["hmac"], period_ms=-1)
        assert not accepts(secure, token["token_id"], token["hmac"].hex())


def test_logging_out_ends_the_session_on_the_server(secure):
    cookie, other = (console_cookie(secure, "root", "root-password") for _ in range(2))
    assert cookie_user(secure, cookie.replace(b"root".hex(), b"limited".hex(), 1)) is None
    assert Api(secure, Cookie=cookie).request("DELETE", "/api/v1/session")[0] == 204
    assert (cookie_user(secure, cookie), cookie_user(secure, other)) == (None, "root")


@pytest.mark.parametrize("is_notified", [True, False])
def test_a_replaced_password_creates_no_delegation_token(secure, new_name, is_notified):
    user = new_name()
    user_add(secure, user, "before", "--permissions", "topic.read")
    with srwv_login(secure, user, "before") as thief:
        if is_notified:
            user_add(secure, user, "after", "--replace")
            assert thief.error_code("describe_delegation_tokens") == 7
        else:
            change = f"scram_sha256 = '{credential('after')}' WHERE principal = '{user}'"
            sql(secure.dsn, f"UPDATE pgcursus_internal.users SET {change}")
        assert thief.error_code("create_delegation_token", owner_type=None, owner_name=None) == 7
    assert [user, "{topic.read}"] in sql(secure.dsn, "SELECT principal, permissions FROM pgcursus.list_users()")


def test_passwords_leave_the_process_list(secure):
    arguments = pathlib.Path(f"/proc/{secure.process.pid}/cmdline").read_bytes()
    assert b"--database" in arguments and b"--sasl-users" in arguments
    assert b"hunter2" not in arguments and b"root-password" not in arguments


# ---- guessing ------------------------------------------------------------------------------------


def prepare_srwv(broker, user, password):
    client = srwv_wire.Client(broker.listen)
    return client.socket, lambda: client.begin("authenticate", principal=user, token=password)


def prepare_scram(broker, user, password):
    client = kafka_wire.Client(broker.listen)
    client.call("sasl_handshake", 1, mechanism="SCRAM-SHA-256")
    final, _ = begin_scram(client, "SCRAM-SHA-256", user, password)
    return client.socket, lambda: client.begin("sasl_authenticate", 2, {"auth_bytes": final.encode().hex()})


def prepare_http(broker, user, password):
    host, _, port = broker.http.rpartition(":")
    connection = socket.create_connection((host, int(port)), 30 * SLOWNESS)
    basic = base64.b64encode(f"{user}:{password}".encode()).decode()
    request = f"GET /subjects HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic {basic}\r\n\r\n"
    return connection, lambda: connection.sendall(request.encode())


def round_trip(broker):
    """Returns once the broker has read what was sent before."""
    assert Api(broker).request("GET", "/metrics")[0] == 200
    srwv_wire.Client(broker.listen).close()


@pytest.mark.parametrize(
    "prepare",
    [prepare_srwv, *(pytest.param(prepare, marks=pytest.mark.slow) for prepare in (prepare_scram, prepare_http))],
)
def test_a_correct_guess_is_not_answered_before_the_wrong_ones(start_broker, database, prepare):
    set_user(database, "user", "topic.read", "right")
    broker = start_broker(database, enable_sasl=True, movable_clock=True)
    assert accepts(broker, "user", "right")
    broker.advance_clock(60)
    *wrong, right = [prepare(broker, "user", password) for password in ["wrong"] * 14 + ["right"]]
    for _, send in wrong:
        send()
    round_trip(broker)
    # The throttle forgets one failure per second. Setting the clock back keeps a stall from exempting the next login.
    broker.advance_clock(-4 if prepare is prepare_http else -60)  # libmicrohttpd disconnects after 5 seconds
    right[1]()
    response = right[0].recv(4096)
    answered = select.select([connection for connection, _ in wrong], [], [], 0)[0]
    for connection, _ in (*wrong, right):
        connection.close()
    broker.advance_clock(60)
    assert response and b"nvalid" not in response and b"401" not in response[:12], "the user is not locked out"
    assert len(answered) == len(wrong)


@pytest.mark.parametrize("prepare", [prepare_srwv, prepare_scram, prepare_http])
def test_guesses_are_counted_when_the_client_resets(secure, prepare):
    guesses = [prepare(secure, "limited", "wrong") for _ in range(14)]
    before = metric_of(secure, REJECTED)
    for _, send in guesses:
        send()
    round_trip(secure)
    for connection, _ in guesses:
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        connection.close()
    wait_until(lambda: metric_of(secure, REJECTED) == before + len(guesses), what="every guess to be counted")


# ---- restricted users, and Kafka's admin API -----------------------------------------------------


def create_topic_error(broker, user, password, topic):
    client = log_in(broker, "PLAIN", user, password)
    wanted = [{"name": topic, "num_partitions": 1, "replication_factor": 1}]
    error = client.call("create_topics", 5, topics=wanted, timeout_ms=kafka_wire.MINUTES)["topics"][0]["error_code"]
    client.close()
    return error


def test_a_user_without_permissions_logs_in_but_is_restricted(secure, new_name):
    user = new_name()
    user_add(secure, user, "secret")
    assert all(accepts(secure, user, "secret", mechanism) for mechanism in MECHANISMS)
    assert create_topic_error(secure, user, "secret", new_name()) == 29
    assert create_topic_error(secure, "limited", "limited-password", new_name()) == 29


@pytest.mark.slow
def test_invalid_credential_changes_are_rejected_per_user(secure, new_name):
    admin = log_in(secure, "PLAIN", "root", "root-password")

    def upsertion(name, **fields):
        return {"name": name, "mechanism": 1, "iterations": 4096, "salt": "01", "salted_password": "02", **fields}

    twice, missing, good = new_name(), new_name(), new_name()
    results = admin.call(
        "alter_user_scram_credentials",
        0,
        deletions=[{"name": twice, "mechanism": 2}, {"name": missing, "mechanism": 1}, {"name": "m", "mechanism": 0}],
        upsertions=[
            upsertion(twice),
            upsertion(good, salt=""),
            upsertion("few", iterations=4095),
            upsertion("many", iterations=16385),
            upsertion("salty", salt="00" * 256),
            upsertion("blank", salted_password=""),
            *map(upsertion, ("", "a\nb", "role:a", "root")),
        ],
    )["results"]
    assert [row["error_code"] for row in results] == [92, 91, 33, 0] + [93] * 8
    assert [row["user"] for row in results[:4]] == [twice, missing, "m", good]
    names = [{"name": name} for name in (missing, good, twice, missing)]
    results = admin.call("describe_user_scram_credentials", 0, users=names)["results"]
    assert [(row["user"], row["error_code"]) for row in results] == [(missing, 92), (good, 0), (twice, 91)]
    admin.close()
    assert accepts(secure, good, b"\x02", "SCRAM-SHA-256")


@pytest.mark.slow
def test_a_kafka_admin_client_creates_and_deletes_a_user(secure, new_name):
    from confluent_kafka import admin as api

    login = {"sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "root", "sasl.password": "root-password"}
    admin = api.AdminClient({"bootstrap.servers": secure.listen, "security.protocol": "SASL_PLAINTEXT", **login})
    user, sha256, sha512 = new_name(), api.ScramMechanism.SCRAM_SHA_256, api.ScramMechanism.SCRAM_SHA_512

    def alter(change):
        """Returns the mechanisms that accept the password afterwards."""
        admin.alter_user_scram_credentials([change])[user].result(30 * SLOWNESS)
        return [mechanism for mechanism in MECHANISMS if accepts(secure, user, "secret", mechanism)]

    def upsertion(mechanism, salt):
        return api.UserScramCredentialUpsertion(user, api.ScramCredentialInfo(mechanism, 8192), b"secret", salt)

    assert alter(upsertion(sha512, b"salt")) == ["PLAIN", "SCRAM-SHA-512"]
    assert create_topic_error(secure, user, "secret", new_name()) == 29
    assert alter(upsertion(sha256, None)) == list(MECHANISMS)
    described = admin.describe_user_scram_credentials([user])[user].result(30 * SLOWNESS).scram_credential_infos
    assert [(info.mechanism, info.iterations) for info in described] == [(sha256, 8192), (sha512, 8192)]
    assert alter(api.UserScramCredentialDeletion(user, sha512)) == ["PLAIN", "SCRAM-SHA-256"]
    assert alter(api.UserScramCredentialDeletion(user, sha256)) == []
    assert [user] not in sql(secure.dsn, "SELECT principal FROM pgcursus.list_users()")


# ---- user enumeration ----------------------------------------------------------------------------


def challenges(broker, user):
    """Returns the salt and the iteration count that each SCRAM mechanism discloses for a name."""
    found = []
    for mechanism in MECHANISMS[1:]:
        with contextlib.closing(kafka_wire.Client(broker.listen)) as client:
            client.call("sasl_handshake", 1, mechanism=mechanism)
            response = client.call("sasl_authenticate", 2, auth_bytes=f"n,,n={user},r=nonce".encode().hex())
        _, salt, iterations = (part[2:] for part in bytes.fromhex(response["auth_bytes"]).decode().split(","))
        found.append((base64.b64decode(salt), int(iterations)))
    return found


def form_of(challenges):
    """The properties by which a client could tell a user's challenges from those of an unknown name."""

    def kind(salt):
        if re.fullmatch(b"[1-9a-z][0-9a-z]{20,25}", salt) and int(salt, 36) < 2**130:
            return "Apache Kafka's"
        return len(salt), bool(re.fullmatch(b"[0-9a-f]+", salt))

    return *((kind(salt), iterations) for salt, iterations in challenges), challenges[0][0] == challenges[1][0]


@pytest.mark.slow
def test_a_scram_challenge_does_not_reveal_whether_a_user_exists(start_broker, database):
    generator = random.Random(SEED)
    stored = {  # the salts and iteration counts for SCRAM-SHA-256 and SCRAM-SHA-512
        "java": [(b"1bq3lkx0f9zt7m2c8vh5ydw4rn", 8192), (b"v8n2k5qz0x7c4m1b9l6j3hgfd", 4096)],
        "java-512": [None, (b"k5qz0x7c4m1b9l6j3hgfdv8n2", 4096)],
        "librdkafka": [(generator.randbytes(64), 8192), None],
        "script": [(generator.randbytes(20).hex().encode(), 10000)] * 2,
    }

    def store(user, salts):
        texts = [f"'{credential('x', bits, *salt)}'" if salt else "NULL" for bits, salt in zip((256, 512), salts)]
        sql(database, f"SELECT pgcursus.set_user('{user}', NULL, {', '.join(texts)})")

    for user, salts in stored.items():
        store(user, salts)
    broker = start_broker(database, enable_sasl=True, sasl_users=json.dumps(USERS))
    user_add(broker, "cli", "password")
    unknown = {f"unknown-{number}": challenges(broker, f"unknown-{number}") for number in range(120)}
    users = {user: challenges(broker, user) for user in [*stored, "cli", "root"]}
    assert set(map(form_of, users.values())) == set(map(form_of, unknown.values()))
    salts = [salt for pair in (users | unknown).values() for salt in {salt for salt, _ in pair}]
    assert len(salts) == len(set(salts))
    assert all(accepts(broker, "root", "root-password", mechanism) for mechanism in MECHANISMS)

    store("second-java", [(salt[:-1] + b"0", iterations) for salt, iterations in stored["java"]])
    other = start_broker(database, enable_sasl=True, sasl_users=json.dumps(USERS))
    assert {name: challenges(other, name) for name in users | unknown} == users | unknown
