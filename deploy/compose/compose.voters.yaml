# Agreed writes for the nodes of compose.yaml: the first three vote, and the others forward their writes to them.
#
#   docker compose -f deploy/compose/compose.yaml -f deploy/compose/compose.voters.yaml up --build --wait
#
# The nodes are on http://localhost:8090 to 8094. `!override` needs Compose 2.24.4 or later.
#
# Add `-f deploy/compose/compose.encrypted.yaml` for a key. Without one, any member can impersonate a voter that is
# down.

# A cluster with voters is another cluster, so it gets volumes and ports of its own.
name: unum-voters

# Every node needs the same list, also one that does not vote. A node is named after its host.
x-agreed: &agreed
  environment:
    VOTERS: node1,node2,node3
    # A lock is free at 0. With the default, 42, `unum lock` would wait for ever.
    INITIAL_VALUE: "0"

services:
  node1:
    <<: *agreed
    ports: !override ["127.0.0.1:8090:8080"]
  node2:
    <<: *agreed
    ports: !override ["127.0.0.1:8091:8080"]
  node3:
    <<: *agreed
    ports: !override ["127.0.0.1:8092:8080"]
  node4:
    <<: *agreed
    ports: !override ["127.0.0.1:8093:8080"]
  node5:
    <<: *agreed
    ports: !override ["127.0.0.1:8094:8080"]
  more: *agreed
  prometheus:
    ports: !override ["127.0.0.1:9091:9090"]
