#!/usr/bin/env python3
"""A shop on port 8000 that is closed while the file in its argument holds 1, or is empty."""

import sys
from pathlib import Path
from wsgiref.simple_server import make_server

switch = Path(sys.argv[1])


def shop(_request, respond):
    # The file is missing until the watch first gets a value, and a power cut may empty it, even if it held 1.
    is_closed = switch.exists() and switch.read_text().strip() in ("1", "")
    respond("503 Service Unavailable" if is_closed else "200 OK", [])
    return [b"closed\n" if is_closed else b"open\n"]


make_server("127.0.0.1", 8000, shop).serve_forever()
