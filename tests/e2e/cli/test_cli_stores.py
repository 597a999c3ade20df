"""The `kv`, `object` and `stream` commands."""

import base64
import json
import random
import subprocess

import pytest

from cli_command import command_line, completions
from harness import SEED, SLOWNESS, sql

pytestmark = pytest.mark.gate


def lines(cli, *arguments):
    status, out, errors = cli(*arguments, "--json")
    assert status == 0, errors
    return [json.loads(line) for line in out.splitlines()]


@pytest.fixture
def bucket(cli, new_name):
    name = new_name()
    assert cli("kv", "create", name, "--max-history", 5)[:2] == (0, f"Bucket {name} created.\n".encode())
    return name


def test_keys_are_put_read_listed_and_deleted(cli, broker, bucket):
    large = random.Random(SEED).randbytes(300000)
    assert lines(cli, "kv", "put", bucket, "a/é", "red") == [{"key": "a/é", "revision": 1}]
    assert cli("kv", "put", bucket, "a/é", data=large)[0] == 0
    assert cli("kv", "put", bucket, "empty", "")[0] == 0
    assert cli("kv", "get", bucket, "a/é")[:2] == (0, large)
    assert base64.b64decode(lines(cli, "kv", "get", bucket, "a/é")[0]["value_base64"]) == large
    assert lines(cli, "kv", "get", bucket, "empty") == [{"key": "empty", "revision": 3, "value": ""}]
    assert [(row["key"], row["bytes"]) for row in lines(cli, "kv", "list", bucket, "a/")] == [("a/é", 300000)]
    assert [row["revision"] for row in lines(cli, "kv", "list") if row["bucket"] == bucket] == [3]

    assert lines(cli, "kv", "delete", bucket, "a/é") == [{"key": "a/é", "revision": 4}]
    assert [row["operation"] for row in lines(cli, "kv", "history", bucket, "a/é")] == ["delete", "put", "put"]
    assert cli("kv", "list", bucket)[1].split() == b"KEY REVISION BYTES VALUE empty 3 0 -".split()
    status, out, errors = cli("kv", "get", bucket, "a/é")
    assert (status, out) == (1, b"") and 'key "a/é" does not exist' in errors
    assert cli("kv", "delete", bucket, "a/é", "--purge")[0] == 0
    assert lines(cli, "kv", "history", bucket, "a/é") == []
    assert completions(broker, "kv", "get", bucket[:-1]) == [bucket]

    assert "already exists" in cli("kv", "create", bucket)[2]
    assert cli("kv", "drop", bucket)[0] == 0
    for command in (("list", bucket), ("put", bucket, "k", "v"), ("delete", bucket, "k"), ("watch", bucket)):
        status, _, errors = cli("kv", *command)
        assert status == 1 and "bucket" in errors and bucket in errors, command


@pytest.mark.slow
def test_a_large_value_is_limited_by_its_bucket_and_by_the_request_size(cli, bucket, new_name):
    large, value = new_name(), random.Random(SEED).randbytes(8 << 20)
    assert cli("kv", "create", large, "--max-value-bytes", 9 << 20)[0] == 0
    assert cli("kv", "put", large, "k", data=value)[0] == 0
    assert (cli("kv", "get", large, "k")[1] == value) is True
    assert "larger than 8 MiB" in cli("kv", "put", large, "k", data=value + b"x")[2]
    assert "exceeds the bucket's limit" in cli("kv", "put", bucket, "k", data=value[: 2 << 20])[2]


@pytest.mark.slow
def test_a_listing_has_all_pages(cli, broker, bucket):
    sql(broker.dsn, f"SELECT count(pgcursus.kv_put('{bucket}', n::text, n)) FROM generate_series(1000, 1600) n")
    assert [row["key"] for row in lines(cli, "kv", "list", bucket)] == [str(n) for n in range(1000, 1601)]


@pytest.mark.slow
def test_a_watch_prints_changes_and_ends_with_its_bucket(cli, broker, bucket):
    command = command_line(broker.listen, "kv", "watch", bucket)
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as watch:
        try:
            assert "watching" in watch.stderr.readline()
            cli("kv", "put", bucket, "k", "two\nlines")
            assert watch.stdout.readline() == '1 put "k" "two\\nlines"\n'
            cli("kv", "delete", bucket, "k")
            assert watch.stdout.readline() == '2 delete "k"\n'
            sql(broker.dsn, f"SELECT pgcursus.drop_bucket('{bucket}'), pgcursus.create_bucket('{bucket}')")
            assert watch.wait(20 * SLOWNESS) == 2 and "created again" in watch.stderr.read()
        finally:
            watch.kill()


