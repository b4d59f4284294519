"""Tests how `deploy/chaos --encrypted` rotates the key of three fake nodes.

A rotation has three steps: add the new key, encrypt with it, and remove the old key. Each step writes all key files,
and signals the running nodes to reload them.
"""

import collections
import io
import itertools
import stat
from unittest import mock

import pytest

from tests import virtual_time  # noqa: TID251
from tests.fake_engine import FakeEngine  # noqa: TID251
from unum_harness.chaos import queries
from unum_harness.chaos.keys import Keys, key_id
from unum_harness.chaos.report import Report
from unum_harness.chaos.truth import Status, Truth
from unum_harness.client import Response

NODES = range(3)
N1, N2, N3 = NODES


@pytest.fixture
def engine(tmp_path, monkeypatch):
    clock = virtual_time.install(monkeypatch)
    monkeypatch.setattr(queries, "ask", mock.Mock(return_value=Response(200, headers={})))
    return FakeEngine(tmp_path, clock, is_encrypted=True)


@pytest.fixture
def truth(engine):
    truth = Truth(engine.node_count, spread_bound=5.0, handover_bound=2.0)
    for node in NODES:
        truth.change(node, Status.UP, now=0.0, new_process=True)
    return truth


@pytest.fixture
def keys(engine, truth):
    """The keys of a running cluster that has loaded its first key."""
    keys = Keys(engine, truth, Report(io.StringIO()), bound=5.0)
    keys.install_first_key()
    engine.up()
    return keys


def count_reloads(engine, after_each=None):
    """Returns a counter of each node's reloads from now on."""
    counts = collections.Counter()
    reload_keys = engine.reload_keys

    def reload_and_count(node):
        reload_keys(node)
        counts[node] += 1
        if after_each:
            after_each(node)

    engine.reload_keys = reload_and_count
    return counts


def test_a_key_has_the_id_that_the_program_gives_it():
    assert key_id("AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=") == "eed088f731ee6970"


def test_only_the_owner_can_read_a_key_file(engine, keys):
    for node in NODES:
        mode = engine.key_file(node).stat().st_mode
        assert stat.S_IMODE(mode) == 0o600


def test_a_rotation_replaces_the_key_in_three_steps(engine, keys):
    old_key = keys.key
    reloads = count_reloads(engine)

    keys.rotate()

    assert keys.key != old_key
    for node in engine.nodes:
        assert node.keys == [keys.key]
    assert reloads == {N1: 3, N2: 3, N3: 3}
    assert keys.report.violations == []


def test_all_nodes_can_decrypt_each_other_throughout_a_rotation(engine, keys):
    def assert_all_can_decrypt(_node):
        for sender, receiver in itertools.permutations(engine.nodes, 2):
            primary_key = sender.keys[0]
            assert primary_key in receiver.keys

    reloads = count_reloads(engine, after_each=assert_all_can_decrypt)

    keys.rotate()

    assert reloads.total() > 0


def test_a_node_that_is_down_gets_the_file_but_no_signal(engine, truth, keys):
    truth.change(N2, Status.DOWN, now=1.0)
    reloads = count_reloads(engine)

    keys.rotate()

    assert engine.key_file(N2).read_text().split() == [keys.key]
    assert set(reloads) == {N1, N3}


def test_a_paused_node_is_signalled_once_it_resumes(engine, truth, keys):
    def resume_n2_in_the_last_step(reloaded_node):
        assert truth.state(reloaded_node).is_up
        is_first_step = max(reloads.values()) == 1
        nodes_that_missed_a_step = set() if is_first_step else {N2}
        assert truth.nodes_with_old_keys == nodes_that_missed_a_step
        have_others_finished = reloads == {N1: 3, N3: 3}
        if have_others_finished:
            truth.change(N2, Status.UP, now=2.0)

    truth.change(N2, Status.PAUSED, now=1.0)
    reloads = count_reloads(engine, after_each=resume_n2_in_the_last_step)

    keys.rotate()

    assert engine.nodes[N2].keys == [keys.key]
    assert reloads[N2] == 1
    assert not truth.nodes_with_old_keys
