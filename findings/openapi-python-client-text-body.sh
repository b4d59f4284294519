#!/bin/bash
# openapi-python-client 0.29.1 leaves out an operation whose request body is `text/plain`, and still exits with 0.
#
# OpenAPI 3.1 allows any media type there, and the generator reads `text/plain` in answers. Seen: a warning with "Unsupported
# content type text/plain", status 0, and a package with a module for the JSON operation but none for the other.
set -euo pipefail
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
python3 -m venv env
env/bin/pip install --quiet openapi-python-client==0.29.1

cat > api.yaml <<'END'
openapi: 3.1.0
info: {title: counter, version: "1"}
paths:
  /text:
    post:
      operationId: asText
      requestBody: {content: {text/plain: {schema: {type: string}}}}
      responses: {"204": {description: written}}
  /json:
    post:
      operationId: asJson
      requestBody: {content: {application/json: {schema: {type: string}}}}
      responses: {"204": {description: written}}
END
PATH=$PWD/env/bin:$PATH openapi-python-client generate --path api.yaml --output-path client --meta none > said 2>&1
cat said
grep -q 'Unsupported content type text/plain' said
test -f client/api/default/as_json.py
test ! -e client/api/default/as_text.py
echo "as described"
