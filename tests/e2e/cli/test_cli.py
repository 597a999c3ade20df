"""The CLI against a live broker: round trips, exit statuses, and only data on stdout."""

import json
import re
import subprocess

import pytest

from cli_command import ENVIRONMENT, command_line
from crs2_producer import Txn
from harness import BROKER, SLOWNESS, sql
from rejection import same

LINES = b"first\nsecond line = 2\n\xff\xfe bytes\tand tabs\nmessage=x acks=0\n" + b"x" * 100_000 + b"\n"


@pytest.mark.parametrize(
    "options",
    [
        [],
        ["--batch", 2],
        ["--acks", "all", "--batch", 100],
        ["--compression", "lz4"],
        ["--compression", "gzip", "--batch", 3],
        ["--compression", "snappy"],
    ],
    ids=str,
)
def test_produced_lines_are_consumed_unchanged(cli, topic, options):
    assert cli("produce", topic, "-f", "binary", *options, data=LINES)[:2] == (0, b"")
    status, out, _ = cli("consume", topic, "-p", 0, "-e")
    assert status == 0 and same(out, LINES)


def test_the_key_delimiter_splits_keys_from_payloads(cli, make_topic):
    topic = make_topic(partitions=3)
    assert cli("produce", topic, "-K", ":", data=b"a:1\nuser-1:2\norder-123:3\n")[0] == 0
    status, out, _ = cli("consume", topic, "-e", "-f", "%p %k %s\\n")
    assert status == 0 and sorted(out.splitlines()) == [b"0 order-123 3", b"1 a 1", b"2 user-1 2"]


def test_consume_obeys_start_offset_and_count(cli, topic):
    cli("produce", topic, data=b"".join(b"%d\n" % n for n in range(10)))
    assert cli("consume", topic, "-p", 0, "-o", 7, "-e")[1] == b"7\n8\n9\n"
    assert cli("consume", topic, "-p", 0, "-o", 2, "-n", 3)[1] == b"2\n3\n4\n"
    assert cli("consume", topic, "-p", 0, "-o", -2, "-e")[1] == b"8\n9\n"
    assert cli("consume", topic, "-p", 0, "-o", "latest", "-e")[1] == b""
    assert [len(cli("consume", topic, "-o", time, "-e")[1].split()) for time in ("@10m", "@2100-03-01 14:00")] == [
        10,
        0,
    ]


def test_json_output_has_one_object_per_record(cli, topic):
    cli("produce", topic, "-k", "k", data=b'a "quoted" line\n')
    record = json.loads(cli("consume", topic, "-e", "-f", "json")[1])
    assert (record["topic"], record["partition"], record["offset"]) == (topic, 0, 0)
    assert (record["key"], record["payload"]) == ("k", 'a "quoted" line')


def test_a_repeated_idempotent_produce_stores_no_duplicates(cli, topic):
    for _ in range(2):
        assert cli("produce", topic, "-p", 0, "--idempotent", "--producer-id", "me", data=b"a\nb\nc\n")[0] == 0
    assert cli("consume", topic, "-p", 0, "-e")[1] == b"a\nb\nc\n"


def test_topics_are_created_described_and_listed(cli, new_name):
    name = new_name()
    status, out, _ = cli("topic", "create", name, "-p", 2, "--retention-hours", 5)
    assert (status, out.decode()) == (0, f"Topic {name} created.\n")
    described = cli("topic", "describe", name)[1].decode()
    assert "retention.ms        18000000\n" in described
    assert "PARTITION  EARLIEST  END  MAX RECORDS  LEADER\n" in described
    assert json.loads(cli("topic", "describe", name, "--json")[1])["definition"]["partitions"] == 2
    assert name.encode() in cli("topic", "list")[1].splitlines()
    rows = [json.loads(line) for line in cli("topic", "list", "--long", "--json")[1].splitlines()]
    assert [(row["partitions"], row["records"], row["retention_ms"]) for row in rows if row["topic"] == name] == [
        (2, 0, 18000000)
    ]


