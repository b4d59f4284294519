"""The files that `deploy/package` builds, and their use on a clean system with a real systemd.

The production guide runs the cluster "shop" as a maintenance switch: on each host, the unit unum-watch@maintenance (a
"watch") follows the value, and nginx shows a maintenance page while the value is 1.
"""

import concurrent.futures
import contextlib
import os
import platform
import re
import shutil
import subprocess

import pytest

from unum_harness.client import Client
from unum_harness.commands import ExitStatus, require_tool, run
from unum_harness.documents import GUIDE, as_script, blocks, code_samples, dead_links, recipe_for_instance
from unum_harness.hosts.systemd import booted
from unum_harness.project import IMAGE_FILES, PROGRAM, ROOT
from unum_harness.stamp import Stamp, Timer
from unum_harness.waiting import until

# The first test on a clean system also waits for mmdebstrap, for up to 900 s.
pytestmark = [pytest.mark.slow, pytest.mark.release, pytest.mark.xdist_group("package"), pytest.mark.timeout(1500)]

# SwiftPM resolves these, but no module of the program needs them.
UNLINKED_PACKAGES = {"hummingbird", "swift-certificates"}


@pytest.fixture(scope="module")
def image_files():
    if not IMAGE_FILES.exists():
        pytest.skip(f"{IMAGE_FILES} does not have the image's files; `.ci/run base_image dockerfile` takes them out")
    return IMAGE_FILES


@pytest.fixture(scope="module")
def artifacts(image_files, tmp_path_factory):
    """The folder with the package, the archive, the notices and their checksums."""
    folder = tmp_path_factory.mktemp("package")
    run(["deploy/package", "--from", image_files, "--output", folder])
    return folder


# The contents of the files


@pytest.fixture
def prefixes(artifacts, tmp_path):
    """Unpacks the package and the archive into `tmp_path`. Returns the folder of each that has `bin` and `share`."""
    run(f"dpkg-deb --extract {artifacts}/*.deb .", cwd=tmp_path)
    run(f"tar -xf {artifacts}/*.tar.gz", cwd=tmp_path)
    (archive_prefix,) = tmp_path.glob("unum-*")
    return [tmp_path / "usr", archive_prefix]


def test_each_file_has_a_checksum(artifacts):
    files = [file for file in artifacts.iterdir() if file.name != "SHA256SUMS"]

    verified = run("sha256sum --check SHA256SUMS", cwd=artifacts).splitlines()

    assert len(files) == 3  # The package, the archive and the notices.
    assert len(verified) == len(files)


def test_the_package_and_the_archive_have_the_images_program_and_the_notices(artifacts, prefixes):
    for prefix in prefixes:
        run(f"cmp {prefix}/bin/unum {PROGRAM}")
        run(f"cmp {prefix}/share/doc/unum/NOTICES.txt {artifacts}/*.NOTICES.txt")


def test_the_package_declares_its_dependencies(artifacts):
    expected = [
        r"libc6 \(>= 2\.3[45]\)",
        r"libgcc-s1 \(>= [\d.]+\)",
        r"libstdc\+\+6 \(>= 1[12]\)",
        r"zlib1g",
        r"systemd .*",
    ]

    dependencies = run(f"dpkg-deb --field {artifacts}/*.deb Depends")

    assert re.fullmatch(", ".join(expected), dependencies)


def test_the_guide_is_installed_where_remedies_and_alerts_point(prefixes, tmp_path):
    for prefix in prefixes:
        folder = prefix / "share/doc/unum/deploy"
        assert sorted(os.listdir(folder / "docs")) == sorted(os.listdir(GUIDE))
        for page in folder.rglob("*.md"):
            assert dead_links(page) == []

    # The messages in the program and the alerts name pages by their installed paths.
    find_paths = ["grep", "--text", "--only-matching", "--no-filename", "-E", r"[a-z/]*deploy/docs/\w+\.md"]
    mentioned_paths = run([*find_paths, PROGRAM, "deploy/monitoring/alerts.yaml"]).split()
    for path in mentioned_paths:
        assert (tmp_path / path.lstrip("/")).exists()


