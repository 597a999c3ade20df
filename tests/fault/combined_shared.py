"""The workloads of combined.py that use one object through several interfaces: a key, a group, a queue and event streams."""

import contextlib
import time
import uuid

from combined_cluster import OFFSET_RETENTION

import crs2client as crs2
import kafka_wire
import psycopg
import srwv_wire
import srwv_worker
from combined_rules import LEDGER, PLAIN_QUEUE, QUEUE
from combined_workloads import SOCKET_TIMEOUT, Crs2, Producer, Sql, Srwv, Unavailable, Workload, value_of
from crs2_producer import Txn
from world import LOST

EVENT_TOPIC, AGGREGATES = "accounts", ("a", "b", "c", "d")
LATE_ACKNOWLEDGEMENTS = "late SRWV acknowledgements rejected"


class KafkaWire(Workload):
    # Timeouts, and a leader, replica, log directory or coordinator that is not available.
    RETRIABLE = {5, 6, 7, 14, 15, 16, 19, 20, 56}

    def connect(self):
        return kafka_wire.Client(self.any_broker(), timeout=SOCKET_TIMEOUT)

    def check(self, row, *expected):
        """Returns a part of a response that has no error."""
        if row["error_code"] in (*self.RETRIABLE, *expected):
            raise Unavailable(f"error {row['error_code']}")
        assert row["error_code"] == 0, row
        return row

    def send(self, write, payload):
        batch = {"records": [[write.record_key, payload.decode()]]}
        return self.check(self.connection.produce_batch(write.partition[0], batch))["base_offset"]


class Interfaces(Workload):
    """Uses other workloads, one at a time and in its own thread."""

    def __init__(self, round, name, *kinds):
        super().__init__(round, name)
        self.interfaces = {kind: kind(round, f"{name}-{kind.__name__}") for kind in kinds}

    def connect(self):
        return None

    def use(self, kind, action, *arguments):
        """Calls a method of a connected interface. A fault raises Unavailable."""
        interface = self.interfaces[kind]
        try:
            interface.connection = interface.connection or interface.connect()
            result = action(interface, *arguments)
        except Exception as error:
            interface.disconnect()
            if interface.is_expected(error):
                raise Unavailable(error) from error
            raise
        self.last_success = max(self.last_success, interface.last_success)
        return result

    def finish(self):
        for interface in self.interfaces.values():
            interface.disconnect()


# ---- one key ----------------------------------------------------------------------------------------


class LedgerWriter(Producer):
    path = "protocol"

    def step(self):
        write, payload = self.new_write((LEDGER, 0), b"entry", key="account")
        write.path = self.path
        self.perform(write, lambda: self.write(write, payload))

    def write(self, write, payload):
        return dict(offset=self.send(write, payload))


class Publish(Sql, LedgerWriter):
    path = "outbox"

    def send(self, write, payload):
        call = "SELECT pgcursus.publish(%s, %s::text, %s::bytea, idempotency_key => %s)"
        self.execute(call, LEDGER, write.record_key, payload, write.value)


class PublishNow(Sql, LedgerWriter):
    """Its transaction stays open until the relay has come by, and is sometimes rolled back."""

    path, CALL = "sql", "SELECT pgcursus.publish_now(%s, %s::text, %s::bytea)"

    def write(self, write, payload):
        self.execute("BEGIN")
        [[offset]] = self.execute(self.CALL, LEDGER, write.record_key, payload)
        time.sleep(self.random.uniform(0, 0.03))
        if self.random.random() < 0.2:
            self.execute("ROLLBACK")
            return dict(outcome="failed")
        self.execute("COMMIT")
        return dict(offset=offset)


class PublishBatchNow(PublishNow):
    CALL = "SELECT record_offset FROM pgcursus.publish_batch_now(%s, ARRAY[%s::text], ARRAY[%s::bytea])"


class KafkaWriter(KafkaWire, LedgerWriter):
    pass