def test_raw_prints_the_response_as_text(cli, topic):
    status, out, _ = cli("raw", "LIST_OFFSETS", f"topic={topic}")
    assert (status, out) == (0, f"OK topic={topic} partitions=1 offsets=P0:earliest=0:latest=0:leo=0:hwm=0\n".encode())
    status, out, _ = cli("raw", "PUBLISH", f"topic={topic}", "producerId=p", "partition=0", "message=a  b ")
    assert status == 0 and json.loads(out)["last_offset"] == 0
    assert cli("consume", topic, "-p", 0, "-e")[1].rstrip() == b"a  b"


def test_a_rejection_exits_with_status_1_and_an_error_on_stderr(cli, new_name):
    name = new_name()
    status, out, errors = cli("raw", "DESCRIBE", f"topic={name}")
    assert (status, out) == (1, b"")
    assert errors == f"pgcursus: topic {name} does not exist\n"
    for command in (("consume", name, "-e"), ("produce", name), ("topic", "describe", name)):
        status, out, errors = cli(*command, data=b"x\n")
        assert (status, out) == (1, b"") and f"topic {name} does not exist" in errors
    assert "ERROR: topic_not_found class=not_found" in cli("-v", "topic", "describe", name)[2]


def test_a_typo_gets_a_suggestion(cli, topic):
    assert f"topic {topic[:-3]} does not exist. Did you mean {topic}?" in cli("consume", topic[:-3], "-e")[2]
    for words, meant in (
        (["tpic"], "topic"),
        (["publish"], "produce"),
        (["consume", topic, "--form", "x"], "--format"),
        (["raw", "PUBLSH"], "PUBLISH"),
        (["topic", "consume", topic], "pgcursus consume"),
        (["queue", "redrive", topic], "pgcursus queue retry"),
    ):
        status, out, errors = cli(*words)
        assert (status, out) == (2, b"") and f"id you mean {meant}?" in errors
    status, out, errors = cli("raw", "LIST_OFFSETS", f"topic={topic}", "partiton=0")
    assert status == 0 and out and "has no field partiton and ignores it. Did you mean partition?" in errors


@pytest.mark.parametrize("words", ["queue ls", "group status", "topic status", "schema version"])
def test_an_unknown_subcommand_is_not_referred_to_a_command_for_other_objects(cli, words):
    status, _, errors = cli(*words.split())
    assert status == 2 and "id you mean" not in errors and f"{words.split()[0]} list" in errors


@pytest.mark.slow
def test_connection_errors_name_their_cause(cli, broker):
    assert "an HTTP port" in cli("ping", address=broker.http)[2]
    [[postgres_port]] = sql(broker.dsn, "SHOW port")
    assert "PostgreSQL's port" in cli("ping", address=f"127.0.0.1:{postgres_port}")[2]
    assert "does not use TLS" in cli("--tls", "ping")[2]


def test_usage_errors_name_their_cause(cli, topic):
    assert "no password for user ann" in cli("--user", "ann", "ping")[2]
    assert "cannot read no-such-file: No such file" in cli("produce", topic, "no-such-file")[2]


@pytest.mark.parametrize(
    "words",
    [
        ["no-such-command"],
        ["produce"],
        ["consume", "t", "--no-such-option"],
        ["consume", "t", "-p", "x"],
        ["topic"],
        ["raw", "NO_SUCH_COMMAND"],
    ],
    ids=str,
)
def test_a_usage_error_exits_with_status_2(cli, words):
    status, out, errors = cli(*words)
    assert (status, out) == (2, b"") and errors


