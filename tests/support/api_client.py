"""A client of the console's HTTP API."""

import http.client
import json
import urllib.parse

from harness import SLOWNESS


class Api:
    """Sends the requests that the console's pages would send."""

    def __init__(self, broker, **headers):
        self.address, self.headers = broker.http, headers

    def request(self, method, path, body=None, **headers):
        connection = http.client.HTTPConnection(self.address, timeout=30 * SLOWNESS)
        sent = {"Host": "localhost:9080"} | self.headers | {k.replace("_", "-"): v for k, v in headers.items()}
        if body is not None:
            sent.setdefault("Content-Type", "application/json")
        try:
            connection.request(method, path, None if body is None else json.dumps(body), sent)
            response = connection.getresponse()
            text = response.read()
            return response.status, json.loads(text) if text[:1] == b"{" else text, dict(response.getheaders())
        finally:
            connection.close()

    def get(self, path, **query):
        status, response, _ = self.request("GET", "/api/v1" + path + "?" + urllib.parse.urlencode(query))
        assert status == 200, response
        return response

    def full_page(self, path, **query):
        """Returns a page of records. The broker ends a page early when its time is up, so this fetches the rest."""
        page = self.get(path, **query)
        onwards = "newer" if query.get("backwards") == "false" else "older"
        limit = query.get("limit")
        query.pop("at", None)
        while not page["is_end"] and len(page["records"]) != limit:
            remaining = {"limit": limit - len(page["records"])} if limit else {}
            rest = self.get(path, **query | remaining | {"cursor": page[onwards]})
            page |= {"records": page["records"] + rest["records"], onwards: rest[onwards], "is_end": rest["is_end"]}
        return page

    def post(self, path, body):
        return self.request("POST", "/api/v1" + path, body)[:2]
