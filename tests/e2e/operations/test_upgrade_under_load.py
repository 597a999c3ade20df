"""An upgrade of brokers behind HAProxy. tests/containers and tests/platforms repeat it with Compose and Helm."""

import functools

import pytest

from later_release import build_later_release
from upgrade_scenario import LocalDeployment, upgrade_with_faults

pytestmark = pytest.mark.slow


def test_an_upgrade_with_faults_loses_no_record_and_fails_no_client(make_cluster, start_broker, tmp_path):
    start = functools.partial(start_broker, database_idle_timeout_ms=None)  # it ends a frozen broker's sessions
    with LocalDeployment(make_cluster(is_new=True), start, build_later_release(tmp_path), tmp_path) as deployment:
        with deployment.load() as load:
            upgrade_with_faults(deployment, load)