class Crs2Writer(Crs2, LedgerWriter):
    pass


class SrwvWriter(Srwv, LedgerWriter):
    pass


class Crs2Transaction(Crs2, LedgerWriter):
    # The transaction has timed out, its ID has expired, or the previous one is still being committed.
    ENDED = "transaction_", "producer_", "init_producer_"

    def is_expected(self, error):
        return isinstance(error, crs2.BrokerError) and error.code.startswith(self.ENDED) or super().is_expected(error)

    def write(self, write, payload):
        transaction, commits = Txn(self.connection, self.name).begin(), self.random.random() < 0.8
        transaction.publish(LEDGER, payload, key=write.record_key, partition=0)
        transaction.end("commit" if commits else "abort")
        return dict(outcome="OK" if commits else "failed")


class SrwvTransaction(Srwv, LedgerWriter):
    RETRIABLE = *Srwv.RETRIABLE, 30, 31, 32, 33, 35  # the transaction has timed out, or its ID has expired

    def write(self, write, payload):
        begun = self.connection.call("init_producer_id", transactional_id=self.name, producer_id=-1, producer_epoch=-1)
        producer = {name: begun[name] for name in ("producer_id", "producer_epoch")}
        self.send(write, payload)
        commits = self.random.random() < 0.8
        self.connection.call("end_txn", transactional_id=self.name, commit=commits, **producer)
        return dict(outcome="OK" if commits else "failed")


class SrwvCrossTopicTransaction(Srwv, LedgerWriter):
    RETRIABLE = *Srwv.RETRIABLE, 100, 101, 102, 103, 104  # the transaction has timed out, or could not commit

    def write(self, write, payload):
        name = self.connection.call("cross_topic_txn_begin", timeout_seconds=5)["transaction_id"]
        record = dict(topic=LEDGER, partition=0, key=write.record_key.encode(), value=payload)
        self.connection.call("cross_topic_txn_add_write", transaction_id=name, **record)
        commits = self.random.random() < 0.8
        self.connection.call("cross_topic_txn_commit" if commits else "cross_topic_txn_abort", transaction_id=name)
        return dict(outcome="OK" if commits else "failed")


class KeyWriter(Interfaces):
    """Writes one key through every interface, often immediately after publish()."""

    SQL = PublishNow, PublishBatchNow
    PROTOCOLS = KafkaWriter, Crs2Writer, SrwvWriter, Crs2Transaction, SrwvTransaction, SrwvCrossTopicTransaction

    def __init__(self, round, name):
        super().__init__(round, name, Publish, *self.SQL, *self.PROTOCOLS)

    def step(self):
        for kind in Publish, *self.random.sample(self.SQL, 1), self.random.choice(self.PROTOCOLS):
            self.use(kind, LedgerWriter.step)


# ---- one group --------------------------------------------------------------------------------------


class GroupClient(Workload):
    """process() reads from the group's position in LEDGER, and commits. `lifetime` is (group, first offset, number)."""

    def commit(self, lifetime, records, request):
        seen = [(offset, value_of(payload)) for offset, payload in records]
        self.perform(self.begin("PROCESS", lifetime=lifetime, seen=seen, path=self.path), request)

    def report_lost_position(self, lifetime):
        self.record(self.begin("LOST", lifetime=lifetime))
        raise PositionLost


class PositionLost(Exception):
    pass


@contextlib.contextmanager
def leaving(leave):
    """Calls `leave` at the end, unless the connection has failed: the response that timed out may still arrive."""
    with contextlib.ExitStack() as stack:
        stack.callback(leave)
        try:
            yield
        except LOST:
            stack.pop_all()
            raise


