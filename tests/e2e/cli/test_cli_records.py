"""Selecting, copying and deleting records with the CLI, and moving a group's offsets."""

import contextlib
import json
import random
import subprocess

import pytest

from api_client import Api
from cli_command import ENVIRONMENT, EXIT_TIMEOUT, command_line
from harness import SANITIZED, SEED, SLOWNESS, sql, wait_until
from kafka_requests import Kafka, batch
from rejection import same

pytestmark = pytest.mark.gate


@pytest.fixture
def output(cli):
    """Like `cli` for a command that must succeed. Returns its output."""

    def run(*arguments, data=b""):
        status, out, errors = cli(*arguments, data=data)
        assert status == 0, errors
        return out

    return run


@pytest.fixture
def fails(cli):
    def check(expected, message, *arguments, data=b""):
        status, _, errors = cli(*arguments, data=data)
        assert status == expected and message in errors, errors

    return check


@pytest.fixture
def filled(make_topic, output):
    """filled(3, 2) returns a topic with that many records in each partition. A payload is its offset."""

    def make(*counts):
        topic = make_topic(len(counts))
        for partition, count in enumerate(counts):
            output("produce", topic, "-p", partition, data=b"".join(b"%d\n" % n for n in range(count)))
        return topic

    return make


def objects(out):
    return [json.loads(line) for line in out.splitlines()]


def words(out):
    return sorted(out.decode().split())


def time_between_appends(broker):
    """Unix milliseconds after all earlier appends and before all later ones."""
    now = "SELECT (extract(epoch FROM clock_timestamp()) * 1000)::bigint"
    time = int(sql(broker.dsn, now)[0][0]) + 2
    wait_until(lambda: int(sql(broker.dsn, now)[0][0]) > time, what="the next millisecond")
    return f"@{time}"


# ---- produce ---------------------------------------------------------------------------------------


def test_each_file_becomes_one_record(output, fails, topic, tmp_path):
    contents = [b'{\n"a": 1\n}\n', b"", random.Random(SEED).randbytes(200_000), b"\n"]
    files = [tmp_path / str(n) for n in range(len(contents))]
    for file, content in zip(files, contents, strict=True):
        file.write_bytes(content)
    output("produce", topic, "-f", "file", "-k", "k", *files)
    output("produce", topic, "-f", "file", data=b"a\nb")
    expected = b"".join(b"k[%s]" % content for content in contents) + b"[a\nb]"
    assert output("consume", topic, "-e", "-f", "%k[%s]") == expected
    fails(2, "stopped before file 1", "produce", topic, "-f", "file", tmp_path / "missing")
    fails(2, "larger than 64 MiB", "produce", topic, "-f", "file", "/dev/zero")
    fails(2, 'invalid value "csv" for -f', "produce", topic, "-f", "csv")


def test_the_files_before_an_unreadable_one_are_stored(output, fails, topic, tmp_path):
    file = tmp_path / "file"
    file.write_bytes(b"a")
    message = "stopped before file 3: 2 files before it are stored\n"
    fails(2, message, "produce", topic, "-p", 0, "-f", "file", file, file, tmp_path, file)
    assert output("consume", topic, "-e") == b"a\na\n"


