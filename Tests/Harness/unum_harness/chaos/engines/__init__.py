"""What runs the nodes of a run, and breaks them."""
