"""Writes all mutants into one copy of the sources ("mutant schemata"). At its start, a process reads which is active.

Each place becomes an inlined call, so that type checking does not get harder. An operator is replaced by a custom
operator, so that we need not find its operands. Lines do not move, so that an error names the line of the original.
"""

import dataclasses
import enum
import itertools
from collections import defaultdict
from typing import NamedTuple

from mutant import Kind, Mutant, Span

# Each place needs an operator of its own. Three of these characters make 4,096 names.
OPERATOR_SYMBOLS = "⊕⊖⊗⊘⊙⊚⊛⊜⊝⊞⊟⊠⊡⊢⊣⊤"
OPERATOR_NAMES = ["".join(symbols) for symbols in itertools.product(OPERATOR_SYMBOLS, repeat=3)]
# A custom operator must bind as tightly as the operator that it replaces.
PRECEDENCE_GROUPS = {
    "BitwiseShiftPrecedence": ["<<", ">>"],
    "MultiplicationPrecedence": ["*", "/", "%", "&*", "&"],
    "AdditionPrecedence": ["+", "-", "&+", "&-", "|", "^"],
    "RangeFormationPrecedence": ["..<"],
    "NilCoalescingPrecedence": ["??"],
    "ComparisonPrecedence": ["<", "<=", ">", ">=", "==", "!="],
    "LogicalConjunctionPrecedence": ["&&"],
    "LogicalDisjunctionPrecedence": ["||"],
    "AssignmentPrecedence": ["+=", "-=", "&+=", "&-=", "|="],
}
NEVER_ACTIVE = -1  # in place of a mutant's number

# In these functions, each `Int32` is the number of a mutant, and `value` is the original expression.
SUPPORT_HEADER = """// Which mutant is active, and what the changed places call. Generated.

import MutantNumber

enum Mutant {
  @inline(__always) static var active: Int32 { mutant_number }

  @inline(__always) static func condition(_ yes: Int32, _ no: Int32, _ value: Bool) -> Bool {
    active == yes ? true : active == no ? false : value
  }

  @inline(__always) static func choose<T>(_ first: Int32, _ value: T, _ changed: T) -> T {
    active == first ? changed : value
  }

  @inline(__always) static func choose<T>(_ first: Int32, _ value: T, _ changed: T, _ second: Int32, _ other: T) -> T {
    active == first ? changed : active == second ? other : value
  }

  @inline(__always) static func min<T: Comparable>(_ one: Int32, _ two: Int32, _ left: T, _ right: T) -> T {
    active == one ? left : active == two ? right : Swift.min(left, right)
  }

  @inline(__always) static func max<T: Comparable>(_ one: Int32, _ two: Int32, _ left: T, _ right: T) -> T {
    active == one ? left : active == two ? right : Swift.max(left, right)
  }
}
"""


@dataclasses.dataclass
class Place:
    """The mutants that have the same kind and span. They are written together."""

    kind: Kind
    span: Span
    original: str  # the text of the span
    mutants: list[Mutant]

    @property
    def first(self) -> Mutant:
        """For many kinds, a place has only this mutant."""
        return self.mutants[0]

    def number_of(self, change: str) -> int:
        for mutant in self.mutants:
            if mutant.change == change:
                return mutant.number
        return NEVER_ACTIVE


def group_by_place(mutants: list[Mutant], source: str) -> list[Place]:
    groups = defaultdict(list)
    for mutant in mutants:
        groups[mutant.kind, mutant.span].append(mutant)
    return [Place(kind, span, span.text_in(source), group) for (kind, span), group in groups.items()]


# Custom operators. In the generated Swift, `l` and `r` are the operands.


class Overload(NamedTuple):
    signature: str
    body: str


def if_active(mutant: Mutant, mutated: str, otherwise: str) -> str:
    return f"Mutant.active == {mutant.number} ? {mutated} : {otherwise}"


