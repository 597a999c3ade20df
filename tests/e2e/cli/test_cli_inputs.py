"""Passwords, the limits on input, and stored text on a terminal, in the CLI and in the broker's settings."""

import contextlib
import json
import os
import pathlib
import pty
import re
import resource
import signal
import socket
import subprocess

import pytest

import kafka_wire
from api_client import Api
from certificates import CertificateAuthority
from cli_command import ENVIRONMENT, EXIT_TIMEOUT, command_line, completions, run
from harness import CLI, SANITIZED, sql, wait_until
from kafka_wire import MINUTES

pytestmark = pytest.mark.gate

DAEMON = CLI.with_name("pgcursusd")
CONTROLS = "a\x1b[2J\x07\x7f\x9b31m\rz"
ESCAPED = r"a\u001b[2J\u0007\u007f\u009b31m"


def limit_memory():
    if not SANITIZED:
        resource.setrlimit(resource.RLIMIT_AS, (500 << 20, 500 << 20))


def call(*words, env=None, **options):
    """Returns the status and all output of a program that has little memory and no terminal."""
    options = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE} | options
    if "input" not in options:
        options.setdefault("stdin", subprocess.DEVNULL)
    done = subprocess.run(
        list(map(str, words)),
        env=ENVIRONMENT | (env or {}),
        timeout=EXIT_TIMEOUT,
        preexec_fn=limit_memory,
        start_new_session=True,
        umask=0o022,
        **options,
    )
    return done.returncode, ((done.stdout or b"") + done.stderr).decode(errors="replace")


def succeed(broker, *words, data=b""):
    status, out, errors = run(broker, *words, data=data)
    assert status == 0, errors
    return out


# ---- passwords -----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "dsn",
    [
        "postgresql+psycopg://app:hunter2@127.0.0.1:1/shop",
        "jdbc:postgresql://127.0.0.1:1/shop?user=app&password=hunter2",
        "postgresql://app:hunter2%zz@127.0.0.1:1/shop",
        "postgresql://app:x@hunter2@127.0.0.1:1/shop",
        "postgresql://127.0.0.1:1/hunter2@127.0.0.1:1/shop",
        "host=127.0.0.1 port=1 password=my hunter2",
        "host=127.0.0.1;user=app;pass=hunter2",
        "app:hunter2@127.0.0.1:1/shop",
    ],
)
def test_no_message_has_the_password_of_an_invalid_connection_string(dsn, tmp_path):
    for words in [CLI, "user", "list"], [DAEMON, "check-config"]:
        status, text = call(*words, "--database", dsn)
        assert status == 2 and "not a libpq connection string" in text and "hunter2" not in text
    home = {"XDG_CONFIG_HOME": str(tmp_path)}
    assert call(CLI, "context", "add", "c", "--database", dsn, env=home)[0] == 0
    assert "hunter2" not in call(CLI, "context", "list", env=home)[1]
    assert (tmp_path / "pgcursus/contexts.json").stat().st_mode & 0o777 == 0o600


OAUTH = "--sasl-oauthbearer-expected-audience", "a", "--sasl-oauthbearer-expected-issuer", "i"


@pytest.mark.parametrize(
    "words",
    [
        [CLI, "postgresql://app:hunter2@127.0.0.1:1/shop"],
        [CLI, "raw", "AUTH", "a b", "token=hunter2"],
        [DAEMON, "--database", "host=127.0.0.1", "password=hunter2"],
        [DAEMON, "check-config", "--listen", "tcp://app:my hunter2@127.0.0.1:1"],
        [DAEMON, "check-config", "--sasl-oauthbearer-jwks-endpoint-url", "ftp://app:hunter2@127.0.0.1:1/"],
        [DAEMON, "check-config", "--sasl-oauthbearer-jwks-endpoint-url", "https://app:hunter2@127.0.0.1:1/", *OAUTH],
        [DAEMON, "check-config", "--remote-storage-endpoint", "https://app:hunter2@127.0.0.1:1"],
    ],
)
def test_no_message_has_a_password_from_another_argument(words):
    text = call(*words)[1]
    assert text and "hunter2" not in text


