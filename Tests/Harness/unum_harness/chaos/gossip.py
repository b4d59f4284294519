"""A run without voters: it injects faults while clients read and write, heals, checks, and restarts all nodes.
It ends with a write across a partition, which all nodes must hold, and with disks also keep when all are killed.

A *watch* is a process of `unum watch`. A *watcher* is a thread of this script that follows a node's event stream, and
now and then *hops* to another node.
"""

import time
from collections.abc import Iterable
from random import Random

from unum_harness.chaos import plan, queries
from unum_harness.chaos.bounds import Bounds
from unum_harness.chaos.causal import CausalClient
from unum_harness.chaos.engines.base import Engine
from unum_harness.chaos.faults import GossipFaults
from unum_harness.chaos.judge import Judge
from unum_harness.chaos.nodes import INITIAL_STAMP, node_name
from unum_harness.chaos.observer import Observer
from unum_harness.chaos.plan import Action, Step
from unum_harness.chaos.report import Kind
from unum_harness.chaos.run import Run
from unum_harness.stamp import Stamp


class GossipRun(Run):
    def __init__(self, engine: Engine, seed: int, seconds: int, bounds: Bounds) -> None:
        super().__init__(engine, seed, seconds, bounds)
        self.steps = self._make_plan()
        self.judge = Judge(self.truth, bounds, self.report, has_size=not engine.uses_defaults)
        self.causal_client = CausalClient(engine, self.judge, seed)
        self.observer = Observer(engine, self.judge, seed)
        self.observer.add_writer(self.causal_client.read_or_write)
        self.faults: GossipFaults = GossipFaults(engine, self.observer, self.keys, seed)
        self._lost_write_count = 0
        self._seconds_to_agree = 0.0

    def run_scenario(self) -> None:
        # The addresses are known only now, because the engine had to find a free subnet.
        self.judge.member_addresses = self.engine.member_addresses()
        self.observer.start_reading()
        try:
            self._await("all nodes know each other", self._is_fully_joined, self.bounds.start)
            self._start_watches()
            self.observer.start_writing()
            self._inject_faults()
            self._heal()
            self.observer.stop_writing()
            self._check_healed_cluster()
            self._check_rolling_restart()
            self._check_last_write_wins()
        finally:
            self.observer.stop()
        if not self.report.violations:
            self._await_watches()
            self._check_kill_of_all_nodes()
        self._check_watches_still_run()

    def check_coverage(self) -> None:
        def require(description: str, count: int, minimum: float) -> None:
            if count < minimum:
                self.report.failure(f"only {count} {description}, fewer than the {minimum:g} that a run needs")

        bounds = self.bounds
        seconds = self.seconds
        observations = self.judge.observation_counts
        writes = sum(writer.confirmed_count for writer in self.observer.writers)
        fewest_events = min(watcher.event_count for watcher in self.observer.watchers)
        fewest_hops = min(watcher.hop_count for watcher in self.observer.watchers)
        causal_responses = self.causal_client.served_count

        require("observations of nodes", sum(observations), bounds.minimum_observation_rate * len(self.nodes) * seconds)
        require("acknowledged writes", writes, bounds.minimum_write_rate * seconds)
        require("observations of the node that was seen least", min(observations), minimum=1)
        require("events of the watcher that got fewest", fewest_events, bounds.minimum_watcher_rate * seconds)
        require("hops of the watcher that hopped least", fewest_hops, bounds.minimum_watcher_rate * seconds)
        require("answers to the client that passes its ETag", causal_responses, bounds.minimum_causal_rate * seconds)

    def summary(self) -> str:
        losses = "none lost"
        if self._lost_write_count:
            losses = f"{self._lost_write_count} lost with the nodes that held them"
        write_count = len(self.truth.acknowledged)
        return f"{write_count} writes, {losses}; all nodes agreed {self._seconds_to_agree:.1f} s after healing"

    # The faults.

    def _make_plan(self) -> list[Step]:
        rng = Random(f"{self.seed} faults")
        if self.engine.has_disks:
            steps = plan.make_with_blackouts(rng, self.engine.node_count, self.seconds)
        else:
            steps = plan.make(rng, self.engine.node_count, self.seconds)
        steps = plan.with_few_wrong_clocks(steps, self.engine.node_count)
        if self.engine.is_encrypted:
            # Rotations have their own generator, so that the other faults of a seed stay the same.
            return plan.with_rotations(Random(f"{self.seed} rotations"), steps, self.seconds)
        return steps

    def _inject_faults(self) -> None:
        steps = self._supported_steps(self.steps)
        started_at = time.monotonic()
        for step in steps:
            self._sleep_until(started_at + step.time)
            self.faults.perform(step)
            if step.action == Action.BLACKOUT:
                self._check_disks()
                self._reconnect_after_blackout()
        self._sleep_until(started_at + self.seconds)
        self.faults.await_all_actions()

    def _check_disks(self) -> None:
        required = [self.truth.required(node, time.monotonic()) or INITIAL_STAMP for node in self.nodes]

        def all_have_recovered() -> bool:
            return all(self._hold_at_least([node], required[node]) for node in self.nodes)

        description = "each node, still alone, holds what it acknowledged"
        self._await(description, all_have_recovered, self.bounds.asking + self.bounds.response, kind=Kind.LOST)

    def _reconnect_after_blackout(self) -> None:
        for node in self.nodes:
            self.faults.connect(node)
        greatest = max(self.truth.acknowledged, default=INITIAL_STAMP)
        description = f"all nodes hold {greatest.parts}, the greatest acknowledged write, or a greater one"
        self._await(description, lambda: self._hold_at_least(self.nodes, greatest), self.bounds.spread, kind=Kind.LOST)
        self.observer.resume_writers()

    # The checks after healing.

    def _check_healed_cluster(self) -> None:
        self.judge.detection.check_exits()
        healed_at = time.monotonic()
        self._seconds_to_agree = self._await_agreement()
        self._await("all nodes know each other", self._is_fully_joined, self.bounds.members, since=healed_at)
        final = self.final_stamp
        if final is None:
            return
        # Without disks, a watcher may have a greater stamp, which was lost with the processes that held it.
        self._await(
            "all watchers have the last value", lambda: self.observer.watchers_have_reached(final), self.bounds.spread
        )
        copies_bound = self.bounds.copies(self.engine.node_count)
        self._await(
            "all nodes know that all hold it", lambda: self._all_lists_show(final), copies_bound, since=healed_at
        )
        self._check_lost_writes(final)
        self._await_watches()
        # This comes last, because its writes would hide a loss.
        self._check_causal_client(final)

    def _check_lost_writes(self, final: Stamp) -> None:
        required = self.truth.greatest_required(time.monotonic())
        if required and final < required:
            text = f"all hold {final.parts}, but {required.parts} was acknowledged and must be there"
            self.report.violation(Kind.LOST, text)
        # Other writes may be lost, if their node was killed before they could spread. They are only counted.
        lost = [stamp for stamp in self.truth.acknowledged if stamp > final]
        self._lost_write_count = len(lost)
        if lost:
            self.report.log(
                f"{len(lost)} acknowledged writes ended with the processes that held them, up to {max(lost).parts}"
            )

    def _check_causal_client(self, final: Stamp) -> None:
        bound = self.bounds.spread
        was_in_time = self.causal_client.check_write_order(final, timeout=bound)
        if not was_in_time:
            self.report.violation(Kind.LATE, f"not within {bound:g} s: each node serves a client that passes its ETag")
            return
        last_write = self.causal_client.seen
        self.causal_client.check_unwritten_stamp(node=0)
        description = f"all nodes hold {last_write.parts}, the last write of a client that passes its ETag"
        self._await(description, lambda: self._common_stamp() == last_write, bound, kind=Kind.LOST)

    def _check_rolling_restart(self) -> None:
        """Restarts one node after the other in random order, as an upgrade does."""
        rng = Random(f"{self.seed} restarts")
        for node in rng.sample(self.nodes, len(self.nodes)):
            self._check_restart(node)

    def _check_restart(self, node: int) -> None:
        """A node must hand over its last write when it stops, and get it back when it returns."""
        stamp = self.faults.stop_while_writing(node)
        if stamp is None:
            self.faults.start(node)
            return
        peers = [peer for peer in self.nodes if peer != node]
        description = f"{node_name(node)} stopped, and the others hold its last write, {stamp.parts}"
        self._await(description, lambda: self._hold_at_least(peers, stamp), self.bounds.handover, kind=Kind.LOST)

        self.faults.start(node)
        description = f"{node_name(node)} is back and holds {stamp.parts}"
        self._await(description, lambda: self._hold_at_least([node], stamp), self.bounds.ready, kind=Kind.LOST)

    def _check_last_write_wins(self) -> None:
        """Cuts a node off, writes twice elsewhere, and then once on that node. All nodes must end with that write.

        Nobody else writes, all clocks are right, and no process ends, so nothing excuses another stamp.
        """
        self._await("all nodes know each other", self._is_fully_joined, self.bounds.start)
        cut_off, other = Random(f"{self.seed} last partition").sample(self.nodes, 2)
        self.faults.disconnect(cut_off)
        stamps = [self.observer.write_until_confirmed(node) for node in (other, other, cut_off)]
        self.faults.connect(cut_off)

        last = stamps[-1]
        if last is None or None in stamps:
            self.report.violation(Kind.REFUSED, f"a write failed while {node_name(cut_off)} was cut off")
            return
        description = f"all nodes hold {last.parts}, the last write, which {node_name(cut_off)} took while cut off"
        self._await(description, lambda: self._common_stamp() == last, self.bounds.spread, kind=Kind.LOST)

    def _check_kill_of_all_nodes(self) -> None:
        """Kills all nodes, and starts them together. They must keep their stamp, or without disks start over.

        The watches must keep their value in either case. Other faults do not check that, because later writes soon
        overtake a lost stamp.
        """
        watched_values = self._watched_values()
        expected = max(self.truth.acknowledged) if self.engine.has_disks else INITIAL_STAMP
        self.faults.kill(*self.nodes)
        for node in self.nodes:
            self.faults.start(node)
        description = f"all nodes were killed, and come back with {expected.parts}"
        self._await(description, lambda: self._common_stamp() == expected, self.bounds.start, kind=Kind.LOST)
        self._await_watches()
        if self._watched_values() != watched_values:
            self.report.violation(Kind.BACKWARDS, "a `unum watch` has changed its value without a write")

    # Queries.

    def _hold_at_least(self, nodes: Iterable[int], minimum: Stamp) -> bool:
        return all(stamp is not None and stamp >= minimum for stamp in self._stamps(nodes))

    def _all_lists_show(self, stamp: Stamp) -> bool:
        """Whether every node's member list shows that every node holds the stamp."""
        for node in self.nodes:
            try:
                members = queries.members(self.engine.client_address(node))
            except queries.QueryError:
                return False
            holders = {member.address for member in members if member.stamp == stamp}
            if not holders.issuperset(self.engine.member_addresses()):
                return False
        return True
