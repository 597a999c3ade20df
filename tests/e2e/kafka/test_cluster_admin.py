"""Replicas, reassignments and the lists that tools add up over brokers. tests/third_party runs real tools."""

import contextlib

import pytest

import harness
import kafka_wire
from fleet import Fleet
from harness import sql, wait_until

UNKNOWN_PARTITION, NOT_ENOUGH_REPLICAS, INVALID_REPLICATION_FACTOR, INVALID_ASSIGNMENT, INVALID_REQUEST = (
    3,
    19,
    38,
    39,
    42,
)
PREFERRED_LEADER_NOT_AVAILABLE, ELECTION_NOT_NEEDED, NO_REASSIGNMENT = 80, 84, 85


class Admin(kafka_wire.Client):
    def __init__(self, broker):
        super().__init__(broker.listen)
        self.broker = broker

    def brokers(self):
        return [broker["node_id"] for broker in self.call("metadata", 12, topics=[])["brokers"]]

    def create(self, name, partitions=-1, factor=-1, assignments=(), configs=()):
        topic = dict(
            name=name,
            num_partitions=partitions,
            replication_factor=factor,
            assignments=[{"partition_index": index, "broker_ids": ids} for index, ids in enumerate(assignments)],
            configs=[{"name": key, "value": value} for key, value in configs],
        )
        return self.call("create_topics", 7, topics=[topic])["topics"][0]["error_code"]

    def partitions(self, name):
        """The partitions in Metadata for all topics, once a lookup by name and DescribeTopicPartitions agree."""
        keys = ("leader_id", "replica_nodes", "isr_nodes", "offline_replicas")

        def read(api, version, topics):
            (topic,) = [topic for topic in self.call(api, version, topics=topics)["topics"] if topic["name"] == name]
            return [{key: partition[key] for key in keys} for partition in topic["partitions"]]

        def agreed():
            listed, named = read("metadata", 12, None), [{"name": name}]
            return listed == read("metadata", 12, named) == read("describe_topic_partitions", 0, named) and listed

        return wait_until(agreed, what="the same replicas in all responses")

    def replicas(self, name):
        return [partition["replica_nodes"] for partition in self.partitions(name)]

    def reassign(self, name, assignments, **fields):
        partitions = [{"partition_index": index, "replicas": ids} for index, ids in assignments.items()]
        response = self.call(
            "alter_partition_reassignments", 1, topics=[{"name": name, "partitions": partitions}], **fields
        )
        return [partition["error_code"] for partition in response["responses"][0]["partitions"]]

    def elect(self, name, partitions):
        response = self.call("elect_leaders", 2, topic_partitions=[{"topic": name, "partitions": partitions}])
        return [partition["error_code"] for partition in response["replica_election_results"][0]["partition_result"]]

    def produce(self, name, count=1, partition=0):
        return self.produce_batch(name, {"records": [["key", "value"]] * count}, partition=partition)["error_code"]

    def end_offset(self, name, partition=0):
        topics = [{"name": name, "partitions": [{"partition_index": partition, "timestamp": -1}]}]
        return self.call("list_offsets", 1, replica_id=-1, topics=topics)["topics"][0]["partitions"][0]["offset"]

    def commit(self, group, name, offset):
        topics = [{"name": name, "partitions": [{"committed_offset": offset}]}]
        response = self.call("offset_commit", 7, group_id=group, topics=topics)
        assert response["topics"][0]["partitions"][0]["error_code"] == 0


@contextlib.contextmanager
def three_brokers(start, dsn):
    """Yields a client of each broker. Their IDs are 1, 2 and 3."""
    with contextlib.ExitStack() as stack:
        admins = [stack.enter_context(contextlib.closing(Admin(start(dsn)))) for _ in range(3)]
        wait_until(lambda: all(admin.brokers() == [1, 2, 3] for admin in admins), what="three brokers")
        yield admins


@pytest.fixture(scope="module")
def admins(cluster, scratch):
    fleet = Fleet(scratch)
    with three_brokers(fleet.start, cluster.create_database()) as admins:
        yield admins
    fleet.stop()


@pytest.fixture
def admin(admins):
    return admins[0]


