"""Every text input of the CLI is UTF-8, with or without a byte order mark, and with LF or CRLF."""

import json
import subprocess

import pytest

from cli_command import ENVIRONMENT, EXIT_TIMEOUT
from harness import CLI

pytestmark = pytest.mark.gate

BOM = b"\xef\xbb\xbf"


def from_windows(text):
    return BOM + text.encode().replace(b"\n", b"\r\n")


def unreadable_forms(text):
    """Pairs of bytes and the cause that the message names. The first line of `text` needs a letter beyond ASCII."""
    return [
        (text.encode("utf-16"), "UTF-16"),
        (("\ufeff" + text).encode("utf-16-be"), "UTF-16"),
        (text.encode("utf-16-le"), "UTF-16"),
        (text.encode("utf-32"), "UTF-32"),
        (text.encode("latin-1"), "not valid UTF-8"),
        (text.replace("\n", "\r").encode(), "carriage return"),
        (text.replace("\n", "\r\r\n").encode(), "carriage return"),
    ]


def without_broker(*words, data=b"", **variables):
    done = subprocess.run(
        [CLI, *words], input=data, env=ENVIRONMENT | variables, capture_output=True, timeout=EXIT_TIMEOUT
    )
    return (done.stdout + done.stderr).decode()


def records(cli, topic):
    lines = cli("consume", topic, "-e", "--json")[1].splitlines()
    return [(record.get("key"), record["payload"]) for record in map(json.loads, lines)]


def test_lines_from_windows_give_the_same_records(cli, topic, tmp_path):
    text, expected = "thé:3\n\njam:\n", [("thé", "3"), (None, None), ("jam", None)]
    (tmp_path / "prices").write_bytes(from_windows(text))
    (tmp_path / "empty").write_bytes(BOM)
    files = tmp_path / "prices", tmp_path / "empty", "-"
    assert cli("produce", topic, "-K", ":", "-Z", *files, data=from_windows(text) + from_windows(text)[:-1])[0] == 0
    assert cli("produce", topic, "--json", data=from_windows('{"key": "k", "payload": "a\\r\\n\ufeff"}\n'))[0] == 0
    assert cli("raw", data=from_windows(f"# a comment\n\nPUBLISH topic={topic} producerId=p message=x\n"))[0] == 0
    assert records(cli, topic) == 3 * expected + [("k", "a\r\n\ufeff"), (None, "x")]


def test_a_line_end_may_be_split_between_two_reads(cli, topic, tmp_path):
    (tmp_path / "long").write_bytes(b"x" * 65535 + b"\r\ny\r\n")
    assert cli("produce", topic, tmp_path / "long")[0] == 0
    assert cli("consume", topic, "-e", "-f", "%S ")[1] == b"65535 1 "


def test_the_lines_before_one_that_is_not_text_are_stored(cli, topic, tmp_path):
    (tmp_path / "first").write_bytes(b"a\n")
    (tmp_path / "second").write_bytes(b"b\nth\xe9")
    status, _, errors = cli("produce", topic, tmp_path / "first", tmp_path / "second")
    assert status == 2 and "second: line 2 is not valid UTF-8" in errors and "-f binary" in errors
    assert "stopped before line 3" in errors and records(cli, topic) == [(None, "a"), (None, "b")]


def test_binary_lines_and_files_keep_every_byte(cli, topic):
    data = BOM + b"a\r\n\xff\xfe\0\rb\r\n"
    assert cli("produce", topic, "-f", "binary", data=data)[0] == cli("produce", topic, "-f", "file", data=data)[0] == 0
    assert cli("consume", topic, "-e")[1] == data + data + b"\n"


@pytest.mark.parametrize(
    "ending, text",
    [
        ("PROTO", 'syntax = "proto3";\n// thé\nmessage Tea { string name = 1; }\n'),
        ("avsc", '{"type": "record", "name": "Tea",\n "fields": []}\n'),
        ("json", '{"type":\n "object"}\n'),
    ],
)
def test_a_schema_from_windows_is_the_same_schema(cli, topic, tmp_path, ending, text):
    file = tmp_path / f"tea.{ending}"
    file.write_bytes(from_windows(text))
    first = cli("schema", "register", topic, file, "--json")
    file.write_text(text)
    assert first[0] == 0 and cli("schema", "register", topic, file, "--json") == first
    assert b"\r" not in cli("schema", "get", topic)[1]


IMPORT = "import", "--from", "127.0.0.1:1", "--database", "host=127.0.0.1 port=1", "--source-config", "-"


def test_properties_from_windows_are_read():
    errors = without_broker(*IMPORT, data=from_windows("ssl.ca.location=/dev/zero\n"))
    assert "cannot read /dev/zero: not a regular file" in errors
    assert all(cause in without_broker(*IMPORT, data=content) for content, cause in unreadable_forms("a=thé\nb=c\n"))


def test_a_password_from_windows_is_the_same_password(cli, start_broker, database):
    address = start_broker(database, enable_sasl=True, sasl_users='[{principal: ann, password: "thé"}]').listen
    login = "--user", "ann", "--password-file", "/dev/stdin", "ping"
    assert cli(*login, data=from_windows("thé\n"), address=address)[0] == 0
    assert cli(*login, data=from_windows("the\n"), address=address)[0] != 0


def test_contexts_are_read_like_other_text(tmp_path):
    def listing(content):
        (tmp_path / "pgcursus/contexts.json").write_bytes(content)
        return without_broker("context", "list", XDG_CONFIG_HOME=str(tmp_path))

    (tmp_path / "pgcursus").mkdir()
    text = '{"contexts": {"thé":\n {"broker": "127.0.0.1:1"}}}\n'
    assert "thé" in listing(from_windows(text))
    assert all(cause in listing(content) for content, cause in unreadable_forms(text))


@pytest.mark.parametrize(
    "words",
    [
        ("produce", "{}"),
        ("produce", "{}", "--json"),
        ("raw",),
        ("schema", "register", "{}", "-"),
        ("schema", "check", "{}", "-"),
        ("user", "add", "{}", "--password-file", "-"),
        ("--user", "ann", "--password-file", "/dev/stdin", "ping"),
    ],
)
def test_other_text_is_rejected_with_its_cause(cli, topic, words):
    for content, cause in unreadable_forms("thé\nhunter2\n"):
        status, _, errors = cli(*(word.format(topic) for word in words), data=content)
        assert status == 2 and "line 1 " in errors and cause in errors and "Save the text" in errors, errors
        assert "hunter2" not in errors
    assert records(cli, topic) == []


def test_a_certificate_in_utf_16_is_rejected_with_its_cause(cli, tmp_path):
    (tmp_path / "ca.pem").write_text("-----BEGIN CERTIFICATE-----\n", encoding="utf-16")
    assert "UTF-16" in cli("--tls-ca", tmp_path / "ca.pem", "ping")[2]
