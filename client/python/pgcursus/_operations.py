"""Inspects and changes queues and jobs through the public SQL API, for the command line, Django's admin and Job.

Each statement handles a bounded number of jobs, and has a transaction of its own unless one is open. Only the functions
for Job leave the transaction to the application.
"""

import codecs
import dataclasses
import enum
import json
import re
import time
from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta, timezone
from typing import Any, Literal

import psycopg
from psycopg import errors

from ._database import AsyncDatabase, Database, Row, own_transaction, query, query_async
from ._schema import SETUP_HINT

LISTED_STATES = "scheduled", "waiting", "running", "retrying", "dead"
JOBS_PER_TRANSACTION = 200  # workers wait while a transaction changes jobs
MAX_PAGE_SIZE = 1000  # of list_jobs()
MAX_VALUE_BYTES = 65536  # of a key or a payload
MAX_UNCUT_KEY_BYTES = 252  # list_jobs() cuts a key to 256 bytes, or to the end of the character before that

type Limit = Literal["max_running", "max_running_per_key"]


@dataclasses.dataclass(frozen=True)
class Subscription:
    """A work queue and one of its topics."""

    group: str
    topic: str


def parse_id(text: str) -> int:
    if not re.fullmatch(r"-?[0-9]{1,19}", text) or not -(2**63) <= int(text) < 2**63:
        raise ValueError(f'invalid job ID "{text}": expected a 64-bit integer')
    return int(text)


def explain(error: psycopg.Error) -> str:
    """The message of a failed operation, with advice."""
    if isinstance(
        error, (errors.InvalidSchemaName, errors.UndefinedTable, errors.UndefinedFunction, errors.UndefinedColumn)
    ):
        return f"the schema pgcursus is missing from this database, or is older than the package: {SETUP_HINT}"
    message = error.diag.message_primary or str(error).strip()
    hint = error.diag.message_hint
    if hint is None and isinstance(error, errors.InsufficientPrivilege):
        hint = "Use the role of the workers, or another member of pgcursus_reader and pgcursus_writer."
    return message if hint is None else f"{message}. Hint: {hint}"


def execute(db: Database, statement: str, *parameters: object) -> list[Row]:
    with own_transaction(db):
        return query(db, statement, *parameters)


def select(db: Database, statement: str, *parameters: object) -> list[dict[str, Any]]:
    """Returns rows by column name. As JSON, they do not depend on the connection's adapters or DateStyle."""
    rows = execute(db, f"SELECT pg_catalog.to_json(r)::text FROM ({statement}) r", *parameters)
    return [json.loads(text) for (text,) in rows]


def time_of(epoch: float | str | None) -> datetime | None:
    """None also for infinity, and for a time that datetime cannot represent in every time zone."""
    if epoch is None:
        return None
    try:
        moment = datetime(1970, 1, 1, tzinfo=timezone.utc) + timedelta(seconds=float(epoch))
    except OverflowError:
        return None
    return moment if datetime.min.year < moment.year < datetime.max.year else None


# ---- queues ------------------------------------------------------------------------------------------

TOPICS = """SELECT "group", topics FROM pgcursus.groups WHERE selector = 'queue' ORDER BY 1"""
BACKLOGS = """
    SELECT topic, scheduled, waiting, running, retrying, dead_letters, has_more_dead_letters, paused AS is_paused,
           extract(epoch FROM oldest_waiting_at) AS oldest_waiting_at,
           floor(extract(epoch FROM statement_timestamp() - oldest_waiting_at)) AS age_seconds
      FROM pgcursus.queue_backlogs
     WHERE "group" = %s
     ORDER BY topic"""
