"""Every rule of the table in docs/operations/sizing.md#rules-for-records, through every interface.

The expected outcomes are read from that table, so a change of either without the other fails.
"""

import collections
import dataclasses
import json
import re
import time

import pytest

import srwv_wire
from harness import ROOT, wait_until
from record_senders import Record, Rejected, Senders, kafka_batch, kafka_record, srwv_records, unique_name

pytestmark = pytest.mark.gate

MIB, MINUTE_MS = 1 << 20, 60000
IDENTITY_BYTES = 8 + 64  # the event ID that the senders choose, and the payload digest
STREAMS = {"event_sourcing": True}
REPLAY = STREAMS | {"aggregate_replay": True, "idempotent": True}

# `traits` has the fields of a Record that the interface can send besides the key and the value, and these words:
# batch: it sends several records; event: of a stream; identified: the topic must have aggregate_replay.
Interface = collections.namedtuple("Interface", "name column traits")
TEXTS = "event_type metadata"
INTERFACES = [
    Interface(name, column, set(traits.split()))
    for name, column, traits in [
        ("kafka_plain", "Kafka", "batch headers timestamp"),
        ("kafka_compressed", "Kafka", "batch headers timestamp"),
        ("kafka_transactional", "Kafka", "batch headers timestamp transaction"),
        ("kafka_three_partitions", "Kafka", "batch headers timestamp"),
        ("rest", "REST", "batch headers timestamp"),
        ("srwv_produce", "SRWV", "batch headers"),
        ("srwv_cross_topic", "SRWV", "transaction"),
        ("crs2_publish", "CRS2", f"{TEXTS} producer_id"),
        ("crs2_batch", "CRS2", f"batch headers timestamp {TEXTS} producer_id"),
        ("crs2_txn_publish", "CRS2", f"headers transaction {TEXTS}"),
        ("crs2_append_stream", "CRS2", f"event {TEXTS}"),
        ("crs2_append_identified_event", "CRS2", f"event identified {TEXTS} producer_id"),
        ("sql_publish", "SQL", f"headers timestamp {TEXTS}"),
        ("sql_publish_now", "SQL", f"headers timestamp {TEXTS}"),
        ("sql_publish_batch", "SQL", f"batch headers timestamp {TEXTS}"),
        ("sql_publish_batch_now", "SQL", f"batch headers timestamp {TEXTS}"),
        ("sql_schedule", "SQL", "headers event_type"),
        ("sql_append_stream", "SQL", f"event {TEXTS}"),
        ("sql_append_stream_batch", "SQL", f"event {TEXTS}"),
        ("sql_append_identified_event", "SQL", f"event identified {TEXTS} producer_id"),
    ]
]
# The headers that a schedule adds to its record, with values of the right length.
SCHEDULE_HEADERS = [(b"cursus-schedule", b"n" * 8), (b"cursus-scheduled-at", b"1" * 13)]


def read_table():
    """Maps each rule to its cells by column."""
    section = (ROOT / "docs/operations/sizing.md").read_text().split("## Rules for records")[1].split("\n## ")[0]
    head, _, *rows = ([cell.strip() for cell in row.split("|")] for row in re.findall(r"(?m)^\|(.*)\|$", section))
    return {row[0]: dict(zip(head[1:], row[1:])) for row in rows}


TABLE = read_table()


def cells_of(words):
    found = [cells for rule, cells in TABLE.items() if words in rule]
    assert len(found) == 1, f'{len(found)} rules in docs/operations/sizing.md have the words "{words}"'
    return found[0]


@dataclasses.dataclass
class Attempt:
    """A record, and the settings of the topic to which it is sent."""

    record: Record = dataclasses.field(default_factory=Record)
    settings: dict = dataclasses.field(default_factory=dict)
    is_importing: bool = False


def records_of(interface, record):
    """In a batch, the record follows an ordinary one."""
    return [Record(key=b"first"), record] if "batch" in interface.traits else [record]


def full_record(interface):
    """A record with every field that the interface can send."""
    fields = dict(headers=[(b"name", b"h" * 300)], event_type=b"t" * 30, metadata=b"m" * 100, producer_id=b"p" * 65)
    return Record(value=b"v" * 1000, **{name: value for name, value in fields.items() if name in interface.traits})


