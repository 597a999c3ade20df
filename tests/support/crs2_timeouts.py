"""Makes CRS2 requests time out by moving the broker's clock, so that no other request has to beat a short timeout."""

import select

from harness import wait_until

REQUEST_TIMEOUT_SECONDS = 120
# The settings of a broker for expire_request().
EXPIRING_REQUESTS = dict(movable_clock=True, client_request_timeout_ms=1000 * REQUEST_TIMEOUT_SECONDS)


def is_pending(client, seconds=0):
    """Returns whether the response to the client's request is still missing after `seconds`."""
    return not select.select([client.sock], [], [], seconds)[0]


def expire_request(broker, client):
    """Moves the clock until the client's request has a response. The request may arrive after the first jump."""

    def has_response():
        broker.advance_clock(REQUEST_TIMEOUT_SECONDS)
        return not is_pending(client, 1)

    wait_until(has_response, what="the request timeout")