def test_lintian_finds_no_error(artifacts):
    (package,) = artifacts.glob("*.deb")
    # Swift's HTTP client brings a copy of zlib, which we cannot replace.
    run([require_tool("lintian"), "--fail-on", "error", "--suppress-tags", "embedded-library", package])


@pytest.fixture
def notices(image_files):
    """The text of each section in NOTICES.txt, by its title."""
    content = (image_files / "usr/share/doc/unum/NOTICES.txt").read_text()
    _preface, *sections = re.split(r"^>>> ", content, flags=re.MULTILINE)
    texts = {}
    for section in sections:
        title, _, text = section.partition("\n")
        texts[title] = text
    return texts


def find_notice(notices, title_pattern):
    return "\n".join(text for title, text in notices.items() if re.fullmatch(title_pattern, title))


def test_the_notices_have_each_linked_package(notices):
    manifest = (ROOT / "Package.swift").read_text()
    direct_dependencies = re.findall(r'\.package\(url: ".*/([\w-]+)"', manifest)
    # swift-collections stands for the indirect dependencies.
    linked = {*direct_dependencies, "swift-collections"} - UNLINKED_PACKAGES

    for name in linked:
        assert "Apache License" in find_notice(notices, rf"{name} \d+\.\d+\.\d+"), name


@pytest.mark.parametrize(
    "title, licence",
    [
        pytest.param(r"Swift runtime 6\.\d.*", "Runtime Library Exception", id="runtime"),
        pytest.param(r"CNIOBoringSSL in swift-nio-ssl: revision \w{40}", "The OpenSSL Project Authors", id="ssl"),
        pytest.param(r"CCryptoBoringSSL in swift-crypto: revision \w{40}", "The BoringSSL Authors", id="crypto"),
        pytest.param(r"CNIOLLHTTP in swift-nio: \d+\.\d+\.\d+", "MIT License", id="llhttp"),
    ],
)
def test_the_notices_have_the_runtime_and_each_vendored_library(notices, title, licence):
    assert licence in find_notice(notices, title)


def test_the_notices_omit_packages_that_are_not_linked(notices):
    titles = "\n".join(notices.keys())
    for name in UNLINKED_PACKAGES:
        assert name not in titles


def test_a_linked_package_without_a_licence_fails_the_build(tmp_path):
    require_tool("swiftc")
    fake_build = {
        "release/unum.product/Objects.LinkFileList": f"{tmp_path}/release/Secret.build/Secret.swift.o\n",
        "release/Secret.build/sources": f"{tmp_path}/checkouts/secret/Sources/Secret/Secret.swift\n",
        "checkouts/secret/README.md": "",
    }
    for name, text in fake_build.items():
        file = tmp_path / name
        file.parent.mkdir(parents=True)
        file.write_text(text)

    result = subprocess.run([ROOT / "deploy/packaging/notices", tmp_path], capture_output=True, text=True)

    assert result.returncode == 1
    assert result.stdout == ""
    assert "secret is linked in, but has no licence file" in result.stderr


only_x86 = pytest.mark.skipif(platform.machine() != "x86_64", reason="older linkers pack relocations only for x86-64")


@pytest.mark.parametrize(
    "expression, linker_flags, error",
    [
        ("arc4random()", "", "needs GLIBC_2.36"),
        ("0", "-Wl,--no-as-needed -lresolv", "needs libresolv.so.2"),
        pytest.param("0", "-Wl,-z,pack-relative-relocs", "needs GLIBC_ABI_DT_RELR", marks=only_x86),
    ],
)
def test_a_program_with_an_undeclared_dependency_is_not_packaged(tmp_path, expression, linker_flags, error):
    require_tool("gcc")
    (tmp_path / "usr/bin").mkdir(parents=True)
    source = f"#include <stdlib.h>\nint main() {{ return {expression}; }}"
    run(f"gcc -x c - {linker_flags} -o {tmp_path}/usr/bin/unum", input=source)
    output = tmp_path / "output"

    command = [ROOT / "deploy/package", "--from", tmp_path, "--output", output]
    result = subprocess.run(command, capture_output=True, text=True)

    assert result.returncode == 1, result.stderr
    assert error in result.stderr
    assert not output.exists()