@pytest.mark.slow
def test_the_replication_factor_reads_back_while_brokers_are_down(database, start_broker):
    with three_brokers(start_broker, database) as (admin, killed, stopped):
        for factor in (1, 2, 3, 5):
            assert admin.create(f"t{factor}", 4, factor) == 0
        assert admin.create("assigned", assignments=[[2, 1], [2, 3]]) == 0
        for stop, live in ((None, [1, 2, 3]), (killed.broker.kill, [1, 3]), (stopped.broker.stop, [1])):
            if stop:
                stop()
            wait_until(lambda: admin.brokers() == live, what="the new list of brokers")
            for factor in (1, 2, 3, 5):
                for partition in admin.partitions(f"t{factor}"):
                    assert len(set(partition["replica_nodes"])) == len(partition["replica_nodes"]) == factor
                    assert partition["leader_id"] in set(live) & set(partition["isr_nodes"])
                    assert {1, 2, 3} & set(partition["isr_nodes"]) <= set(live)
        assert admin.partitions("assigned") == [
            dict(leader_id=1, replica_nodes=[2, 1], isr_nodes=[1], offline_replicas=[2]),
            dict(leader_id=1, replica_nodes=[1, 3], isr_nodes=[1], offline_replicas=[3]),
        ]
        assert admin.elect("assigned", [0]) == [PREFERRED_LEADER_NOT_AVAILABLE]
        assert admin.produce("assigned", partition=1) == 0


def test_behind_one_address_every_broker_reports_everything(database, start_broker):
    brokers = [
        start_broker(database, broker_id=name, advertised_host="balancer.example", advertised_broker_port=9092)
        for name in "ab"
    ]
    with contextlib.closing(Admin(brokers[0])) as one, contextlib.closing(Admin(brokers[1])) as other:
        assert one.create("t", 8, 3) == 0
        groups = [f"g{number}" for number in range(8)]
        for group in groups:
            one.commit(group, "t", 0)
        for admin in (one, other):
            assert admin.brokers() == [1]
            assert [(len(set(p["replica_nodes"])), len(p["isr_nodes"])) for p in admin.partitions("t")] == [(3, 3)] * 8
            assert sorted(group["group_id"] for group in admin.call("list_groups", 0)["groups"]) == groups
            assert len(admin.call("describe_log_dirs", 4, topics=None)["results"][0]["topics"][0]["partitions"]) == 8


def test_an_exporter_finds_each_group_once_and_with_its_lag(admins, new_name):
    """The requests of kafka_exporter, which fails the whole scrape if two brokers list the same group."""
    topic = new_name()
    admins[0].create(topic, 1, 3)
    admins[0].produce(topic, 20)
    expected = [(f"{topic}-{lag:02}", lag) for lag in range(20)]
    for group, lag in expected:
        admins[0].commit(group, topic, 20 - lag)
    scraped = []
    for number, admin in enumerate(admins, 1):
        names = [group["group_id"] for group in admin.call("list_groups", 0)["groups"] if topic in group["group_id"]]
        for group in admin.call("describe_groups", 0, groups=names)["groups"]:
            name = group["group_id"]
            assert admins[0].call("find_coordinator", 1, key=name)["node_id"] == number
            fetched = admin.call("offset_fetch", 1, group_id=name, topics=[{"name": topic, "partition_indexes": [0]}])
            scraped.append((name, admin.end_offset(topic) - fetched["topics"][0]["partitions"][0]["committed_offset"]))
    assert sorted(scraped) == expected


def test_transactions_and_partition_sizes_add_up_over_brokers(admin, new_name):
    topic, address = new_name(), admin.broker.listen
    admin.create(topic, 6, 3)
    ids = [f"{topic}-{number}" for number in range(6)]
    for name in ids:
        admin.call("init_producer_id", 4, transactional_id=name, transaction_timeout_ms=600000)
    listed = kafka_wire.collect(address, "list_transactions", 0, "transaction_states")
    assert sorted(row["transactional_id"] for row in listed if topic in row["transactional_id"]) == ids
    for topics in (None, [{"topic": topic, "partitions": list(range(7))}, {"topic": "missing", "partitions": [0]}]):
        directories = kafka_wire.collect(address, "describe_log_dirs", 4, "results", topics=topics)
        rows = [row for directory in directories for row in directory["topics"] if row["name"] == topic]
        assert sorted(partition["partition_index"] for row in rows for partition in row["partitions"]) == list(range(6))


