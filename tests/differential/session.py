"""Sends a scenario's requests to one broker and records the normalised responses."""

import collections
import contextlib
import itertools
import traceback

import harness
import kafka_wire
from kafka_wire import MESSAGES
from responses import START_MS, Normaliser, error_codes, without_idle_partitions

# `label` names the part of the scenario, and `line` is where the test sent the request.
Step = collections.namedtuple("Step", "label line api version response")

USER, PASSWORD = "admin", "differential-password"
PLAIN_LOGIN = f"\0{USER}\0{PASSWORD}".encode().hex()

CONCURRENT_TRANSACTIONS = 51
# Kafka's controller responds to these before the broker has applied the change.
CONTROLLER_APIS = {
    *("create_topics", "delete_topics", "create_partitions", "alter_configs", "incremental_alter_configs"),
    *("create_acls", "delete_acls", "alter_client_quotas", "alter_user_scram_credentials"),
    *("create_delegation_token", "renew_delegation_token", "expire_delegation_token"),
}
# Arrays that list the whole cluster. Elements that belong to other cases are left out.
LISTINGS = {
    "metadata": "topics",
    "list_groups": "groups",
    "list_transactions": "transaction_states",
    "describe_acls": "resources",
    "describe_client_quotas": "entries",
    "describe_user_scram_credentials": "results",
    "describe_topic_partitions": "topics",
    "describe_delegation_token": "tokens",
    "list_config_resources": "config_resources",
}
barrier_values = itertools.count(START_MS)


def versions_of(api):
    return MESSAGES["request", api][1]


def batch(*values, key="k", **header):
    """The arguments of kafka_wire.encode_batch() for records with these values and a fixed timestamp."""
    timestamp = header.pop("timestamp", START_MS - 1000)
    return {
        "records": [(key, value) for value in values],
        "base_timestamp": timestamp,
        "max_timestamp": timestamp,
    } | header


