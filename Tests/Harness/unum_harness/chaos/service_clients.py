"""The clients and judges of `deploy/chaos`, for a cluster behind the Kubernetes service `unum`.

A client of a service cannot tell which pod responds. So the judges see the service as a single node that is always up.
It must take every write, and show it once the value has had time to spread. At the end, each pod is asked directly.

A *procedure* is what a test does to the cluster while the clients run, such as an upgrade.
"""

import abc
import contextlib
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Self, TypeVar

from unum_harness.chaos import counter_clients, ledger, queries
from unum_harness.chaos.bounds import Bounds
from unum_harness.chaos.judge import Judge, Observation, Request
from unum_harness.chaos.nodes import HTTP_PORT
from unum_harness.chaos.observer import Observer
from unum_harness.chaos.queries import Address, Member, QueryError
from unum_harness.chaos.report import Kind, Report
from unum_harness.chaos.run import CRASH
from unum_harness.chaos.truth import LONG_AGO, NEVER, Status, Truth
from unum_harness.hosts.kubernetes import KUBERNETES_TIMEOUT, NODE_SELECTOR, Namespace
from unum_harness.stamp import Stamp
from unum_harness.waiting import until

T = TypeVar("T")

BOUNDS = Bounds()
# The index of the node that stands for the whole service.
SERVICE_NODE = 0
# Half as many requests as `deploy/chaos` sends, because Kubernetes needs the processors too.
PACE = 0.5
# This many writes must be acknowledged before and after a procedure. Otherwise a judge that saw nothing would pass.
MINIMUM_WRITES = 10
# The JSONPath of a line with a pod's name, its number of restarts, and its exit status if it has exited.
POD_STATUS = (
    "{.metadata.name} "
    "{.status.containerStatuses[*].restartCount} "
    "{.status.containerStatuses[*].state.terminated.exitCode}"
    r"{'\n'}"
)


@dataclass
class Service:
    """The service, as a cluster of one node."""

    address: Address
    node_count: int = 1

    def client_address(self, node: int) -> Address:
        return self.address


class ServiceTruth(Truth):
    def required(self, node: int, now: float) -> Stamp | None:
        """The next request may reach another pod, so a write is required only once it has had time to spread."""
        return super().required(node, now - self.spread_bound)


class ServiceJudge(Judge):
    """Lets requests fail during an outage. A successful response must be right at any time."""

    outage_ends_at = LONG_AGO

    def check_failed_write(self, request: Request, error: QueryError) -> None:
        if request.sent_at > self.outage_ends_at:
            super().check_failed_write(request, error)

    def observe(self, request: Request, observation: Observation, now: float) -> None:
        is_ready = observation.health is not None and observation.health.is_ready
        if is_ready or now > self.outage_ends_at:
            super().observe(request, observation, now)

    def _check_members(self, request: Request, members: Sequence[Member], now: float) -> None:
        """Does nothing. Kubernetes decides when pods come and go, so their lists are checked only after a procedure."""


