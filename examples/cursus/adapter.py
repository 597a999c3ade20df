"""Lets cursus-client 0.1.1, which speaks Wire v1, use a CRS2 broker. Listens on 127.0.0.1 only.

A Wire v1 frame is a 32-bit length, followed by a line of text or a batch. CRS2 has the same commands in another
encoding. Each client gets a thread and its own connection to the broker, and its requests are relayed one at a time.
Section numbers refer to docs/reference/crs2-wire.md.
"""

import argparse
import contextlib
import dataclasses
import gzip
import json
import logging
import os
import re
import select
import socket
import struct
import sys
import threading
import zlib

HOST = "127.0.0.1"
MAX_FRAME_BYTES = 64 * 1024 * 1024  # in both protocols
MAX_CONNECTIONS = 400  # each has two file descriptors, and select() handles 1,024
TIMEOUT_SECONDS = 60  # for a stalled transfer or a silent broker; an idle client stays connected

V1_BATCH_MAGIC = b"\xba\x7c"
GZIP_MAGIC = b"\x1f\x8b"

HEADER = struct.Struct(">4sHBBHHQIII")  # section 2
VERSION = 2
FLAGS_UNCOMPRESSED = 1
KIND_HANDSHAKE, KIND_REQUEST, KIND_STREAM = 1, 3, 5
STATUS_OK, STATUS_ERROR = 1, 2
NEGOTIATE = 46

# A record's optional fields (section 11). Wire v1 has no place for the timestamp, or for the fields after these.
HAS_TIMESTAMP = 1 << 0
HAS_PRODUCER = 1 << 1
HAS_KEY = 1 << 2
HAS_EVENT_TYPE = 1 << 3
HAS_SCHEMA_VERSION = 1 << 4
HAS_AGGREGATE_VERSION = 1 << 5
HAS_METADATA = 1 << 6

COMMANDS = {
    "AUTH": 1,
    "CREATE": 2,
    "ALTER_TOPIC_CONFIG": 3,
    "DELETE": 4,
    "TRUNCATE": 5,
    "LIST": 6,
    "LIST_CLUSTER": 7,
    "CLUSTER_STATUS": 8,
    "ELECT_LEADER": 9,
    "PUBLISH": 10,
    "CONSUME": 11,
    "STREAM": 12,
    "HELP": 13,
    "HEARTBEAT": 14,
    "JOIN_GROUP": 15,
    "SYNC_GROUP": 16,
    "LEAVE_GROUP": 17,
    "COMMIT_OFFSET": 18,
    "BATCH_COMMIT": 19,
    "REGISTER_GROUP": 20,
    "GROUP_STATUS": 21,
    "FETCH_OFFSET": 22,
    "LIST_GROUPS": 23,
    "LIST_OFFSETS": 24,
    "DESCRIBE": 25,
    "INIT_PRODUCER_ID": 26,
    "BEGIN_TXN": 27,
    "TXN_PUBLISH": 28,
    "SEND_OFFSETS_TO_TXN": 29,
    "END_TXN": 30,
    "TXN_STATUS": 31,
    "APPEND_STREAM": 32,
    "READ_STREAM": 33,
    "SAVE_SNAPSHOT": 34,
    "READ_SNAPSHOT": 35,
    "STREAM_VERSION": 36,
    "FIND_COORDINATOR": 42,
    "METADATA": 44,
    "EXIT": 47,
    "TXN_APPEND_STREAM": 54,
}

log = logging.getLogger("adapter")


class Failure(Exception):
    """An error that the adapter logs and sends to the client."""

    def __init__(self, code, reason, retryable=False):
        super().__init__(error_line(code, {"reason": reason}, retryable))


class BrokerLost(Exception):
    """The outcome of the request is unknown, so the client must lose its connection too."""


def error_line(code, fields, retryable):
    words = ["ERROR:", code]
    for name, value in fields.items():
        if " " in value:
            value = json.dumps(value, ensure_ascii=False)
        words.append(f"{name}={value}")
    if retryable:
        words.append("retryable=true")
    return " ".join(words)


