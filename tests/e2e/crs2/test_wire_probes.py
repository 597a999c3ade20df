"""Every probe of the vectors: bytes for a live broker and the outcomes that the protocol allows."""


import pytest

from wire_probes import PROBES, outcome_of


@pytest.mark.parametrize("case", PROBES, ids=[case["name"] for case in PROBES])
def test_a_probe_has_an_allowed_outcome(broker, case):
    outcome = outcome_of(broker, case)
    assert outcome in case["accept"]
    if outcome == "silent":
        # Silence must be an answer, not a broker that has stopped working.
        with broker.client() as client:
            assert client.is_open()


def test_the_vectors_contain_probes():
    assert len(PROBES) > 150