class ServiceClients(abc.ABC):
    """A context manager that runs clients. On exit, it fails if any guarantee was broken."""

    def __init__(self, namespace: Namespace) -> None:
        self.namespace = namespace
        self.service = Service(Address(namespace.address("unum"), port=80))
        self.report = Report((namespace.directory / "events.log").open("a"))

    @abc.abstractmethod
    def _start(self) -> None: ...

    @abc.abstractmethod
    def _stop(self) -> None: ...

    @abc.abstractmethod
    def _acknowledged_count(self) -> int: ...

    @abc.abstractmethod
    def _check_final_state(self) -> None: ...

    def __enter__(self) -> Self:
        watch_pods = f'kubectl get pods {NODE_SELECTOR} --watch -o jsonpath="{POD_STATUS}"'
        # `start` runs the command in the background, and returns a function that reads the command's output.
        self._read_pod_statuses = self.namespace.start(watch_pods)
        until(lambda: self.stamp(self.service.address), KUBERNETES_TIMEOUT)
        self.namespace.as_client(self._start)
        try:
            self.await_writes()
        except BaseException:
            # Python does not call `__exit__` if `__enter__` fails.
            self._stop()
            raise
        return self

    def __exit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        __tracebackhide__ = True
        try:
            if error_type:
                return
            self.await_writes()
            self.await_members()
            self._check_final_state()
            self._check_processes()
        finally:
            self._stop()
            self.report.file.close()
        problems = [*self.report.violations, *self.report.failures]
        assert not problems, f"{len(problems)} violations: {problems[:10]}"

    def stamp(self, address: Address) -> Stamp | None:
        return self.namespace.as_client(queries.try_stamp, address)

    def await_writes(self) -> None:
        target = self._acknowledged_count() + MINIMUM_WRITES
        until(lambda: self._acknowledged_count() >= target, timeout=60)

    def await_members(self) -> None:
        """Waits until each pod lists all pods as alive, and no others."""
        pod_ips = set(self.namespace.pods().values())

        def all_lists_are_right() -> bool:
            return all(self._alive_ips(pod_ip) == pod_ips for pod_ip in pod_ips)

        self._await("all pods know each other", all_lists_are_right, BOUNDS.start)

    def _alive_ips(self, pod_ip: str) -> set[str]:
        try:
            members = self.namespace.as_client(queries.members, Address(pod_ip, HTTP_PORT))
        except QueryError:
            return set()
        return {member.ip for member in members if member.status == "alive"}

    def _await(self, description: str, condition: Callable[[], T | None], bound: float) -> T | None:
        try:
            return until(condition, bound)
        except AssertionError:
            self.report.violation(Kind.LATE, f"not within {bound:g} s: {description}")
            return None

    def _await_agreement(self) -> Stamp | None:
        """Returns the stamp on which all pods come to agree. Writes must have stopped."""
        pod_ips = self.namespace.pods().values()

        def common_stamp() -> Stamp | None:
            stamps = {self.stamp(Address(pod_ip, HTTP_PORT)) for pod_ip in pod_ips}
            return stamps.pop() if len(stamps) == 1 else None

        return self._await("all pods hold the same value", common_stamp, BOUNDS.spread)

    def _check_processes(self) -> None:
        lines = self._read_pod_statuses().splitlines()
        if not lines:
            self.report.failure("no pod was watched")
        for line in sorted(set(lines)):
            restarts_and_exit_status = line.split()[1:]
            if any(number != "0" for number in restarts_and_exit_status):
                self.report.violation(Kind.ENDED, f"a pod, its restarts and its exit status: {line}")
        logs = self.namespace.run(f"kubectl logs {NODE_SELECTOR} --tail -1")
        crash = CRASH.search(logs)
        if crash:
            self.report.violation(Kind.ENDED, f"a pod wrote: {crash.group()}")


class ValueClients(ServiceClients):
    """Clients that write, read and watch."""

    @contextlib.contextmanager
    def outage(self) -> Iterator[None]:
        """Lets requests fail during the block, and afterwards until the service takes writes again."""
        self.judge.outage_ends_at = NEVER
        yield
        self.await_writes()
        self.judge.outage_ends_at = time.monotonic()

    def _start(self) -> None:
        # `has_disks` demands that no acknowledged write is ever lost.
        self.truth = ServiceTruth(self.service.node_count, BOUNDS.spread, BOUNDS.handover, has_disks=True)
        self.truth.change(SERVICE_NODE, Status.UP, time.monotonic(), new_process=True)
        self.judge: ServiceJudge = ServiceJudge(self.truth, BOUNDS, self.report)
        self.observer = Observer(self.service, self.judge, seed=self.namespace.name, pace=PACE)
        self.observer.start_reading()
        self.observer.start_writing()

    def _stop(self) -> None:
        self.observer.stop()

    def _acknowledged_count(self) -> int:
        return len(self.truth.acknowledged)

    def _check_final_state(self) -> None:
        self.observer.stop_writing()
        final = self._await_agreement()
        if final:
            greatest = max(self.truth.acknowledged)
            if final < greatest:
                self.report.violation(Kind.LOST, f"all hold {final.parts}, but {greatest.parts} was acknowledged")
            self._await(
                "all watchers have the last value", lambda: self.observer.watchers_have_reached(final), BOUNDS.spread
            )
        reads = sum(self.judge.observation_counts)
        events = sum(watcher.event_count for watcher in self.observer.watchers)
        self.report.log(f"{self._acknowledged_count()} writes, {reads} reads, {events} events")


class CounterClients(ServiceClients):
    """Clients that add, compare and set, and read. The cluster must have voters, and the initial value 0."""

    def _start(self) -> None:
        self.clients = counter_clients.CounterClients(
            self.service, self.report, seed=self.namespace.name, initial_stamp=Stamp(generation=0, value=0)
        )
        self.clients.start()

    def _stop(self) -> None:
        self.clients.stop()

    def _acknowledged_count(self) -> int:
        return len(ledger.writes(self.clients.entries, ledger.Outcome.DONE))

    def _check_final_state(self) -> None:
        self.clients.stop()
        self._await_agreement()
        final = self._await("a linearizable read is answered", self._linearizable_read, BOUNDS.response)
        if final is None:
            return
        entries = self.clients.entries
        for violation in ledger.violations(entries, final.generation):
            self.report.violation(violation.kind, violation.text)
        writes = self._acknowledged_count()
        self.report.log(f"the counter is {final.generation}, after {writes} writes in {len(entries)} requests")

    def _linearizable_read(self) -> Stamp | None:
        return self.namespace.as_client(self.clients.linearizable_read, SERVICE_NODE)
