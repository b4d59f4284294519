"""The recipe for a service that reads a watch's file, typed as its README shows."""

from unum_harness.documents import Reader, blocks
from unum_harness.project import ROOT

(START_NODE, START_WATCH, START_SERVICE), SESSION = blocks(ROOT / "deploy/examples/python-switch/README.md")
EXPECT_OPEN, _THROW_SWITCH, EXPECT_CLOSED = SESSION


def test_the_service_starts_without_the_file_follows_the_value_and_outlasts_the_node(network, tmp_path):
    reader = Reader(network, tmp_path)
    network.spawn(reader.shell(f"exec {ROOT}/{START_SERVICE.line}"))
    reader.run(EXPECT_OPEN)

    reader.follow([START_NODE])
    network.spawn(reader.shell(f"exec {START_WATCH.line}"))
    reader.follow(SESSION)

    reader.stop_nodes()
    reader.run(EXPECT_CLOSED)


def test_the_service_is_closed_while_its_file_is_empty(network, tmp_path):
    (tmp_path / "value").touch()
    reader = Reader(network, tmp_path)

    network.spawn(reader.shell(f"exec {ROOT}/{START_SERVICE.line}"))

    reader.run(EXPECT_CLOSED)
