"""metrics_max_series hides nothing from `doctor` and the console. tests/platforms/test_alerts.py tests the alerts."""

import pytest

import crowd
import tiering
from api_client import Api
from harness import metric_of, wait_until

pytestmark = pytest.mark.slow

# The objects that each check must name.
CULPRITS = {
    "no_consumers": [crowd.GROUP, crowd.QUEUE],
    "dead_letters": [crowd.QUEUE],
    "upload_lag": [crowd.TIERED_TOPIC],
}


def messages_of(findings):
    return {each["check"]: each["message"] for each in findings if each["check"] in CULPRITS}


def test_stalled_objects_are_reported_beside_many_busier_ones(make_cluster, start_broker, bucket):
    server = make_cluster(movable_clock=True)
    dsn = server.create_database()
    broker = start_broker(dsn, metrics_max_series=crowd.MAX_SERIES, **bucket.settings, **tiering.PROMPT)
    api = Api(broker)
    crowd.create(dsn)
    assert messages_of(api.get("/checks")["findings"]) == {}
    assert metric_of(broker, "pgcursus_metrics_omitted_series") > 0

    bucket.fault = lambda method, key: "error" if key.endswith(".parquet") else None
    crowd.add_dead_letter(dsn)
    for topic in crowd.GROUP_TOPIC, crowd.QUEUE_TOPIC, crowd.TIERED_TOPIC:
        crowd.publish(dsn, topic)
    wait_until(lambda: tiering.object_keys(dsn), what="an attempt to upload")
    crowd.let_time_pass(dsn, server.clock, 16 * 60)

    for findings in api.get("/checks")["findings"], api.get("/overview")["warnings"]:
        messages = messages_of(findings)
        for check, names in CULPRITS.items():
            assert all(name in messages[check] for name in names) and "busy" not in messages[check], messages
