"""`deploy/chaos`: faults at random, and the judge of what nodes do meanwhile."""
