"""Tiered storage in combined.py: its clients except those of confluent-kafka, its observer, and its part of the audit."""

import json
import time

from combined_cluster import TIMEOUT

import crs2client as crs2
import srwv_wire
from combined_rules import COMMITTED, DELAYED, EXACTLY_ONCE_GROUP, INPUT, LEDGER, TASKS, UNCOMMITTED, Tiers
from combined_shared import Interfaces, KafkaWire
from combined_workloads import BULK_TOPICS, TOPICS, Crs2, Sql, Srwv, Unavailable, Workload, partitions_of, value_of
from history import Operation
from world import LOST

TIERED = [name for name, topic in TOPICS.items() if topic.local_retention is not None]
# Python decodes the large records of the others quickly enough only with SRWV and librdkafka.
LIGHT = [name for name in TIERED if name not in BULK_TOPICS]
REQUIRED_COVERAGE = ["records replayed below the local start offset"]

TIERS = """
    SELECT t.name, p.partition, p.log_start_offset, p.earliest_offset, p.remote_end_offset, p.remote_bytes, p.offloaded_bytes,
           ARRAY(SELECT ARRAY[o.base_offset, o.end_offset, o.size, o.byte_count]
                   FROM pgcursus_internal.remote_objects o
                  WHERE o.log_id = p.log_id AND o.partition = p.partition AND o.state = 'stored'
                  ORDER BY o.end_offset)
      FROM pgcursus_internal.topic_definitions t
      JOIN pgcursus_internal.partition_states p USING (log_id)
     WHERE t.name = ANY (%s)"""


def tiering_configs(local_retention):
    return {"remote.storage.enable": "true", "local.retention.ms": str(int(local_retention * 1000))}


def enable(cluster):
    """Makes the existing topics tiered."""
    configs = {name: tiering_configs(TOPICS[name].local_retention) for name in TIERED} | {TASKS: tiering_configs(0)}
    configs["lasting"]["local.retention.bytes"] = "500000"
    with cluster.connect() as session:
        for partition in partitions_of(INPUT):
            hold(session, EXACTLY_ONCE_GROUP, partition, 0)
        for name, own in configs.items():
            session.execute("SELECT pgcursus.alter_topic(%s, settings => %s::jsonb)", [name, json.dumps(own)])


def hold(session, group, partition, offset):
    """Gives a position to a group of consume(), which keeps the records from there on in PostgreSQL."""
    session.execute("SELECT pgcursus.commit_offset(%s, %s, %s::int, %s::bigint)", [group, *partition, offset])
    session.execute("SELECT pgcursus.consume(%s, %s, 0)", [group, partition[0]])


def hold_round(round):
    """New groups read the round's records of LEDGER in SQL, and the audit needs the append times of DELAYED."""
    with round.cluster.connect() as session:
        for partition in partitions_of(LEDGER, DELAYED):
            hold(session, f"{partition[0]}-holder", partition, round.baseline.logs[partition].end)


def allow_small_objects(cluster):
    """Most partitions are quiet, and would upload rarely once they have made a few dozen objects; see next_upload()."""
    cluster.query(
        """UPDATE pgcursus_internal.cleaner_states SET upload_debt = 0
            WHERE (log_id, partition) IN (SELECT log_id, partition FROM pgcursus_internal.cleaner_states FOR UPDATE SKIP LOCKED)
           RETURNING 1"""
    )


def find_backlog(round):
    """Uploads must have resumed in the current log epoch, and have passed the records of the previous round."""
    with round.cluster.connect() as session:
        resumed = """SELECT FROM pgcursus_internal.remote_objects
                      WHERE state = 'stored' AND log_epoch = pgcursus_internal.log_epoch() LIMIT 1"""
        [[state]] = session.execute("SELECT (SELECT state FROM pgcursus_internal.remote_store)")
        if not session.execute(resumed).rowcount:
            return f"no upload in this log epoch; the store's state is {state}"
        tiers = tiers_of(session.execute(TIERS, [TIERED]))
    if all(tiers[partition].start == tiers[partition].local_start for partition in partitions_of(INPUT)):
        return f"no record of {INPUT} is offloaded"
    ends = {partition: max(own.local_start, own.remote_end or 0) for partition, own in tiers.items()}
    return {partition: end for partition, end in ends.items() if end < round.baseline.logs[partition].end}


def tiers_of(rows):
    return {(topic, number): Tiers(*rest) for topic, number, *rest in rows}


# ---- reading what SQL cannot ------------------------------------------------------------------------