# ---- numbers and strings; all widths are in bytes ------------------------------------------------


class Reader:
    def __init__(self, data):
        self._data = data
        self._position = 0

    def take(self, count):
        start = self._position
        self._position += count
        if self._position > len(self._data):
            raise Failure("malformed_frame", "the frame is truncated, or compressed with a codec other than gzip")
        return self._data[start : self._position]

    def number(self, width):
        return int.from_bytes(self.take(width), "big")

    def string(self, length_width):
        return self.take(self.number(length_width))

    def text(self):
        return self.string(4).decode(errors="replace")

    def rest(self):
        return self.take(len(self._data) - self._position)


def number(width, value):
    if value >= 256**width:
        raise Failure("field_too_large", f"a length of {value} does not fit in {width} bytes")
    return value.to_bytes(width, "big")


def string(length_width, value):
    return number(length_width, len(value)) + value


def crc32c_table():
    table = []
    for crc in range(256):
        for _ in range(8):
            crc = (crc >> 1) ^ (0x82F63B78 if crc & 1 else 0)
        table.append(crc)
    return table


CRC32C_TABLE = crc32c_table()


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc = CRC32C_TABLE[(crc ^ byte) & 0xFF] ^ (crc >> 8)
    return crc ^ 0xFFFFFFFF


def check_size(size):
    if size > MAX_FRAME_BYTES:
        raise Failure("frame_too_large", f"the frame exceeds {MAX_FRAME_BYTES} bytes, or is not plaintext Wire v1")


# ---- requests: from Wire v1 to CRS2 --------------------------------------------------------------


@dataclasses.dataclass
class Request:
    command: str
    payload: bytes
    is_batch: bool = False
    has_response: bool = True


def translate_request(frame):
    if frame.startswith(GZIP_MAGIC):
        frame = gunzip(frame)
    if frame.startswith(V1_BATCH_MAGIC):
        return batch_to_crs2(Reader(frame))
    reader = Reader(frame)
    if not frame[:1].isalpha():
        reader.string(2)  # a topic name, which the command repeats
    return command_to_crs2(reader.rest())


def gunzip(frame):
    decompressor = zlib.decompressobj(wbits=16 + zlib.MAX_WBITS)
    try:
        data = decompressor.decompress(frame, MAX_FRAME_BYTES + 1)
    except zlib.error as error:
        raise Failure("malformed_frame", f"invalid gzip data: {error}") from error
    check_size(len(data))
    if not decompressor.eof:
        raise Failure("malformed_frame", "the gzip data is truncated")
    return data


def command_to_crs2(line):
    """Parses `COMMAND name=value ... [metadata=TEXT] [message=TEXT]`. Only the last two can contain spaces."""
    fields, positionals = {}, []
    for name in b"message", b"metadata":
        line, found, value = line.partition(b" " + name + b"=")
        if found:
            fields[name] = value

    first_word, _, arguments = line.strip().partition(b" ")
    command = first_word.decode(errors="replace").upper()
    if command not in COMMANDS:
        raise Failure("unknown_command", f"{command[:32]!r} is not a command; the only supported compression is gzip")

    for word in arguments.split():
        if field := re.fullmatch(rb"([a-z_]\w*)=(.*)", word):
            fields[field[1]] = field[2]
        elif command in ("BATCH_COMMIT", "SEND_OFFSETS_TO_TXN"):
            positionals.append(word)
        else:
            raise Failure("malformed_command", f"in {command}, only message and metadata can contain spaces")
    has_response = command != "PUBLISH" or fields.get(b"acks") != b"0"
    return Request(command, encode_fields(fields, positionals), has_response=has_response)


def encode_fields(fields, positionals=()):
    """Section 9."""
    out = b"CRQ2" + number(2, VERSION) + number(2, len(positionals))
    out += b"".join(string(4, word) for word in positionals) + number(2, len(fields))
    return out + b"".join(string(4, name) + string(4, value) for name, value in fields.items())


