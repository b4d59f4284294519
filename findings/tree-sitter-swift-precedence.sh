#!/bin/bash
# tree-sitter-swift 0.7.4 groups some valid expressions in another way than Swift does, and reports no error.
#
# Seen: `a + min(1, b: c)` is a call of `a + min`; `a < b && c` is `a < (b && c)`; and a chain of `? :` groups to the left. In Swift
# a call binds most tightly, `<` more tightly than `&&`, and `? :` groups to the right. A tool that rewrites operands must regroup.
set -euo pipefail
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
python3 -m venv env
env/bin/pip install --quiet tree-sitter==0.27.0 tree-sitter-swift==0.7.4

env/bin/python - <<'END'
import tree_sitter, tree_sitter_swift

def operands(expression):
    root = tree_sitter.Parser(tree_sitter.Language(tree_sitter_swift.language())).parse(f"let x = {expression}\n".encode()).root_node
    assert not root.has_error
    return [child.text.decode() for child in root.children[0].child_by_field_name("value").named_children]

seen = [operands(text) for text in ("a + min(1, b: c)", "a < b && c", "a ? b : c ? d : e")]
print(seen)
assert seen == [["a + min", "(1, b: c)"], ["a", "b && c"], ["a ? b : c", "d", "e"]]
END
echo "as described"