def choose_by_change(place: Place, expression_by_change: dict[str, str], otherwise: str) -> str:
    """A chain of ternaries, with one for each mutant of the place."""
    chain = otherwise
    for mutant in reversed(place.mutants):
        chain = if_active(mutant, expression_by_change[mutant.change], otherwise=chain)
    return chain


def plain_overloads(place: Place, *signatures: str) -> list[Overload]:
    """Overloads that apply either the mutant's operator or the original one."""
    body = if_active(place.first, f"l {place.first.change} r", otherwise=f"l {place.original} r")
    return [Overload(signature, body) for signature in signatures]


def comparison_overloads(place: Place) -> list[Overload]:
    if place.first.compares_with_nil:
        return plain_overloads(place, "<T>(_ l: T?, _ r: _OptionalNilComparisonType) -> Bool")
    protocol = "Equatable" if place.original in ("==", "!=") else "Comparable"
    return plain_overloads(
        place,
        f"<T: {protocol}>(_ l: T, _ r: T) -> Bool",
        f"<A: {protocol}, B: {protocol}>(_ l: (A, B), _ r: (A, B)) -> Bool",
        f"<A: {protocol}, B: {protocol}, C: {protocol}>(_ l: (A, B, C), _ r: (A, B, C)) -> Bool",
    )


def logic_overloads(place: Place) -> list[Overload]:
    expressions = {"&&": "l && r()", "||": "l || r()", "left": "l", "right": "r()"}
    body = choose_by_change(place, expressions, otherwise=expressions[place.original])
    return [Overload("(_ l: Bool, _ r: @autoclosure () -> Bool) -> Bool", body)]


def nil_coalescing_overloads(place: Place) -> list[Overload]:
    body = if_active(place.first, "r()", otherwise="l ?? r()")
    return [
        Overload("<T>(_ l: T?, _ r: @autoclosure () -> T) -> T", body),
        Overload("<T>(_ l: T?, _ r: @autoclosure () -> T?) -> T?", body),
    ]


def range_overloads(place: Place) -> list[Overload]:
    expressions = {
        "one more": "l..<(r.advanced(by: 1))",
        "one less": "(l < r ? l.advanced(by: 1) : l)..<r",
    }
    body = choose_by_change(place, expressions, otherwise="l..<r")
    return [Overload("<T: Strideable>(_ l: T, _ r: T) -> Range<T> where T.Stride: SignedInteger", body)]


def assignment_overloads(place: Place, protocol: str) -> list[Overload]:
    mutant = place.first
    body = f"if Mutant.active == {mutant.number} {{ l {mutant.change} r }} else {{ l {place.original} r }}"
    return [Overload(f"<T: {protocol}>(_ l: inout T, _ r: T)", body)]


def additive_overloads(place: Place) -> list[Overload]:
    overloads = plain_overloads(
        place,
        "<T: AdditiveArithmetic>(_ l: T, _ r: T) -> T",
        "(_ l: Instant, _ r: Duration) -> Instant",
    )
    if place.original == "-":
        # Two instants cannot be added, so the mutant swaps them.
        body = if_active(place.first, "r - l", otherwise="l - r")
        overloads.append(Overload("(_ l: Instant, _ r: Instant) -> Duration", body))
    return overloads


def arithmetic_overloads(place: Place) -> list[Overload]:
    match place.original:
        case "+=" | "-=":
            return assignment_overloads(place, "AdditiveArithmetic")
        case "&+=" | "&-=":
            return assignment_overloads(place, "FixedWidthInteger")
        case "|=":
            return assignment_overloads(place, "BinaryInteger")
        case "+" | "-":
            return additive_overloads(place)
        case "*" | "/":
            return plain_overloads(
                place,
                "<T: BinaryInteger>(_ l: T, _ r: T) -> T",
                "<T: FloatingPoint>(_ l: T, _ r: T) -> T",
                "(_ l: Duration, _ r: Int) -> Duration",
            )
        case "&+" | "&-" | "&*":
            return plain_overloads(place, "<T: FixedWidthInteger>(_ l: T, _ r: T) -> T")
        case ">>" | "<<":
            return plain_overloads(place, "<T: BinaryInteger, U: BinaryInteger>(_ l: T, _ r: U) -> T")
        case _:
            return plain_overloads(place, "<T: BinaryInteger>(_ l: T, _ r: T) -> T")