def read_range(address, partition, start, end):
    """The committed (offset, value) from a broker. It omits the records that retention removes meanwhile."""
    records, deadline = [], time.monotonic() + TIMEOUT
    while start < end:
        try:
            with srwv_wire.Client(address, TIMEOUT) as client:
                while start < end:
                    found = client.fetch(partition[0], start, partition=partition[1])["records"]
                    records += [(each["offset"], value_of(each["value"])) for each in found if each["offset"] < end]
                    start = found[-1]["offset"] + 1 if found else end
        except (srwv_wire.Rejected, *LOST):
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)
    return records


def replay_history(client, session, address):
    """REPLAY operations for all offloaded records of the session's database, which has a broker at `address`."""
    replays = []
    for partition, tiers in tiers_of(session.execute(TIERS, [TIERED])).items():
        replay = Operation("REPLAY", client=client, partition=partition, isolation=COMMITTED, start=tiers.start)
        replay.end, replay.seen = tiers.local_start, read_range(address, partition, tiers.start, tiers.local_start)
        replays.append(replay)
    after = tiers_of(session.execute(TIERS, [TIERED]))
    for replay in replays:
        replay.log_start = after[replay.partition].start
    return replays


def add_offloaded_records(session, address, logs):
    """Completes the logs of an audit, which has the local records. The session must have left the audit's snapshot."""
    for replay in replay_history("audit", session, address):
        log = logs[replay.partition]
        start = min(replay.log_start, log.end)
        records = dict(replay.seen) | log.records
        kept = {offset: value for offset, value in records.items() if start <= offset < log.end}
        logs[replay.partition] = log._replace(start=start, records=kept)


# ---- workloads --------------------------------------------------------------------------------------


class Replayer(Workload):
    """Reads one partition after another from its log start offset, until it has passed the local start offset."""

    pause, is_steady, topics = 0.6, False, LIGHT

    def __init__(self, round, name, isolation=COMMITTED):
        super().__init__(round, name)
        self.isolation, self.partition, self.position, self.attempts = isolation, None, 0, 0

    def restart(self):
        partitions = partitions_of(*self.topics)
        offloaded = [p for p in partitions if self.round.bounds[p][0] < self.round.local_starts.get(p, 0)]
        self.partition = self.random.choice(offloaded or partitions)
        self.position, self.attempts = self.round.bounds[self.partition][0], 3

    def step(self):
        for _ in range(3):
            if not self.attempts:
                self.restart()
            local_start = self.round.local_starts.get(self.partition, 0)
            replay = self.begin("REPLAY", partition=self.partition, isolation=self.isolation, start=self.position)
            records = self.read(replay)
            self.record_read(replay, records)
            if not records:
                self.attempts = max(self.attempts - 1, 0)
                continue
            self.round.coverage[REQUIRED_COVERAGE[0]] += sum(offset < local_start for offset, _ in records)
            self.position = records[-1][0] + 1
            if self.position > local_start:
                self.attempts = 0
                return


class Crs2Replayer(Crs2, Replayer):
    def read(self, replay):
        return self.fetch(self.partition, self.position, self.isolation)


class SrwvReplayer(Srwv, Replayer):
    topics = TIERED

    def read(self, replay):
        topic, number = self.partition
        records = self.connection.fetch(topic, self.position, partition=number, max_bytes=50000)["records"]
        replay.times = {record["offset"]: record["timestamp"] for record in records}
        if records:
            self.round.timestamps.append((self.partition, *self.random.choice(list(replay.times.items()))))
        return [(record["offset"], record["value"]) for record in records]


class TimeSeeker(Workload):
    """Looks up the timestamp of a record that was replayed, or a slightly earlier one."""

    pause, is_steady = 0.3, False

    def step(self):
        if not self.round.timestamps:
            return
        partition, witness, timestamp = self.random.choice(self.round.timestamps[-20:])
        timestamp -= self.random.choice((0, 0, 1, 300))
        lookup = self.begin("LOOKUP", partition=partition, timestamp=timestamp, witness=witness)
        self.record(lookup, offset=self.find(*partition, timestamp))
        self.round.coverage["timestamps looked up"] += 1


class SrwvTimeSeeker(Srwv, TimeSeeker):
    def find(self, topic, number, timestamp):
        return self.connection.call("list_offsets", topic=topic, partition=number, timestamp=timestamp)["offset"]


class KafkaTimeSeeker(KafkaWire, TimeSeeker):
    OFFSET_NOT_AVAILABLE = 78

    def find(self, topic, number, timestamp):
        topics = [{"name": topic, "partitions": [{"partition_index": number, "timestamp": timestamp}]}]
        response = self.connection.call("list_offsets", 7, replica_id=-1, topics=topics)
        return self.check(response["topics"][0]["partitions"][0], self.OFFSET_NOT_AVAILABLE)["offset"]


