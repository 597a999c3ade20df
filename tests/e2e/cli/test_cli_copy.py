"""`consume --json | produce --json` gives a topic that equals its source, or fails."""

import json

import pytest

from harness import sql
from record_senders import Record, Senders

pytestmark = pytest.mark.gate

STREAMS = ["--event-sourcing"]
REPLAY = [*STREAMS, "--idempotent", "--aggregate-replay"]
OF_THE_WRITER = "topic", "offset", "producer_id", "sequence", "epoch", "transactional_id", "transaction_state"


@pytest.fixture
def create(cli, new_name):
    def create_one(*options):
        name = new_name()
        assert cli("topic", "create", name, "-p", 1, *options)[0] == 0
        return name

    return create_one


def dump(cli, topic):
    status, out, errors = cli("consume", topic, "-e", "--json")
    assert status == 0, errors
    return [json.loads(line) for line in out.splitlines()]


def load(cli, topic, records, *options):
    status, _, errors = cli("produce", topic, "--json", *options, data="\n".join(map(json.dumps, records)).encode())
    return status, errors


def contents(cli, broker, topic):
    """The records as the CLI and SQL show them."""
    columns = (
        "key, payload IS NULL, payload, headers, event_type, metadata, nullif(schema_version, 0), aggregate_version"
    )
    rows = sql(
        broker.dsn, f"SELECT {columns}, floor(extract(epoch FROM timestamp) * 1000) FROM pgcursus.records('{topic}')"
    )
    return rows, [
        {name: value for name, value in each.items() if name not in OF_THE_WRITER} for each in dump(cli, topic)
    ]


def copy(cli, broker, source, target, *options):
    assert load(cli, target, dump(cli, source), *options) == (0, "")
    for copied, original in zip(contents(cli, broker, target), contents(cli, broker, source), strict=True):
        assert copied == original


@pytest.mark.parametrize("in_transaction", [False, True])
def test_the_records_of_every_interface_are_copied_exactly(cli, broker, create, in_transaction):
    source, target = create(), create()
    headers = [(b"b", b"1"), (b"a", b""), (b"b", b"2"), (b"cursus-event-type", b"paid")]
    full = Record(headers=headers, event_type=b"paid", metadata=b"m", timestamp=1600000000123)
    with Senders(broker) as senders:
        for name in "kafka_plain", "srwv_produce", "crs2_batch", "sql_publish_now":
            for record in full, Record(value=None), Record(event_type=b"paid", metadata=b"m"):
                getattr(senders, name)(source, [record])
        binary = [(b"\xff", None), (b"a", b"\0"), (b"cursus-aggregate-version", b"7")]
        senders.kafka_plain(source, [Record(key=b"\0\xff", value=b"", headers=binary, timestamp=-5000)])
    versioned = {"key": "k", "payload": "x", "aggregate_version": 3, "schema_version": 2}
    assert load(cli, source, [*dump(cli, source)[:3], versioned], "--transactional-id", source)[0] == 0
    assert len(dump(cli, source)) == 17
    copy(cli, broker, source, target, *(["--transactional-id", target] if in_transaction else []))


@pytest.fixture
def ledger(cli, broker, create):
    """An event-sourced topic with two streams, and an ordinary record between their events."""
    topic = create(*STREAMS)
    assert cli("stream", "append", topic, "ann", "100", "--event-type", "Booked", "--metadata", "m")[0] == 0
    assert cli("produce", topic, "-k", "ann", data=b"ordinary")[0] == 0
    sql(broker.dsn, f"SELECT pgcursus.append_stream('{topic}', 'ann', 2, 'Booked', '20', schema_version => 3)")
    sql(broker.dsn, f"SELECT pgcursus.append_stream('{topic}', 'bob', 1, 'Opened', '{{}}')")
    return topic


def test_events_are_copied_into_their_streams(cli, broker, create, ledger):
    target = create(*STREAMS)
    copy(cli, broker, ledger, target)
    assert [cli("stream", "version", target, key)[1] for key in ("ann", "bob")] == [b"2\n", b"1\n"]
    status, errors = load(cli, target, dump(cli, ledger))
    assert status == 1 and "line 1: version conflict" in errors and len(dump(cli, target)) == 4


def test_an_event_keeps_a_schema_version_of_0(cli, broker, create):
    source = create(*STREAMS)
    sql(broker.dsn, f"SELECT pgcursus.append_stream('{source}', 'ann', 1, 'Closed', 'x', schema_version => 0)")
    copy(cli, broker, source, create(*STREAMS))


def test_events_with_aggregate_replay_keep_their_identity(cli, broker, create):
    source, target = create(*REPLAY), create(*REPLAY)
    for number in 1, 2:
        identity = "--event-id", f"e{number}", "--producer-id", "p", "--sequence", number
        assert cli("stream", "append", source, "ann", "x", *identity)[0] == 0
    copy(cli, broker, source, target)
    assert cli("stream", "prove", target, "ann", "--expected-last-sequence", 2)[0] == 0
    assert "--aggregate-replay" in load(cli, create(*STREAMS), dump(cli, source))[1]


def test_an_event_that_would_not_join_its_stream_is_refused(cli, create, ledger):
    records, target, plain = dump(cli, ledger), create(*STREAMS), create()
    for topic, lines, options, message in [
        (plain, records, [], "--event-sourcing"),
        (target, records[2:], [], "Copy whole streams"),
        (target, records, ["--transactional-id", target], "cannot be appended with --transactional-id"),
        (target, records, ["-p", 0], "cannot be appended with -p"),
        (target, records, ["-H", "a=b"], "cannot be appended with -H"),
    ]:
        status, errors = load(cli, topic, lines, *options)
        assert status != 0 and message in errors and dump(cli, topic) == [], errors


def test_events_without_the_mark_are_events_only_in_an_event_sourced_topic(cli, create, ledger):
    records = [{name: value for name, value in each.items() if name != "is_event"} for each in dump(cli, ledger)]
    target = create(*STREAMS)
    assert load(cli, target, records)[0] == load(cli, create(), records)[0] == 0
    assert cli("stream", "version", target, "ann")[1] == b"2\n"


@pytest.mark.parametrize("headers", [{"desk": "south"}, {}, None, {"desk": "north", "more": "1"}])
def test_an_edit_of_headers_that_contradicts_header_list_is_refused(cli, topic, headers):
    record = {"payload": "x", "header_list": [{"key": "desk", "value": "north"}]}
    status, errors = load(cli, topic, [record, record | {"headers": {"desk": "north"}}, record | {"headers": headers}])
    assert status == 1 and 'line 3: member "headers" differs from "header_list"' in errors


def test_a_field_is_kept_although_a_header_names_another_value(cli, topic):
    record = {"payload": "x", "event_type": "paid", "header_list": [{"key": "cursus-event-type", "value": "other"}]}
    assert load(cli, topic, [record])[0] == 0 and dump(cli, topic)[0]["event_type"] == "paid"


@pytest.mark.parametrize("member", [{"transaction_state": "aborted"}, {"transaction_state": "open"}])
def test_an_uncommitted_record_is_refused(cli, topic, member):
    status, errors = load(cli, topic, [{"payload": "x"} | member])
    assert status == 1 and "only committed records can be copied" in errors and dump(cli, topic) == []
