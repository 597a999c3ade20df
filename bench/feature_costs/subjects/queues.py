"""Enqueueing jobs in Python, and leasing and completing them. The reference is a job table with SKIP LOCKED."""

import contextlib
import json

import pgcursus
import share_consumer
import srwv_worker

from ..inputs import LOG_COLUMNS, batch_bytes, filled_table, filled_topic, order
from ..installation import Installation, Meter, Rows, Work
from ..table import Pair, row

SIZES = (1, 100)
JOB_COLUMNS = (
    f"{LOG_COLUMNS}, attempts int DEFAULT 0, available_at timestamptz DEFAULT now(), UNIQUE (available_at, id)"
)


def job_table(site: Installation, size: int) -> Work:
    """As with a queue, the lease and the completion are two transactions."""
    table = filled_table(site, size, site.total_calls, JOB_COLUMNS)
    lease = f"""
        UPDATE {table} SET available_at = now() + '30 s', attempts = attempts + 1
         WHERE id = ANY (ARRAY(SELECT id FROM {table} WHERE available_at <= now()
                                ORDER BY available_at, id LIMIT {size} FOR UPDATE SKIP LOCKED))
        RETURNING id, payload"""

    def call(n: int) -> Rows:
        jobs = sorted(site.execute(lease))
        site.execute(f"DELETE FROM {table} WHERE id = ANY (%(ids)b::bigint[])", ids=[id for id, _ in jobs])
        return [payload for _, payload in jobs]

    return Work(call, site.application_cpu, name="a SKIP LOCKED table")


def backlog(site: Installation, size: int) -> str:
    """The queue has the name of the topic. The row fails unless it completes every job."""
    topic = filled_topic(site, size, site.total_calls)

    def check_completed() -> None:
        found = site.session.execute("SELECT count(*) FROM pgcursus.jobs WHERE topic = %s", [topic]).fetchall()
        assert found == [(0,)], f"jobs remain: {found}"

    site.row_cleanup.callback(check_completed)
    return topic


@row("take and acknowledge", "SQL", SIZES, "jobs")
def sql(site: Installation, size: int) -> Pair:
    topic = backlog(site, size)

    def call(n: int) -> Rows:
        jobs = site.execute(f"SELECT receipt, payload FROM pgcursus.take('{topic}', '{topic}', {size})")
        site.execute("SELECT pgcursus.acknowledge(VARIADIC %(all)b::text[])", all=[receipt for receipt, _ in jobs])
        return [payload for _, payload in jobs]

    return Work(call, site.application_cpu), job_table(site, size)


@row("a job with a history", "SQL", SIZES, "jobs", targets=dict.fromkeys(SIZES, 1.15))
def with_history(site: Installation, size: int) -> Pair:
    """A call publishes jobs with distinct keys, takes them and acknowledges them."""

    def work(history: str, name: str) -> Work:
        topic = site.create_topic()
        site.execute(f"SELECT pgcursus.configure_queue('{topic}', topic => '{topic}', history => '{history}')")
        publish = f"""SELECT pgcursus.publish_batch_now('{topic}', array_agg(md5(%(n)s || ' ' || i)), array_agg(repeat('x', 100)))
                        FROM generate_series(1, {size}) i"""

        def call(n: int) -> Rows:
            site.execute(publish, n=str(n))
            jobs = site.execute(f"SELECT receipt, payload FROM pgcursus.take('{topic}', '{topic}', {size})")
            site.execute("SELECT pgcursus.acknowledge(VARIADIC %(all)b::text[])", all=[receipt for receipt, _ in jobs])
            return [payload for _, payload in jobs]

        return Work(call, site.application_cpu, name=name)

    return work("7 days", "with a history"), work("0", "without a history")


@row("take and acknowledge", "REST", SIZES, "jobs")
def rest(site: Installation, size: int) -> Pair:
    topic = backlog(site, size)
    queue = f"/topics/{topic}/queues/{topic}"

    def call(n: int) -> Rows:
        jobs = site.post(f"{queue}/take", {"max_records": size, "format": "text"})["records"]
        site.post(f"{queue}/acknowledge", {"receipts": [job["receipt"] for job in jobs]})
        return [job["value_text"].encode() for job in jobs]

    return site.through_broker(call), job_table(site, size)


@row("take and acknowledge", "Kafka", SIZES, "jobs")
def kafka(site: Installation, size: int) -> Pair:
    topic = backlog(site, size)
    share_consumer.set_start(site.clients.kafka, topic, "earliest")
    member = share_consumer.Member(site.broker, topic, topic).heartbeat()
    site.row_cleanup.enter_context(contextlib.closing(member.connection))

    def call(n: int) -> Rows:
        jobs = member.fetch(max_records=size)
        member.acknowledge((0, jobs[0][1], jobs[-1][1], [share_consumer.ACCEPT]))
        return [value.encode() for *_, value in jobs]

    return site.through_broker(call), job_table(site, size)


@row("take and acknowledge", "SRWV", SIZES, "jobs")
def srwv(site: Installation, size: int) -> Pair:
    topic = backlog(site, size)
    share_consumer.set_start(site.clients.kafka, topic, "earliest")
    worker, max_bytes = srwv_worker.Worker(site.clients.srwv, topic, topic), batch_bytes(size)

    def call(n: int) -> Rows:
        jobs = worker.fetch(max_bytes=max_bytes)
        worker.acknowledge((0, jobs[0][1], jobs[-1][1], [srwv_worker.ACCEPT]))
        return [value for *_, value in jobs]

    return site.through_broker(call), job_table(site, size)


def ship(order: dict[str, object]) -> None:
    """The task of the enqueued jobs. It never runs."""


def enqueue(site: Installation, size: int, meter: Meter, one_by_one: bool = False) -> Pair:
    """Either side commits once per call, and sends as many statements as the other."""
    topic, table = site.create_topic(), site.create_table(JOB_COLUMNS)
    queue = pgcursus.Queue(topic)
    task = queue.task(name="ship")(ship)
    arguments = [order(number) for number in range(size)]
    jobs = [task.prepare(each) for each in arguments]
    payloads = [json.dumps({"order": each}).encode() for each in arguments]
    insert = f"INSERT INTO {table} (payload) SELECT unnest(%(payloads)b::bytea[]) RETURNING id"

    def call(n: int) -> None:
        with site.application.transaction():
            if one_by_one:
                for each in arguments:
                    task.enqueue(site.application, each)
            else:
                queue.enqueue_many(site.application, jobs)

    def call_reference(n: int) -> None:
        with site.application.transaction():
            for group in [[payload] for payload in payloads] if one_by_one else [payloads]:
                site.execute(insert, payloads=group)

    stored = "jsonb_path_query_first(convert_from(payload, 'UTF8')::jsonb, '$.**.order')"
    return (
        Work(call, meter, site.topic_contents(topic, stored), finish=site.wait_for_records(topic, size)),
        Work(call_reference, site.application_cpu, site.contents(table, stored), "INSERT into a job table"),
    )


@row("enqueue() and the relay", "Python", SIZES, "jobs", calls_per_round=5)
def enqueue_each(site: Installation, size: int) -> Pair:
    return enqueue(site, size, site.total_cpu, one_by_one=True)


@row("enqueue_many() and the relay", "Python", (10, 10_000), "jobs")
def enqueue_many_and_relay(site: Installation, size: int) -> Pair:
    return enqueue(site, size, site.total_cpu)


@row("enqueue_many()", "Python", (10, 10_000), "jobs", targets={10_000: 7})
def enqueue_many(site: Installation, size: int) -> Pair:
    return enqueue(site, size, site.application_cpu)
