"""CRS2 authentication: AUTH, inline credentials, and users from the users file and from the database."""

import json
import signal
import subprocess
import time

import pytest

import crs2client as crs2
from cli_command import ENVIRONMENT, EXIT_TIMEOUT
from credentials import credential
from deployment import freeze, thaw
from fleet import Fleet
from harness import BROKER, CLI, SANITIZER_REPORT, sql, wait_until
from rejection import rejected

USERS = [
    {"principal": "root", "token": "root-token", "permissions": ["*"]},
    {"principal": "alice", "token": "secret", "permissions": ["topic.read"]},
    {"principal": "Bob", "token": " spaced ", "permissions": ["TOPIC.WRITE", "group"]},
]


def write_users(path, users):
    path.write_text(json.dumps(users))
    return path


@pytest.fixture(scope="module")
def users_file(tmp_path_factory):
    return write_users(tmp_path_factory.mktemp("auth") / "users.yaml", USERS)


@pytest.fixture(scope="module")
def shared_sasl(cluster, scratch, users_file):
    fleet = Fleet(scratch)
    yield fleet.start(cluster.create_database(), enable_sasl=True, sasl_users=users_file)
    fleet.stop()


@pytest.fixture
def sasl(shared_sasl):
    yield shared_sasl
    shared_sasl.check()


@pytest.fixture
def anonymous(sasl):
    with sasl.client() as client:
        yield client


def login(client, principal, password):
    return client.call("AUTH", principal=principal, token=password).text


def logged_in(broker, principal, password):
    client = broker.client()
    login(client, principal, password)
    return client


def may_log_in(broker, principal, password):
    with broker.client() as client:
        try:
            login(client, principal, password)
            return True
        except crs2.BrokerError as error:
            assert error.code == "authentication_failed", error
            return False


# ---- AUTH ----------------------------------------------------------------------------------------


def test_the_principal_is_trimmed_and_the_password_is_not(anonymous):
    assert login(anonymous, "  alice ", "secret") == "OK principal=alice authenticated=true"
    assert login(anonymous, "Bob", " spaced ").startswith("OK principal=Bob ")
    rejected(anonymous, "AUTH", {"principal": "Bob", "token": "spaced"}, "authentication_failed", mechanism="PLAIN")


@pytest.mark.parametrize(
    "fields",
    [
        {},
        {"principal": "alice"},
        {"token": "secret"},
        {"principal": "  ", "token": "x"},
        {"principal": "alice", "token": ""},
    ],
    ids=str,
)
def test_auth_requires_a_principal_and_a_password(anonymous, fields):
    rejected(anonymous, "AUTH", fields, "invalid_auth", command="AUTH")


@pytest.mark.parametrize(
    "fields",
    [
        {"principal": "alice", "token": "nope"},
        {"principal": "alice", "token": "secret "},
        {"principal": "alice", "token": "Secret"},
        {"principal": "ALICE", "token": "secret"},
        {"principal": "unknown_user", "token": "secret"},
        {"principal": "bob", "token": " spaced "},
        {"principal": "alice", "token": "secret\0"},
        {"principal": "alice\0", "token": "secret"},
        {"principal": "alice", "token": "x" * 60000},
        {"principal": "x" * 60000, "token": "secret"},
    ],
    ids=lambda f: repr(f)[:60],
)
def test_wrong_credentials_fail_and_leave_the_connection_open(anonymous, fields):
    rejected(anonymous, "AUTH", fields, "authentication_failed", mechanism="PLAIN")
    assert anonymous.is_open()


def test_a_failed_login_keeps_the_current_principal(anonymous):
    login(anonymous, "alice", "secret")
    for fields in ({"principal": "Bob", "token": "nope"}, {"principal": "alice", "token": "nope"}):
        rejected(anonymous, "AUTH", fields, "authentication_failed", mechanism="PLAIN")
    assert anonymous.call("LIST").text.startswith("OK count=")