class SqlWorker(Sql, GroupClient):
    path = "sql"

    def is_expected(self, error):
        return isinstance(error, psycopg.errors.ObjectInUse) or super().is_expected(error)

    def create_topic(self, lifetime):
        self.execute("SELECT pgcursus.create_topic(%s, if_not_exists => true)", f"{lifetime[0]}-spare")

    def drop_topic(self, lifetime):
        with contextlib.suppress(psycopg.errors.UndefinedObject):
            self.execute("SELECT pgcursus.drop_topic(%s)", f"{lifetime[0]}-spare")

    def seek(self, lifetime):
        self.execute("SELECT pgcursus.commit_offset(%s, %s, 0, %s::bigint)", lifetime[0], LEDGER, lifetime[1])

    def process(self, lifetime):
        self.execute("BEGIN")
        try:
            records = self.execute('SELECT "offset", payload FROM pgcursus.consume(%s, %s, 5)', lifetime[0], LEDGER)
        except psycopg.errors.ObjectNotInPrerequisiteState:
            self.report_lost_position(lifetime)
        if not records:  # also while another transaction changes the group
            raise Unavailable("no records")
        self.commit(lifetime, records, lambda: self.execute("COMMIT"))


class KafkaClient(KafkaWire, GroupClient):
    """A consumer with manual assignment, and the administrator's tool."""

    path, HAS_MEMBERS, NOT_EMPTY, NOT_FOUND = "protocol", 25, 68, 69

    def delete_group(self, lifetime):
        [result] = self.connection.call("delete_groups", 1, groups_names=[lifetime[0]])["results"]
        if result["error_code"] != self.NOT_FOUND:
            self.check(result, self.NOT_EMPTY)

    def seek(self, lifetime, offset=None):
        row = {"partition_index": 0, "committed_offset": lifetime[1] if offset is None else offset}
        fields = dict(group_id=lifetime[0], generation_id_or_member_epoch=-1, member_id="")
        response = self.connection.call("offset_commit", 7, topics=[{"name": LEDGER, "partitions": [row]}], **fields)
        self.check(response["topics"][0]["partitions"][0], self.HAS_MEMBERS)

    def process(self, lifetime):
        topics = [{"name": LEDGER, "partition_indexes": [0]}]
        response = self.check(self.connection.call("offset_fetch", 5, group_id=lifetime[0], topics=topics))
        offset = self.check(response["topics"][0]["partitions"][0])["committed_offset"]
        if offset < 0:
            self.report_lost_position(lifetime)
        query = 'SELECT "offset", payload FROM pgcursus.read(%s, 0, %s::bigint, 5)'
        try:
            records = self.cluster.query(query, [LEDGER, offset])
        except psycopg.OperationalError as error:
            raise Unavailable(error) from error
        if records:
            self.commit(lifetime, records, lambda: self.seek(lifetime, records[-1][0] + 1))


class Crs2Member(Crs2, GroupClient):
    path = "protocol"
    # A member that a fault has left behind is still in the group, or this one has timed out.
    CONTENDED = "no_member_id", "member_not_found", "GEN_MISMATCH", "NOT_OWNER"

    def is_expected(self, error):
        return isinstance(error, crs2.BrokerError) and error.code in self.CONTENDED or super().is_expected(error)

    def register(self, lifetime):
        self.connection.call("REGISTER_GROUP", group=lifetime[0], topics=f"{LEDGER},{lifetime[0]}-spare")

    def process(self, lifetime):
        group = dict(topic=LEDGER, group=lifetime[0])
        name = str(uuid.uuid5(uuid.NAMESPACE_OID, self.name))  # resumes the member that a fault has left behind
        joined = self.connection.call("JOIN_GROUP", member=name, **group).ok_fields
        member = dict(group, member=joined["member"], generation=joined["generation"])
        with leaving(lambda: self.connection.call("LEAVE_GROUP", **member)):
            offset = int(self.connection.call("FETCH_OFFSET", partition=0, **group).ok_fields["offset"])
            if records := self.fetch((LEDGER, 0), offset)[:5]:
                commit = dict(member, partition=0, offset=records[-1][0] + 1)
                self.commit(lifetime, records, lambda: self.connection.call("COMMIT_OFFSET", **commit) and None)


