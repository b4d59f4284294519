"""Takes what was observed of the nodes, and says which promises it breaks.

The judge sends no requests and knows no engine, so a test can hand it whatever a faulty node might return.

A single wrong list of members proves nothing: nodes refute suspicions under loss, and machines stall. So a list may be wrong
for a while after each change of either of the two nodes concerned, and now and then later. The same goes for reads without a
response, and for /readyz. But a wrong value is a violation at once: no delay can explain a value that nobody wrote, or a stamp
that goes down.
"""

import statistics
import threading
from dataclasses import dataclass

from unum_harness.chaos import queries
from unum_harness.chaos.engines.base import UDP_PORT
from unum_harness.chaos.truth import CHANGING, DOWN, NEVER, UP

# The stamp that every cluster begins with.
FIRST = (0, 42)
ALIVE, GONE = {"alive"}, {"dead", "left", "replaced", None}


@dataclass(frozen=True)
class Observation:
    """A node's responses, and what was true when it was asked."""

    node: int
    states: list
    required: tuple
    # The stamp, or why /get gave none.
    stamp: tuple | queries.NoResponse = FIRST
    members: tuple = ()
    live: int = 200
    ready: int = 200
    why: str = ""
    # Why /members, /livez or /readyz got no response; then their fields mean nothing.
    failure: Exception = None


class Streak:
    """How long something was wrong without a break, while the states involved stayed the same."""

    def __init__(self):
        self.epochs = None
        self.wrong_since = None
        self.was_right = False
        self.told = False

    def record(self, epochs, since, is_right, now):
        """Records a check; returns how long it has been wrong, and whether it is right for the first time.

        Something that was never right has been wrong since the last change, not just since the first check.
        """
        if epochs != self.epochs:
            self.epochs, self.wrong_since, self.was_right, self.told = epochs, since, False, False
        if is_right:
            became_right, self.wrong_since = not self.was_right, None
            self.was_right = True
            return 0.0, became_right
        if self.wrong_since is None:
            self.wrong_since = now
        return now - self.wrong_since, False


class Written:
    """All values that clients tried to write. Each is random and sent once, so it can have only one generation.

    Every write raises the generation by one, and nothing else does. So there are never more generations than attempts.
    """

    def __init__(self):
        self.generations = {}
        self.lock = threading.Lock()

    def attempt(self, value):
        with self.lock:
            self.generations.setdefault(value, None)

    def refuse(self, value):
        """A node said that it has not written this value, so no generation fits it."""
        with self.lock:
            self.generations[value] = -1

    def can_be(self, stamp):
        """Whether an honest cluster can have this stamp. The first time that a value is seen settles its generation."""
        # No client sets a timer.
        generation, value, *timer = stamp
        with self.lock:
            if stamp == FIRST or timer or value not in self.generations:
                return stamp == FIRST
            if self.generations[value] is None and 0 < generation <= len(self.generations):
                self.generations[value] = generation
            return self.generations[value] == generation


