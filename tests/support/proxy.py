"""A TCP proxy between a broker and PostgreSQL that drops responses on demand."""

import contextlib
import socket
import threading

READY_IN_TRANSACTION = b"Z\0\0\0\5T"  # ReadyForQuery within a transaction


class Proxy:
    """Forwards local TCP connections to PostgreSQL."""

    def __init__(self, connect):
        """`connect()` returns a new socket to PostgreSQL."""
        self.connect, self.sockets, self.is_mute, self.trigger = connect, set(), False, None
        self.losses = set()  # one event per connection; once set, responses are dropped
        self.triggered = threading.Event()
        self.round_trips = 0  # within transactions
        self.before_request = lambda: None  # delays each piece of data for PostgreSQL until it returns
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.listener.close()
        self.cut()

    def drop_response_to(self, text):
        """Drops all responses on the next connection that sends `text`. Its requests are still forwarded.

        From then until the next cut(), new connections are accepted but not forwarded.
        """
        self.triggered.clear()
        self.trigger = text

    def cut(self, mute=False):
        """Closes all connections. With `mute`, new ones are accepted but not forwarded until the next cut()."""
        self.is_mute = mute
        for lost in list(self.losses):  # first, or a retry could succeed on one not yet closed
            lost.set()
        for one in list(self.sockets):
            with contextlib.suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                client, _ = self.listener.accept()
                threading.Thread(target=self._serve, args=(client,), daemon=True).start()

    def _serve(self, client):
        self.sockets.add(client)
        if self.is_mute:
            with contextlib.suppress(OSError):
                while client.recv(65536):
                    pass
        else:
            server, lost = self.connect(), threading.Event()
            self.sockets.add(server)
            self.losses.add(lost)
            threading.Thread(target=self._copy, args=(server, client, lost), daemon=True).start()
            self._copy(client, server, lost, watched=True)
            self.sockets.discard(server)
            self.losses.discard(lost)
        self.sockets.discard(client)

    def _copy(self, source, target, lost, watched=False):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                if watched and self.trigger and self.trigger in data:
                    self.trigger, self.is_mute = None, True
                    lost.set()
                    self.triggered.set()
                if watched:
                    self.before_request()
                else:
                    self.round_trips += data.count(READY_IN_TRANSACTION)
                if watched or not lost.is_set():
                    target.sendall(data)
        for one in (source, target):
            with contextlib.suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)