@pytest.mark.parametrize("in_transaction", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_records_are_copied_exactly(output, broker, make_topic, in_transaction):
    source, copy = make_topic(), make_topic()

    def kcat(topic, *arguments, data=b""):
        command = ["kcat", "-b", broker.listen, "-t", topic, "-q", "-m", "600", "-X", "fetch.wait.max.ms=10"]
        done = subprocess.run([*command, *arguments], input=data, capture_output=True, timeout=60 * SLOWNESS)
        assert done.returncode == 0, done.stderr
        return done.stdout

    headers = ["-H", "a=1", "-H", "a=", "-H", "null", "-H", b"\xff=\xfe"]
    kcat(source, "-P", "-Z", "-K:", *headers, data=b'\xff\x00:\x00\x80\ngone:\n\x00"\\:\xf0\x9f\x90\x98\x00\t\n')
    output("produce", source, data=b"\n")
    output("raw", "PUBLISH", f"topic={source}", "producerId=p", "event_type=paid", "metadata=m", "message=x")
    output("produce", source, "-f", "json", data=b'{"payload": "old", "timestamp": 1600000000123}')

    options = ["--transactional-id", copy] if in_transaction else []
    summary = output("produce", copy, "--json", *options, data=output("consume", source, "-e", "--json"))
    assert objects(summary) == [{"topic": copy, "records": 6}]
    original, copied = (kcat(topic, "-C", "-e", "-f", "%K %k %S %s %h|") for topic in (source, copy))
    assert copied == original
    assert b"4 gone -1  a=1,a=,null=NULL,\xff=\xfe" in original and b"cursus-event-type=paid" in original
    assert output("consume", copy, "-o", 5, "-e", "-f", "%T") == b"1600000000123"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("1", "expected a JSON object"),
        ('{"payload": "a"} {}', "expected a JSON object"),
        ('{"key": "k"}', 'member "payload" is missing'),
        ('{"payload": {"a": 1}}', 'member "payload" must be a string or null'),
        ('{"payload": "a", "id": 7}', 'member "id" is not supported'),
        ('{"payload_base64": "*"}', 'member "payload_base64" is not valid Base64'),
        ('{"payload": "a", "payload_base64": "YQ=="}', 'member "payload" is also given in Base64'),
        ('{"payload": "a", "timestamp": "now"}', 'member "timestamp" must be an integer'),
        ('{"payload": "a", "headers": {"a": "b"}}', 'member "headers" requires "header_list"'),
        ('{"payload": "a", "timestamp": 0}', 'member "timestamp" is 0'),
        ('{"payload": "a", "schema_version": -1}', 'member "schema_version" is out of range'),
        ('{"payload": "a", "header_list": {}}', 'member "header_list" must be an array'),
        ('{"payload": "a", "header_list": [1]}', 'member "header_list" must contain objects'),
        ('{"payload": "a", "header_list": [{"key": null, "value": ""}]}', 'member "key" of a header must not be null'),
        ('{"payload": "a", "payload_schema_id": 1}', "a decoded record cannot be copied"),
    ],
)
def test_a_copy_stops_at_the_first_invalid_line(output, fails, topic, line, message):
    data = f'{{"payload": "1"}}\n{line}\n{{"payload": "3"}}\n'.encode()
    fails(1, f"line 2: {message}", "produce", topic, "--json", "-H", "by=copy", data=data)
    assert output("consume", topic, "-e", "-f", "%s %h") == b"1 by=copy"


def test_json_input_keeps_escaped_characters(output, topic):
    """json-c alone decodes U+2D800 as U+FFFD."""
    value = "\U0002d800 \\ud876\\udc00 \U0001f600 \n"
    output("produce", topic, "--json", data=json.dumps({"payload": value}).encode())
    assert output("consume", topic, "-e", "-f", "%s") == value.encode()


def test_json_input_rejects_plain_lines_and_their_options(fails, topic):
    fails(1, "line 1: expected a JSON object", "produce", topic, "--json", data=b"plain\n")
    fails(2, "add -f lines", "produce", "t", "--json", "-K", ":")


# ---- consume ---------------------------------------------------------------------------------------


def test_consume_stops_before_an_offset(output, fails, filled):
    topic = filled(5, 2)

    def read(*options):
        return words(output("consume", topic, "-f", "%p:%o ", *options))

    assert read("-o", 1, "--until", 3) == ["0:1", "0:2", "1:1"]
    assert read("-o", "beginning", "--until", -3) == ["0:0", "0:1"]
    assert read("-o", -1, "--until", "end") == ["0:4", "1:1"]
    assert read("--until", 0) == read("-o", 2, "--until", 1) == read("-o", "end", "-e") == []
    fails(2, 'invalid value "soon" for --until', "consume", topic, "--until", "soon")
    fails(2, 'invalid value "@123" for -o', "consume", topic, "-o", "@123")
    fails(2, "--stream cannot be used", "consume", topic, "--until", 1, "--stream")


def test_consume_rejects_a_list_of_topics_in_one_argument(fails, topic):
    fails(2, f'invalid topic "{topic},b"', "consume", f"{topic},b", topic, "-g", topic, "-e")


