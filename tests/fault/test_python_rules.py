"""Each invariant of python_rules.py accepts a faultless history and rejects histories that were doctored against it."""

import pytest

import python_rules as rules
from history import History, Operation
from python_rules import Run

KILLED, RETRY, NEXT = Run("a", 1, 0, 1, False), Run("a", 2, 2, 3, True), Run("b", 2, 4, 5, True)


def history_of(runs=(KILLED, RETRY, NEXT), results="ab", is_dead=False):
    """The jobs a, b, r and u have one key. The transaction of r was rolled back, and that of u has an unknown outcome."""
    history = History()
    for began, (value, outcome) in enumerate({"a": "OK", "b": "OK", "r": "failed", "u": None}.items()):
        history.end(Operation("PYTHON_JOB", began=began, value=value, record_key="k", acknowledges=True), outcome)
    history.end(Operation("PYTHON_RUNS", runs=runs, results=results), "OK")
    if is_dead:
        history.end(Operation("PYTHON_DEAD", text="lease expired"), "OK")
    return history


@pytest.mark.parametrize("check", rules.ALL)
def test_a_valid_history_is_accepted(check):
    check(history_of())
    check(history_of([KILLED, RETRY, Run("u", 2, 3.2, 3.4, True), NEXT], "abu"))


@pytest.mark.parametrize(
    "check, changes",
    [
        (rules.check_no_python_job_is_lost, dict(runs=[KILLED, NEXT])),
        (rules.check_no_python_job_is_lost, dict(runs=[RETRY, NEXT, Run("r", 2, 6, 7, False)])),
        (rules.check_python_results_are_stored_once, dict(results="a")),
        (rules.check_python_results_are_stored_once, dict(results="aab")),
        (rules.check_python_results_are_stored_once, dict(results="abuu")),
        (rules.check_python_jobs_are_ordered, dict(runs=[KILLED._replace(ended=2.5), RETRY, NEXT])),
        (rules.check_python_jobs_are_ordered, dict(runs=[KILLED, NEXT, RETRY._replace(began=6, ended=7)])),
        (rules.check_no_python_job_is_dead, dict(is_dead=True)),
    ],
)
def test_a_corrupted_history_is_rejected(check, changes):
    with pytest.raises(AssertionError):
        check(history_of(**changes))
