"""The workload of volume.py, and the rules that judge a run. Nothing here does I/O.

The content of a record follows from its place, and that of a job from its number, so the rules need no history.
"""

import collections
import dataclasses
import hashlib
import statistics

FULL_SECONDS = 1800  # the durations below apply to a run of this length, and shrink with a shorter one
TICKS_PER_SECOND = 10
VALUE_BYTES = 200
MB = 1_000_000


@dataclasses.dataclass(frozen=True)
class Topic:
    name: str
    partitions: int
    per_tick: int  # records, for all partitions together
    retention_seconds: int | None = None
    is_limited_by_size: bool = False  # to the bytes that arrive in retention_seconds


COMPACTED = Topic("state", partitions=2, per_tick=48)
PERMANENT = Topic("archive", partitions=1, per_tick=4)
KAFKA_TOPICS = [
    Topic("brief", partitions=4, per_tick=648, retention_seconds=45),
    Topic("recent", partitions=4, per_tick=300, retention_seconds=120),
    Topic("bounded", partitions=2, per_tick=150, retention_seconds=80, is_limited_by_size=True),
    COMPACTED,
    PERMANENT,
]
JOBS = Topic("jobs", partitions=1, per_tick=29, retention_seconds=60)
EXPIRING_TOPICS = [topic for topic in [*KAFKA_TOPICS, JOBS] if topic.retention_seconds]
RECORDS_PER_TICK = sum(topic.per_tick for topic in KAFKA_TOPICS)


# ---- records ---------------------------------------------------------------------------------------

KEYS = 5000  # in each partition


def key_of(offset):
    """Some of the first keys are never written again, so compaction must keep their records for the whole run."""
    if offset < KEYS and offset % 10 == 0:
        return b"once-%d" % offset
    return b"%d" % (offset % KEYS)


def value_of(topic, partition, offset):
    """The value does not compress."""
    return hashlib.shake_128(f"{topic}/{partition}/{offset}".encode()).digest(VALUE_BYTES)


class Violations:
    """Counts them all, and keeps the first few."""

    def __init__(self):
        self.count = 0
        self.first = []

    def add(self, text):
        self.count += 1
        if len(self.first) < 5:
            self.first.append(text)


class RecordLedger:
    """Each partition has one producer, so its nth record must get the offset n."""

    def __init__(self):
        self.acknowledged = collections.Counter()  # the next offset, by topic and partition
        self.consumed = collections.Counter()
        self.violations = Violations()

    def acknowledge(self, topic, partition, offset):
        self._advance(self.acknowledged, "acknowledged", topic, partition, offset)

    def consume(self, topic, partition, offset, key, value):
        self._advance(self.consumed, "consumed", topic, partition, offset)
        if key != key_of(offset) or value != value_of(topic, partition, offset):
            self.violations.add(f"{topic}/{partition}: the record at offset {offset} is not the one that was sent")

    def _advance(self, next_offsets, verb, topic, partition, offset):
        expected = next_offsets[topic, partition]
        if offset != expected:
            self.violations.add(f"{topic}/{partition}: offset {offset} was {verb} instead of {expected}")
        next_offsets[topic, partition] = offset + 1

    def find_violations(self, sent):
        """`sent` has the number of records by topic and partition."""
        found = list(self.violations.first)
        for (topic, partition), count in sent.items():
            acknowledged, consumed = self.acknowledged[topic, partition], self.consumed[topic, partition]
            if not count == acknowledged == consumed:
                found.append(f"{topic}/{partition}: {count} sent, {acknowledged} acknowledged, {consumed} consumed")
        return found


def check_replay(topic, partition, records, required_offsets):
    """`records` has the (offset, key, value) of a whole partition, as a new consumer reads it."""
    offsets = [offset for offset, _, _ in records]
    found = []
    if offsets != sorted(set(offsets)):
        found.append(f"{topic}/{partition}: offsets are repeated or out of order")
    if missing := set(required_offsets) - set(offsets):
        found.append(f"{topic}/{partition}: {len(missing)} records are missing, from offset {min(missing)}")
    for offset, key, value in records:
        if key != key_of(offset) or value != value_of(topic, partition, offset):
            found.append(f"{topic}/{partition}: the record at offset {offset} is not the one that was sent")
    return found


def latest_offsets(end_offset):
    """The offset of each key's last record before end_offset."""
    return set({key_of(offset): offset for offset in range(end_offset)}.values())


def check_compacted(partition, records, end_offset, cleaned_offset):
    """Each key must have its last value. No record may remain that another before cleaned_offset has replaced."""
    found = check_replay(COMPACTED.name, partition, records, latest_offsets(end_offset))
    old_offsets = {offset for offset, _, _ in records if offset < cleaned_offset}
    if replaced := old_offsets - latest_offsets(cleaned_offset):
        found.append(f"{COMPACTED.name}/{partition}: {len(replaced)} replaced records remain")
    return found


