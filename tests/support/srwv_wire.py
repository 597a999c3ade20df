"""An SRWV codec and a pipelining client, driven by the broker's messages.tsv.

The code is independent of the broker's, so that the two do not share bugs. Records are sent as (key, value,
headers) and received as dictionaries.
"""

import collections
import pathlib
import socket
import ssl
import struct
import time

TABLE = pathlib.Path(__file__).resolve().parent.parent.parent / "broker/protocol/srwv/wire/messages.tsv"
NUMBERS = {"bool": "b", "int8": "b", "int16": "h", "uint16": "H", "int32": "i", "int64": "q"}
STREAMING, LAST, QUIET = 2, 16, 8
TIMEOUT = 120.0  # seconds; ends a test that waits in vain
RESPONSE_LAYOUTS = {
    "ping": "pong",
    "produce": "produce_ack",
    "produce_batch": "produce_batch_ack",
    "fetch": "fetch_response",
    "set_long_quota_config": "set_quota_config",
    "describe_client_quota": "describe_client_quotas",
    "delete_acls": "describe_acls",
    "expire_delegation_token": "renew_delegation_token",
    "get_schema_by_version": "get_schema_by_id",
    "kv_get": "kv_entry",
    "kv_put": "kv_entry",
    "kv_delete": "kv_entry",
    "obj_put_object": "obj_info",
    "obj_get_object_info": "obj_info",
    "share_group_join": "share_group_heartbeat",
    "alter_share_group_offsets": "describe_share_group_offsets",
}

Field = collections.namedtuple("Field", "name optional marked count kind default members")


def read_table():
    """(kind, name) -> (number, fields)"""
    messages = {}
    for line in TABLE.read_text().splitlines():
        if line.startswith("#") or not line:
            continue
        first, *rest = line.split("\t")
        if first == "!":
            levels = [[]]
            messages[rest[0], rest[1]] = (rest[2], levels[0])
        else:
            count, _, kind = rest[1].lstrip("?").rpartition("]")
            members = []
            del levels[int(first) :]
            levels[-1].append(
                Field(
                    rest[0].rstrip("?"),
                    rest[0].endswith("?"),
                    rest[1].startswith("?"),
                    count and count + "]",
                    kind,
                    int(rest[2]) if len(rest) > 2 else 0,
                    members,
                )
            )
            levels.append(members)
    return messages


MESSAGES = read_table()
MESSAGES["request", "produce_batch"] = ("0101", MESSAGES["request", "produce"][1])
MESSAGES["request", "set_long_quota_config"] = ("0701", MESSAGES["data", "long_quota_config"][1])
MESSAGES["request", "describe_client_quotas"] = ("0702", MESSAGES["data", "quota_clients"][1])
MESSAGES["request", "describe_client_quota"] = ("0702", MESSAGES["data", "quota_client"][1])
MESSAGES["request", "expire_delegation_token"] = ("0C02", MESSAGES["request", "renew_delegation_token"][1])
MESSAGES["request", "delete_acls"] = ("0802", MESSAGES["request", "describe_acls"][1])
MESSAGES["request", "share_group_join"] = ("0F04", MESSAGES["request", "share_group_heartbeat"][1])
for number, name, request, response in (
    ("0B03", "delete_connector", "get_connector", "connector_name"),
    ("0B04", "get_connector_config", "get_connector", "get_connector_config"),
    ("0B05", "update_connector_config", "create_connector", "connector_name"),
    ("0B06", "get_connector_status", "get_connector", "get_connector_status"),
    ("0B07", "restart_connector", "get_connector", "connector_name"),
    ("0B08", "pause_connector", "get_connector", "connector_name"),
    ("0B09", "resume_connector", "get_connector", "connector_name"),
    ("0B0A", "get_connector_tasks", "get_connector", "get_connector_tasks"),
    ("0D05", "get_plugin_dependencies", "get_plugin", "get_plugin_dependencies"),
    ("0D02", "install_plugin", "plugins", "plugins"),
    ("0D03", "uninstall_plugin", "plugins", "plugins"),
    ("0D06", "upload_plugin", "plugins", "plugins"),
    ("0D07", "push_plugin_notification", "plugins", "plugins"),
    ("0D08", "pull_plugin", "plugins", "plugins"),
):
    MESSAGES["request", name] = (number, MESSAGES["request", request][1])
    RESPONSE_LAYOUTS[name] = response


