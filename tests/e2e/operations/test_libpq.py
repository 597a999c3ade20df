"""The broker uses libpq as its manual describes."""

import contextlib
import socket
import threading

import pytest

from deployment import port_of_dsn, wait_for_discovery
from harness import SLOWNESS, dsn_with, sql
from proxy import Proxy

pytestmark = pytest.mark.slow

READY = b"Z\0\0\0\5I"  # ReadyForQuery


class JoiningProxy(Proxy):
    """Once armed, it holds a response on the listening connection until an append's notification follows.

    It delivers both in one segment, as a busy broker would read them, and nothing more on that connection.
    """

    def __init__(self, connect):
        self.listening, self.is_armed, self.is_holding = [], False, threading.Event()
        super().__init__(connect)

    def _copy(self, source, target, lost, watched=False):
        held = b""
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                if watched and b"listen_for_notifications" in data and target not in self.listening:
                    self.listening.append(target)
                if held or (self.is_armed and source in self.listening and data.endswith(READY)):
                    held += data
                    self.is_holding.set()
                    if b"_append\0" in held:
                        target.sendall(held)
                        return
                else:
                    target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)


def test_a_notification_behind_a_result_wakes_the_consumer(start_broker, database):
    sql(database, "SELECT pgcursus.create_topic('t', 1)")
    with JoiningProxy(lambda: socket.create_connection(("127.0.0.1", port_of_dsn(database)))) as proxy:
        writer = start_broker(database)
        reader = start_broker(dsn_with(database, port=proxy.port, sslmode="disable"), wait_poll_interval_ms=3600000)
        with reader.client() as consumer, writer.client() as producer:
            wait_for_discovery(reader, writer)
            request = consumer.send("CONSUME", dict(topic="t", partition=0, offset=0, member="m", wait_ms=30000))
            connection_count, proxy.is_armed = len(proxy.listening), True
            assert proxy.is_holding.wait(10 * SLOWNESS)
            producer.publish("t", "record")
            assert len(consumer.response(request, "CONSUME").batch.records) == 1
            assert len(proxy.listening) == connection_count, "only a reconnection has woken the consumer"
        reader.kill()
