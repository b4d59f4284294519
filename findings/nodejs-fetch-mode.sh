#!/bin/bash
# Over plain HTTP, `fetch` in Node.js 26.10 sends Sec-Fetch-Mode only to loopback names. Node.js 24.16 sends it to every host.
#
# The new behaviour is that of browsers, and of the Fetch Metadata standard. But both versions send Accept-Language, so a server can
# no longer tell Node.js from a browser by that pair, and a test against localhost does not show the change. Needs micromamba.
set -euo pipefail
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT

cat > fields.mjs <<'END'
import dns from "node:dns";
import { once } from "node:events";
import http from "node:http";

// Every name leads to loopback.
const lookup = dns.lookup;
dns.lookup = (name, ...rest) => lookup("127.0.0.1", ...rest);

const server = http.createServer(({ headers }, response) => {
  response.end(`mode=${headers["sec-fetch-mode"]} language=${headers["accept-language"]}`);
});
await once(server.listen(0, "127.0.0.1"), "listening");
const response = await fetch(`http://${process.argv[2]}:${server.address().port}/`);
console.log(await response.text());
server.close();
END

# expect VERSION HOST FIELDS
expect() {
  [ -d "$1" ] || micromamba create --quiet --yes --prefix "$PWD/$1" --override-channels --channel conda-forge "nodejs=$1"
  seen=$("$1/bin/node" fields.mjs "$2")
  echo "Node.js $1 to $2: $seen"
  [ "$seen" = "$3" ]
}

expect 24.16.0 localhost 'mode=cors language=*'
expect 24.16.0 service.example 'mode=cors language=*'
expect 26.10.0 localhost 'mode=cors language=*'
expect 26.10.0 service.example 'mode=undefined language=*'
echo "as described"