def batch_to_crs2(batch):
    """Section 10."""
    batch.take(len(V1_BATCH_MAGIC))
    topic = batch.string(2)
    partition = batch.take(4)
    acks = batch.string(1)
    idempotent = batch.number(1)
    sequence_range = batch.take(16)
    count = batch.number(4)

    out = bytearray(b"CBV2" + number(2, VERSION) + number(2, idempotent))
    out += string(4, topic) + partition + string(4, acks) + sequence_range + number(4, count)
    for _ in range(count):
        out += string(4, record_to_crs2(batch, topic, partition))
        check_size(len(out))
    return Request("PUBLISH", bytes(out), is_batch=True, has_response=acks not in (b"0", b"none"))


def record_to_crs2(batch, topic, partition):
    """Section 11. Wire v1 always has every field, so an empty or zero one counts as absent."""
    offset = batch.take(8)
    sequence = batch.take(8)
    producer = batch.string(2)
    key = batch.string(2)
    epoch = batch.take(8)
    payload = batch.string(4)

    optional = {HAS_PRODUCER: string(4, producer) + sequence + epoch}
    if key:
        optional[HAS_KEY] = string(4, key)
    if event_type := batch.string(2):
        optional[HAS_EVENT_TYPE] = string(4, event_type)
    if schema_version := batch.number(4):
        optional[HAS_SCHEMA_VERSION] = number(4, schema_version)
    if aggregate_version := batch.number(8):
        optional[HAS_AGGREGATE_VERSION] = number(8, aggregate_version)
    if metadata := batch.string(2):
        optional[HAS_METADATA] = string(4, metadata)

    presence = sum(optional.keys())
    out = number(2, VERSION) + number(8, presence) + string(4, topic) + partition + offset + string(4, payload)
    return out + b"".join(optional.values())


# ---- responses: from CRS2 to Wire v1 -------------------------------------------------------------


@dataclasses.dataclass
class Response:
    kind: int
    status: int
    payload: bytes


def batch_to_v1(batch):
    batch.take(6)  # magic and version
    idempotent = batch.number(2) & 1
    topic = batch.string(4)
    partition = batch.take(4)
    acks = batch.string(4)
    sequence_range = batch.take(16)
    count = batch.number(4)

    out = bytearray(V1_BATCH_MAGIC + string(2, topic) + partition + string(1, acks))
    out += number(1, idempotent) + sequence_range + number(4, count)
    for _ in range(count):
        out += record_to_v1(Reader(batch.string(4)))
    return bytes(out)


def record_to_v1(record):
    record.take(2)  # version
    presence = record.number(8)
    record.string(4)  # topic
    record.take(4)  # partition
    offset = record.take(8)
    payload = record.string(4)
    if presence & HAS_TIMESTAMP:
        record.take(8)
    producer = record.string(4) if presence & HAS_PRODUCER else b""
    sequence = record.number(8) if presence & HAS_PRODUCER else 0
    epoch = record.number(8) if presence & HAS_PRODUCER else 0
    key = record.string(4) if presence & HAS_KEY else b""
    event_type = record.string(4) if presence & HAS_EVENT_TYPE else b""
    schema_version = record.number(4) if presence & HAS_SCHEMA_VERSION else 0
    aggregate_version = record.number(8) if presence & HAS_AGGREGATE_VERSION else 0
    metadata = record.string(4) if presence & HAS_METADATA else b""

    out = offset + number(8, sequence) + string(2, producer) + string(2, key) + number(8, epoch) + string(4, payload)
    return out + string(2, event_type) + number(4, schema_version) + number(8, aggregate_version) + string(2, metadata)


def error_to_v1(error):
    """Section 12."""
    code = error.text()
    error.take(1)  # class
    retryable = error.number(1)
    message = error.text()
    fields = {}
    for _ in range(error.number(2)):
        name = error.text()
        fields[name] = error.text()
    if message:
        fields["message"] = message
    return error_line(code, fields, retryable)


