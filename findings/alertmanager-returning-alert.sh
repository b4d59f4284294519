#!/bin/bash
# Alertmanager 0.25.0 does not notify of an alert that ends and fires again within one `group_interval`, until `repeat_interval`.
#
# It compares a group only with its last notification, so it takes the second alert for the first, although the two have different
# start times. The default `repeat_interval` is four hours. Seen, with a `repeat_interval` of 12 s:
# the second notification comes after 11 to 14 s with a `group_interval` of 3 s, and at once with one of 0.1 s.
# Run it as root: Debian's build reads its templates from /usr/share, so the script mounts them there for Alertmanager alone.
set -euo pipefail
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
apt-get download -qq -o APT::Sandbox::User=root prometheus-alertmanager=0.25.0-1+b4
dpkg -x ./*.deb .

python3 - <<'END'
import datetime, http.server, json, pathlib, queue, socket, subprocess, tempfile, threading, time, urllib.request

notifications = queue.Queue()

class Webhook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(200)
        self.end_headers()
        notifications.put(time.monotonic())

    def log_message(self, *_):
        pass

webhook = http.server.HTTPServer(("127.0.0.1", 0), Webhook)
threading.Thread(target=webhook.serve_forever, daemon=True).start()
with socket.create_server(("127.0.0.1", 0)) as placeholder:
    address = f"127.0.0.1:{placeholder.getsockname()[1]}"

def now():
    return datetime.datetime.now(datetime.timezone.utc).isoformat()

def post(**times):
    body = json.dumps([{"labels": {"alertname": "Errors"}, **times}]).encode()
    request = urllib.request.Request(f"http://{address}/api/v2/alerts", body, {"Content-Type": "application/json"})
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    for _ in range(200):
        try:
            return direct.open(request).close()
        except OSError:
            time.sleep(0.1)
    raise SystemExit("Alertmanager does not take the alert")

def delay_of_second_alert(group_interval):
    route = {"receiver": "hook", "group_wait": "0s", "group_interval": group_interval, "repeat_interval": "12s"}
    hook = {"url": f"http://127.0.0.1:{webhook.server_port}/", "send_resolved": False}
    pathlib.Path("config.yaml").write_text(json.dumps({"route": route, "receivers": [{"name": "hook", "webhook_configs": [hook]}]}))
    options = f"--config.file=config.yaml --storage.path={tempfile.mkdtemp(dir='.')} --web.listen-address={address}"
    start = f"exec usr/bin/prometheus-alertmanager {options} --cluster.listen-address= --log.level=error"
    alertmanager = subprocess.Popen(["unshare", "--mount", "sh", "-c", f"mount --bind usr/share /usr/share && {start}"])
    try:
        first_start = now()
        post(startsAt=first_start)
        notifications.get(timeout=20)
        post(startsAt=first_start, endsAt=now())
        time.sleep(1)
        returned = time.monotonic()
        post(startsAt=now())
        delay = notifications.get(timeout=30) - returned
    finally:
        alertmanager.terminate()
        alertmanager.wait()
    print(f"group_interval {group_interval}: notified after {delay:.1f} s")
    return delay

assert delay_of_second_alert("3s") > 9
assert delay_of_second_alert("100ms") < 2
END
echo "as described"
