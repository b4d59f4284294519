"""The client threads of a run with voters. They add, compare and set, and read, and record every request."""

import enum
import threading
import time
from dataclasses import dataclass
from http import HTTPStatus
from random import Random

from unum_harness.chaos import queries
from unum_harness.chaos.ledger import Bit, Entry, Operation, Outcome, Swap
from unum_harness.chaos.nodes import INITIAL_STAMP, node_name
from unum_harness.chaos.report import Kind, Report
from unum_harness.client import Response
from unum_harness.stamp import Stamp, Timer

# Each client stays with its node, or a paused node would soon block them all. Two clients let a node batch operations.
CLIENTS_PER_NODE = 2
# The longest pause between two requests of a client. Ten such clients leave most of two cores to the nodes.
THINK_TIME = 0.04
# The pause after a failure. Each unknown write loosens the upper bound of the counter by one, so there should be few.
BACKOFF = 0.2
# An add is listed twice to make it twice as likely.
BASIC_OPERATIONS = [Operation.ADD, Operation.ADD, Operation.COMPARE_AND_SET, Operation.READ, Operation.PLAIN_READ]

# A phase is about as long as a fault, so most faults overlap more than one phase.
PHASE_SECONDS = 2.0
# A read phase still has a few writes a second, because no read can be stale while nothing changes.
READ_PHASE_WRITE_SHARE = 0.01
# In a timer phase, clients let one in this many timers run (they spare it), and overwrite the others at once. A higher
# number would leave less time for timers to end.
SPARED_ONE_IN = 5
# The share of requests that overwrite even a spared timer: about one in two seconds. So a few writes race with a
# timer's end, but most spared timers do end.
CANCELLATION_SHARE = 0.002
# The shortest timer that a node accepts, so that as many as possible end during a run.
TIMER_MILLISECONDS = 1000
# The bits that clients set and clear, so high that adds never reach them. Two are enough to show whether a write of one
# overwrites another. More would prolong the search for a linearization.
BITS = (40, 41)


class Phase(enum.Enum):
    """Phases take turns, because constant writes would keep quorum reads from succeeding and timers from ending."""

    WRITES = 0
    TIMERS = 1
    READS = 2


@dataclass(frozen=True)
class Command:
    """An operation with its arguments."""

    operation: Operation
    swap: Swap | None = None
    bit: Bit | None = None

    @property
    def request_line(self) -> str:
        if self.bit:
            position = "on" if self.bit.is_on else "off"
            return f"POST /set/bit-{self.bit.index}/{position}"
        if self.swap:
            timer = self.swap.timer
            query = f"?for={timer.milliseconds}ms&then={timer.then}" if timer else ""
            return f"POST /set/{self.swap.value}{query}"
        lines = {
            Operation.ADD: "POST /add/1",
            Operation.READ: "GET /get?linearizable",
            Operation.PLAIN_READ: "GET /get",
        }
        return lines[self.operation]

    @property
    def headers(self) -> list[str]:
        return [f'If-Match: "{self.swap.expected}"'] if self.swap else []

    def is_valid_response(self, response: Response) -> bool:
        if not queries.has_valid_etag(response):
            return False
        if response.status == HTTPStatus.PRECONDITION_FAILED:
            return self.swap is not None
        if response.status == HTTPStatus.CONFLICT:
            has_timer = response.stamp.timer is not None
            return has_timer and self.operation in (Operation.ADD, Operation.SET_BIT)
        return response.status == HTTPStatus.OK


@dataclass(frozen=True)
class Result:
    outcome: Outcome
    stamp: Stamp | None = None


