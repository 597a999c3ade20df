"""Sends the malformed CRS2 input of the test vectors and classifies the broker's reaction."""

import json
import pathlib
import re
import socket

import crs2client as crs2

PROBES = json.loads((pathlib.Path(__file__).resolve().parents[1] / "vectors" / "crs2-wire-v2.json").read_text())[
    "probes"
]


# A client of another protocol gets an error in that protocol before the connection closes.
OTHER_PROTOCOL_RESPONSES = {
    "handshake_http": rb"HTTP/1\.1 400 ",
    "handshake_old_text_command": rb"\0\0\0.ERROR: UNSUPPORTED_PROTOCOL_VERSION ",
}


def everything_from(client):
    data = b""
    while more := client.sock.recv(4096):
        data += more
    return data


def outcome_of(broker, case):
    """close | silent | ok:open | ok:close | error:CODE:open | error:CODE:close"""
    with broker.client(handshake=False) as client:
        if case["stage"] == "request":
            client.negotiate([case.get("compression", 0)])
        client.send_raw(bytes.fromhex(case["hex"]))
        if case.get("half_close"):
            client.sock.shutdown(socket.SHUT_WR)
        client.sock.settimeout(case.get("timeout", 60.0))
        if case["name"] in OTHER_PROTOCOL_RESPONSES:
            assert re.match(OTHER_PROTOCOL_RESPONSES[case["name"]], everything_from(client), re.DOTALL)
            return "close"
        try:
            frame = client.recv()
        except crs2.Closed:
            return "close"
        except TimeoutError:
            return "silent"
        outcome = "ok" if frame.status == crs2.OK else "error:" + crs2.decode_error(frame.payload).code
        if frame.request_id != case.get("request_id", 7):
            return outcome + ":another-id"
        return outcome + (":open" if client.is_open() else ":close")
