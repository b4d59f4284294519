"""What the tables of faults share: a judge of their rules.

A *rule* is a function that raises `AssertionError` if it is broken. Its docstring states it.
"""

from collections.abc import Callable


def require(condition: object, *explanation: object) -> None:
    """Like `assert`, but pytest does not append the condition's values, which would repeat whole commands."""
    if not condition:
        raise AssertionError("\n".join(map(str, explanation)))


class Judge:
    """Collects the broken rules, so that one run of a row shows them all."""

    def __init__(self) -> None:
        self.failures: list[str] = []

    def check(self, rule: Callable[..., None], *arguments: object) -> None:
        try:
            rule(*arguments)
        except AssertionError as error:
            self.failures.append(f"BROKEN: rule {rule.__doc__}\n{error}")
