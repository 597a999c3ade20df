"""The workloads of combined.py for streams groups (KIP-1071): members that speak the wire protocol, and with
--streams-application two instances of a real Kafka Streams application."""

import time

from combined_cluster import TIMEOUT

import kafka_wire
import streams_application as application
import streams_member
from combined_rules import INPUT
from combined_workloads import SOCKET_TIMEOUT, Sql, Unavailable, Workload

GROUP = "streams-members"
CONFIGS = dict(session_timeout_ms=6000, heartbeat_interval_ms=500, num_standby_replicas=1, initial_rebalance_delay_ms=0)
RETRIABLE = {14, 15, 16}  # the coordinator is loading, is unavailable, or has moved
FENCED = {25, 69, 110}  # UNKNOWN_MEMBER_ID, GROUP_ID_NOT_FOUND, FENCED_MEMBER_EPOCH
# As application.TOTALS, without the words of earlier rounds. Their records are deleted, but the counts continue.
TOTALS = f"""SELECT word, occurrences, counts, greatest_count - coalesce(earlier_count, 0)
               FROM ({application.TOTALS}) AS totals (word, occurrences, counts, greatest_count)
               LEFT JOIN earlier_counts USING (word)"""


def configure(client, group):
    if error_code := streams_member.configure(client, group, **CONFIGS):
        raise Unavailable(f"error {error_code} from IncrementalAlterConfigs")


class StreamsMember(Workload):
    """Changes brokers, is slow to give up revoked tasks, and sometimes leaves and joins as a new member."""

    pause = 0.15

    def __init__(self, round, name):
        super().__init__(round, name)
        self.is_configured = False
        self.replace_member()

    def replace_member(self):
        self.member = streams_member.Member(None, GROUP, streams_member.counting_topology(INPUT, GROUP))
        self.owned = {}  # active task -> when it was assigned

    def connect(self):
        return kafka_wire.Client(self.any_broker(), timeout=SOCKET_TIMEOUT)

    def step(self):
        if not self.is_configured:
            configure(self.connection, GROUP)
            self.is_configured = True
        if self.owned and self.random.random() < 0.03:
            return self.leave()
        if self.random.random() < 0.4:
            self.owned = {task: since for task, since in self.owned.items() if task in self.member.active}
        self.heartbeat()
        if self.random.random() < 0.1:
            self.disconnect()

    def heartbeat(self):
        self.member.client = self.connection
        operation = self.begin("OWN", member=self.member.id, tasks=dict(self.owned))
        response = self.member.send(keeps=set(self.owned))
        if response["error_code"] in RETRIABLE:
            raise Unavailable(response)
        if response["error_code"] in FENCED:
            self.member.reset()
            self.owned = {}
            return
        assert response["error_code"] == 0, response
        if self.owned:
            self.record(operation)
        self.owned = {**dict.fromkeys(self.member.active, time.monotonic()), **self.owned}

    def leave(self):
        """If the request is lost, the member's session times out."""
        member = self.member
        self.replace_member()
        member.client = self.connection
        member.send(member_epoch=-1)

    def finish(self):
        if self.connection and self.member.epoch:
            self.leave()


class WordPublisher(Sql):
    pause, role = 0.3, None

    def step(self):
        self.perform(self.begin("WORDS"), lambda: self.execute(application.PUBLISH) and None)


class StreamsApplication(Sql):
    """Runs the application for one round. It starts without local state, which a restore would have made invalid."""

    pause, role = 1, None

    def __init__(self, round, name):
        super().__init__(round, name)
        self.instances, self.counted = [], None

    def step(self):
        if not self.instances:
            client = kafka_wire.Client(self.any_broker(), timeout=SOCKET_TIMEOUT)
            configure(client, application.NAME)
            client.close()
            folders = [self.round.run.folder / f"{self.name}-{self.round.number}.{number}" for number in range(2)]
            self.instances = [application.Instance(self.cluster.bootstrap_servers, folder) for folder in folders]
        for instance in self.instances:
            instance.check()
        operation = self.begin("PROGRESS")
        counted = sum(counts for _, _, counts, _ in self.execute(TOTALS))
        if self.counted is not None and counted > self.counted:
            self.record(operation)
        self.counted = counted

    def finish(self):
        deadline = time.monotonic() + TIMEOUT / 2
        while time.monotonic() < deadline and any(counts < words for _, words, counts, _ in self.totals()):
            time.sleep(0.5)
        for instance in self.instances:
            instance.stop()
        self.record(self.begin("COUNTS", totals=self.totals()))

    def totals(self):
        return self.cluster.query(TOTALS)


def create_application_topics(cluster):
    for topic in application.WORDS, application.COUNTS:
        cluster.query("SELECT pgcursus.create_topic(%s, %s::int)", [topic, application.PARTITIONS])
    with cluster.connect() as session:
        session.execute("CREATE TABLE earlier_counts (word text PRIMARY KEY, earlier_count bigint)")


def carry_counts_forward(cluster):
    """Saves the counts after a round. Returns (topic, partition, end offset) for the records that can then be deleted."""
    cluster.query(
        f"""INSERT INTO earlier_counts SELECT word, greatest_count
              FROM ({application.TOTALS}) AS totals (word, occurrences, counts, greatest_count)
                ON CONFLICT (word) DO UPDATE SET earlier_count = excluded.earlier_count RETURNING 1"""
    )
    return cluster.query(
        "SELECT topic, partition, end_offset FROM pgcursus.partitions WHERE topic IN (%s, %s)",
        [application.WORDS, application.COUNTS],
    )


def producers(round):
    return [WordPublisher(round, "word-publisher")] if round.run.options.streams_application else []


def consumers(round):
    members = [StreamsMember(round, f"streams-member-{number}") for number in range(1, 4)]
    return members + ([StreamsApplication(round, "word-count")] if round.run.options.streams_application else [])