CONFIG = """
    SELECT paused AS is_paused, ordered AS is_ordered, max_attempts,
           round(extract(epoch FROM lease) * 1000) AS lease_ms,
           round(extract(epoch FROM backoff) * 1000) AS backoff_ms,
           round(extract(epoch FROM max_backoff) * 1000) AS max_backoff_ms,
           round(extract(epoch FROM max_hold) * 1000) AS max_hold_ms, max_running, max_running_per_key,
           nullif(round(extract(epoch FROM history) * 1000), 0) AS history_ms
      FROM pgcursus.queue_configs
     WHERE "group" = %s"""


@dataclasses.dataclass(frozen=True)
class Backlog:
    """A row of the view queue_backlogs."""

    topic: str
    scheduled: int
    waiting: int
    running: int
    retrying: int
    dead_letters: int | None  # None: the role may not read them
    has_more_dead_letters: bool | None
    is_paused: bool
    oldest_waiting_at: datetime | None
    age_seconds: int | None  # since oldest_waiting_at, on the database's clock


@dataclasses.dataclass(frozen=True)
class QueueConfig:
    """A row of the view queue_configs."""

    is_paused: bool
    is_ordered: bool
    max_attempts: int
    lease_ms: int
    backoff_ms: int | None
    max_backoff_ms: int
    max_hold_ms: int | None
    max_running: int | None
    max_running_per_key: int | None
    history_ms: int | None  # None: the queue has no history


def read_topics(db: Database) -> dict[str, list[str]]:
    """The topics of each queue that the role may see."""
    return {row["group"]: sorted(row["topics"]) for row in select(db, TOPICS)}


def read_backlogs(db: Database, group: str) -> list[Backlog]:
    """One for each topic that the role may consume. This reads all of the queue's jobs in the outbox."""
    backlogs = []
    for row in select(db, BACKLOGS, group):
        row["oldest_waiting_at"] = time_of(row["oldest_waiting_at"])
        backlogs.append(Backlog(**row))
    return backlogs


def read_config(db: Database, group: str) -> QueueConfig | None:
    rows = select(db, CONFIG, group)
    return QueueConfig(**rows[0]) if rows else None


def set_limit(db: Database, group: str, setting: Limit, value: int | None) -> None:
    """None removes the limit."""
    execute(db, f"SELECT pgcursus.configure_queue(%s, {setting} => coalesce(%s::int, -1))", group, value)


def has_history(db: Database, group: str) -> bool:
    config = read_config(db, group)
    return config is not None and config.history_ms is not None


def set_paused(db: Database, group: str, is_paused: bool) -> None:
    execute(db, "SELECT pgcursus.configure_queue(%s, paused => %s)", group, is_paused)


# ---- reading jobs ------------------------------------------------------------------------------------

JOB_COLUMNS = f"""
    j.id, j.state, j.event_type, j.attempts, j.error, extract(epoch FROM j.until) AS until,
    extract(epoch FROM j.timestamp) AS timestamp, extract(epoch FROM j.failed_at) AS failed_at,
    encode(substr(j.key, 1, {MAX_VALUE_BYTES}), 'hex') AS key,
    encode(substr(j.payload, 1, {MAX_VALUE_BYTES}), 'hex') AS payload,
    j.payload_bytes, j.headers, j.metadata, j.partition, j.offset, j.dead_letter_offset,
    extract(epoch FROM j.started_at) AS started_at"""
JOB = f"SELECT {JOB_COLUMNS} FROM pgcursus.describe_job(%s, %s, %s) j"
PAYLOAD = "SELECT payload FROM pgcursus.describe_job(%s, %s, %s)"
PAGE = f"""
    SELECT ARRAY(SELECT job FROM (SELECT {JOB_COLUMNS} FROM unnest(p.jobs) j) job) AS jobs, p.next_page
      FROM pgcursus.list_jobs(%s, %s, state => %s, event_type => %s, max_jobs => %s, page => %s) p"""
PAGE_OF_IDS = """
    SELECT ARRAY(SELECT j.id FROM unnest(p.jobs) j WHERE j.id IS NOT NULL) AS ids, p.next_page
      FROM pgcursus.list_jobs(%s, %s, state => %s, event_type => %s, max_jobs => %s, page => %s) p"""