def replace_addresses(command, text, port):
    """An SDK connects to the leaders and coordinators that a response names, so all of them must be the adapter."""
    address = f"{HOST}:{port}".encode()
    if command == "METADATA":
        return re.sub(rb"(?<= leaders=)\S+", lambda leaders: re.sub(rb"[^,]+", address, leaders[0]), text)
    if command == "FIND_COORDINATOR":
        return re.sub(rb" host=\S+ port=\d+", f" host={HOST} port={port}".encode(), text)
    if command in ("PUBLISH", "DESCRIBE", "LIST_CLUSTER", "CLUSTER_STATUS"):
        return re.sub(rb'"(\w*leader|\w*addr)":"[^"]*:\d+"', rb'"\1":"' + address + b'"', text)
    return text


# ---- connections ---------------------------------------------------------------------------------


def receive(connection, count):
    data = bytearray()
    while len(data) < count:
        chunk = connection.recv(min(count - len(data), 65536))
        if not chunk:
            raise ConnectionError("the connection was closed")
        data += chunk
    return bytes(data)


class Broker:
    """A CRS2 connection without compression."""

    def __init__(self, connection):
        self.connection = connection
        self._request_id = 0
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        offer = number(2, VERSION) + number(2, VERSION) + string(2, b"\0")  # section 7
        self._send_frame(KIND_HANDSHAKE, 0, NEGOTIATE, offer)
        self.receive()

    def log_in(self, user, password):
        self.send(Request("AUTH", encode_fields({b"principal": user.encode(), b"token": password.encode()})))
        response = self.receive()
        if response.status == STATUS_ERROR:
            raise Failure(Reader(response.payload).text(), f"the adapter could not log in as {user}")

    def send(self, request):
        check_size(len(request.payload))
        self._request_id += 1
        self._send_frame(KIND_REQUEST, FLAGS_UNCOMPRESSED, COMMANDS[request.command], request.payload)

    def _send_frame(self, kind, flags, command, payload):
        size = len(payload)
        header = HEADER.pack(b"CRS2", VERSION, kind, flags, command, 0, self._request_id, size, size, crc32c(payload))
        try:
            self.connection.sendall(header + payload)
        except OSError as error:
            raise BrokerLost(error) from error

    def receive(self):
        try:
            header = receive(self.connection, HEADER.size)
            magic, _, kind, _, _, status, request_id, size, _, checksum = HEADER.unpack(header)
            if magic != b"CRS2" or request_id != self._request_id or size > MAX_FRAME_BYTES:
                raise BrokerLost("the response has an invalid header")
            payload = receive(self.connection, size)
        except OSError as error:
            raise BrokerLost(error) from error
        if crc32c(payload) != checksum:
            raise BrokerLost("the response has an invalid checksum")
        return Response(kind, status, payload)


