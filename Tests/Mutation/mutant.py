"""A mutant: one small change at one place in the sources. places.py finds mutants, and schemata.py writes them."""

import dataclasses
import enum
from typing import NamedTuple


class Kind(enum.Enum):
    CONDITION = "a condition is always true or always false"
    STATEMENT = "a call or an assignment is removed"
    RETURNED_CALL = "`return call()` returns without the call"
    EARLY_RETURN = "a function returns at once"
    NUMBER = "a literal has another value"
    MIN_MAX = "`min` or `max` always takes the same argument"
    SWAP = "two arguments change places"
    NEGATION = "a `!` is dropped"
    COMPARISON = "a comparison has another operator"
    ARITHMETIC = "a calculation has another operator"
    LOGIC = "`&&` or `||` becomes the other, or keeps only one operand"
    NIL_COALESCING = "`??` always takes the default"
    RANGE = "a range has one element more or less"


class Span(NamedTuple):
    """Offsets in a file's text."""

    start: int
    end: int

    def text_in(self, source: str) -> str:
        return source[self.start : self.end]


@dataclasses.dataclass
class Mutant:
    kind: Kind
    span: Span
    # What tells the mutants of one place apart: the new operator or value, or the name of a variant.
    change: str = ""
    # What messages show in place of the original text, if that is not `change`.
    shown: str | None = None

    compares_with_nil: bool = False  # only for COMPARISON
    swapped_arguments: tuple[Span, ...] = ()  # only for SWAP

    file: str = ""
    line: int = 0
    key: str = ""  # its name in handful.txt and equivalent.txt
    number: int = 0  # the value of the environment variable MUTANT that activates it