# Installation on one machine

# These three units form one cluster.
UNITS = ["unum", "unum@b", "unum@c"]
HTTP_PORTS = [8080, 8081, 8082]
CLUSTER_VARIABLES = """\
ADVERTISE_ADDR=127.0.0.1
CLUSTER_NAME=limits
CLUSTER_SIZE=3
CLUSTER_ADDR=node1,node2,node3
"""
INITIAL_VALUE = 42


def apt_sources(origin):
    """This machine's sources for the distribution's main component, in the format of sources.list."""
    filters = ["Created-By: Packages", "Component: main", f"Origin: {origin}"]
    lines = run(["apt-get", "indextargets", "--format", "deb $(REPO_URI) $(RELEASE) main", *filters]).splitlines()
    return "\n".join(sorted(set(lines)))


@pytest.fixture(scope="module")
def clean_system(artifacts, tmp_path_factory):
    """The root file system of a minimal installation of this machine's Debian or Ubuntu, with systemd."""
    if os.geteuid() != 0:
        pytest.skip("mmdebstrap needs root")
    release = platform.freedesktop_os_release()
    sources = apt_sources(origin=release["ID"].title())
    rootfs = tmp_path_factory.mktemp("system")
    options = ["--variant=apt", "--include=systemd,nginx,curl", "--dpkgopt=force-unsafe-io"]
    bootstrap = [require_tool("mmdebstrap"), *options, release["VERSION_CODENAME"], rootfs, "-"]
    run(["unshare", "--mount", *bootstrap], input=sources, timeout=900)
    (rootfs / "etc/apt/apt.conf.d/yes").write_text("APT::Get::Assume-Yes true;\n")
    yield rootfs
    shutil.rmtree(rootfs)


@pytest.fixture
def machine(network, artifacts, clean_system):
    """The clean system, with the artifacts where the documents expect them."""
    with booted(network, clean_system) as machine:
        for file in artifacts.iterdir():
            machine.put(file, f"/.build-package/{file.name}")
        assert not machine.succeeds("command -v swift")
        assert not machine.succeeds("command -v unum")
        yield machine


def documented_command(prefix):
    """The line of Systemd.md that starts like this."""
    lines = (GUIDE / "Systemd.md").read_text().splitlines()
    (command,) = [line for line in lines if line.startswith(prefix)]
    return command


def run_unattended(machine, command):
    return machine.run(f"DEBIAN_FRONTEND=noninteractive {command}")


def install(machine):
    return run_unattended(machine, documented_command("apt-get install ./"))


def upgrade(machine):
    """Repacks the package with "+1" appended to its version, and installs that."""
    machine.run("""
        dpkg-deb --raw-extract /.build-package/*.deb /tmp/later
        sed -i 's/^Version: .*/&+1/' /tmp/later/DEBIAN/control
        dpkg-deb --build -Znone /tmp/later
    """)
    run_unattended(machine, "apt-get install /tmp/later.deb")


def configure_instance(machine, unit, gossip_port, http_port):
    """Gives an instance the variables of unum.service, but other ports."""
    machine.run(f"""
        cp /etc/default/unum /etc/default/{unit}
        echo BIND_ADDR=0.0.0.0:{gossip_port} >> /etc/default/{unit}
        echo HTTP_ADDR=0.0.0.0:{http_port} >> /etc/default/{unit}
    """)


