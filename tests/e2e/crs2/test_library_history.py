"""A position of libpgcursus belongs to one history of the log. A recovery is slow, so many readers share each."""

import contextlib

import pytest

import lost_history
from harness import SLOWNESS, sql, wait_until
from library_driver import RESET_ERROR, RESET_LATEST, Failure, Library

pytestmark = pytest.mark.slow


def named(word, count):
    return [f"{word}{number}" for number in range(count)]


OLD, LOST, NEW = named("old", 4), named("lost", 3), named("new", 5)  # the log grows past the old position


def publish(dsn, topic, payloads):
    sql(dsn, "".join(f"SELECT pgcursus.publish_now('{topic}', 'k', '{payload}'::text);" for payload in payloads))


def committed_payloads(dsn, topic):
    return [row[0] for row in sql(dsn, f"""SELECT payload_text FROM pgcursus.records('{topic}') ORDER BY "offset" """)]


class Reader(Library):
    """Reads partition 0 of `topic`, as a member if it has a `group`."""

    def __init__(self, broker, topic, group=None, **options):
        super().__init__()
        self.topic, self.group = topic, group
        self.call("open_session", brokers=broker.listen)
        if group:
            self.call("open_consumer", group=group, topics=topic, heartbeat_interval_ms=200, **options)
        else:
            self.call("open_consumer", **options)
            self.call("assign", topic=topic, partition=0, offset=0)

    def step(self):
        payloads = [record.payload.decode() for record in self.poll()]
        if payloads and self.group:
            self.call("commit")
        return payloads

    def read_until(self, last):
        payloads = []
        wait_until(lambda: payloads.extend(self.step()) or last in payloads, 30 * SLOWNESS, every=0, what=last)
        return payloads

    def failure(self):
        with pytest.raises(Failure) as caught:
            self.read_until("nothing")
        return caught.value


class Processor(Reader):
    """Copies its topic to the topic that has the name of its group, exactly once."""

    def __init__(self, broker, topic, group, **options):
        super().__init__(broker, topic, group, **options)
        self.call("open_producer", transactional_id=group)

    def write(self, records):
        self.call("begin_transaction")
        for record in records:
            self.produce(self.group, record.payload, 0)

    def step(self):
        if not (records := self.poll()):
            return []
        try:
            self.write(records)
            self.call("commit_transaction")
        except Failure as failure:
            assert failure.result == "ABORTED", failure
            return []
        return [record.payload.decode() for record in records]


@pytest.fixture
def closing():
    with contextlib.ExitStack() as stack:
        yield lambda thing: stack.enter_context(contextlib.closing(thing))


@pytest.fixture(params=[lost_history.AsynchronousFailover, lost_history.Restore], ids=["failover", "restore"])
def event(request, make_cluster, start_broker, scratch):
    with contextlib.closing(request.param(make_cluster, start_broker, scratch)) as event:
        yield event


def create(dsn, *topics):
    sql(dsn, "".join(f"SELECT pgcursus.create_topic('{topic}', 1);" for topic in topics))


def test_readers_that_are_ahead_return_to_what_has_survived(event, closing):
    """The log of `overtaken` has grown past their positions when they next look, and that of `short` has not."""
    topics = "overtaken", "short"
    readers, strict, processors = [], [], []
    for topic in topics:
        create(event.dsn, topic, f"{topic}-copy-0", f"{topic}-copy-1")
        publish(event.dsn, topic, OLD)
        for streams in 0, 1:
            readers.append(closing(Reader(event.broker, topic, streams=streams)))
            readers.append(closing(Reader(event.broker, topic, f"{topic}-{streams}", streams=streams)))
            strict.append(closing(Reader(event.broker, topic, streams=streams, auto_offset_reset=RESET_ERROR)))
            processors.append(closing(Processor(event.broker, topic, f"{topic}-copy-{streams}", streams=streams)))
    everyone = readers + strict + processors
    assert all(reader.read_until(OLD[-1]) == OLD for reader in everyone)
    event.mark()
    for topic in topics:
        publish(event.dsn, topic, LOST)
    assert all(reader.read_until(LOST[-1]) == LOST for reader in everyone)

    with event.recovery():
        publish(event.dsn, "overtaken", NEW)
    for reader in readers + processors:
        if reader.topic == "short":
            assert [reader.step() for _ in range(3)] == [[]] * 3, "it has been reset to below its committed offset"
    publish(event.dsn, "short", NEW)
    for reader in readers + processors:
        assert reader.read_until(NEW[-1]) == NEW, (reader.topic, reader.group)
    for reader in strict:
        assert reader.failure().code == "OFFSET_OUT_OF_RANGE"
    for processor in processors:
        assert committed_payloads(event.dsn, processor.group) == OLD + NEW