def test_a_reassignment_reads_back_and_keeps_the_records(admins, new_name):
    admin, topic = admins[0], new_name()
    factor = f"SELECT replication_factor FROM pgcursus.topics WHERE topic = '{topic}'"
    admin.create(topic, 2, 3)
    admin.produce(topic, 5)
    assert admin.reassign(topic, {0: [3, 1]}) == [0]
    assert [len(ids) for ids in admin.replicas(topic)] == [2, 3] and sql(admin.broker.dsn, factor) == [["3"]]
    assert admin.reassign(topic, {1: [2, 3]}) == [0]
    assert sql(admin.broker.dsn, factor) == [["2"]]
    for other in admins:
        wait_until(lambda: other.replicas(topic) == [[3, 1], [2, 3]], what="the reassignment")
        assert [(p["leader_id"], p["replica_nodes"]) for p in other.partitions(topic)] == [(3, [3, 1]), (2, [2, 3])]
    assert admin.call("list_partition_reassignments", 0)["topics"] == []
    assert admin.elect(topic, [0, 2]) == [ELECTION_NOT_NEEDED, UNKNOWN_PARTITION]
    assert admin.end_offset(topic) == 5

    def add_partitions(count, *assignments):
        topics = [{"name": topic, "count": count, "assignments": [{"broker_ids": ids} for ids in assignments]}]
        return admin.call("create_partitions", 3, topics=topics)["results"][0]["error_code"]

    assert add_partitions(3, [1]) == add_partitions(4, [1, 2]) == add_partitions(3, [1, 9]) == INVALID_ASSIGNMENT
    assert add_partitions(3, [1, 2]) == 0
    assert admin.replicas(topic) == [[3, 1], [2, 3], [1, 2]]
    admin.call("delete_topics", 5, topic_names=[topic])
    admin.create(topic, 1, 1)
    assert [len(ids) for ids in admin.replicas(topic)] == [1]


def test_invalid_assignments_are_rejected(admin, new_name):
    topic = new_name()
    for assignments in ([[]], [[1, 1]], [[9]], [[0]], [[1], [1, 2]]):
        assert admin.create(topic, assignments=assignments) == INVALID_ASSIGNMENT
    assert admin.create(topic, 1, 33) == INVALID_REPLICATION_FACTOR
    assert admin.create(topic, assignments=[[1]] * 4) == 0
    errors = admin.reassign(topic, {0: [], 1: [2, 2], 2: [9], 3: None, 4: [1]})
    assert errors == [INVALID_ASSIGNMENT] * 3 + [NO_REASSIGNMENT, UNKNOWN_PARTITION]
    assert admin.reassign(topic, {0: [1, 2], 1: [2]}, allow_replication_factor_change=False) == [
        INVALID_REPLICATION_FACTOR,
        0,
    ]
    assert admin.reassign("no such topic", {0: [1]}) == [UNKNOWN_PARTITION]
    assert admin.replicas(topic) == [[1], [2], [1], [1]]


def test_a_cursor_pages_through_topics_and_partitions(admin, new_name):
    a, missing, c = (f"{prefix}{suffix}" for prefix in [new_name()] for suffix in "abc")
    admin.create(a, 3), admin.create(c, 2)

    def pages(names, limit, cursor=None):
        topics = [{"name": name} for name in names]
        while True:
            page = admin.call(
                "describe_topic_partitions", 0, topics=topics, response_partition_limit=limit, cursor=cursor
            )
            yield [
                (t["name"], t["error_code"] or [p["partition_index"] for p in t["partitions"]]) for t in page["topics"]
            ]
            if not (cursor := page["next_cursor"]):
                return

    assert list(pages([c, a, missing, a], 2)) == [[(a, [0, 1])], [(a, [2]), (missing, 3), (c, [0])], [(c, [1])]]
    assert list(pages([a, c], 3)) == [[(a, [0, 1, 2])], [(c, [0, 1])]]
    assert list(pages([c], 0)) == [[(c, [0])], [(c, [1])]]
    assert next(pages([], 3, {"topic_name": a, "partition_index": 2})) == [(a, [2]), (c, [0, 1])]
    for cursor in ({"topic_name": c, "partition_index": 0}, {"topic_name": a, "partition_index": -1}):
        assert list(pages([a], 3, cursor)) == [[(a, INVALID_REQUEST)]]