def start_cluster(machine):
    machine.run("echo 127.0.0.1 localhost node1 node2 node3 > /etc/hosts")
    machine.run("cat >> /etc/default/unum", input=CLUSTER_VARIABLES)
    configure_instance(machine, "unum@b", gossip_port=7947, http_port=8081)
    configure_instance(machine, "unum@c", gossip_port=7948, http_port=8082)
    machine.run("systemctl enable --now " + " ".join(UNITS))


def await_value(machine, value):
    until(lambda: all(machine.run(f"unum get localhost:{port} || true") == str(value) for port in HTTP_PORTS))


def running_units(machine):
    """The PID of each unit that has a process."""
    pids = {unit: int(machine.run(f"systemctl show --property MainPID --value {unit}")) for unit in UNITS}
    return {unit: pid for unit, pid in pids.items() if pid != 0}


def test_the_value_survives_an_upgrade_and_a_removal_but_not_a_purge(machine):
    # The installation starts nothing, but says how to.
    output = install(machine)
    assert "systemctl enable --now unum" in output
    assert running_units(machine) == {}
    assert not machine.succeeds("systemctl is-enabled unum")
    for file in "man/man1/unum.1.gz", "bash-completion/*/unum", "zsh/vendor-completions/_unum", "fish/*/unum.fish":
        assert machine.succeeds(f"ls /usr/share/{file}")

    start_cluster(machine)
    await_value(machine, INITIAL_VALUE)
    assert machine.run("unum set 7 --wait 3") == "7"
    variables = machine.run("cat /etc/default/unum")

    # An upgrade restarts the running units, and no others.
    machine.run("systemctl stop unum@c")
    before = running_units(machine)
    upgrade(machine)
    after = running_units(machine)
    assert after.keys() == {"unum", "unum@b"}
    assert set(after.values()).isdisjoint(before.values())
    machine.run("systemctl start unum@c")
    await_value(machine, 7)

    # A removal keeps the configuration and the value.
    run_unattended(machine, "apt-get remove unum")
    assert running_units(machine) == {}
    assert not machine.succeeds("command -v unum")
    install(machine)
    assert machine.run("cat /etc/default/unum") == variables
    machine.run("systemctl start " + " ".join(UNITS))
    await_value(machine, 7)

    # A purge leaves only the files that the administrator has created.
    run_unattended(machine, "apt-get purge unum")
    leftovers = machine.run("find /etc /usr /var/lib -name '*unum*' | sort").split()
    assert leftovers == ["/etc/default/unum@b", "/etc/default/unum@c"]
    install(machine)
    start_cluster(machine)
    await_value(machine, INITIAL_VALUE)


def test_the_archive_has_working_units(machine):
    machine.run(documented_command("tar -xf .build"))
    machine.run(documented_command("systemd-sysusers"))
    machine.run("cp /usr/local/share/doc/unum/unum.default /etc/default/unum")

    start_cluster(machine)
    await_value(machine, INITIAL_VALUE)

    # A watch without options only copies the value into a file.
    machine.run("echo OPTIONS= > /etc/default/unum-watch@file; systemctl start unum-watch@file")
    assert machine.run("cat /var/lib/unum-watch/file/value") == str(INITIAL_VALUE)

    # A watch that is named like an instance does not start until it is told which cluster to follow. The hint about
    # that ("Not started") must not show in the status of other watches.
    assert not machine.succeeds("systemctl start unum-watch@b")
    assert "also has the cluster of unum@b" in machine.journal()
    assert "Not started" not in machine.run("systemctl status --full unum-watch@file")


# The production guide, on several machines

PRODUCTION = GUIDE / "Production.md"
RUNBOOKS = GUIDE / "Runbooks.md"
MONITORING = GUIDE / "Monitoring.md"
(PREPARE,) = blocks(PRODUCTION, "Prepare once")
START_NODE, LIST_MEMBERS = blocks(PRODUCTION, "Start the cluster")
CONNECT_NGINX, START_WATCH = blocks(PRODUCTION, "Connect the application")
INSTALL_SCRIPT, THROW, LIFT, THROW_WITH_TIMER = blocks(PRODUCTION, "Throw, verify, lift")
MAKE_TOKEN, ADD_TOKEN, USE_TOKEN = blocks(PRODUCTION, "Give each person a token")
(CHECK_STATUS,) = blocks(PRODUCTION, "Keep it working")
MAINTENANCE_PAGE = "We will be back soon."
NORMAL_PAGE = "Welcome."


