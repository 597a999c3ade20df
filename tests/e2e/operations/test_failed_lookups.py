"""A broker that cannot look something up never tells a client that it does not exist."""

import concurrent.futures
import contextlib
import json
import signal

import psycopg
import pytest

import kafka_wire
from credentials import log_in
from crs2client import BrokerError
from harness import sql, wait_for_database, wait_until
from rights_cases import CASES
from rights_clients import PASSWORD, send
from rights_world import Administrator, World

pytestmark = pytest.mark.slow

# The errors that mean "try again later".
RETRIABLE = {
    "kafka": {"closed", 5, 6, 7, 14, 15, 56},
    "crs2": {
        "cluster_metadata_unavailable",
        "coordinator_not_available",
        "fsm_not_available",
        "request_timeout",
        "transaction_sync_failed",
    },
    "srwv": {1, 13, 21},
}
RETRIABLE_OVER_HTTP = {503}

# The requests that can succeed without a query, because the broker has the answer.
FROM_MEMORY = {
    "kafka": """AlterReplicaLogDirs ApiVersions DescribeCluster DescribeTopicPartitions FindCoordinator
        GetTelemetrySubscriptions InitProducerId ListPartitionReassignments Metadata SaslHandshake""".split(),
    "crs2": "API_REQUEST AUTH EXIT FIND_COORDINATOR HELP STREAM".split(),
    "srwv": """AlterPartitionReassignments Authenticate DescribeBrokerConfig DescribeClientQuotas ElectLeader
        FindCoordinator GetMetadata GetPlugin GetPluginDependencies GetSchemaTypes InitProducerId ListBrokers
        ListClientQuotas ListConnectorPlugins ListInstalledPlugins ListPartitionReassignments Ping SearchPlugins
        Unsubscribe""".split(),
    "status": ["GET /", "GET /health", "GET /metrics", "HEAD /", "HEAD /health", "HEAD /metrics"],
    "console": [
        "DELETE /api/v1/session",
        "GET /api/v1/checks",
        "GET /api/v1/overview",
        "GET /api/v1/rights",
        "GET /api/v1/session",
    ],
    "rest": ["GET /api/v1/openapi.yaml"],
    "registry": [
        "GET /associations/resources/{namespace}/{resource}",
        "GET /contexts",
        "GET /schemas/types",
        "GET /v1/metadata/deployment",
        "GET /v1/metadata/id",
        "GET /v1/metadata/version",
    ],
}


@pytest.fixture(scope="module")
def own_cluster(make_shared_cluster):
    """A cluster that can be stopped without affecting other tests."""
    return make_shared_cluster()


@pytest.fixture
def own_database(own_cluster):
    yield own_cluster.create_database()
    own_cluster.start()  # the test may have left it stopped


def stop_database(cluster, broker):
    cluster.stop()
    wait_until(lambda: broker.metric("pgcursus_database_ready") == 0, what="the loss")


# ---- every request -------------------------------------------------------------------------------


def lock_tables(connection):
    """Locks all tables but those that a broker needs to stay connected, so that its caches remain valid."""
    tables = connection.execute(
        "SELECT oid::regclass::text FROM pg_class WHERE relnamespace = 'pgcursus_internal'::regnamespace"
        " AND relkind = 'r' AND relname !~ 'schema_migrations|log_epoch|broker_registrations|secret|zz_last'"
    )
    connection.execute("LOCK TABLE " + ", ".join(name for [name] in tables))


def find_faults(broker, requests):
    def fault_of(request):
        case, fields = request
        principal = None if case.name == "SaslHandshake" else "root"
        response = send(broker, principal, case.protocol, case.name, fields)
        if response.errors and response.errors <= RETRIABLE.get(case.protocol, RETRIABLE_OVER_HTTP):
            return None
        if response.errors == {case.ends_with} or (not response.errors and case.name in FROM_MEMORY[case.protocol]):
            return None
        if "positions" in fields and any(code.encode() in response.body for code in RETRIABLE["crs2"]):
            return None  # the error is in the position's entry
        return f"{case.protocol} {case.name}: {response!s:.300}"

    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        return list(filter(None, pool.map(fault_of, requests)))


