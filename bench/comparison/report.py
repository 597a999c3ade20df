"""Turns the results of bench/kafka into Markdown tables and SVG charts."""

import re
import textwrap
from typing import NamedTuple

SYSTEMS = {
    "default": "pgcursus",
    "packed": "pgcursus, packed",
    "kafka_flushed": "Kafka, flushed",
    "kafka": "Kafka, defaults",
}
COLORS = {"default": "#2b5f8f", "packed": "#74add9", "kafka_flushed": "#c4631a", "kafka": "#f0b47f"}
BULK_ROWS = {
    "lz4": "lz4",
    "zstd": "zstd",
    "uncompressed": "uncompressed",
    "small_batches": "lz4, 16 KiB batches",
    "small_batches_12": "lz4, 16 KiB batches, 12 partitions",
    "small_batches_zstd": "zstd, 16 KiB batches",
    "partitions_96": "lz4, 96 partitions",
    "transactions": "lz4, transactions",
}
CODECS = ("lz4", "zstd", "uncompressed")


class Figure(NamedTuple):
    """One number per system: a line of a table, or a group of bars."""

    label: str
    row: str
    phase: str
    metric: str

    def value(self, results, system):
        return results["rows"].get(self.row, {}).get(system, {}).get(self.phase, {}).get(self.metric)

    def text(self, results, system):
        value = self.value(results, system)
        if value is None:
            return ""
        if self.metric == "cpu" and (in_postgres := self._replace(metric="postgres_cpu").value(results, system)):
            return f"{number(value)} ({number(value - in_postgres)} + {number(in_postgres)})"
        return number(value)

    @property
    def more_is_better(self):
        return self.metric in ("records_per_second", "tps_percent")


def bulk(phase, metric, rows=BULK_ROWS, prefix=""):
    return [Figure(prefix + BULK_ROWS[row], row, phase, metric) for row in rows]


def tail(metric, prefix=""):
    return [
        Figure(prefix + "1 group", "tail", "groups_1", metric),
        Figure(prefix + "20 groups", "tail", "groups_20", metric),
    ]


FIXED_RATE_CPU = Figure("lz4, 20,000 records/s", "tail", "produce", "cpu")
BULK_P99 = Figure("p99 beside bulk ingest", "beside_bulk", "singles", "p99_ms")
LATENCIES = [
    Figure("p50", "latency", "singles", "p50_ms"),
    Figure("p99", "latency", "singles", "p99_ms"),
    Figure("p50 beside bulk ingest", "beside_bulk", "singles", "p50_ms"),
    BULK_P99,
]

# The heading, the unit, the name of the chart or None, and the figures.
SECTIONS = [
    ("Produce throughput", "records/s", "produce-throughput", bulk("produce", "records_per_second")),
    ("Produce CPU", "µs per record", "produce-cpu", [*bulk("produce", "cpu"), FIXED_RATE_CPU]),
    (
        "Produce throughput with slow commits and a distant database",
        "records/s",
        None,
        [
            Figure(f"lz4, 16 KiB batches, {name}", row, "produce", "records_per_second")
            for row, name in (("distant_1", "1 partition"), ("distant_12", "12 partitions"))
        ],
    ),
    ("Catch-up throughput", "records/s", "consume-throughput", bulk("consume", "records_per_second")),
    ("Catch-up CPU", "µs per record", "consume-cpu", bulk("consume", "cpu")),
    ("CPU of a producer and its consumers at the tail", "µs per record produced", None, tail("cpu")),
    ("End-to-end latency", "ms", "latency", LATENCIES),
    ("Disk use", "bytes per record", "disk", bulk("produce", "disk_bytes")),
    ("WAL", "bytes per record", None, bulk("produce", "wal_bytes")),
    (
        "Network traffic to a consumer",
        "bytes per record",
        None,
        bulk("consume", "client_bytes", prefix="catching up, ") + tail("client_bytes", "at the tail, "),
    ),
    (
        "Network traffic, including that between broker and PostgreSQL",
        "bytes per record",
        None,
        bulk("produce", "network_bytes", CODECS, "produce, ") + bulk("consume", "network_bytes", CODECS, "catch up, "),
    ),
    (
        "pgbench beside ingest",
        "% of its rate alone",
        None,
        [Figure("lz4, 20,000 records/s", "pgbench", "pgbench", "tps_percent")],
    ),
]

