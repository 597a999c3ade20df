"""Sends each probe of the CRS2 vectors to a live broker and checks the outcome that they record."""


import pytest

from wire_probes import PROBES, outcome_of


@pytest.mark.parametrize("case", PROBES, ids=[case["name"] for case in PROBES])
def test_a_probe_has_an_allowed_outcome(broker, case):
    assert outcome_of(broker, case) in case["accept"]


def test_the_vectors_contain_probes():
    assert len(PROBES) > 150