def test_a_processor_whose_output_alone_was_lost_writes_it_again(event, closing):
    """Two of them are idle during the recovery, one has polled, and one is in the middle of a transaction."""
    groups = "polling", "streaming", "has-polled", "in-transaction"
    create(event.dsn, "input", *groups)
    publish(event.dsn, "input", OLD)
    processors = [
        closing(Processor(event.broker, "input", group, streams=int(group == "streaming"))) for group in groups
    ]
    assert all(processor.read_until(OLD[-1]) == OLD for processor in processors)
    publish(event.dsn, "input", NEW)
    event.mark()
    *idle, has_polled, in_transaction = processors
    for processor in idle:
        assert processor.read_until(NEW[-1]) == NEW
    for processor in has_polled, in_transaction:
        processor.write(wait_until(lambda: processor.poll(max_records=2), every=0))
        processor.call("commit_transaction")
    in_transaction.write(in_transaction.poll(max_records=1))
    in_transaction.call("flush")
    polled = has_polled.poll(max_records=1)

    with event.recovery():
        pass
    with pytest.raises(Failure, match="ABORTED"):
        has_polled.write(polled)
        has_polled.call("commit_transaction")
    with pytest.raises(Failure, match="ABORTED"):
        in_transaction.call("commit_transaction")
    for processor in processors:
        assert processor.read_until(NEW[-1]) == NEW, processor.group
        assert committed_payloads(event.dsn, processor.group) == OLD + NEW


def test_a_member_cannot_commit_the_offsets_of_lost_records(event, closing):
    create(event.dsn, "t")
    publish(event.dsn, "t", OLD)
    member = closing(Reader(event.broker, "t", "g", auto_offset_reset=RESET_LATEST))
    wait_until(lambda: member.step() == [] and member.assignment, what="the assignment")
    event.mark()
    publish(event.dsn, "t", LOST)
    polled = []
    wait_until(lambda: polled.extend(member.poll()) or len(polled) == len(LOST), every=0)
    with event.recovery():
        publish(event.dsn, "t", NEW)
    with pytest.raises(Failure, match="ABORTED"):
        member.call("commit")
    assert sql(event.dsn, "SELECT committed FROM pgcursus.group_lag") == [[str(len(OLD))]]
    assert member.read_until(NEW[-1]) == NEW


def test_a_member_whose_group_was_lost_does_not_begin_at_the_latest_offset_again(event, closing):
    create(event.dsn, "t")
    event.mark()
    member = closing(Reader(event.broker, "t", "g", auto_offset_reset=RESET_LATEST))
    wait_until(lambda: member.step() == [] and member.assignment, what="the assignment")
    publish(event.dsn, "t", LOST)
    assert member.read_until(LOST[-1]) == LOST
    with event.recovery():
        publish(event.dsn, "t", NEW)
    assert member.read_until(NEW[-1]) == NEW


@pytest.mark.parametrize("streams", [0, 1], ids=["polling", "streaming"])
@pytest.mark.parametrize(
    "change",
    [
        "SELECT pgcursus_internal.truncate_topic('{0}', 1)",
        "SELECT pgcursus.drop_topic('{0}'); SELECT pgcursus.create_topic('{0}', 1)",
    ],
    ids=["truncated", "recreated"],
)
def test_a_topic_that_begins_again_is_read_from_its_start(broker, client, topic, new_name, closing, change, streams):
    """Only the topic of an empty group can, so the member has been removed, as after a long pause."""
    group = new_name()
    options = dict(streams=streams, auto_offset_reset=RESET_LATEST)
    readers = [closing(Reader(broker, topic, group, **options)) for group in (None, group)]
    wait_until(lambda: readers[1].step() == [] and readers[1].assignment, what="the assignment")
    publish(broker.dsn, topic, OLD)
    strict = closing(Reader(broker, topic, streams=streams, auto_offset_reset=RESET_ERROR))
    assert all(reader.read_until(OLD[-1]) == OLD for reader in [*readers, strict])
    [[member]] = sql(broker.dsn, f"SELECT member FROM pgcursus.members m WHERE m.group = '{group}'")
    client.call("LEAVE_GROUP", group=group, topic=topic, member=member)
    appends = "".join(f"SELECT pgcursus.publish_now('{topic}', 'k', '{payload}'::text);" for payload in NEW)
    sql(broker.dsn, f"BEGIN; {change.format(topic)}; {appends} COMMIT")
    assert [reader.read_until(NEW[-1]) for reader in readers] == [NEW, NEW]
    assert strict.failure().code == "OFFSET_OUT_OF_RANGE"