class SrwvMember(Srwv, GroupClient):
    path, RETRIABLE = "protocol", (*Srwv.RETRIABLE, 11, 15, 16, 17)  # as Crs2Member.CONTENDED

    def process(self, lifetime):
        timeouts = dict(session_timeout_ms=6000, rebalance_timeout_ms=6000)
        protocols = [{"name": "range", "metadata": bytes(8)}]
        joined = self.call("join_group", group_id=lifetime[0], client_id=self.name, protocols=protocols, **timeouts)
        member = dict(group_id=lifetime[0], member_id=joined["member_id"])
        generation = dict(member, generation_id=joined["generation_id"])
        with leaving(lambda: self.call("leave_group", **member)):
            self.call("sync_group", assignments=[], **generation)
            offset = self.call("fetch_offset", group_id=lifetime[0], topic=LEDGER, partition=0)["offset"]
            if offset < 0:
                self.report_lost_position(lifetime)
            if records := self.fetch((LEDGER, 0), offset)[:5]:
                commit = dict(generation, topic=LEDGER, partition=0, offset=records[-1][0] + 1)
                self.commit(lifetime, records, lambda: self.call("commit_offset", **commit) and None)

    def call(self, name, **fields):
        response = self.connection.call(name, **fields)
        if response.get("error_code"):
            raise srwv_wire.Rejected(response["error_code"])
        return response


class GroupUser(Interfaces):
    """Takes one group after another through a script. A step is repeated until it succeeds."""

    is_steady = False
    IDLE = None, None
    CONSUME = SqlWorker, SqlWorker.process
    # An application moves from Kafka to SQL, is quiet for longer than offset_retention_ms, and tries other clients.
    MIGRATION = [
        (KafkaClient, KafkaClient.seek),
        CONSUME,
        IDLE,
        CONSUME,
        (Crs2Member, Crs2Member.process),
        (SrwvMember, SrwvMember.process),
        CONSUME,
        (KafkaClient, KafkaClient.process),
        CONSUME,
    ]
    # A group loses one of its two topics.
    DELETION = [
        (SqlWorker, SqlWorker.create_topic),
        (Crs2Member, Crs2Member.register),
        (SqlWorker, SqlWorker.seek),
        CONSUME,
        (SqlWorker, SqlWorker.drop_topic),
        CONSUME,
        (KafkaClient, KafkaClient.process),
        IDLE,
        CONSUME,
    ]

    def __init__(self, round, name, script):
        super().__init__(round, name, SqlWorker, KafkaClient, Crs2Member, SrwvMember)
        self.script, self.remaining, self.lifetime = script, [], None

    def step(self):
        if not self.remaining:
            self.serial += 1
            # A name is not reused at once, because a request with an unknown outcome may still arrive.
            self.lifetime = f"{self.name}-{self.serial % 4}", self.round.baseline.logs[LEDGER, 0].end, self.serial
            self.remaining = [(KafkaClient, KafkaClient.delete_group), *self.script]
        try:
            if self.remaining[0] != self.IDLE:
                self.use(*self.remaining[0], self.lifetime)
            elif self.stopping.wait(OFFSET_RETENTION + 1):
                return
        except PositionLost:
            self.remaining = []
            return
        del self.remaining[0]
        self.round.coverage[f"{self.name} completed"] += not self.remaining


# ---- one queue --------------------------------------------------------------------------------------


