"""Clients of the transaction checker that save several events at once, as Cursus's SDKs do, and their rule (T12).

The writers compete for two streams, and load them in pages. An event's payload is `WRITER EPOCH NUMBER/COUNT`.
"""

import itertools
import time

from world import Client

TOPIC, KEYS = "aggregates", ("ann", "bob")
PAGE_EVENTS = 20


class BatchWriter(Client):
    allowed = (
        "stream_version_conflict",
        "transaction_stream_failed",  # the other writer has reserved the stream, or the transaction has timed out
        "transaction_aborted",
        "producer_fenced",  # by its own INIT_PRODUCER_ID whose response was lost
    )

    def __init__(self, world, name, calm):
        super().__init__(world, name)
        self.calm = calm
        self.batches = []  # the committed ones: (key, first version, payloads)
        self.loads = []  # (key, payloads)

    def call(self, command, read=None, **fields):
        """Repeats the request until it gets a response. Returns the operation."""
        while True:
            loses_reply = self.random.random() < 0.05
            done = self.send(command, fields, None, read, f"{command} for events", loses_reply)
            if done.outcome:
                return done
            time.sleep(0.03)

    def read_page(self, response):
        records = self.connection.response(response.request_id).batch.records
        return dict(envelope=response.json, payloads=[record.payload.decode() for record in records])

    def load(self, key):
        fields, payloads = dict(topic=TOPIC, key=key, max_events=PAGE_EVENTS), []
        while (page := self.call("READ_STREAM", self.read_page, **fields)).outcome == "OK":
            payloads += page.payloads
            if not page.envelope["has_more"]:
                break
            fields["from_version"] = page.envelope["next_version"]
            fields.setdefault("through_version", page.envelope["stream_version"])
            fields.setdefault("replay_identity", page.envelope["replay_identity"])
        self.loads.append((key, payloads))
        return payloads

    def save(self, key):
        version = len(self.load(key)) + 1
        session = self.call("INIT_PRODUCER_ID", lambda r: dict(session=r.ok_fields), transactional_id=self.name).session
        if self.send("BEGIN_TXN", session, kind="BEGIN_TXN for events").outcome != "OK":
            return
        count = self.random.randint(2, 5)
        payloads = [f"{self.name} {session['epoch']} {number}/{count}" for number in range(1, count + 1)]
        stream = dict(session, topic=TOPIC, key=key)
        is_complete = all(
            self.call(
                "TXN_APPEND_STREAM", **stream, expected_version=version + n, seqNum=n + 1, message=payload
            ).outcome
            == "OK"
            for n, payload in enumerate(payloads)
        )
        result = "commit" if is_complete and self.random.random() < 0.85 else "abort"
        if self.call("END_TXN", **session, result=result).outcome == "OK" and result == "commit":
            self.batches.append((key, version, payloads))

    def run(self):
        while not self.calm.is_set():
            self.save(self.random.choice(KEYS))
            time.sleep(0.1)
        self.drop()


def check_batches(writers):
    """Each stream consists of exactly the committed batches, at their versions, and every load ended between two."""
    streams = {key: writers[0].load(key) for key in KEYS}
    writers[0].drop()
    for key, stored in streams.items():
        batches = sorted(batch for writer in writers for batch in writer.batches if batch[0] == key)
        assert len(batches) > 1, f"{key} has too few batches"
        assert stored == [payload for _, _, payloads in batches for payload in payloads], key
        ends = list(itertools.accumulate((len(payloads) for _, _, payloads in batches), initial=0))
        assert [version - 1 for _, version, _ in batches] == ends[:-1], key
        for loaded in (payloads for writer in writers for other, payloads in writer.loads if other == key):
            assert len(loaded) in ends and loaded == stored[: len(loaded)], (key, loaded[-6:])