@pytest.fixture
def add_host(network, clean_system):
    """A function that boots the guide's host node<number>."""
    with contextlib.ExitStack() as stack:

        def add(number):
            machine = stack.enter_context(booted(network, clean_system, f"10.0.0.{number}/24"))
            machine.become_node(number)
            return machine

        yield add


def test_the_production_guide_works_from_start_to_end(network, add_host, artifacts, tmp_path):
    hosts = [add_host(number) for number in (1, 2, 3)]
    first, second, _ = hosts

    shop_folder = prepare_once(artifacts, home=tmp_path)
    start_cluster_with_switch(hosts, shop_folder)
    throw_with_timer(first)
    follow(second, THROW + LIFT)
    check_other_application_can_read_the_value(second)
    check_stopped_watch_is_reported(stopped_on=second, seen_by=first)
    give_person_a_token(hosts)
    hand_out_and_revoke_token(hosts)
    add_prometheus(network, first, shop_folder)
    reboot_each(hosts)
    drill_restore(hosts)

    add_rollout_cluster_with_watch(hosts)
    add_cron_lock(hosts)
    check_write_cannot_reach_wrong_cluster(first)

    fourth = add_host(4)
    add_fourth_host(fourth, hosts, shop_folder)
    check_fourth_host(fourth, first)

    remove_unum(second)


def test_the_guides_switch_wins_over_a_cut_off_host_that_wrote_the_other_value(network, add_host, artifacts, tmp_path):
    hosts = [add_host(number) for number in (1, 2, 3)]
    first, second, cut_off = hosts
    start_cluster_with_switch(hosts, prepare_once(artifacts, home=tmp_path))

    for (write, *verify), other_value, page in (THROW, 0, MAINTENANCE_PAGE), (LIFT, 1, NORMAL_PAGE):
        network.partition([first, second], [cut_off])
        # The cut-off host writes more often, but earlier.
        assert exit_status(cut_off, f"shop-switch {other_value}") == ExitStatus.NOT_AS_ASKED
        cut_off.run(f"unum set {other_value} --cluster shop")

        assert exit_status(first, write.line) == ExitStatus.NOT_AS_ASKED
        await_page([first, second], page)
        assert page_of(cut_off) != page

        network.heal()
        follow(first, verify)


def test_a_host_without_its_node_cannot_throw_the_switch_and_keeps_its_page(add_host, artifacts, tmp_path):
    hosts = [add_host(number) for number in (1, 2, 3)]
    first, second, stopped = hosts
    start_cluster_with_switch(hosts, prepare_once(artifacts, home=tmp_path))
    throw, *verify = THROW
    stopped.run("systemctl stop unum")

    assert exit_status(stopped, throw.line) == ExitStatus.NO_RESPONSE
    assert exit_status(first, throw.line) == ExitStatus.NOT_AS_ASKED
    await_page([first, second], MAINTENANCE_PAGE)
    assert page_of(stopped) == NORMAL_PAGE

    stopped.run("systemctl start unum")
    follow(first, verify)


def run_on(hosts, commands):
    """Runs each command on all hosts before the next command."""
    for command in commands:
        for host in hosts:
            host.run(f"cd /root; {command.line}")


def follow(host, commands):
    """Retries each command until it prints what the guide shows."""

    def output_of(command):
        return host.run(f"cd /root; {command.line} || echo failed")

    for command in commands:
        until(lambda: command.matches(output_of(command)), description=f"`{command.line}` prints what is shown")


def error_of(host, command):
    """The output of a command that must fail."""
    return host.run(f"! {command} 2>&1")


