"""Finds the places where a Swift file can be changed, in the syntax tree that tree-sitter makes of it.

The grammar does not follow Swift's precedence: it reads `a + f(b)` as a call of `a + f`, and `a < b && c` as `a < (b && c)`. So no
rule here asks for an operator's operands. Nor do the rules know types: a mutant that does not compile is left out later.
"""

import collections
import dataclasses
import itertools

import tree_sitter
import tree_sitter_swift

PARSER = tree_sitter.Parser(tree_sitter.Language(tree_sitter_swift.language()))

# Nothing is changed within these. Most of them cannot hold the call that chooses a mutant.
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
# Assertions, and capacity reserved for speed: by design, the program does the same without them.
WITHOUT_EFFECT = {"assert", "assertionFailure", "precondition", "preconditionFailure", "reserveCapacity"}
ASSIGNMENTS = {"=", "+=", "-=", "*=", "/=", "%=", "&+=", "&-=", "&*=", "|=", "&=", "^=", "<<=", ">>="}
# The other side of each comparison's boundary, and the opposite of each equality.
BOUNDARY = {"<": "<=", "<=": "<", ">": ">=", ">=": ">"}
OPPOSITE = {"==": "!=", "!=": "=="}
ARITHMETIC = {"+": "-", "-": "+", "*": "/", "/": "*", "%": "*", "&+": "&-", "&-": "&+", "&*": "&+", "&": "|", "|": "&"}
ARITHMETIC |= {"^": "&", ">>": "<<", "<<": ">>", "+=": "-=", "-=": "+=", "&+=": "&-=", "&-=": "&+=", "|=": "&="}
BINARY = {*ASSIGNMENTS, *BOUNDARY, *OPPOSITE, *ARITHMETIC, "&&", "||", "??", "?"}
# A number up to this is usually a count, where one more matters. A larger one is usually a limit, where only its magnitude does.
LARGEST_COUNT = 8


@dataclasses.dataclass
class Mutant:
    """One change. Changes at the same place are written into the copy together."""

    # The kind of place, which decides how the copy is written; and the name of the change.
    place: str
    change: str
    start: int
    end: int
    # The text that replaces the original in messages.
    shown: str
    detail: tuple = ()
    file: str = ""
    line: int = 0
    key: str = ""
    number: int = 0


# Reading the tree


def text(node):
    return node.text.decode()


def children(node):
    """Without comments, and without code in `#if`, which this compiler might never see."""
    found, depth = [], 0
    for child in node.children:
        if child.type == "directive":
            depth += text(child).startswith("#if") - text(child).startswith("#endif")
        elif not depth and not child.is_extra:
            found.append(child)
    return found


def walk(node):
    yield node
    for child in children(node):
        if child.type not in SKIPPED:
            yield from walk(child)


def ancestors(node):
    while node := node.parent:
        yield node


def is_expression(node):
    """Whether the node joins terms, and has no brackets around them."""
    return node.type.endswith(("_expression", "_operation", "assignment")) and node.type != "tuple_expression"


def terms(node):
    """The operators and operands of an expression, from left to right."""
    return [term for child in children(node) for term in terms(child)] if is_expression(node) else [node]


def terms_around(node):
    """The terms of the whole expression that this node is a part of."""
    return terms([node, *itertools.takewhile(is_expression, ancestors(node))][-1])


def is_binary(node):
    """Whether this is an operator between two terms. The formatter puts a space before each, but not before the `?` of `a?.b`."""
    before = node.prev_sibling
    return (
        text(node) in BINARY and is_expression(node.parent) and before is not None and before.end_byte < node.start_byte
    )


def name_of(declaration):
    return "subscript" if declaration.type == "subscript_declaration" else text(declaration.child_by_field_name("name"))


def is_defer(node):
    """The grammar reads `defer { … }` as a call with a closure."""
    return node.type == "call_expression" and text(node.children[0]) == "defer"


def result_type(node):
    """What the function around this node returns: a type, "Void", "init", or "inferred" in a closure."""
    for outer in ancestors(node):
        match outer.type:
            case "lambda_literal":
                return "Void" if is_defer(outer.parent.parent) else "inferred"
            case "init_declaration":
                return "init"
            case "computed_setter" | "willset_didset_block":
                return "Void"
            case "computed_property" if outer.prev_sibling.type == "type_annotation":
                return text(outer.prev_sibling.children[-1])
            case "function_declaration" | "subscript_declaration":
                return next((text(child.next_sibling) for child in outer.children if child.type == "->"), "Void")
    return "inferred"


