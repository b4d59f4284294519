"""Requests as real clients send them, for the benchmark `http` and for `counters`. The node holds a value from 1 to 99."""

from typing import NamedTuple

from unum_harness.client import request

MESH = (
    "traceparent: 00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
    "x-request-id: 5f0c7f0e-6f43-4a53-9d0b-0d1c2f3a4b5c",
)
JSON = ("Accept: application/json",)
CURL = ("User-Agent: curl/7.88.1", "Accept: */*")
CONTEXT = '{"context":{"targetingKey":"user-1234","plan":"free"}}'


class Request(NamedTuple):
    method: str
    path: str
    fields: tuple = ()
    body: str = ""

    def encode(self):
        return request(f"{self.method} {self.path}", *self.fields, body=self.body, host="127.0.0.1")

    def script(self):
        """For wrk."""
        fields = "".join('wrk.headers["{}"] = "{}"\n'.format(*field.split(": ")) for field in self.fields)
        return f'wrk.method = "{self.method}"\n{fields}' + (f"wrk.body = [[{self.body}]]\n" if self.body else "")


REQUESTS = {
    "get": Request("GET", "/get"),
    "get-behind-mesh": Request("GET", "/get", MESH),
    "get-json": Request("GET", "/get", JSON),
    "get-seen": Request("GET", "/get?seen=1.5"),
    "set": Request("GET", "/set/5"),
    "set-behind-mesh": Request("GET", "/set/5", MESH),
    "set-by-curl": Request("POST", "/set/5", CURL),
    "set-body": Request("POST", "/set", JSON, "5"),
    "one-flag": Request("POST", "/ofrep/v1/evaluate/flags/rollout", ("Content-Type: application/json",), CONTEXT),
    "all-flags": Request("POST", "/ofrep/v1/evaluate/flags", ("Content-Type: application/json",), CONTEXT),
}
