"""Finds the places where a Swift file can be changed, in the syntax tree that tree-sitter makes of it.

The grammar does not follow Swift's precedence: it reads `a + f(b)` as a call of `a + f`, and `a < b && c` as
`a < (b && c)`. So the rules here see an expression as a flat list of terms, which are its operators and operands.
The rules do not know types either: a mutant that does not compile is left out later.

All mutants are compiled into one program: schemata.py turns each place into a call that chooses, at run time, between
the original code and the mutant.
"""

import collections
import dataclasses
import itertools
from collections.abc import Iterator

import tree_sitter_swift
from tree_sitter import Language, Node, Parser

from mutant import Kind, Mutant, Span

PARSER = Parser(Language(tree_sitter_swift.language()))

# Nothing is changed within these nodes. Most of them cannot hold the call that chooses a mutant.
SKIPPED = {
    "attribute",
    "enum_entry",
    "line_string_literal",
    "multi_line_string_literal",
    "navigation_suffix",
    "pattern",
}
DECLARATIONS = {"function_declaration", "init_declaration", "property_declaration", "subscript_declaration"}
BODIES = {"function_body", "computed_property", "computed_getter", "computed_setter", "willset_clause", "didset_clause"}
BRANCHES = {"if_statement", "switch_statement", "switch_entry"}
# The nodes that can use the value of an `if` or `switch` expression.
VALUE_CONSUMERS = {"property_declaration", "assignment", "control_transfer_statement"}
# Assertions, and capacity reserved for speed: by design, the program does the same without them.
WITHOUT_EFFECT = {"assert", "assertionFailure", "precondition", "preconditionFailure", "reserveCapacity"}
ASSIGNMENTS = {"=", "+=", "-=", "*=", "/=", "%=", "&+=", "&-=", "&*=", "|=", "&=", "^=", "<<=", ">>="}
# Operators, and what a mutant replaces each with.
COMPARISONS = {"<": "<=", "<=": "<", ">": ">=", ">=": ">", "==": "!=", "!=": "=="}
LOGIC = {"&&": "||", "||": "&&"}
ARITHMETIC = {
    "+": "-",
    "-": "+",
    "*": "/",
    "/": "*",
    "%": "*",
    "&+": "&-",
    "&-": "&+",
    "&*": "&+",
    "&": "|",
    "|": "&",
    "^": "&",
    ">>": "<<",
    "<<": ">>",
    "+=": "-=",
    "-=": "+=",
    "&+=": "&-=",
    "&-=": "&+=",
    "|=": "&=",
}
BINARY_OPERATORS = {*ASSIGNMENTS, *COMPARISONS, *LOGIC, *ARITHMETIC, "??", "?"}
# A number up to this is usually a count, where one more matters. A larger number is usually a limit, where only its
# magnitude matters.
LARGEST_COUNT = 8


# Reading the tree


def present(node: Node | None) -> Node:
    """Unwraps a node that the grammar guarantees."""
    assert node is not None
    return node


def parent(node: Node) -> Node:
    return present(node.parent)


def text(node: Node | None) -> str:
    if node is None or node.text is None:
        return ""
    return node.text.decode()


def children(node: Node) -> list[Node]:
    """Leaves out comments, and code in `#if`, which this compiler might never see."""
    found = []
    directive_depth = 0
    for child in node.children:
        if child.type == "directive":
            if text(child).startswith("#if"):
                directive_depth += 1
            elif text(child).startswith("#endif"):
                directive_depth -= 1
        elif directive_depth == 0 and not child.is_extra:
            found.append(child)
    return found


def walk(node: Node) -> Iterator[Node]:
    yield node
    for child in children(node):
        if child.type not in SKIPPED:
            yield from walk(child)


def ancestors(node: Node) -> Iterator[Node]:
    ancestor = node.parent
    while ancestor:
        yield ancestor
        ancestor = ancestor.parent


def is_expression(node: Node) -> bool:
    """Whether the node joins terms, and has no brackets around them."""
    return node.type.endswith(("_expression", "_operation", "assignment")) and node.type != "tuple_expression"


def terms(node: Node) -> list[Node]:
    """The operators and operands of an expression, from left to right."""
    if not is_expression(node):
        return [node]
    found = []
    for child in children(node):
        found += terms(child)
    return found


