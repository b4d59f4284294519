"""A write that a command has given up on does not arrive later."""

import signal

import pytest

from unum_harness.certificates import tls_options
from unum_harness.commands import unum_command
from unum_harness.waiting import until


@pytest.mark.parametrize("stop_signal", [None, signal.SIGINT, signal.SIGKILL], ids=["timeout", "Ctrl-C", "kill"])
def test_the_kernel_keeps_no_write_that_its_command_has_given_up_on(network, stop_signal):
    node = network.host("10.0.0.1/24").start().await_writable()
    client_host = network.host("10.0.0.2/24")
    # The link loses the packets whose data begin with "POST".
    node.host.drop("tcp dport 8080 @ih,0,32 0x504f5354")
    command = client_host.spawn(unum_command("set 1 10.0.0.1", wrapper=["env", "--default-signal"]))
    until(node.host.has_blocked_packets)

    if stop_signal:
        command.send_signal(stop_signal)
    until(command.has_exited)

    assert client_host.run("ss --no-header --tcp dst 10.0.0.1") == ""
    node.host.clear_firewall()
    assert node.value() == "42"


def test_a_command_that_goes_on_closes_a_tls_connection_without_waiting_for_the_node(network, tmp_path):
    node = network.host("10.0.0.1/24").start("--https", "0.0.0.0", *tls_options(tmp_path)).await_writable()
    client_host = network.host("10.0.0.2/24")
    # A watch is the command that outlives a connection that it has given up on.
    arguments = f"watch --ca-file {tmp_path}/root.pem https://10.0.0.1:8443"
    watch = client_host.spawn(unum_command(arguments), log=tmp_path / "watch.log")
    until(lambda: "42" in watch.output())
    connections = "ss --no-header --tcp state established state fin-wait-1 dst 10.0.0.1"
    assert client_host.run(connections)

    node.host.drop("tcp dport 8443")
    client_host.drop("tcp sport 8443")
    until(lambda: "timed out" in watch.output())

    assert client_host.run(connections) == ""