def test_the_default_client_timeout_exceeds_the_broker_request_timeout(cli):
    """Otherwise the client would time out just before the broker's more specific error arrives."""
    broker_help = subprocess.run([BROKER, "--help"], capture_output=True, text=True).stdout
    broker_ms = int(re.search(r"--client-request-timeout-ms N .*\[(\d+)\]", broker_help)[1])
    client_ms = int(re.search(r"Default:\s+(\d+),\s+which\s+exceeds", cli("--help")[1].decode())[1])
    assert client_ms >= broker_ms + 10_000


def read_one_line(broker, *arguments):
    """Runs the CLI and closes its stdout after one line, like `| head -1`."""
    process = subprocess.Popen(
        command_line(broker.listen, *arguments), stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=ENVIRONMENT
    )
    line = process.stdout.readline()
    process.stdout.close()
    errors = process.stderr.read().decode()
    process.stderr.close()
    return process.wait(60 * SLOWNESS), line, errors


@pytest.mark.slow
def test_a_closed_stdout_ends_consume_quietly_without_committing_unread_records(broker, cli, topic, new_name):
    cli("produce", topic, data=b"".join(b"%0100d\n" % n for n in range(20_000)))
    assert read_one_line(broker, "consume", topic) == (0, b"%0100d\n" % 0, "")
    group = new_name()
    assert read_one_line(broker, "consume", topic, "-g", group, "-q") == (0, b"%0100d\n" % 0, "")
    committed = cli("group", "offsets", group)[1].splitlines()[1].split()[2]
    assert committed == b"-" or int(committed) < 5_000


def test_ping_succeeds_only_if_the_broker_is_reachable(cli):
    assert cli("ping")[0] == 0
    status, out, errors = cli("ping", address="127.0.0.1:1")
    assert (status, out) == (2, b"") and "127.0.0.1:1" in errors


def test_bench_consumes_its_records_and_deletes_its_topic(cli):
    status, out, errors = cli("bench", "-n", 2500, "--json")
    assert status == 0, errors
    rows = map(json.loads, out.splitlines())
    assert [(row["phase"], row["records"]) for row in rows] == [("produce", 2500), ("consume", 2500)]
    assert b"pgcursus-bench" not in cli("topic", "list")[1]


def test_a_truncation_with_an_instance_spares_a_later_topic_and_newer_records(cli, new_name):
    topic = new_name()

    def create():
        assert cli("topic", "create", topic, "-p", 1)[0] == 0
        instance = json.loads(cli("topic", "describe", topic, "--json")[1])["definition"]["instance_id"]
        return "topic", "truncate", topic, "--expected-revision", 1, "--expected-instance", instance

    stale = create()
    cli("topic", "delete", topic)
    current = create()
    for command, expected, kept in (stale, 1, b"x\n"), (current, 0, b""), (current, 0, b"x\n"):
        cli("produce", topic, data=b"x\n")
        assert cli(*command, "--dry-run")[0] == (1 if kept else 0)
        status, _, errors = cli(*command)
        assert (status, "loses" in errors) == (expected, not kept)
        assert cli("consume", topic, "-p", 0, "-e")[1] == kept


def test_a_topic_is_altered_truncated_and_deleted(cli, new_name):
    topic = new_name()
    assert cli("topic", "create", topic, "-p", 1)[0] == 0
    assert cli("produce", topic, data=b"x\n")[0] == 0
    status, out, _ = cli("topic", "alter", topic, "--min-in-sync-replicas", 2, "--retention-hours", 3)
    assert (status, out.decode()) == (0, f"Topic {topic} updated.\n")
    assert b"effective_min_in_sync_replicas=2" in cli("raw", "CREATE", f"topic={topic}")[1]
    status, out, errors = cli("topic", "truncate", topic, "--expected-revision", 1)
    assert (status, out) == (1, b"") and "was changed concurrently" in errors
    revision = json.loads(cli("topic", "describe", topic, "--json")[1])["definition"]["revision"]
    status, out, _ = cli("topic", "truncate", topic, "--json")
    assert (status, json.loads(out)) == (0, {"topic": topic, "truncated": True, "revision": revision + 1})
    assert cli("consume", topic, "-p", 0, "-e")[:2] == (0, b"")
    assert cli("topic", "delete", topic)[:2] == (0, f"Topic {topic} deleted.\n".encode())
    status, out, errors = cli("topic", "delete", topic)
    assert (status, out) == (1, b"") and "does not exist" in errors
    assert cli("topic", "delete", "--if-exists", topic)[:2] == (0, f"Topic {topic} did not exist.\n".encode())
    status, _, errors = cli("topic", "alter", topic, "--retention-hours", 1)
    assert status == 1 and "does not exist" in errors, "altering must not create"