def span_of(node: Node) -> Span:
    last_term = terms(node)[-1]
    return Span(node.start_byte, last_term.end_byte)


def outermost_expression(node: Node) -> Node:
    while is_expression(parent(node)):
        node = parent(node)
    return node


def is_binary_operator(node: Node) -> bool:
    if text(node) not in BINARY_OPERATORS or not is_expression(parent(node)):
        return False
    # The formatter puts a space before each binary operator, but not before the `?` of `a?.b`.
    previous = node.prev_sibling
    return previous is not None and previous.end_byte < node.start_byte


def is_defer(node: Node) -> bool:
    """The grammar reads `defer { … }` as a call with a closure."""
    return node.type == "call_expression" and text(node.children[0]) == "defer"


def declared_result_type(function: Node) -> str:
    for child in function.children:
        if child.type == "->":
            return text(child.next_sibling)
    return "Void"


def result_type(node: Node) -> str:
    """What the function around this node returns: a type, "Void", "init", or "inferred" in a closure."""
    for ancestor in ancestors(node):
        match ancestor.type:
            case "lambda_literal":
                call = parent(parent(ancestor))
                return "Void" if is_defer(call) else "inferred"
            case "init_declaration":
                return "init"
            case "computed_setter" | "willset_didset_block":
                return "Void"
            case "computed_property":
                # A property has its type before its body. A subscript does not, and is the next ancestor.
                previous = present(ancestor.prev_sibling)
                if previous.type == "type_annotation":
                    return text(previous.children[-1])
            case "function_declaration" | "subscript_declaration":
                return declared_result_type(ancestor)
    return "inferred"


def is_implicit_result(statement: Node) -> bool:
    """Whether the statement may be the value of its block, as in `var next: Int { after(self) }`."""
    for ancestor in ancestors(statement):
        if ancestor.type == "statements":
            # Only a block with a single statement has a value.
            if len(children(ancestor)) > 1:
                return False
        elif ancestor.type in BRANCHES:
            # An `if` or a `switch` passes the value of its branch outwards.
            continue
        elif ancestor.type in BODIES or ancestor.type == "lambda_literal":
            returns_value = result_type(statement) not in ("Void", "init")
            return returns_value
        else:
            return ancestor.type in VALUE_CONSUMERS
    return False


def is_body(block: Node) -> bool:
    return parent(block).type in BODIES


def is_one_expression(block: Node) -> bool:
    first, *others = children(block)
    return not others and not first.type.endswith("_statement")


# Conditions


def conditions(node: Node) -> Iterator[list[Node]]:
    """The Boolean expressions that this node tests or returns, each as its terms."""
    match node.type:
        case "if_statement" | "guard_statement" | "while_statement":
            for clause in boolean_clauses(node):
                yield terms(clause)
        # The `where` of a loop or a `case` has a condition, but that of a generic declaration does not.
        case "where_keyword" if parent(node).type != "type_constraints":
            yield terms(present(node.next_sibling))
        case "?" if is_binary_operator(node):
            yield ternary_condition(node)
        case "statements" if is_body(node):
            if is_one_expression(node) and result_type(node) == "Bool":
                yield terms(children(node)[0])


def boolean_clauses(statement: Node) -> Iterator[Node]:
    """A Boolean clause is a single node between two separators. A binding or a `case` has several nodes there."""
    parts = children(statement)
    for before, clause, after in zip(parts, parts[1:], parts[2:]):
        begins_clause = before.type in ("if", "guard", "while", ",")
        ends_clause = after.type in (",", "else", "{")
        if begins_clause and ends_clause and clause.type != "pattern":
            yield clause


def ternary_condition(question_mark: Node) -> list[Node]:
    """The terms before the `?`, back to the nearest assignment or other ternary."""
    condition: list[Node] = []
    for term in terms(outermost_expression(question_mark)):
        if term.end_byte > question_mark.start_byte:
            break
        if is_ternary_or_assignment(term):
            condition = []
        else:
            condition.append(term)
    return condition


def is_ternary_or_assignment(term: Node) -> bool:
    if term.type == ":":
        return True
    return is_binary_operator(term) and text(term) in {"?", *ASSIGNMENTS}


