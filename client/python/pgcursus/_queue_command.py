"""The `queue` commands. Their words, fields and exit statuses follow client/cli/commands/queue_jobs.c and queue.c."""

import dataclasses
import re
from collections.abc import Iterator
from typing import Any

import psycopg

from . import _operations as operations
from ._operations import PARTICIPLES, Action, Backlog, JobFilter, Limit, Page, Progress, Subscription
from ._output import Fields, Output
from ._queue_options import QueueOptions

EXIT_REJECTED = 1
EXIT_UNUSABLE = 2  # a usage or connection error
EXIT_INTERRUPTED = 130
TASK_SAMPLE = 200  # jobs whose tasks are named if --task matches none

BACKLOG_COLUMNS = {
    "SCHEDULED": "states.scheduled",
    "WAITING": "states.waiting",
    "RUNNING": "states.running",
    "RETRYING": "states.retrying",
    "DEAD LETTERS": "dead_letters",
    "AGE SECONDS": "age_seconds",
}
QUEUE_COLUMNS = {"QUEUE": "group", "PAUSED": "is_paused", **BACKLOG_COLUMNS, "TOPICS": "topics"}
QUEUE_PROPERTIES = {
    "QUEUE": "group",
    "PAUSED": "is_paused",
    "ORDERED": "is_ordered",
    "MAX ATTEMPTS": "policy.max_attempts",
    "LEASE MS": "policy.lease_ms",
    "BACKOFF MS": "policy.backoff_ms",
    "MAX BACKOFF MS": "policy.max_backoff_ms",
    "MAX HOLD MS": "policy.max_hold_ms",
    "MAX RUNNING": "policy.max_running",
    "MAX RUNNING PER KEY": "policy.max_running_per_key",
    "HISTORY MS": "policy.history_ms",
}
JOB_COLUMNS = {
    "TOPIC": "topic",
    "ID": "id",
    "STATE": "state",
    "ATTEMPTS": "attempts",
    "UNTIL": "until",
    "TASK": "event_type",
    "LAST ERROR": "error",
}
DEAD_LETTER_COLUMNS = {
    "TOPIC": "topic",
    "ID": "id",
    "ATTEMPTS": "attempts",
    "FAILED AT": "failed_at",
    "TASK": "event_type",
    "ERROR": "error",
}
JOB_PROPERTIES = {
    "ID": "id",
    "STATE": "state",
    "ATTEMPTS": "attempts",
    "LAST ERROR": "error",
    "FAILED AT": "failed_at",
    "UNTIL": "until",
    "PARTITION": "partition",
    "OFFSET": "offset",
    "TIMESTAMP": "timestamp",
    "TASK": "event_type",
    "METADATA": "metadata",
    "HEADERS": "headers",
    "KEY": "key",
    "PAYLOAD BYTES": "payload_bytes",
    "PAYLOAD": "payload",
    "RESULT": "result",
}
ATTEMPT_COLUMNS = {"ATTEMPT": "attempt", "OUTCOME": "outcome", "STARTED AT": "started_at", "ENDED AT": "ended_at"}
HISTORY_COLUMNS = {
    "TOPIC": "topic",
    "ID": "id",
    **ATTEMPT_COLUMNS,
    "KEY": "key",
    "TASK": "event_type",
    "ERROR": "error",
}
# The states in which --task looks for jobs, as in JobFilter.
SEARCHED_STATES: dict[Action, list[str | None]] = {
    Action.RETRY: ["retrying", "dead"],
    Action.CANCEL: [None],
    Action.DISCARD: ["dead"],
}
REQUIRED_STATES = {
    Action.RETRY: "dead, in a backoff or postponed",
    Action.CANCEL: 'scheduled, waiting or retrying. For a dead job, use "discard"',
    Action.DISCARD: 'dead. For a job that is still to run, use "cancel"',
}


class Failure(Exception):
    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status