def exit_status(host, command):
    return int(host.run(f"{command} >&2 && echo 0 || echo $?"))


def page_of(host):
    return host.run("curl -s $(hostname)")


def await_page(hosts, page):
    until(lambda: all(page_of(host) == page for host in hosts))


def copy_setup(shop_folder, host):
    """Stands in for the guide's scp."""
    for path in (shop_folder / "setup").rglob("*"):
        if path.is_file():
            host.put(path, f"/root/{path.relative_to(shop_folder)}")


def copy_between(source, destination, path):
    encoded = source.run(f"base64 {path}")
    destination.run(f"base64 --decode > {path}", input=encoded)


def await_healthy(host):
    until(lambda: host.succeeds(as_script(CHECK_STATUS)))


def check_switch(host, cluster_size=3):
    """Closes and reopens the site from this host. The nginx of every host must follow."""
    sites = " ".join(f"node{number}" for number in range(1, cluster_size + 1))

    def switch(value, expected_page):
        until(lambda: host.succeeds(f"shop-switch {value}"))
        until(lambda: host.run(f"curl -s {sites} || true").splitlines() == [expected_page] * cluster_size)

    switch(1, MAINTENANCE_PAGE)
    switch(0, NORMAL_PAGE)
    until(lambda: host.succeeds("systemctl is-active unum-watch@maintenance"))


def prepare_once(artifacts, home):
    """Follows "Prepare once" in a stand-in for a clone where `deploy/package` has run. Returns the folder ~/shop."""
    _build_package, *commands, _copy_to_hosts = PREPARE
    clone = home / "clone"
    shutil.copytree(artifacts, clone / ".build-package")
    (clone / "deploy").symlink_to(ROOT / "deploy")

    run(as_script(commands), cwd=clone, env=os.environ | {"HOME": str(home)})

    assert sorted(os.listdir(clone)) == [".build-package", "deploy"], "secrets must stay out of the clone"
    return home / "shop"


def start_cluster_with_switch(hosts, shop_folder):
    # Keep the number of commands per host from growing unnoticed.
    assert len(START_NODE) == 4
    assert len(CONNECT_NGINX + START_WATCH) == 5
    assert len(INSTALL_SCRIPT) == 2

    for host in hosts:
        copy_setup(shop_folder, host)
    run_on(hosts, START_NODE)
    follow(hosts[0], LIST_MEMBERS)
    run_on(hosts, CONNECT_NGINX + START_WATCH + INSTALL_SCRIPT)
    await_healthy(hosts[0])


def throw_with_timer(host):
    follow(host, THROW_WITH_TIMER)

    stamp = Stamp.parse(host.run("unum get --etag --cluster shop"))
    assert stamp.timer == Timer(milliseconds=1_800_000, then=0)


def check_other_application_can_read_the_value(host):
    """The guide's watch serves any user, and so does one with another name that runs no program."""
    host.run("echo OPTIONS= > /etc/default/unum-watch@other; systemctl start unum-watch@other")

    for watch in "maintenance", "other":
        assert host.run(f"runuser -u nobody cat /var/lib/unum-watch/{watch}/value") == "0"

    host.run("systemctl stop unum-watch@other")


def check_stopped_watch_is_reported(stopped_on, seen_by):
    stopped_on.run("systemctl stop unum-watch@maintenance")
    until(lambda: "watch_missing" in seen_by.run(f"{as_script(CHECK_STATUS)} || true"))
    stopped_on.run("systemctl start unum-watch@maintenance")


def give_person_a_token(hosts):
    first, *others = hosts
    run_on([first], MAKE_TOKEN)
    for host in others:
        copy_between(first, host, "/root/alice.token")
        host.run("chmod 600 /root/alice.token")
    run_on(hosts, ADD_TOKEN)

    follow(others[0], USE_TOKEN)