class Session:
    """The broker as a scenario sees it. A scenario runs once for each broker, and must not depend on which."""

    def __init__(self, address, kafka_address, prefix, logs_in=False):
        self.address, self.kafka_address, self.prefix = address, kafka_address, prefix
        self.second_address = address
        self.is_kafka, self.logs_in = address == kafka_address, logs_in
        self.normaliser, self.connections, self.fixtures = Normaliser(), {}, {}
        self.cases = []  # a list of Steps for each
        self.version = self.variation = None  # see vary()
        self.case("")

    def case(self, label):
        """Starts an independent part of the scenario. `name` is then unused as a topic, group or any other name."""
        self.name, self.label = f"{self.prefix}-{len(self.cases)}-", label
        self.cases.append([])

    def close(self):
        for connection in self.connections.values():
            connection.close()
        self.connections.clear()

    def begin(self, api, version=None, connection="main", **fields):
        """Sends a request, by default in its latest version. Returns a function that waits for the response.

        `connection` names one of several. Only the main one logs in by itself.
        """
        version = versions_of(api)[-1] if version is None else version
        if connection not in self.connections:
            address = self.second_address if connection == "second broker" else self.address
            self.connections[connection] = kafka_wire.Client(address, timeout=5 * harness.SLOWNESS)
            if self.logs_in and connection == "main":
                self.peek("sasl_handshake", mechanism="PLAIN")
                assert self.peek("sasl_authenticate", auth_bytes=PLAIN_LOGIN)["error_code"] == 0
        self.connections[connection].begin(api, version, fields)

        def finish(is_compared=True):
            try:
                response = self.connections[connection].finish()
            except (EOFError, ConnectionError, TimeoutError) as error:
                self.connections.pop(connection).close()
                response = {"connection": "silent" if isinstance(error, TimeoutError) else "closed"}
            if is_compared:
                self._record(api, version, response)
            return response

        return finish

    def peek(self, api, version=None, **fields):
        """Sends a request whose response is not compared."""
        return self.begin(api, version, **fields)(is_compared=False)

    def until(self, condition, api, version=None, **fields):
        """Repeats a request until condition(response) holds. Returns that response without comparing it."""

        def attempt():
            response = self.peek(api, version, **fields)
            return condition(response) and response

        return harness.wait_until(attempt, every=0.002, what=f"{api} in case {self.label!r} at {self.address}")

    def call(self, api, version=None, **fields):
        """Sends a request, records the response, and waits until the broker has applied the request."""
        return self.call_until(
            lambda response: response.get("error_code") != CONCURRENT_TRANSACTIONS, api, version, **fields
        )

    def call_until(self, condition, api, version=None, **fields):
        """Like call(), but repeats the request until condition(response) holds."""
        version = versions_of(api)[-1] if version is None else version
        response = self.until(condition, api, version, **fields)
        self._record(api, version, response)
        if self.is_kafka and api in CONTROLLER_APIS and not fields.get("validate_only"):
            self._wait_for_metadata()
        if self.is_kafka and api in ("end_txn", "init_producer_id") and fields.get("transactional_id"):
            self._wait_for_markers(fields["transactional_id"])
        return response

    def vary(self, api, connection="main", **fields):
        """In a test of boundary values: sends the valid request `fields` with the case's version and variation."""
        self.label = str(self.variation or "valid")
        self.sent = self.variation.apply(fields, self.name) if self.variation else fields
        return self.call(api, self.version, connection=connection, **self.sent)

    def fixture(self, create):
        """Returns create(session), which runs only once in a scenario. It may use `shared_name`."""
        if create not in self.fixtures:
            self.fixtures[create] = create(self)
        return self.fixtures[create]

    @property
    def shared_name(self):
        return f"{self.prefix}-shared-"

    def _record(self, api, version, response):
        listing = LISTINGS.get(api)
        if response.get(listing):
            response = response | {listing: list(filter(self._is_own, response[listing]))}
        if api == "share_fetch" and "responses" in response:
            response = without_idle_partitions(response)
        frames = traceback.walk_stack(None)
        line = next(number for frame, number in frames if frame.f_code.co_name.startswith("test_"))
        normalised = self.normaliser.normalise(response, f"{len(self.cases)}.{len(self.cases[-1])}")
        self.cases[-1].append(Step(self.label, line, api, version, normalised))

    def _is_own(self, element):
        return self.name in str(element) or self.shared_name in str(element) or error_codes(element)

    def _wait_for_metadata(self):
        """Kafka applies metadata in order, so a change is in effect once a later one is visible.

        Two markers are needed, because the first may be applied in the same batch as the change, and before it.
        """
        entity = {"entity_type": "client-id", "entity_name": self.prefix}
        for value in itertools.islice(barrier_values, 2):
            ops = [{"key": "consumer_byte_rate", "value": value}]
            self.peek("alter_client_quotas", entries=[{"entity": [entity], "ops": ops}])
            self.until(
                lambda response: [entry["values"][0]["value"] for entry in response["entries"]] == [value],
                "describe_client_quotas",
                components=[{"entity_type": "client-id", "match": self.prefix}],
            )

    def _wait_for_markers(self, transactional_id):
        """Kafka responds to EndTxn before it has written the transaction's markers."""
        self.until(
            lambda response: "Prepare" not in str(response),
            "describe_transactions",
            transactional_ids=[transactional_id],
        )


def wait_for_coordinators(address, prefix):
    """Kafka creates its internal topics and loads its coordinators on first use."""
    with contextlib.closing(Session(address, address, prefix)) as session:
        for api, fields in (
            ("find_coordinator", {"key_type": 0, "coordinator_keys": [prefix]}),
            ("find_coordinator", {"key_type": 1, "coordinator_keys": [prefix]}),
            ("find_coordinator", {"key_type": 2, "coordinator_keys": [f"{prefix}:{'A' * 21}Q:0"]}),
            ("offset_fetch", {"groups": [{"group_id": prefix}]}),
            ("init_producer_id", {"transactional_id": prefix, "transaction_timeout_ms": 60000}),
        ):
            session.until(lambda response: not error_codes(response), api, **fields)