def constant_conditions(node: Node) -> Iterator[Mutant]:
    for condition in conditions(node):
        span = Span(condition[0].start_byte, condition[-1].end_byte)
        if node.type != "while_statement":  # An endless loop tells us nothing.
            yield Mutant(Kind.CONDITION, span, "true")
        yield Mutant(Kind.CONDITION, span, "false")


def redundant_operators(nodes: list[Node]) -> Iterator[Node]:
    """The operators whose mutant would only negate a whole condition, which `constant_conditions` already covers."""
    for node in nodes:
        for condition in conditions(node):
            operators = [term for term in condition if is_binary_operator(term)]
            if not operators and text(condition[0]) == "!":
                yield condition[0]
            elif len(operators) == 1 and text(operators[0]) in ("==", "!="):
                yield operators[0]


# Statements


def early_returns(body: Node) -> Iterator[Mutant]:
    # A second statement would break the implicit return.
    if is_one_expression(body):
        return
    result = result_type(body)
    # If the body is a single statement, such as an `if`, the mutants within it already skip its work.
    if result == "Void" and len(children(body)) > 1:
        values = [""]
    elif result == "Bool":
        values = ["true", "false"]
    elif result.endswith("?"):
        values = ["nil"]
    else:
        return
    beginning = Span(body.start_byte, body.start_byte)
    for value in values:
        yield Mutant(Kind.EARLY_RETURN, beginning, value, shown=f"return {value} at once; ")


def is_removable(statement: Node) -> bool:
    """Whether this is a call or an assignment that the code compiles without."""
    if not is_expression(statement) or is_defer(statement):
        return False
    words = {text(term).removeprefix(".") for term in terms(statement)}
    if words & WITHOUT_EFFECT:
        return False
    if words & ASSIGNMENTS:
        # An initializer must assign all properties.
        is_in_initializer = result_type(statement) == "init"
        return not is_in_initializer
    calls_initializer = "init" in words
    return not calls_initializer and not is_implicit_result(statement)


def removals(block: Node) -> Iterator[Mutant]:
    for statement in children(block):
        if is_removable(statement):
            yield Mutant(Kind.STATEMENT, span_of(statement))
        elif text(statement).startswith("return") and result_type(statement) == "Void":
            for call in statement.children_by_field_name("result"):
                yield Mutant(Kind.RETURNED_CALL, span_of(call), shown=text(call))


# Expressions


