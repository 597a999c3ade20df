"""A real S3 server for the tests of tiered storage, with a proxy that injects faults.

The fixtures are `object_store`, one server for each test file, and `bucket`, a new prefix with its own proxy. Without
pytest, use ObjectStore(directory), new_bucket() and stop().
"""

import contextlib
import hashlib
import hmac
import http.client
import itertools
import socket
import subprocess
import tempfile
import threading
import time
import urllib.parse
from xml.etree import ElementTree

import pytest

import harness

TOOL = harness.ROOT / "tools" / "private-s3"
BUCKET = "pgcursus"
FAULTS = (None, "error", "drop", "lose_response", "truncate", "corrupt")
CONNECTION_HEADERS = ("connection", "content-length", "transfer-encoding")
UNAVAILABLE = b"<Error><Code>SlowDown</Code><Message>Injected fault.</Message></Error>"


def is_available():
    """Installs the server if it is missing. Returns False if that is impossible."""
    return subprocess.run([TOOL, "install"], capture_output=True).returncode == 0


class ObjectStore:
    """A server with its data in `directory`. `environment` has the AWS_* variables for a client."""

    def __init__(self, directory):
        self.buckets, self.numbers = [], itertools.count()
        # The server stops when this pipe closes, even if the test's process is killed.
        self.guard = subprocess.Popen(
            ["sh", "-c", '"$0" start "$1"; exec >&-; read -r _; "$0" stop "$1"', TOOL, directory],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            start_new_session=True,
        )
        with self.guard.stdout as lines:
            self.environment = dict(line.strip().split("=", 1) for line in lines)
        assert self.environment, "the S3 server did not start"
        self.endpoint = self.environment.pop("AWS_ENDPOINT_URL_S3")
        self.port = urllib.parse.urlsplit(self.endpoint).port

    def new_bucket(self, tls=None):
        """Returns an empty Bucket. With an ssl.SSLContext, its proxy serves HTTPS."""
        self.buckets.append(Bucket(self, f"test-{next(self.numbers)}", tls))
        return self.buckets[-1]

    def stop(self):
        for bucket in self.buckets:
            bucket.close()
        self.guard.stdin.close()
        self.guard.wait()

    def request(self, method, key="", parameters=(), body=b""):
        """Sends a request that is signed with Signature Version 4, and returns the body. A 404 raises KeyError."""
        path = urllib.parse.quote(f"/{BUCKET}/{key}")
        query = urllib.parse.urlencode(sorted(dict(parameters).items()), quote_via=urllib.parse.quote)
        now, digest = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), hashlib.sha256(body).hexdigest()
        headers = {"host": f"127.0.0.1:{self.port}", "x-amz-content-sha256": digest, "x-amz-date": now}
        names, scope = ";".join(headers), f"{now[:8]}/{self.environment['AWS_REGION']}/s3/aws4_request"
        canonical = "\n".join([method, path, query, *map(":".join, headers.items()), "", names, digest])
        text = "\n".join(["AWS4-HMAC-SHA256", now, scope, hashlib.sha256(canonical.encode()).hexdigest()])
        signature = ("AWS4" + self.environment["AWS_SECRET_ACCESS_KEY"]).encode()
        for part in [*scope.split("/"), text]:
            signature = hmac.digest(signature, part.encode(), "sha256")
        headers["authorization"] = (
            f"AWS4-HMAC-SHA256 Credential={self.environment['AWS_ACCESS_KEY_ID']}/{scope}, "
            f"SignedHeaders={names}, Signature={signature.hex()}"
        )
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=30 * harness.SLOWNESS)
        try:
            connection.request(method, f"{path}?{query}" if query else path, body, headers)
            response = connection.getresponse()
            content = response.read()
        finally:
            connection.close()
        if response.status == 404:
            raise KeyError(key)
        assert response.status < 300, content
        return content


class Bucket:
    """A prefix of the server's bucket. All keys are relative to it.

    `settings` are arguments for start_broker() that lead through the proxy, and `direct_settings` bypass it, as the
    methods of this class do.

    `requests` lists what the proxy has received, as (method, key, range). The method is GET, PUT, DELETE or LIST, whose
    key is the beginning of the listed keys. The range is None or (first byte, last byte).

    `fault` is None, or a function of (method, key) that the proxy's threads call. It returns one of these:

    None             forward the request
    "error"          respond with status 503
    "stall"          hold the request, and call the function again until it returns something else. The request is
                     then handled even if the client has given up, like one that was delayed in the network.
    "drop"           close the connection without forwarding the request
    "lose_response"  forward the request, then close the connection
    "truncate"       send half of the response's body, then close the connection
    "corrupt"        invert the byte in the middle of the response's body
    a number         forward the request after that many seconds
    bytes            send them as the whole HTTP response, then close the connection

    The broker retries a request after "error", "drop", "lose_response" and "truncate". To make the request fail, return
    the fault for the retries too.
    """

    def __init__(self, store, prefix, tls):
        self.store, self.prefix, self.url = store, prefix + "/", f"s3://{BUCKET}/{prefix}"
        self.requests, self.fault = [], None
        self.proxy = FaultProxy(self, tls)
        self.endpoint = f"{'https' if tls else 'http'}://127.0.0.1:{self.proxy.port}"
        self.direct_settings = dict(
            remote_storage_url=self.url, remote_storage_endpoint=store.endpoint, environment=store.environment
        )
        self.settings = self.direct_settings | dict(remote_storage_endpoint=self.endpoint)

    def keys(self):
        """Returns {key: size} for all objects."""
        sizes, parameters = {}, {"list-type": 2, "prefix": self.prefix}
        while True:
            page = ElementTree.fromstring(self.store.request("GET", parameters=parameters))
            for item in page.iterfind("{*}Contents"):
                sizes[item.findtext("{*}Key").removeprefix(self.prefix)] = int(item.findtext("{*}Size"))
            if page.findtext("{*}IsTruncated") != "true":
                return sizes
            parameters["continuation-token"] = page.findtext("{*}NextContinuationToken")

    def get(self, key):
        """Raises KeyError if the object does not exist."""
        return self.store.request("GET", self.prefix + key)

    def put(self, key, data):
        self.store.request("PUT", self.prefix + key, body=data)

    def delete(self, key):
        self.store.request("DELETE", self.prefix + key)

    def close(self):
        """Stops the proxy, and discards the requests that it holds. The objects remain."""
        self.proxy.close()


