# Five nodes of Unum on one network, on http://localhost:8080 to 8084, for this machine only: anyone who reaches a node
# can write.
#
#   docker compose -f deploy/compose/compose.yaml up --build --wait
#   CLUSTER_SIZE=10 docker compose -f deploy/compose/compose.yaml up --wait --scale more=5
#   docker compose -f deploy/compose/compose.yaml down
#
# The second command adds five nodes without published ports. The third stops all; add --volumes to forget the value.
#
# With `--profile monitoring` before `up` and `down`, they also start and stop Prometheus, on http://localhost:9090.
#
# Every node names the same three seeds, so that each knows other nodes, even the first one after a restart. A node that
# finds itself among its seeds ignores that entry.

name: unum

x-limited: &limited
  # The programs need nothing from the machine but its network.
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # Threads count as processes here. A node has about twenty, and Swift may add one for each processor, up to 255.
  pids_limit: 512
  # Many times what a node uses; full tables of connections and members fit in.
  mem_limit: 256m
  # A node logs a few lines every five seconds. By default, Docker keeps all of them for ever.
  logging:
    driver: json-file
    options: {max-size: 10m, max-file: "3"}
  restart: unless-stopped

x-node: &node
  <<: *limited
  image: unum
  # `node1` builds the image. No registry has it, so each attempt to pull it would print an error.
  pull_policy: never
  environment:
    # Clusters of one name merge when they meet, so give each its own.
    CLUSTER_NAME: ${CLUSTER_NAME:-demo}
    CLUSTER_ADDR: node1,node2,node3
    # Five, plus those of `more`. A majority is more than half of this. A node that starts waits until it has
    # met a majority, so no node may wait for another one's health (`depends_on`).
    CLUSTER_SIZE: ${CLUSTER_SIZE:-5}
  healthcheck:
    # Unlike the image's check, this one tests readiness, so that `up --wait` waits for the cluster.
    test: [CMD, unum, health]
    interval: 2s
    timeout: 3s
    # The nodes of a new cluster are ready three seconds after a majority of them has started.
    start_period: 10s
    retries: 2

# Each of the five has a named volume, so the value outlives the containers.
services:
  node1:
    <<: *node
    build: ../..
    hostname: node1
    ports: ["127.0.0.1:8080:8080"]
    volumes: ["node1:/data"]
  node2:
    <<: *node
    hostname: node2
    ports: ["127.0.0.1:8081:8080"]
    volumes: ["node2:/data"]
  node3:
    <<: *node
    hostname: node3
    ports: ["127.0.0.1:8082:8080"]
    volumes: ["node3:/data"]
  node4:
    <<: *node
    hostname: node4
    ports: ["127.0.0.1:8083:8080"]
    volumes: ["node4:/data"]
  node5:
    <<: *node
    hostname: node5
    ports: ["127.0.0.1:8084:8080"]
    volumes: ["node5:/data"]
  # As many more as you like; each is named after its container's ID. Each keeps the value in the image's unnamed
  # volume, because containers of one service would share a named one, and no two nodes can share a directory.
  more:
    <<: *node
    scale: 0
  prometheus:
    <<: *limited
    profiles: [monitoring]
    image: prom/prometheus:v3.5.0
    command:
      - --config.file=/etc/prometheus/prometheus.yaml
      - --storage.tsdb.path=/prometheus
      # Five nodes give it some 200 samples a second, and those take at most 35 MB a day.
      - --storage.tsdb.retention.size=1GB
    # Without this it starts a thread for each processor, and large machines have more than 64.
    environment: {GOMAXPROCS: "2"}
    ports: ["127.0.0.1:9090:9090"]
    volumes: ["../monitoring:/etc/prometheus:ro", "prometheus:/prometheus"]
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://localhost:9090/-/ready"]
      interval: 2s
      timeout: 3s
      start_period: 30s
      retries: 2

volumes:
  node1:
  node2:
  node3:
  node4:
  node5:
  prometheus:
