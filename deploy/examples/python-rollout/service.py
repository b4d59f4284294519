#!/usr/bin/env python3
"""A shop that shows its new checkout to the percentage of users that Unum holds.

Usage: service.py PORT http://NODE:8080
"""

import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from openfeature import api
from openfeature.contrib.provider.ofrep import OFREPProvider
from openfeature.evaluation_context import EvaluationContext

port, node = sys.argv[1:]
# A node answers in a millisecond. If it hangs, the user waits this long, and then gets the default.
api.set_provider_and_wait(OFREPProvider(node, timeout=1))
flags = api.get_client()


class Shop(BaseHTTPRequestHandler):
    def do_GET(self):
        user = self.path.strip("/")
        is_new = flags.get_boolean_value("rollout", False, EvaluationContext(targeting_key=user))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(f"{user} gets the {'new' if is_new else 'old'} checkout\n".encode())


ThreadingHTTPServer(("127.0.0.1", int(port)), Shop).serve_forever()
