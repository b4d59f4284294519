"""Other people's programs that tests run beside a node."""