@dataclasses.dataclass(frozen=True)
class JobDetails:
    """The SQL type job_details. The key and the payload may be truncated, and are bytes unless they are text."""

    id: int
    state: str
    event_type: str | None  # the task
    attempts: int | None
    error: str | None
    until: datetime | None
    timestamp: datetime | None
    failed_at: datetime | None
    key: str | bytes | None
    payload: str | bytes | None
    payload_bytes: int | None
    headers: dict[str, Any] | None
    metadata: str | None
    partition: int | None
    offset: int | None
    dead_letter_offset: int | None
    started_at: datetime | None  # of the running attempt

    @classmethod
    def of(cls, row: dict[str, Any]) -> "JobDetails":
        """Converts JOB_COLUMNS."""
        for name in "until", "timestamp", "failed_at", "started_at":
            row[name] = time_of(row[name])
        for name in "key", "payload":
            if row[name] is not None:
                row[name] = text_or_bytes(bytes.fromhex(row[name]))
        return cls(**row)


@dataclasses.dataclass(frozen=True)
class JobFilter:
    state: str | None = None  # None: all but dead
    task: str | None = None  # None: all


@dataclasses.dataclass(frozen=True)
class Page:
    jobs: list[JobDetails]  # may be empty although further pages follow
    next_page: str | None


@dataclasses.dataclass(frozen=True)
class Selection:
    ids: list[int]
    next_page: str | None  # where further jobs may follow


def text_or_bytes(value: bytes) -> str | bytes:
    if b"\0" in value:
        return value
    is_whole = len(value) < MAX_VALUE_BYTES  # otherwise it may end within a character
    try:
        return codecs.getincrementaldecoder("utf-8")().decode(value, final=is_whole)
    except UnicodeDecodeError:
        return value


def read_job(db: Database, queue: Subscription, id: int) -> JobDetails:
    """The state is "unknown" if there is no such job."""
    [row] = select(db, JOB, queue.group, queue.topic, id)
    return JobDetails.of(row)


def read_payload(db: Database, queue: Subscription, id: int) -> bytes | None:
    """The whole payload, unless the record is gone."""
    [(payload,)] = execute(db, PAYLOAD, queue.group, queue.topic, id)
    return None if payload is None else bytes(payload)


def read_page(db: Database, queue: Subscription, wanted: JobFilter, size: int, start: str | None) -> Page:
    """`start` is the next_page of an earlier call. A call examines about 10,000 jobs at most."""
    [row] = select(db, PAGE, queue.group, queue.topic, wanted.state, wanted.task, min(size, MAX_PAGE_SIZE), start)
    return Page([JobDetails.of(job) for job in row["jobs"]], row["next_page"])


def read_pages(
    db: Database, queue: Subscription, wanted: JobFilter, limit: int, start: str | None = None
) -> Iterator[Page]:
    """Yields pages up to the last one, or until they have `limit` jobs."""
    while limit > 0:
        page = read_page(db, queue, wanted, limit, start)
        yield page
        if page.next_page is None:
            return
        limit -= len(page.jobs)
        start = page.next_page


def read_pages_of_key(db: Database, queue: Subscription, wanted: JobFilter, key: str) -> Iterator[Page]:
    """Yields all pages, with only the jobs of a key. No index has those that are not settled."""
    start = None
    while True:
        page = read_page(db, queue, wanted, MAX_PAGE_SIZE, start)
        yield Page([job for job in page.jobs if has_key(db, queue, job, key)], page.next_page)
        if page.next_page is None:
            return
        start = page.next_page


def has_key(db: Database, queue: Subscription, listed: JobDetails, key: str) -> bool:
    if isinstance(listed.key, str) and len(listed.key.encode()) > MAX_UNCUT_KEY_BYTES and key.startswith(listed.key):
        return read_job(db, queue, listed.id).key == key
    return listed.key == key


