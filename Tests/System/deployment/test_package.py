"""What `deploy/package` makes, and the life of the package on a clean system with a real systemd."""

import concurrent.futures
import contextlib
import json
import os
import platform
import re
import shutil
import subprocess

import pytest

from unum_harness.commands import require_tool, run
from unum_harness.documents import GUIDE, blocks, dead_links, recipe_for_instance
from unum_harness.hosts.systemd import booted
from unum_harness.project import IMAGE_FILES, PROGRAM, ROOT
from unum_harness.waiting import until

# The first test on a clean system also waits for mmdebstrap, for up to 900 s.
pytestmark = [pytest.mark.slow, pytest.mark.release, pytest.mark.xdist_group("package"), pytest.mark.timeout(1500)]

# Two instances join the node of unum.service. The ports are for gossip and for HTTP.
INSTANCES = {"b": (7947, 8081), "c": (7948, 8082)}
UNITS = "unum unum@b unum@c"


def documented(page, start):
    """The command of a document that starts like this."""
    (line,) = re.findall(rf"(?m)^{start}.*", (ROOT / page).read_text())
    return line


@pytest.fixture(scope="module")
def image_files():
    if not IMAGE_FILES.exists():
        pytest.skip(f"{IMAGE_FILES} does not have the image's files; `.ci/run base_image dockerfile` takes them out")
    return IMAGE_FILES


@pytest.fixture(scope="module")
def made(image_files, tmp_path_factory):
    output = tmp_path_factory.mktemp("package")
    run(["deploy/package", "--from", image_files, "--output", output])
    return output


@pytest.fixture(scope="module")
def clean_system(made, tmp_path_factory):
    """The files of a minimal Debian with systemd; on Ubuntu, of a minimal Ubuntu."""
    if os.geteuid() != 0:
        pytest.skip("mmdebstrap needs root")
    system, folder = platform.freedesktop_os_release(), tmp_path_factory.mktemp("system")
    sources = run(
        [
            "apt-get",
            "indextargets",
            "--format",
            "deb $(REPO_URI) $(RELEASE) main",
            "Created-By: Packages",
            "Component: main",
            f"Origin: {system['ID'].title()}",
        ]
    )
    run(
        [
            "unshare",
            "--mount",
            require_tool("mmdebstrap"),
            "--variant=apt",
            "--include=systemd,nginx,curl",
            "--dpkgopt=force-unsafe-io",
            system["VERSION_CODENAME"],
            folder,
            "-",
        ],
        input="\n".join(sorted(set(sources.splitlines()))),
        timeout=900,
    )
    yield folder
    shutil.rmtree(folder)


@pytest.fixture
def machine(network, made, clean_system):
    """The clean system, with what `deploy/package` has made where the documents expect it."""
    with booted(network, clean_system) as machine:
        for file in made.iterdir():
            machine.put(file, f"/.build-package/{file.name}")
        assert not machine.succeeds("command -v swift || command -v unum")
        yield machine


def test_the_files_have_checksums_and_the_very_program_of_the_image(made, tmp_path):
    assert len(run("sha256sum --check SHA256SUMS", cwd=made).splitlines()) == len(list(made.iterdir())) - 1 == 3
    run(f"dpkg-deb --extract {made}/*.deb . && tar -xf {made}/*.tar.gz", cwd=tmp_path)
    for copy in "usr", "unum-*":
        run(
            f"cmp {copy}/bin/unum {PROGRAM} && cmp {copy}/share/doc/unum/NOTICES.txt {made}/*.NOTICES.txt", cwd=tmp_path
        )
    depends = run(f"dpkg-deb --field {made}/*.deb Depends")
    assert re.fullmatch(
        r"libc6 \(>= 2\.3[45]\), libgcc-s1 \(>= [\d.]+\), libstdc\+\+6 \(>= 1[12]\), zlib1g, systemd .*", depends
    )


def test_the_package_has_the_guide_where_remedies_and_alerts_say(made, tmp_path):
    run(f"dpkg-deb --extract {made}/*.deb . && tar -xf {made}/*.tar.gz", cwd=tmp_path)
    for copy in "usr", "unum-*":
        (folder,) = tmp_path.glob(f"{copy}/share/doc/unum/deploy")
        assert sorted(os.listdir(folder / "docs")) == sorted(os.listdir(GUIDE))
        assert [link for page in folder.rglob("*.md") for link in dead_links(page)] == []
    named = run(
        ["grep", "-aohE", r"[a-z/]*deploy/docs/\w+\.md", PROGRAM, ROOT / "deploy/monitoring/alerts.yaml"]
    ).split()
    assert [page for page in named if not (tmp_path / page.lstrip("/")).exists()] == []