class ShareMember(KafkaWire):
    """A member of a Kafka share group, on a topic with two partitions."""

    # UNKNOWN_MEMBER_ID, FENCED_MEMBER_EPOCH, SHARE_SESSION_NOT_FOUND and INVALID_SHARE_SESSION_EPOCH
    RETRIABLE = KafkaWire.RETRIABLE | {25, 110, 122, 123}
    INVALID_RECORD_STATE = 121

    def connect(self):
        self.member_id, self.epoch = uuid.uuid4().hex, 0
        return super().connect()

    def call(self, api, partitions, **fields):
        topics = [{"topic_id": self.topic_id, "partitions": partitions}]
        response = self.connection.call(api, 1, share_session_epoch=self.epoch, topics=topics, **self.member, **fields)
        self.epoch += 1
        return [row for topic in self.check(response)["responses"] for row in topic["partitions"]]

    def fetch(self, group, topic):
        """Returns the partitions of the response."""
        if self.epoch == 0:
            self.member = dict(group_id=group, member_id=self.member_id)
            joining = dict(self.member, member_epoch=0, subscribed_topic_names=[topic])
            joined = self.check(self.connection.call("share_group_heartbeat", 1, **joining))
            self.topic_id = joined["assignment"]["topic_partitions"][0]["topic_id"]
        partitions = [{"partition_index": number} for number in range(2)]
        return [self.check(row) for row in self.call("share_fetch", partitions, max_wait_ms=0, max_records=3)]

    def acknowledge(self, number, ranges, acknowledge_type):
        """Returns false if a lease has ended."""
        batches = [dict(first_offset=a, last_offset=b, acknowledge_types=[acknowledge_type]) for a, b in ranges]
        [row] = self.call("share_acknowledge", [{"partition_index": number, "acknowledgement_batches": batches}])
        return row["error_code"] != self.INVALID_RECORD_STATE and bool(self.check(row))


class ShareConsumer(ShareMember):
    """Serves the queue of the take() workers. It sometimes drops its connection."""

    pause, is_steady = 0.1, False
    ACCEPT = 1

    def step(self):
        began = time.monotonic()
        for row in self.fetch(PLAIN_QUEUE, QUEUE):
            for acquired in row["acquired_records"]:
                self.accept(began, row["partition_index"], acquired)

    def accept(self, began, number, acquired):
        first, last = acquired["first_offset"], acquired["last_offset"]
        jobs = {(number, offset): acquired["delivery_count"] for offset in range(first, last + 1)}
        self.record(self.begin("TAKE", jobs=jobs, is_volatile=True, began=began))
        if self.random.random() < 0.05:
            raise Unavailable("the consumer has dropped its connection")

        def request():
            if not self.acknowledge(number, [(first, last)], self.ACCEPT):
                return dict(outcome="failed")
            self.round.coverage["jobs accepted by share consumers"] += len(jobs)

        self.perform(self.begin("ACK", jobs=jobs, change=self.new_label()), request)


class SrwvShareConsumer(Srwv):
    """Serves the same queue. It sometimes abandons or releases its jobs, or works for longer than its lease."""

    pause, is_steady = 0.1, False
    RETRIABLE = *Srwv.RETRIABLE, 10, 15  # the member has expired
    LEASE_ENDED, LATE_SECONDS = 16, 3

    def connect(self):
        self.worker = None
        return super().connect()

    def step(self):
        self.worker = self.worker or srwv_worker.Worker(self.connection, PLAIN_QUEUE, QUEUE)
        take = self.begin("TAKE", is_volatile=True)
        jobs = {job[:2]: job[2] for job in self.worker.fetch(max_bytes=2000)}
        if not jobs:
            return
        self.record(take, jobs=jobs)
        luck = self.random.random()
        if luck < 0.03:
            raise Unavailable("the consumer has dropped its connection")
        if luck < 0.06 or not self.round.coverage[LATE_ACKNOWLEDGEMENTS]:
            time.sleep(self.LATE_SECONDS)
        for job, delivery in jobs.items():
            kind = "RELEASE" if self.random.random() < 0.1 else "ACK"
            operation = self.begin(kind, jobs={job: delivery}, change=self.new_label())
            self.perform(operation, lambda: self.settle(kind, *job))

    def settle(self, kind, number, offset):
        outcome = srwv_worker.ACCEPT if kind == "ACK" else srwv_worker.RELEASE
        error = self.worker.acknowledge((number, offset, offset, [outcome]))[number]
        if error == self.LEASE_ENDED:
            self.round.coverage[LATE_ACKNOWLEDGEMENTS] += 1
            return dict(outcome="failed")
        if error:
            raise srwv_wire.Rejected(error)
        self.round.coverage["jobs settled by SRWV consumers"] += 1