def hand_out_and_revoke_token(hosts):
    client = hosts[0]
    # test_runbooks.py runs the check.
    hand_out, revoke, _check = blocks(GUIDE / "Security.md", "Hand out a token, and revoke it")
    follow(client, hand_out)

    run_on(hosts, revoke)

    # The guide has put the token into /root/writer.
    reads = [f"unum get --secrets-dir /root/writer https://node{number}:8443" for number in (1, 2, 3)]
    until(lambda: not any(client.succeeds(read) for read in reads))
    _, write_with_token = hand_out
    assert "refused the token" in client.run(f"cd /root; {write_with_token.line} 2>&1 || true")


def add_prometheus(network, host, folder):
    (configuration,) = code_samples(MONITORING, "yaml")
    (print_read_token,) = blocks(MONITORING, "Add Prometheus")
    token = host.run(as_script(print_read_token))
    (folder / "prometheus.yaml").write_text("global: {scrape_interval: 1s}\n" + configuration)
    (folder / "unum.token").write_text(token)
    run(f"cp {ROOT}/deploy/monitoring/alerts.yaml setup/secrets/ca.crt .", cwd=folder)

    monitor = network.host("10.0.0.9/24")
    monitor.set_names({f"node{number}": [f"10.0.0.{number}"] for number in (1, 2, 3)})
    options = [f"--config.file={folder}/prometheus.yaml", f"--storage.tsdb.path={folder}/data"]
    monitor.spawn([require_tool("prometheus"), *options])
    prometheus = Client(("127.0.0.1", 9090), monitor.socket)

    def scraped_nodes():
        response = prometheus.try_ask("GET /api/v1/query?query=unum_cluster_size==3")
        return response.json["data"]["result"] if response.status == 200 else []

    until(lambda: len(scraped_nodes()) == 3, timeout=60)


def reboot_each(hosts):
    for host in hosts:
        host.reboot()
        check_switch(host)
        # At boot, nginx must wait for the watch.
        assert "unum-watch@maintenance.service" in host.run("systemctl show --property After nginx")


def drill_restore(hosts):
    first, second, third = hosts
    back_up, erase_value, restore = blocks(RUNBOOKS, "Drill a restore")

    follow(first, back_up)
    run_on(hosts, erase_value)
    until(lambda: first.run("unum get --cluster shop || true") == "0")
    assert page_of(third) == MAINTENANCE_PAGE

    follow(first, restore)
    check_switch(third)
    # This line comes from the second host's watch, which has kept working through the restore.
    assert "succeeded, for the value 1" in second.journal()


def add_cluster(hosts, name, port_offset=0, variables=""):
    """Follows the recipe for a further cluster. Returns the recipe's last block, which tries the cluster out."""
    first, *others = hosts
    prepare, start, try_out = recipe_for_instance(name, port_offset, variables)
    assert len(start) == 3, "the number of commands per host has changed"

    run_on([first], prepare)
    for host in others:
        copy_between(first, host, f"/root/{name}.tar")
    # Start all nodes in parallel, because each start waits for a majority.
    with concurrent.futures.ThreadPoolExecutor() as pool:
        futures = [pool.submit(run_on, [host], start) for host in hosts]
    for future in futures:
        future.result()
    return try_out


def add_rollout_cluster_with_watch(hosts):
    first, second, third = hosts
    try_out = add_cluster(hosts, "rollout")
    follow(first, try_out)

    # At first the watch lacks the instance's group, and says so.
    second.run("cat > /etc/default/unum-watch@rollout", input="CLUSTER_NAME=rollout\nOPTIONS=\n")
    second.run("systemctl enable --now unum-watch@rollout")
    status = second.run("systemctl show -p StatusText unum-watch@rollout")
    assert "is only for the user root and the group unum-rollout" in status

    # With the group, it gets the value that the recipe has written.
    drop_in = "/etc/systemd/system/unum-watch@rollout.service.d/override.conf"
    second.run(f"install -D -m 644 /dev/stdin {drop_in}", input="[Service]\nSupplementaryGroups=unum-rollout\n")
    second.run("systemctl daemon-reload; systemctl restart unum-watch@rollout")
    until(lambda: second.run("cat /var/lib/unum-watch/rollout/value") == "10")
    assert "written by 127.0.0.1 as admin" in third.run("unum history --cluster rollout")


