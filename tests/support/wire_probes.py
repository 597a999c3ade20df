"""Sends the malformed CRS2 input of the test vectors and classifies the broker's reaction."""

import json
import pathlib
import re
import socket

import crs2client as crs2

PROBES = json.loads((pathlib.Path(__file__).resolve().parents[1] / "vectors" / "crs2-wire-v2.json").read_text())[
    "probes"
]
FOLLOWING_REQUEST_ID = 1000


def foreign_outcome(data):
    """Classifies the error that a client of another protocol gets before the connection closes."""
    if found := re.match(rb"HTTP/1\.1 (\d+) ", data):
        return f"http:{found[1].decode()}:close"
    found = re.match(rb"ERROR: (\w+) ", data[4:])
    if found and int.from_bytes(data[:4], "big") == len(data) - 4:
        return f"text:{found[1].decode()}:close"
    return f"{data!r}:close" if data else "close"


def everything_from(client):
    data = b""
    while more := client.sock.recv(4096):
        data += more
    return data


def outcome_of(broker, case):
    """close | silent | ok:open | ok:close | error:CODE:open | error:CODE:close | text:CODE:close | http:STATUS:close"""
    with broker.client(handshake=False) as client:
        if case["stage"] == "request":
            client.negotiate([case.get("compression", 0)])
        client.send_raw(bytes.fromhex(case["hex"]))
        if case.get("half_close"):
            client.sock.shutdown(socket.SHUT_WR)
        if "silent" in case["accept"]:  # responses are in order, so the response to HELP proves the silence
            client.send("HELP", request_id=FOLLOWING_REQUEST_ID)
        if case.get("foreign"):
            return foreign_outcome(everything_from(client))
        try:
            frame = client.recv()
        except crs2.Closed:
            return "close"
        if frame.request_id == FOLLOWING_REQUEST_ID:
            return "silent"
        outcome = "ok" if frame.status == crs2.OK else "error:" + crs2.decode_error(frame.payload).code
        if frame.request_id != case.get("request_id", 7):
            return outcome + ":another-id"
        return outcome + (":open" if client.is_open() else ":close")