# ---- event streams ----------------------------------------------------------------------------------


class Crs2Events(Crs2):
    # A delayed request has arrived, a transaction has timed out, or a recovery or retention has removed events.
    OVERTAKEN = "version_conflict", "stream_version_conflict", "producer_fenced", "transaction_stream_failed"
    OVERTAKEN += "transaction_aborted", "transaction_not_found", "stream_replay_identity_changed"

    def is_expected(self, error):
        """An append with an unknown outcome is not retriable: the writer has to read the stream's version."""
        if isinstance(error, crs2.BrokerError) and (error.code in self.OVERTAKEN or "outcome unknown" in str(error)):
            return True
        return super().is_expected(error)

    def append(self, versions):
        """The requests are pipelined, so that their events share a row."""
        if self.random.random() < 0.3:
            return self.append_batch()
        events = [self.begin("EVENT", stream=key, version=version + 1) for key, version in versions.items()]
        frames = [dict(topic=EVENT_TOPIC, key=event.stream, version=event.version, message="m") for event in events]
        frames[0]["append_id"] = self.random.randrange(2, 1 << 63)
        for event, request in [(e, self.connection.send("APPEND_STREAM", f)) for e, f in zip(events, frames)]:
            self.record(event, offset=int(self.connection.response(request).ok_fields["offset"]))
        self.connection.call("APPEND_STREAM", **frames[0])  # a repetition must store nothing
        return events

    def append_batch(self):
        """The stream is its own, because a fault leaves it reserved until the next INIT_PRODUCER_ID."""
        call, stream = self.connection.call, dict(topic=EVENT_TOPIC, key="batches")
        session = call("INIT_PRODUCER_ID", transactional_id="event-batches").ok_fields
        version = int(call("STREAM_VERSION", **stream).ok_fields["version"]) + 1
        events = [self.begin("EVENT", stream=stream["key"], version=version + n) for n in range(3)]
        call("BEGIN_TXN", **session)
        for number, event in enumerate(events, 1):
            call("TXN_APPEND_STREAM", **session, **stream, expected_version=event.version, seqNum=number, message="m")
        call("END_TXN", **session, result="commit")
        records = self.read_pages(stream["key"], version) or []
        return [self.record(event, offset=record.offset) for event, record in zip(events, records)]

    def read_pages(self, key, version):
        """Returns None if retention has removed an event."""
        fields, records = dict(topic=EVENT_TOPIC, key=key, from_version=version, max_events=2), []
        while True:
            request = self.connection.send("READ_STREAM", fields)
            try:
                envelope = self.connection.response(request).json
            except crs2.BrokerError as error:
                if error.code == "stream_index_failed":
                    return None
                raise
            assert envelope["status"] == "OK", envelope
            records += self.connection.response(request).batch.records
            if not envelope["has_more"]:
                return records
            fields |= dict(through_version=envelope["stream_version"], replay_identity=envelope["replay_identity"])
            fields["from_version"] = envelope["next_version"]

    def read(self, key, version):
        records = self.read_pages(key, version)
        return records and [record.aggregate_version for record in records]


