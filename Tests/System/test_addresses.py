"""Which address a node advertises, what it does when the machine's addresses change, and seeds behind address translation."""

import pytest
from conftest import until


def test_a_node_advertises_the_address_that_leads_to_its_seed(network):
    seed = network.host("10.0.0.1/24").start()
    host = network.host("192.168.0.2/24", bridge="outside")
    host.plug("10.0.0.2/24", interface="eth1")
    host.run("ip route add default via 192.168.0.1")
    host.start("--join", "10.0.0.1")
    until(lambda: seed.alive() == {"10.0.0.1:7946", "10.0.0.2:7946"})