class Rejected(Exception):
    def __init__(self, code, text="", fields=None):
        super().__init__(f"{code} {text}")
        self.code, self.text, self.fields = code, text, fields


def sized(data, width=">i"):
    return struct.pack(width, -1) if data is None else struct.pack(width, len(data)) + data


def encode_value(field, value):
    if field.kind == "struct":
        return encode(field.members, value)
    if field.kind in NUMBERS:
        return struct.pack(">" + NUMBERS[field.kind], value)
    if field.kind in ("string", "nstring"):
        return sized(value if value is None else value.encode(), ">h")
    return {"rest": lambda: value, "uuid": lambda: bytes.fromhex(value or "00" * 16)}.get(
        field.kind, lambda: sized(value)
    )()


def encode(fields, values):
    unknown = set(values) - {field.name for field in fields}
    assert not unknown, f"no such fields: {unknown}"
    out = b""
    for field in fields:
        if field.optional and field.name not in values:
            break
        empty = [] if field.count else field.default if field.kind in NUMBERS else "" if "string" in field.kind else b""
        value = values.get(
            field.name, {} if field.kind == "struct" and not field.count else None if field.marked else empty
        )
        if field.marked:
            out += b"\0" if value is None else b"\1"
            if value is None:
                continue
        if not field.count:
            out += encode_value(field, value)
            continue
        out += struct.pack(">h" if field.count == "[16]" else ">i", len(value))
        encoded = {key: encode_value(field, item) for key, item in {id(item): item for item in value}.items()}
        out += b"".join(encoded[id(item)] for item in value)  # an element that is repeated is encoded once
    return out


class Reader:
    def __init__(self, data):
        self.data, self.at = data, 0

    def take(self, count):
        assert 0 <= count <= len(self.data) - self.at, "truncated message"
        self.at += count
        return self.data[self.at - count : self.at]

    def number(self, kind):
        return struct.unpack(">" + kind, self.take(struct.calcsize(kind)))[0]

    def sized(self, kind="i"):
        size = self.number(kind)
        return None if size < 0 else self.take(size)

    def rest(self):
        return self.take(len(self.data) - self.at)


def decode_value(field, reader):
    if field.kind == "struct":
        return decode(field.members, reader)
    if field.kind in NUMBERS:
        value = reader.number(NUMBERS[field.kind])
        return bool(value) if field.kind == "bool" else value
    if field.kind in ("string", "nstring"):
        data = reader.sized("h")
        return data if data is None else data.decode()
    return {"rest": reader.rest, "uuid": lambda: reader.take(16).hex()}.get(field.kind, reader.sized)()


def decode(fields, reader):
    found = {}
    for field in fields:
        if field.optional and reader.at == len(reader.data):
            break
        if field.marked and not reader.number("b"):
            found[field.name] = None
            continue
        if not field.count:
            found[field.name] = decode_value(field, reader)
            continue
        name = field.count[1:-1]
        count = reader.number("h" if name == "16" else "i") if name in ("", "16") else found[name]
        found[field.name] = [decode_value(field, reader) for _ in range(count)]
    return found


def encode_records(records):
    out = b""
    for key, value, *headers in records:
        pairs = headers[0] if headers else []
        out += sized(key) + sized(value) + struct.pack(">i", len(pairs))
        out += b"".join(sized(name.encode(errors="surrogateescape")) + sized(text) for name, text in pairs)
    return out


