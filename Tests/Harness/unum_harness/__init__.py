"""Real processes of Unum, for the system tests, the benchmarks, the histories and `deploy/chaos`."""
