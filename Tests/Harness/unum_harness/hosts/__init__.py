"""The places where a node can run."""
