"""The invariants of work queues (W1 to W4), as assertions on a history.

TAKE and ACK operations have `jobs`: (partition, offset) -> the record's delivery count at that time. release()
does not use up an attempt, so successive deliveries can have the same count, but a later one never has a lower count.
"""

from history import Later, Latest


def check_acknowledged_once(history):
    """W1: no record is acknowledged twice."""
    done = {}
    for ack in history.of("ACK"):
        for record_id in ack.jobs:
            assert record_id not in done, f"{record_id} was acknowledged twice: {done[record_id]} and {ack}"
            done[record_id] = ack


def pairs_by_record(operations, value):
    found = {}
    for operation in operations:
        for record_id in operation.jobs:
            found.setdefault(record_id, []).append(value(operation, record_id))
    return found


def check_no_redelivery_after_acknowledgement(history):
    """W2: an acknowledged record is not delivered again."""
    later = {
        record_id: Later(pairs)
        for record_id, pairs in pairs_by_record(history.of("TAKE"), lambda o, _: (o.began, o.ended)).items()
    }
    for ack in history.of("ACK"):
        for record_id in ack.jobs:
            assert (
                record_id not in later or later[record_id].after(ack.ended) is None
            ), f"{record_id} was delivered after {ack}"


def check_late_acknowledgements_are_rejected(history):
    """W3: an acknowledgement is rejected if the record has since been delivered to another worker."""
    latest = {
        record_id: Latest(pairs)
        for record_id, pairs in pairs_by_record(
            history.of("TAKE"), lambda o, record_id: (o.ended, o.jobs[record_id])
        ).items()
    }
    for ack in history.of("ACK"):
        for record_id, delivery in ack.jobs.items():
            last = latest[record_id].before(ack.began) if record_id in latest else None
            assert (last or 0) <= delivery, f"{record_id} belonged to another worker: {ack}"


def check_nothing_is_lost(history, record_ids, dead_letters):
    """W4: each record was acknowledged, perhaps without a response, or dead-lettered. `dead_letters` is a count."""
    known = {
        record_id for ack in history.of("ACK", outcome=None) if ack.outcome in ("OK", None) for record_id in ack.jobs
    }
    missing = record_ids - known
    assert len(missing) <= dead_letters, f"{len(missing)} records are lost, such as {min(missing)}"
