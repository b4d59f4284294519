"""Schedules for the mistakes that random ones miss. Each is named after its mistake."""

from voter import blank
from world import World


class Stage(World):
    """A founded cluster, on a network that loses what the script says."""

    def __init__(self, bug):
        self.lose = lambda sender, name, kind: False
        super().__init__(1, bug, followers=1)
        self.run(200)

    def send(self, sender, name, message):
        if not self.lose(sender, name, message[0]):
            super().send(sender, name, message)

    def play(self, lose):
        self.lose = lose
        self.run(self.now + 200)


def read_from_prepare(stage):
    a = next(voter for voter in stage.voters if voter.term)
    b, c = (voter for voter in stage.voters if voter is not a)
    stage.ask(a, "add")  # Only a stores it.
    stage.play(lambda sender, name, kind: sender is a and name != a.name)
    stage.lose = lambda sender, name, kind: kind == "accept" or sender is c
    stage.ask(b, "read")  # b sees it in a's vote, but gets nobody to store it.
    stage.play(stage.lose)
    stage.voters.remove(a)
    stage.voters.remove(b)
    stage.start(b.name, b.disk)  # b and c go on without it.
    stage.play(lambda sender, name, kind: False)


def retry_after_reseating(stage):
    a = next(voter for voter in stage.voters if not voter.term)
    stage.patience = a.patience = 10_000  # Nobody takes over.
    stage.lose = lambda sender, name, kind: kind == "commit" and name == a.name
    stage.ask(a, "add")  # It is applied, but a does not hear of that.
    stage.play(stage.lose)
    stage.start(a.name, blank(stage.unique()))  # Another disk claims a's seat, and goes away again.
    stage.voters[-1].see(a.highest)
    stage.play(stage.lose)
    stage.voters.pop()
    stage.play(lambda sender, name, kind: False)


def last_ticket_only(stage):
    voter, follower = stage.voters[0], stage.followers[0]
    early = voter.ticket()
    stage.run(stage.now + stage.ticket_life / 2)
    batches = []
    for ticket in voter.ticket(), early:  # The later ticket has overtaken the early one.
        follower.on_ticket(voter.name, ticket)
        stage.ask(follower, "add")
        batches.append(follower.forward)
        stage.play(stage.lose)
    stage.run(early.expires + 100)
    voter.on_forward(follower.name, batches[0])  # A late copy, whose ticket is still valid.
    stage.play(stage.lose)


SCRIPTS = [read_from_prepare, retry_after_reseating, last_ticket_only]
