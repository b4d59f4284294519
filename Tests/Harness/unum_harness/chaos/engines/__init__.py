"""The engines, which run the nodes and carry out the faults."""
