"""Lets the chaos script watch faulty nodes, each of which lies in its own way, and expects the matching violation.

The plan, HTTP and the script's own threads are real; the nodes are fakes (fakes.py). Liars meet bounds ten times smaller
than usual, so that they miss them soon. Whatever must hold has the usual ones, because this machine may be busy.
"""

import contextlib
import io
import subprocess
import tempfile
import unittest
from dataclasses import replace
from unittest import mock

import fakes
import client
from bounds import Bounds
from plan import Step
from run import Run
from verdict import BROKEN, HELD, RUN_FAILED, verdict

# Ten times as many questions, and bounds of a tenth.
PACE = 10
USUAL = Bounds()
SMALL = replace(USUAL, **{name: getattr(USUAL, name) / PACE for name in (
    "spread", "members", "members_alone_each", "copies_each", "answer", "ready", "last_write", "start")})
SECONDS = 1
FAULTS = [
    Step(0.3, (1,), "kill"), Step(0.6, (1,), "start"), Step(0.7, (0, 1), "split"), Step(0.9, (0, 1), "mend"),
    Step(1.0, (2,), "pause"), Step(1.2, (2,), "resume"), Step(1.3, (1,), "stop"), Step(1.4, (1,), "start"),
]
BLACKOUT = Step(0.8, (0, 1, 2), "blackout")


