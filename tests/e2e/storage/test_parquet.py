"""pyarrow and DuckDB read the objects of tiered storage, and find exactly the committed records."""

import dataclasses
import pickle
import random
import struct
import subprocess
import sys

import pytest

from harness import BUILD, ROOT, SEED, SLOWNESS

pytestmark = [pytest.mark.slow, pytest.mark.parametrize("engine", ["pyarrow", "duckdb"])]

PARTITION = 70_000
BYTEA, INT8, INT4, TEXT = 17, 20, 23, 25
DATA, COMMIT_MARKER, ABORT_MARKER = range(3)
NO_TRANSACTION, COMMITTED, ABORTED = range(3)
MIN_TIMESTAMP, MAX_TIMESTAMP = -62135596800000, 253402300799999

# Stored text, and its value in Parquet.
TEXTS = {
    b"": "",
    b"a": "a",
    "é\U0001f600".encode(): "é\U0001f600",
    b"a\0b": "a\0b",
    b"a\xff": "a?",
    b"\xed\xa0\x80": "???",
}
BINARIES = [None, b"", b"\0", b"\xff\xfe", b'{"id": 1}', bytes(range(256))]
NUMBERS = [None, 0, 1, 2**32 - 1, 2**63 - 1, -(2**63)]
TIMESTAMPS = NUMBERS + [-1, -2, 1_700_000_000_001, MIN_TIMESTAMP - 1, MIN_TIMESTAMP, MAX_TIMESTAMP, MAX_TIMESTAMP + 1]
HEADERS = [
    None,
    [],
    [(b"a", b"2"), (b"a", None), (b"a", b"2")],
    [(key, value) for key in TEXTS for value in BINARIES[:4]],
]
HEADERS += [[(key, b"")] for key in TEXTS]

# The members of enum column, with their element types and the values to choose from.
COLUMNS = {
    "payload": (BYTEA, BINARIES),
    "key": (BYTEA, BINARIES),
    "timestamp": (INT8, TIMESTAMPS),
    "sequence": (INT8, NUMBERS),
    "producer_id": (TEXT, [b"producer"]),
    "producer_epoch": (INT8, NUMBERS),
    "event_type": (TEXT, [None, *TEXTS]),
    "schema_version": (INT8, NUMBERS),
    "aggregate_version": (INT8, NUMBERS),
    "metadata": (TEXT, [None, *TEXTS]),
    "event_id": (TEXT, [None, b"id"]),
    "payload_digest": (TEXT, [None, b"digest"]),
    "headers": (BYTEA, HEADERS),
}

# The type of each Parquet column, in pyarrow and in DuckDB.
TYPES = {
    "partition": ("int32", "INTEGER"),
    "offset": ("int64", "BIGINT"),
    "appended_at": ("timestamp[us, tz=UTC]", "TIMESTAMP WITH TIME ZONE"),
    "timestamp": ("timestamp[ms, tz=UTC]", "TIMESTAMP WITH TIME ZONE"),
    "key": ("binary", "BLOB"),
    "payload": ("binary", "BLOB"),
    "event_type": ("string", "VARCHAR"),
    "schema_version": ("int64", "BIGINT"),
    "aggregate_version": ("int64", "BIGINT"),
    "metadata": ("string", "VARCHAR"),
    "headers": (
        "list<element: struct<key: string not null, value: binary> not null>",
        'STRUCT("key" VARCHAR, "value" BLOB)[]',
    ),
}


def sized(value):
    return struct.pack(">i", -1) if value is None else struct.pack(">i", len(value)) + value


def array(element_type, values):
    """A PostgreSQL array in binary format. A list among the values becomes a header block."""

    def element(value):
        if isinstance(value, list):
            return struct.pack(">i", len(value)) + b"".join(sized(key) + sized(content) for key, content in value)
        return struct.pack(">i" if element_type == INT4 else ">q", value) if isinstance(value, int) else value

    return struct.pack(">5i", 1, None in values, element_type, len(values), 1) + b"".join(
        sized(element(v)) for v in values
    )


