"""Many streams and long polls on one node: each gets the last value, and they do not starve other clients."""

import contextlib
import selectors

from unum_harness.waiting import repeating


@contextlib.contextmanager
def draining(streams):
    """Reads and discards in the background whatever arrives on these connections."""
    with selectors.DefaultSelector() as selector:
        for stream in streams:
            selector.register(stream.socket, selectors.EVENT_READ)

        def drain():
            for readable, _ in selector.select(timeout=0):
                data = readable.fileobj.recv(65_536)
                assert data, "the node has closed a stream"

        with repeating(drain, interval=0.1):
            yield


def test_a_node_responds_while_writes_from_another_node_keep_its_streams_busy(start):
    node = start(without_size=True)
    writer = start("--join", node.address).await_writable().connect()
    streams = []
    for _ in range(1000):
        stream = node.connect().send("GET /watch")
        assert stream.head().status == 200
        streams.append(stream)

    written = []

    def write():
        written.append(writer.ask("POST /set/1").stamp)

    def has_got_500_writes():
        return len(written) >= 500 and node.stamp() >= written[499]

    # Probe during 500 writes. The writes stop only after the loop, so a probe that they starve times out.
    with draining(streams), repeating(write, interval=0.002):
        while not has_got_500_writes():
            assert node.ask("GET /livez").status == 200


def test_every_watcher_gets_the_write_that_came_just_before_a_stop(start):
    node = start().await_writable()
    before = node.stamp()
    streams = [node.watch() for _ in range(300)]
    polls = [node.connect().send(f"GET /get?after={before}&wait=300s") for _ in range(300)]
    node.await_watchers(len(streams) + len(polls))

    written = node.write(7)
    node.process.terminate()

    for stream in streams:
        assert [event["id"] for event in stream] == [str(before), str(written)]
    for poll in polls:
        assert poll.response().successful_text == "7"
