"""take() beside many unsettled jobs, with statistics from a time when the queue was empty."""

import time

FILL = """SELECT count(CASE WHEN NOT %(is_leased)s THEN pgcursus.retry(receipt, '1 h') END)
            FROM pgcursus.take(%(name)s, %(name)s, %(jobs)s, '1 h', concurrent => true)"""


def checking_take(rig, name, jobs=0, is_leased=True):
    """Returns the cost function of the call that looks for expired leases."""
    execute = rig.session.execute
    execute(f"SELECT pgcursus.create_topic('{name}', 1)")
    execute(f"SELECT pgcursus.publish_batch_now('{name}', NULL::text[], array_fill('x'::text, ARRAY[{jobs + 200}]))")
    settle = f"SELECT pgcursus.acknowledge(receipt) FROM pgcursus.take('{name}', '{name}', 1, '1 ms')"
    if jobs:
        execute(FILL, dict(name=name, jobs=jobs, is_leased=is_leased))
    execute(settle)

    def measure():
        execute(settle)
        time.sleep(0.01)
        return rig.cost(lambda: execute(f"SELECT * FROM pgcursus.take('{name}', '{name}')"))()

    return measure


def measure(rig):
    rig.session.execute("ALTER TABLE pgcursus_internal.queue_deliveries SET (autovacuum_enabled = off)")
    rig.session.execute("VACUUM ANALYZE pgcursus_internal.queue_deliveries")
    reference = ("beside none", checking_take(rig, "calm"))
    for jobs in 3000, 100000:
        for state in "leased", "retrying":
            case = checking_take(rig, f"{state}{jobs}", jobs, state == "leased")
            rig.compare((f"take() after a lease's end, beside {jobs:,} {state} jobs", case), reference, target=3)
