"""A client of the schema registry's HTTP API."""

import base64
import http.client
import json

from harness import SLOWNESS


class Registry:
    """Sends the requests that a serializer would send."""

    def __init__(self, broker, user=None):
        self.address, self.headers = broker.http, {"Content-Type": "application/vnd.schemaregistry.v1+json"}
        if user:
            self.headers["Authorization"] = "Basic " + base64.b64encode(user.encode()).decode()

    def request(self, method, path, body=None, **headers):
        connection = http.client.HTTPConnection(self.address, timeout=30 * SLOWNESS)
        try:
            connection.request(method, path, body and json.dumps(body), self.headers | headers)
            response = connection.getresponse()
            text = response.read()
            return response.status, json.loads(text) if "json" in response.getheader("Content-Type") else text
        finally:
            connection.close()

    def get(self, path):
        status, response = self.request("GET", path)
        assert status == 200, response
        return response

    def register(self, subject, text, **fields):
        return self.request("POST", f"/subjects/{subject}/versions", {"schema": text} | fields)

    def error_code(self, *request):
        """Returns the registry's error code, which must start with the HTTP status."""
        status, response = self.request(*request)
        assert str(response["error_code"]).startswith(str(status))
        return response["error_code"]
