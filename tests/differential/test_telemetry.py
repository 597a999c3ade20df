"""Client telemetry (KIP-714), without any subscription to metrics."""

import hashlib

import pytest

from comparison import boundary_values

pytestmark = [pytest.mark.slow, pytest.mark.alone]


def instance(s):
    """Kafka keeps state for each instance id, so each case needs its own."""
    return hashlib.sha256(s.name.encode()).hexdigest()[:32]


SHARED_ID = "client_instance_id=unknown"


@boundary_values("get_telemetry_subscriptions", skip=SHARED_ID)
def test_get_telemetry_subscriptions(s):
    s.vary("get_telemetry_subscriptions", client_instance_id=instance(s))


@boundary_values("push_telemetry", skip=SHARED_ID)
def test_push_telemetry(s):
    subscription = s.call("get_telemetry_subscriptions", client_instance_id=instance(s))["subscription_id"]
    s.vary("push_telemetry", client_instance_id=instance(s), subscription_id=subscription)
    s.close()
