import pytest
from confluent_kafka import Consumer, Producer
from testcontainers.core.container import DockerContainer
from testcontainers.core.wait_strategies import HttpWaitStrategy


@pytest.fixture(scope="session")
def bootstrap_servers():
    container = DockerContainer("pgcursus-standalone").with_exposed_ports(9000, 9080, 5432)
    container.with_env("PGCURSUS_ALLOW_UNAUTHENTICATED", "true")
    with container.with_env("ADVERTISE_FILE", "/tmp/advertise"):
        # The broker must advertise the published port, which Docker chooses when the container starts.
        address = f"{container.get_container_host_ip()}:{container.get_exposed_port(9000)}"
        container.exec(["sh", "-c", f"echo {address} > /tmp/advertise"])
        HttpWaitStrategy(9080, "/ready").wait_until_ready(container)
        yield address


def test_a_consumer_receives_a_record(bootstrap_servers):
    producer = Producer({"bootstrap.servers": bootstrap_servers})
    producer.produce("orders", b"first")
    assert producer.flush(60) == 0

    consumer = Consumer({"bootstrap.servers": bootstrap_servers, "group.id": "test", "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    assert consumer.poll(60).value() == b"first"
    consumer.close()
