"""Looks for tokens and keys where no secret may be. Three nodes that log everything seal their datagrams, and get tokens in
every way in which clients send them, rightly and wrongly. Some clients send a key instead. Then no token and no key may be in a
log, an answer, a trace, a metric, a file or what the system tells about a process.

    python3 -B Tests/Deploy/canaries.py PROGRAM

It looks for the middle of each token and for every piece of a key, so one that was cut or misspelt counts, too.
"""

import base64
import contextlib
import http.client
import os
import pathlib
import secrets
import signal
import subprocess
import sys
import tempfile

import proxy
from netns_engine import enter
from waiting import eventually

NODES, TOKENS = proxy.NODES, proxy.TOKENS
PATHS = ["/", "/get", "/set/5", "/notify/5/9", "/members", "/metrics", "/livez", "/readyz", "/openapi.json", "/trace",
         "/nowhere"]
# What a node shows, in all forms. A browser gets the page.
SHOWN = [(path + form, {}) for path in PATHS for form in ("", "?format=json")] + [("/", {"Accept": "text/html"})]
# The first one seals, and both open.
KEYS = [secrets.token_bytes(32) for _ in range(2)]
KEY_TEXTS = [base64.b64encode(key).decode() for key in KEYS]
# Shorter pieces of a key could be somewhere by chance.
PIECE = 12


def forms(key):
    """The ways in which a key could be written."""
    return [key, base64.b64encode(key), key.hex().encode(), key.hex().upper().encode()]


PIECES = [proxy.SECRET.encode()] + [
    form[start:start + PIECE] for key in KEYS for form in forms(key) for start in range(len(form) - PIECE + 1)]


class Search:
    """Remembers where secrets were found, so that one run reports all places."""

    def __init__(self):
        self.looked, self.found = 0, {}

    def look(self, place, content):
        content = content if isinstance(content, bytes) else content.encode()
        self.looked += 1
        for piece in PIECES:
            if (position := content.find(piece)) >= 0:
                self.found.setdefault(place, content[max(position - 80, 0):position + 40])
                break

    def try_out(self):
        """Checks that the search finds each kind of secret, even if only a piece is there."""
        samples = [TOKENS["write"].encode(), *(form[5:5 + PIECE] for form in forms(KEYS[1]))]
        for number, sample in enumerate(samples):
            self.look(number, b"\n" + sample + b"\n")
        proxy.expect("the secrets that the search finds", list(self.found), list(range(len(samples))))
        self.looked, self.found = 0, {}


def fields(token):
    """The ways in which clients send a token in a header; only the first is right."""
    yield {"Authorization": f"Bearer {token}"}
    for wrong in (f"Bearer {token}x", f"Bearer {token[:-1]}", f"Bearer {token} {token}", f"Bearer \"{token}\"",
                  f"Bearer:{token}", f"Basic {token}", token):
        yield {"Authorization": wrong}
    yield {"Authorisation": f"Bearer {token}"}
    yield {"X-Api-Key": token}
    yield {"Cookie": f"token={token}"}
    yield {"Unum-Signature": token}
    yield {"Expect": token}


def ask(address, target, headers, method="GET"):
    """The whole answer, without the body of a stream."""
    connection = http.client.HTTPConnection(address, 8080, timeout=proxy.TIMEOUT)
    with contextlib.closing(connection):
        connection.request(method, target, headers=headers)
        answer = connection.getresponse()
        return f"{answer.status} {answer.reason} {answer.headers}".encode() + answer.read()


def use(search, address):
    """Sends all tokens in all ways, and looks at the answers."""
    for scope, token in {**TOKENS, "key": KEY_TEXTS[0]}.items():
        for path in PATHS:
            for headers in fields(token):
                search.look(f"the answer to {path} with {scope} in {headers}", ask(address, path, headers))
            for name in ("access_token", "token", "Authorization"):
                for method in ("GET", "POST", "BREW"):
                    target = f"{path}?{name}={token}"
                    search.look(f"the answer to {method} {path}?{name}=", ask(address, target, {}, method))
            search.look(f"the answer to {path}#", ask(address, f"{path}#{token}", {}))
            search.look(f"the answer to http://TOKEN@{path}", ask(address, f"http://{token}@{address}:8080{path}", {}))


def use_commands(search, cluster):
    """The program's own commands, with a right file, a wrong one and one that cannot be used."""
    wrong, broken = cluster.directory / "wrong", cluster.directory / "broken"
    for file, text in ((wrong, f"write {proxy.SECRET}-of-nobody\n"), (broken, f"write\n{proxy.SECRET}-of-nobody\n")):
        file.touch(mode=0o600)
        file.write_text(text, encoding="utf-8")
    for file in (cluster.tokens, wrong, broken):
        environment = os.environ | {"UNUM_TOKEN_FILE": str(file), "UNUM_ADDR": f"{NODES[0]}:8080"}
        for words in (["get"], ["set", "6"], ["members"], ["keys"], ["trace"]):
            done = subprocess.run([cluster.program, *words], env=environment, capture_output=True, timeout=30, check=False)
            search.look(f"unum {' '.join(words)} with the {file.name} file", done.stdout + done.stderr)
    environment["UNUM_TOKEN_FILE"] = str(cluster.tokens)
    with subprocess.Popen([cluster.program, "watch"], env=environment, stdout=subprocess.PIPE) as watch:
        search.look("the output of unum watch", watch.stdout.readline())
        look_at_process(search, "unum watch", watch.pid)
        watch.kill()


