"""Compares the declaration of a queue in the code with what the database has stored, and stores it.

`setup` prints the differences that it removes or keeps, and a worker logs those that it finds.
"""

from __future__ import annotations

import dataclasses
import json
from typing import TYPE_CHECKING

from ._database import Call, Database, Duration, Row, interval, query, seconds
from ._schema import AWAIT_OTHERS

if TYPE_CHECKING:
    from ._queue import Queue

DEFAULT_MAX_ATTEMPTS = 12  # with the default backoff, the last one comes after about 35 minutes
DEFAULT_BACKOFF_SECONDS = 1
DEFAULT_MAX_BACKOFF_SECONDS = 3600
DEFAULT_HISTORY_SECONDS = 7 * 86400
MAX_HISTORY_DAYS = 3650  # what configure_queue() accepts
MAX_RUNNING_PER_KEY = 1000  # likewise
UNLIMITED = -1  # as max_running or max_running_per_key

STORED = """
    SELECT (SELECT t.partitions FROM pgcursus.topics t WHERE t.topic = %s),
           (SELECT bool_and(p.end_offset = 0) FROM pgcursus.partitions p WHERE p.topic = %s),
           EXISTS (SELECT FROM pgcursus.groups g WHERE g."group" = %s AND %s = ANY (g.topics)) AS is_subscribed,
           c.max_attempts, extract(epoch FROM c.backoff)::float8 AS backoff,
           extract(epoch FROM c.max_backoff)::float8 AS max_backoff, c.ordered, c.max_running,
           c.max_running_per_key, extract(epoch FROM c.history)::float8 AS history, c.paused,
           %s = ANY (c.lost_topics) AS was_deleted,
           (SELECT min(o."group")
              FROM pgcursus.queue_configs o
              JOIN pgcursus.groups g USING ("group")
             WHERE o."group" <> %s AND %s = ANY (g.topics) AND (o.ordered OR o.max_running_per_key IS NOT NULL)),
           (SELECT json_object_agg(s.name, json_build_object('cron', s.cron, 'time_zone', s.time_zone,
                                                             'task', s.event_type, 'arguments', s.payload_text,
                                                             'key', s.key_text, 'headers', s.headers))::text
              FROM pgcursus.schedules s
             WHERE starts_with(s.name, %s))
      FROM (SELECT) one
      LEFT JOIN pgcursus.queue_configs c ON c."group" = %s"""
CREATE_TOPIC = "SELECT pgcursus.create_topic(%s, %s::int, settings => %s::text::jsonb, if_not_exists => true)"
ADD_PARTITIONS = "SELECT pgcursus.alter_topic(%s, partitions => %s::int)"
CONFIGURE = """SELECT pgcursus.configure_queue(%s, topic => %s, max_attempts => %s, backoff => %s, max_backoff => %s,
                                               ordered => %s, max_running => %s, max_running_per_key => %s,
                                               history => %s)"""
SCHEDULE = """SELECT pgcursus.schedule(%s, %s, %s, %s, payload => %s::text, event_type => %s, key => %s::text,
                                       headers => %s::text::jsonb)"""
PYTHON_SCHEDULES = "SELECT name FROM pgcursus.schedules WHERE starts_with(name, 'python:') ORDER BY name"
UNSCHEDULE = "SELECT pgcursus.unschedule(name) FROM pgcursus.schedules WHERE name = %s"


@dataclasses.dataclass(frozen=True)
class Schedule:
    cron: str
    time_zone: str
    task: str
    arguments: str  # JSON
    key: str | None
    headers: dict[str, object] | None  # as the JSON of schedule()

    def __str__(self) -> str:
        text = f'"{self.cron}" in {self.time_zone} with {self.arguments}'
        if self.key is not None:
            text += f", key {json.dumps(self.key)}"
        if self.headers is not None:
            text += f", headers {json.dumps(self.headers, sort_keys=True)}"
        return text