class Judge:
    """`violation(kind, text)` is called once for each fault. Each node's observations must come from one thread."""

    def __init__(self, truth, bounds, addresses, violation):
        self.truth, self.bounds, self.violation = truth, bounds, violation
        self.locate(addresses)
        self.written = Written()
        self.streaks = {}
        # For each node and what it was asked, which may be another node: the responses since the first right one, and how many
        # of them were wrong.
        self.responses = {}
        self.told = set()
        # When each node's last process that became ready was first seen so.
        self.ready_at = [float("-inf")] * len(addresses)
        # When each node was last seen to reach nobody.
        self.alone = [float("-inf")] * len(addresses)
        # For each direction: how long others took to notice, and who noticed whom.
        self.slowest = {"alive": None, "ended": None, "gone": None, "alone": None}
        # For each process that ended, how long the others took to notice.
        self.ends = {}
        # The directions in which something lasted longer than its bound, so that a node could miss it.
        self.outlasted = set()
        self.observations = [0] * len(addresses)

    def locate(self, addresses):
        """Notes the address of each node."""
        self.by_address = {f"{address}:{UDP_PORT}": node for node, address in enumerate(addresses)}

    # Writes.

    def wrote(self, node, before, required, value, result, asked, now):
        """The result of a write is a stamp or an error. `before` is the node's state when it was asked."""
        is_settled = self.truth.view()[node].epoch == before.epoch
        if isinstance(result, queries.NoResponse):
            if self._may_wait(node, asked):
                return
            # A process that starts or wakes up may need a moment until it responds. But once it does, it takes writes.
            if is_settled and (isinstance(result, queries.Refused) or asked - before.since >= self.bounds.response):
                self.violation("refused", f"n{node + 1} is {before} and took no write: {result}")
            return
        if result[1] != value or not self.written.can_be(result):
            return self.violation("invented", f"n{node + 1} was given {value} and confirmed {result}")
        self.truth.acknowledge(node, before.epoch, result, now)
        # A greater value in the same generation would take the place of the write that the node held.
        if is_settled and required and result[0] <= required[0]:
            self.violation(
                "behind", f"n{node + 1} confirmed a write as {result}, though it held {required} or a greater one"
            )

    # Events.

    def sent(self, node, watcher, seen, stamp):
        """A node sent `stamp` to a watcher whose last stamp, from this node or another, was `seen`."""
        text = f"n{node + 1} sent {stamp} to watcher {watcher}"
        if not self.written.can_be(stamp):
            self._tell_once("invented", node, f"watcher {watcher}", f"{text}, which nobody wrote")
        if stamp < seen:
            self._tell_once("backwards", node, f"watcher {watcher}", f"{text}, which had {seen}")

    # Reads.

    def observe(self, observation, now):
        node, state = observation.node, observation.states[observation.node]
        current = self.truth.view()
        if current[node].epoch != state.epoch:
            return
        check = lambda what, kind, since, is_right, text, bound: self._check(
            (node, what), kind, state.epoch, since, is_right, now, f"n{node + 1} {text}", bound
        )
        if isinstance(observation.stamp, queries.Contradiction):
            self.observations[node] += 1
            return self._tell_once(
                "invented", node, "contradiction", f"n{node + 1} contradicts itself: {observation.stamp}"
            )
        has_stamp = isinstance(observation.stamp, tuple)
        # A node that waits and holds no value has nothing to return for /get.
        is_excused = observation.required is None and self._may_wait(node, now)
        failure = observation.failure or (None if has_stamp or is_excused else observation.stamp)
        responds, text = failure is None, f"does not answer: {failure}"
        has_responded, _ = check("response", "silent", state.since, responds, text, self.bounds.response)
        if has_responded:
            self._count(node, "response", "silent", responds, f"n{node + 1} {text}")
        if failure:
            return
        self.observations[node] += 1
        if has_stamp:
            self._check_value(check, observation, state, now)
        check("livez", "unready", now, observation.live == 200, f"is {state}, and /livez answers {observation.live}", 0)
        self._check_ready(check, observation, current[node], now)
        self._check_members(observation, current, now)

    def _check_value(self, check, observation, state, now):
        is_written = self.written.can_be(observation.stamp)
        if is_written:
            self.truth.saw(observation.node, state.epoch, observation.stamp, now)
        is_enough = observation.required is None or observation.stamp >= observation.required
        check(
            "value",
            "lost",
            now,
            is_enough,
            f"holds {observation.stamp} but must hold {observation.required} or a greater one",
            0,
        )
        check("stamp", "invented", now, is_written, f"holds {observation.stamp}, which nobody wrote", 0)

    def _check_ready(self, check, observation, state, now):
        """A process may run for some time before it is ready. Later it may be unready for as long, but not often."""
        node, is_ready = observation.node, observation.ready == 200
        text = f"is {state}, and /readyz answers {observation.ready}: {observation.why}"
        if self.ready_at[node] >= state.started_at:
            check("readyz", "unready", now, is_ready, text, self.bounds.ready)
            self._count(node, "readyz", "unready", is_ready, f"n{node + 1} {text}")
        elif is_ready:
            self.ready_at[node] = now
        elif (waited := now - state.quorum_since) >= self.bounds.ready:
            self._tell_once("unready", node, ("start", state.started_at), f"n{node + 1} {text} ({waited:.1f} s)")

    def _may_wait(self, node, asked):
        """Whether a process may refuse a request because it has not been ready yet, and has lacked a majority.

        Once a majority is within its reach, it needs a moment to meet it. With a value on its disk it waits for a minute at
        most, but no fault lasts that long.
        """
        state = self.truth.view()[node]
        was_ready = state.started_at <= self.ready_at[node] <= asked
        return not was_ready and state.quorum_since > max(state.started_at, asked - self.bounds.ready)

    def _check_members(self, observation, current, now):
        node, statuses = observation.node, {}
        for member in observation.members:
            address, status, stamp = member["address"], member["status"], (member["generation"], member["value"])
            subject = self.by_address.get(address)
            if subject is None or subject in statuses:
                why = "does not exist" if subject is None else "it lists already"
                self._tell_once("phantom", node, address, f"n{node + 1} lists {address} as {status}, which {why}")
                continue
            statuses[subject] = status
            if None not in stamp and not self.written.can_be(stamp):
                text = f"n{node + 1} says that n{subject + 1} holds {stamp}, which nobody wrote"
                self._tell_once("invented", node, address, text)
        observer = observation.states[node]
        if not any(observer.reaches(state) for other, state in enumerate(observation.states) if other != node):
            self.alone[node] = now
        for subject, state in enumerate(observation.states):
            # If the subject changed while we asked, either response is right. The same goes for a mute node: it hears that
            # others are alive, but none of them acknowledges its pings.
            is_open = (
                current[subject].epoch != state.epoch
                or state.name == CHANGING
                or (observer.is_mute and state.name == UP)
            )
            if subject != node and not is_open:
                self._check_pair(node, subject, observer, state, statuses.get(subject), now)

    def _check_pair(self, node, subject, observer, state, status, now):
        is_reachable = observer.reaches(state)
        is_right = status in (ALIVE if is_reachable else GONE)
        # A healthy node is alone, too, if all others are cut off, and its local health takes a while to recover.
        is_alone = not is_reachable and (observer.is_cut_off or now - self.alone[node] < self.bounds.members)
        bound = self.bounds.members_alone(len(self.observations)) if is_alone else self.bounds.members
        since = max(state.since, observer.since, self.truth.introduced_at(node, subject) if is_reachable else 0.0)
        if since == NEVER:
            return
        text = f"n{node + 1} is {observer} and lists n{subject + 1}, which is {state}, as {status or 'unknown'}"
        was_right, became_right = self._check(
            (node, subject), "unaware", (observer.epoch, state.epoch, since), since, is_right, now, text, bound
        )
        # The kernel says when a process ends; a node that is paused or cut off says nothing.
        loss = "alone" if is_alone else "ended" if state.name == DOWN else "gone"
        direction = "alive" if is_reachable else loss
        if now - since >= bound:
            self.outlasted.add(direction)
        if became_right:
            this = now - since, f"by n{node + 1} of n{subject + 1}"
            self.slowest[direction] = max(self.slowest[direction] or this, this)
            if direction == "ended":
                self.ends.setdefault((subject, state.epoch), []).append(now - since)
        if was_right:
            self._count(node, subject, "mistaken", is_right, text)

    def judge_ends(self):
        """Once the run is over: whether ended processes were noticed as soon as they should be."""
        times = [time for end in self.ends.values() for time in end]
        if len(self.ends) >= self.bounds.ends and (median := statistics.median(times)) > self.bounds.members_ended:
            self.violation(
                "unnoticed", f"half of the nodes noticed the end of a process only after {median:.1f} s or more"
            )

    def _count(self, node, what, kind, is_right, text):
        """Counts a response that came after the first right one."""
        responses, wrong = self.responses.get((node, what), (0, 0))
        self.responses[node, what] = responses, wrong = responses + 1, wrong + (not is_right)
        if not is_right and responses >= self.bounds.responses and wrong > responses * self.bounds.mistaken:
            self._tell_once(kind, node, what, f"{text}, and was wrong in {wrong} of {responses} answers")

    # What all checks share.

    def _check(self, key, kind, epochs, since, is_right, now, text, bound):
        """Returns whether it was right before in these epochs, and whether it is so for the first time."""
        streak = self.streaks.setdefault(key, Streak())
        was_right = streak.epochs == epochs and streak.was_right
        wrong_for, became_right = streak.record(epochs, since, is_right, now)
        if not is_right and wrong_for >= bound and not streak.told:
            streak.told = True
            self.violation(kind, f"{text} ({wrong_for:.1f} s)" if bound else text)
        return was_right, became_right

    def _tell_once(self, kind, node, what, text):
        """Reports a fault only once, however often the node repeats it."""
        if (kind, node, what) not in self.told:
            self.told.add((kind, node, what))
            self.violation(kind, text)
