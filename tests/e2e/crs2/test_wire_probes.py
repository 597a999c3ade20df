"""Sends each probe of the CRS2 vectors to a live broker and checks the outcome against the specification."""


import pytest

from wire_probes import PROBES, outcome_of


@pytest.mark.parametrize("case", PROBES, ids=[case["name"] for case in PROBES])
def test_a_probe_has_an_allowed_outcome(broker, case):
    outcome = outcome_of(broker, case)
    assert outcome in case["accept"]
    if outcome == "silent":
        # Make sure that the broker is silent on purpose and has not hung.
        with broker.client() as client:
            assert client.is_open()


def test_the_vectors_contain_probes():
    assert len(PROBES) > 150