@dataclasses.dataclass
class Batch:
    base_offset: int
    deltas: list
    columns: dict
    kind: int = DATA
    decision: int = NO_TRANSACTION

    @property
    def last_offset(self):
        return self.base_offset + self.deltas[-1]

    @property
    def appended_at(self):
        return 1_700_000_000_000_999 + self.base_offset

    def encode(self):
        """The input format of tests/support/write_object.c."""
        count, transaction_id = len(self.deltas), 0 if self.decision == NO_TRANSACTION else 9
        numbers = self.base_offset, self.last_offset, self.appended_at, transaction_id, count, self.kind, self.decision
        arrays = [b"" if self.deltas[-1] == count - 1 else array(INT4, self.deltas)]
        arrays += [
            array(oid, self.columns[name]) if name in self.columns else b"" for name, (oid, _) in COLUMNS.items()
        ]
        return struct.pack(">4qi2b", *numbers) + b"".join(map(sized, arrays))

    def rows(self):
        if self.kind != DATA or self.decision == ABORTED:
            return
        for index, delta in enumerate(self.deltas):
            row = {name: self.columns[name][index] if name in self.columns else None for name in TYPES}
            row.update(partition=PARTITION, offset=self.base_offset + delta, appended_at=self.appended_at)
            if row["timestamp"] in (None, -1) or not MIN_TIMESTAMP <= row["timestamp"] <= MAX_TIMESTAMP:
                row["timestamp"] = self.appended_at // 1000
            row["timestamp"] *= 1000
            row.update(event_type=TEXTS.get(row["event_type"]), metadata=TEXTS.get(row["metadata"]))
            if row["headers"]:
                row["headers"] = [{"key": TEXTS[key], "value": value} for key, value in row["headers"]]
            yield row


def generate_batch(rng, offset, count):
    names = ["payload", *rng.sample(list(COLUMNS), rng.choice([0, 3, len(COLUMNS)]))]
    return Batch(
        offset,
        sorted(rng.sample(range(count * rng.choice([1, 1, 3])), count)),
        {name: rng.choices(COLUMNS[name][1], k=count) for name in names},
        rng.choice([DATA] * 6 + [COMMIT_MARKER, ABORT_MARKER]),
        rng.choice([NO_TRANSACTION, NO_TRANSACTION, COMMITTED, ABORTED]),
    )


def ranges_of(rows):
    units = {"partition": 1, "offset": 1, "appended_at": 1, "timestamp": 1000}
    return {
        name: tuple(bound(row[name] for row in rows) // unit for bound in (min, max)) for name, unit in units.items()
    }


def check_object(engine, blocks, tmp_path):
    """Writes an object and compares what the engine reads. Returns the number of row groups."""
    path = tmp_path / "object.parquet"
    encoded = [struct.pack(">i", len(block)) + b"".join(batch.encode() for batch in block) for block in blocks]
    run = {"stdout": subprocess.PIPE, "check": True, "timeout": 30 * SLOWNESS}
    written = subprocess.run([BUILD / "write-object"], input=struct.pack(">i", PARTITION) + b"".join(encoded), **run)
    path.write_bytes(written.stdout)
    command = [sys.executable, "-I", ROOT / "tests/support/read_parquet.py", engine, path]
    found = pickle.loads(subprocess.run(command, **run).stdout)

    groups = [rows for block in blocks if (rows := [row for batch in block for row in batch.rows()])]
    assert list(found["types"].items()) == [(name, types[engine == "duckdb"]) for name, types in TYPES.items()]
    for got, expected in zip(found["rows"], [row for rows in groups for row in rows], strict=True):
        assert got == expected
    assert found["ranges"] == [ranges_of(rows) for rows in groups]
    return len(groups)


def test_an_engine_reads_the_committed_records(engine, tmp_path):
    rng = random.Random(SEED)
    blocks, offset = [], 2**40
    for _ in range(60):
        blocks.append([])
        for _ in range(rng.choice([0, 1, 2, 10])):
            blocks[-1].append(generate_batch(rng, offset, rng.choice([1, 7, 8, 9, 64])))
            offset = blocks[-1][-1].last_offset + rng.choice([1, 1, 100])
    assert 15 <= check_object(engine, blocks, tmp_path) < len(blocks)  # Thrift has another form for lists from 15


def test_an_engine_reads_large_pages(engine, tmp_path):
    rng = random.Random(SEED)
    large = Batch(0, [0], {"payload": [rng.randbytes(20 << 20)], "headers": [[(b"a", None)] * 70_000]})
    count = 70_000
    many = Batch(
        1, list(range(count)), {"payload": rng.choices(BINARIES, k=count), "headers": rng.choices(HEADERS[:3], k=count)}
    )
    assert check_object(engine, [[large], [many]], tmp_path) == 2


@pytest.mark.parametrize(
    "blocks",
    [
        [],
        [
            [],
            [
                Batch(0, [0], {"payload": [b"a"]}, DATA, ABORTED),
                Batch(1, [0], {"payload": [None]}, ABORT_MARKER, ABORTED),
            ],
        ],
    ],
    ids=["no-blocks", "aborted"],
)
def test_an_engine_reads_an_object_without_rows(engine, blocks, tmp_path):
    assert check_object(engine, blocks, tmp_path) == 0
