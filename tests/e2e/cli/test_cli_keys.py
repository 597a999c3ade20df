"""`consume --key`."""

import json
import random
import subprocess

import pytest

from cli_command import ENVIRONMENT, EXIT_TIMEOUT, command_line
from harness import SEED, sql, wait_until

pytestmark = pytest.mark.gate

KEYS = [b"a", b"A", b"ab", b"a ", b"a\0", b"%", b"-a", "\u00e9".encode(), "e\u0301".encode(), b"\xff", b""]


@pytest.fixture
def fill(broker, make_topic):
    """fill(keys) returns a topic with these keys. A record's payload is its index."""

    def make(keys, partitions=1):
        topic = make_topic(partitions)
        listed = ", ".join(f"'{key.hex()}'" for key in keys)
        sql(
            broker.dsn,
            f"""SELECT pgcursus.publish_now('{topic}', nullif(decode(key, 'hex'), ''), (n - 1)::text, (n % {partitions})::int)
                  FROM unnest(ARRAY[{listed}]) WITH ORDINALITY k (key, n)""",
        )
        return topic

    return make


@pytest.fixture
def consume(cli):
    """Returns the payloads that the command prints."""

    def run(*arguments):
        status, out, errors = cli("consume", *arguments)
        assert status == 0, errors
        return [json.loads(line) for line in out.splitlines()]

    return run


def committed(broker, group):
    rows = sql(broker.dsn, f"""SELECT committed FROM pgcursus.group_lag WHERE "group" = '{group}' ORDER BY partition""")
    return [int(offset or 0) for [offset] in rows]


def test_a_key_selects_the_records_with_exactly_its_bytes(fill, consume):
    keys = random.Random(SEED).choices(KEYS, k=80) + KEYS
    topic = fill(keys, partitions=3)
    for key in set(KEYS) - {b"a\0"}:  # an argument cannot contain NUL
        argument = "--key=" + key.decode(errors="surrogateescape")
        assert sorted(consume(topic, "-e", argument)) == [n for n, other in enumerate(keys) if other == key], key


@pytest.mark.parametrize("mode", [[], ["--stream"], ["--decode"], ["--exec", "cat"], ["-f", r"%o\n"], ["--json"]])
def test_the_count_applies_to_the_selected_records(fill, consume, mode):
    printed = consume(fill([b"b", b"b", b"a", b"b", b"a", b"a"]), "-k", "a", "-n", 2, *mode)
    assert [row["offset"] if "--json" in mode else row for row in printed] == [2, 4]


@pytest.mark.parametrize("mode", [[], ["--exec", "cat"]])
def test_a_group_commits_the_skipped_records_up_to_where_it_stops(broker, fill, consume, new_name, mode):
    topic, group = fill([b"b", b"a", b"b", b"a", b"b", b"b"]), new_name()
    assert consume(topic, "-g", group, "--key", "a", "-n", 1, *mode) == [1]
    assert committed(broker, group) == [2]
    assert consume(topic, "-g", group, "--key", "a", "-e", *mode) == [3]
    assert committed(broker, group) == [6]


def test_a_failed_record_is_not_committed_with_the_skipped_ones(broker, fill, cli, new_name):
    topic, group = fill([b"b", b"a", b"b"]), new_name()
    assert cli("consume", topic, "-g", group, "--key", "a", "-e", "--exec", "false", "--attempts", 1)[0] == 1
    assert committed(broker, group) == [1]


def test_skipped_records_need_no_acknowledgement_and_wait_for_earlier_ones(broker, fill, new_name):
    topic, group = fill([b"b", b"a", b"b", b"a", b"b"]), new_name()
    command = command_line(broker.listen, "consume", topic, "-g", group, "--key", "a", "--ack")
    with subprocess.Popen(
        command, env=ENVIRONMENT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0
    ) as process:
        assert [process.stdout.readline() for _ in range(2)] == [b"1\n", b"3\n"]
        wait_until(lambda: committed(broker, group) == [1], what="the commit of the first skipped record")
        process.stdin.write(b"\n")
        process.stdin.close()
        assert process.wait(EXIT_TIMEOUT) == 0
    assert committed(broker, group) == [3]
