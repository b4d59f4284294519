# Agreed writes for the nodes of compose.yaml: the first three vote, and the others forward their writes to them.
#
#   docker compose -f deploy/compose/compose.yaml -f deploy/compose/compose.voters.yaml up --build --wait
#
# Add `-f deploy/compose/compose.encrypted.yaml` for a key. Without one, any member can impersonate a voter that is
# down.

# A cluster with voters is another cluster, so it gets volumes of its own.
name: unum-voters

# Every node needs the same list, also one that does not vote. A node is named after its host.
x-agreed: &agreed
  environment: {VOTERS: "node1,node2,node3"}

services:
  node1: *agreed
  node2: *agreed
  node3: *agreed
  node4: *agreed
  node5: *agreed
  more: *agreed
