"""Combines mutants of a Swift file into one source, so that one build serves them all (Untch, Offutt and Harrold:
"Mutation analysis using mutant schemata", 1993). Each mutated function body becomes

    if activeMutation() == 7 { BODY OF MUTANT 7 } else { ORIGINAL BODY }

It matches brackets instead of parsing, which is enough for code that swift-format has formatted.
"""

import re

from .docstrings import COMMENT_OR_STRING

KEYWORD = re.compile(r"(?<![.\w])(struct|class|actor|enum|extension|protocol|func|init|deinit|subscript|var|let)\b")
TYPES = ("struct", "class", "actor", "enum", "extension", "protocol")
ACCESSORS = re.compile(r"\s*(@\w+(\([^)]*\))?\s+)*(\w+ )?(get|set|_read|_modify|willSet|didSet)\b[^{\n]*\{")

# Each mutated target gets the declaration, and CSkein the definition.
DECLARATION = '@usableFromInline @_silgen_name("skein_active_mutation") func activeMutation() -> Int32\n'
DEFINITION = """#include <stdlib.h>
static int active;
__attribute__((constructor)) static void choose(void) { active = atoi(getenv("SKEIN_MUTATION")); }
int skein_active_mutation(void) { return active; }
"""


def blanked(source):
    """Returns the source with spaces in place of its comments and string literals."""
    return COMMENT_OR_STRING.sub(lambda found: " " * len(found[0]), source)


def bodies(code, start=0, end=None, are_accessors=False):
    """Yields the range between the braces of each function, initializer and accessor, in blanked source."""
    depth, header, opening = 0, "", start
    for token in re.finditer(r"[][(){}]|[^][(){}]+", code[start:end]):
        if token[0] in "([{":
            depth += 1
            if depth == 1:
                opening = start + token.end()
        elif token[0] in ")]}":
            depth -= 1
            if depth == 0 and token[0] == "}":
                closing = start + token.start()
                *_, keyword, rest = [None, *KEYWORD.split(header)]
                is_initial_value = keyword in ("var", "let") and "=" in rest
                if keyword in TYPES or ACCESSORS.match(code, opening, closing):
                    yield from bodies(code, opening, closing, keyword not in TYPES)
                elif are_accessors or (keyword and not is_initial_value):
                    yield opening, closing
                header = ""
        elif depth == 0:
            header += token[0]


def split(source):
    """Returns the source in pieces, of which those at odd positions are the bodies."""
    edges = [0, *(edge for body in bodies(blanked(source)) for edge in body), len(source)]
    return [source[start:end] for start, end in zip(edges, edges[1:])]


def is_switchable(original, mutant):
    """Whether the two differ only inside bodies."""
    def outline(source):
        return [re.sub(r"//[^\n]*", "", piece).split() for piece in split(source)[::2]]
    return outline(original) == outline(mutant)


def combine(original, mutants):
    """Returns the combined source, and the mutants' numbers by each line of the bodies that they change.

    `mutants` maps positive numbers to switchable variants of `original`.
    """
    variants = {number: split(source) for number, source in mutants.items()}
    text, owners = "", {}
    for index, piece in enumerate(split(original)):
        changed = {number: pieces[index] for number, pieces in variants.items() if index % 2 and pieces[index] != piece}
        if changed:
            branches = [*changed.values(), piece]
            if not returns_nothing(text):
                branches = with_returns(branches)
            piece = "".join("if activeMutation() == %d {%s} else " % pair for pair in zip(changed, branches)) + "{%s}" % branches[-1]
            first = text.count("\n") + 1
            owners.update(dict.fromkeys(range(first, first + piece.count("\n") + 1), set(changed)))
        text += piece
    return text, owners


def returns_nothing(source):
    """Whether the source ends with the signature of a function without a result."""
    *_, keyword, signature = KEYWORD.split(blanked(source))
    return keyword == "func" and "->" not in signature


def with_returns(branches):
    """Either all branches of an `if` are expressions or none is: adds `return` if only some are."""
    def returns(body):
        return re.search(r"\breturn[ ]+[^\s}]", blanked(body))
    if not any(map(returns, branches)):
        return branches
    return [body if returns(body) else " return " + re.sub(r"^(\s*//[^\n]*)*\s*", "", body) for body in branches]