def test_a_later_login_replaces_the_first(anonymous):
    login(anonymous, "alice", "secret")
    login(anonymous, "Bob", " spaced ")
    rejected(anonymous, "LIST", {}, "NOT_AUTHORIZED_FOR_OPERATION", command="LIST", permission="topic.read")


def test_authentication_fails_when_sasl_is_disabled(client):
    rejected(client, "AUTH", {"principal": "alice", "token": "secret"}, "authentication_failed", mechanism="PLAIN")
    rejected(client, "LIST", {"principal": "alice", "auth_token": "secret"}, "authentication_failed", mechanism="PLAIN")
    rejected(client, "LIST", {"principal": "alice"}, "invalid_auth", reason="principal_and_auth_token_required")


# ---- inline credentials --------------------------------------------------------------------------


def test_inline_credentials_authenticate_the_connection(anonymous):
    assert anonymous.call("LIST", principal="alice", auth_token="secret").text.startswith("OK count=")
    assert anonymous.call("LIST").text.startswith("OK count="), "the connection stays authenticated"


@pytest.mark.parametrize(
    "fields", [{"principal": "alice"}, {"auth_token": "secret"}, {"principal": "alice", "auth_token": ""}], ids=str
)
@pytest.mark.parametrize("command", ["LIST", "CREATE", "PUBLISH"])
def test_incomplete_inline_credentials_are_invalid(anonymous, command, fields):
    rejected(anonymous, command, fields, "invalid_auth", reason="principal_and_auth_token_required")


def test_inline_credentials_are_checked_before_other_fields(anonymous):
    for command in ("CREATE", "PUBLISH", "CONSUME"):
        rejected(
            anonymous, command, {"principal": "alice", "auth_token": "nope"}, "authentication_failed", mechanism="PLAIN"
        )
    login(anonymous, "alice", "secret")
    rejected(
        anonymous, "LIST", {"principal": "alice", "auth_token": "nope"}, "authentication_failed", mechanism="PLAIN"
    )
    assert anonymous.call("LIST").text.startswith("OK count="), "the previous principal is kept"


def test_unprotected_commands_ignore_inline_credentials(anonymous):
    assert anonymous.call("EXIT", principal="alice", auth_token="nope").text == "OK"


def test_a_batch_is_authorized_as_the_principal_of_its_connection(sasl, anonymous, new_name):
    name = new_name()
    with logged_in(sasl, "root", "root-token") as root:
        root.call("CREATE", topic=name, partitions=1)
    batch = crs2.Batch(name, 0, [crs2.Record(b"x")])
    with pytest.raises(crs2.BrokerError) as caught:
        anonymous.publish_batch(batch)
    assert (caught.value.code, caught.value.fields) == ("authentication_required", {"command": "PUBLISH"})
    login(anonymous, "alice", "secret")
    with pytest.raises(crs2.BrokerError) as caught:
        anonymous.publish_batch(batch)
    assert caught.value.fields == {"command": "PUBLISH", "permission": "topic.write"}
    login(anonymous, "Bob", " spaced ")
    assert anonymous.publish_batch(batch)["last_offset"] == 0


# ---- users in the database -----------------------------------------------------------------------


@pytest.fixture
def manage():
    """manage(dsn, "add", ...) runs `pgcursus user add ...`."""

    def run(dsn, *arguments, data=b"", **environment):
        done = subprocess.run(
            [CLI, "user", *map(str, arguments)],
            input=data,
            capture_output=True,
            timeout=EXIT_TIMEOUT,
            env=ENVIRONMENT | {"PGCURSUS_DATABASE": dsn} | environment,
        )
        errors = done.stderr.decode(errors="replace")
        assert not SANITIZER_REPORT.search(errors), errors[:4000]
        return done.returncode, done.stdout.decode(), errors

    return run