def read_selection(
    db: Database, queue: Subscription, wanted: JobFilter, limit: int, seconds: float, start: str | None = None
) -> Selection:
    """The jobs that match now, up to `limit` of them. The search ends with the first page after `seconds`."""
    deadline = time.monotonic() + seconds
    ids: dict[int, None] = {}  # a job that moves between two pages can be in both
    while True:
        size = min(limit - len(ids), MAX_PAGE_SIZE)
        [row] = select(db, PAGE_OF_IDS, queue.group, queue.topic, wanted.state, wanted.task, size, start)
        ids |= dict.fromkeys(row["ids"])
        start = row["next_page"]
        if start is None or len(ids) >= limit or time.monotonic() >= deadline:
            return Selection(list(ids), start)


# ---- the history -------------------------------------------------------------------------------------

ATTEMPT_COLUMNS = f"""
    id, attempt, outcome, error, extract(epoch FROM started_at) AS started_at, extract(epoch FROM ended_at) AS ended_at,
    event_type, encode(substr(key, 1, {MAX_VALUE_BYTES}), 'hex') AS key, extract(epoch FROM "timestamp") AS timestamp"""
ATTEMPTS_OF_QUEUE = """FROM pgcursus.job_attempts a WHERE "group" = %s AND topic = %s"""
RECENT_PERIODS = "1 minute", "1 hour", "1 day", "4000 days"  # the last exceeds any history
ATTEMPTS_OF_JOB = f"SELECT {ATTEMPT_COLUMNS}, result::text {ATTEMPTS_OF_QUEUE} AND id = %s::bigint ORDER BY a.ended_at"


@dataclasses.dataclass(frozen=True)
class EndedAttempt:
    """A row of the view job_attempts, without its result."""

    id: int  # of the job
    attempt: int  # starts again at 1 after a redrive
    outcome: str
    error: str | None
    started_at: datetime | None  # None if it was cancelled before it began
    ended_at: datetime
    event_type: str | None
    key: str | bytes | None
    timestamp: datetime | None  # of the record

    @classmethod
    def of(cls, row: dict[str, Any]) -> "EndedAttempt":
        """Converts ATTEMPT_COLUMNS."""
        for name in "started_at", "ended_at", "timestamp":
            row[name] = time_of(row[name])
        if row["key"] is not None:
            row["key"] = text_or_bytes(bytes.fromhex(row["key"]))
        return cls(**row)


@dataclasses.dataclass(frozen=True)
class JobHistory:
    job: JobDetails  # once the record is gone, its task, key and timestamp come from the history
    attempts: list[EndedAttempt]  # the oldest first
    result: str | None  # JSON


def read_history(db: Database, queue: Subscription, id: int) -> JobHistory | None:
    """None if neither the queue nor its history knows the job. The state is "unknown" if only the history does."""
    job = read_job(db, queue, id)
    while True:
        rows = select(db, ATTEMPTS_OF_JOB, queue.group, queue.topic, id)
        if job.state != "running":
            break
        earlier, job = job, read_job(db, queue, id)  # the rows must not have the attempt that counts as running
        if (job.state, job.attempts) == (earlier.state, earlier.attempts):
            break
    if not rows:
        return None if job.state == "unknown" else JobHistory(job, [], None)
    results = [row.pop("result") for row in rows]
    attempts = [EndedAttempt.of(row) for row in rows]
    if job.timestamp is None:
        last = attempts[-1]
        job = dataclasses.replace(job, event_type=last.event_type, key=last.key, timestamp=last.timestamp)
    return JobHistory(job, attempts, results[-1] if job.state == "completed" else None)