def test_a_transactional_produce_is_atomic(cli, topic, new_name):
    name = new_name()
    assert cli("produce", topic, "-p", 0, "--transactional-id", name, data=b"a\nb\n")[:2] == (0, b"")
    assert cli("consume", topic, "-p", 0, "-e")[1] == b"a\nb\n"
    status, out, _ = cli("txn", "status", name, "--json")
    assert status == 0 and json.loads(out).items() >= {"state": "committed", "messages": 2}.items()
    assert cli("schema", "register", topic, "-", data=b'"int"')[0] == 0
    status, _, errors = cli("produce", topic, "-p", 0, "--transactional-id", name, "--schema", topic, data=b"1\nx\n3\n")
    assert status == 1 and "line 2" in errors and "nothing was published" in errors
    assert cli("consume", topic, "-p", 0, "-e")[1] == b"a\nb\n"
    assert cli("produce", topic, "--transactional-id", name, "--batch", 3)[0] == 2


def test_a_hanging_transaction_is_found_and_aborted(cli, client, topic, new_name):
    name = new_name()
    Txn(client, name).begin().publish(topic, "x")
    out = cli("txn", "list")[1].decode()
    assert "PARTITIONS" in out and [line for line in out.splitlines() if name in line and f"{topic}/0" in line]
    assert name in [json.loads(line)["transactional_id"] for line in cli("txn", "list", "--json")[1].splitlines()]
    assert cli("txn", "abort", name)[0] == 0
    assert name not in cli("txn", "list")[1].decode()
    assert b"aborted" in cli("txn", "status", name)[1]
    status, _, errors = cli("txn", "abort", "never")
    assert status == 1 and "never is not initialized" in errors


def test_consume_with_stream_prints_pushed_records(cli, client, make_topic):
    topic = make_topic(2)
    for n in range(4):
        client.publish(topic, f"{n}", partition=n % 2)
    status, out, _ = cli("consume", topic, "--stream", "-n", 4)
    assert status == 0 and sorted(out.split()) == [b"0", b"1", b"2", b"3"]
    assert cli("consume", topic, "--stream", "-p", 1, "-o", -1, "-n", 1, "-f", "%p:%o:%s\\n")[1] == b"1:1:3\n"


def test_consume_with_stream_rejects_exit_at_end(cli, topic):
    status, out, errors = cli("consume", topic, "--stream", "-e")
    assert (status, out) == (2, b"") and "--stream" in errors


# ---- Kafka's topic configs -------------------------------------------------------------------------


def overrides(cli, topic):
    rows = map(json.loads, cli("topic", "configs", topic, "--json")[1].splitlines())
    return {row["name"]: row["value"] for row in rows if row["source"] == "topic"}


def test_configs_are_set_shown_and_reset(cli, new_name):
    topic = new_name()
    for outcome in "created", "already exists":
        status, out, _ = cli("topic", "create", topic, "-p", 2, "retention.ms=60000", "compression.type=zstd")
        assert (status, out.decode()) == (0, f"Topic {topic} {outcome}.\n")
    assert overrides(cli, topic) == {"retention.ms": "60000", "compression.type": "zstd"}
    assert b"retention.ms        60000\n" in cli("topic", "describe", topic)[1]
    altered = json.loads(cli("topic", "alter", topic, "retention.ms=", "--read-acl", "a,b", "--json")[1])
    assert altered == {"topic": topic, "created": False}
    assert b"read acl            a,b\n" in cli("topic", "describe", topic)[1]
    assert overrides(cli, topic) == {"compression.type": "zstd"}
    assert b"retention.ms        604800000\n" in cli("topic", "describe", topic)[1]