class ScratchWriter(Sql):
    role = None

    def is_expected(self, error):
        """No tiered topic can be created while a broker has a wrong prefix."""
        return "the brokers differ in their remote_storage_url" in str(error) or super().is_expected(error)

    def recreate(self, topic):
        self.execute("SELECT pgcursus.drop_topic(topic, true) FROM pgcursus.topics WHERE topic ^@ 'scratch-'")
        self.execute("SELECT pgcursus.create_topic(%s, 1, %s::jsonb, true)", topic, json.dumps(tiering_configs(0)))

    def fill(self, topic):
        """Returns the values."""
        payloads = [self.new_label().encode() + b" scratch" for _ in range(3)]
        self.execute(
            "SELECT pgcursus.publish_now(%s, NULL::text, payload) FROM unnest(%s::bytea[]) payload", topic, payloads
        )
        return [value_of(payload) for payload in payloads]

    def is_offloaded(self, topic):
        query = "SELECT 1 FROM pgcursus.partitions WHERE topic = %s AND local_start_offset = end_offset"
        return bool(self.execute(query, topic))


class ScratchTruncator(Crs2):
    def is_expected(self, error):
        """A truncation with an unknown outcome is not retriable, and the broker may know only an earlier topic."""
        return isinstance(error, crs2.BrokerError) or super().is_expected(error)

    def truncate(self, topic):
        definition = self.connection.call("DESCRIBE", topic=topic).json["definition"]
        guard = dict(topic=topic, expected_revision=definition["revision"], expected_instance=definition["instance_id"])
        first = self.connection.call("TRUNCATE_INSTANCE", **guard).text
        assert self.connection.call("TRUNCATE_INSTANCE", **guard).text == f"{first} replayed=true"


class ScratchReader(Srwv):
    RETRIABLE = *Srwv.RETRIABLE, 3  # the broker knew only the deleted topic

    def read(self, topic):
        return [value_of(payload) for _, payload in self.fetch((topic, 0), 0)]


class Recycler(Interfaces):
    """Fills a tiered topic, reads it once it is offloaded, and then truncates it or deletes and creates it."""

    pause, is_steady = 0.3, False

    def __init__(self, round, name):
        super().__init__(round, name, ScratchWriter, ScratchTruncator, ScratchReader)
        self.topic, self.values = self.new_topic(), None  # None: unknown

    def step(self):
        if self.values is None:
            self.use(ScratchWriter, ScratchWriter.recreate, self.topic)
            self.values = self.use(ScratchWriter, ScratchWriter.fill, self.topic)
            self.last_success = time.monotonic()
        elif self.use(ScratchWriter, ScratchWriter.is_offloaded, self.topic):
            operation = self.begin("RECYCLE", written=self.values)
            self.record(operation, values=self.use(ScratchReader, ScratchReader.read, self.topic))
            self.round.coverage["offloaded topics read"] += 1
            self.values = None
            if self.random.random() < 0.5:
                self.truncate()

    def truncate(self):
        try:
            self.use(ScratchTruncator, ScratchTruncator.truncate, self.topic)
        except Unavailable:
            self.topic = self.new_topic()  # the request may still take effect
            raise
        self.round.coverage["offloaded topics truncated"] += 1
        self.values = self.use(ScratchWriter, ScratchWriter.fill, self.topic)

    def new_topic(self):
        self.serial += 1
        return f"scratch-{self.round.number}-{self.serial}"


class TierObserver(Sql):
    """Watches the offsets and objects of the tiered partitions, and lets retired objects expire."""

    pause, is_steady, role = 0.5, False, None

    def step(self):
        self.perform(self.begin("TIERS"), lambda: dict(tiers=tiers_of(self.execute(TIERS, TIERED))))
        self.cluster.store.expire(self.connection)


def note_coverage(coverage, history):
    objects = {
        (partition, end, end <= tiers.local_start)
        for observation in history.of("TIERS")
        for partition, tiers in observation.tiers.items()
        for _, end, _, _ in tiers.objects
    }
    coverage["objects seen offloaded"] += sum(is_offloaded for _, _, is_offloaded in objects)


def producers(round):
    return [Recycler(round, "recycler")]


def consumers(round):
    return [
        Crs2Replayer(round, "crs2-replayer"),
        Crs2Replayer(round, "crs2-uncommitted-replayer", UNCOMMITTED),
        SrwvReplayer(round, "srwv-replayer"),
        SrwvTimeSeeker(round, "srwv-time-seeker"),
        KafkaTimeSeeker(round, "kafka-time-seeker"),
        TierObserver(round, "tier-observer"),
    ]