def read_attempts(
    db: Database, queue: Subscription, limit: int, *, key: str | None = None, task: str | None = None
) -> list[EndedAttempt]:
    """The latest attempts, the newest first.

    The view cannot return its rows in that order, so a single query would sort the whole history. Growing periods avoid that.
    """
    filters = {column: value for column, value in (("key_text", key), ("event_type", task)) if value is not None}
    conditions = "".join(f" AND {column} = %s::text" for column in filters)
    statement = f"""
        SELECT {ATTEMPT_COLUMNS} {ATTEMPTS_OF_QUEUE}{conditions} AND ended_at > now() - %s::text::interval
         ORDER BY a.ended_at DESC, id DESC LIMIT %s"""
    for period in RECENT_PERIODS:
        rows = select(db, statement, queue.group, queue.topic, *filters.values(), period, limit)
        if len(rows) == limit:
            break
    return [EndedAttempt.of(row) for row in rows]


# ---- changing jobs -----------------------------------------------------------------------------------


class Action(enum.Enum):
    RETRY = "retry"  # redrives a dead job, and ends the backoff of another
    CANCEL = "cancel"
    DISCARD = "discard"


PARTICIPLES = {Action.RETRY: "retried", Action.CANCEL: "cancelled", Action.DISCARD: "discarded"}
CHANGE_SELECTED = "SELECT changed, skipped FROM pgcursus.change_jobs(%s, %s, %s, ids => %s::bigint[])"
# Unlike change_jobs(), cancel_job() also confirms an earlier cancellation.
CHANGE_ONE = {
    action: f"SELECT changed > 0 FROM pgcursus.change_jobs(%s, %s, '{action.value}', ids => ARRAY[%s::bigint])"
    for action in (Action.RETRY, Action.DISCARD)
} | {Action.CANCEL: "SELECT pgcursus.cancel_job(%s, %s, %s::bigint)"}
CHANGE_MATCHING = """
    SELECT changed, skipped, next_page
      FROM pgcursus.change_jobs(%s, %s, %s, state => %s, event_type => %s, all_jobs => %s, page => %s)"""


@dataclasses.dataclass
class Progress:
    """The result of one transaction, or the sum of several."""

    changed: int = 0
    skipped: int = 0  # their state does not allow the action
    next_page: str | None = None  # where change_matching() continues

    def add(self, step: "Progress") -> None:
        self.changed += step.changed
        self.skipped += step.skipped
        self.next_page = step.next_page


def change_job(db: Database, queue: Subscription, action: Action, id: int) -> bool:
    [(is_done,)] = query(db, CHANGE_ONE[action], queue.group, queue.topic, id)
    return bool(is_done)


async def change_job_async(db: AsyncDatabase, queue: Subscription, action: Action, id: int) -> bool:
    [(is_done,)] = await query_async(db, CHANGE_ONE[action], queue.group, queue.topic, id)
    return bool(is_done)


def change_batch(db: Database, queue: Subscription, action: Action, ids: list[int]) -> Progress:
    [row] = execute(db, CHANGE_SELECTED, queue.group, queue.topic, action.value, ids)
    return Progress(*row)


def change_selected(db: Database, queue: Subscription, action: Action, ids: Sequence[int]) -> Iterator[Progress]:
    """Changes the jobs with these IDs in ascending order, and yields after each JOBS_PER_TRANSACTION of them."""
    distinct = sorted(set(ids))
    for first in range(0, len(distinct), JOBS_PER_TRANSACTION):
        end = first + JOBS_PER_TRANSACTION
        yield change_batch(db, queue, action, distinct[first:end])


def change_matching(
    db: Database, queue: Subscription, action: Action, wanted: JobFilter, start: str | None = None
) -> Iterator[Progress]:
    """Changes the jobs page by page, and yields after each. Without a state, those to which the action applies."""
    selection = action.value, wanted.state, wanted.task, wanted.task is None
    while True:
        [row] = execute(db, CHANGE_MATCHING, queue.group, queue.topic, *selection, start)
        step = Progress(*row)
        yield step
        if step.next_page is None:
            return
        start = step.next_page