def run_queue_command(db: psycopg.Connection[Any], options: QueueOptions, output: Output) -> int:
    """Returns the exit status. `db` should be in autocommit mode."""
    try:
        QueueCommand(db, options, output).run()
    except Failure as failure:
        output.notice(str(failure))
        return failure.status
    except psycopg.Error as error:
        output.notice(operations.explain(error))
        return EXIT_UNUSABLE if db.closed else EXIT_REJECTED
    except UnicodeEncodeError:
        output.notice("an argument is not valid text in the encoding of the connection")
        return EXIT_UNUSABLE
    except KeyboardInterrupt:
        output.notice("interrupted")
        return EXIT_INTERRUPTED
    if output.write_error is not None and not isinstance(output.write_error, BrokenPipeError):
        output.notice(f"cannot write to standard output: {output.write_error.strerror}")
        return EXIT_UNUSABLE
    return 0


@dataclasses.dataclass(frozen=True)
class Selection:
    queues: list[Subscription]  # exactly one if there are IDs
    ids: list[int]


@dataclasses.dataclass(frozen=True)
class QueueCommand:
    db: psycopg.Connection[Any]
    options: QueueOptions
    output: Output

    def run(self) -> None:
        match self.options.subcommand:
            case "list":
                self.output.table(QUEUE_COLUMNS, self._queue_rows())
            case "describe":
                self._describe()
            case "pause":
                self._set_paused(True)
            case "resume":
                self._set_paused(False)
            case "limit":
                self._set_max_running()
            case "jobs":
                self._list_jobs(self.options.state)
            case "dead-letters":
                self._list_jobs("dead")
            case "job":
                self._show_job()
            case "history":
                self.output.table(HISTORY_COLUMNS, self._attempt_rows())
            case action:
                self._change(Action(action))

    # ---- arguments -----------------------------------------------------------------------------------

    def _existing_topics(self) -> list[str]:
        """Every command checks the name, because the SQL functions would create a misspelled queue."""
        topics = operations.read_topics(self.db)
        if self.options.group not in topics:
            known = f"the queues are {', '.join(topics)}" if topics else "the role sees no queue in this database"
            raise Failure(EXIT_REJECTED, f'unknown queue "{self.options.group}": {known}')
        return topics[self.options.group]

    def _select(self, topic_may_be_id: bool) -> Selection:
        """Resolves GROUP [TOPIC] [ID ...]. A number in the place of TOPIC is an ID, unless a topic has that name."""
        group = self.options.group
        topic = self.options.topic
        topics = self._existing_topics()
        words = list(self.options.ids)
        if topic is not None:
            if topic in topics:
                topics = [topic]
            elif topic_may_be_id and re.fullmatch(r"-?[0-9]+", topic):
                words.insert(0, topic)
            else:
                raise Failure(EXIT_REJECTED, f'queue "{group}" has no topic "{topic}": it has {", ".join(topics)}')
        try:
            ids = [operations.parse_id(word) for word in words]
        except ValueError as error:
            raise Failure(EXIT_UNUSABLE, str(error)) from None
        if not topics:
            raise Failure(EXIT_REJECTED, f'queue "{group}" has no topics')
        if ids and len(topics) > 1:
            raise Failure(EXIT_UNUSABLE, f'queue "{group}" has several topics: specify one before the job ID')
        return Selection([Subscription(group, topic) for topic in topics], list(dict.fromkeys(ids)))

    # ---- queues --------------------------------------------------------------------------------------

    def _backlogs(self, group: str, topics: list[str]) -> list[Backlog]:
        backlogs = operations.read_backlogs(self.db, group)
        if len(backlogs) < len(topics):
            self.output.notice(f"{group} has topics that the role may not consume, whose jobs were not counted")
        if any(backlog.has_more_dead_letters for backlog in backlogs):
            self.output.notice(f"{group} may have more dead letters than were counted")
        return backlogs

    def _queue_rows(self) -> Iterator[Fields]:
        for group, topics in operations.read_topics(self.db).items():
            backlogs = self._backlogs(group, topics)
            if backlogs:
                yield {"group": group, "is_paused": backlogs[0].is_paused, "topics": topics} | sum_backlogs(backlogs)

    def _describe(self) -> None:
        group = self.options.group
        topics = self._existing_topics()
        config = operations.read_config(self.db, group)
        if config is None:
            raise Failure(EXIT_REJECTED, f'permission denied for the configuration of queue "{group}"')
        details = [{"topic": each.topic} | sum_backlogs([each]) for each in self._backlogs(group, topics)]
        policy = dataclasses.asdict(config)
        flags = {name: policy.pop(name) for name in ("is_paused", "is_ordered")}
        fields = {"group": group, **flags, "topics": topics, "topic_details": details, "policy": policy}
        self.output.properties(QUEUE_PROPERTIES, fields)
        if not self.output.is_json:
            self.output.line("")
            self.output.table({"TOPIC": "topic"} | BACKLOG_COLUMNS, details)

    def _set_paused(self, is_paused: bool) -> None:
        group = self.options.group
        self._existing_topics()
        operations.set_paused(self.db, group, is_paused)
        if self.output.is_json:
            self.output.json({"group": group, "is_paused": is_paused})
        else:
            self.output.line(f"queue {group} is {'paused' if is_paused else 'not paused'}")

    def _set_max_running(self) -> None:
        group, max_running = self.options.group, self.options.max_running
        self._existing_topics()
        setting: Limit = "max_running_per_key" if self.options.per_key else "max_running"
        operations.set_limit(self.db, group, setting, max_running)
        if self.output.is_json:
            self.output.json({"group": group, setting: max_running})
        else:
            self.output.line(f"set {setting} of queue {group} to {max_running or 'none'}")

    # ---- reading jobs --------------------------------------------------------------------------------

    def _list_jobs(self, state: str | None) -> None:
        columns = DEAD_LETTER_COLUMNS if state == "dead" else JOB_COLUMNS
        self.output.table(columns, self._job_rows(JobFilter(state, self.options.task)))

    def _job_rows(self, wanted: JobFilter) -> Iterator[Fields]:
        queues = self._select(topic_may_be_id=False).queues
        found = 0
        for queue in queues:
            for page in self._pages(queue, wanted):
                found += len(page.jobs)
                for job in page.jobs:
                    yield vars(job) | {"topic": queue.topic}
                if self.output.write_error is not None:
                    return
            if page.next_page is not None:
                self.output.notice(f"{queue.topic} may have more jobs; see --limit")
        if self.options.key is not None and found == 0:
            self.output.notice('for the ended attempts of a key, use the command "history"')
        elif wanted.task is not None and found == 0:
            self._report_unknown_task(queues, [wanted.state], may_fail=False)

    def _pages(self, queue: Subscription, wanted: JobFilter) -> Iterator[Page]:
        """The last page has a next_page if the limit has ended the list."""
        left = self.options.limit
        if self.options.key is None:
            yield from operations.read_pages(self.db, queue, wanted, left)
            return
        for page in operations.read_pages_of_key(self.db, queue, wanted, self.options.key):
            if len(page.jobs) > left:
                yield Page(page.jobs[:left], next_page="")
                return
            yield page
            left -= len(page.jobs)

    def _attempt_rows(self) -> Iterator[Fields]:
        queues = self._select(topic_may_be_id=False).queues
        if not operations.has_history(self.db, self.options.group):
            raise Failure(EXIT_REJECTED, no_history(self.options.group))
        limit = self.options.limit
        for queue in queues:
            attempts = operations.read_attempts(self.db, queue, limit + 1, key=self.options.key, task=self.options.task)
            for attempt in attempts[:limit]:
                yield vars(attempt) | {"topic": queue.topic}
            if len(attempts) > limit:
                self.output.notice(f"{queue.topic} has more attempts; see --limit")

    def _report_unknown_task(self, queues: list[Subscription], states: list[str | None], *, may_fail: bool) -> None:
        """A change fails only if other tasks have jobs, because the name may then be misspelled."""
        tasks: set[str] = set()
        for queue in queues:
            for state in states:
                page = operations.read_page(self.db, queue, JobFilter(state), TASK_SAMPLE, None)
                tasks.update(job.event_type for job in page.jobs if job.event_type)
        others = f". There are jobs of {', '.join(sorted(tasks))}" if tasks else ""
        message = f'no job of task "{self.options.task}" was found{others}'
        if may_fail and tasks:
            raise Failure(EXIT_REJECTED, message)
        self.output.notice(message)

    def _show_job(self) -> None:
        selection = self._select(topic_may_be_id=False)
        [queue] = selection.queues
        [id] = selection.ids
        history = operations.read_history(self.db, queue, id)
        if history is None:
            raise Failure(EXIT_REJECTED, f'queue "{queue.group}" has no job {id}, or retention has removed it')
        names = [*ATTEMPT_COLUMNS.values(), "error"]
        attempts = [{name: getattr(attempt, name) for name in names} for attempt in history.attempts]
        is_kept = bool(attempts) or operations.has_history(self.db, queue.group)
        fields = vars(history.job) | {"result": history.result, "history": attempts if is_kept else None}
        self.output.properties(JOB_PROPERTIES, fields)
        if self.output.is_json:
            return
        if attempts:
            self.output.line("")
            self.output.table(ATTEMPT_COLUMNS | {"ERROR": "error"}, attempts)
        else:
            self.output.notice("the history has no attempt of this job" if is_kept else no_history(queue.group))

    # ---- changing jobs -------------------------------------------------------------------------------

    def _change(self, action: Action) -> None:
        selection = self._select(topic_may_be_id=True)
        selectors = [given for given in (selection.ids, self.options.task, self.options.all) if given]
        if len(selectors) != 1:
            raise Failure(EXIT_UNUSABLE, "specify either job IDs, --task or --all")
        if selection.ids and action in (Action.RETRY, Action.CANCEL):
            skipped = self._change_each(action, selection)
        else:
            skipped = self._change_and_count(action, selection)
        if selection.ids and skipped > 0:
            problem = f"{skipped} of {len(selection.ids)} jobs could not be {PARTICIPLES[action]}"
            raise Failure(EXIT_REJECTED, f"{problem}: a job must be {REQUIRED_STATES[action]}")

    def _change_each(self, action: Action, selection: Selection) -> int:
        """Prints a row for each job, also after an error. Returns the number of skipped jobs."""
        [queue] = selection.queues
        rows = []
        try:
            for id in selection.ids:
                is_done = operations.change_batch(self.db, queue, action, [id]).changed > 0
                state = operations.read_job(self.db, queue, id).state
                rows.append({"id": id, "is_done": is_done, "state": state, "topic": queue.topic})
        finally:
            if rows:
                self.output.table({"ID": "id", "DONE": "is_done", "STATE": "state"}, rows)
        return len([row for row in rows if not row["is_done"]])

    def _change_and_count(self, action: Action, selection: Selection) -> int:
        """Prints a row for each topic, also after an error. Returns the number of skipped jobs."""
        totals: dict[str, Progress] = {}
        try:
            for queue in selection.queues:
                for step in self._steps(action, queue, selection.ids):
                    totals.setdefault(queue.topic, Progress()).add(step)
        finally:
            name = PARTICIPLES[action]
            rows = [{"topic": topic, name: total.changed, "skipped": total.skipped} for topic, total in totals.items()]
            if rows:
                self.output.table({"TOPIC": "topic", name.upper(): name, "SKIPPED": "skipped"}, rows)
        if self.options.task is not None and all(total.changed + total.skipped == 0 for total in totals.values()):
            self._report_unknown_task(selection.queues, SEARCHED_STATES[action], may_fail=True)
        return sum(total.skipped for total in totals.values())

    def _steps(self, action: Action, queue: Subscription, ids: list[int]) -> Iterator[Progress]:
        if ids:
            return operations.change_selected(self.db, queue, action, ids)
        return operations.change_matching(self.db, queue, action, JobFilter(task=self.options.task))


def no_history(group: str) -> str:
    return f'queue "{group}" keeps no history of attempts and results: declare its argument history'


def sum_backlogs(backlogs: list[Backlog]) -> dict[str, Any]:
    dead_letters = [each.dead_letters for each in backlogs if each.dead_letters is not None]
    return {
        "states": {
            "scheduled": sum(each.scheduled for each in backlogs),
            "waiting": sum(each.waiting for each in backlogs),
            "running": sum(each.running for each in backlogs),
            "retrying": sum(each.retrying for each in backlogs),
        },
        "dead_letters": sum(dead_letters) if dead_letters else None,
        "has_more_dead_letters": any(each.has_more_dead_letters for each in backlogs),
        "oldest_waiting_at": min((each.oldest_waiting_at for each in backlogs if each.oldest_waiting_at), default=None),
        "age_seconds": max((each.age_seconds for each in backlogs if each.age_seconds is not None), default=None),
    }