def add_cron_lock(hosts):
    """The hourly job of Locks.md runs only on the first host that tries it."""
    add_cluster(hosts, "reports", port_offset=1, variables="VOTERS=node1,node2,node3")
    for host in hosts:
        host.run("install /dev/stdin /usr/local/bin/report", input="#!/bin/sh\necho ran\n")
        until(lambda: host.succeeds("unum get --linearizable --cluster reports"))
    hourly = re.escape("0 * * * *")
    (job,) = re.findall(rf"(?m)^{hourly} (.*)", (GUIDE / "Locks.md").read_text())
    cron_environment = "env -i PATH=/usr/bin:/bin"

    outputs = [host.run(f"{cron_environment} {job} 2>&1 || echo status $?") for host in hosts]

    not_acquired = f"status {ExitStatus.NOT_ACQUIRED}"
    assert outputs == ["ran", not_acquired, not_acquired]


def check_write_cannot_reach_wrong_cluster(host):
    """An operator wants a rollout of 1 %, but omits the port. On the default port, a 1 would close the site."""
    careless_write = "unum set 1 --secrets-dir /etc/unum@rollout"
    # Without an address, the command asks which cluster is meant. With one, the default port refuses the token.
    assert "--cluster reports or --cluster rollout or --cluster shop" in error_of(host, careless_write)
    assert "refused the token" in error_of(host, f"{careless_write} localhost")

    assert host.run("unum set 1 --cluster rollout") == "1"
    assert host.run("unum get --cluster shop") == "0"


def add_fourth_host(new_host, hosts, shop_folder):
    """Follows the runbook. It copies the second host, which has a watch with a file and a drop-in of its own."""
    make_certificate, pack, unpack, install_certificate, *_checks = blocks(RUNBOOKS, "Add or replace a host")
    for host in hosts:
        host.run("sed -i s/^CLUSTER_SIZE=3/CLUSTER_SIZE=4/ /etc/default/unum /etc/default/unum@*")
        host.run("systemctl restart unum unum@rollout unum@reports")
    run(as_script(make_certificate), cwd=shop_folder)

    run_on([hosts[1]], pack)
    copy_between(hosts[1], new_host, "/root/host.tar")
    copy_setup(shop_folder, new_host)
    install_package, *_ = START_NODE
    run_on([new_host], [install_package, *unpack])

    for name in "tls.crt", "tls.key":
        new_host.put(shop_folder / name, f"/root/{name}")
    new_host.run("sed -i 's/node3/node3 node4/' /etc/nginx/conf.d/site.conf")
    run_on([new_host], install_certificate)
    new_host.reboot()


def check_fourth_host(new_host, old_host):
    check_switch(new_host, cluster_size=4)
    await_healthy(new_host)
    until(lambda: new_host.run("cat /var/lib/unum-watch/rollout/value || true") == "1")
    until(lambda: old_host.succeeds("unum status --secrets-dir /etc/unum@rollout https://node4:8444"))

    # An old host and an old client trust the new certificate, and the revoked token stays revoked.
    assert "node4 " in old_host.run("unum history --cluster shop")
    assert "refused the token" in error_of(old_host, "unum get --secrets-dir /root/writer https://node4:8443")


def remove_unum(host):
    """Follows the runbook while the site is closed. That must reopen the site, and leave no file behind."""
    host.run("shop-switch 1")
    await_page([host], MAINTENANCE_PAGE)

    for commands in blocks(RUNBOOKS, "Remove Unum"):
        run_on([host], commands)

    assert page_of(host) == NORMAL_PAGE
    assert host.run("find /etc /usr /var/lib -name '*unum*' -o -name after-watch.conf -o -name shop-switch") == ""