def test_lintian_finds_no_error(made):
    # Swift's HTTP client brings a copy of zlib, which we cannot replace.
    run([require_tool("lintian"), "--fail-on", "error", "--suppress-tags", "embedded-library", *made.glob("*.deb")])


def test_the_notices_have_what_is_linked_in_and_nothing_else(image_files):
    notices = (image_files / "usr/share/doc/unum/NOTICES.txt").read_text()
    sections = dict(re.findall(r"(?ms)^>>> ([^\n]+)\n(.*?)(?=^>>> |\Z)", notices))
    direct = re.findall(r'\.package\(url: ".*/([\w-]+)"', (ROOT / "Package.swift").read_text())
    expected = {
        rf"{name} \d+\.\d+\.\d+": "Apache License" for name in {*direct, "swift-collections"} - {"hummingbird"}
    } | {
        r"Swift runtime 6\.\d.*": "Runtime Library Exception",
        r"CNIOBoringSSL in swift-nio-ssl: revision \w{40}": "The OpenSSL Project Authors",
        r"CCryptoBoringSSL in swift-crypto: revision \w{40}": "The BoringSSL Authors",
        r"CNIOLLHTTP in swift-nio: \d+\.\d+\.\d+": "MIT License",
    }
    for heading, words in expected.items():
        assert any(re.fullmatch(heading, title) and words in text for title, text in sections.items()), heading
    # The package manager resolves these, but no module of the program needs them.
    assert not re.search("hummingbird|swift-certificates", "".join(sections))


def test_a_linked_package_without_a_licence_fails_the_build(tmp_path):
    require_tool("swiftc")
    files = {
        "release/unum.product/Objects.LinkFileList": f"{tmp_path}/release/Secret.build/Secret.swift.o\n",
        "release/Secret.build/sources": f"{tmp_path}/checkouts/secret/Sources/Secret/Secret.swift\n",
        "checkouts/secret/README.md": "",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True)
        (tmp_path / name).write_text(text)
    done = subprocess.run([ROOT / "deploy/packaging/notices", tmp_path], capture_output=True, text=True)
    assert (done.returncode, done.stdout) == (1, "") and "secret is linked in, but has no licence file" in done.stderr


@pytest.mark.parametrize(
    "call, flags, words",
    [
        ("arc4random()", "", "needs GLIBC_2.36"),
        ("0", "-Wl,-z,pack-relative-relocs", "needs GLIBC_ABI_DT_RELR"),
        ("0", "-Wl,--no-as-needed -lresolv", "needs libresolv.so.2"),
    ],
)
def test_a_program_that_needs_more_than_we_promise_is_not_packaged(tmp_path, call, flags, words):
    if "relocs" in flags and platform.machine() != "x86_64":
        pytest.skip("older linkers pack relocations only for x86-64")
    (tmp_path / "usr/bin").mkdir(parents=True)
    run(
        f"{require_tool('gcc')} -x c - {flags} -o {tmp_path}/usr/bin/unum",
        input=f"#include <stdlib.h>\nint main() {{ return {call}; }}",
    )
    done = subprocess.run(
        [ROOT / "deploy/package", "--from", tmp_path, "--output", tmp_path / "made"], capture_output=True, text=True
    )
    assert done.returncode == 1 and words in done.stderr and not (tmp_path / "made").exists(), done.stderr


def apt(machine, command):
    return machine.run(
        f"echo 'APT::Get::Assume-Yes true;' > /etc/apt/apt.conf.d/yes; DEBIAN_FRONTEND=noninteractive {command}"
    )


def install(machine):
    return apt(machine, documented("deploy/README.md", r"apt-get install \./"))


def upgrade(machine):
    """Installs the same files as a later version."""
    machine.run(
        "dpkg-deb --raw-extract /.build-package/*.deb /tmp/later; sed -i 's/^Version: .*/&+1/' /tmp/later/DEBIAN/control"
    )
    machine.run("dpkg-deb --build -Znone /tmp/later")
    apt(machine, "apt-get install /tmp/later.deb")


