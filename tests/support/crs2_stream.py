"""A CRS2 STREAM subscription."""

import time

import pytest

import crs2client as crs2
from crs2client import Closed
from harness import SLOWNESS


class Stream:
    """A connection with an open stream. Checks that every frame is a stream frame of its request."""

    def __init__(self, broker, topic, group="g", partition=0, compressions=(0,), **fields):
        self.client = broker.client(compressions)
        self.request_id = self.client.send("STREAM", dict(topic=topic, partition=partition, group=group, **fields))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.client.close()

    def frame(self, within=20.0):
        self.client.sock.settimeout(within * SLOWNESS)
        frame = self.client.recv()
        assert (frame.kind, frame.request_id) == (crs2.STREAM, self.request_id)
        assert frame.command == self.client.commands["STREAM"]
        return frame

    def data(self, within=20.0):
        """Returns the records of the next data frame, skipping keepalives."""
        deadline = time.monotonic() + within * SLOWNESS
        while True:
            assert time.monotonic() < deadline, "nothing but keepalives"
            frame = self.frame(within)
            assert frame.status == crs2.OK, frame.payload
            if frame.payload:
                assert frame.batch.records, "a data frame without a record"
                return frame.batch.records

    def records(self, count, within=20.0):
        out = []
        while len(out) < count:
            out += self.data(within)
        return out

    def payloads(self, count, within=20.0):
        return [record.payload for record in self.records(count, within)]

    def end(self, within=20.0):
        """Returns the fields of the close frame and checks that the connection closes after it."""
        deadline = time.monotonic() + within * SLOWNESS
        while True:
            assert time.monotonic() < deadline, "no close frame"
            frame = self.frame(within)
            if frame.status != crs2.STREAM_END:
                continue
            words = frame.text.split(" ")
            assert words[:2] == ["STREAM_CONTROL", "type=CLOSE"]
            with pytest.raises(Closed):
                self.client.recv()
            return dict(word.split("=", 1) for word in words[2:])

    def is_quiet(self, seconds):
        try:
            frame = self.frame(seconds / SLOWNESS)
        except TimeoutError:
            return True
        return frame.payload == b""