class LiarsTest(unittest.TestCase):
    def run_with(self, kind=fakes.Node, steps=(), seconds=SECONDS, bounds=USUAL, before=lambda engine: None,
                 keeps=False, seals=False):
        """The run of a cluster whose first node is of this kind."""
        engine = fakes.FakeEngine(kind, keeps=keeps, seals=seals)
        directory = self.enterContext(tempfile.TemporaryDirectory())
        run = Run(engine, 1, seconds, bounds, directory, steps, PACE)
        self.said = io.StringIO()
        with contextlib.redirect_stdout(self.said), contextlib.redirect_stderr(self.said):
            try:
                before(engine)
                run.attempt()
            finally:
                engine.down()
                run.close(keep=True)
        return run

    def assertFinds(self, expected, kind, bounds=SMALL, **how):
        run = self.run_with(kind, bounds=bounds, **how)
        self.assertIn(expected, run.report.kinds, self.said.getvalue())
        self.assertEqual(verdict(run)[0], BROKEN)
        self.assertEqual(verdict(run, expected)[0], HELD)
        return run

    def test_an_honest_cluster_with_every_fault_holds(self):
        run = self.run_with(steps=FAULTS, seconds=2)
        status, line = verdict(run)
        self.assertEqual(status, HELD, self.said.getvalue() + line)
        self.assertRegex(line, "^OK ")
        self.assertEqual(verdict(run, "lost")[0], BROKEN)

    def test_an_honest_cluster_with_disks_holds_when_all_nodes_end_at_once(self):
        run = self.run_with(steps=[*FAULTS, replace(BLACKOUT, time=1.6)], seconds=2, keeps=True)
        status, line = verdict(run)
        self.assertEqual(status, HELD, self.said.getvalue() + line)
        self.assertIn(" 0 of them lost;", line)

    def test_an_honest_cluster_that_changes_its_key_twice_during_faults_holds(self):
        run = self.run_with(steps=sorted([*FAULTS, Step(0.5, (), "rotate"), Step(1.05, (), "rotate")]), seconds=2, seals=True)
        self.assertEqual(verdict(run)[0], HELD, self.said.getvalue())
        self.assertEqual(self.said.getvalue().count(" is removed: after "), 2, self.said.getvalue())

    def test_a_node_that_keeps_an_old_key(self):
        self.assertFinds("late", fakes.Conservative, steps=[Step(0.3, (), "rotate")], seals=True)
        self.assertIn("n1 uses its new keys", self.said.getvalue())

    def test_a_node_that_forgets_what_was_on_its_disk(self):
        # The others still hold the value, and bring it back soon.
        self.assertFinds("lost", fakes.Amnesiac, steps=[BLACKOUT], keeps=True)
        self.assertIn("each node, still alone, holds what it acknowledged", self.said.getvalue())

    def test_a_write_confirmed_before_it_is_on_the_disk(self):
        self.assertFinds("lost", fakes.Hasty, steps=[BLACKOUT], keeps=True)

    def test_without_disks_a_node_may_forget(self):
        steps = [Step(0.5, (0,), "kill"), Step(0.8, (0,), "start")]
        self.assertEqual(verdict(self.run_with(fakes.Amnesiac, steps))[0], HELD, self.said.getvalue())

    def test_a_value_that_nobody_wrote(self):
        self.assertFinds("invented", fakes.Inventor)

    def test_a_member_said_to_hold_what_nobody_wrote(self):
        self.assertFinds("invented", fakes.Rumourmonger)

    def test_an_answer_that_contradicts_itself(self):
        self.assertFinds("invented", fakes.Doubletongue)
        self.assertNotIn("VIOLATION silent", self.said.getvalue())

    def test_more_generations_than_writes(self):
        self.assertFinds("invented", fakes.Leaper)

    def test_a_write_confirmed_below_what_the_node_held(self):
        self.assertFinds("behind", fakes.Backdater)

    def test_a_write_confirmed_in_the_generation_of_the_one_before(self):
        self.assertFinds("behind", fakes.Overwriter)

    def test_writes_refused(self):
        # No time after a change excuses a refusal.
        self.assertFinds("refused", fakes.Refuser, bounds=USUAL)

    def test_writes_not_answered(self):
        self.assertFinds("refused", fakes.Mute)

    def test_live_members_listed_as_dead_four_fifths_of_the_time(self):
        # On a busy machine every read in half a second may meet a lie, and a small bound would report that as another
        # violation.
        self.assertFinds("mistaken", fakes.Waverer, seconds=3, bounds=replace(USUAL, answers=SMALL.answers))

    def test_reads_that_fail_nine_times_of_ten(self):
        self.assertFinds("silent", fakes.Stutterer, seconds=2, bounds=USUAL)

    def test_a_node_that_is_ready_now_and_then(self):
        self.assertFinds("unready", fakes.Waiter, seconds=2, bounds=USUAL)

    def test_a_node_that_does_not_know_who_holds_the_value(self):
        self.assertFinds("late", fakes.Ignorant)
        self.assertRegex(self.said.getvalue(), "VIOLATION late: not within .* s: all nodes know that all hold it")

    def test_members_that_do_not_exist(self):
        run = self.assertFinds("phantom", fakes.Seer)
        self.assertEqual(len([kind for kind, _ in run.report.violations if kind == "phantom"]), 50)

    def test_a_returned_member_still_listed_as_dead(self):
        self.assertFinds("unaware", fakes.Doubter, steps=FAULTS[:2])

    def test_a_write_taken_along_by_a_node_that_was_asked_to_stop(self):
        self.assertFinds("lost", fakes.Deserter)
        self.assertRegex(self.said.getvalue(), "VIOLATION lost: not within 0.2 s: n1 stopped, and the others hold its last")

    def test_a_write_that_a_node_took_and_lost_while_it_stopped_long_before_the_end(self):
        steps = [Step(0.8, (0,), "stop"), Step(1.5, (0,), "start")]
        # Nobody else writes: a later write would hide the loss.
        with mock.patch("watch.WRITE_INTERVAL", 1000):
            self.assertFinds("lost", fakes.Deserter, seconds=2, steps=steps, bounds=replace(SMALL, writes=0))
        self.assertRegex(self.said.getvalue().partition("healed")[0], "VIOLATION lost: n[23] holds")

    def test_what_comes_true_too_late_is_a_violation(self):
        self.assertFinds("late", fakes.Latecomer)

    def test_an_older_value(self):
        self.assertFinds("lost", fakes.Forgetter)

    def test_an_older_value_sent_to_a_watcher_that_comes_from_another_node(self):
        # While it is cut off, the others have newer ones.
        self.assertFinds("backwards", fakes.Rewinder, steps=[Step(0.3, (0,), "disconnect"), Step(0.9, (0,), "connect")])

    def test_a_last_value_that_is_never_sent(self):
        # Watchers that do not hop are with this node when the last value comes.
        with mock.patch("watch.STAY", 1000):
            self.assertFinds("late", fakes.Dozer, bounds=replace(SMALL, watched_each=0))
        self.assertRegex(self.said.getvalue(), "VIOLATION late: not within .* s: all watchers have the last value")

    def test_a_value_that_nobody_wrote_sent_to_watchers(self):
        self.assertFinds("invented", fakes.Dreamer)

    def test_a_node_that_is_never_ready(self):
        self.assertFinds("unready", fakes.Unready)

    def test_what_a_run_could_not_see_is_not_told_as_seen(self):
        # Every run ends with a restart of each node, which may be seen or not. But nobody was cut off.
        self.assertIn("another loss never seen (not checked: none outlasted its bound)", verdict(self.run_with())[1])

    def test_the_final_value_is_the_one_on_which_all_agreed(self):
        agree, answers = Run._is_agreed, []

        def once(run):
            """From the first agreement on, somebody misses every read."""
            answers.append(not any(answers) and agree(run))
            return answers[-1]

        with mock.patch.object(Run, "_is_agreed", once):
            run = self.run_with()
        self.assertEqual((verdict(run)[0], run.final is None), (HELD, False), self.said.getvalue())

    def test_a_process_that_ends_by_itself_is_not_the_bug_that_was_asked_for(self):
        def end(engine):
            engine.nodes[1].runs = False

        run = self.run_with(before=end, bounds=replace(USUAL, start=SMALL.start))
        self.assertIn("ended", run.report.kinds)
        self.assertNotEqual(verdict(run, "lost")[0], HELD)

    # Runs that must never be mistaken for one that found nothing.

    def assertProvesNothing(self, why, run):
        status, line = verdict(run)
        self.assertEqual(status, RUN_FAILED, self.said.getvalue() + line)
        self.assertRegex(line, f"^NOTHING PROVED .*{why}")

    def test_a_thread_that_dies(self):
        with mock.patch.object(client, "write", side_effect=RuntimeError("no such thing")):
            self.assertProvesNothing("the thread of writer . died: .*no such thing", self.run_with())

    def test_too_few_looks(self):
        with mock.patch("watch.READ_INTERVAL", 100):
            self.assertProvesNothing("fewer than", self.run_with())

    def test_too_few_writes(self):
        # The nodes still get the writes of the last restarts, which prove nothing about the faults.
        with mock.patch("watch.WRITE_INTERVAL", 100):
            self.assertProvesNothing("only 0 acknowledged writes", self.run_with())

    def test_watchers_that_never_get_through(self):
        with mock.patch.object(client, "watch", side_effect=client.Refused):
            self.assertNotEqual(verdict(self.run_with(bounds=SMALL))[0], HELD)
        self.assertIn("FAILURE only 0 events of the watcher that got fewest", self.said.getvalue())

    def test_watchers_that_never_hop(self):
        with mock.patch("watch.STAY", 1000):
            self.assertProvesNothing("only 0 hops", self.run_with())

    def test_a_delay_tool_that_dies(self):
        def delay(engine):
            engine.delays[2] = subprocess.Popen(["false"])

        self.assertProvesNothing("n3 ended by itself with status 1", self.run_with(before=delay))


if __name__ == "__main__":
    unittest.main()