class Session:
    """One client's connection."""

    def __init__(self, client, options):
        self._client = client
        self._options = options
        self._broker = None

    def run(self):
        self._client.settimeout(TIMEOUT_SECONDS)
        self._client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with contextlib.ExitStack() as cleanup:
            # The broker sends nothing between requests, so its socket becomes readable only when it closes.
            while self._broker is None or self._broker.connection not in self._wait_for_input():
                frame = self._read_frame()
                try:
                    request = translate_request(frame)
                except Failure as failure:
                    reject(self._client, failure)
                    continue
                if self._broker is None:
                    self._connect(cleanup)
                self._relay(request)

    def _connect(self, cleanup):
        host, port = self._options.broker
        try:
            connection = cleanup.enter_context(socket.create_connection((host, port), TIMEOUT_SECONDS))
            self._broker = Broker(connection)
        except (OSError, BrokerLost) as error:
            reason = f"could not connect to {host}:{port} with plaintext CRS2: {error}"
            raise Failure("broker_unavailable", reason, retryable=True) from error
        if self._options.user:
            self._broker.log_in(self._options.user, os.environ["PGCURSUS_PASSWORD"])

    def _wait_for_input(self, timeout=None):
        readable, _, _ = select.select([self._client, self._broker.connection], [], [], timeout)
        return readable

    def _read_frame(self):
        select.select([self._client], [], [])  # the timeout starts with the frame's first byte
        size = int.from_bytes(receive(self._client, 4), "big")
        check_size(size)
        return receive(self._client, size)

    def _relay(self, request):
        self._broker.send(request)
        if not request.has_response:
            # Wire v1 has a response even with acks=0, and cursus-client resends a batch unless it is JSON.
            self._client.sendall(string(4, b'{"status":"OK"}' if request.is_batch else b"OK"))
        elif request.command == "STREAM":
            self._relay_stream(request)
        else:
            response = self._relay_response(request)
            is_envelope = response.kind == KIND_STREAM and response.status == STATUS_OK
            if is_envelope and json.loads(response.payload).get("status") != "ERROR":
                self._relay_response(request)  # the batch (section 13.5)

    def _relay_stream(self, request):
        """Relays batches and keepalives, up to the control frame or error that ends the stream (section 13.4)."""
        while readable := self._wait_for_input(TIMEOUT_SECONDS):
            if self._client in readable:
                raise ConnectionError("the client has left its stream")
            if self._relay_response(request).status != STATUS_OK:
                return
        raise BrokerLost("the stream has no keepalives")

    def _relay_response(self, request):
        response = self._broker.receive()
        self._client.sendall(string(4, self._translate_response(request, response)))
        return response

    def _translate_response(self, request, response):
        if response.status == STATUS_ERROR:
            line = error_to_v1(Reader(response.payload))
            log.warning("%s: %s", request.command, line)  # the SDKs discard many errors
            if request.is_batch or request.command == "READ_STREAM":
                line = json.dumps({"status": "ERROR", "error": line})
            return line.encode()
        if response.payload.startswith(b"CBV2"):
            batch = batch_to_v1(Reader(response.payload))
            if self._options.gzip_consumers and request.command in ("CONSUME", "STREAM"):
                return gzip.compress(batch, compresslevel=1)
            return batch
        return replace_addresses(request.command, response.payload, self._client.getsockname()[1])


def reject(client, failure):
    log.error("%s", failure)
    with contextlib.suppress(OSError):
        client.sendall(string(4, str(failure).encode()))


def serve(client, options, slots):
    try:
        Session(client, options).run()
    except Failure as failure:
        reject(client, failure)
    except BrokerLost as error:
        log.error("lost the broker during a request: %s", error)
    except OSError:
        pass  # the client has disconnected
    finally:
        slots.release()
        client.close()


def address(text):
    host, port = text.rsplit(":", 1)
    return host.strip("[]"), int(port)


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--broker", type=address, default="127.0.0.1:9000", help="HOST:PORT (default: %(default)s)")
    parser.add_argument("--port", type=int, default=9010, help="the port to listen on (default: %(default)s)")
    parser.add_argument("--user", help="log every connection in as USER, with the password in PGCURSUS_PASSWORD")
    parser.add_argument("--gzip-consumers", action="store_true", help='for consumers with compression_type="gzip"')
    options = parser.parse_args()
    if options.user and "PGCURSUS_PASSWORD" not in os.environ:
        parser.error("--user requires the variable PGCURSUS_PASSWORD")
    return options


def main():
    options = parse_options()
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s")
    try:
        listener = socket.create_server((HOST, options.port), backlog=MAX_CONNECTIONS)
    except (OSError, OverflowError) as error:
        sys.exit(f"could not listen on {HOST}:{options.port}: {error}")
    log.info("listening on %s:%d for the broker at %s:%d", *listener.getsockname(), *options.broker)

    slots = threading.Semaphore(MAX_CONNECTIONS)
    while True:
        client, _ = listener.accept()
        if slots.acquire(blocking=False):
            threading.Thread(target=serve, args=(client, options, slots), daemon=True).start()
        else:
            reason = f"the adapter already has {MAX_CONNECTIONS} clients"
            reject(client, Failure("too_many_connections", reason, retryable=True))
            client.close()


if __name__ == "__main__":
    with contextlib.suppress(KeyboardInterrupt):
        main()