# ---- jobs ------------------------------------------------------------------------------------------

MAX_ATTEMPTS = 3


def payload_of(number):
    return b"%d %s" % (number, hashlib.sha256(b"%d" % number).hexdigest().encode())


def always_fails(number):
    return number % 1000 == 999


def attempts_of(number):
    """One job in fifty fails once."""
    if always_fails(number):
        return MAX_ATTEMPTS
    return 2 if number % 50 == 0 else 1


class JobLedger:
    """The jobs are numbered from 0 to count - 1."""

    def __init__(self, count):
        self.deliveries = bytearray(count)
        self.completions = bytearray(count)
        self.violations = Violations()

    def deliver(self, payload, delivery):
        """Returns the job's number."""
        number = int(payload.split()[0])
        self.deliveries[number] += 1
        if payload != payload_of(number):
            self.violations.add(f"job {number} has another payload than was published")
        if delivery != self.deliveries[number]:
            self.violations.add(f"delivery {self.deliveries[number]} of job {number} has the number {delivery}")
        return number

    def complete(self, number):
        self.completions[number] += 1

    def find_violations(self, dead_letters):
        """`dead_letters` has the payload of each."""
        dead_counts = collections.Counter(dead_letters)
        found = list(self.violations.first)
        for number, (deliveries, completions) in enumerate(zip(self.deliveries, self.completions)):
            deaths = dead_counts.pop(payload_of(number), 0)
            expected = (attempts_of(number), 0, 1) if always_fails(number) else (attempts_of(number), 1, 0)
            if (deliveries, completions, deaths) != expected:
                found.append(f"job {number}: {deliveries} deliveries, {completions} completions, {deaths} dead letters")
        return found + [f"the dead letter {payload} is not a job" for payload in dead_counts]


# ---- levels ----------------------------------------------------------------------------------------

TOLERANCE = 1.25
WINDOW_SECONDS = 180  # the end of a third: three rounds of autovacuum, and about ten rotations of the storage tables
PERMANENT_RECORD_BYTES = 300  # on disk, with its share of the row and the index
STORAGE_TABLES = "record_batches"


@dataclasses.dataclass
class Sample:
    """The counters are totals since the start."""

    seconds: float
    records: int  # consumed
    jobs: int  # completed or dead
    job_cpu_seconds: float  # in PostgreSQL: the sessions that publish and take jobs, and the outbox relay
    record_cpu_seconds: float  # all other processes of PostgreSQL, so housekeeping and autovacuum are included
    job_buffers: int
    record_buffers: int
    broker_cpu_seconds: float
    client_cpu_seconds: float
    broker_memory_bytes: int
    table_bytes: dict[str, int]  # with TOAST and indexes; the storage tables count as one
    storage_states: str  # for diagnosis
    earliest_offsets: dict[str, list[int]]  # by topic and partition
    end_offsets: dict[str, list[int]]

    @property
    def storage_bytes(self):
        return self.table_bytes[STORAGE_TABLES]

    @property
    def other_bytes(self):
        return sum(self.table_bytes.values()) - self.storage_bytes

    @property
    def cpu_seconds(self):
        return self.job_cpu_seconds + self.record_cpu_seconds + self.broker_cpu_seconds + self.client_cpu_seconds


@dataclasses.dataclass(frozen=True)
class Cost:
    """The growth of one counter of Sample, divided by that of another."""

    name: str
    used: str
    operations: str
    factor: float = 1

    def between(self, first, last):
        used = getattr(last, self.used) - getattr(first, self.used)
        operations = getattr(last, self.operations) - getattr(first, self.operations)
        return self.factor * used / max(operations, 1)

    def during(self, window):
        return self.between(window[0], window[-1])


RECORD_CPU = Cost("PostgreSQL µs per record", "record_cpu_seconds", "records", 1e6)
JOB_CPU = Cost("PostgreSQL µs per job", "job_cpu_seconds", "jobs", 1e6)
BROKER_CPU = Cost("broker µs per record", "broker_cpu_seconds", "records", 1e6)
CLIENT_CPU = Cost("client µs per record", "client_cpu_seconds", "records", 1e6)
RECORD_BUFFERS = Cost("buffers per 1,000 records", "record_buffers", "records", 1000)
JOB_BUFFERS = Cost("buffers per job", "job_buffers", "jobs")
CPU_COSTS = [RECORD_CPU, JOB_CPU, BROKER_CPU]
BUFFER_COSTS = [RECORD_BUFFERS, JOB_BUFFERS]