def limited_size(interface, record):
    """The size that max.message.bytes limits."""
    records, unit = records_of(interface, record), cells_of("max.message.bytes")[interface.column]
    if interface.name == "sql_schedule":
        return dataclasses.replace(record, headers=[*record.headers, *SCHEDULE_HEADERS]).size
    if "identified" in interface.traits:
        return record.size + IDENTITY_BYTES
    if unit == "per record" or "batch" not in interface.traits:
        return record.size
    if unit == "per partition":
        return sum(record.size for record in records)
    assert unit.startswith("per batch as sent")
    if interface.column == "SRWV":
        return len(srwv_wire.encode_records(srwv_records(records)))
    return len(kafka_batch(records, interface.name == "kafka_compressed"))


# ---- the rules -----------------------------------------------------------------------------------
# Each yields pairs of an attempt just inside the rule and one just outside, if the interface can express them.


def message_size(interface):
    record = full_record(interface)
    size = limited_size(interface, record)
    yield Attempt(record, {"max.message.bytes": size}), Attempt(record, {"max.message.bytes": size - 1})


def header_count(interface):
    [rule] = [rule for rule in TABLE if rule.endswith(" headers")]
    limit = int(re.sub(r"\D", "", rule)) - (len(SCHEDULE_HEADERS) if interface.name == "sql_schedule" else 0)
    if "headers" in interface.traits:
        yield [Attempt(Record(headers=[(b"%d" % n, b"") for n in range(count)])) for count in (limit, limit + 1)]


def only_events(interface):
    if "event" not in interface.traits:
        yield Attempt(), Attempt(settings=REPLAY)


def read_only(interface):
    yield Attempt(), Attempt(is_importing=True)


def key_required(interface):
    if "event" not in interface.traits:
        yield [Attempt(Record(key=key), {"cleanup.policy": "compact"}) for key in (b"k", None)]


def tombstone_key(interface):
    if "event" not in interface.traits and interface.name not in ("crs2_publish", "srwv_cross_topic"):
        yield [Attempt(Record(key=key, value=None), {"cleanup.policy": "compact"}) for key in (b"k", None)]


def timestamps(interface):
    for config, sign in ("message.timestamp.before.max.ms", -1), ("message.timestamp.after.max.ms", 1):
        times = [int(time.time() * 1000) + sign * minutes * MINUTE_MS for minutes in (85, 95)]
        if "timestamp" in interface.traits:
            yield [Attempt(Record(timestamp=at), {config: 90 * MINUTE_MS}) for at in times]


def decompressed_size(interface):
    record = full_record(interface)
    size = len(kafka_record(record, 1))
    if interface.name == "kafka_compressed" or interface.column != "Kafka":
        yield [Attempt(record, {"max.decompressed.message.bytes": limit}) for limit in (size, size - 1)]


def delivery_time(interface):
    def attempt(value):
        if "headers" in interface.traits:
            return Attempt(Record(headers=[(b"cursus-deliver-at", str(value).encode())]))
        return Attempt(Record(metadata=json.dumps({"cursus-deliver-at": value}).encode()))

    now = int(time.time() * 1000)
    if interface.traits & {"headers", "metadata"}:
        if interface.traits & {"transaction", "event"}:
            yield attempt(now - 1000), attempt(now + 10 * MINUTE_MS)
            yield attempt(now - 1000), attempt("soon")
        else:
            yield attempt(now + 10 * MINUTE_MS), attempt("soon")


RULES = {
    "max.message.bytes": message_size,
    "At most": header_count,
    "aggregate_replay": only_events,
    "import": read_only,
    "requires a key": key_required,
    "A tombstone": tombstone_key,
    "message.timestamp": timestamps,
    "max.decompressed.message.bytes": decompressed_size,
    "cursus-deliver-at": delivery_time,
}
LARGEST = "The size of any record"  # has a test of its own


# ---- the tests -----------------------------------------------------------------------------------