def test_options_are_converted_to_configs_and_combine_with_them(cli, new_name):
    topic = new_name()
    options = "--retention-hours=2", "--retention-bytes=5000", "--min-in-sync-replicas=2", "--cleanup-policy=delete"
    fixed = "--replication-factor=2", "--idempotent", "--event-sourcing=false"
    for _ in range(2):
        assert cli("topic", "create", topic, "flush.ms=1000", *options, *fixed)[0] == 0
    kept = {"flush.ms": "1000", "cleanup.policy": "delete"}
    limits = {"retention.ms": "7200000", "retention.bytes": "5000", "min.insync.replicas": "2"}
    assert overrides(cli, topic) == kept | limits
    definition = json.loads(cli("topic", "describe", topic, "--json")[1])["definition"]
    assert [definition[name] for name in ("replication_factor", "idempotent", "event_sourcing")] == [2, True, False]
    assert (
        cli("topic", "alter", topic, "--retention-hours=0", "--retention-bytes=0", "--min-in-sync-replicas=default")[0]
        == 0
    )
    assert overrides(cli, topic) == kept
    assert "nothing to change" in cli("topic", "alter", topic)[2]


def test_create_never_changes_an_existing_topic(cli, new_name):
    topic = new_name()
    assert cli("topic", "create", topic, "-p2", "--retention-hours=2")[0] == 0
    before = cli("raw", "METADATA", f"topic={topic}")
    for other in "-p3", "-p1", "--retention-hours=1", "retention.ms=", "segment.ms=5", "--idempotent", "--read-acl=a":
        status, _, errors = cli("topic", "create", topic, other)
        assert status == 1 and "already exists" in errors and "pgcursus topic alter" in errors, other
    for equal in "-p2", "retention.ms=7200000", "--cleanup-policy=delete":
        assert cli("topic", "create", topic, equal)[0] == 0, equal
    assert cli("raw", "METADATA", f"topic={topic}") == before


def test_a_retention_option_of_minus_one_means_no_limit(cli, new_name):
    topic = new_name()
    assert cli("topic", "create", topic, "--retention-hours", -1, "--retention-bytes", -1)[0] == 0
    assert overrides(cli, topic) == {"retention.ms": "-1", "retention.bytes": "-1"}


def test_spaces_and_empty_items_in_an_acl_are_ignored(cli, new_name):
    topic = new_name()
    assert cli("topic", "create", topic, "--read-acl", "alice, bob,,")[0] == 0
    assert b" read_acl=alice,bob " in cli("raw", "CREATE", f"topic={topic}")[1]


def test_the_longest_retention_is_shown_as_a_valid_config(cli, new_name):
    topic, largest = new_name(), str(2**63 - 1)
    assert cli("raw", "CREATE", f"topic={topic}", f"retention_hours={largest}")[0] == 0
    assert overrides(cli, topic)["retention.ms"] == largest


def test_an_invalid_config_changes_nothing(cli, new_name):
    topic = new_name()
    for arguments, message in (
        (["retention.ms=soon"], '"soon" for topic config "retention.ms"'),
        (["retension.ms=1"], 'unrecognized topic config "retension.ms"'),
        (["retention.ms"], "expected CONFIG=VALUE"),
        (["retention.ms=1", "--retention-hours", 1], '"retention.ms" is set more than once'),
    ):
        status, _, errors = cli("topic", "create", topic, *arguments)
        assert status and message in errors
    for command in (("configs", topic), ("alter", topic, "segment.ms=1")):
        assert "does not exist" in cli("topic", *command)[2]