def test_a_time_selects_the_same_record_in_every_command(output, broker, filled, new_name):
    topic = filled(2)
    start = time_between_appends(broker)
    output("produce", topic, data=b"2\n3\n")
    end = time_between_appends(broker)
    output("produce", topic, data=b"4\n")
    assert output("consume", topic, "-o", start, "--until", end) == b"2\n3\n"
    assert output("consume", topic, "-o", "@1600000000", "--until", "@2200-01-01") == b"0\n1\n2\n3\n4\n"
    assert output("consume", topic, "--until", "@1970-01-01 00:00Z") == b""
    assert objects(output("group", "seek", new_name(), topic, "--create", "--to", end, "-j"))[0]["new"] == 4
    assert objects(output("topic", "trim", topic, "--before", start, "-j"))[0]["earliest"] == 2


def test_a_member_commits_only_the_records_before_the_end_position(output, filled, new_name):
    topic, group = filled(4), new_name()
    assert output("consume", topic, "-g", group, "--until", 3) == b"0\n1\n2\n"
    assert output("consume", topic, "-g", group, "-e") == b"3\n"


def test_a_member_commits_a_start_position_that_would_move(output, fails, filled, new_name):
    topic, group = filled(3), new_name()
    member = ("consume", topic, "-g", group, "-o", -1, "-e")
    fails(1, "will be redelivered", *member, "--attempts", 1, "--exec", "false")
    output("produce", topic, data=b"3\n")
    assert output(*member) == b"2\n3\n"


def test_several_topics_and_partitions_are_consumed(output, fails, filled):
    a, b = filled(1, 1, 2), filled(1, 0, 1)

    def read(*arguments):
        return words(output("consume", *arguments, "-e", "-f", "%t:%p:%o "))

    assert read(a, b, a, "-p", "2,1", "-p", 2) == sorted([f"{a}:1:0", f"{a}:2:0", f"{a}:2:1", f"{b}:2:0"])
    assert read(f"?{b[1:]}", b, "-o", -1) == [f"{b}:0:0", f"{b}:2:0"]
    fails(1, "topic nope does not exist", "consume", a, "nope")
    fails(1, 'no topic matches "nope*"', "consume", a, "nope*")
    fails(1, "partition 3 does not exist", "consume", a, "-p", "0,3")
    for invalid in ("0,", "-1", "1-2", "2147483648"):
        fails(2, f'invalid value "{invalid}" for -p', "consume", a, "-p", invalid)


def test_a_member_commits_the_offsets_of_each_of_its_topics(output, fails, filled, new_name):
    a, b, group = filled(3, 1), filled(2), new_name()
    assert words(output("consume", a, b, "-g", group, "-e")) == ["0", "0", "0", "1", "1", "2"]
    rows = objects(output("group", "offsets", group, "-j"))
    committed = {(row["topic"], row["partition"], row["committed"], row["member"]) for row in rows}
    assert committed == {(a, 0, 3, None), (a, 1, 1, None), (b, 0, 2, None)}
    output("produce", b, data=b"new\n")
    assert output("consume", b, a, "-g", group, "-e") == b"new\n"
    assert output("consume", a, filled(1), "-g", group, "-e") == b"0\n"
    assert output("consume", b, "-g", group, "-e") == b""
    fails(2, "cannot be used with -g", "consume", "a*", "-g", group)


@pytest.mark.slow
def test_a_member_must_read_all_topics_of_its_group(output, fails, client, filled, new_name):
    a, b, both, one = filled(1), filled(1), new_name(), new_name()
    client.call("REGISTER_GROUP", group=both, topics=f"{a},{b}")
    client.call("JOIN_GROUP", group=both, member="m")
    fails(1, "already registered with topics", "consume", a, "-g", both, "-e")
    client.call("REGISTER_GROUP", group=one, topics=a)
    assert words(output("consume", a, "-g", one, "-e")) == ["0"]


def test_members_with_several_topics_rebalance(output, broker, filled, new_name, start):
    a, b, group = filled(1, 1), filled(1, 1), new_name()
    first, second = (start(broker.listen, "consume", a, b, "-g", group) for _ in range(2))

    def owners_without_lag():
        rows = objects(output("group", "offsets", group, "-j"))
        return all(row["lag"] == 0 for row in rows) and len({row["member"] for row in rows})

    wait_until(lambda: all("joined" in each.errors.read_text() for each in (first, second)), what="both members")
    wait_until(lambda: owners_without_lag() == 2, every=0.2, what="the commits")
    assert first.end()[0] == 0
    for topic in (a, b):
        output("produce", topic, data=b"7\n7\n")
    wait_until(lambda: owners_without_lag() == 1, within=20 * SLOWNESS, every=0.2, what="the takeover")
    assert second.end()[0] == 0 and second.numbers().count(7) == 4