def test_objects_are_stored_read_listed_and_deleted(cli, new_name, tmp_path):
    store, data = new_name(), random.Random(SEED).randbytes(3000000)
    (tmp_path / "dump.bin").write_bytes(data)
    assert cli("object", "create", store)[0] == 0
    assert lines(cli, "object", "put", store, tmp_path / "dump.bin") == [{"name": "dump.bin", "bytes": len(data)}]
    assert cli("object", "put", store, "-", "--name", "x/empty", "--content-type", "text/plain")[0] == 0
    assert cli("object", "get", store, "dump.bin")[:2] == (0, data)
    expected = {"name": "x/empty", "bytes": 0, "content_type": "text/plain", "data": ""}
    assert lines(cli, "object", "get", store, "x/empty") == [expected]
    assert [row["name"] for row in lines(cli, "object", "list", store, "x/")] == ["x/empty"]
    totals = [(row["objects"], row["bytes"]) for row in lines(cli, "object", "list") if row["store"] == store]
    assert totals == [(2, len(data))]
    assert cli("object", "delete", store, "dump.bin", "x/empty")[0] == 0
    status, _, errors = cli("object", "get", store, "dump.bin")
    assert status == 1 and '"dump.bin" does not exist' in errors
    assert "needs --name" in cli("object", "put", store, "-")[2]
    assert "Is a directory" in cli("object", "put", store, tmp_path)[2]


def test_an_interrupted_upload_stores_nothing(cli, broker, new_name):
    store = new_name()
    assert cli("object", "create", store)[0] == 0
    command = command_line(broker.listen, "object", "put", store, "-", "--name", "o")
    with subprocess.Popen(command, stdin=subprocess.PIPE, stderr=subprocess.DEVNULL) as put:
        put.stdin.write(bytes(1000000))  # more than the pipe holds, so the command is running
        put.stdin.flush()
        put.terminate()
    assert put.returncode == 2 and lines(cli, "object", "list", store) == []


# ---- event streams ---------------------------------------------------------------------------------


@pytest.fixture
def streams(make_topic):
    return make_topic(4, event_sourcing="true")


def test_events_are_appended_and_read(cli, streams):
    assert cli("stream", "append", streams, "order-123", "one", "--version", 1, "--event-type", "T")[:2] == (
        0,
        b"VERSION  OFFSET  PARTITION\n      1       0          2\n",
    )
    assert cli("stream", "append", streams, "order-123", "two")[0] == 0
    status, out, _ = cli("stream", "append", streams, "order-123", "--json", data=b"three")
    assert (status, json.loads(out)) == (0, {"version": 3, "offset": 2, "partition": 2})
    status, out, errors = cli("stream", "append", streams, "order-123", "x", "--version", 1)
    assert (status, out) == (1, b"") and "at version 3" in errors
    assert cli("stream", "version", streams, "order-123")[:2] == (0, b"3\n")
    assert json.loads(cli("stream", "version", streams, "order-123", "-j")[1]) == {"version": 3}
    status, out, _ = cli("stream", "read", streams, "order-123")
    assert status == 0 and out.startswith(b"VERSION") and b"two" in out
    lines = [json.loads(line) for line in cli("stream", "read", streams, "order-123", "--json")[1].splitlines()]
    assert lines[0]["count"] == 3
    assert [(e["aggregate_version"], e["payload"]) for e in lines[1:]] == [(1, "one"), (2, "two"), (3, "three")]
    assert cli("stream", "read", streams, "order-123", "--json", "--from-version", 0)[0] == 1
    assert len(cli("stream", "read", streams, "order-123", "--json", "-n", 1)[1].splitlines()) == 2


def test_snapshots_are_saved_and_shown(cli, streams):
    cli("stream", "append", streams, "order-123", "one")
    assert cli("stream", "snapshot", streams, "order-123")[:2] == (0, b"null\n")
    assert cli("stream", "snapshot", streams, "order-123", "state", "--version", 1)[0] == 0
    assert json.loads(cli("stream", "snapshot", streams, "order-123", "--json")[1]) == {
        "version": 1,
        "payload": "state",
    }
    assert cli("stream", "snapshot", streams, "order-123", "state", "--version", 2)[0] == 1
    assert cli("stream", "snapshot", streams, "order-123", "state")[0] == 2
    lines = cli("stream", "read", streams, "order-123", "--json")[1].splitlines()
    assert (len(lines), json.loads(lines[0])["snapshot"]["payload"]) == (1, "state")


def test_prove_checks_that_a_stream_is_complete(cli, make_topic):
    topic = make_topic(4, event_sourcing="true", aggregate_replay="true", idempotent="true")
    for n in (1, 2):
        assert (
            cli(
                "stream", "append", topic, "match-42", "x", "--event-id", f"e{n}", "--producer-id", "p", "--sequence", n
            )[0]
            == 0
        )
    status, out, _ = cli("stream", "prove", topic, "match-42", "--json")
    assert (status, json.loads(out)["status"]) == (0, "complete")
    status, out, errors = cli("stream", "prove", topic, "match-42", "--expected-last-sequence", 3)
    assert (status, out) == (1, b"") and "proof" in errors