def other_numbers(literal: Node) -> list[str]:
    digits = text(literal).replace("_", "")
    if digits.startswith(("0x", "0b")):
        return [text(literal) + " + 1"]
    if literal.type == "real_literal":
        real = float(digits)
        if real == 0:
            return []
        return [f"{real * 2:g}", f"{real / 2:g}"]

    number = int(digits)
    if number <= LARGEST_COUNT:
        others = [number + 1, number - 1]
    else:
        others = [number * 10, number // 10]
    # Adding 0 would be the same mutant as removing the statement.
    is_increment = text(literal.prev_sibling) in ("+=", "-=")
    minimum = 1 if is_increment else 0
    return [str(other) for other in others if other >= minimum]


def operator_mutants(node: Node) -> Iterator[Mutant]:
    operator = text(node)
    span = span_of(node)
    if operator in COMPARISONS:
        right_terms = terms(present(node.next_sibling))
        compares_with_nil = text(right_terms[0]) == "nil"
        yield Mutant(Kind.COMPARISON, span, COMPARISONS[operator], compares_with_nil=compares_with_nil)
    elif operator in ARITHMETIC:
        yield Mutant(Kind.ARITHMETIC, span, ARITHMETIC[operator])
    elif operator in LOGIC:
        yield Mutant(Kind.LOGIC, span, LOGIC[operator])
        for side in "left", "right":
            yield Mutant(Kind.LOGIC, span, side, shown=f"{operator}, only the {side}")
    elif operator == "??":
        yield Mutant(Kind.NIL_COALESCING, span, shown="?? always")


def argument_mutants(arguments: Node) -> Iterator[Mutant]:
    before_arguments = present(parent(arguments).prev_sibling)
    callee = terms(before_arguments)[-1]
    if text(callee) in ("min", "max"):
        span = Span(callee.start_byte, arguments.start_byte + len("("))
        for choice in "the first", "the second":
            yield Mutant(Kind.MIN_MAX, span, choice, shown=f"{choice} of (")
    elif text(callee) not in (".min", ".max"):  # In `Swift.min(a, b)`, a swap would change nothing.
        yield from swaps(arguments)


def swaps(arguments: Node) -> Iterator[Mutant]:
    """Among the arguments that are paths, swaps each with the next."""
    values = []
    for argument in arguments.children:
        values += argument.children_by_field_name("value")
    paths = [value for value in values if is_path(value)]
    for first, second in itertools.pairwise(paths):
        if first.text != second.text:
            yield Mutant(
                Kind.SWAP,
                Span(first.start_byte, second.end_byte),
                shown=f"{text(second)} and {text(first)}",
                swapped_arguments=(Span(*first.byte_range), Span(*second.byte_range)),
            )


def is_path(node: Node) -> bool:
    """Whether the node is like `name` or `self.member.name`."""
    return all(term.type in ("simple_identifier", "self", "navigation_suffix") for term in terms(node))


# All mutants of a file


def mutants_at(node: Node) -> Iterator[Mutant]:
    yield from constant_conditions(node)
    match node.type:
        case "statements":
            yield from removals(node)
            if is_body(node):
                yield from early_returns(node)
        case "integer_literal" | "real_literal" | "hex_literal" | "bin_literal":
            for number in other_numbers(node):
                yield Mutant(Kind.NUMBER, span_of(node), number)
        case "..<" if parent(node).type == "range_expression":
            # `a..<b` becomes `a..<(b + 1)` or `(a + 1)..<b`. Messages abbreviate these, because they show only the
            # operator.
            yield Mutant(Kind.RANGE, span_of(node), "one more", shown="..<(1 +)")
            yield Mutant(Kind.RANGE, span_of(node), "one less", shown="(1 +)..<")
        case "bang" if parent(node).type == "prefix_expression":
            yield Mutant(Kind.NEGATION, span_of(node))
        case "value_arguments" if text(node).startswith("("):
            yield from argument_mutants(node)
        case _ if is_binary_operator(node):
            yield from operator_mutants(node)


def declaration_name(node: Node) -> str:
    """Names the outermost declaration around the node. The innermost may be a local variable, which is hard to find."""
    declarations = [ancestor for ancestor in ancestors(node) if ancestor.type in DECLARATIONS]
    outermost = declarations[-1]
    if outermost.type == "subscript_declaration":
        return "subscript"
    return text(outermost.child_by_field_name("name"))


def collapse_whitespace(code: str) -> str:
    return " ".join(code.split())


def abbreviate(code: str) -> str:
    if len(code) <= 90:
        return code
    return f"{code[:60]} … {code[-20:]}"


def describe(mutant: Mutant, node: Node, source: str) -> str:
    """The mutant's function, and its line with the change. Both stay the same when lines shift."""
    _, _, line_before = source[: mutant.span.start].rpartition("\n")
    line_after, _, _ = source[mutant.span.end :].partition("\n")
    old = collapse_whitespace(mutant.span.text_in(source))
    new = mutant.shown or mutant.change
    return collapse_whitespace(f"{declaration_name(node)} | {line_before}[{abbreviate(old)} => {new}]{line_after}")


def parse(path: str, source: str) -> Node:
    # With one byte for each character, the tree's offsets fit the source. Only comments and strings go beyond ASCII.
    root = PARSER.parse(source.encode("ascii", "replace")).root_node
    if root.has_error:
        # The ancestors of an error have `has_error` too, so the node that starts last is the most precise.
        error_rows = [node.start_point.row for node in walk(root) if node.has_error]
        line = max(error_rows) + 1
        raise SystemExit(
            f"{path}:{line}: tree-sitter-swift cannot read this. Write it another way, or update the grammar."
        )
    return root


def find_mutants(path: str, source: str) -> Iterator[Mutant]:
    """Yields the mutants of a file, each with a unique key."""
    nodes = list(walk(parse(path, source)))
    redundant = set(redundant_operators(nodes))
    occurrences: collections.Counter[str] = collections.Counter()
    for node in nodes:
        if node in redundant:
            continue
        for mutant in mutants_at(node):
            key = f"{path} | {describe(mutant, node, source)}"
            occurrences[key] += 1
            if occurrences[key] > 1:
                key += f" | {occurrences[key]}"
            line = source.count("\n", 0, mutant.span.start) + 1
            yield dataclasses.replace(mutant, file=path, line=line, key=key)