def is_implicit_result(statement):
    """Whether the statement may be the value of its block, as in `var next: Int { after(self) }`."""
    for outer in ancestors(statement):
        if outer.type == "statements" and len(children(outer)) > 1:
            return False
        if outer.type in {"lambda_literal", *BODIES}:
            return result_type(statement) not in ("Void", "init")
        if outer.type not in {"statements", *BRANCHES}:
            return outer.type in ("property_declaration", "assignment", "control_transfer_statement")
    return False


# Conditions


def conditions(node):
    """The Boolean expressions that this node tests or returns, each as its terms."""
    match node.type:
        case "if_statement" | "guard_statement" | "while_statement":
            parts = children(node)
            for before, clause, after in zip(parts, parts[1:], parts[2:]):
                # A binding or a pattern has several nodes between its commas.
                is_whole = before.type in ("if", "guard", "while", ",") and after.type in (",", "else", "{")
                if is_whole and clause.type != "pattern":
                    yield terms(clause)
        case "where_keyword" if node.parent.type != "type_constraints":
            yield terms(node.next_sibling)
        case "?" if is_binary(node):
            before = [term for term in terms_around(node) if term.end_byte <= node.start_byte]
            yield list(itertools.takewhile(lambda term: not ends_condition(term), reversed(before)))[::-1]
        case "statements" if is_body(node) and is_one_expression(node) and result_type(node) == "Bool":
            yield terms(children(node)[0])


def ends_condition(term):
    """Whether the term binds no tighter than `? :`."""
    return term.type == ":" or (is_binary(term) and text(term) in {"?", *ASSIGNMENTS})


def constant_conditions(node):
    for condition in conditions(node):
        # An endless loop tells us nothing.
        for value in ["false"] if node.type == "while_statement" else ["true", "false"]:
            yield Mutant("condition", value, condition[0].start_byte, condition[-1].end_byte, value)


def sole_operators(nodes):
    """Operators that make up a whole condition. Always true and always false already cover their negation."""
    for node in nodes:
        for condition in conditions(node):
            operators = [term for term in condition if is_binary(term)] or condition[:1]
            if len(operators) == 1 and text(operators[0]) in {"!", *OPPOSITE}:
                yield operators[0]


# Statements


def is_body(block):
    return block.parent.type in BODIES


def is_one_expression(block):
    first, *others = children(block)
    return not others and not first.type.endswith("_statement")


def early_returns(block):
    result = result_type(block)
    if is_one_expression(block) or (result == "Void" and len(children(block)) == 1):
        return
    for value in {"Void": [""], "Bool": ["true", "false"]}.get(result, ["nil"] if result.endswith("?") else []):
        change = f"return {value}".strip() + " at once"
        yield Mutant("insert", change, block.start_byte, block.start_byte, change + "; ", (value,))


def is_removable(statement):
    """Whether this is a call or an assignment that the code compiles without."""
    words = [text(term).removeprefix(".") for term in terms(statement)]
    if not is_expression(statement) or is_defer(statement) or WITHOUT_EFFECT.intersection(words):
        return False
    if ASSIGNMENTS.intersection(words):
        return result_type(statement) != "init"
    return "init" not in words and not is_implicit_result(statement)


def removals(block):
    for statement in children(block):
        if is_removable(statement):
            yield replacing(statement, "statement", "removed", shown="")
        elif text(statement).startswith("return") and result_type(statement) == "Void":
            for call in statement.children_by_field_name("result"):
                yield replacing(call, "void", "no call", shown=text(call))


# Expressions


def replacing(node, place, change, shown=None, detail=()):
    return Mutant(place, change, node.start_byte, terms(node)[-1].end_byte, change if shown is None else shown, detail)


