#!/bin/bash
# llhttp, as httptools 0.7.1 bundles it, refuses a tab after the value of Content-Length, but takes a space there.
#
# RFC 9112, section 5, allows spaces and tabs on both sides of any field's value. Seen: "Invalid character in Content-Length" for
# the tab after the value; a tab before it, and a tab after the value of another field, are fine. SwiftNIO bundles the same parser.
set -euo pipefail
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
python3 -m venv env
env/bin/pip install --quiet httptools==0.7.1

env/bin/python - <<'END'
import httptools

def verdict(field):
    try:
        httptools.HttpRequestParser(object()).feed_data(b"POST / HTTP/1.1\r\nHost: a\r\n" + field + b"\r\n\r\n")
        return "taken"
    except httptools.HttpParserError as error:
        return str(error)

seen = [verdict(field) for field in (b"Content-Length: 0 ", b"Content-Length:\t0", b"Accept: */*\t", b"Content-Length: 0\t")]
print(seen)
assert seen == ["taken", "taken", "taken", "Invalid character in Content-Length"]
END
echo "as described"
