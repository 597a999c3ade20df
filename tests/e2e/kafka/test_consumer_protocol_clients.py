"""The Java and librdkafka consumers with group.protocol=consumer (KIP-848)."""

import collections
import subprocess
import sys

import pytest

import harness
import java_programs
from group_member import MINUTES, configure_group
from harness import sql, wait_until

PARTITIONS = 6
TIMEOUT = 60 * harness.SLOWNESS


class Consumers:
    """The members of the group "g", in one process of tests/support/group_consumers.py or its Java counterpart."""

    def __init__(self, library, brokers, output):
        arguments = ",".join(broker.listen for broker in brokers), "g", "t"
        if library == "java":
            command = java_programs.command("GroupConsumers", *arguments)
        else:
            command = [sys.executable, harness.ROOT / "tests/support/group_consumers.py", *arguments]
        self.dsn, self.output, self.step = brokers[0].dsn, output, 0
        with open(output, "w") as file:
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=file, text=True)

    def tell(self, *commands):
        print(*commands, sep="\n", file=self.process.stdin, flush=True)

    def replay(self):
        """Returns the owner of each partition and the values that were read. Fails if a partition had two owners."""
        owners, values = {}, set()
        for name, event, detail in map(str.split, self.output.read_text().split("\n")[:-1]):
            assert event != "lost", f"{name} was fenced"
            if event == "assigned":
                assert owners.setdefault(detail, name) == name, f"{name} got partition {detail} of {owners[detail]}"
            elif event == "revoked":
                assert owners.pop(detail) == name
            else:
                values.add(detail)
        return owners, values

    def expect(self, group_type, *names):
        """Waits until these members share the partitions evenly, and have read a new record from each."""
        shares = dict.fromkeys(names, PARTITIONS // len(names))
        wait_until(lambda: collections.Counter(self.replay()[0].values()) == shares, TIMEOUT, what=f"shares {shares}")
        wait_until(lambda: sql(self.dsn, "SELECT type FROM pgcursus.groups") == [[group_type]], TIMEOUT, every=0.2)
        self.step += 1
        publish = f"pgcursus.publish_now('t', payload => '{self.step}.' || n, partition => n)"
        sql(self.dsn, f"SELECT {publish} FROM generate_series(0, {PARTITIONS - 1}) AS n")
        due = {f"{self.step}.{number}" for number in range(PARTITIONS)}
        wait_until(lambda: due <= self.replay()[1], TIMEOUT, what="the new records")


@pytest.mark.slow
@pytest.mark.parametrize("library", ["librdkafka", "java"])
def test_a_group_is_upgraded_survives_broker_kills_and_is_downgraded(library, cluster, start_broker, tmp_path):
    dsn = cluster.create_database()
    brokers = [start_broker(dsn), start_broker(dsn)]
    sql(dsn, f"SELECT pgcursus.create_topic('t', {PARTITIONS})")
    assert configure_group(brokers[0], "g", session_timeout_ms=MINUTES, heartbeat_interval_ms=200) == 0
    consumers = Consumers(library, brokers, tmp_path / "events")
    try:
        consumers.tell("a classic", "b classic")
        consumers.expect("classic", "a", "b")
        consumers.tell("a stop", "c consumer")
        consumers.expect("consumer", "b", "c")
        consumers.tell("b stop", "d consumer")
        consumers.expect("consumer", "c", "d")

        for broker in brokers:  # one of them is the coordinator
            broker.kill()
            start_broker(dsn, listen=broker.listen)
        consumers.tell("e consumer")
        consumers.expect("consumer", "c", "d", "e")

        consumers.tell("c stop", "f classic")
        consumers.expect("consumer", "d", "e", "f")
        consumers.tell("d stop", "e stop", "g classic")
        consumers.expect("classic", "f", "g")
    finally:
        consumers.process.kill()
        consumers.process.communicate()