def other_numbers(node):
    digits = text(node).replace("_", "")
    if digits.startswith(("0x", "0b")):
        return [text(node) + " + 1"]
    if node.type == "real_literal":
        return [f"{float(digits) * factor:g}" for factor in (2, 0.5) if float(digits)]
    number = int(digits)
    others = (number + 1, number - 1) if number <= LARGEST_COUNT else (number * 10, number // 10)
    # Adding 0 is the same mutant as removing the statement.
    least = 1 if node.prev_sibling and text(node.prev_sibling) in ("+=", "-=") else 0
    return [str(other) for other in others if other >= least]


def other_operators(node):
    operator = text(node)
    if other := (BOUNDARY | OPPOSITE).get(operator):
        yield replacing(node, "comparison", other, detail=(operator, text(terms(node.next_sibling)[0])))
    elif operator in ARITHMETIC:
        yield replacing(node, "arithmetic", ARITHMETIC[operator], detail=(operator,))
    elif operator in ("&&", "||"):
        yield replacing(node, "logic", "the other", "||" if operator == "&&" else "&&", (operator,))
        for side in "left", "right":
            yield replacing(node, "logic", side, f"{operator}, only the {side}", (operator,))
    elif operator == "??":
        yield replacing(node, "default", "the default", "?? always")


def other_arguments(arguments):
    """One argument in place of `min` or `max`. In other calls, two arguments that are names or paths change places."""
    callee = terms(arguments.parent.prev_sibling)[-1]
    if text(callee) in ("min", "max"):
        for change in "the first", "the second":
            yield Mutant(
                "extreme", change, callee.start_byte, arguments.start_byte + 1, f"{change} of (", (text(callee),)
            )
    elif text(callee) not in (".min", ".max"):
        values = [value for argument in arguments.children for value in argument.children_by_field_name("value")]
        for first, second in itertools.pairwise(filter(is_path, values)):
            if first.text != second.text:
                shown = f"{text(second)} and {text(first)}"
                yield Mutant(
                    "swap", "swapped", first.start_byte, second.end_byte, shown, (first.byte_range, second.byte_range)
                )


def is_path(node):
    return all(term.type in ("simple_identifier", "self", "navigation_suffix") for term in terms(node))


# All mutants of a file


def mutants_at(node):
    yield from constant_conditions(node)
    match node.type:
        case "statements":
            yield from removals(node)
            if is_body(node):
                yield from early_returns(node)
        case "integer_literal" | "real_literal" | "hex_literal" | "bin_literal":
            yield from (replacing(node, "number", other) for other in other_numbers(node))
        case "..<" if node.parent.type == "range_expression":
            yield replacing(node, "range", "one more", "..<(1 +)")
            yield replacing(node, "range", "one less", "(1 +)..<")
        case "bang" if node.parent.type == "prefix_expression":
            yield replacing(node, "not", "! dropped", shown="")
        case "value_arguments" if text(node).startswith("("):
            yield from other_arguments(node)
        case _ if is_binary(node):
            yield from other_operators(node)


def describe(mutant, node, source):
    """The mutant's function, and its line with the change. Both stay the same when lines shift."""
    # The outermost, because the innermost may be a variable inside a function, which is harder to find.
    declaration = [outer for outer in ancestors(node) if outer.type in DECLARATIONS][-1]
    before = source[: mutant.start].rpartition("\n")[2]
    after = source[mutant.end :].partition("\n")[0]
    old = " ".join(source[mutant.start : mutant.end].split())
    if len(old) > 90:
        old = f"{old[:60]} … {old[-20:]}"
    return " ".join(f"{name_of(declaration)} | {before}[{old} => {mutant.shown}]{after}".split())


def parse(path, source):
    # One byte for each character, so that the tree's offsets fit the source. Only comments and strings go beyond ASCII.
    root = PARSER.parse(source.encode("ascii", "replace")).root_node
    if root.has_error:
        line = max(node.start_point.row for node in walk(root) if node.has_error) + 1
        raise SystemExit(
            f"{path}:{line}: tree-sitter-swift cannot read this. Write it another way, or update the grammar."
        )
    return root


def find(path, source):
    """Yields the mutants of a file, each with a key that no other has."""
    nodes = list(walk(parse(path, source)))
    covered = set(sole_operators(nodes))
    seen = collections.Counter()
    for node in (node for node in nodes if node not in covered):
        for mutant in mutants_at(node):
            key = f"{path} | {describe(mutant, node, source)}"
            seen[key] += 1
            key += f" | {seen[key]}" if seen[key] > 1 else ""
            yield dataclasses.replace(mutant, file=path, line=source.count("\n", 0, mutant.start) + 1, key=key)