def start_cluster(machine):
    machine.run(
        "echo 127.0.0.1 localhost node1 node2 node3 > /etc/hosts; echo ADVERTISE_ADDR=127.0.0.1 >> /etc/default/unum"
    )
    machine.run("printf '%s\\n' CLUSTER_NAME=limits CLUSTER_SIZE=3 CLUSTER_ADDR=node1,node2,node3 >> /etc/default/unum")
    for name, (gossip, http) in INSTANCES.items():
        machine.run(
            f"cat /etc/default/unum - > /etc/default/unum@{name}",
            f"BIND_ADDR=0.0.0.0:{gossip}\nHTTP_ADDR=0.0.0.0:{http}\n",
        )
    machine.run(f"systemctl enable --now {UNITS}")


def await_value(machine, value):
    until(
        lambda: (
            machine.run("for port in 8080 8081 8082; do unum get localhost:$port || true; done").split()
            == [str(value)] * 3
        )
    )


def processes(machine):
    """The process of each unit; 0 if it has none."""
    return [int(number) for number in machine.run(f"systemctl show --property MainPID --value {UNITS}").split()]


def test_the_value_survives_an_upgrade_and_a_removal_but_not_a_purge(machine):
    assert "systemctl enable --now unum" in install(machine)
    assert processes(machine) == [0, 0, 0] and not machine.succeeds("systemctl is-enabled unum")
    machine.run(
        "cd /usr/share; ls man/man1/unum.1.gz bash-completion/*/unum zsh/vendor-completions/_unum fish/*/unum.fish"
    )
    start_cluster(machine)
    await_value(machine, 42)
    assert machine.run("unum set 7 --wait 3") == "7"

    machine.run("systemctl stop unum@c")
    before, variables = processes(machine), machine.run("cat /etc/default/unum")
    upgrade(machine)
    after = processes(machine)
    assert not {0, *before} & set(after[:2]) and after[2] == 0
    machine.run("systemctl start unum@c")
    await_value(machine, 7)

    apt(machine, "apt-get remove unum")
    assert processes(machine) == [0, 0, 0] and not machine.succeeds("command -v unum")
    install(machine)
    assert machine.run("cat /etc/default/unum") == variables
    machine.run(f"systemctl start {UNITS}")
    await_value(machine, 7)

    apt(machine, "apt-get purge unum")
    assert machine.run("find /etc /usr /var/lib -name '*unum*' | sort").split() == [
        "/etc/default/unum@b",
        "/etc/default/unum@c",
    ]
    install(machine)
    start_cluster(machine)
    await_value(machine, 42)


def test_the_archive_brings_a_unit_that_runs(machine):
    machine.run(
        documented("deploy/README.md", "tar -xf .build") + "; " + documented("deploy/README.md", "systemd-sysusers")
    )
    machine.run("cp /usr/local/share/doc/unum/unum.default /etc/default/unum")
    start_cluster(machine)
    await_value(machine, 42)
    machine.run("echo OPTIONS= > /etc/default/unum-watch@file; systemctl start unum-watch@file")
    assert machine.run("cat /var/lib/unum-watch/file/value") == "42"
    assert (
        not machine.succeeds("systemctl start unum-watch@b") and "also has the cluster of unum@b" in machine.journal()
    )
    assert "Not started" not in machine.run("systemctl status --full unum-watch@file")


@pytest.fixture
def add_host(network, clean_system):
    """Boots one of the guide's hosts."""
    with contextlib.ExitStack() as stack:

        def add(number):
            machine = stack.enter_context(booted(network, clean_system, f"10.0.0.{number}/24"))
            machine.become_node(number)
            return machine

        yield add


def type_on(machines, commands):
    for command in commands:
        for machine in machines:
            apt(machine, f"true; cd /root; {command.line}")


def follow(machine, commands):
    def fits(command):
        print(command.line, output := machine.run(f"cd /root; {command.line} || echo failed"), sep="\n")
        return command.matches(output)

    for command in commands:
        until(lambda command=command: fits(command))


def copy_setup(folder, machine):
    """Stands in for scp."""
    for file in (file for file in (folder / "setup").rglob("*") if file.is_file()):
        machine.put(file, f"/root/{file.relative_to(folder)}")


def try_switch(machine, count=3):
    names = " ".join(f"node{number}" for number in range(1, count + 1))
    for value, page in (1, "We will be back soon."), (0, "Welcome."):
        until(lambda value=value: machine.succeeds(f"unum set {value} --force --wait {count} --cluster shop"))
        until(lambda page=page: machine.run(f"curl -s {names} || true").splitlines() == [page] * count)
    until(lambda: machine.succeeds("systemctl is-active unum-watch@maintenance"))