INFIX_OVERLOADS = {
    Kind.COMPARISON: comparison_overloads,
    Kind.LOGIC: logic_overloads,
    Kind.NIL_COALESCING: nil_coalescing_overloads,
    Kind.RANGE: range_overloads,
    Kind.ARITHMETIC: arithmetic_overloads,
}


def precedence_of(operator: str) -> str:
    return next(group for group, operators in PRECEDENCE_GROUPS.items() if operator in operators)


def operator_declaration(name: str, place: Place) -> str:
    if place.kind == Kind.NEGATION:
        body = if_active(place.first, "value", otherwise="!value")
        return f"prefix operator {name}\n@inline(__always) prefix func {name} (_ value: Bool) -> Bool {{ {body} }}"

    lines = [f"infix operator {name}: {precedence_of(place.original)}"]
    make_overloads = INFIX_OVERLOADS[place.kind]
    for signature, body in make_overloads(place):
        lines.append(f"@inline(__always) func {name} {signature} {{ {body} }}")
    return "\n".join(lines)


# Edits of the sources.


class Order(enum.IntEnum):
    """The order of edits at the same offset."""

    CLOSING = enum.auto()
    INSERTION = enum.auto()
    OPENING = enum.auto()
    REPLACEMENT = enum.auto()


@dataclasses.dataclass
class Edit:
    place: Place
    order: Order
    offset: int
    text: str
    removed_length: int = 0

    def sort_key(self) -> tuple[int, Order, int]:
        """Makes places nest at the same offset: the shorter one closes first, and the longer one opens first."""
        length = self.removed_length if self.order == Order.REPLACEMENT else len(self.place.original)
        nesting = length if self.order == Order.CLOSING else -length
        return self.offset, self.order, nesting


def wrap(place: Place, opening: str, closing: str) -> list[Edit]:
    return [
        Edit(place, Order.OPENING, place.span.start, opening),
        Edit(place, Order.CLOSING, place.span.end, closing),
    ]


def replace(place: Place, span: Span, text: str) -> Edit:
    return Edit(place, Order.REPLACEMENT, span.start, text, removed_length=span.end - span.start)


def early_return_edit(place: Place) -> Edit:
    returns = [f"if Mutant.active == {mutant.number} {{ return {mutant.change} }}; " for mutant in place.mutants]
    return Edit(place, Order.INSERTION, place.span.start, "".join(returns))


def number_edit(place: Place) -> Edit:
    first, *others = place.mutants
    arguments = f"{first.number}, {place.original}, {first.change}"
    for other in others:
        arguments += f", {other.number}, {other.change}"
    return replace(place, place.span, f"Mutant.choose({arguments})")


def min_max_edit(place: Place) -> Edit:
    function = place.original.removesuffix("(")
    takes_first = place.number_of("the first")
    takes_second = place.number_of("the second")
    return replace(place, place.span, f"Mutant.{function}({takes_first}, {takes_second}, ")


def swap_edits(place: Place, source: str) -> list[Edit]:
    number = place.first.number
    left_span, right_span = place.first.swapped_arguments
    left = left_span.text_in(source)
    right = right_span.text_in(source)
    return [
        replace(place, left_span, f"Mutant.choose({number}, {left}, {right})"),
        replace(place, right_span, f"Mutant.choose({number}, {right}, {left})"),
    ]


class WrittenEdit(NamedTuple):
    offset: int  # in the mutated text
    mutant_numbers: set[int]