class CounterClients:
    def __init__(
        self,
        cluster: queries.Endpoints,
        report: Report,
        seed: int | str,
        initial_stamp: Stamp = INITIAL_STAMP,
        has_phases: bool = False,
    ) -> None:
        self.cluster = cluster
        self.report = report
        self.seed = seed
        self.initial_stamp = initial_stamp
        self.has_phases = has_phases
        self.entries: list[Entry] = []
        # For each node, when its last acknowledged write was sent.
        self._last_write_at = [0.0] * cluster.node_count
        self._stopped = threading.Event()
        self._threads: list[threading.Thread] = []

    def start(self) -> None:
        for number in range(CLIENTS_PER_NODE * self.cluster.node_count):
            thread = self.report.start_thread(f"the thread of client {number}", self._run_client, number)
            self._threads.append(thread)

    def stop(self) -> None:
        self._stopped.set()
        for thread in self._threads:
            thread.join()

    def all_nodes_took_writes(self, since: float) -> bool:
        return min(self._last_write_at) > since

    def linearizable_read(self, node: int) -> Stamp | None:
        return self._execute(node, Command(Operation.READ)).stamp

    def _run_client(self, number: int) -> None:
        node = number % self.cluster.node_count
        rng = Random(f"{self.seed} client {number}")
        last_stamp = self.initial_stamp
        pause = 0.0
        while not self._stopped.wait(pause):
            operation = self._choose_operation(rng, last_stamp)
            entry = self._execute(node, _make_command(rng, operation, last_stamp))
            # Retry a failed condition at once, with the stamp of the response. Unless a timer blocks the adds, that
            # stamp would be out of date after a pause.
            if entry.outcome == Outcome.MISMATCH and entry.result.timer is None:
                entry = self._execute(node, _make_command(rng, operation, entry.result))
            if entry.stamp:
                last_stamp = entry.stamp
                pause = rng.uniform(0, THINK_TIME)
            else:
                pause = BACKOFF

    def _choose_operation(self, rng: Random, last_stamp: Stamp) -> Operation:
        if not self.has_phases:
            return rng.choice(BASIC_OPERATIONS)
        finished_phases = int(self.report.elapsed() / PHASE_SECONDS)
        phase = Phase(finished_phases % len(Phase))
        match phase:
            case Phase.WRITES:
                return rng.choice([*BASIC_OPERATIONS, Operation.SET_BIT, Operation.TIMED_WRITE])
            case Phase.TIMERS:
                return _choose_in_timer_phase(rng, last_stamp.timer)
            case Phase.READS:
                return Operation.ADD if rng.random() < READ_PHASE_WRITE_SHARE else Operation.READ

    def _execute(self, node: int, command: Command) -> Entry:
        sent_at = time.monotonic()
        result = self._send(node, command)
        entry = Entry(
            command.operation,
            result.outcome,
            begun=sent_at - self.report.started_at,
            ended=self.report.elapsed(),
            stamp=result.stamp,
            swap=command.swap,
            bit=command.bit,
            node=node,
        )
        self.entries.append(entry)
        if entry.has_written:
            self._last_write_at[node] = sent_at
        return entry

    def _send(self, node: int, command: Command) -> Result:
        address = self.cluster.client_address(node)
        try:
            response = queries.ask(address, command.request_line, *command.headers, timeout=queries.WRITE_TIMEOUT)
        except queries.Refused as error:
            self.report.violation(Kind.REFUSED, f"{node_name(node)} gave a malformed answer to {error}")
            return Result(Outcome.UNKNOWN)
        except queries.NoResponse as error:
            was_never_sent = isinstance(error.__cause__, ConnectionRefusedError)
            return Result(Outcome.NOT_APPLIED if was_never_sent else Outcome.UNKNOWN)
        return self._interpret(node, command, response)

    def _interpret(self, node: int, command: Command, response: Response) -> Result:
        if response.status == HTTPStatus.SERVICE_UNAVAILABLE:
            return Result(Outcome.NOT_APPLIED)
        if response.status == HTTPStatus.GATEWAY_TIMEOUT:
            return Result(Outcome.UNKNOWN)
        description = f"{node_name(node)} answered {command.request_line} with {queries.summary(response)}"
        if not command.is_valid_response(response):
            self.report.violation(Kind.REFUSED, description)
            return Result(Outcome.UNKNOWN)

        stamp = response.stamp
        # Without phases, every write raises the value by one. With phases, `Tests/Histories` checks the values.
        expected = Stamp(stamp.generation, self.initial_stamp.value + stamp.generation)
        if not self.has_phases and stamp != expected:
            self.report.violation(Kind.INVENTED, description)
        outcome = Outcome.DONE if response.status == HTTPStatus.OK else Outcome.MISMATCH
        return Result(outcome, stamp)


def _choose_in_timer_phase(rng: Random, timer: Timer | None) -> Operation:
    if timer is None:
        return Operation.TIMED_WRITE
    # `then` is a random number that all clients see, so they all spare the same timers.
    is_spared = timer.then % SPARED_ONE_IN == 0
    if is_spared and rng.random() > CANCELLATION_SHARE:
        # None of these cancels a timer.
        return rng.choice([Operation.ADD, Operation.SET_BIT, Operation.READ, Operation.PLAIN_READ])
    return rng.choice([Operation.COMPARE_AND_SET, Operation.TIMED_WRITE])


def _make_command(rng: Random, operation: Operation, last_stamp: Stamp) -> Command:
    if operation == Operation.COMPARE_AND_SET:
        return Command(operation, swap=Swap(last_stamp, last_stamp.value + 1))
    if operation == Operation.TIMED_WRITE:
        # `then` is random, so that no other write looks like the end of this timer.
        timer = Timer(TIMER_MILLISECONDS, then=rng.getrandbits(32))
        return Command(operation, swap=Swap(last_stamp, last_stamp.value + 1, timer))
    if operation == Operation.SET_BIT:
        return Command(operation, bit=Bit(rng.choice(BITS), is_on=rng.random() < 0.5))
    return Command(operation)