class Sender(Senders):
    def query(self, text):
        lines = self.session.run(text)
        assert not any("ERROR" in line for line in lines), lines
        return lines

    def create_topic(self, interface, settings):
        topic = unique_name()
        kind = REPLAY if "identified" in interface.traits else STREAMS if "event" in interface.traits else {}
        self.query(f"SELECT pgcursus.create_topic('{topic}', 3, '{json.dumps(kind | settings)}')")
        return topic

    def change_silently(self, topic, assignment):
        """The broker is not notified, so it keeps the definition that it has cached."""
        self.query(
            f"""BEGIN; SET LOCAL session_replication_role = replica;
                UPDATE pgcursus_internal.topic_definitions SET {assignment}, revision = revision + 1
                 WHERE name = '{topic}'; COMMIT"""
        )

    def count_stored(self, topic):
        """The records in the log, and those on their way to it."""
        [count] = self.query(
            f"""SELECT (SELECT coalesce(sum(record_count), 0) FROM pgcursus_internal.record_batches b
                         WHERE b.log_id = t.log_id AND b.kind = pgcursus_internal.batch_kind('data'))
                       + (SELECT count(*) FROM pgcursus_internal.outbox_records WHERE log_id = t.log_id)
                       + (SELECT count(*) FROM pgcursus_internal.delayed_records WHERE log_id = t.log_id)
                       + (SELECT count(*) FROM pgcursus.schedules WHERE topic = t.name)
                  FROM pgcursus_internal.topic_definitions t WHERE name = '{topic}'"""
        )
        return int(count)

    def send(self, interface, topic, record):
        """Returns the rejection or None, and checks that all records or none were stored."""
        records, before = records_of(interface, record), self.count_stored(topic)
        try:
            getattr(self, interface.name)(topic, records)
        except Rejected as rejection:
            assert self.count_stored(topic) == before, f"{interface.name} stored a rejected record"
            return rejection
        copies = 3 if interface.name == "kafka_three_partitions" else 1
        assert self.count_stored(topic) == before + copies * len(records), f"{interface.name} lost a record"
        return None

    def attempt(self, interface, attempt):
        topic = self.create_topic(interface, attempt.settings)
        if attempt.is_importing:
            self.change_silently(topic, "is_importing = true")
        return self.send(interface, topic, attempt.record)


@pytest.fixture
def sender(broker):
    with Sender(broker) as sender:
        yield sender


def test_every_row_of_the_table_is_tested():
    assert [cells_of(words) for words in [*RULES, LARGEST]] and len(TABLE) == len(RULES) + 1
    assert {interface.column for interface in INTERFACES} == set(cells_of(LARGEST))


@pytest.mark.parametrize("words", RULES, ids=[rule.__name__ for rule in RULES.values()])
def test_every_interface_applies_the_rule_as_documented(sender, words):
    wrong = []
    for interface in INTERFACES:
        applies = cells_of(words)[interface.column] not in ("no", "")
        for inside, outside in RULES[words](interface):
            if rejection := sender.attempt(interface, inside):
                wrong.append(f"{interface.name} rejects a valid record: {rejection}")
            if bool(rejection := sender.attempt(interface, outside)) != applies:
                wrong.append(f"{interface.name} contradicts the table: {rejection or 'accepted'}")
    assert not wrong, "\n".join(wrong)


def test_every_interface_reports_the_message_of_a_new_rule(start_broker, database):
    with Sender(start_broker(database)) as sender:
        sender.query(
            """CREATE OR REPLACE FUNCTION pgcursus_internal.append_rejection(_topic pgcursus_internal.topic_definitions)
               RETURNS text LANGUAGE sql RETURN 'a new rule applies'"""
        )
        attempts = [(interface, Record()) for interface in INTERFACES]
        attempts.append((INTERFACES[0], Record(value=b"v" * 2 * MIB)))  # in several rows, which fail with an error
        for interface, record in attempts:
            rejection = sender.attempt(interface, Attempt(record, {"max.message.bytes": 4 * MIB}))
            assert "a new rule applies" in str(rejection), interface.name


