"""A queue beside a transaction that keeps vacuum from removing finished jobs."""

import psycopg

JOBS = 20000
SETUP = f"""
SELECT pgcursus.create_topic('jobs', 1);
SELECT pgcursus.publish_batch_now('jobs', NULL::text[], array_fill('job'::text, ARRAY[500])) FROM generate_series(1, {JOBS // 400});
CREATE TABLE jobs (id bigint PRIMARY KEY, leased_until timestamptz NOT NULL DEFAULT '-infinity', payload text);
INSERT INTO jobs (id, payload) SELECT n, 'job' FROM generate_series(1, {JOBS // 400 * 500}) n"""
LEASE = """
UPDATE jobs SET leased_until = now() + interval '30 seconds'
 WHERE id = ANY (ARRAY(SELECT id FROM jobs WHERE leased_until < now() ORDER BY id LIMIT %s FOR UPDATE SKIP LOCKED))
RETURNING id"""


def measure(rig):
    def from_queue():
        [[receipt]] = rig.session.execute("SELECT receipt FROM pgcursus.take('workers', 'jobs')")
        rig.session.execute("SELECT pgcursus.acknowledge(%s)", [receipt])

    def from_table(count=1):
        ids = [id for [id] in rig.session.execute(LEASE, [count])]
        rig.session.execute("DELETE FROM jobs WHERE id = ANY (%s)", [ids])

    rig.session.execute(SETUP)
    holder = rig.enter_context(psycopg.connect(rig.dsn))
    holder.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT 1")
    from_table(JOBS)  # it leaves the same dead rows as single jobs
    for _ in range(JOBS):
        from_queue()
    rig.compare(
        (f"a job of a queue, {JOBS:,} jobs after an open snapshot", rig.cost(from_queue, 100)),
        ("of a `SKIP LOCKED` table", rig.cost(from_table, 100)),
        target=0.1,
    )