def line_span(text: str, line_number: int) -> Span:
    *earlier_lines, line = text.split("\n")[:line_number]
    start = sum(len(earlier) + len("\n") for earlier in earlier_lines)
    return Span(start, start + len(line))


class MutatedSources:
    """The changed text of all files, and where each mutant is in that text."""

    def __init__(self, sources: dict[str, str], mutants: list[Mutant]) -> None:
        self.texts: dict[str, str] = {}  # by path
        self.written_edits: dict[str, list[WrittenEdit]] = {}  # by path
        self.overlapping: set[int] = set()  # the numbers of the mutants that could not be written
        self.operator_declarations: list[str] = []
        for path, source in sources.items():
            mutants_in_file = [mutant for mutant in mutants if mutant.file == path]
            edits = []
            for place in group_by_place(mutants_in_file, source):
                edits += self.edits_for(place, source)
            self.apply(edits, path, source)

    def support_file(self) -> str:
        """The text of the extra file that declares what the mutated files call."""
        return SUPPORT_HEADER + "\n" + "\n".join(self.operator_declarations) + "\n"

    def edits_for(self, place: Place, source: str) -> list[Edit]:
        match place.kind:
            case Kind.CONDITION:
                always_true = place.number_of("true")
                always_false = place.number_of("false")
                return wrap(place, opening=f"Mutant.condition({always_true}, {always_false}, ", closing=")")
            case Kind.STATEMENT:
                return wrap(place, opening=f"if Mutant.active != {place.first.number} {{ ", closing=" }")
            case Kind.RETURNED_CALL:
                return wrap(place, opening=f"Mutant.active == {place.first.number} ? () : (", closing=")")
            case Kind.EARLY_RETURN:
                return [early_return_edit(place)]
            case Kind.NUMBER:
                return [number_edit(place)]
            case Kind.MIN_MAX:
                return [min_max_edit(place)]
            case Kind.SWAP:
                return swap_edits(place, source)
            case _:  # All other kinds change an operator.
                operator = self.declare_operator(place)
                return [replace(place, place.span, operator)]

    def declare_operator(self, place: Place) -> str:
        name = OPERATOR_NAMES[len(self.operator_declarations)]
        self.operator_declarations.append(operator_declaration(name, place))
        return name

    def apply(self, edits: list[Edit], path: str, source: str) -> None:
        output = ""
        cursor = 0  # in the source
        self.written_edits[path] = []
        for edit in sorted(edits, key=Edit.sort_key):
            numbers = {mutant.number for mutant in edit.place.mutants}
            if edit.offset < cursor:
                # This text is replaced already, as when one argument is in two swaps.
                self.overlapping |= numbers
                continue
            output += source[cursor : edit.offset]
            self.written_edits[path].append(WrittenEdit(len(output), numbers))
            output += edit.text
            cursor = edit.offset + edit.removed_length
        self.texts[path] = output + source[cursor:]

    def blame(self, path: str, line_number: int, column: int, suspects: set[int]) -> set[int]:
        """The suspects nearest to a compile error. If this guess is wrong, the next compilation repeats the error."""
        text = self.texts[path]
        line = line_span(text, line_number)
        # The compiler counts columns in bytes, and our offsets count characters.
        line_bytes = line.text_in(text).encode()
        before_error = line_bytes[: column - 1].decode(errors="ignore")
        error_offset = line.start + len(before_error)

        suspect_edits = [edit for edit in self.written_edits[path] if edit.mutant_numbers & suspects]
        candidates = [edit for edit in suspect_edits if line.start <= edit.offset <= line.end]
        if not candidates:
            # The line may continue a statement that began further up.
            candidates = [edit for edit in suspect_edits if edit.offset <= error_offset]
        if not candidates:
            return set()
        nearest = min(candidates, key=lambda edit: abs(edit.offset - error_offset))
        return nearest.mutant_numbers & suspects