def test_every_request_that_needs_postgresql_gets_a_retriable_error(start_broker, own_cluster, own_database, tmp_path):
    """The objects of all requests exist. First the queries time out, and then PostgreSQL is down."""
    users = tmp_path / "users.yaml"
    users.write_text(json.dumps([dict(principal="root", password=PASSWORD, permissions=["*"])]))
    settings = dict(enable_sasl=True, sasl_users=users, nack_max_retries=0, group_initial_rebalance_delay_ms=0)
    patient_broker = start_broker(own_database, **settings)
    requests = []
    with Administrator(patient_broker) as root:
        for number, case in enumerate(CASES):
            world = World(number)
            world.root = root
            requests.append((case, world.render([case.fields, case.shows, list(case.uses)])[0]))
    patient_broker.stop()

    broker = start_broker(own_database, client_request_timeout_ms=300, **settings)
    topics = [{"name": name} for [name] in sql(own_database, "SELECT name FROM pgcursus_internal.topic_definitions")]
    wait_until(lambda: not send(broker, "root", "kafka", "Metadata", dict(topics=topics)).errors, what="a full cache")
    with psycopg.connect(own_database) as connection:
        lock_tables(connection)
        assert find_faults(broker, requests) == []
        stop_database(own_cluster, broker)  # before the requests that timed out can change anything
        connection.close()
    assert find_faults(broker, requests) == []


# ---- Metadata ------------------------------------------------------------------------------------


def describe(broker, *topics):
    """The number of partitions of each topic, which is a name or {"topic_id": ...}. None: the connection was closed."""
    wanted = [{"name": topic} if isinstance(topic, str) else topic for topic in topics]
    with contextlib.closing(kafka_wire.Client(broker.listen)) as client:
        try:
            rows = client.call("metadata", 12, topics=wanted, allow_auto_topic_creation=False)["topics"]
        except (EOFError, ConnectionResetError):
            return None
    assert [row["error_code"] for row in rows] == [0] * len(topics)
    return [len(row["partitions"]) for row in rows]


def test_metadata_keeps_the_partitions_of_a_topic_in_use(start_broker, own_cluster, own_database):
    sql(own_database, "SELECT pgcursus.create_topic('t', 3)")
    broker = start_broker(own_database)
    with contextlib.closing(kafka_wire.Client(broker.listen)) as client:
        topic_id = client.call("metadata", 12, topics=[{"name": "t"}])["topics"][0]["topic_id"]
    stop_database(own_cluster, broker)
    assert describe(broker, "t") == describe(broker, {"topic_id": topic_id}) == [3]


def test_metadata_has_no_response_for_a_topic_whose_partitions_are_unknown(start_broker, own_cluster, own_database):
    sql(own_database, "SELECT pgcursus.create_topic(name, 3) FROM unnest('{used,unused,extended}'::text[]) AS name")
    broker = start_broker(own_database)
    assert describe(broker, "used", "extended") == [3, 3]
    with broker.client() as client:
        client.call("CREATE", topic="extended", partitions=5)
    stop_database(own_cluster, broker)
    assert describe(broker, "used", "unused") is None
    assert describe(broker, "extended") in (None, [5])


def test_metadata_forgets_a_topic_that_may_have_changed_in_an_earlier_outage(start_broker, own_cluster, own_database):
    sql(own_database, "SELECT pgcursus.create_topic('t', 3)")
    broker = start_broker(own_database)
    assert describe(broker, "t") == [3]
    stop_database(own_cluster, broker)
    broker.process.send_signal(signal.SIGSTOP)  # so that it misses the notification
    own_cluster.start()
    sql(own_database, "SELECT pgcursus.alter_topic('t', 5)")
    broker.process.send_signal(signal.SIGCONT)
    wait_for_database(broker)
    stop_database(own_cluster, broker)
    assert describe(broker, "t") is None


# ---- logins --------------------------------------------------------------------------------------


def test_a_user_that_the_broker_cannot_look_up_is_not_rejected(start_broker, own_cluster, own_database):
    """The user may have been created since. Clients do not retry a rejected login."""
    broker = start_broker(own_database, enable_sasl=True)
    stop_database(own_cluster, broker)
    with pytest.raises((EOFError, ConnectionResetError)):
        log_in(broker, "PLAIN", "new", PASSWORD)
    with broker.client() as client, pytest.raises(BrokerError) as caught:
        client.call("AUTH", principal="new", token=PASSWORD)
    assert caught.value.retryable
    assert send(broker, "new", "console", "GET", dict(path="/api/v1/session")).errors == RETRIABLE_OVER_HTTP