# The Java consumer cannot read the lz4 batches of Nisshi 0.8.1.
NISSHI_BULK_ROWS = ("small_batches_zstd", "zstd", "uncompressed")
NISSHI_ROWS = (*NISSHI_BULK_ROWS, "latency")
NISSHI_FIGURES = [
    *bulk("produce", "records_per_second", NISSHI_BULK_ROWS, "produce, records/s: "),
    *bulk("produce", "cpu", NISSHI_BULK_ROWS, "produce CPU, µs per record: "),
    *bulk("consume", "records_per_second", NISSHI_BULK_ROWS, "replay, records/s: "),
    *bulk("consume", "cpu", NISSHI_BULK_ROWS, "replay CPU, µs per record: "),
    *bulk("produce", "wal_bytes", NISSHI_BULK_ROWS[:1], "WAL, bytes per record: "),
    *bulk("produce", "disk_bytes", NISSHI_BULK_ROWS[:1], "disk, bytes per record: "),
    *(figure._replace(label=f"end-to-end latency, {figure.label} in ms") for figure in LATENCIES[:2]),
]

# The figures, and their limits for default and packed storage as ratios to Kafka, flushed.
TARGETS = [
    (bulk("consume", "client_bytes", ("lz4", "zstd"), "bytes to a consumer catching up, "), 1.1, 1.1),
    (tail("client_bytes", "bytes to a consumer at the tail, ")[:1], 1.1, 1.1),
    (bulk("produce", "cpu", (*CODECS, "small_batches"), "produce CPU, "), 1.5, 1.2),
    (tail("cpu", "CPU with consumers at the tail, "), 1.0, 1.0),
    (bulk("produce", "records_per_second", CODECS, "produce throughput, "), 1.0, 1.3),
    ([BULK_P99], 1.0, 1.0),
]