def test_the_log_has_no_password_of_a_url(start_broker, database):
    broker = start_broker(
        database,
        enable_sasl=True,
        sasl_oauthbearer_jwks_endpoint_url="https://app:hunter2@127.0.0.1:1/keys",
        sasl_oauthbearer_expected_audience="a",
        sasl_oauthbearer_expected_issuer="i",
    )
    wait_until(lambda: "https://***@127.0.0.1:1/keys" in broker.log_text(), what="a failed fetch")
    assert "hunter2" not in broker.log_text()


def test_the_properties_of_an_import_are_not_quoted():
    properties = b'sasl.mechanism=PLAIN\n  username "app" hunter2=x\n'
    words = "import", "--from", "127.0.0.1:1", "--database", "host=127.0.0.1 port=1", "--source-config", "-"
    status, text = call(CLI, *words, input=properties)
    assert status == 2 and "line 2" in text and "hunter2" not in text


@pytest.mark.parametrize(
    "program, words",
    [
        (CLI, ["user", "list", "--database", "{} password=hunter2"]),
        (CLI, ["--database={} password=hunter2", "user", "list"]),
        (CLI, ["import", "--from=127.0.0.1:1", "--registry=a:hunter2@r", "--target-registry=t", "--database={}"]),
        (DAEMON, ["migrate", "--database={}", "--sasl_users", " [{{principal: a, password: hunter2}}]"]),
        (DAEMON, ["migrate", "--database={}", "--remote-storage-endpoint=https://a:hunter2@127.0.0.1:1"]),
    ],
)
def test_the_process_list_has_no_password(program, words):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        silent.settimeout(EXIT_TIMEOUT)
        dsn = f"host=127.0.0.1 port={silent.getsockname()[1]}"
        process = subprocess.Popen([program, *(word.format(dsn) for word in words)], env=ENVIRONMENT)
        try:
            with silent.accept()[0]:  # the process waits for a response meanwhile
                assert b"hunter2" not in pathlib.Path(f"/proc/{process.pid}/cmdline").read_bytes()
        finally:
            process.kill()
            process.wait()


def users(broker):
    return [name for name, in sql(broker.dsn, "SELECT principal FROM pgcursus.list_users()")]


def test_a_redirected_password_is_private(broker, topic, tmp_path):
    with open(tmp_path / "password", "wb") as file:
        os.fchmod(file.fileno(), 0o644)
        assert call(CLI, "user", "add", topic, "--database", broker.dsn, stdout=file)[0] == 0
    assert (tmp_path / "password").stat().st_mode & 0o777 == 0o600 and (tmp_path / "password").read_text()


def test_a_saved_password_replaces_no_file_and_exists_only_with_its_user(broker, topic, tmp_path):
    def add(name, file):
        return call(CLI, "user", "add", name, "--database", broker.dsn, "--save-password", tmp_path / file)

    status, text = add(topic, "first")
    password = (tmp_path / "first").read_text()
    assert status == 0 and len(password) == 44 and password.strip() not in text
    assert (tmp_path / "first").stat().st_mode & 0o777 == 0o600
    assert add(topic + "-other", "first")[0] == add(topic + "-other", "missing/file")[0] == 2
    assert (tmp_path / "first").read_text() == password and topic + "-other" not in users(broker)
    assert add(topic, "second")[0] == 1 and not (tmp_path / "second").exists()


# ---- keys ----------------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def keys(tmp_path_factory):
    """An RSA certificate, its key, the same key encrypted, and an EC key."""
    ca = CertificateAuthority(tmp_path_factory.mktemp("keys"))
    certificate, key = ca.issue("rsa", kind="rsa")
    locked = ca.directory / "locked.key"
    subprocess.run(["openssl", "pkey", "-in", key, "-aes256", "-passout", "pass:example", "-out", locked], check=True)
    return {"certificate": certificate, "right": key, "locked": locked, "other": ca.key}


KEY_ERRORS = {"other": "key does not match the certificate", "locked": "passphrase-protected keys are not supported"}