@dataclasses.dataclass(frozen=True)
class Settings:
    """The arguments of Queue that the database stores. Durations are seconds, and None means not set."""

    max_attempts: int | None
    backoff: float | None
    max_backoff: float | None
    ordered: bool | None
    max_running: int | None
    max_running_per_key: int | None
    history: float | None

    def with_defaults(self) -> Settings:
        backoff = DEFAULT_BACKOFF_SECONDS if self.backoff is None else self.backoff
        max_backoff = max(DEFAULT_MAX_BACKOFF_SECONDS, backoff) if self.max_backoff is None else self.max_backoff
        return Settings(
            max_attempts=self.max_attempts or DEFAULT_MAX_ATTEMPTS,
            backoff=backoff,
            max_backoff=max_backoff,
            ordered=bool(self.ordered),
            max_running=self.max_running or UNLIMITED,
            max_running_per_key=self.max_running_per_key or UNLIMITED,
            history=DEFAULT_HISTORY_SECONDS if self.history is None else self.history,
        )

    def applied_to(self, stored: Settings | None) -> Settings:
        """The settings that are in effect once these are stored."""
        declared = {name: value for name, value in vars(self).items() if value is not None}
        return dataclasses.replace(stored or self, **declared).with_defaults()


@dataclasses.dataclass(frozen=True)
class StoredQueue:
    partitions: int | None  # None if the topic does not exist
    is_topic_unused: bool  # no record has been appended to it
    is_subscribed: bool  # the group, to the topic
    settings: Settings | None  # None if the group has none
    is_paused: bool
    was_deleted: bool  # and has not been started again
    keyed_group: str | None  # another queue of the topic that is ordered, or has a limit per key
    schedules: dict[str, Schedule]

    @property
    def has_topic(self) -> bool:
        return self.partitions is not None

    @property
    def should_subscribe(self) -> bool:
        """A new group would run all records of a used topic. A deleted one continues after its deletion."""
        return not self.has_topic or self.was_deleted or (self.is_topic_unused and not self.is_subscribed)

    @staticmethod
    def call(queue: Queue) -> Call:
        """The statement whose rows of() converts."""
        topic, group = queue.name, queue.group
        return Call(STORED, [topic, topic, group, topic, topic, group, topic, queue._schedule_prefix, group])

    @classmethod
    def of(cls, rows: list[Row]) -> StoredQueue:
        [(partitions, is_topic_unused, is_subscribed, *settings, is_paused, was_deleted, keyed_group, schedules)] = rows
        stored = Settings(*settings)
        return cls(
            partitions=partitions,
            is_topic_unused=bool(is_topic_unused),
            is_subscribed=is_subscribed,
            settings=None if stored.max_attempts is None else stored,
            is_paused=bool(is_paused),
            was_deleted=bool(was_deleted),
            keyed_group=keyed_group,
            schedules={name: Schedule(**fields) for name, fields in json.loads(schedules or "{}").items()},
        )


@dataclasses.dataclass(frozen=True)
class Difference:
    finding: str  # for a worker's log
    change: str | None  # what store() does about it. None: it keeps the stored value
    is_conflict: bool = False  # the declaration cannot take effect, so store() refuses it


# ---- comparing


def compare(queue: Queue, stored: StoredQueue) -> list[Difference]:
    differences = []
    change: str | None
    if not stored.has_topic:
        differences.append(Difference("the topic does not exist", "created the topic"))
    elif stored.was_deleted:
        finding = f'group "{queue.group}" was deleted, so no job runs until setup starts it again'
        change = f'started the deleted group "{queue.group}" again, with the jobs enqueued since its deletion'
        differences.append(Difference(finding, change))
    elif not stored.is_subscribed:
        finding = (
            f'group "{queue.group}" is not subscribed, so its jobs are not counted. A worker subscribes it, '
            "unless the topic config pgcursus.declared.queues lists only other groups"
        )
        change = f'subscribed group "{queue.group}"' if stored.should_subscribe else None
        differences.append(Difference(finding, change))
    differences += compare_partitions(queue, stored)
    differences += compare_settings(declared_settings(queue), stored.settings)
    differences += find_conflicts(queue, stored)
    differences += compare_schedules(queue._schedules, stored.schedules)
    if stored.is_paused:
        differences.append(Difference("it is paused, so no job runs until it is resumed", change=None))
    return differences