def decode_record(reader, has_headers=True):
    record = dict(offset=reader.number("q"), timestamp=reader.number("q"), key=reader.sized(), value=reader.sized())
    if has_headers:
        record["headers"] = [
            (reader.sized().decode(errors="surrogateescape"), reader.sized()) for _ in range(reader.number("i"))
        ]
    return record


def decode_records(response, has_headers):
    reader = Reader(response.pop("records"))
    records = [decode_record(reader, has_headers) for _ in range(response.pop("record_count"))]
    assert reader.at == len(reader.data), "trailing bytes after the last record"
    return dict(response, records=records)


class Client:
    def __init__(self, address, timeout=TIMEOUT, ca_certificate=None, tls=None):
        host, _, port = address.rpartition(":")
        self.socket = socket.create_connection((host, int(port)), timeout)
        if ca_certificate:
            tls = ssl.create_default_context(cafile=ca_certificate)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname=host)
        self.last, self.sent, self.responses, self.pushes = 0, {}, {}, []
        self.socket.sendall(b"SRWV\x01")
        assert self.frame()[3:] == (1, 0, b"\1\1\1\0\0")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.socket.close()

    def receive(self, count):
        data = bytearray()
        while len(data) < count:
            more = self.socket.recv(min(count - len(data), 1 << 20))
            if not more:
                raise EOFError("closed")
            data += more
        return bytes(data)

    def frame(self):
        flags, reserved, request, opcode, code, size = struct.unpack(">BBIHHi", self.receive(14))
        return flags, reserved, request, opcode, code, self.receive(size)

    def begin(self, name, flags=0, /, **fields):
        """Sends a request without waiting and returns its id."""
        number, layout = MESSAGES["request", name]
        if "records" in fields:
            records = fields.pop("records")
            fields.update(record_count=len(records), records=encode_records(records))
        payload = encode(layout, fields)
        self.last += 1
        self.socket.sendall(struct.pack(">BBIHi", flags, 0, self.last, int(number, 16), len(payload)) + payload)
        self.sent[self.last] = name
        return self.last

    def take(self):
        flags, _, request, opcode, code, payload = self.frame()
        if request == 0:
            assert (code, flags & STREAMING) == (0, STREAMING)
            if opcode == 0x1308:
                self.pushes.append(decode(MESSAGES["data", "kv_watch_event"][1], Reader(payload)))
                return
            assert opcode == 0x0201
            push = decode_records(decode(MESSAGES["data", "stream_record"][1], Reader(payload)), False)
            self.pushes.append(dict(push, is_last=bool(flags & LAST)))
        else:
            self.responses[request] = opcode, code, payload

    def finish(self, request):
        while request not in self.responses:
            self.take()
        opcode, code, payload = self.responses.pop(request)
        name, reader = self.sent.pop(request), Reader(payload)
        if opcode == 0xFF00:
            raise Rejected(code, decode(MESSAGES["response", "error"][1], reader)["message"])
        found = decode(MESSAGES["response", RESPONSE_LAYOUTS.get(name, name)][1], reader)
        assert reader.at == len(payload), "trailing bytes after the response"
        if code:
            raise Rejected(code, fields=found)
        return decode_records(found, True) if name == "fetch" else found

    def call(self, name, /, **fields):
        return self.finish(self.begin(name, **fields))

    def error_code(self, name, /, **fields):
        """Sends a request and returns its error code, which is 0 on success."""
        try:
            self.call(name, **fields)
        except Rejected as rejected:
            return rejected.code
        return 0

    def push(self, within=TIMEOUT):
        """The next push, or None."""
        end = time.monotonic() + within
        while not self.pushes:
            self.socket.settimeout(max(0.001, end - time.monotonic()))
            try:
                self.take()
            except TimeoutError:
                return None
            finally:
                self.socket.settimeout(TIMEOUT)
        return self.pushes.pop(0)

    def fetch(self, topic, offset=0, wait_ms=0, **fields):
        return self.call("fetch", topic=topic, offset=offset, max_wait_ms=wait_ms, **fields)