class SqlEvents(Sql):
    def versions(self):
        query = "SELECT convert_from(aggregate, 'UTF8'), version FROM pgcursus.streams WHERE topic = %s"
        stored = dict(self.execute(query, EVENT_TOPIC))
        return {key: stored.get(key, 0) for key in AGGREGATES}

    def append(self, versions):
        key = self.random.choice(AGGREGATES)
        if self.random.random() < 0.3:
            return self.append_batch(key, versions[key] + 1)
        event = self.begin("EVENT", stream=key, version=versions[key] + 1)
        call = "SELECT pgcursus.append_stream(%s, %s::text, %s::bigint, 'Paid', 'm'::text)"
        return [self.record(event, offset=self.execute(call, EVENT_TOPIC, key, event.version)[0][0])]

    def append_batch(self, key, version):
        events = [self.begin("EVENT", stream=key, version=version + n) for n in range(3)]
        call = "SELECT pgcursus.append_stream_batch(%s, %s::text, %s::bigint, '{Paid,Paid,Paid}', '{m,m,m}'::text[])"
        self.execute(call, EVENT_TOPIC, key, version)
        offsets = 'SELECT "offset" FROM pgcursus.read_stream(%s, %s::text, %s::bigint)'
        rows = self.execute(offsets, EVENT_TOPIC, key, version)
        return [self.record(event, offset=offset) for event, (offset,) in zip(events, rows)]

    def read(self, key, version):
        with contextlib.suppress(psycopg.errors.ObjectNotInPrerequisiteState):
            call = "SELECT version FROM pgcursus.read_stream(%s, %s, %s::bigint)"
            return [row[0] for row in self.execute(call, EVENT_TOPIC, key.encode(), version)]

    def log_start(self):
        return self.execute("SELECT earliest_offset FROM pgcursus.partitions WHERE topic = %s", EVENT_TOPIC)[0][0]


class SrwvTrimmer(Srwv):
    def trim(self, offset):
        self.connection.call("delete_records", topic=EVENT_TOPIC, partition=0, before_offset=offset)


class EventStore(Interfaces):
    """Appends events, sometimes deletes the records before one of the recent ones, and reads from recent ones."""

    pause = 0.1

    def __init__(self, round, name):
        super().__init__(round, name, Crs2Events, SqlEvents, SrwvTrimmer)
        self.recent = []

    def step(self):
        versions = self.use(SqlEvents, SqlEvents.versions)
        kind = self.random.choice((Crs2Events, Crs2Events, SqlEvents))
        self.recent = [*self.recent, *self.use(kind, kind.append, versions)][-8:]
        if self.recent and self.random.random() < 0.5:
            self.use(SrwvTrimmer, SrwvTrimmer.trim, self.random.choice(self.recent).offset)
        for event in self.random.sample(self.recent, min(3, len(self.recent))):
            kind = self.random.choice((Crs2Events, SqlEvents))
            read = self.begin("STREAM", stream=event.stream, version=event.version)
            read.versions = self.use(kind, kind.read, event.stream, event.version)
            # The session is older than the read, so no crash or failover has taken a removal back.
            self.record(read, log_start=self.use(SqlEvents, SqlEvents.log_start))


def create_event_topic(cluster):
    """Returns the error, if a slow machine has made the request time out."""
    try:
        with crs2.Client(cluster.addresses[0]) as client:
            client.call("CREATE", topic=EVENT_TOPIC, partitions=1, event_sourcing="true")
    except crs2.BrokerError as error:
        return error
    cluster.query("SELECT pgcursus.alter_topic(%s, settings => %s::jsonb)", [EVENT_TOPIC, '{"retention.ms": 2000}'])


REQUIRED_COVERAGE = ["migrating-group completed", "shrinking-group completed", "jobs accepted by share consumers"]
REQUIRED_COVERAGE += ["jobs settled by SRWV consumers", LATE_ACKNOWLEDGEMENTS]


def producers(round):
    return [KeyWriter(round, "key"), EventStore(round, "event-store")]


def consumers(round):
    return [
        GroupUser(round, "migrating-group", GroupUser.MIGRATION),
        GroupUser(round, "shrinking-group", GroupUser.DELETION),
        ShareConsumer(round, "share-consumer"),
        SrwvShareConsumer(round, "srwv-share-consumer"),
    ]