@pytest.mark.parametrize("kind", KEY_ERRORS)
def test_an_unusable_key_is_refused_wherever_it_is_loaded(broker, keys, kind):
    certificate, key = keys["certificate"], keys[kind]
    listener = "--use-tls", "--tls-cert-path", certificate, "--tls-key-path", key
    http = "--http-use-tls", "--http-tls-cert-path", certificate, "--http-tls-key-path", key
    server = DAEMON, "--database", broker.dsn, "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"
    for words in (
        (DAEMON, "check-config", *listener),
        (DAEMON, "check-config", *http),
        (*server, *listener),
        (*server, *http),
        (CLI, "-b", broker.listen, "--tls-cert", certificate, "--tls-key", key, "ping"),
    ):
        status, text = call(*words, input=b"example\n")
        assert status != 0 and f"{key}: {KEY_ERRORS[kind]}" in text and "Enter PEM" not in text, words


def test_a_reload_keeps_the_certificate_if_the_key_has_another_algorithm(start_broker, database, keys, tmp_path):
    key = tmp_path / "key"
    key.write_bytes(keys["right"].read_bytes())
    broker = start_broker(database, use_tls=True, tls_cert_path=keys["certificate"], tls_key_path=key)
    key.write_bytes(keys["other"].read_bytes())
    broker.process.send_signal(signal.SIGHUP)
    wait_until(lambda: KEY_ERRORS["other"] in broker.log_text(), what="the reload")
    succeed(broker, "--tls-insecure", "ping")


# ---- limits --------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "words, error",
    [
        ("produce {topic}", "line 1 is larger than 64 MiB"),
        ("produce {topic} --json", "line 1 is larger than 128 MiB"),
        ("produce {topic} -f file", "larger than 64 MiB"),
        ("stream append {topic} key", "larger than 64 MiB"),
        ("raw", "larger than 64 MiB"),
        ("kv put bucket key", "larger than 8 MiB"),
        ("schema register subject -", "larger than 1 MiB"),
        ("user add ann --password-file -", "larger than 64 KiB"),
        ("--user ann --password-file /dev/zero ping", "larger than 64 KiB"),
        ("--tls-ca /dev/zero ping", "not a regular file"),
        ("--tls-cert /dev/zero --tls-key /dev/zero ping", "not a regular file"),
    ],
)
def test_endless_input_is_refused(broker, topic, words, error):
    with open("/dev/zero", "rb") as zeros:
        status, text = call(*command_line(broker.listen, *words.format(topic=topic).split()), stdin=zeros)
    assert status == 2 and error in text


def test_endless_settings_are_refused(tmp_path):
    (tmp_path / "pgcursus").mkdir()
    (tmp_path / "pgcursus/contexts.json").symlink_to("/dev/zero")
    assert "larger than 256 KiB" in call(CLI, "context", "list", env={"XDG_CONFIG_HOME": str(tmp_path)})[1]
    source = CLI, "import", "--from", "127.0.0.1:1", "--database", "host=127.0.0.1 port=1", "--source-config"
    assert "larger than 1 MiB" in call(*source, "/dev/zero")[1]
    assert "not a regular file" in call(*source, "-", input=b"ssl.ca.location=/dev/zero")[1]
    for flag in "--config", "--sasl-users":
        assert "larger than 4 MiB" in call(DAEMON, "check-config", flag, "/dev/zero")[1]
    tls = "--use-tls", "--tls-cert-path", "/dev/zero", "--tls-key-path", "/dev/zero"
    assert "not a regular file" in call(DAEMON, "check-config", *tls)[1]


def test_a_line_of_many_json_values_is_refused(broker, topic):
    line = b'{"payload":[' + b"{}," * 2000000 + b"{}]}"
    status, text = call(*command_line(broker.listen, "produce", topic, "--json"), input=line)
    assert status == 1 and "more than 100000 JSON tokens" in text


def aliases(leaf, levels):
    items = [f"&a{n + 1} [{', '.join([f'*a{n}'] * 30)}]" for n in range(levels)]
    return f"sasl_users: [&a0 {leaf}, {', '.join(items)}]"


