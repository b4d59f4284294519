#!/bin/bash
# Docker 20.10.24 resumes a paused container on `docker kill --signal HUP`, unless the container states a stop signal. To state
# SIGTERM, which is the default anyway, is enough. So a fault injector's pause ends early if a reload is sent meanwhile.
#
# Seen: "running" by default, and "paused" with `--stop-signal SIGTERM`. Docker 26.1.5 does the same for images without and with
# STOPSIGNAL. The script needs root, and starts an engine of its own without a network.
set -euo pipefail
cd "$(mktemp -d)"
trap 'jobs -p | xargs -r kill; wait; rm -rf "$PWD"' EXIT
apt-get download -qq docker.io=20.10.24+dfsg1-1+deb12u1+b6 containerd=1.6.20~ds1-1+deb12u3 runc=1.1.5+ds1-1+deb12u1 \
  busybox-static=1:1.35.0-4+deb12u1+b1 2> /dev/null
for package in *.deb; do dpkg -x "$package" .; done
export PATH=$PWD/usr/bin:$PWD/usr/sbin:$PATH DOCKER_HOST=unix://$PWD/socket

echo "{\"deprecated-key-path\": \"$PWD/key.json\"}" > daemon.json
unshare --net --mount sh -c 'mount -t tmpfs run /run && exec "$@"' sh dockerd --host "$DOCKER_HOST" --config-file daemon.json \
  --data-root "$PWD/data" --storage-driver vfs --bridge none --iptables=false > log 2>&1 &
timeout 60 sh -c 'until docker version > /dev/null 2>&1; do sleep 0.2; done' || { cat log; exit 1; }
tar -c bin/busybox | docker import - sleeper > /dev/null

# state_after_signal [OPTION...]: the options are those of `docker run`.
state_after_signal() {
  {
    docker run --detach --network none --name sleeper "$@" sleeper busybox sleep 600
    docker pause sleeper
    docker kill --signal HUP sleeper
  } > /dev/null
  # The engine learns the new state from an event.
  sleep 2
  docker container inspect --format '{{.State.Status}}' sleeper
  docker rm --force sleeper > /dev/null
}

seen="$(state_after_signal) $(state_after_signal --stop-signal SIGTERM)"
echo "$(docker version --format '{{.Server.Version}}'): $seen"
[ "$seen" = "running paused" ]
echo "as described"
