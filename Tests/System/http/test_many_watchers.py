"""Many streams and long polls on one node: each gets the last value, and none keeps the node from serving others."""

import select

from unum_harness.waiting import repeating


def test_a_node_responds_while_writes_from_another_node_keep_its_streams_busy(start):
    node = start()
    writer = start("--join", node.address).await_writable().connect()
    streams = {}
    for _ in range(1000):
        connection = node.connect().send("GET /watch")
        assert connection.head().status == 200
        streams[connection.socket.fileno()] = connection.socket
    with select.epoll() as readable:
        for descriptor in streams:
            readable.register(descriptor, select.EPOLLIN)

        def drain():
            for descriptor, _ in readable.poll(0, len(streams)):
                assert streams[descriptor].recv(1 << 16)

        # The writes end only after the responses, so a node that is deaf while they go on never responds.
        with repeating(lambda: writer.ask("POST /set/1"), interval=0.002), repeating(drain, interval=0.1):
            while node.stamp().generation < 500:
                assert node.ask("GET /livez").status == 200


def test_every_watcher_gets_the_write_that_came_just_before_a_stop(start):
    node = start().await_writable()
    streams = [node.watch() for _ in range(300)]
    polls = [node.connect().send("GET /get?after=1.42&wait=300s") for _ in range(300)]
    node.await_watchers(600)
    node.write(7)
    node.process.terminate()
    assert all([event["id"] for event in stream] == ["1.42", "2.7"] for stream in streams)
    assert all(poll.response().successful_text == "7" for poll in polls)