class FaultProxy:
    """Serves the connections of one Bucket, each on a thread.

    `connections` has all that it has accepted, and `last_headers` the headers of the latest request. Within
    a `fault` function, `current.headers` has those of its own request.
    """

    def __init__(self, bucket, tls):
        self.bucket, self.tls, self.connections, self.closed = bucket, tls, [], threading.Event()
        self.last_headers, self.current = None, threading.local()
        self.listener = socket.create_server(("127.0.0.1", 0), backlog=256)
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self):
        with self.listener, contextlib.suppress(OSError):
            while True:
                client, _ = self.listener.accept()
                client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                if self.tls:
                    client = self.tls.wrap_socket(client, server_side=True, do_handshake_on_connect=False)
                self.connections.append(client)
                threading.Thread(target=self._serve, args=[client], daemon=True).start()

    def close(self):
        self.closed.set()
        for each in [self.listener, *self.connections]:
            with contextlib.suppress(OSError):
                socket.socket.shutdown(each, socket.SHUT_RDWR)

    def _serve(self, client):
        server = http.client.HTTPConnection("127.0.0.1", self.bucket.store.port)
        with client, client.makefile("rb") as stream, contextlib.closing(server):
            with contextlib.suppress(OSError, http.client.HTTPException):
                while self._relay(client, stream, server):
                    pass

    def _relay(self, client, stream, server):
        """Handles one request. Returns whether the connection stays open. It never sends "100 Continue"."""
        line = stream.readline().decode()
        if not line.endswith("\n"):
            return False
        method, target, _ = line.split()
        headers = http.client.parse_headers(stream)
        length = int(headers.get("Content-Length", 0))
        body = stream.read(length)
        if len(body) < length:
            return False
        self.last_headers = self.current.headers = headers
        fault = self._choose_fault(*self._record(method, target, headers))
        if isinstance(fault, bytes):
            client.sendall(fault)
            return False
        if fault == "drop":
            return False
        if fault == "error":
            status, response_headers, content = 503, [], UNAVAILABLE
        else:
            del headers["Expect"]
            server.request(method, target, body if method == "PUT" else None, dict(headers))
            response = server.getresponse()
            status, response_headers, content = response.status, response.getheaders(), response.read()
            if status >= 400:
                server.close()  # the server may not have read the body
        return fault != "lose_response" and self._respond(client, status, response_headers, content, fault)

    def _record(self, method, target, headers):
        path, _, query = target.partition("?")
        key = urllib.parse.unquote(path).removeprefix(f"/{BUCKET}").removeprefix("/")
        if "list-type" in query:
            method, key = "LIST", dict(urllib.parse.parse_qsl(query)).get("prefix", "")
        key = key.removeprefix(self.bucket.prefix)
        span = headers["Range"] and tuple(map(int, headers["Range"].removeprefix("bytes=").split("-")))
        self.bucket.requests.append((method, key, span))
        return method, key

    def _choose_fault(self, method, key):
        while True:
            function = self.bucket.fault
            fault = function and function(method, key)
            if isinstance(fault, (int, float)):
                return "drop" if self.closed.wait(fault) else None
            if fault != "stall":
                assert isinstance(fault, bytes) or fault in FAULTS, f"unknown fault {fault!r}"
                return fault
            if self.closed.wait(0.05):
                return "drop"

    @staticmethod
    def _respond(client, status, headers, content, fault):
        lines = [f"HTTP/1.1 {status} {http.client.responses[status]}", f"Content-Length: {len(content)}"]
        lines += [f"{name}: {value}" for name, value in headers if name.lower() not in CONNECTION_HEADERS]
        head, middle = "\r\n".join([*lines, "", ""]).encode(), len(content) // 2
        if fault == "truncate":
            client.sendall(head + content[:middle] if content else head[:5])
            return False
        if fault == "corrupt" and content:
            content = bytearray(content)
            content[middle] ^= 0xFF
        client.sendall(head + content)
        return True


@pytest.fixture(scope="module")
def object_store(scratch):
    if not is_available():
        pytest.skip("no S3 server: see tools/private-s3")
    store = ObjectStore(tempfile.mkdtemp(prefix="s3-", dir=scratch))
    yield store
    store.stop()


@pytest.fixture
def bucket(object_store):
    bucket = object_store.new_bucket()
    yield bucket
    bucket.close()