YAML = {
    "the aliases expand": [aliases("x", 6), aliases("x" * 1000000, 2)],
    "nested too deeply": ["sasl_users: " + "[" * 200000, "sasl_users: &a [*a, *a, *a, *a]"],
    "more than 200000 values": ["sasl_users: [" + "{}," * 1000000 + "]"],
    "more than 1000 anchors": ["sasl_users: [" + ",".join(f"&a{n} x" for n in range(150000)) + "]"],
    "%TAG is not supported": ["%TAG ! " + "x" * 1000000 + "\n---\nsasl_users: [" + "!a x," * 100000 + "]"],
}


@pytest.mark.parametrize("error", YAML)
def test_yaml_beyond_a_limit_is_refused(error, tmp_path):
    for text in YAML[error]:
        (tmp_path / "settings.yaml").write_text(text)
        status, output = call(DAEMON, "check-config", "--config", tmp_path / "settings.yaml")
        assert status == 2 and error in output


def test_yaml_may_have_aliases_and_many_users(tmp_path):
    lines = ["- {principal: first, password: p, permissions: &usual [topic.read, group]}"]
    lines += [f"- {{principal: u{n}, password: p, permissions: *usual}}" for n in range(2000)]
    (tmp_path / "users.yaml").write_text("\n".join(lines))
    assert call(DAEMON, "check-config", "--enable-sasl", "--sasl-users", tmp_path / "users.yaml")[0] == 0


# ---- terminals -----------------------------------------------------------------------------------


def on_terminal(broker, *words):
    """Returns what a terminal receives from both streams."""
    ours, theirs = pty.openpty()
    command = command_line(broker.listen, *words)
    with subprocess.Popen(command, stdout=theirs, stderr=theirs, env=ENVIRONMENT | {"NO_COLOR": "1"}):
        os.close(theirs)
        received = b""
        with contextlib.suppress(OSError):  # EIO marks the end
            while data := os.read(ours, 65536):
                received += data
    os.close(ours)
    return received.replace(b"\r\n", b"\n").decode()


def test_stored_text_reaches_a_terminal_without_controls_and_a_pipe_unchanged(broker, topic):
    value = CONTROLS.encode()
    succeed(broker, "produce", topic, "-f", "file", "-k", CONTROLS, "-p", 0, data=value)
    succeed(broker, "topic", "create", f"{topic}-events", "--event-sourcing")
    succeed(broker, "stream", "append", f"{topic}-events", "k", "--event-type", CONTROLS, data=value)
    succeed(broker, "kv", "create", topic)
    succeed(broker, "kv", "put", topic, "k", data=value)
    schema = {"schemaType": "PROTOBUF", "schema": f"/* {CONTROLS} */ message M {{}}"}
    assert Api(broker).request("POST", f"/api/v1/subjects/{topic}/versions", schema)[0] in (200, 201)
    unchanged = ["consume", topic, "-e", "-f", "%k %s"], ["kv", "get", topic, "k"], ["schema", "get", topic]
    for words in unchanged:
        assert CONTROLS in succeed(broker, *words)
    for words in (
        *unchanged,
        ["consume", topic, "-e", "--json"],
        ["stream", "read", f"{topic}-events", "k"],
        ["stream", "read", f"{topic}-events", "k", "--json"],
        ["raw", "BROWSE_MESSAGES", f"topic={topic}", "partition=0", "from_offset=0"],
    ):
        text = on_terminal(broker, *words)
        assert ESCAPED in text and not re.search("[\0-\x08\x0b-\x1f\x7f-\x9f]", text), words


def test_a_terminal_receives_long_text_whole_and_the_controls_of_a_format(broker, topic):
    succeed(broker, "kv", "create", topic)
    succeed(broker, "kv", "put", topic, "k", data="€\x9b".encode() * 20000 + b"\x9b")
    assert on_terminal(broker, "kv", "get", topic, "k") == "€\\u009b" * 20000 + "\\x9b\n"
    succeed(broker, "produce", topic, data=b"x")
    assert on_terminal(broker, "consume", topic, "-e", "-q", "-f", r"\x1b[1m%s") == "\x1b[1mx"