def test_the_quorum_the_config_resources_and_the_log_directory(admin, new_name):
    topic = new_name()
    admin.create(topic, 1)

    def quorum(name):
        return admin.call("describe_quorum", 2, topics=[{"topic_name": name, "partitions": [{}]}])["topics"][0][
            "partitions"
        ][0]

    before = quorum("__cluster_metadata")
    assert (before["leader_id"], [voter["replica_id"] for voter in before["current_voters"]]) == (1, [1, 2, 3])
    assert quorum(topic)["error_code"] == UNKNOWN_PARTITION
    nodes = admin.call("describe_quorum", 2, topics=[{"topic_name": "__cluster_metadata", "partitions": [{}]}])["nodes"]
    assert [node["listeners"][0]["name"] for node in nodes] == ["DEFAULT"] * 3
    change = {"name": "share.auto.offset.reset", "value": "earliest"}
    admin.call(
        "incremental_alter_configs", 1, resources=[{"resource_type": 32, "resource_name": topic, "configs": [change]}]
    )
    assert quorum("__cluster_metadata")["high_watermark"] > before["high_watermark"]

    def resources(*types):
        response = admin.call("list_config_resources", 1, resource_types=types)
        return response["error_code"] or {tuple(row.values()) for row in response["config_resources"]}

    assert resources() >= {(topic, 2), ("1", 4), (topic, 32)}
    assert (topic, 32) in resources(32, 16) and {kind for _, kind in resources(32, 16)} <= {32, 16}
    assert resources(3) == 35

    def move(path):
        directories = [{"path": path, "topics": [{"name": topic, "partitions": [0, 1]}]}]
        return [
            p["error_code"]
            for p in admin.call("alter_replica_log_dirs", 2, dirs=directories)["results"][0]["partitions"]
        ]

    assert (move("/postgresql"), move("/other")) == ([0, UNKNOWN_PARTITION], [57, 57])


def test_a_topics_minimum_of_two_does_not_lift_that_of_the_broker(database, start_broker):
    with contextlib.closing(Admin(start_broker(database, min_insync_replicas=2))) as admin:
        for minimum, error in ("1", 0), ("2", NOT_ENOUGH_REPLICAS):
            sql(database, f"""SELECT pgcursus.create_topic('{minimum}', 1, '{{"min.insync.replicas": {minimum}}}')""")
            assert admin.produce(minimum) == error


def test_metadata_has_as_many_in_sync_replicas_as_writes_count_while_a_minimum_is_not_met(database, start_broker):
    with contextlib.closing(Admin(start_broker(database, storage_copies=2, min_insync_replicas=3))) as admin:
        assert admin.create("inherited", 1, 4) == admin.create("met", 1, 4, configs=[("min.insync.replicas", "2")]) == 0
        sql(
            database,
            """SELECT pgcursus.create_topic('own', 1, '{"min.insync.replicas": 4, "replication_factor": 4}')""",
        )
        wait_until(lambda: len(admin.partitions("own")[0]["isr_nodes"]) == 2, what="the broker's storage_copies")
        for name, in_sync, error in (
            ("inherited", 2, NOT_ENOUGH_REPLICAS),
            ("own", 2, NOT_ENOUGH_REPLICAS),
            ("met", 4, 0),
        ):
            [partition] = admin.partitions(name)
            assert (len(partition["isr_nodes"]), admin.produce(name)) == (in_sync, error)
            assert partition["leader_id"] in partition["isr_nodes"] and partition["offline_replicas"] == []


def test_the_metadata_topic_cannot_be_created(broker):
    with contextlib.closing(Admin(broker)) as admin:
        assert admin.create("__cluster_metadata") == INVALID_REQUEST


@pytest.mark.slow
def test_a_minimum_of_two_still_holds_after_the_standby_is_deconfigured(pair, start_broker):
    """Patroni clears synchronous_standby_names when the last standby fails."""
    dsn = pair.primary.create_database()
    with contextlib.closing(Admin(start_broker(dsn))) as admin:
        assert admin.create("t", 1, 3, configs=[("min.insync.replicas", "2")]) == 0
        assert admin.produce("t") == 0
        sql(dsn, "ALTER SYSTEM SET synchronous_standby_names = ''")
        sql(dsn, "SELECT pg_reload_conf()")
        wait_until(lambda: admin.produce("t") == NOT_ENOUGH_REPLICAS, 10 * harness.SLOWNESS, what="a rejection")
        wait_until(lambda: len(admin.partitions("t")[0]["isr_nodes"]) == 1, 20 * harness.SLOWNESS, what="one replica")