@dataclasses.dataclass
class Run:
    seconds: int
    slowdown: int  # divides the rates
    samples: list[Sample] = dataclasses.field(default_factory=list)

    def scaled(self, seconds):
        return seconds * self.seconds / FULL_SECONDS

    @property
    def ticks_per_second(self):
        return TICKS_PER_SECOND / self.slowdown

    @property
    def ticks(self):
        return round(self.seconds * self.ticks_per_second)

    def sample_at(self, seconds):
        return min(self.samples, key=lambda sample: abs(sample.seconds - seconds))

    def window(self, third):
        """The samples at the end of the first (1), middle (2) or last (3) third; at least two."""
        end = self.seconds * third / 3
        first = self.samples.index(self.sample_at(end - self.scaled(WINDOW_SECONDS)))
        last = self.samples.index(self.sample_at(end))
        return self.samples[min(first, last - 1) : last + 1]


@dataclasses.dataclass
class Level:
    name: str
    first: float
    last: float
    limit: float

    def find_violations(self):
        if self.last <= self.limit:
            return []
        return [f"{self.name}: {self.first:,.1f} at first, {self.last:,.1f} at last, above {self.limit:,.1f}"]


def cost_level(run, cost, tolerance=TOLERANCE):
    first = cost.during(run.window(1))
    return Level(cost.name, first, cost.during(run.window(3)), first * tolerance)


def cpu_level(run, cost):
    """The clients' work never changes. If it has come to take more CPU time, the machine has slowed down by as much."""
    clients = cost_level(run, CLIENT_CPU)
    return cost_level(run, cost, TOLERANCE * max(1, clients.last / clients.first))


def mean_storage_bytes(run, third):
    """A single sample would not do, because the size falls with each truncation."""
    return statistics.mean(sample.storage_bytes for sample in run.window(third))


def storage_level(run):
    first, last = mean_storage_bytes(run, 1), mean_storage_bytes(run, 3)
    permanent_growth = PERMANENT.per_tick * run.ticks * 2 / 3 * PERMANENT_RECORD_BYTES
    return Level("MB of storage tables", first / MB, last / MB, (first * TOLERANCE + permanent_growth) / MB)


def other_tables_level(run):
    """PostgreSQL reuses the space that these took under the snapshot, but keeps it. So they must only stop growing."""
    window = run.window(3)
    first, last = window[0].other_bytes / MB, window[-1].other_bytes / MB
    return Level("MB of other tables in the last window", first, last, first * 1.05 + 4)


def levels(run):
    return [
        *(cpu_level(run, cost) for cost in CPU_COSTS),
        *(cost_level(run, cost) for cost in BUFFER_COSTS),
        storage_level(run),
        other_tables_level(run),
    ]


def kept_bytes(run):
    """The growth of each table but the storage tables, from the end of the first third to the end of the run."""
    kept = collections.Counter(run.window(3)[-1].table_bytes)
    kept.subtract(run.window(1)[-1].table_bytes)
    del kept[STORAGE_TABLES]
    return kept


def check_snapshot_held_space(run):
    """Otherwise the run has not shown that space returns."""
    held = run.window(2)[-1].storage_bytes / MB
    if held < 2 * storage_level(run).first:
        return [f"the storage tables grew only to {held:,.0f} MB"]
    return []


def longest_lag(run):
    """How many seconds the consumers or the workers have been behind the schedule of the producers."""
    lags = []
    for sample in run.samples:
        finished_ticks = min(sample.records / RECORDS_PER_TICK, sample.jobs / JOBS.per_tick)
        lags.append(sample.seconds - finished_ticks / run.ticks_per_second)
    return max(lags)


def check_pace(run):
    lag = longest_lag(run)
    return [f"the clients were {lag:.0f} s behind"] if lag > 30 else []


def check_retention(run):
    """At both levels, a topic must hold the records of about its retention time. Segments and passes add to that."""
    found = []
    for topic in EXPIRING_TOPICS:
        retention = run.scaled(topic.retention_seconds)
        for third in 1, 3:
            records = statistics.mean(
                sum(sample.end_offsets[topic.name]) - sum(sample.earliest_offsets[topic.name])
                for sample in run.window(third)
            )
            seconds = records / topic.per_tick / run.ticks_per_second
            if not 0.9 * retention <= seconds <= 2 * retention:
                found.append(f"{topic.name} held {seconds:.1f} s of records in third {third}, not {retention:.1f} s")
    return found


def check_expired_rows(run, batches):
    """Checks the records that had expired when the snapshot ended. `batches` has the stored rows of EXPIRING_TOPICS.

    None may remain that was appended under the snapshot. A few earlier ones may have moved to a table of long-lived rows,
    which keeps them until max_erasure_delay_ms.
    """
    began, ended = run.window(1)[-1], run.window(2)[-1]
    earlier = under_snapshot = 0
    for topic, partition, last_offset, record_count in batches:
        if last_offset >= ended.earliest_offsets[topic][partition]:
            continue
        if last_offset < began.end_offsets[topic][partition]:
            earlier += record_count
        else:
            under_snapshot += record_count
    if under_snapshot > 0 or earlier > began.records / 100:
        return [f"{earlier:,} expired records from before the snapshot are stored, and {under_snapshot:,} later ones"]
    return []