def test_stream_read_lists_the_snapshot_and_the_events(broker, topic):
    topic += "-events"
    succeed(broker, "topic", "create", topic, "--event-sourcing")
    for payload in "one", "two\nlines":
        succeed(broker, "stream", "append", topic, "k", payload, "--event-type", "Noted")
    succeed(broker, "stream", "snapshot", topic, "k", "state", "--version", 1)
    time = succeed(broker, "consume", topic, "-e", "-f", "%D ").split()[1]
    assert [line.split() for line in succeed(broker, "stream", "read", topic, "k").splitlines()] == [
        ["VERSION", "TIME", "TYPE", "METADATA", "PAYLOAD"],
        ["1", "-", "(snapshot)", "-", "state"],
        ["2", time, "Noted", "-", r"two\nlines"],
    ]


# ---- listed names and values ---------------------------------------------------------------------


@pytest.mark.parametrize("suffix", [" 1", " state=x\n", "-" * 300])
def test_txn_abort_ends_any_transaction_that_txn_list_shows(broker, topic, suffix):
    name = topic + suffix

    def listed():
        return [json.loads(line)["transactional_id"] for line in succeed(broker, "txn", "list", "--json").splitlines()]

    assert run(broker, "txn", "abort", name)[0] == run(broker, "raw", "INIT_PRODUCER_ID", f"txn={name}")[0] == 1
    with contextlib.closing(kafka_wire.Client(broker.listen)) as client:
        producer = client.call("init_producer_id", 2, transactional_id=name, transaction_timeout_ms=MINUTES)
        client.call(
            "add_partitions_to_txn",
            3,
            v3_and_below_transactional_id=name,
            v3_and_below_producer_id=producer["producer_id"],
            v3_and_below_producer_epoch=producer["producer_epoch"],
            v3_and_below_topics=[{"name": topic, "partitions": [0]}],
        )
    assert name in listed() and json.loads(succeed(broker, "txn", "status", name, "--json"))["state"] == "open"
    succeed(broker, "txn", "abort", name)
    assert name not in listed()


def test_a_group_is_listed_once_and_can_be_used_whatever_its_name(broker, topic):
    names = [f"{topic},billing", f"{topic}%2Cbilling", f"{topic} a/b 50% "]
    with contextlib.closing(kafka_wire.Client(broker.listen)) as client:
        offsets = [{"name": topic, "partitions": [{"partition_index": 0, "committed_offset": 0}]}]
        for name in names:
            client.call("offset_commit", 2, group_id=name, generation_id_or_member_epoch=-1, topics=offsets)
    count, groups = re.fullmatch(r"OK count=(\d+) groups=(.*)\n", succeed(broker, "raw", "LIST_GROUPS")).groups()
    assert len(groups.split(",")) == int(count)
    assert {f"{topic}%2Cbilling", f"{topic}%252Cbilling"} < set(groups.split(","))
    assert set(names[:2]) <= set(completions(broker, "group", "describe", topic))
    for name in names:
        for command in "describe", "offsets", "delete":
            succeed(broker, "group", command, name)


def test_the_default_size_limit_is_not_called_enforced(broker, topic):
    def effect():
        rows = map(json.loads, succeed(broker, "topic", "configs", topic, "--json").splitlines())
        return next(row["effect"] for row in rows if "max.message.bytes" in row.values())

    assert effect() == "Kafka only"
    succeed(broker, "topic", "alter", topic, "max.message.bytes=1000")
    assert effect() == "enforced"


def test_a_copy_keeps_the_append_time_of_a_record_without_a_timestamp(broker, topic):
    sql(broker.dsn, f"SELECT pgcursus.publish_now('{topic}', payload => 'x')")
    query = "SELECT floor(extract(epoch FROM timestamp) * 1000) FROM pgcursus.records('{}')"
    [[appended]] = sql(broker.dsn, query.format(topic))
    assert succeed(broker, "consume", topic, "-e", "-f", "%T") == appended
    succeed(broker, "topic", "create", f"{topic}-copy")
    succeed(
        broker, "produce", f"{topic}-copy", "--json", data=succeed(broker, "consume", topic, "-e", "--json").encode()
    )
    assert sql(broker.dsn, query.format(f"{topic}-copy")) == [[appended]]
