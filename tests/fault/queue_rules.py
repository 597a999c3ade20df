"""The invariants of work queues (W1 to W4), as assertions on a history.

TAKE and ACK operations have `jobs`: (partition, offset) -> the record's delivery count at that time.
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
    """W2: an acknowledged record is not delivered again."""
    later = {
        place: Later(pairs)
        for place, pairs in pairs_by_place(history.of("TAKE"), lambda o, _: (o.began, o.ended)).items()
    }
    for ack in history.of("ACK"):
        for place in ack.jobs:
            assert place not in later or later[place].after(ack.ended) is None, f"{place} was handed out after {ack}"


def check_the_late_are_told(history):
    """W3: an acknowledgement is rejected if the record has since been delivered to another worker."""
    latest = {
        place: Latest(pairs)
        for place, pairs in pairs_by_place(history.of("TAKE"), lambda o, place: (o.ended, o.jobs[place])).items()
    }
    for ack in history.of("ACK"):
        for place, delivery in ack.jobs.items():
            assert latest[place].before(ack.began) <= delivery, f"{place} belonged to another worker: {ack}"


def check_nothing_is_lost(history, places, given_up):
    """W4: each record was acknowledged, perhaps without a response, or is one of the `given_up` dead letters."""
    known = {place for ack in history.of("ACK", outcome=None) if ack.outcome in ("OK", None) for place in ack.jobs}
    missing = places - known
    assert len(missing) <= given_up, f"{len(missing)} records are lost, such as {min(missing)}"