@pytest.fixture
def empty_sasl(start_broker, database):
    """A broker with authentication enabled and no users."""
    return start_broker(database, enable_sasl=True)


@pytest.mark.slow
def test_a_broker_without_users_starts_with_a_warning(empty_sasl):
    assert any("no users exist" in e.get("message", "") for e in empty_sasl.events())
    assert not may_log_in(empty_sasl, "alice", "x")


@pytest.mark.slow
def test_user_changes_take_effect_on_every_broker(start_broker, database, manage):
    brokers = [start_broker(database, enable_sasl=True) for _ in range(2)]
    first = brokers[0]
    status, out, _ = manage(database, "add", "carol", "--permissions", "topic.read,group")
    password = out.rstrip("\n")
    assert status == 0 and len(password) >= 40
    for broker in brokers:
        wait_until(lambda: may_log_in(broker, "carol", password), what="the new user")
        assert not may_log_in(broker, "carol", password[:-1])
        assert may_log_in(broker, "carol", password), "the second login uses the cache"
    assert manage(database, "list")[1].split()[-4:-2] == ["carol", "group,topic.read"]

    with logged_in(first, "carol", password) as client:
        rejected(client, "CREATE", {"topic": "t"}, "NOT_AUTHORIZED_FOR_OPERATION", command="CREATE", permission="admin")
        assert manage(database, "add", "carol", "--permissions", "admin", "--keep-password")[0] == 0
        wait_until(lambda: "permission=admin" not in outcome(client, "CREATE"), what="the new permission")
        assert may_log_in(first, "carol", password)

        status, out, _ = manage(database, "add", "carol", "--permissions", "admin", "--replace")
        new = out.rstrip("\n")
        assert status == 0 and new != password
        for broker in brokers:
            wait_until(lambda: may_log_in(broker, "carol", new), what="the new password")
            assert not may_log_in(broker, "carol", password)
        assert client.is_open() and "authentication" not in outcome(
            client, "CREATE"
        ), "an authenticated connection stays authenticated"

        assert manage(database, "remove", "carol")[0] == 1, "the last administrator"
        assert manage(database, "add", "dave", "--permissions", "admin")[0] == 0
        assert manage(database, "remove", "carol")[0] == 0
        wait_until(lambda: outcome(client, "CREATE").startswith("authentication_failed"), what="the removal")
        rejected(client, "CREATE", {}, "authentication_failed", principal="carol")
    for broker in brokers:
        wait_until(lambda: not may_log_in(broker, "carol", new), what="the removal")
    status, _, errors = manage(database, "remove", "carol")
    assert status == 1 and 'user "carol" does not exist' in errors


def outcome(client, command):
    try:
        client.call(command)
        return "ok"
    except crs2.BrokerError as error:
        return " ".join([error.code, *(f"{k}={v}" for k, v in error.fields.items())])


@pytest.mark.slow
def test_passwords_are_read_from_a_file_or_stdin(empty_sasl, database, manage, tmp_path):
    broker = empty_sasl
    file = tmp_path / "token"
    file.write_text("a token of one line\nand no more\n")
    assert manage(database, "add", "filed", "--permissions", "*", "--password-file", file)[:2] == (0, "")
    assert manage(database, "add", "piped", "--permissions", "*", "--password-file", "-", data=b"short\n")[:2] == (
        0,
        "",
    )
    wait_until(lambda: may_log_in(broker, "piped", "short"))
    assert may_log_in(broker, "filed", "a token of one line")
    # The administrator's own PGCURSUS_PASSWORD must not become the new user's password.
    status, out, _ = manage(database, "add", "generated", "--permissions", "*", PGCURSUS_PASSWORD="mine")
    wait_until(lambda: may_log_in(broker, "generated", out.rstrip("\n")))
    assert not may_log_in(broker, "generated", "mine")


