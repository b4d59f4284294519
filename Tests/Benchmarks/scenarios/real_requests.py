"""Requests as real clients send them, by their names in counters.txt."""

from unum_harness.client import request

HOST = "127.0.0.1"
SERVICE_MESH_HEADERS = (
    "traceparent: 00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
    "x-request-id: 5f0c7f0e-6f43-4a53-9d0b-0d1c2f3a4b5c",
)
CURL_HEADERS = ("User-Agent: curl/7.88.1", "Accept: */*")
FLAG_CONTEXT = '{"context":{"targetingKey":"user-1234","plan":"free"}}'

REQUESTS = {
    "get-behind-mesh": request("GET /get", *SERVICE_MESH_HEADERS, host=HOST),
    "set-by-curl": request("POST /set/5", *CURL_HEADERS, host=HOST),
    "one-flag": request(
        "POST /ofrep/v1/evaluate/flags/rollout", "Content-Type: application/json", body=FLAG_CONTEXT, host=HOST
    ),
}
