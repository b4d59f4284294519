# Gossip encryption for the nodes of compose.yaml: only nodes that have the key take part, and
# nobody else can read their datagrams. As root:
#
#   docker run --rm unum keygen | install -D -o 10001 -m 400 /dev/stdin deploy/compose/keys/keys
#   docker compose -f deploy/compose/compose.yaml -f deploy/compose/compose.encrypted.yaml up --build --wait
#
# 10001 is the user of the image. A node refuses a file that everybody may read.

x-encrypted: &encrypted
  environment: {KEY_FILE: /keys/keys}
  volumes:
    # Mount the directory, not the file: most editors replace a file, and the containers would keep the old one.
    - type: bind
      source: ./keys
      target: /keys
      read_only: true
      bind: {create_host_path: false}
  # Docker treats any signal sent through it as a manual stop, even SIGHUP to read new keys sooner. After that,
  # `unless-stopped` would not restart the node.
  restart: always

services:
  node1: *encrypted
  node2: *encrypted
  node3: *encrypted
  node4: *encrypted
  node5: *encrypted
  more: *encrypted
