"""Transactions with AddPartitionsToTxn (version 1), and with an epoch for each transaction (version 2, KIP-890)."""

import itertools

import pytest

from comparison import boundary_values, scenario
from session import batch
from steps import (
    LATEST,
    MINUTES_MS,
    TRANSACTIONAL,
    committed,
    create_topic,
    fetch,
    filled_topic,
    list_offsets,
    offsets,
    produce,
)

pytestmark = [pytest.mark.slow, pytest.mark.alone]

# The latest versions of Produce, TxnOffsetCommit and EndTxn in each version of the transaction protocol.
VERSIONS = {1: (11, 4, 4), 2: (13, 6, 5)}


class Producer:
    """A transactional producer whose transactional id and group are the case's name."""

    def __init__(self, s, topic, protocol=1):
        self.s, self.topic, self.protocol, self.sequence = s, topic, protocol, 0
        self.produce_version, self.commit_version, self.end_version = VERSIONS[protocol]
        self.ids = {"transactional_id": s.name, "producer_id": -1, "producer_epoch": -1}
        self.init()

    def _adopt(self, response):
        if response.get("error_code") == 0 and response.get("producer_id", -1) >= 0:
            self.ids |= {name: response[name] for name in ("producer_id", "producer_epoch")}
            self.sequence = 0

    def init(self, **ids):
        self._adopt(
            self.s.call("init_producer_id", transaction_timeout_ms=MINUTES_MS, transactional_id=self.s.name, **ids)
        )

    def add_request(self):
        fields = self.ids | {"topics": [{"name": self.topic.name, "partitions": [0]}]}
        return {f"v3_and_below_{name}": value for name, value in fields.items()}

    def add(self):
        self.s.call("add_partitions_to_txn", 3, **self.add_request())

    def send(self):
        ids = {name: self.ids[name] for name in ("producer_id", "producer_epoch")}
        records = batch("a", attributes=TRANSACTIONAL, base_sequence=self.sequence, **ids)
        response = produce(self.s, self.topic, records, self.produce_version, transactional_id=self.s.name)
        self.sequence += response["responses"][0]["partition_responses"][0]["error_code"] == 0

    def add_group(self):
        self.s.call("add_offsets_to_txn", group_id=self.s.name, **self.ids)

    def send_offsets(self):
        self.s.call(
            "txn_offset_commit", self.commit_version, group_id=self.s.name, topics=offsets(self.topic), **self.ids
        )

    def end(self, commits):
        self._adopt(self.s.call("end_txn", self.end_version, committed=commits, **self.ids))

    def write(self):
        if self.protocol == 1:
            self.add()
        self.send()

    def write_offsets(self):
        if self.protocol == 1:
            self.add_group()
        self.send_offsets()

    def describe(self):
        self.s.call("describe_transactions", transactional_ids=[self.s.name])


@boundary_values("init_producer_id")
def test_init_producer_id(s):
    ids = Producer(s, None).ids if s.version >= 3 else {"transactional_id": s.name}
    s.vary("init_producer_id", transaction_timeout_ms=MINUTES_MS, **ids)


@boundary_values("add_partitions_to_txn")
def test_add_partitions_to_txn(s):
    producer = Producer(s, s.fixture(filled_topic))
    s.vary("add_partitions_to_txn", **producer.add_request())
    producer.describe()


@boundary_values("add_offsets_to_txn")
def test_add_offsets_to_txn(s):
    s.vary("add_offsets_to_txn", group_id=s.name, **Producer(s, None).ids)


@boundary_values("end_txn")
def test_end_txn(s):
    producer = Producer(s, s.fixture(filled_topic))
    producer.add()
    s.vary("end_txn", committed=True, **producer.ids)
    producer.describe()


@boundary_values("txn_offset_commit")
def test_txn_offset_commit(s):
    producer = Producer(s, s.fixture(filled_topic), protocol=1 if s.version < 5 else 2)
    producer.add_group()
    s.vary("txn_offset_commit", group_id=s.name, topics=offsets(producer.topic), **producer.ids)
    producer.end(True)
    committed(s)


def open_transaction(s):
    """A fixture."""
    producer = Producer(s, create_topic(s, s.shared_name, partitions=2))
    producer.write()
    return producer