@pytest.mark.parametrize(
    "arguments, reason",
    [
        (["two\tcolumns", "--permissions", "*"], "invalid user name"),
        (["*", "--permissions", "*"], "invalid user name"),
        (["x" * 250, "--permissions", "*"], "invalid user name"),
        (["dave", "--permissions", "read"], "invalid permissions"),
        (["dave", "--permissions", "," * 5000], "invalid permissions"),
        (["dave", "--permissions", 'a"},{"b'], "invalid permissions"),
        (["dave", "--permissions", "*", "--keep-password"], "a password is required"),
    ],
    ids=lambda a: " ".join(a)[:40] if isinstance(a, list) else None,
)
def test_invalid_user_definitions_are_rejected(shared, manage, arguments, reason):
    status, out, errors = manage(shared.dsn, "add", *arguments)
    assert status == 1 and out == "" and reason in errors


def test_keep_password_requires_permissions(shared, manage):
    status, _, errors = manage(shared.dsn, "add", "dave", "--keep-password")
    assert status == 2 and "requires --permissions" in errors


def test_adding_an_existing_user_is_rejected(shared, manage):
    assert manage(shared.dsn, "add", "erin", "--permissions", "*")[0] == 0
    status, out, errors = manage(shared.dsn, "add", "erin", "--permissions", "*")
    assert status == 1 and out == "" and "already" in errors
    assert manage(shared.dsn, "remove", "erin")[0] == 0


@pytest.mark.slow
def test_an_unreachable_database_exits_with_status_2(manage):
    status, _, errors = manage("host=127.0.0.1 port=1", "list")
    assert status == 2 and "database" in errors


@pytest.mark.slow
def test_a_user_in_the_file_overrides_one_in_the_database(start_broker, database, manage, users_file):
    broker = start_broker(database, enable_sasl=True, sasl_users=users_file)
    assert manage(database, "add", "alice", "--permissions", "*", "--password-file", "-", data=b"other\n")[0] == 0
    assert manage(database, "add", "zoe", "--permissions", "*", "--password-file", "-", data=b"zoe\n")[0] == 0
    wait_until(lambda: may_log_in(broker, "zoe", "zoe"))
    assert may_log_in(broker, "alice", "secret") and not may_log_in(broker, "alice", "other")
    with logged_in(broker, "alice", "secret") as client:
        rejected(client, "CREATE", {}, "NOT_AUTHORIZED_FOR_OPERATION", command="CREATE", permission="admin")


@pytest.mark.slow
def test_sighup_reloads_the_users_file(start_broker, database, tmp_path):
    file = write_users(tmp_path / "users.yaml", USERS)
    broker = start_broker(database, enable_sasl=True, sasl_users=file)
    with logged_in(broker, "alice", "secret") as client:
        write_users(file, [USERS[0] | {"token": "newer"}])
        broker.process.send_signal(signal.SIGHUP)
        wait_until(lambda: may_log_in(broker, "root", "newer"), what="the new password")
        assert not may_log_in(broker, "root", "root-token")
        rejected(client, "LIST", {}, "authentication_failed", principal="alice")
        file.write_text("[{principal: root}]")
        broker.process.send_signal(signal.SIGHUP)
        wait_until(lambda: any("invalid configuration" in e.get("message", "") for e in broker.events()))
        assert may_log_in(broker, "root", "newer")


@pytest.mark.slow
def test_users_are_reloaded_after_a_missed_notification(start_broker, database, manage):
    broker = start_broker(database, enable_sasl=True)
    # The session that listens also holds the lock of the broker's registration.
    end_listener = """SELECT pg_terminate_backend(pid, 60000) FROM pg_locks JOIN pg_database d ON d.oid = database
                       WHERE classid = 1885823844 AND datname = current_database()"""
    freeze(broker)
    try:
        assert sql(database, end_listener) == [["t"]]
        assert manage(database, "add", "late", "--permissions", "*", "--password-file", "-", data=b"late\n")[0] == 0
    finally:
        thaw(broker)
    wait_until(lambda: may_log_in(broker, "late", "late"))