def add_cluster(hosts, name, *changes):
    """Follows the recipe for a further cluster, and returns the commands that try it."""
    prepare, start, trial = recipe_for_instance(name, *changes)
    assert len(start) == 3
    type_on(hosts[:1], prepare)
    archive = hosts[0].run(f"base64 /root/{name}.tar")
    for machine in hosts[1:]:
        machine.run(f"base64 --decode > /root/{name}.tar", archive)
    # A node waits for a majority, so the reader's terminals do not wait for each other.
    with concurrent.futures.ThreadPoolExecutor() as terminals:
        list(terminals.map(lambda machine: type_on([machine], start), hosts))
    return trial


def add_rollout_with_a_watch(hosts):
    follow(hosts[0], add_cluster(hosts, "rollout"))
    hosts[1].run("printf '%s\\n' CLUSTER_NAME=rollout OPTIONS= > /etc/default/unum-watch@rollout")
    hosts[1].run("systemctl start unum-watch@rollout")
    assert "is only for the user root and the group unum-rollout" in hosts[1].run(
        "systemctl show -p StatusText unum-watch@rollout"
    )
    hosts[1].run(
        "install -D -m 644 /dev/stdin /etc/systemd/system/unum-watch@rollout.service.d/override.conf",
        "[Service]\nSupplementaryGroups=unum-rollout\n",
    )
    hosts[1].run("systemctl daemon-reload; systemctl restart unum-watch@rollout")
    until(lambda: hosts[1].run("cat /var/lib/unum-watch/rollout/value") == "10")
    assert "written by 127.0.0.1 as admin" in hosts[2].run("unum history --cluster rollout")


def add_cron_lock(hosts):
    add_cluster(hosts, "reports", 1, "VOTERS=node1,node2,node3")
    line = re.search(r"(?m)^0 \* \* \* \* (.*)", (GUIDE / "Locks.md").read_text())[1]
    for machine in hosts:
        machine.run("install /dev/stdin /usr/local/bin/report", "#!/bin/sh\necho ran\n")
        until(lambda source=machine: source.succeeds("unum get --linearizable --cluster reports"))
    # With the environment that cron gives.
    assert [machine.run(f"env -i PATH=/usr/bin:/bin {line} 2>&1 || echo $?") for machine in hosts] == [
        "ran",
        "75",
        "75",
    ]


def forget_the_port(machine):
    """Means to roll out to 1 %, with a command whose default address is the switch's."""
    assert "--cluster reports or --cluster rollout or --cluster shop" in machine.run(
        "! unum set 1 --secrets-dir /etc/unum@rollout 2>&1"
    )
    assert "refused the token" in machine.run("! unum set 1 --secrets-dir /etc/unum@rollout localhost 2>&1")
    assert machine.run("unum set 1 --cluster rollout; unum get --cluster shop").split() == ["1", "0"]


def restore_backup(machine):
    (name,), (restore,) = (blocks(GUIDE / "Runbooks.md", heading) for heading in ("Name the unit", "Restore a backup"))
    machine.run("cd /root\n" + "\n".join(command.line for command in name + restore))


def extend_rollout(old, new):
    """Types the commands in the last step of "Add a fourth host"."""
    pack, *start = re.findall(
        "`(.+?)`", re.search(r"(?s)For each further cluster.*?\n\n", (GUIDE / "Production.md").read_text())[0]
    )
    archive = old.run(f"cd /root; {pack}; base64 rollout.tar")
    new.run("; ".join(["cd /root", "base64 --decode > rollout.tar", *start]), archive)
    until(lambda: old.succeeds("unum status --secrets-dir /etc/unum@rollout https://node4:8444"))


def remove_unum(machine):
    """Follows the runbook while the site is closed."""
    machine.run("unum set 1 --force --cluster shop")
    until(lambda: machine.run("curl -s $(hostname)") == "We will be back soon.")
    for commands in blocks(GUIDE / "Runbooks.md", "Remove Unum"):
        type_on([machine], commands)
    assert machine.run("curl -s $(hostname)") == "Welcome."
    assert machine.run("find /etc /usr /var/lib -name '*unum*' -o -name after-watch.conf") == ""