HEADLINES = [
    Figure("produce, records/s", "small_batches", "produce", "records_per_second"),
    Figure("the same with `batch.size=131072`", "lz4", "produce", "records_per_second"),
    Figure("consume, records/s", "small_batches", "consume", "records_per_second"),
    Figure("server CPU to produce, µs per record", "small_batches", "produce", "cpu"),
    Figure("server CPU to consume, µs per record", "small_batches", "consume", "cpu"),
    Figure("disk, bytes per record", "small_batches", "produce", "disk_bytes"),
    Figure("end-to-end latency, p99 in ms", "latency", "singles", "p99_ms"),
    BULK_P99._replace(label="the same beside bulk ingest"),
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


def summary(results, has_charts=False):
    """All results as Markdown. Rows that did not run are left out."""
    parts = []
    for heading, unit, chart, figures in SECTIONS:
        lines = [[f.label, *(f.text(results, s) for s in SYSTEMS)] for f in figures if f.row in results["rows"]]
        if lines:
            picture = [f"![{heading}](../pictures/kafka-{chart}.svg)"] if chart and has_charts else []
            parts += [f"### {heading}", *picture, table([unit, *SYSTEMS.values()], lines)]
    peers = {"default": SYSTEMS["default"], "packed": SYSTEMS["packed"], "nisshi": "Nisshi"}
    if lines := [[f.label, *(f.text(results, s) for s in peers)] for f in NISSHI_FIGURES if f.text(results, "nisshi")]:
        parts += ["### Nisshi on the same PostgreSQL", table(["", *peers.values()], lines)]
    return "\n\n".join(parts)


def setup_text(setup):
    settings = ", ".join(f"`{setting}`" for setting in setup["postgres_settings"])
    rounds = "one round" if setup["rounds"] == 1 else f"the median of {setup['rounds']} rounds"
    return (
        f"Measured on {setup['date']} with {setup['cores']} cores ({setup['cpu']}) and {setup['memory_gib']} GiB of"
        f" memory. Each figure is {rounds}. Kafka {setup['kafka']} ran on Java {setup['java']}, and"
        f" PostgreSQL {setup['postgres']} had {settings}."
    )


def headline_text(results):
    """The README's table. Figures that are worse than those of Kafka, flushed, are in italics."""

    def cell(figure, system):
        value, reference = figure.value(results, system), figure.value(results, "kafka_flushed")
        is_worse = value < reference if figure.more_is_better else value > reference
        return f"*{number(value)}*" if is_worse and system in ("default", "packed") else number(value)

    setup = results["setup"]
    introduction = (
        f"These figures are for {setup['record_bytes']}-byte JSON records and a Java producer with lz4 and otherwise"
        f" default settings, on {setup['cores']} cores shared by clients and servers. Italics mark where pgcursus loses to Kafka {setup['kafka']} with"
        " `flush.messages=1`. With its defaults, Kafka acknowledges records before they are on disk."
    )
    lines = [[figure.label, *(cell(figure, system) for system in SYSTEMS)] for figure in HEADLINES]
    if peer := NISSHI_FIGURES[0].value(results, "nisshi"):
        label = f"produce with zstd, records/s ([Nisshi](#alternatives) on the same PostgreSQL: {number(peer)})"
        lines.append([label, *(cell(NISSHI_FIGURES[0], system) for system in SYSTEMS)])
    return textwrap.fill(introduction, 100) + "\n\n" + table(["", *SYSTEMS.values()], lines)


def draw_chart(path, title, figures, results):
    import matplotlib.figure  # only publishing needs it

    # Text stays text, and the same results give the same file.
    matplotlib.rcParams.update({"svg.fonttype": "none", "svg.hashsalt": "pgcursus", "font.size": 9})
    chart = matplotlib.figure.Figure(figsize=(8, 0.9 + 0.7 * len(figures)), layout="constrained")
    axes = chart.subplots()
    for position, (system, name) in enumerate(SYSTEMS.items()):
        values = [figure.value(results, system) for figure in figures]
        places = [group + (position - 1.5) * 0.21 for group in range(len(figures))]
        bars = axes.barh(places, values, height=0.2, color=COLORS[system], label=name)
        axes.bar_label(bars, [number(value) for value in values], padding=3, fontsize=8)
    axes.set_yticks(range(len(figures)), [figure.label for figure in figures])
    axes.set_xticks([])
    axes.set_title(f"{title} ({'higher' if figures[0].more_is_better else 'lower'} is better)", loc="left")
    axes.invert_yaxis()
    axes.margins(x=0.12, y=0.02)
    axes.spines[["top", "right", "bottom"]].set_visible(False)
    axes.legend(loc="upper center", bbox_to_anchor=(0.5, 0), ncols=len(SYSTEMS), frameon=False)
    chart.savefig(path, metadata={"Date": None, "Creator": None})


def replace_generated(path, text):
    pattern = r"(?s)(<!-- Generated by bench/\w+ --record\. -->\n).*?(<!-- End of generated text\. -->)"
    page, count = re.subn(pattern, lambda found: f"{found[1]}\n{text}\n\n{found[2]}", path.read_text())
    if count != 1:
        raise RuntimeError(f"{path} has {count} generated sections: expected one")
    path.write_text(page)


def publish(results, root):
    """Rewrites the charts, and the generated sections of the comparison page, the targets and the README."""
    for heading, unit, chart, figures in SECTIONS:
        if chart:
            draw_chart(root / f"docs/pictures/kafka-{chart}.svg", f"{heading}, {unit}", figures, results)
    page = textwrap.fill(setup_text(results["setup"]), 100) + "\n\n" + summary(results, has_charts=True)
    replace_generated(root / "docs/operations/comparison-with-kafka.md", page)
    replace_generated(root / "bench/kafka-targets.md", target_table(results))
    replace_generated(root / "README.md", headline_text(results))