def broken_tokens():
    token = TOKENS["write"]
    return [token, f"{token} write", f"write {token} {token}", f"write={token}", f"write {token}ü", f"write {token * 20}",
            f"write {proxy.SECRET[:12]}", *KEY_TEXTS]


def broken_keys():
    (key, other), digits = KEY_TEXTS, KEYS[0].hex()
    return [key[:-1], key[1:], f"{key}=", f"{key}ü", key + other, f"{key} {other}", f"{key},{other}", f"{key}\n{key}",
            f"require {key}", f"{key}\nrequire{other}", f"key={key}", f"'{key}'", f"{key} # {other}", f"# {key}", digits,
            f"{key}\n{digits}", key * 2000, f"write {TOKENS['write']}", f"{key}\n{TOKENS['write']}"]


def use_broken_files(search, cluster, option, file, texts):
    """Files with mistakes, for a node that runs and for one that starts."""
    right = file.read_text(encoding="utf-8")
    for number, text in enumerate(texts):
        read_again(cluster, file, text, b"the tokens and keys stay as they are")
        done = subprocess.run([cluster.program, option, file], capture_output=True, timeout=30, check=False)
        proxy.expect(f"the status with file {number} for {option}", done.returncode, 64)
        search.look(f"the start with file {number} for {option}", done.stderr + done.stdout)
    read_again(cluster, file, right, b"reloaded the tokens and keys")


def read_again(cluster, file, text, answer):
    """Changes a file, tells the first node, and waits until it says this."""
    before = log(cluster, NODES[0]).count(answer)
    file.write_text(text, encoding="utf-8")
    cluster.processes[NODES[0]].send_signal(signal.SIGHUP)
    eventually(f"the node says: {answer.decode()}", lambda: log(cluster, NODES[0]).count(answer) > before)


def use_as_names(search, cluster):
    """Somebody gives a secret in place of the name of its file."""
    for secret in (KEY_TEXTS[0], TOKENS["write"]):
        for variable, option in (("KEY_FILE", "--key-file"), ("TOKEN_FILE", "--token-file"), ("SEAL", "--seal")):
            for words, given in (([], {variable: secret}), ([option, secret], {}), ([f"{option}={secret}"], {})):
                done = subprocess.run([cluster.program, *words], env=os.environ | given, capture_output=True, timeout=30,
                                      check=False)
                proxy.expect(f"the status with a secret as {option}", done.returncode, 64)
                search.look(f"the complaint about a secret as {option}", done.stderr + done.stdout)


def log(cluster, address):
    return (cluster.directory / f"{address}.log").read_bytes()


def look_at_process(search, what, process):
    for name in ("cmdline", "environ", "comm", "status"):
        search.look(f"/proc/PID/{name} of {what}", pathlib.Path(f"/proc/{process}/{name}").read_bytes())


def look_everywhere(search, cluster):
    admin = {"Authorization": f"Bearer {TOKENS['admin']}"}
    for address in NODES:
        for target, headers in SHOWN:
            search.look(f"{target} of {address}", ask(address, target, admin | headers))
        look_at_process(search, address, cluster.processes[address].pid)
        search.look(f"the log of {address}", log(cluster, address))
        for file in (cluster.directory / f"{address}.data").iterdir():
            search.look(f"{file.name} of {address}", file.read_bytes())


def check(program, directory):
    search, cluster, keys = Search(), proxy.Cluster(program, directory), directory / "keys"
    search.try_out()
    keys.touch(mode=0o600)
    keys.write_text("\n".join(KEY_TEXTS), encoding="utf-8")
    for address, form in zip(NODES, ("text", "json", "text")):
        cluster.start(address, "--log-level", "trace", "--log-format", form, "--data", directory / f"{address}.data",
                      "--key-file", keys)
    for address in NODES:
        eventually(f"{address} is ready", lambda: proxy.plainly(address, "/readyz") == 200)
    for address in NODES[:2]:
        use(search, address)
    use_as_names(search, cluster)
    use_commands(search, cluster)
    use_broken_files(search, cluster, "--token-file", cluster.tokens, broken_tokens())
    use_broken_files(search, cluster, "--key-file", keys, broken_keys())
    look_everywhere(search, cluster)
    for place, text in search.found.items():
        print(f"a secret is in {place}: {text}", file=sys.stderr)
    print(f"looked for tokens and keys in {search.looked} places, and found them in {len(search.found)}")
    sys.exit(bool(search.found))


def main():
    enter(["-B", os.path.abspath(__file__), os.path.abspath(sys.argv[1])])
    proxy.network()
    with tempfile.TemporaryDirectory(prefix="unum-canaries-") as directory:
        check(sys.argv[1], pathlib.Path(directory))


if __name__ == "__main__":
    main()
