"""The workloads of combined.py that publish and cancel delayed records. The body of a payload is the due time."""

import time

from combined_rules import DELAYED
from combined_workloads import IdempotentCrs2Producer, Producer, Sql, Srwv, value_of

HEADER = "cursus-deliver-at"


class Delaying(Producer):
    pause = 0.15

    def step(self):
        self.delay(self.random.uniform(0, 3))

    def delay(self, seconds):
        """Returns the WRITE operation and the result of send()."""
        deliver_at = int((time.time() + seconds) * 1000)
        write, payload = self.new_write(self.random.choice(self.partitions), b"%d" % deliver_at)
        write.deliver_at = deliver_at
        return self.perform(write, lambda: dict(response=self.send(write, payload)))


class SrwvDelayer(Srwv, Delaying):
    def send(self, write, payload):
        records = [(None, payload, [(HEADER, b"%d" % write.deliver_at)])]
        self.connection.call("produce", topic=DELAYED, partition=write.partition[1], records=records)


class Crs2Delayer(Delaying, IdempotentCrs2Producer):
    """Mixes delayed and immediate records in one sequence, and repeats each until it is acknowledged."""

    def step(self):
        self.delay(self.random.uniform(-2, 3))

    def fields(self, write):
        return dict(metadata=f'{{"{HEADER}": {write.deliver_at}}}')


class SqlDelayer(Sql, Delaying):
    """Cancels some of its records at about their due time."""

    def step(self):
        if self.random.random() < 0.5:
            return super().step()
        write = self.delay(0.15)
        self.stopping.wait(self.random.uniform(0, 0.3))

        def cancel():
            [[has_won]] = self.execute("SELECT pgcursus.cancel_delayed(%s, %s::bigint)", DELAYED, write.response)
            return dict(outcome="OK" if has_won else "failed")

        self.perform(self.begin("CANCEL", value=write.value), cancel)

    def send(self, write, payload):
        return self.execute(
            """SELECT pgcursus.publish(%s, payload => %s::bytea, partition => %s::int,
                                       deliver_at => to_timestamp(%s::bigint / 1000.0))""",
            DELAYED,
            payload,
            write.partition[1],
            write.deliver_at,
        )[0][0]


class SqlBurster(Sql, Producer):
    """Publishes more than one step of the relay or of delayed delivery takes, which then has a backlog."""

    pause, is_steady = 5, False
    RECORDS = 2100

    def step(self):
        deliver_at = int((time.time() + 0.5) * 1000) if self.random.random() < 0.5 else None
        partition = self.random.choice(self.partitions)
        writes, payloads = zip(*(self.new_write(partition, b"%d" % (deliver_at or 0)) for _ in range(self.RECORDS)))
        outcome = None
        try:
            self.execute(
                """SELECT pgcursus.publish_many(%s, NULL::text[], %s::bytea[], %s::int,
                                                deliver_at => array_fill(to_timestamp(%s::bigint / 1000.0), ARRAY[%s::int]))""",
                DELAYED,
                list(payloads),
                partition[1],
                deliver_at,
                self.RECORDS,
            )
            outcome = "OK"
            self.round.coverage["bursts published"] += 1
        finally:
            for write in writes:
                self.record(write, outcome, deliver_at=deliver_at)


def append_times(session):
    """value -> Unix milliseconds at which it entered the log, rounded up."""
    query = (
        "SELECT payload, ceil(extract(epoch FROM appended_at) * 1000)::bigint FROM pgcursus.raw_records"
        " WHERE is_committed AND topic = %s"
    )
    return {value_of(payload): at for payload, at in session.execute(query, [DELAYED])}


def producers(round):
    return [
        SrwvDelayer(round, "srwv-delayed", DELAYED),
        Crs2Delayer(round, "crs2-delayed", DELAYED),
        SqlDelayer(round, "publish-delayed", DELAYED),
        SqlBurster(round, "publish-bursts", DELAYED),
    ]


def consumers(round):
    return []
