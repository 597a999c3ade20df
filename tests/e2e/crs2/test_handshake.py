"""The CRS2 handshake, and its choice of compression."""

import socket

import pytest

import crs2client as crs2
from rejection import rejected


@pytest.mark.parametrize("first", [0, 1, 2, 3])
def test_the_first_compression_offered_by_the_client_is_chosen(broker, first):
    others = [n for n in (0, 1, 2, 3) if n != first]
    with broker.client([first] + others) as client:
        assert client.compression == first
        assert client.is_open()


def test_a_handshake_with_another_command_number_closes_the_connection(broker):
    with broker.client(handshake=False) as client:
        client.send_raw(crs2.encode_frame(1, 47, 0, 0, crs2.negotiation_payload()))
        assert client.is_closed()


def test_a_second_negotiation_closes_the_connection(client):
    client.send_raw(crs2.encode_frame(1, 46, 0, 0, crs2.negotiation_payload()))
    assert client.is_closed()


def test_a_request_pipelined_behind_the_handshake_is_served(broker):
    with broker.client(handshake=False) as client:
        hello = crs2.encode_frame(1, 46, 0, 0, crs2.negotiation_payload())
        client.send_raw(hello + crs2.encode_frame(3, 13, 0, 5, crs2.encode_request()))
        assert client.recv().kind == crs2.NEGOTIATION_RESPONSE
        assert client.response(5, "HELP").text.startswith("OK commands=")


@pytest.mark.parametrize("compression", [1, 2, 3])
def test_error_responses_are_compressed(broker, compression, new_name):
    # recv() checks the compression flags of every frame.
    with broker.client([compression]) as client:
        name = new_name()
        rejected(client, "DESCRIBE", {"topic": name}, "topic_not_found", topic=name)
        assert client.is_open()


def test_eof_between_frames_closes_the_connection_cleanly(client):
    assert client.is_open()
    client.sock.shutdown(socket.SHUT_WR)
    assert client.is_closed()
