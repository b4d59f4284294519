"""What the tables of faults share: a judge of their rules, and the documented limits that excuse a broken rule.

A *rule* is a function that raises `AssertionError` if it is broken. Its docstring states it.
"""

import dataclasses
from collections.abc import Callable, Sequence

from unum_harness.project import ROOT


def require(condition: object, *explanation: object) -> None:
    """Like `assert`, but pytest does not append the condition's values, which would repeat whole commands."""
    if not condition:
        raise AssertionError("\n".join(map(str, explanation)))


@dataclasses.dataclass(frozen=True)
class Limit:
    """A rule that a row breaks, and the words in which a page of deploy/docs says so.

    The row fails if it keeps the rule after all, or if the page no longer has those words.
    `variants` restricts the limit to some of the row's variants.
    """

    rule: Callable[..., None]
    page: str
    quotation: str
    variants: Sequence[object] | None = None

    def applies_to(self, variant: object) -> bool:
        return self.variants is None or variant in self.variants

    def is_documented(self) -> bool:
        words = (ROOT / "deploy/docs" / self.page).read_text().split()
        return self.quotation in " ".join(words)


class Judge:
    """Collects the broken rules, so that one run of a row shows them all."""

    def __init__(self, limits: Sequence[Limit] = ()) -> None:
        self.limited_rules = [limit.rule for limit in limits]
        self.failures = [f"{limit.page} lacks: {limit.quotation}" for limit in limits if not limit.is_documented()]

    def check(self, rule: Callable[..., None], *arguments: object) -> None:
        try:
            rule(*arguments)
        except AssertionError as error:
            if rule not in self.limited_rules:
                self.failures.append(f"BROKEN: rule {rule.__doc__}\n{error}")
        else:
            if rule in self.limited_rules:
                self.failures.append(f"KEPT, although the row has a limit: rule {rule.__doc__}")