# ---- groups ----------------------------------------------------------------------------------------


def test_group_describe_shows_the_lag_of_each_partition(output, filled, new_name):
    topic, group = filled(5, 2), new_name()
    output("consume", topic, "-g", group, "--until", 1)
    rows = [line.split() for line in output("group", "describe", group).decode().splitlines()]
    assert ["lag", "5"] in rows
    assert [row[:-1] for row in rows[-2:]] == [[topic, "0", "1", "5", "4", "-"], [topic, "1", "1", "2", "1", "-"]]


def test_group_describe_shows_the_age_of_the_oldest_unread_record(broker, output, filled, new_name):
    topic, group = filled(2, 2, 1), new_name()
    output("consume", topic, "-g", group, "--until", 1)
    sql(
        broker.dsn,
        f"""UPDATE pgcursus_internal.record_batches
               SET appended_at = now() - CASE partition WHEN 0 THEN interval '50 hours' ELSE interval '3 hours' END
             WHERE log_id = (SELECT log_id FROM pgcursus.topics WHERE topic = '{topic}')""",
    )
    ages = [line.split()[-1] for line in output("group", "describe", group).decode().splitlines()[-3:]]
    assert (ages[0], ages[1][:3], ages[2]) == ("2d02h", "3h0", "-")
    [described] = objects(output("group", "describe", group, "--json"))
    seconds = [row["oldest_unread_seconds"] for row in described["partition_details"]]
    assert (seconds[0] // 3600, seconds[1] // 3600, seconds[2]) == (50, 3, None)


def test_offsets_are_shifted_within_their_partitions(output, fails, filled, new_name):
    topic, group = filled(9, 2, 0), new_name()
    output("consume", topic, "-g", group, "--until", 5)

    def shift(*options):
        output("group", "seek", group, "--shift-by", *options)
        return [row["committed"] for row in objects(output("group", "offsets", group, "-j"))]

    assert shift(-3, "--dry-run") == [5, 2, None]
    assert shift(-3) == [2, 0, 0]
    assert shift("+4") == [6, 2, 0]
    assert shift(-1, "-p", 1) == [6, 1, 0]
    fails(2, "exactly one of", "group", "seek", group, "--shift-by", 1, "--to", 1)
    fails(2, "exactly one of", "group", "seek", group)
    fails(2, "use --shift-by", "group", "seek", group, "--to", -1)


def test_offsets_are_set_for_a_new_group(output, fails, broker, filled, new_name):
    a, b, group = filled(3, 3), filled(2), new_name()
    seek = ("group", "seek", group)
    assert [row["new"] for row in objects(output(*seek, a, "--to", "end", "--create", "-n", "-j"))] == [3, 3]
    fails(1, "out of range", *seek, a, "--to", 4, "--create")
    fails(1, f'group "{group}" does not exist', *seek, a, "--to", 2)
    output(*seek, a, "--to", 2, "-p", 0, "--create")
    fails(1, "no committed offset to shift in partition 1", *seek, "--shift-by", 1)
    output(*seek, b, "--to", 1, "--create")
    assert words(output("consume", a, b, "-g", group, "-e")) == ["0", "1", "1", "2", "2"]

    fails(2, "--create requires TOPIC", *seek, "--to", 0, "--create")
    fails(1, 'topic "nope" does not exist', *seek, "nope", "--to", 0, "--create")
    fails(1, "invalid group name", "group", "seek", "g" * 250, a, "--to", 0, "--create")
    queue = new_name()
    sql(broker.dsn, f"SELECT count(*) FROM pgcursus.take('{queue}', '{b}', 1)")
    fails(1, "does not consume topic", "group", "seek", queue, a, "--to", 0, "--create")


# ---- topic trim ------------------------------------------------------------------------------------


def test_records_are_deleted_before_an_offset(output, fails, filled):
    topic = filled(5, 2)
    trim = ("topic", "trim", topic, "--before")

    def remaining():
        return words(output("consume", topic, "-e", "-f", "%p:%o "))

    fails(1, "beyond the end of partition 1", *trim, 3)
    assert [row["deleted"] for row in objects(output(*trim, "end", "--dry-run", "-j"))] == [5, 2]
    assert len(remaining()) == 7
    assert objects(output(*trim, 3, "-p", 0, "-j")) == [{"partition": 0, "earliest": 3, "end": 5, "deleted": 3}]
    assert [row["deleted"] for row in objects(output(*trim, 1, "-j"))] == [0, 1]
    assert remaining() == ["0:3", "0:4", "1:1"]
    fails(1, "partition 2 does not exist", *trim, 0, "-p", 2)
    fails(2, "--before is required", "topic", "trim", topic)


@pytest.mark.slow
def test_trim_keeps_compacted_topics_and_open_transactions(output, fails, broker, make_topic, filled, new_name):
    fails(1, "cleanup.policy is compact", "topic", "trim", make_topic(cleanup_policy="compact"), "--before", 0)
    topic = filled(1)
    with contextlib.closing(Kafka(broker.listen)) as kafka:
        name = new_name()
        producer = kafka.init_producer(name)
        partitions = [{"name": topic, "partitions": [0]}]
        kafka.call(
            "add_partitions_to_txn",
            3,
            v3_and_below_transactional_id=name,
            v3_and_below_topics=partitions,
            v3_and_below_producer_id=producer["producer_id"],
            v3_and_below_producer_epoch=producer["producer_epoch"],
        )
        records = batch("open", base_sequence=0, attributes=0x10, **producer)
        assert kafka.produce_batch(topic, records, transactional_id=name)["error_code"] == 0
    fails(1, "trimmed only to offset 1 instead of 2", "topic", "trim", topic, "--before", "end")


@pytest.mark.slow
def test_the_trim_route_checks_its_arguments(broker, filled):
    topic, api = filled(1), Api(broker)
    for name, partition, before, expected in [
        ("nope", 0, 0, 404),
        (topic, 1, 0, 404),
        (topic, 0, 2, 409),
        (topic, 0, -1, 400),
    ]:
        assert (
            api.request("POST", f"/api/v1/topics/{name}/trim", {"partition": partition, "before": before})[0]
            == expected
        )


# ---- objects ---------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.skipif(SANITIZED, reason="AddressSanitizer exceeds the limit")
def test_an_object_larger_than_the_available_memory_is_transferred(output, broker, new_name):
    store, data = new_name(), random.Random(SEED).randbytes(96 << 20)
    output("object", "create", store)

    def limited(*arguments, data=b""):
        command = ["prlimit", f"--data={32 << 20}", *command_line(broker.listen, "object", *arguments)]
        done = subprocess.run(command, input=data, capture_output=True, timeout=10 * EXIT_TIMEOUT, env=ENVIRONMENT)
        assert done.returncode == 0, done.stderr
        return done.stdout

    limited("put", store, "-", "--name", "large", data=data)
    assert same(limited("get", store, "large"), data)


def test_last_selects_the_last_matching_records_of_each_partition(make_topic, output, fails):
    topic = make_topic(3)
    keys = {0: "ann", 5: "ann", 1500: "ann", 2998: "ann"}  # in several windows of the search
    lines = "".join(f"{keys.get(n, 'bob')}:{n}\n" for n in range(3000))
    output("produce", topic, "-p", 0, "-K:", data=lines.encode())
    output("produce", topic, "-p", 1, "-K:", "--transactional-id", topic, data=b"ann:x\nbob:y\n")  # and its marker

    def last(*arguments):
        return set(output("consume", topic, "--last", *arguments).decode().split())

    assert last(1) == {"2999", "y"}
    assert last(1, "-k", "ann") == {"2998", "x"}
    assert last(3, "-k", "ann", "-p", 0) == {"5", "1500", "2998"}
    assert last(9, "-k", "ann") == {"0", "5", "1500", "2998", "x"}
    assert last(9, "-k", "ann", "-p", 0, "-o", 1, "--until", 2998) == {"5", "1500"}
    assert last(2, "-p", 0, "-n", 1) == {"2998"}
    assert last(1, "-k", "eve") == last(0) == set()
    fails(2, "--last cannot be used with", "consume", topic, "--last", 1, "-g", topic)
    fails(2, "--last cannot be used with", "consume", topic, "--last", 1, "--stream")
