"""The two brokers under comparison, with equivalent settings."""

import contextlib
import os

import pytest

import disposable
import harness
from apache_kafka import ApacheKafka
from comparison import Comparison, Pair
from fleet import Fleet
from session import PASSWORD, USER
from steps import MINUTES_MS

KAFKA_TIMEOUTS = """
    broker.session.timeout.ms initial.broker.registration.timeout.ms request.timeout.ms
    controller.quorum.request.timeout.ms offsets.commit.timeout.ms share.coordinator.write.timeout.ms
"""
KAFKA_SETTINGS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": f"User:ANONYMOUS;User:{USER}",
    "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
    "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
    "listener.name.sasl_plaintext.plain.sasl.jaas.config": (
        f'org.apache.kafka.common.security.plain.PlainLoginModule required user_{USER}="{PASSWORD}";'
    ),
    **{
        f"listener.name.sasl_plaintext.scram-sha-{bits}.sasl.jaas.config": (
            "org.apache.kafka.common.security.scram.ScramLoginModule required;"
        )
        for bits in (256, 512)
    },
    "connection.failed.authentication.delay.ms": 0,
    "allow.everyone.if.no.acl.found": "true",
    "delegation.token.secret.key": "differential",
    **{f"{log}.append.linger.ms": 0 for log in ("controller.quorum", "group.coordinator", "share.coordinator")},
    "group.initial.rebalance.delay.ms": 0,
    # Assignments are computed in the heartbeat that needs them, so that epochs do not depend on timing.
    **{f"group.{kind}.assignment.interval.ms": 0 for kind in ("consumer", "share", "streams")},
    **{f"group.{kind}.assignor.offload.enable": "false" for kind in ("consumer", "share", "streams")},
    "group.streams.initial.rebalance.delay.ms": 0,
    # A slow machine must not fence the broker, or time out its internal requests.
    **dict.fromkeys(KAFKA_TIMEOUTS.split(), MINUTES_MS),
    "log.initial.task.delay.ms": 3600000,  # retention would remove the records with old timestamps
}
PGCURSUS_SETTINGS = {"group_initial_rebalance_delay_ms": 0, "client_request_timeout_ms": MINUTES_MS}


def with_sasl_listener(kafka):
    """Adds the listener to a server that has not started. Returns its address."""
    address = f"127.0.0.1:{harness.free_port()}"
    kafka.settings["listeners"] += f",SASL_PLAINTEXT://{address}"
    return address


@pytest.fixture(scope="session")
def comparison(tmp_path_factory):
    scratch = tmp_path_factory.mktemp("differential")
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(disposable.reused_cluster(scratch))
        plain, _, secure = os.environ.get("PGCURSUS_TEST_KAFKA", "").partition(",")
        if not plain:
            kafka = ApacheKafka(scratch / "kafka", KAFKA_SETTINGS)
            plain, secure = kafka.address, with_sasl_listener(kafka)
            stack.enter_context(kafka)
        users = scratch / "users.yaml"
        users.write_text(f"- {{principal: {USER}, password: {PASSWORD}, permissions: ['*']}}\n")
        fleet = Fleet(scratch)
        stack.callback(fleet.stop)
        shared = cluster.create_database()
        yield Comparison(
            Pair(plain, fleet.start(cluster.create_database(), **PGCURSUS_SETTINGS)),
            Pair(
                secure, fleet.start(cluster.create_database(), enable_sasl=True, sasl_users=users, **PGCURSUS_SETTINGS)
            ),
            Pair(plain, *(fleet.start(shared, **PGCURSUS_SETTINGS) for _ in range(2))),
        )