# Those producer ids may belong to other cases. Kafka does not respond if a partition is repeated.
@boundary_values("write_txn_markers", skip=r"markers\.producer_id=(0|next)|.*=duplicate")
def test_write_txn_markers(s):
    producer = Producer(s, create_topic(s))
    producer.write()
    ids = {name: producer.ids[name] for name in ("producer_id", "producer_epoch")}
    s.vary("write_txn_markers", markers=[ids | {"topics": [{"name": s.name, "partition_indexes": [0]}]}])
    list_offsets(s, producer.topic, LATEST, isolation_level=1)


@boundary_values("describe_transactions")
def test_describe_transactions(s):
    s.vary("describe_transactions", transactional_ids=[s.fixture(open_transaction).ids["transactional_id"]])


@boundary_values("describe_producers")
def test_describe_producers(s):
    s.vary("describe_producers", topics=[{"name": s.fixture(open_transaction).topic.name, "partition_indexes": [0]}])


# The transaction may or may not be older than 0 ms.
@boundary_values("list_transactions", skip="duration_filter=(0|next)")
def test_list_transactions(s):
    producer = Producer(s, s.fixture(filled_topic))
    producer.add()
    s.vary("list_transactions", state_filters=["Ongoing"], producer_id_filters=[producer.ids["producer_id"]])


def with_old_ids(action):
    """Repeats an action as the producer did before its epoch last changed."""

    def act(producer):
        current = producer.ids, producer.sequence
        producer.ids = producer.ids | {"producer_epoch": max(producer.ids["producer_epoch"] - 1, 0)}
        action(producer)
        producer.ids, producer.sequence = current

    return act


ACTIONS = {
    "write": Producer.write,
    "send": Producer.send,
    "offsets": Producer.write_offsets,
    "send-offsets": Producer.send_offsets,
    "commit": lambda producer: producer.end(True),
    "abort": lambda producer: producer.end(False),
    "init": Producer.init,
    "bump": lambda producer: producer.init(**{name: producer.ids[name] for name in ("producer_id", "producer_epoch")}),
}
ACTIONS |= {f"old-{name}": with_old_ids(action) for name, action in ACTIONS.items() if name != "init"}
HISTORIES = (
    "",
    "write",
    "write commit",
    "write abort",
    "write init",
    "init",
    "bump",
    "write bump",
    "bump write",
    "write commit write",
)


@scenario
def test_transaction_states(s):
    """Every action in every state of a transactional id."""
    for protocol, history, action in itertools.product((1, 2), HISTORIES, ACTIONS):
        s.case(f"v{protocol} {history}")
        # Only Kafka may write a marker for that action, which must not shift the offsets in later cases.
        topic = create_topic(s) if action == "old-bump" else s.fixture(filled_topic)
        producer = Producer(s, topic, protocol)
        for name in history.split():
            ACTIONS[name](producer)
        s.label += f", then {action}"
        ACTIONS[action](producer)
        producer.describe()


@scenario
def test_isolation(s):
    for protocol, outcome in itertools.product((1, 2), ("commit", "abort", "init")):
        s.case(f"v{protocol} {outcome}")
        topic = create_topic(s)
        produce(s, topic, batch("before"))
        producer = Producer(s, topic, protocol)
        for action in ("write", "offsets", outcome, "write", "commit"):
            ACTIONS[action](producer)
            for level in (0, 1):
                fetch(s, topic, isolation_level=level)
                list_offsets(s, topic, LATEST, isolation_level=level)
            committed(s)
            s.call("describe_producers", topics=[{"name": topic.name, "partition_indexes": [0]}])
            s.call("list_transactions")


@scenario
def test_pending_offsets(s):
    topic = s.fixture(filled_topic)
    for label, topics in {"named": [topic.named() | {"partition_indexes": [0]}], "all": None}.items():
        s.case(label)
        Producer(s, topic).write_offsets()
        s.call("offset_fetch", groups=[{"group_id": s.name, "topics": topics}], require_stable=True)


@scenario
def test_deleted_topic(s):
    Producer(s, create_topic(s)).write()
    s.call("delete_topics", topics=[{"name": s.name}], timeout_ms=MINUTES_MS)