@pytest.mark.parametrize("is_relaxed", [False, True], ids=["tightened", "relaxed"])
def test_a_rule_applies_although_the_broker_has_cached_the_topic(sender, is_relaxed):
    wrong = []
    for interface in INTERFACES:
        if interface.name == "srwv_cross_topic":  # the documented exception
            continue
        record = full_record(interface)
        size = limited_size(interface, record)
        topic = sender.create_topic(interface, {"max.message.bytes": size - is_relaxed})
        assert sender.send(interface, topic, Record()) is None
        sender.change_silently(
            topic, f"configs = configs || '{json.dumps({'max.message.bytes': str(size - (not is_relaxed))})}'"
        )
        if (sender.send(interface, topic, record) is None) != is_relaxed:
            wrong.append(interface.name)
    assert wrong == []


@pytest.mark.parametrize("storage_format", ["arrays", "packed"])
def test_the_stored_size_is_that_of_record_size(sender, storage_format):
    wrong = []
    for interface in INTERFACES:
        if interface.name == "sql_schedule" or ("event" in interface.traits and storage_format == "packed"):
            continue
        topic, record = sender.create_topic(interface, {"pgcursus.storage.format": storage_format}), full_record(
            interface
        )
        assert sender.send(interface, topic, record) is None
        query = f"""SELECT bool_and(pgcursus_internal.batch_is_consistent(b)), sum(byte_count)
                      FROM pgcursus_internal.record_batches b JOIN pgcursus_internal.topic_definitions t USING (log_id)
                     WHERE t.name = '{topic}' AND b.kind = pgcursus_internal.batch_kind('data') GROUP BY partition"""
        is_consistent, size = wait_until(lambda: sender.query(query), what="the relay")[0].split("|")
        expected = sum(r.size for r in records_of(interface, record)) + IDENTITY_BYTES * (
            "identified" in interface.traits
        )
        if is_consistent != "t" or (storage_format == "arrays" and int(size) != expected):
            wrong.append((interface.name, is_consistent, size, expected))
    assert wrong == []


@pytest.mark.slow
def test_the_limit_of_the_broker_applies_to_topics_without_their_own(start_broker, database):
    with Sender(start_broker(database, message_max_bytes=700)) as sender:
        for interface in INTERFACES:
            record = full_record(interface)
            if interface.name == "kafka_compressed":
                record.value = b"".join(b"%x" % (n * 2654435761) for n in range(1000))
            assert sender.attempt(interface, Attempt()) is None, interface.name
            assert sender.attempt(interface, Attempt(record)), interface.name
            assert sender.attempt(interface, Attempt(record, {"max.message.bytes": MIB})) is None, interface.name


@pytest.mark.slow
def test_only_kafka_has_a_limit_if_none_is_set(sender):
    limit = int(re.search(r"([\d,]+) bytes", cells_of("max.message.bytes")["Kafka"])[1].replace(",", ""))
    for interface in INTERFACES:
        if interface.name == "kafka_plain":
            overhead = limited_size(interface, Record(value=b"v" * 1000000)) - 1000000
            assert sender.attempt(interface, Attempt(Record(value=b"v" * (limit - overhead)))) is None
            assert sender.attempt(interface, Attempt(Record(value=b"v" * (limit - overhead + 1))))
        elif interface.name in ("srwv_produce", "crs2_publish", "sql_publish_now"):
            assert sender.attempt(interface, Attempt(Record(value=b"v" * 2 * limit))) is None


@pytest.mark.slow
@pytest.mark.parametrize("name", ["kafka_compressed", "crs2_batch", "sql_publish"])
def test_no_topic_accepts_a_larger_record_than_the_table_states(sender, name):
    """A request of REST or SRWV is too small for such a record."""
    [interface] = [interface for interface in INTERFACES if interface.name == name]
    mebibytes, less = re.fullmatch(r"(\d+) MiB(?:, less (\d+) bytes.*)?", cells_of(LARGEST)[interface.column]).groups(0)
    record = Record(value=b"", headers=[(b"%d" % n, b"") for n in range(100)])  # smaller in Kafka's encoding
    room = int(mebibytes) * MIB - int(less) - record.size
    inside, outside = (dataclasses.replace(record, value=b"v" * size) for size in (room, room + 1))
    assert sender.attempt(interface, Attempt(outside, {"max.message.bytes": 100 * MIB}))
    assert sender.attempt(interface, Attempt(inside, {"max.message.bytes": 100 * MIB})) is None
