"""The code of `deploy/chaos`, which injects random faults into a cluster and checks its guarantees meanwhile.

Start with `gossip.py` or `voters.py`, the two kinds of run. `plan.py` chooses the faults, and `faults.py` injects them
through one of the `engines`. Without voters, `observer.py` queries the nodes, and `judge.py` compares their responses
with `truth.py`. With voters, `counter_clients.py` sends the requests, and `ledger.py` checks the responses.
"""