# ---- information leaks ---------------------------------------------------------------------------


@pytest.mark.slow
def test_passwords_appear_in_no_log_table_or_config_output(start_broker, database, users_file, manage):
    broker = start_broker(database, enable_sasl=True, sasl_users=users_file, log_level="debug")
    secret = "a-very-private-password"
    assert manage(database, "add", "sam", "--permissions", "*", "--password-file", "-", data=secret.encode())[0] == 0
    wait_until(lambda: may_log_in(broker, "sam", secret))
    assert not may_log_in(broker, "sam", "wrong-" + secret)
    with broker.client() as client:
        client.call("LIST", principal="root", auth_token="root-token")
    log = broker.log_text()
    assert secret not in log and "root-token" not in log
    assert secret not in str(sql(database, "SELECT * FROM pgcursus_internal.users"))
    shown = subprocess.run(
        [BROKER, "check-config", "--enable-sasl", "--sasl-users", users_file],
        capture_output=True,
        text=True,
        timeout=EXIT_TIMEOUT,
    )
    assert shown.returncode == 0 and "alice" in shown.stdout and "root-token" not in shown.stdout


def min_rejection_seconds(broker, principals, min_attempts=20, max_attempts=400):
    """Returns the fastest rejection of each principal.

    Machine load only adds time, so the attempts alternate until the minimums are within a factor of two.
    """
    fastest = dict.fromkeys(principals, 60.0)
    with broker.client() as client:
        for attempt in range(max_attempts):
            for principal in principals:
                start = time.monotonic()
                with pytest.raises(crs2.BrokerError):
                    login(client, principal, "wrong")
                fastest[principal] = min(fastest[principal], time.monotonic() - start)
            if attempt >= min_attempts and max(fastest.values()) < 2 * min(fastest.values()):
                break
    return fastest.values()


@pytest.mark.slow
def test_login_timing_does_not_reveal_whether_a_user_exists(start_broker, database, users_file, manage):
    broker = start_broker(database, enable_sasl=True, sasl_users=users_file)
    assert manage(database, "add", "tim", "--permissions", "*")[0] == 0
    sql(database, f"SELECT pgcursus.set_user('sha512', NULL, NULL, '{credential('x', 512, iterations=40000)}')")
    wait_until(lambda: any(e.get("users") == "2" for e in broker.events()))
    times = min_rejection_seconds(broker, ("tim", "sha512", "alice", "unknown_user"))
    assert max(times) < 2 * min(times), times
    assert min(times) > 0.001, "a rejection computes a hash"


@pytest.mark.slow
def test_failing_logins_do_not_delay_a_valid_one(start_broker, database, users_file):
    """A valid login completes before most of 4,000 queued guesses have been rejected."""
    broker = start_broker(database, enable_sasl=True, sasl_users=users_file)
    guessers = [broker.client() for _ in range(20)]
    for client in guessers:
        for _ in range(200):
            client.send("AUTH", {"principal": "alice", "token": "guess"})
    with logged_in(broker, "root", "root-token") as client:
        assert client.call("LIST").text.startswith("OK")
    assert broker.metric("pgcursus_requests_total") < len(guessers) * 200 / 2
    for client in guessers:
        client.close()


@pytest.mark.slow
def test_an_invalid_users_file_prevents_startup(start_broker, database, tmp_path):
    for users, reason in (
        ([{"principal": " ", "token": "t", "permissions": ["*"]}], "blank principal"),
        ([USERS[0], USERS[0]], "twice"),
    ):
        broker = start_broker(
            database, wait=False, enable_sasl=True, sasl_users=write_users(tmp_path / "users.yaml", users)
        )
        assert broker.process.wait(EXIT_TIMEOUT) != 0 and reason in broker.log_text()
        assert "root-token" not in broker.log_text()
        broker.process.returncode = 0  # the failure is expected; skip the teardown check