def declared_settings(queue: Queue) -> Settings:
    def as_stored(duration: Duration | None) -> float | None:
        return None if duration is None else round(seconds(duration), 3)

    return Settings(
        max_attempts=queue.max_attempts,
        backoff=as_stored(queue.backoff),
        max_backoff=as_stored(queue.max_backoff),
        ordered=queue.ordered,
        max_running=queue.max_running,
        max_running_per_key=queue.max_running_per_key,
        history=as_stored(queue.history),
    )


def compare_partitions(queue: Queue, stored: StoredQueue) -> list[Difference]:
    """New partitions move keys. The older jobs of a key stay behind, where neither order nor a limit covers them."""
    if queue.partitions is None or stored.partitions is None or queue.partitions == stored.partitions:
        return []
    finding = f"partitions is {queue.partitions} in the code, but {stored.partitions} in the database"
    if queue.partitions < stored.partitions:
        return [conflict(f"{finding}, and a topic cannot lose partitions: declare partitions={stored.partitions}")]
    settings = declared_settings(queue).applied_to(stored.settings)
    is_keyed = settings.ordered or settings.max_running_per_key != UNLIMITED
    keyed_group = queue.group if is_keyed else stored.keyed_group
    if keyed_group is None:
        return [Difference(finding, f"changed partitions from {stored.partitions} to {queue.partitions}")]
    problem = f'adding partitions moves keys, which breaks the order or the limit per key of queue "{keyed_group}"'
    remedy = f"SELECT pgcursus.alter_topic('{queue.name}', partitions => {queue.partitions})"
    return [conflict(f"{finding}, and {problem}: stop enqueueing, let its jobs finish, and then run {remedy}")]


def find_conflicts(queue: Queue, stored: StoredQueue) -> list[Difference]:
    """Finds the declarations that an omitted setting defeats with its stored value."""
    settings = declared_settings(queue).applied_to(stored.settings)
    conflicts = []
    if settings.ordered and (queue.max_running_per_key or UNLIMITED) > 1:
        problem = f"max_running_per_key is {queue.max_running_per_key} in the code, but the queue is ordered"
        conflicts.append(conflict(f"{problem} in the database: declare ordered=False"))
    storing = [task.name for task in queue.tasks.values() if task.store_result]
    if storing and settings.history == 0:
        problem = f'task "{storing[0]}" has store_result, but the queue has no history in the database'
        conflicts.append(conflict(f"{problem}: declare one, such as history=timedelta(days=7)"))
    return conflicts


def conflict(finding: str) -> Difference:
    return Difference(finding, change=None, is_conflict=True)


def compare_settings(declared: Settings, stored: Settings | None) -> list[Difference]:
    if stored is None:
        settings = vars(declared.with_defaults())
        values = ", ".join(f"{name}={show(value)}" for name, value in settings.items() if value != UNLIMITED)
        return [Difference("its settings are not stored", f"stored {values}")]
    if stored.max_backoff == max(DEFAULT_MAX_BACKOFF_SECONDS, stored.backoff or 0) and declared.max_backoff is None:
        stored = dataclasses.replace(stored, max_backoff=declared.with_defaults().max_backoff)  # it follows backoff
    if stored.history is None:  # it was never set, so the queue has none until store() sets the default
        stored = dataclasses.replace(stored, history=0)
        declared = dataclasses.replace(declared, history=declared.with_defaults().history)
    differences = []
    for name, declared_value in vars(declared).items():
        wanted = show(getattr(declared.with_defaults(), name))
        actual = show(getattr(stored.with_defaults(), name))
        if wanted == actual:
            continue
        if declared_value is None:
            finding = f"{name} is {actual} in the database, but the code omits it, so a new queue would get {wanted}"
            differences.append(Difference(finding, change=None))
        else:
            finding = f"{name} is {wanted} in the code, but {actual} in the database"
            differences.append(Difference(finding, f"changed {name} from {actual} to {wanted}"))
    return differences


