"""Checks on the run as a whole. conftest.py puts them last."""

import contextlib

import pytest

import kafka_wire

pytestmark = [pytest.mark.slow, pytest.mark.alone]


def test_every_advertised_version_was_compared(comparison):
    names = {int(key): api for (kind, api), (key, *_) in kafka_wire.MESSAGES.items() if kind == "request"}
    with contextlib.closing(kafka_wire.Client(comparison.plain.broker.listen)) as client:
        advertised = {
            (names[api["api_key"]], version)
            for api in client.call("api_versions", 0)["api_keys"]
            for version in range(api["min_version"], api["max_version"] + 1)
        }
    assert sorted(advertised - comparison.compared) == []


def test_every_listed_difference_was_seen(comparison):
    assert comparison.unused_patterns == []
