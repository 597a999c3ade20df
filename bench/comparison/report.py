"""Turns the results of bench/kafka into Markdown tables."""

from typing import NamedTuple

SYSTEMS = {
    "default": "pgcursus",
    "packed": "pgcursus, packed",
    "kafka_flushed": "Kafka, flushed",
    "kafka": "Kafka, defaults",
}
BULK_ROWS = {"small_batches": "lz4, 16 KiB batches", "lz4": "lz4", "zstd": "zstd"}
CODECS = ("lz4", "zstd")


class Figure(NamedTuple):
    """One number per system, which is a line of a table."""

    label: str
    row: str
    phase: str
    metric: str

    def value(self, results, system):
        return results["rows"].get(self.row, {}).get(system, {}).get(self.phase, {}).get(self.metric)

    def text(self, results, system):
        value = self.value(results, system)
        return "" if value is None else number(value)

    @property
    def more_is_better(self):
        return self.metric == "records_per_second"


def bulk(phase, metric, rows=BULK_ROWS, prefix=""):
    return [Figure(prefix + BULK_ROWS[row], row, phase, metric) for row in rows]


def tail(metric, prefix=""):
    return [
        Figure(prefix + "1 group", "tail", "groups_1", metric),
        Figure(prefix + "20 groups", "tail", "groups_20", metric),
    ]


FIGURES = [
    *bulk("produce", "records_per_second", prefix="produce, records/s: "),
    *bulk("produce", "cpu", prefix="produce, CPU µs per record: "),
    *bulk("consume", "records_per_second", prefix="replay, records/s: "),
    *bulk("consume", "cpu", prefix="replay, CPU µs per record: "),
    Figure("20,000 records/s, CPU µs per record: no consumer", "tail", "produce", "cpu"),
    *tail("cpu", "20,000 records/s, CPU µs per record: "),
    Figure("end-to-end latency at 500 records/s, ms: p50", "latency", "singles", "p50_ms"),
    Figure("end-to-end latency at 500 records/s, ms: p99", "latency", "singles", "p99_ms"),
    *bulk("produce", "disk_bytes", prefix="disk, bytes per record: "),
    *bulk("produce", "wal_bytes", prefix="WAL, bytes per record: "),
]

# The figures, and their limits for default and packed storage as ratios to Kafka, flushed.
TARGETS = [
    (bulk("consume", "client_bytes", CODECS, "bytes to a replaying consumer, "), 1.1, 1.1),
    (tail("client_bytes", "bytes to a consumer at the tail, ")[:1], 1.1, 1.1),
    (bulk("produce", "cpu", (*CODECS, "small_batches"), "produce CPU, "), 1.5, 1.2),
    (tail("cpu", "CPU with consumers at the tail, "), 1.0, 1.0),
    (bulk("produce", "records_per_second", CODECS, "produce throughput, "), 1.0, 1.3),
]


def number(value):
    """Rounds to three significant digits, and to at most two decimals."""
    value = float(f"{value:.3g}")
    return f"{value:,.{0 if abs(value) >= 100 or value == 0 else 1 if abs(value) >= 10 else 2}f}"


def table(header, lines):
    rule = "|---" * len(header) + "|"
    return "\n".join(["| " + " | ".join(header) + " |", rule, *("| " + " | ".join(line) + " |" for line in lines)])


def verdict(figure, results, system, limit):
    value, reference = figure.value(results, system), figure.value(results, "kafka_flushed")
    if value is None or reference is None:
        return ""
    ratio = value / reference
    is_met = ratio >= limit if figure.more_is_better else ratio <= limit
    bound = "at least" if figure.more_is_better else "at most"
    return f"{ratio:.2f}, {'met' if is_met else '**missed**'} ({bound} {limit})"


def target_table(results):
    lines = [
        [figure.label, verdict(figure, results, "default", default), verdict(figure, results, "packed", packed)]
        for figures, default, packed in TARGETS
        for figure in figures
        if figure.row in results["rows"]
    ]
    return table(["ratio to Kafka, flushed", SYSTEMS["default"], SYSTEMS["packed"]], lines)


def figure_table(results):
    """Rows that did not run are left out."""
    lines = [[f.label, *(f.text(results, s) for s in SYSTEMS)] for f in FIGURES if f.row in results["rows"]]
    return table(["", *SYSTEMS.values()], lines)


def setup_text(setup):
    return (
        f"Kafka {setup['kafka']} ran on Java {setup['java']}, and a record had {setup['record_bytes']} bytes of JSON."
    )