def show(value: float) -> str:
    return "unlimited" if value == UNLIMITED else str(value).removesuffix(".0")


def compare_schedules(declared: dict[str, Schedule], stored: dict[str, Schedule]) -> list[Difference]:
    differences = []
    for name in sorted(declared.keys() | stored.keys()):
        subject = f'schedule "{name}"'
        if name not in stored:
            finding = f"{subject} is declared, but not stored"
            change = f"added {subject}: {declared[name]}"
        elif name not in declared:
            finding = f"{subject} is stored, but the imported modules do not declare it"
            change = f"removed {subject}, which the imported modules do not declare: {stored[name]}"
        elif declared[name] != stored[name]:
            finding = f"{subject} is {declared[name]} in the code, but {stored[name]} in the database"
            change = f"changed {subject} from {stored[name]} to {declared[name]}"
        else:
            continue
        differences.append(Difference(finding, change))
    return differences


# ---- storing


def store(db: Database, queue: Queue) -> list[str]:
    """Implements Queue.create()."""
    call = StoredQueue.call(queue)
    stored = StoredQueue.of(query(db, call.statement, *call.parameters))
    differences = compare(queue, stored)
    for difference in differences:
        if difference.is_conflict:
            raise ValueError(f'queue "{queue.name}": {difference.finding}')
    if not stored.has_topic:
        query(db, CREATE_TOPIC, queue.name, queue.partitions, json.dumps({"pgcursus.declared.queues": [queue.group]}))
    elif queue.partitions not in (None, stored.partitions):
        query(db, ADD_PARTITIONS, queue.name, queue.partitions)
    store_settings(db, queue, stored)
    for name in stored.schedules.keys() - queue._schedules.keys():
        query(db, UNSCHEDULE, name)
    for name, schedule in queue._schedules.items():
        headers = None if schedule.headers is None else json.dumps(schedule.headers)
        record = [schedule.arguments, schedule.task, schedule.key, headers]
        query(db, SCHEDULE, name, queue.name, schedule.cron, schedule.time_zone, *record)
    return [f'queue "{queue.name}": {each.change or each.finding}' for each in differences]


def store_all(db: Database, queues: list[Queue]) -> list[str]:
    """Also reports the schedules of other queues. Those may have been removed from the code, or be another program's."""
    query(db, AWAIT_OTHERS)
    lines = [line for queue in queues for line in queue.create(db)]
    prefixes = tuple(queue._schedule_prefix for queue in queues)
    for (name,) in query(db, PYTHON_SCHEDULES):
        if not name.startswith(prefixes):
            lines.append(f'kept schedule "{name}", whose queue is not declared: pgcursus.unschedule() removes it')
    return lines


def store_settings(db: Database, queue: Queue, stored: StoredQueue) -> None:
    topic = queue.name if stored.should_subscribe else None
    max_attempts = queue.max_attempts
    if max_attempts is None and stored.settings is None:
        max_attempts = DEFAULT_MAX_ATTEMPTS
    history = queue.history
    if history is None and (stored.settings is None or stored.settings.history is None):
        history = DEFAULT_HISTORY_SECONDS
    retries = [max_attempts, interval(queue.backoff), interval(queue.max_backoff)]
    limits = [queue.ordered, queue.max_running, queue.max_running_per_key]
    query(db, CONFIGURE, queue.group, topic, *retries, *limits, interval(history))
