"""The invariants of work queues (W1 to W4), each a function that objects to a history.

TAKE and ACK have `jobs`: place -> how many times the record had been handed out then. A place is (partition, offset).
"""

from history import Later, Latest


def check_done_once(history):
    """W1: no record is acknowledged twice."""
    done = {}
    for ack in history.of("ACK"):
        for place in ack.jobs:
            assert place not in done, f"{place} was done twice: {done[place]} and {ack}"
            done[place] = ack


def pairs_by_place(operations, value):
    found = {}
    for operation in operations:
        for place in operation.jobs:
            found.setdefault(place, []).append(value(operation, place))
    return found


def check_done_stays_done(history):
    """W2: what was acknowledged is not handed out any more."""
    later = {
        place: Later(pairs)
        for place, pairs in pairs_by_place(history.of("TAKE"), lambda o, _: (o.began, o.ended)).items()
    }
    for ack in history.of("ACK"):
        for place in ack.jobs:
            assert place not in later or later[place].after(ack.ended) is None, f"{place} was handed out after {ack}"


def check_the_late_are_told(history):
    """W3: who acknowledges a record that another worker has had since is refused."""
    latest = {
        place: Latest(pairs)
        for place, pairs in pairs_by_place(history.of("TAKE"), lambda o, place: (o.ended, o.jobs[place])).items()
    }
    for ack in history.of("ACK"):
        for place, delivery in ack.jobs.items():
            assert latest[place].before(ack.began) <= delivery, f"{place} was somebody else's: {ack}"


def check_nothing_is_lost(history, places, given_up):
    """W4: each record was acknowledged, perhaps without an answer, or is among the dead letters, whose number is known."""
    known = {place for ack in history.of("ACK", outcome=None) if ack.outcome in ("OK", None) for place in ack.jobs}
    missing = places - known
    assert len(missing) <= given_up, f"{len(missing)} records are lost, such as {min(missing)}"
