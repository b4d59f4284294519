"""The clients and judges of `deploy/chaos`, for a cluster behind the Kubernetes service `unum`.

A client of a service cannot tell which pod responds. So the judges see the service as one node, `n1`, that is always up: it must
take every write, and show it once the value has had the time to spread. At the end, each pod is asked directly.
"""

import contextlib
import math
import time

from unum_harness.chaos import ledger, queries, voters
from unum_harness.chaos.bounds import Bounds
from unum_harness.chaos.judge import Judge
from unum_harness.chaos.report import Report
from unum_harness.chaos.run import CRASH
from unum_harness.chaos.truth import UP, Truth
from unum_harness.chaos.watch import Watch
from unum_harness.hosts.kubernetes import NODES, PATIENCE
from unum_harness.waiting import until

BOUNDS = Bounds()
# Half of the requests of `deploy/chaos`, which are some six writes a second: Kubernetes needs the processors too.
PACE = 0.5
# So many writes must be acknowledged before a procedure and after it, or a judge that saw nothing would pass.
MINIMUM_WRITES = 10
# A line for each change of a pod: its name, how often its container was restarted, and the exit status if it has ended.
CHANGES = r"{.metadata.name} {.status.containerStatuses[*].restartCount} {.status.containerStatuses[*].state.terminated.exitCode}{'\n'}"


class Service:
    """What the clients need of an engine."""

    count = 1

    def __init__(self, address):
        self.address = address

    def client_address(self, _node):
        return self.address


class ServiceTruth(Truth):
    def required(self, node, now):
        """The next request may reach another pod, which has had only so much time to hear of a write."""
        return super().required(node, now - self.spread_bound)


class ServiceJudge(Judge):
    """During an outage, requests may fail. A response must be right at any time."""

    outage_ends = -math.inf

    def wrote(self, node, before, required, value, result, asked, now):
        if not isinstance(result, queries.NoResponse) or asked > self.outage_ends:
            super().wrote(node, before, required, value, result, asked, now)

    def observe(self, observation, now):
        if (not observation.failure and observation.ready == 200) or now > self.outage_ends:
            super().observe(observation, now)

    def _check_members(self, *_):
        """Kubernetes decides when pods come and go, so their lists are judged only after a procedure."""


class Clients(contextlib.AbstractContextManager):
    """They work for as long as the context lasts, and its end fails if any promise was broken."""

    def __init__(self, namespace):
        self.namespace, self.service = namespace, Service((namespace.address("unum"), 80))
        self.report = Report((namespace.directory / "events.log").open("a"))

    def __enter__(self):
        self.changes = self.namespace.start(f'kubectl get pods {NODES} --watch -o jsonpath="{CHANGES}"')
        until(lambda: self.stamp(self.service.address), PATIENCE)
        self.namespace.as_client(self._start)
        with contextlib.ExitStack() as failure:
            failure.callback(self._stop)
            self.await_writes()
            failure.pop_all()
        return self

    def __exit__(self, error, *_):
        __tracebackhide__ = True
        with self.report.file:
            try:
                if not error:
                    self.await_writes()
                    self.await_members()
                    self._judge()
                    self._check_processes()
            finally:
                self._stop()
        assert error or not (found := self.report.violations + self.report.failures), (
            f"{len(found)} violations: {found[:10]}"
        )

    def stamp(self, address):
        """None without a response."""
        with contextlib.suppress(queries.NoResponse):
            return self.namespace.as_client(queries.stamp, address)

    def await_writes(self):
        enough = self.acknowledged() + MINIMUM_WRITES
        until(lambda: self.acknowledged() >= enough, 60)

    def _await(self, what, condition, bound):
        try:
            return until(condition, bound)
        except AssertionError:
            self.report.violation("late", f"not within {bound:g} s: {what}")

    def await_members(self):
        """Waits until each pod lists exactly the pods as alive."""
        addresses = set(self.namespace.pods().values())

        def alive(address):
            with contextlib.suppress(queries.NoResponse):
                members = self.namespace.as_client(queries.members, (address, 8080))
                return {member["address"].rpartition(":")[0] for member in members if member["status"] == "alive"}

        self._await("all pods know each other", lambda: all(alive(one) == addresses for one in addresses), BOUNDS.start)

    def _final_stamp(self):
        """The stamp that all pods come to hold once nobody writes any more."""
        addresses = self.namespace.pods().values()

        def agreed():
            stamps = {self.stamp((address, 8080)) for address in addresses}
            return len(stamps) == 1 and stamps.pop()

        return self._await("all pods hold the same value", agreed, BOUNDS.spread)

    def _check_processes(self):
        changes = self.changes().splitlines()
        if not changes:
            self.report.failure("no pod was watched")
        for change in sorted({change for change in changes if set(change.split()[1:]) - {"0"}}):
            self.report.violation("ended", f"a pod, its restarts and its exit status: {change}")
        if crash := CRASH.search(self.namespace.run(f"kubectl logs {NODES} --tail -1")):
            self.report.violation("ended", f"a pod wrote: {crash[0]}")


class ValueClients(Clients):
    """They write, read and watch."""

    def _start(self):
        self.truth = ServiceTruth(1, BOUNDS.spread, BOUNDS.last_write, keeps=True)
        self.truth.change(0, UP, time.monotonic(), new_process=True)
        self.judge = ServiceJudge(self.truth, BOUNDS, ["the service"], self.report.violation)
        self.watch = Watch(self.service, self.truth, self.judge, self.report, self.namespace.name, PACE)
        self.watch.start_reading()
        self.watch.start_writing()

    def _stop(self):
        self.watch.stop()

    def acknowledged(self):
        return len(self.truth.acknowledged)

    @contextlib.contextmanager
    def outage(self):
        """Requests may fail from here on, until the service takes writes again after the context."""
        self.judge.outage_ends = math.inf
        yield
        self.await_writes()
        self.judge.outage_ends = time.monotonic()

    def _judge(self):
        self.watch.stop_writing()
        if final := self._final_stamp():
            if final < (greatest := max(self.truth.acknowledged)):
                self.report.violation("lost", f"all hold {final}, but {greatest} was acknowledged")
            self._await("all watchers have the last value", lambda: min(self.watch.seen) >= final, BOUNDS.spread)
        self.report.say(
            f"{self.acknowledged()} writes, {sum(self.judge.observations)} reads, {sum(self.watch.events)} events"
        )


class CounterClients(Clients):
    """They add, compare and set, and read, in a cluster with voters that starts at 0."""

    def _start(self):
        self.clients = voters.Clients(self.service, self.report, self.namespace.name, first=(0, 0))
        self.clients.start()

    def _stop(self):
        self.clients.stop()

    def acknowledged(self):
        return len(ledger.writes(self.clients.entries, ledger.DONE))

    def _judge(self):
        self.clients.stop()
        self._final_stamp()
        read = lambda: self.namespace.as_client(self.clients.ask, 0, ledger.READ).number
        if counter := self._await("a linearizable read is answered", read, BOUNDS.response):
            for kind, text in ledger.violations(self.clients.entries, counter):
                self.report.violation(kind, text)
        self.report.say(
            f"the counter is {counter}, after {self.acknowledged()} writes in {len(self.clients.entries)} requests"
        )
