"""A client of the schema registry's HTTP API."""

import base64
import http.client
import json


class Registry:
    """Asks a node as a serialiser does."""

    def __init__(self, broker, user=None):
        self.address, self.headers = broker.http, {"Content-Type": "application/vnd.schemaregistry.v1+json"}
        if user:
            self.headers["Authorization"] = "Basic " + base64.b64encode(user.encode()).decode()

    def ask(self, method, path, body=None, **headers):
        connection = http.client.HTTPConnection(self.address, timeout=60)
        try:
            connection.request(method, path, body and json.dumps(body), self.headers | headers)
            answer = connection.getresponse()
            text = answer.read()
            return answer.status, json.loads(text) if "json" in answer.getheader("Content-Type") else text
        finally:
            connection.close()

    def get(self, path):
        status, answer = self.ask("GET", path)
        assert status == 200, answer
        return answer

    def register(self, subject, text, **fields):
        return self.ask("POST", f"/subjects/{subject}/versions", {"schema": text} | fields)

    def refusal(self, *question):
        """The number of the error, whose first digits are the status."""
        status, answer = self.ask(*question)
        assert str(answer["error_code"]).startswith(str(status))
        return answer["error_code"]