def scrape(network, host, token, folder):
    client = network.host("10.0.0.9/24")
    client.set_names({f"node{number}": [f"10.0.0.{number}"] for number in (1, 2, 3)})
    (folder / "prometheus.yaml").write_text(
        "global: {scrape_interval: 1s}\n"
        + re.search(r"(?s)```yaml\n(.*?)```", (GUIDE / "Production.md").read_text())[1]
    )
    (folder / "unum.token").write_text(host.run(token[0].line))
    run(f"cp {ROOT}/deploy/monitoring/alerts.yaml setup/secrets/ca.crt .", cwd=folder)
    client.spawn(
        [require_tool("prometheus"), f"--config.file={folder}/prometheus.yaml", f"--storage.tsdb.path={folder}/data"]
    )
    query = "curl -s localhost:9090/api/v1/query -d 'query=unum_cluster_size==3' || echo {}"
    until(
        lambda: (
            len(json.loads(client.run(query).replace("Service Unavailable", "{}")).get("data", {}).get("result", []))
            == 3
        ),
        timeout=60,
    )


def test_the_guide_leads_to_a_switch_that_survives_reboots_a_restore_more_clusters_and_a_fourth_host(
    network, add_host, made, tmp_path
):
    prepare, start, members, switch, trial, hand_out, revoke, _, token, backup, lose, restored, status = blocks(
        GUIDE / "Production.md"
    )
    assert (len(start), len(switch)) == (4, 5)
    hosts = [add_host(number) for number in (1, 2, 3)]

    # `deploy/package` has run.
    clone, folder = tmp_path / "clone", tmp_path / "shop"
    (clone / ".build-package").mkdir(parents=True)
    run(
        f"ln -s {ROOT}/deploy .; cp {made}/* .build-package\n" + "\n".join(command.line for command in prepare[1:-1]),
        cwd=clone,
        env=os.environ | {"HOME": str(tmp_path)},
    )
    assert sorted(path.name for path in clone.iterdir()) == [".build-package", "deploy"]
    for machine in hosts:
        copy_setup(folder, machine)
    type_on(hosts, start)
    follow(hosts[0], members)
    type_on(hosts, switch)
    follow(hosts[0], trial + hand_out)
    until(lambda: hosts[0].succeeds(status[0].line))
    hosts[1].run("systemctl stop unum-watch@maintenance")
    until(lambda: "watch_missing" in hosts[0].run(f"{status[0].line} || true"))
    hosts[1].run("systemctl start unum-watch@maintenance")
    type_on(hosts, revoke)
    until(
        lambda: (
            not any(
                hosts[0].succeeds(f"unum get --secrets-dir /root/writer https://node{number}:8443")
                for number in (1, 2, 3)
            )
        )
    )
    assert "refused the token" in hosts[0].run(f"cd /root; {hand_out[1].line} 2>&1 || true")
    scrape(network, hosts[0], token, folder)

    for machine in hosts:
        machine.reboot()
        try_switch(machine)
        assert "unum-watch@maintenance.service" in machine.run("systemctl show --property After nginx")
    follow(hosts[0], backup)
    type_on(hosts, lose)
    restore_backup(hosts[0])
    follow(hosts[0], restored)
    try_switch(hosts[2])
    assert "succeeded, for the value 1" in hosts[1].journal()

    add_rollout_with_a_watch(hosts)
    add_cron_lock(hosts)
    forget_the_port(hosts[0])

    # The steps of "Add a fourth host".
    grow = "sed -i s/^CLUSTER_SIZE=3/CLUSTER_SIZE=4/"
    for machine in hosts:
        machine.run(f"{grow} /etc/default/unum /etc/default/unum@rollout; systemctl restart unum unum@rollout")
    _, certify = (command.line for command in prepare if command.line.startswith("openssl"))
    run(f"{grow} setup/variables; sed -i 's/node3/& node4/' setup/site.conf", cwd=folder)
    run(certify.replace("DNS:node3", "DNS:node3,DNS:node4"), cwd=folder)
    for name in "tokens", "keys":
        (folder / "setup/secrets" / name).write_text(hosts[0].run(f"cat /etc/unum/{name}"))
    copy_setup(folder, fourth := add_host(4))
    type_on([fourth], start + switch)
    try_switch(fourth, 4)
    until(lambda: fourth.succeeds(status[0].line))
    extend_rollout(hosts[0], fourth)
    # An old host and an old client trust the new certificate, and the revoked token stays revoked.
    assert "node4 " in hosts[0].run("unum history --cluster shop")
    assert "refused the token" in hosts[0].run("! unum get --secrets-dir /root/writer https://node4:8443 2>&1")

    remove_unum(hosts[1])
